"""Remote nodes in the status section: the changes when a connection begins, ends or moves to another member.

Theory of operation. The id and the name of a remote node are the id of its connection resource. Its `node_state` has
`remote_node="true"` and `in_ccm`, but no states of a controller. The policy engine derives from the connection whether
the node is online. The member that holds the connection writes the history and the attributes of the remote node, under
the node's own id.

Between two connections the machine works alone. When a member connects, the machine's whole history replaces the
recorded one. Results that are new in it have ended unnoticed: an action may wait for them, and failures count. The
comparison finds them, whichever member was connected before, and however often the history is sent.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Final

from lxml import etree

from crm.cib import xml
from crm.cib.connections import HOLDER, UNREACHABLE, is_of_bundle, remote_nodes
from crm.cib.history import is_pending, rc_of, status_of
from crm.cib.records import live_migrations
from crm.core.controller import failures, properties, status
from crm.core.controller.messages import Changes, Result
from crm.core.controller.status import Attributes, EraseNode, History, NodeState, Update
from crm.core.controller.transitions.engine import expected_rc
from crm.core.controller.transitions.graph import Graph

SHUT_DOWN: Final = "#shut-down"
"""Attribute of a remote node whose connection was ended because its machine shuts down. The node is in standby until a
member connects to it again."""


@dataclass(slots=True)
class Newcomers:
    """Remote nodes that were added to the configuration while this member was running.

    Every member notes them, because any of them may be the DC when they are removed again. If no member ever connected
    to such a node, it runs no resources of this cluster. This is not known of nodes that were configured earlier, for
    example before a complete shutdown.
    """

    configured: frozenset[str] = frozenset()
    added: frozenset[str] = frozenset()

    def on_synchronised(self, machines: frozenset[str]) -> None:
        """Store the remote nodes that are configured now. They do not count as new if they were added while this member
        was away.
        """
        self.configured = machines
        self.added &= self.configured

    def on_configuration_changed(self, document: etree._Element, machines: frozenset[str]) -> tuple[str, ...]:
        """Return the new remote nodes that were removed before any member was connected to them."""
        before, self.configured = self.configured, machines
        taken_out = self.added - self.configured
        self.added = (self.added | (self.configured - before)) & self.configured
        return tuple(sorted(name for name in taken_out if not was_met(document, name)))

    def fenced_needlessly(self, document: etree._Element, graph: Graph) -> list[str]:
        """Return the new remote nodes that a graph fences, although no member was ever connected to them.

        Their connections are stopped, unmanaged or banned. To the policy engine they look like nodes that are missing
        after a start of the cluster.
        """
        self.added = frozenset(name for name in self.added if not was_met(document, name))
        actions = (synapse.action for synapse in (graph.synapses if self.added else ()))
        return sorted(self.added.intersection(action.node or "" for action in actions if action.task == "stonith"))


def changes_when_never_met(names: Collection[str]) -> Changes:
    """Return the changes that mark remote nodes as clean. No member was ever connected, so they need no fencing."""
    updates = tuple(NodeState(name, name, False, remote=True) for name in names)
    return Changes(updates, (), f"nobody was ever connected to {', '.join(names)}")


def was_met(document: etree._Element, name: str) -> bool:
    """Return whether the status section says that a remote node is connected, or that it is not."""
    state = status.node_state_by_name(document, name)
    return state is not None and state.get("in_ccm") is not None


def not_configured(document: etree._Element, primitives: Iterable[str]) -> set[str]:
    """Return those primitives that are not configured, and do not belong to a configured bundle."""
    section = xml.section(document, "resources")
    if section is None:
        return set(primitives)
    bundles = [each.get("id", "") for each in section.iterchildren("bundle")]
    unknown = set(primitives).difference(each.get("id") for each in section.iter("primitive"))
    return {name for name in unknown if not any(is_of_bundle(bundle, name) for bundle in bundles)}


def known(document: etree._Element) -> frozenset[str]:
    """Return the names of remote nodes that are configured, connected, or deleted but not released."""
    states = xml.elements(xml.section(document, xml.STATUS), "node_state")
    in_use = (each for each in states if each.get("remote_node") == "true" and each.get("in_ccm") != "false")
    return frozenset(remote_nodes(document)).union(each.get("uname", "") for each in in_use)


def connected_now(document: etree._Element) -> frozenset[str]:
    """Return the names of remote nodes that are connected."""
    states = xml.elements(xml.section(document, xml.STATUS), "node_state")
    return frozenset(
        state.get("uname", "")
        for state in states
        if state.get("remote_node") == "true" and state.get("in_ccm") == "true"
    )


def is_up(document: etree._Element, name: str) -> bool:
    """Return whether a member is connected to a remote node."""
    state = status.node_state_by_name(document, name)
    return state is not None and state.get("remote_node") == "true" and state.get("in_ccm") == "true"


def changes_when_up(
    document: etree._Element, name: str, lrm: str | None, *, holder: str, fresh: bool, epoch_s: int
) -> Changes:
    """Return the changes after a member has connected to a remote node and knows its history.

    `holder`: the name of that member. `fresh`: the machine has started since a member was last connected.
    """
    updates: list[Update] = [NodeState(name, name, True, remote=True, fenced=False)]
    if fresh:
        updates.append(EraseNode(name, name))
    updates.append(History(name, name, lrm))
    results: list[Result] = []
    values = {} if fresh else status.transient_attributes(document, name)
    counted: dict[str, str | None] = {HOLDER: holder, UNREACHABLE: None}
    for resource, entry in () if fresh else _unheard(document, name, lrm):
        key, task = entry.get("transition-key", ""), entry.get("operation", "")
        rc, target = rc_of(entry), expected_rc(key)
        op_status, interval_ms = status_of(entry), int(entry.get("interval", "0"))
        failed = failures.counts_as_failure(task, interval_ms, op_status, rc, target)
        if not entry.get("id", "").endswith("_last_failure_0"):
            results.append(Result(key, op_status == 0 and rc == target, entry.get("exit-reason", "")))
        elif failed:
            fatal = properties.start_failure_is_fatal(document)
            counted |= failures.failure_attributes(
                {**values, **{each: value for each, value in counted.items() if value is not None}},
                resource,
                task,
                interval_ms,
                start_is_fatal=fatal,
                epoch_s=epoch_s,
            )
    if SHUT_DOWN in values:
        counted |= {"standby": None, SHUT_DOWN: None}
    updates.append(Attributes(name, name, counted))
    return Changes(tuple(updates), tuple(results), f"the remote node {name} is connected")


def believed(changes: Changes, document: etree._Element) -> Changes:
    """Remove results from before a live migration to the machine, so that the resource is probed
    (`crm.cib.records.live_migrations`).

    The machine repeats old results to each member that connects.
    """
    if not any(isinstance(each, History) and not each.node_id.isdecimal() for each in changes.updates):
        return changes
    return replace(changes, updates=tuple(_without_doubtful(each, document) for each in changes.updates))


def _without_doubtful(told: Update, document: etree._Element) -> Update:
    if not isinstance(told, History) or told.lrm is None or told.node_id.isdecimal():
        return told
    lrm = etree.fromstring(told.lrm)
    recorded = status.histories_by_id(document, told.node_id)
    for resource in list(lrm.iter("lrm_resource")):
        known = recorded.get(resource.get("id", ""))
        parent = resource.getparent()
        doubtful = known is None or known.get(live_migrations.SOURCE) is not None
        if doubtful and parent is not None and status.found_inactive(resource):
            parent.remove(resource)
    return History(told.node_id, told.uname, etree.tostring(lrm, encoding="unicode"))


def connected(changes: Changes) -> bool:
    """Return whether these changes only report that a member has connected to a remote node."""
    return not changes.words and any(
        isinstance(each, NodeState) and each.remote and each.in_ccm for each in changes.updates
    )


def connected_or_gone(changes: Changes) -> set[str]:
    """Return the remote nodes that these changes report as connected, released or fenced.

    Orders of an earlier connection may never get a result. The history of the node has those that still run.
    """
    return {each.uname for each in changes.updates if isinstance(each, NodeState) and each.remote}


def started(changes: Changes) -> Collection[str]:
    """Return the remote nodes that have started again, according to these changes."""
    up = {each.node_id for each in changes.updates if isinstance(each, NodeState) and each.remote and each.in_ccm}
    return [each.uname for each in changes.updates if isinstance(each, EraseNode) and each.node_id in up]


def changes_when_taken_over(document: etree._Element, name: str, holder: str) -> Changes | None:
    """Return the changes after another member has taken over the connection to a remote node.

    None if the other member has already reported this. It may belong to a part of the cluster that this one cannot see.
    """
    if status.transient_attributes(document, name).get(HOLDER) != holder:
        return None
    return Changes((Attributes(name, name, {HOLDER: None}),), (), f"another member is connected to {name}", True)


def changes_when_left(document: etree._Element, name: str) -> Changes:
    """Return the changes after a connection was ended on purpose. The machine runs no resources of the cluster.

    If the machine has requested this, it is about to shut down. It goes into standby. Otherwise the cluster would keep
    connecting to it, and plan services there.
    """
    ends = "shutdown" in status.transient_attributes(document, name)
    values = {"standby": "on", SHUT_DOWN: "1"} if ends else {}
    updates = (NodeState(name, name, False, remote=True), Attributes(name, name, values, replace=True))
    return Changes(updates, (), f"the remote node {name} was let go")


def changes_when_off(name: str) -> tuple[Update, ...]:
    """Return what to write when a remote node was fenced, or an operator has confirmed that it is off."""
    off = NodeState(name, name, False, remote=True, fenced=True)
    return (off, EraseNode(name, name), Attributes(name, name, {UNREACHABLE: "1"}))


def changes_when_unreachable(document: etree._Element, name: str) -> list[Update]:
    """Return what to write when the start of a connection has failed. Nothing, if the node may run resources."""
    state = status.node_state_by_name(document, name)
    return [Attributes(name, name, {UNREACHABLE: "1"})] if state is not None and state.get("in_ccm") == "false" else []


def _unheard(document: etree._Element, name: str, lrm: str | None) -> Iterator[tuple[str, etree._Element]]:
    """Yield the ended operations of a remote node's history that the CIB does not have, with the resource's id."""
    known = status.histories_by_id(document, name)
    for resource in () if lrm is None else etree.fromstring(lrm).iter("lrm_resource"):
        identity = resource.get("id", "")
        for entry in resource.iterchildren("lrm_rsc_op"):
            if is_pending(entry):
                continue
            recorded = status.entry_of(known.get(identity), entry.get("id", ""))
            if recorded is None or _end(recorded) != _end(entry):
                yield identity, entry


def _end(entry: etree._Element) -> tuple[str | None, ...]:
    return tuple(entry.get(each) for each in ("transition-magic", "call-id", "last-rc-change"))
