"""The kinds of updates of the status section, their form in messages, and the updates that an order causes.

A pending operation has an entry of its own (`pending-KEY`), beside the entries of earlier operations. So the earlier
results stay known until the new result replaces the pending entry.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from lxml import etree

from crm.cib.digest import digested_parameters, operation_digest
from crm.cib.history import PENDING, PENDING_RC, result_attributes
from crm.cib.xml import ORIGIN
from crm.core.controller.transitions.graph import Action, ResourceDefinition

LOCK: Final = "shutdown-lock"
DECLARED: Final = "asyncmon"
"""Pacemaker's operation name for a failure that an administrator has recorded by hand (`crm resource fail`)."""


@dataclass(frozen=True, slots=True)
class NodeState:
    """Attributes of a node's membership. None leaves the attribute as it is.

    `remote`: the node is no cluster member. `fenced`: such a node has been fenced.
    """

    node_id: str
    uname: str
    in_ccm: bool | None = None
    crmd: str | None = None
    join: str | None = None
    expected: str | None = None
    remote: bool | None = None
    fenced: bool | None = None


@dataclass(frozen=True, slots=True)
class EraseNode:
    """Delete the operation history and transient attributes of a node that is off or was reset."""

    node_id: str
    uname: str


@dataclass(frozen=True, slots=True)
class History:
    """The whole history of a node from its executor. This `<lrm>` element replaces the present one. None deletes it."""

    node_id: str
    uname: str
    lrm: str | None


@dataclass(frozen=True, slots=True)
class Operation:
    """One entry of a resource's history: the attributes of the `lrm_rsc_op`, `id` first."""

    node_id: str
    uname: str
    resource: ResourceDefinition
    entry: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class ForgetOperation:
    """Delete one entry from the history of a resource on a node."""

    node_id: str
    resource_id: str
    entry_id: str


@dataclass(frozen=True, slots=True)
class ForgetResource:
    """Delete the whole history of a resource on a node. `node_id` None: on all nodes."""

    node_id: str | None
    resource_id: str


@dataclass(frozen=True, slots=True)
class Probe(ForgetResource):
    """Make a resource unseen on a node. It is then probed there, even if the cluster saves probes."""

    node_id: str
    uname: str
    resource: ResourceDefinition

    @property
    def spelled_out(self) -> tuple[Operation, ForgetResource]:
        """The form in messages, which members of all versions know: a history that may be active, and its deletion."""
        entry = {"id": "probe", "operation": "start", **result_attributes(PENDING_RC, PENDING)}
        return Operation(self.node_id, self.uname, self.resource, entry), ForgetResource(self.node_id, self.resource_id)


@dataclass(frozen=True, slots=True)
class Lock:
    """A shutdown lock: the resource was stopped because its node shuts down, and waits for this node.

    `since` is in epoch seconds. None ends the lock.
    """

    node_id: str
    resource_id: str
    since: str | None


@dataclass(frozen=True, slots=True)
class Attributes:
    """Transient attributes of a node.

    None deletes an attribute. With `replace`, all other attributes are deleted too.
    """

    node_id: str
    uname: str
    values: Mapping[str, str | None]
    replace: bool = False


@dataclass(frozen=True, slots=True)
class Quorum:
    """The quorum of the partition, as the DC writes it into the root element of the CIB."""

    have_quorum: bool
    dc_id: str


Update = NodeState | EraseNode | History | Operation | ForgetOperation | ForgetResource | Lock | Attributes | Quorum


_KINDS: Final[dict[str, type[Any]]] = {
    "node": NodeState,
    "erase": EraseNode,
    "history": History,
    "op": Operation,
    "forget-op": ForgetOperation,
    "forget": ForgetResource,
    "lock": Lock,
    "attributes": Attributes,
    "quorum": Quorum,
}


_NAMES: Final = {kind: name for name, kind in _KINDS.items()}


def encode_all(updates: Iterable[Update]) -> list[list[Any]]:
    """Return the updates of a message as a JSON value."""
    return [encode(part) for each in updates for part in (each.spelled_out if isinstance(each, Probe) else (each,))]


def decode_all(data: Iterable[list[Any]]) -> tuple[Update, ...]:
    """Return the updates of a message. Raise ValueError if one is invalid."""
    updates: list[Update] = []
    for update in map(decode, data):
        if isinstance(update, ForgetResource) and updates and isinstance(last := updates[-1], Operation):
            probe = Probe(last.node_id, update.resource_id, last.uname, last.resource)
            if probe.spelled_out == (last, update):
                updates[-1] = probe
                continue
        updates.append(update)
    return tuple(updates)


def encode(update: Update) -> list[Any]:
    """Return an update as a JSON value: the kind, then the fields in order."""
    fields: list[Any] = [getattr(update, name) for name in update.__slots__]
    if isinstance(update, Operation):
        fields[2] = encode_resource(update.resource)
    return [_NAMES[type(update)], *fields]


def decode(data: list[Any]) -> Update:
    """Return the update in a JSON value. Raise ValueError if it is invalid, for example from another version."""
    try:
        kind = _KINDS[data[0]]
        fields = data[1:]
        if kind is Operation:
            fields = [fields[0], fields[1], decode_resource(fields[2]), fields[3]]
        update: Update = kind(*fields)
    except (KeyError, TypeError, IndexError) as error:
        raise ValueError(f"not a status update: {str(data)[:200]} ({error})") from None
    return update


def encode_resource(resource: ResourceDefinition) -> list[str | None]:
    return [resource.id, resource.long_id, resource.standard, resource.provider, resource.type]


def decode_resource(data: list[Any]) -> ResourceDefinition:
    return ResourceDefinition(*data)


def pending(action: Action, transition_key: str) -> Operation | None:
    """Return the pending operation to record before an action is sent. None for actions that leave no history."""
    if action.resource is None or action.node is None or action.task in ("cancel", "delete", "notify"):
        return None
    if action.task == "monitor" and action.interval_ms == 0:
        return None  # a probe that has not answered is the same as a resource that was not probed
    entry = {
        "id": f"pending-{action.history_key}",
        "operation_key": action.history_key,
        "operation": action.task,
        "crm-debug-origin": ORIGIN,
        "transition-key": transition_key,
        "transition-magic": f"{PENDING}:{PENDING_RC};{transition_key}",
        "on_node": action.node,
        "call-id": "-1",
        **result_attributes(PENDING_RC, PENDING),
        "interval": str(action.interval_ms),
        # Without the digest, the next DC would conclude that the pending operation has other parameters.
        "op-digest": operation_digest(digested_parameters(action.parameters, action.interval_ms)),
    }
    for name in ("migrate_source", "migrate_target"):
        value = action.meta(name)
        if value is not None:
            entry[name] = value
    return Operation(action.node_id or action.node, action.node, action.resource, entry)


def lock(known: etree._Element | None, action: Action) -> list[Update]:
    """Return the change of the shutdown lock that an action causes, if there is one.

    A stop because of a node's shutdown sets the lock. Any start ends it. `known` is the history of the action's
    resource on its node.
    """
    if action.resource is None or action.node_id is None:
        return []
    if action.task == "stop" and action.shutdown_lock is not None:
        return [Lock(action.node_id, action.resource.id, action.shutdown_lock)]
    if action.task not in ("start", "migrate_from"):
        return []
    return [] if known is None or known.get(LOCK) is None else [Lock(action.node_id, action.resource.id, None)]
