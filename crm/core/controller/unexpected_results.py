"""Compares what has happened with what the DC's transition has planned. A surprise needs a new decision."""

from lxml import etree

from crm.cib.history import MIGRATED, is_pending, rc_of
from crm.core.controller import membership, properties, remote, status
from crm.core.controller.messages import Changes, Refusal, Result
from crm.core.controller.status import (
    Attributes,
    EraseNode,
    ForgetOperation,
    ForgetResource,
    History,
    NodeState,
    Operation,
    Update,
)
from crm.core.controller.transitions.engine import Transition, expected_rc
from crm.core.controller.transitions.graph import Action, Graph
from messaging.types import View


def unforeseen(changes: Changes, effective: list[Update], matched: set[str]) -> str | None:
    """Return why these updates need a new decision. None if the transition expected them."""
    for update in effective:
        match update:
            case Operation() if is_pending(update.entry) and changes.reason:
                return changes.reason
            case Operation():
                if update.entry.get("transition-key") not in matched:
                    what = f"{update.entry.get('operation_key')} on {update.uname}"
                    return f"{what} gave {rc_of(update.entry)}"
            case ForgetOperation() | ForgetResource():
                if not matched:
                    return changes.reason or "operation history was cleared"
            case Attributes() if update.values and all(name.startswith(MIGRATED) for name in update.values):
                pass
            case Attributes():
                return changes.reason or f"attributes of {update.uname} changed"
            case _:
                return changes.reason or "the status section changed"
    if any(result.transition_key not in matched for result in changes.results):
        return "an earlier operation ended"
    if remote.started(changes):
        return changes.reason  # The node has restarted, so its resources must be probed again.
    return None


def misfit(action: Action | None, result: Result, changes: Changes) -> str:
    """Return why the result of an earlier transition's order is no answer to the action that has waited for it.

    Empty if it is an answer. A result is `ok` by the expectation of its order. So a probe that was to find a resource
    active does not confirm a probe that is to find it stopped.
    """
    if action is None:
        return ""
    if result.ok and expected_rc(result.transition_key) != action.target_rc:
        return f"{action.key} on {action.node} had another result than expected"
    if action.task != "migrate_to":
        return ""
    entries = (update.entry for update in changes.updates if isinstance(update, Operation))
    ended = (entry for entry in entries if entry.get("transition-key") == result.transition_key)
    elsewhere = any(entry.get("migrate_target") != action.meta("migrate_target") for entry in ended)
    return "an earlier migration has gone to another node" if elsewhere else ""


def connected_as_planned(transition: Transition | None, changes: Changes, effective: list[Update]) -> bool:
    """Return whether a remote node has connected as planned, and has reported nothing new.

    The transition already includes its probes and services, so it continues.
    """
    if transition is None or transition.aborted is not None or changes.results or not remote.connected(changes):
        return False
    if any(isinstance(update, EraseNode | History) for update in effective):
        return False
    up = {update.node_id for update in effective if isinstance(update, NodeState)}
    return bool(up) and up <= {
        action.resource.id
        for action in transition.in_flight
        if action.resource is not None and action.is_of_connection and action.task == "start"
    }


def to_find_out(document: etree._Element, view: View, refusal: Refusal, graph: Graph | None) -> list[Update]:
    """Return the updates that make the cluster look for a resource in the places that an interlock has named.

    Nodes that are present are probed again. Absent members count as lost, so they are fenced. `graph`: that
    of the refused order, if it is still carried out.
    """
    resource = refusal.what.partition(" ")[0]
    there = {member.name for member in view.members if member.node_id in view.group}
    updates: list[Update] = []
    remotes = remote.known(document)
    for name in refusal.places:
        identity = membership.id_of(document, view, name)
        if not identity:
            continue
        if name in remotes:
            # A disconnected remote node needs no update: the cluster fences it or waits for it.
            updates += _probe_again(document, identity, name, resource, graph) if remote.is_up(document, name) else []
        elif name not in there:
            updates.append(NodeState(identity, name, False, "offline", "down", "member"))
        elif not status.is_under_way(document, identity, resource):
            updates += _probe_again(document, identity, name, resource, graph)
    return updates


def _probe_again(document: etree._Element, node_id: str, name: str, resource: str, graph: Graph | None) -> list[Update]:
    """Return the updates after which a resource is probed on a node.

    If the cluster saves probes, a deletion causes a probe only if the resource may be active.
    """
    forget, known = ForgetResource(node_id, resource), status.lrm_resource(document, node_id, resource)
    may_be_active = known is not None and not status.found_inactive(known)
    if may_be_active or graph is None or properties.probes_at_startup(document):
        return [forget]
    defined = (synapse.action.resource for synapse in graph.synapses)
    definition = next((each for each in defined if each is not None and each.id == resource), None)
    return [forget if definition is None else status.Probe(node_id, resource, name, definition)]
