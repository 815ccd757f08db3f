"""Find the services that end because their machine loses its power.

The policy engine only lists what the cluster does. It has no stop for an unmanaged service on a fenced node, and calls
each stop on a lost node blocked while there is no quorum. These services end all the same, and so do their guests.
An unmanaged service also ends with its guest, if that stops, restarts, or moves without a live migration.
"""

from collections.abc import Collection, Sequence

from crm.forecast.review.unmonitored import ENDS_A_GUEST
from crm.policy.history.fencing import container_of
from crm.policy.model import Node, Primitive, Role
from crm.policy.render.summary import Change
from crm.policy.schedule import Transition
from crm.policy.values import ROLE_NAMES

_Place = tuple[Primitive, Node, Role]


def nodes(transitions: Sequence[Transition]) -> set[str]:
    """Return the machines that are fenced or reset in the course of these transitions."""
    fencing = (action for each in transitions for action in each.synapses if action.task == "stonith")
    fenced = (each.node for each in fencing if each.node is not None and each.get_meta("stonith_action") != "on")
    first, last = transitions[0].state.nodes, transitions[-1].state.nodes
    on = {node.name for node in first if (node.online or node.unclean) and not (node.shutdown or node.is_remote)}
    off = {node.name for node in last if not (node.online or node.unclean or node.running)}
    # The DC does not fence a remote node that nobody was ever connected to (`crm.core.controller.remote.Newcomers`).
    new = {node.name for node in first if node.is_remote and not (node.seen or node.running)}
    return {node.name for node in fenced if not node.is_guest} - new | (on & off)


def stops(transitions: Sequence[Transition]) -> list[Change]:
    """Return a stop for each service that the transitions leave on such a machine, or in a guest that ends."""
    off = nodes(transitions)
    has_guests = any(node.is_guest and node.running for node in transitions[0].state.nodes)
    left, died = _places(transitions) if off or has_guests else ([], [])
    ended = {rsc.id for rsc, node, _ in left if node.name in off}
    died += [each for each in left if each[1].name in off or _is_inside(each[1], ended)]
    return [
        Change(
            "Stop", rsc, f"{ROLE_NAMES[role]} {node.name}" if role > Role.STARTED else node.name, "without power", node
        )
        for rsc, node, role in died
    ]


def _is_inside(node: Node, containers: Collection[str]) -> bool:
    return (container := container_of(node)) is not None and container.id in containers


def _places(transitions: Sequence[Transition]) -> tuple[list[_Place], list[_Place]]:
    """Return where the primitives are after all changes that can happen, and those that have ended with a guest."""

    def key(rsc: Primitive, node: Node) -> tuple[str, str]:
        return rsc.id if rsc.unique else rsc.config_id, node.name  # Anonymous instances change their numbers.

    leaves = (rsc for rsc in transitions[0].state.all_resources if isinstance(rsc, Primitive))
    found = {key(rsc, node): (rsc, node, rsc.role) for rsc in leaves for node in rsc.active_nodes}
    died: list[_Place] = []
    for transition in transitions:
        changes = [each for each in transition.summary.changes if not each.blocked]
        for each in changes:
            if each.origin is not None:
                found.pop(key(each.resource, each.origin), None)
        stopped = {action.rsc.id for action in transition.synapses if action.task == "stop" and action.rsc}
        ending = {each.resource.id for each in changes if each.change in ENDS_A_GUEST} & stopped
        died += [found.pop(name) for name, (_, node, _) in list(found.items()) if _is_inside(node, ending)]
        for each in changes:
            if each.change != "Stop" and (node := each.destination or each.origin) is not None:
                found[key(each.resource, node)] = (each.resource, node, each.next_role)
    return list(found.values()), died
