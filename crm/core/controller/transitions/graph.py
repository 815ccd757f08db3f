"""Parses the transition graph from the policy engine for the transition engine.

Theory of operation. The policy engine's answer is a `<transition_graph>`: synapses, each with one action and the
actions that must be confirmed before it may run (its inputs). This module turns the XML into frozen values once;
nothing else in the controller reads graph XML. Numbers that the engine needs at every step (timeout, interval,
expected result) are parsed here. Times are milliseconds.

An input that names an action outside the graph is kept: such a synapse never becomes ready, and the engine says so.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final

from lxml import etree

from crm.cib.dates import DEFAULT_TIMEOUT_MS
from crm.cib.settings import default_of
from crm.core.controller.transitions.durations import duration_ms

INFINITY: Final = 1_000_000
DEFAULT_CLUSTER_DELAY_MS: Final = default_of("cluster-delay").ms
_META: Final = "CRM_meta_"


class ActionKind(StrEnum):
    """The part that executes an action: a node's executor, the cluster itself (fencer, controller), or none."""

    RESOURCE = "rsc_op"
    PSEUDO = "pseudo_event"
    CLUSTER = "crm_event"


class GraphError(ValueError):
    """A text is not a transition graph. This is an error of the policy engine, never of the administrator."""


CONNECTION: Final = ("pacemaker", "remote")
"""Provider and type of the agent whose resource is a connection to a remote node."""


@dataclass(frozen=True, slots=True)
class ResourceDefinition:
    """The agent that an action runs, and the name under which its history is kept."""

    id: str
    long_id: str | None
    standard: str
    provider: str | None
    type: str


@dataclass(frozen=True, slots=True)
class Action:
    """An action of a transition. `parameters` has all its attributes; meta-attributes begin with `CRM_meta_`.

    `reason` is a text for people. Only fencing has one.
    """

    id: int
    kind: ActionKind
    task: str
    key: str
    node: str | None
    node_id: str | None
    router: str | None
    parameters: Mapping[str, str]
    resource: ResourceDefinition | None
    timeout_ms: int
    interval_ms: int
    target_rc: int
    downed: tuple[str, ...] = ()
    maintenance: tuple[tuple[str, str], ...] = ()
    shutdown_lock: str | None = None
    reason: str = ""

    def meta(self, name: str) -> str | None:
        return self.parameters.get(_META + name)

    @property
    def history_key(self) -> str:
        """The key under which the operation is recorded. Instances of an anonymous clone have the name of the cloned
        resource.
        """
        if self.resource is None:
            return self.key
        return f"{self.resource.id}_{self.task}_{self.interval_ms}"

    @property
    def no_wait(self) -> bool:
        return self.meta("op_no_wait") == "true"

    @property
    def is_mark(self) -> bool:
        """Whether the action only marks a point in the graph, so that nothing is executed or written.

        Fencing does not count, even without a device: a guest that ended with its host is recorded as fenced.
        """
        return self.kind is ActionKind.PSEUDO and self.task != "stonith"

    @property
    def is_probe(self) -> bool:
        return self.kind is ActionKind.RESOURCE and self.task == "monitor" and not self.interval_ms

    @property
    def connects(self) -> bool:
        """Whether the action makes or looks for a connection to a remote node."""
        return self.is_of_connection and (self.task == "start" or self.is_probe)

    @property
    def is_of_connection(self) -> bool:
        """Whether the resource is a connection to a remote node."""
        resource = self.resource
        return resource is not None and (resource.provider, resource.type) == CONNECTION

    @property
    def executed_on(self) -> str | None:
        """The node whose controller must act: the router of a remote node, or the node itself."""
        return self.router or self.node


@dataclass(frozen=True, slots=True)
class Synapse:
    id: int
    priority: int
    action: Action
    inputs: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class Graph:
    """A transition to execute. `batch_limit` 0: none is configured. `recheck_by` is in epoch seconds."""

    synapses: tuple[Synapse, ...]
    cluster_delay_ms: int = DEFAULT_CLUSTER_DELAY_MS
    fencing_timeout_ms: int = DEFAULT_CLUSTER_DELAY_MS
    batch_limit: int = 0
    migration_limit: int = -1
    recheck_by: int | None = None
    attributes: Mapping[str, str] = frozendict()

    @property
    def keep_stopped(self) -> list[str]:
        """The primitives that `multiple-active=stop_only` stops, and that must not start again."""
        return self.attributes.get("keep-stopped", "").split()

    @property
    def ended_moves(self) -> list[str]:
        """The XPaths of the constraints whose moves are over."""
        return list(json.loads(self.attributes.get("ended-moves", "[]")))

    @property
    def double_runs(self) -> dict[str, list[str]]:
        """The services that run on several nodes, with these nodes."""
        return dict(json.loads(self.attributes.get("double-runs", "{}")))


def parse(data: bytes | str | etree._Element) -> Graph:
    """Return the graph in an XML text. Raise GraphError if it is invalid."""
    if isinstance(data, etree._Element):
        root = data
    else:
        parser = etree.XMLParser(resolve_entities=False, no_network=True, huge_tree=True, remove_comments=True)
        try:
            root = etree.fromstring(data.encode() if isinstance(data, str) else data, parser)
        except etree.XMLSyntaxError as error:
            raise GraphError(f"the transition graph is not well-formed: {error.msg}") from None
    if root.tag != "transition_graph":
        raise GraphError(f"the root element is <{root.tag}>, expected <transition_graph>")
    recheck = _integer(root.get("recheck-by"), 0)
    reasons = _reasons(root.get("reasons", "{}"))
    return Graph(
        synapses=_after_probes([_synapse(element, reasons) for element in root.iterchildren("synapse")]),
        cluster_delay_ms=duration_ms(root.get("cluster-delay"), DEFAULT_CLUSTER_DELAY_MS),
        fencing_timeout_ms=duration_ms(
            root.get("fencing-timeout", root.get("stonith-timeout")), DEFAULT_CLUSTER_DELAY_MS
        ),
        batch_limit=max(0, _integer(root.get("batch-limit"), 0)),
        migration_limit=_integer(root.get("migration-limit"), -1),
        recheck_by=recheck if recheck > 0 else None,
        attributes={str(name): str(value) for name, value in root.attrib.items()},
    )


def _after_probes(synapses: list[Synapse]) -> tuple[Synapse, ...]:
    """Let the shutdown of a node wait for its probes.

    Like Pacemaker, the policy engine orders a shutdown after the stops that it knows of. After a restart of a node's
    crm, resources may run there that the cluster does not know of yet.
    """
    probes: dict[str | None, list[int]] = {}
    for synapse in synapses:
        action = synapse.action
        if action.kind is ActionKind.RESOURCE and action.task == "monitor" and not action.interval_ms:
            probes.setdefault(action.node, []).append(action.id)
    return tuple(
        replace(synapse, inputs=tuple(dict.fromkeys((*synapse.inputs, *probes[synapse.action.node]))))
        if synapse.action.task == "do_shutdown" and synapse.action.node in probes
        else synapse
        for synapse in synapses
    )


def _reasons(text: str) -> dict[str, str]:
    """Return the policy engine's reasons by action id. Raise GraphError if the text is not a JSON object."""
    try:
        found = json.loads(text)
    except ValueError:
        found = None
    if not isinstance(found, dict):
        raise GraphError(f"the reasons of the graph are {text!r}, expected a JSON object")
    return {str(number): str(reason) for number, reason in found.items()}


def _synapse(element: etree._Element, reasons: Mapping[str, str]) -> Synapse:
    identity = _integer(element.get("id"), -1)
    action_set = element.find("action_set")
    actions = [] if action_set is None else list(action_set.iterchildren("*"))
    if identity < 0 or len(actions) != 1:
        raise GraphError(f"synapse {element.get('id')!r} has {len(actions)} actions, expected an id and one action")
    inputs = element.find("inputs")
    triggers: list[int] = []
    if inputs is not None:
        for trigger in inputs.iterchildren("trigger"):
            triggers.extend(_integer(child.get("id"), -1) for child in trigger.iterchildren("*"))
    # The same action may be named twice (several relations); it is confirmed once.
    return Synapse(
        identity, _integer(element.get("priority"), 0), _action(actions[0], reasons), tuple(dict.fromkeys(triggers))
    )


def _action(element: etree._Element, reasons: Mapping[str, str]) -> Action:
    try:
        kind = ActionKind(str(element.tag))
    except ValueError:
        raise GraphError(f"<{element.tag}> is not an action, expected rsc_op, pseudo_event or crm_event") from None
    attributes = element.find("attributes")
    parameters: dict[str, str] = {}
    if attributes is not None:
        parameters.update((str(name), str(value)) for name, value in attributes.attrib.items())
        for param in attributes.iterchildren("param"):  # parameters whose name begins with a digit
            parameters[param.get("name", "")] = param.get("value", "")
    downed = element.find("downed")
    maintenance = element.find("maintenance")
    return Action(
        id=_integer(element.get("id"), -1),
        kind=kind,
        task=element.get("operation", ""),
        key=element.get("operation_key", ""),
        node=element.get("on_node"),
        node_id=element.get("on_node_uuid"),
        router=element.get("router_node"),
        parameters=parameters,
        resource=_resource(element),
        timeout_ms=_integer(parameters.get(_META + "timeout"), DEFAULT_TIMEOUT_MS)
        + _integer(parameters.get(_META + "start_delay"), 0),
        interval_ms=_integer(parameters.get(_META + "interval"), 0),
        target_rc=_integer(parameters.get(_META + "op_target_rc"), 0),
        downed=() if downed is None else tuple(child.get("id", "") for child in downed.iterchildren("node")),
        maintenance=()
        if maintenance is None
        else tuple((child.get("id", ""), child.get("node_in_maintenance", "0")) for child in maintenance.iter("node")),
        shutdown_lock=element.get("shutdown-lock"),
        reason=reasons.get(element.get("id", ""), ""),
    )


def _resource(element: etree._Element) -> ResourceDefinition | None:
    for child in element.iterchildren("*"):
        if child.tag not in ("attributes", "downed", "maintenance"):
            return ResourceDefinition(
                id=child.get("id", ""),
                long_id=child.get("long-id"),
                standard=child.get("class", ""),
                provider=child.get("provider"),
                type=child.get("type", ""),
            )
    return None


def _integer(text: str | None, default: int) -> int:
    if text is None:
        return default
    if text.strip() in ("INFINITY", "+INFINITY"):
        return INFINITY
    try:
        return int(text)
    except ValueError:
        return default
