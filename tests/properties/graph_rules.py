"""Safety rules for a transition graph. They must hold in every order in which the DC may run the actions.

`cluster_life` follows one order only. It cannot see that an action does not wait for another one.
"""

from collections.abc import Iterator, Mapping, Sequence

from crm.policy.actions.model import PSEUDO, Action
from crm.policy.model import Clone, Group, Node, Primitive, Resource, Role
from crm.policy.schedule import Transition

CHANGING = ("start", "stop", "promote", "demote")
MIGRATING = ("migrate_to", "migrate_from")
OWN_ORDER = (("demote", "stop"), ("stop", "start"), ("start", "promote"), ("demote", "promote"))
Needs = Mapping[str, Sequence[tuple[str, bool]]]
"""For each primitive: those that must run on its node, each with whether it must be promoted."""


class Step:
    """An operation that changes a role, with all actions that end before it begins."""

    def __init__(self, transition: Transition, action: Action) -> None:
        assert isinstance(action.rsc, Primitive) and action.node is not None
        self.action, self.task, self.rsc, self.node = action, action.task, action.rsc, action.node
        self.fencing = transition.state.options.fencing_enabled
        self.arrives_at = self.node if self.task == "start" else None
        """The node on which this step makes the resource active."""
        if self.task == "migrate_to":
            self.arrives_at = transition.state.nodes_by_name[action.get_meta("migrate_target") or ""]
        self.after: set[Action] = set()
        waiting = [action]
        while waiting:
            fresh = set(transition.inputs[waiting.pop().synapse]) - self.after
            self.after |= fresh
            waiting += fresh

    def __str__(self) -> str:
        return f"{self.task} {self.rsc.id} on {self.node.name}"

    def has_ended(self, rsc: Primitive, node: Node, *tasks: str) -> bool:
        """Return whether one of these operations, or the fencing of the node, comes before this step."""
        return any(
            each.node is node and (each.task == "stonith" or (each.rsc is rsc and each.task in tasks))
            for each in self.after
        )


def faults(transition: Transition) -> list[str]:
    """Return the violated rules. Live migrations are not checked."""
    migrating = {action.rsc for action in transition.synapses if action.task in MIGRATING}
    steps = [
        step for step in _steps(transition) if step.rsc not in migrating and not _inside_itself(step.rsc, step.node)
    ]
    return [
        *(text for step in steps if step.task == "promote" for text in _too_many_promoted(step, steps)),
        *(text for step in steps if step.task == "start" for text in _active_twice(step)),
        *(text for step in steps if step.task == "stop" for text in _ends_below_services(transition, step)),
        *(
            f"{then} does not wait for {first}"
            for first in steps
            for then in steps
            if _belongs_before(first, then) and first.action not in then.after
        ),
    ]


def stack_faults(transition: Transition, needs: Needs) -> list[str]:
    """Return the steps after which a primitive may run without one that it needs on its node."""
    steps = _steps(transition)
    leaves = [rsc for rsc in transition.state.all_resources if isinstance(rsc, Primitive)]
    if not all(transition.plan.managed[leaf.index] for leaf in leaves if leaf.config_id in needs):
        return []  # a known limit (docs/reliability.md)
    found = []
    for step in steps:
        here = [leaf for leaf in leaves if step.node in leaf.active_nodes]
        node = step.arrives_at
        for name, promoted in needs.get(step.rsc.config_id, ()) if node is not None else ():
            if not _is_there(name, promoted, step, leaves, steps):
                found.append(f"{step} while {name} may not be {'promoted' if promoted else 'active'} on {node.name}")
        for leaf in here if step.task in ("stop", "demote") else ():
            lost = (step.rsc.config_id, step.task == "demote") in needs.get(leaf.config_id, ())
            if lost and not step.has_ended(leaf, step.node, "stop"):
                found.append(f"{step} while {leaf.id} may be active there")
    return found


def _is_there(name: str, promoted: bool, step: Step, leaves: list[Primitive], steps: list[Step]) -> bool:
    """Return whether a primitive surely has its role where this step starts a resource, when the step begins."""
    own = [other for other in steps if other.rsc.config_id == name and other.node is step.arrives_at]
    if arriving := [other for other in own if other.task in (("promote",) if promoted else ("start", "migrate_from"))]:
        return all(other.action in step.after for other in arriving)
    if any(other.task == "stop" or (promoted and other.task == "demote") for other in own):
        return False
    here = [leaf for leaf in leaves if step.arrives_at in leaf.active_nodes]
    return any(leaf.config_id == name and (leaf.role is Role.PROMOTED or not promoted) for leaf in here)


def _steps(transition: Transition) -> list[Step]:
    real = (action for action in transition.synapses if not action.flags & PSEUDO)
    return [Step(transition, action) for action in real if action.task in (*CHANGING, *MIGRATING)]


def _clone_of(rsc: Resource) -> Clone | None:
    return rsc if isinstance(rsc, Clone) else None if rsc.parent is None else _clone_of(rsc.parent)


def _too_many_promoted(step: Step, steps: list[Step]) -> Iterator[str]:
    clone = _clone_of(step.rsc)
    assert clone is not None
    others = [leaf for leaf in clone.leaves() if leaf.config_id == step.rsc.config_id and leaf is not step.rsc]
    rivals = {other.rsc for other in steps if other.task == "promote" and other.rsc in others} | {
        leaf
        for leaf in others
        for node in leaf.active_nodes
        if step.fencing or node.online  # Without fencing, an absent node is taken to have stopped its resources.
        if leaf.role is Role.PROMOTED and not step.has_ended(leaf, node, "demote", "stop")
    }
    if len(rivals) >= clone.promoted_max:
        yield f"{step} while these may be promoted: {sorted(leaf.id for leaf in rivals)}"


def _active_twice(step: Step) -> Iterator[str]:
    """Yield a fault if the resource may still run elsewhere, or an anonymous instance on the same node."""
    if step.rsc.start_pending or step.rsc.standard == "stonith":
        return
    clone = _clone_of(step.rsc)
    if clone is None or clone.unique:
        places = [(step.rsc, node) for node in step.rsc.active_nodes if node is not step.rsc.remote_node]
    else:
        same = [leaf for leaf in clone.leaves() if leaf.config_id == step.rsc.config_id]
        places = [(leaf, step.node) for leaf in same if step.node in leaf.active_nodes]
    for leaf, node in places:
        if not _inside_itself(leaf, node) and not step.has_ended(leaf, node, "stop"):
            yield f"{step} while {leaf.id} may be active on {node.name}"


def _ends_below_services(transition: Transition, step: Step) -> Iterator[str]:
    """Yield a fault if a healthy guest ends while a managed resource may still run in it."""
    plan = transition.plan
    if step.rsc.active_nodes != [step.node] or plan.failed[step.rsc.index]:
        return
    for guest in transition.state.nodes:
        healthy = guest.online and not (plan.unclean[guest.index] or plan.reset[guest.index])
        for rsc in guest.running if healthy and plan.container_of(guest) is step.rsc else ():
            stoppable = isinstance(rsc, Primitive) and rsc is not step.rsc and plan.managed[rsc.index]
            if stoppable and not step.has_ended(rsc, guest, "stop", "migrate_to"):
                yield f"{step} while {rsc.id} may be active in it"


def _inside_itself(rsc: Primitive, node: Node) -> bool:
    """Return whether the node is the guest that this resource runs. Only random events put the resource there."""
    return node.connection is not None and node.connection.launcher is rsc


def _belongs_before(first: Step, then: Step) -> bool:
    """Return whether the operations of one resource, or of an ordered group, must run in this order."""
    if first.rsc is then.rsc:
        return (first.task, then.task) in OWN_ORDER and (first.node is then.node or first.task == "stop")
    group = first.rsc.parent
    if not isinstance(group, Group) or not group.ordered or then.rsc.parent is not group or first.task != then.task:
        return False
    if first.task == "demote" and not getattr(_clone_of(group), "promotable", False):
        return False  # An agent has reported a role that its resource cannot have.
    if first.task == "demote" and not all(member.managed for member in group.children):
        return False  # a known limit (docs/reliability.md)
    earlier = group.children.index(first.rsc) < group.children.index(then.rsc)
    return earlier is (first.task in ("start", "promote"))
