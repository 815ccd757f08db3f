"""Finds the history and fail counts that a clean-up or a refresh deletes.

Theory of operation. A resource without a history is probed, so its state is found again. Two kinds of resources need
their history until then: the connection to a remote node, and the resource that contains a guest. Without it, the node
behind them would count as lost, and its resources would start elsewhere. So while that node is connected, these
resources lose only their failures and their recurring monitors. The cluster then orders the monitors again, and they
run at once. A connection that was removed from the configuration keeps its whole history while resources may run on its
node. Nothing else makes that node known, so it would not be fenced. The same holds for a removed resource that contains
this node: only its history shows that the guest is off.

A resource that may run keeps an empty history (`crm.core.controller.status`). So it is probed even if the cluster saves
probes (`enable-startup-probes=false`, `resource-discovery`), and it is stopped if it is deleted before its probe. If
the connection to its remote node ends first, the resource starts nowhere until the node is connected or off.

An absent node cannot be probed. It may have left in maintenance, with running resources. Only their history keeps these
resources from starting elsewhere. So the history stays, and only their fail counts are deleted. A failed operation
proves nothing: the resource may have run on after a monitor or a stop that timed out. When an operator has confirmed
that the node is off (`crm node clearstate`), the whole history goes. A remote node counts as absent if its connection
does not work, or was removed.

A node can leave while a refresh is on its way. So each member looks again at the nodes of the view when it receives the
changes (`without_absent`). If a member has asked to shut down, its order to leave may already be on its way. So only
failed resources are cleared there. Others can block the shutdown, too, for example an unmanaged member of a group. The
member keeps their history, and checks them by itself (`kept_on`).
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from lxml import etree

from crm.cib import connections, xml
from crm.cib.history import is_plain_probe, sorted_entries
from crm.cib.states import State, last_known_state, reported_state, state_of
from crm.core.controller import failures, remote, status
from crm.core.controller.shutdown import SHUTDOWN
from crm.core.controller.status import Attributes, ForgetOperation, ForgetResource, Update

_HISTORIES: Final = "lrm/lrm_resources/lrm_resource"
_COLLECTIVES: Final = ("group", "clone", "master", "bundle")


@dataclass(frozen=True, slots=True)
class Cleared:
    """A resource on a node, with the changes that clear it. `counts`: the attributes of its fail counts, to delete."""

    state: etree._Element
    history: etree._Element
    counts: Mapping[str, str | None]
    updates: tuple[Update, ...]


def primitives_of(document: etree._Element, resource: str, *, alone: bool = False) -> set[str]:
    """Return the ids of the primitives in a resource. Unless `alone`, include those of the whole group or clone.

    A resource that is not in the configuration counts as a primitive.
    """
    section, name = xml.section(document, "resources"), failures.base(resource)
    known = () if section is None else section.iter("primitive", *_COLLECTIVES)
    top = next((each for each in known if each.get("id") == name), None)
    if top is None:
        return {name}
    while not alone and (parent := top.getparent()) is not None and parent.tag in _COLLECTIVES:
        top = parent
    found = {primitive.get("id", "") for primitive in top.iter("primitive")}
    if top.tag == "bundle":
        recorded = (each.get("id", "") for each in document.iterfind(f"status/node_state/{_HISTORIES}"))
        found |= {each for each in recorded if connections.is_of_bundle(top.get("id", ""), each)}
    return found


def clear(
    document: etree._Element,
    wanted: Collection[str] | None = None,
    node: str | None = None,
    task: str | None = None,
    interval_ms: int | None = None,
    *,
    only_failed: bool = False,
) -> Iterator[Cleared]:
    """Yield the changes that delete the history and the fail counts of resources.

    `wanted` has the ids of primitives, `node` a name or an id. `task` and `interval_ms` select the fail counts of one
    operation. `only_failed`: skip resources for which this operation has not failed.
    """
    configured = frozenset(connections.remote_nodes(document))
    carriers = _carriers(document, configured)
    needed = _leading_to_services(document, configured)
    reachable = configured.intersection(_working_connections(document)) if configured else configured
    for state in xml.elements(xml.section(document, xml.STATUS), "node_state"):
        name, identity = state.get("uname", ""), state.get("id", "")
        if node is not None and node not in (name, identity):
            continue
        attributes = status.transient_attributes(document, identity)
        unreachable = state.get("remote_node") == "true" and name not in reachable
        absent = unreachable or state.get("in_ccm") == "false" or state.get("crmd") == "offline"
        for history in state.iterfind(_HISTORIES):
            resource = history.get("id", "")
            if wanted is not None and failures.base(resource) not in wanted:
                continue
            counts = failures.cleared_attributes(attributes, failures.base(resource), task, interval_ms)
            if only_failed and not counts and not _has_failure(history, task, interval_ms):
                continue
            updates: list[Update] = [Attributes(identity, name, counts)] if counts else []
            if (absent and _may_run(history)) or resource in needed:
                if counts:
                    yield Cleared(state, history, counts, tuple(updates))
                continue
            entries = list(_to_look_again(history)) if resource in carriers else []
            updates += [ForgetOperation(identity, resource, entry) for entry in entries]
            yield Cleared(
                state, history, counts, (*updates, *(() if entries else (ForgetResource(identity, resource),)))
            )


def without_absent(updates: Iterable[Update], document: etree._Element, group: Collection[int]) -> list[Update]:
    """Return the updates that may be applied in a view whose members with a crm are `group`.

    Left out are those that delete the history of a resource that may run on an absent node.
    """
    running: dict[str, frozenset[str]] = {}
    kept: list[Update] = []
    for update in updates:
        if isinstance(update, ForgetResource) and update.node_id is not None:
            if update.node_id not in running:
                running[update.node_id] = _left_running(document, update.node_id, group)
            if update.resource_id in running[update.node_id]:
                continue
        kept.append(update)
    return kept


def kept_on(node_id: str, asked: Iterable[Update], applied: Iterable[Update]) -> list[str]:
    """Return the ids of the resources whose history on a node was to be deleted, but stays (`without_absent`)."""

    def forgotten(updates: Iterable[Update]) -> set[str]:
        return {each.resource_id for each in updates if isinstance(each, ForgetResource) and each.node_id == node_id}

    return sorted(forgotten(asked) - forgotten(applied))


def _left_running(document: etree._Element, node_id: str, group: Collection[int]) -> frozenset[str]:
    """Return the ids of the resources that may run on a cluster node that is absent, or may leave before a probe.

    Remote nodes have names instead of numbers.
    """
    state = status.node_state(document, node_id) if node_id.isdecimal() else None
    if state is None:
        return frozenset()
    absent = int(node_id) not in group
    if not absent and SHUTDOWN not in status.transient_attributes(document, node_id):
        return frozenset()
    is_gone = absent or state.get("expected") == "down"
    running = (each for each in state.iterfind(_HISTORIES) if _may_run(each))
    return frozenset(each.get("id", "") for each in running if is_gone or not _has_failure(each))


def may_run_on(document: etree._Element, node_id: str) -> frozenset[str]:
    """Return the ids of the resources that may run on a cluster node, as its history says."""
    state = status.node_state(document, node_id)
    known = () if state is None else state.iterfind(_HISTORIES)
    return frozenset(each.get("id", "") for each in known if state_of(each).may_be_active and _outlives_daemons(each))


def _carriers(document: etree._Element, remote_nodes: Iterable[str]) -> frozenset[str]:
    """Return the ids of the connections to connected remote nodes, and of the resources that contain connected guests.

    Without the history of these resources, the node would count as lost.
    """
    connected = {name for name in remote_nodes if remote.is_up(document, name)}
    inside = connections.containers(document)
    return frozenset(connected | {inside[name] for name in connected & inside.keys()})


def _working_connections(document: etree._Element) -> Iterator[str]:
    """Yield the remote nodes to which a member is connected, as the histories of the members say."""
    for state in xml.elements(xml.section(document, xml.STATUS), "node_state"):
        for history in state.iterfind(_HISTORIES) if state.get("crmd") == "online" else ():
            if connections.is_remote(history) and last_known_state(history) in (State.ACTIVE, State.SENT):
                yield history.get("id", "")


def _leading_to_services(document: etree._Element, configured: Collection[str]) -> set[str]:
    """Return the ids of the removed connections and containers of remote nodes on which resources may still run."""
    states = list(xml.elements(xml.section(document, xml.STATUS), "node_state"))
    removed = {each.get("id", "") for each in states if each.get("remote_node") == "true"}.difference(configured)
    busy = {name for name in removed if may_run_on(document, name)}
    histories = [each for state in states for name in busy for each in _connection_in(state, name)]
    containers = {part.get("container", "") for history in histories for part in history.iter()} - {""}
    return {each.get("id", "") for each in histories} | remote.not_configured(document, containers)


def _connection_in(state: etree._Element, name: str) -> Iterator[etree._Element]:
    return (each for each in state.iterfind(_HISTORIES) if each.get("id") == name and connections.is_remote(each))


def _to_look_again(history: etree._Element) -> Iterator[str]:
    """Yield the ids of the failures and recurring monitors in the history of a running resource.

    Without these entries, the resource still counts as running, and the cluster orders its monitors again at once.
    Yield nothing if the resource does not run, has just failed, or is not monitored.
    """
    entries = sorted_entries(history)
    single = [each for each in entries if not each.interval_ms and not each.is_last_failure]
    if not single or not single[-1].succeeded or reported_state(history) is not State.ACTIVE:
        return
    told = [each for each in entries if each not in single]
    monitored = any(not each.is_last_failure for each in told)
    if monitored and not any(each.is_last_failure and each.call_id > single[-1].call_id for each in told):
        yield from (each.id for each in told)


def _may_run(history: etree._Element) -> bool:
    """Return whether the entries of a history show that the resource may still run on an absent node.

    An empty history and the mark of a live migration say so, too. They need no protection, because no deletion removes
    them.
    """
    return len(history) > 0 and reported_state(history).may_be_active and _outlives_daemons(history)


def _outlives_daemons(history: etree._Element) -> bool:
    """Return whether a resource can run without its node's daemons. Fence devices and connections cannot."""
    return history.get("class") != "stonith" and not connections.is_remote(history)


def _has_failure(history: etree._Element, task: str | None = None, interval_ms: int | None = None) -> bool:
    return not is_plain_probe(history) and any(
        entry.is_last_failure or entry.failed
        for entry in sorted_entries(history)
        if task is None or (entry.operation, entry.interval_ms) == (task, interval_ms or 0)
    )
