"""Record the operation history of a resource on this node, which the policy engine reads as `lrm_rsc_op` elements.

Theory of operation. Only the last entry of each kind is kept, with an id that Pacemaker's tools know. `R_last_0` is the
last one-shot operation, `R_monitor_10000` a recurring one, and `R_last_failure_0` the last one with an unexpected
result. Migrations have their own keys, because they also matter for other nodes. A failed recurring monitor becomes
`last_failure`, and its last good entry stays. A failed one-shot operation is recorded as both.

An entry has digests of the parameters of its run. They show whether the definition has changed since then.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from lxml import etree

from agents.types import AgentId, ExecStatus, OcfCode, OperationResult
from crm.cib.digest import digested_parameters, only, operation_digest, without
from crm.cib.history import is_pending, result_attributes
from crm.cib.records import lapses
from crm.cib.records.reprobes import OCCASION
from crm.cib.xml import FEATURE_SET, ORIGIN
from crm.core.executor.types import RELOAD, Order

MIGRATIONS: Final = frozenset(("migrate_to", "migrate_from"))
_FOUND: Final = frozenset(
    (OcfCode.OK, OcfCode.NOT_RUNNING, OcfCode.RUNNING_PROMOTED, OcfCode.DEGRADED, OcfCode.DEGRADED_PROMOTED)
)
_AS_GOOD_AS: Final = {OcfCode.DEGRADED: OcfCode.OK, OcfCode.DEGRADED_PROMOTED: OcfCode.RUNNING_PROMOTED}

Entry = Mapping[str, str]
Recorded = tuple[str, AgentId, list[Entry]]
"""A resource with its agent and its entries."""


def failed(order: Order, rc: int, status: ExecStatus) -> bool:
    """Return whether a result is a failure. A probe that finds the resource in an unexpected state has not failed."""
    if status in (ExecStatus.CANCELLED, ExecStatus.PENDING):
        return False
    if status is not ExecStatus.DONE:
        return True
    if order.action == "monitor" and order.interval_ms == 0:
        return rc not in _FOUND
    return _AS_GOOD_AS.get(OcfCode(rc), rc) != order.target_rc if rc in _AS_GOOD_AS else rc != order.target_rc


def entry_ids(order: Order, failure: bool) -> tuple[str | None, str | None]:
    """Return the ids of the entries for a result: the usual one, and one for a failure. None means no entry."""
    last_failure = failure_id(order.resource) if failure else None
    if order.action in MIGRATIONS:
        return order.key, last_failure
    if order.interval_ms:
        return (None if failure else order.key), last_failure
    return f"{order.resource}_last_0", last_failure


def entries(
    order: Order, result: OperationResult, call_id: int, node: str, changed_epoch: int, *, promoted: bool = False
) -> tuple[Entry | None, Entry | None]:
    """Return the entries for a result: the usual one, and one for a failure.

    `promoted`: whether the running resource is promoted.
    """
    own, failure = entry_ids(order, failed(order, result.rc, result.status))
    common = {
        "operation_key": order.key,
        "operation": _recorded_as(order, result, promoted),
        "crm-debug-origin": ORIGIN,
        "crm_feature_set": FEATURE_SET,
        "transition-key": order.transition_key,
        "transition-magic": f"{int(result.status)}:{int(result.rc)};{order.transition_key}",
        "exit-reason": result.exit_reason,
        "on_node": node,
        "call-id": str(call_id),
        **result_attributes(result.rc, result.status),
        "interval": str(order.interval_ms),
        "last-rc-change": str(changed_epoch),
        "exec-time": str(result.run_ms),
        "queue-time": str(result.queued_ms),
        **lapses.attributes(result.lapse),
        **_places(order),
        **digests(order),
    }
    return (
        None if own is None else {"id": own, **common},
        None if failure is None else {"id": failure, **common},
    )


def failure_id(resource: str) -> str:
    """Return the id of the entry with a resource's last failure."""
    return f"{resource}_last_failure_0"


def pending_id(order: Order) -> str:
    """Return the id of an operation's entry between its order and its result."""
    return f"pending-{order.key}"


def pending_entry(order: Order, node: str) -> Entry:
    """Return the entry of an operation that was ordered and has not ended."""
    status, rc = int(ExecStatus.PENDING), int(OcfCode.UNKNOWN)
    return {
        "id": pending_id(order),
        "operation_key": order.key,
        "operation": order.action,
        "crm-debug-origin": ORIGIN,
        "transition-key": order.transition_key,
        "transition-magic": f"{status}:{rc};{order.transition_key}",
        "on_node": node,
        "call-id": "-1",
        **result_attributes(rc, status),
        "interval": str(order.interval_ms),
        "op-digest": operation_digest(digested_parameters(order.parameters, order.interval_ms)),
        **_places(order),
    }


def postponed_entry(order: Order, call_id: int, node: str) -> Entry:
    """Return the entry of a recurring operation with a later start.

    It has the digests, so that the policy engine does not order it again.
    """
    own = {"id": order.key, "call-id": str(call_id), "start-delay": str(order.start_delay_ms)}
    return {**pending_entry(order, node), **own, "crm_feature_set": FEATURE_SET, **digests(order)}


def is_newest(call_id: int, epoch_s: int, others: Iterable[Entry]) -> bool:
    """Return whether a result with this call id and time counts as newer than the other entries.

    Otherwise an older entry would hide it: one of the same second, or one from before the clock was set back.
    """
    return all((int(each["call-id"]), int(each.get("last-rc-change", 0))) < (call_id, epoch_s) for each in others)


def is_superseded(entry: Entry | None, order: Order) -> bool:
    """Return whether the entry of a recurring operation has no result of this order.

    The entry of a former order may have other parameters. The cluster would then order the operation again and again.
    """
    return entry is not None and (is_pending(entry) or entry.get("transition-key") != order.transition_key)


def digests(order: Order) -> dict[str, str]:
    """Return the digest attributes of an entry."""
    params = digested_parameters(order.parameters, order.interval_ms)
    found = {"op-digest": operation_digest(params)}
    traits = order.traits
    if traits.restart is not None and not order.interval_ms:
        found["op-force-restart"] = _names(traits.restart)
        found["op-restart-digest"] = operation_digest(only(params, traits.restart))
    if traits.private:
        found["op-secure-params"] = _names(traits.private)
        found["op-secure-digest"] = operation_digest(without(params, traits.private))
    return found


class LrmWriter:
    """Writes the `<lrm>` element of a node, as text, because a tree would take three times as long.

    A node that joins needs it several times, and the daemon's event loop waits. So unchanged resources keep their text.
    """

    def __init__(self, node_id: str) -> None:
        self._head = f"<lrm {_attributes({'id': node_id})}><lrm_resources>"
        self._written: dict[str, tuple[Recorded, str]] = {}

    def text(self, resources: Iterable[Recorded]) -> str | None:
        """Return the element with these resources. None without a resource."""
        before, self._written = self._written, {}
        for each in resources:
            known = before.get(each[0])
            self._written[each[0]] = known if known is not None and known[0] == each else (each, _lrm_resource(*each))
        inner = "".join(text for _, text in self._written.values())
        return f"{self._head}{inner}</lrm_resources></lrm>" if inner else None


def _lrm_resource(resource: str, agent: AgentId, kept: list[Entry]) -> str:
    head = {"id": resource, "type": agent.type, "class": agent.standard}
    if agent.provider:
        head["provider"] = agent.provider
    entries = "".join([f"<lrm_rsc_op {_attributes(entry)}/>" for entry in kept])
    return f"<lrm_resource {_attributes(head)}" + (f">{entries}</lrm_resource>" if entries else "/>")


def _attributes(values: Mapping[str, str]) -> str:
    """Return attributes as they stand in a tag. lxml writes them if a value needs escaping."""
    text = "".join(values.values())
    markup = "<" in text or ">" in text or "&" in text or '"' in text
    if markup or not (values and text.isascii() and text.isprintable()):
        return etree.tostring(etree.Element("a", dict(values)), encoding="unicode")[len("<a ") : -len("/>")]
    return '" '.join(map('="'.join, values.items())) + '"'


def _recorded_as(order: Order, result: OperationResult, promoted: bool) -> str:
    """Return the name under which an operation is recorded.

    A reload is recorded as a start (or promote) with the new parameters, and a failed reload as a monitor. The policy
    engine does not compare the parameters of a reload with the configuration, so it would miss the next change.
    """
    if order.action != RELOAD:
        return order.action
    if not result.ok:
        return "monitor"
    return "promote" if promoted else "start"


def _names(names: tuple[str, ...]) -> str:
    return f" {' '.join(names)} "


def _places(order: Order) -> dict[str, str]:
    """Return the ends of a migration, the occasion of a look, and the resource that contains this one.

    Only the history knows the container after both have left the configuration. They must still stop in order.
    """
    values = {name: order.meta(name) for name in ("migrate_source", "migrate_target", "container", OCCASION)}
    return {name: value for name, value in values.items() if value is not None}
