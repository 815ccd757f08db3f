"""Adds the looks that `crm.policy.reprobe_triggers` asks for to a finished transition, and lets its actions wait for
them.

Theory of operation. A look is no decision: it only tests what the decision has assumed. So it is added to the DC's
graph alone, and plans and simulations show what follows if nobody has interfered. Looks have no inputs, so they form no
cycle. Fencing never waits for them. Neither does a stop without quorum, because the other side does not wait either.
A node leaves only after all looks at it.

A look respects `resource-discovery`. It is left out where the graph has an ordinary probe. It is put off where an
operation is under way, or where the node cannot be reached. The node's attribute `#unwatched` then keeps the resource.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from crm.cib.history import NOT_RUNNING, PENDING
from crm.cib.records import reprobes
from crm.cib.records.reprobes import EVERYTHING, LOOK, OCCASION, SOURCE_CHECK, THIS_NODE, Keep
from crm.cib.states import State
from crm.cib.xml import ORIGIN
from crm.policy.actions.model import Action
from crm.policy.actions.plan import Plan
from crm.policy.actions.probes import may_be_sought
from crm.policy.history.interpret import in_bundle
from crm.policy.model import INFINITY, Node, Primitive, Resource
from crm.policy.reprobe_triggers import OCCASIONS, Situation, Wait, name_of, state_on
from crm.policy.schedule import Transition

_PROMOTED: Final = 8
_BEGINNING: Final = ("start", "promote")
_CUTTING: Final = ("start", "stop", "migrate_to", "migrate_from")
"""The actions of a connection or a container during which a remote node cannot be reached."""


@dataclass(slots=True)
class Marks:
    """Changes of the attribute `#unwatched`, as words by node id."""

    added: dict[str, list[str]] = field(default_factory=dict)
    settled: dict[str, list[str]] = field(default_factory=dict)
    """The words to remove when all looks of the graph have ended."""


def with_looks(transition: Transition, *, whole: bool = True) -> tuple[Transition, Marks]:
    """Return the transition with the looks that are due, and the changes of `#unwatched`. The argument is used up.

    `whole`: the transition is one for all resources of the cluster.
    """
    plan = transition.plan
    if plan.state.cib.find(f"status/node_state[@crm-debug-origin='{ORIGIN}']") is None:
        return transition, Marks()  # A status that another program has recorded has no nodes to look at.
    situation = Situation(plan.state, transition.synapses)
    sight = Sight(plan, situation)
    awaited: dict[tuple[Wait, Resource | None], dict[Action, None]] = {}
    made: dict[tuple[str, Node], Action] = {}
    put_off: dict[Node, set[str]] = {}
    acts = plan.state.quorate or plan.options.no_quorum_policy == "ignore"
    for occasion in OCCASIONS:
        for name, node in occasion.places(situation):
            if not sight.is_free(name, node) or not (acts or _is_due_without_quorum(situation, name, node)):
                put_off.setdefault(node, set()).add(situation.instances[name][0].config_id)
                continue
            if (name, node) not in made and (rsc := sight.subject(name, node)) is not None:
                made[name, node] = look = new_look(plan, rsc, node, _keep(situation, rsc, node))
                look.set_meta(OCCASION, occasion.name)
                if occasion.name == SOURCE_CHECK:  # The plan holds only if the resource has gone.
                    look.set_meta("op_target_rc", str(NOT_RUNNING))
            if (name, node) in made and occasion.wait is not Wait.DEPARTURE:
                wait = occasion.wait if acts else Wait.START
                top = None if wait is Wait.TOGETHER else situation.instances[name][0].outermost
                awaited.setdefault((wait, top), {})[made[name, node]] = None
    marks = _marks(situation, sight, put_off, whole=whole)
    if not made:
        return transition, marks
    _insert(transition, made.values(), awaited)
    for (_, node), look in made.items():
        if (departure := situation.departures.get(node)) is not None:
            transition.inputs[departure.synapse].append(look)
    return Transition(transition.constraints, transition.assignment, plan, transition.writer, transition.summary), marks


def _is_due_without_quorum(situation: Situation, name: str, node: Node) -> bool:
    """Return whether a start needs this look. A frozen cluster restarts a failed service, but starts no stopped one."""
    has_failed_there = any(each.failed and node in each.active_nodes for each in situation.instances[name])
    return name in situation.beginning and not has_failed_there


def new_look(plan: Plan, rsc: Primitive, node: Node, keep: Keep) -> Action:
    """Return a look that expects what the status section says. It is not yet in the graph."""
    action = plan.create(f"{rsc.id}_monitor_0", "monitor", rsc, node, optional=False)
    expected = _PROMOTED if node in rsc.promoted_on else 0 if node in rsc.active_nodes else NOT_RUNNING
    action.own_meta = {"op_target_rc": str(expected), LOOK: keep.value}
    return action


def _keep(situation: Situation, rsc: Primitive, node: Node) -> Keep:
    """Return which results count. An unclear one stops no running service, but no start may rely on it.

    In maintenance nobody could stop the resource there, so it would stay down for as long as the maintenance lasts.
    """
    relied_on = name_of(rsc) in situation.beginning and node not in rsc.active_nodes and not node.maintenance
    return Keep.ALL if relied_on else Keep.CLEAR


class Sight:
    """Says where the cluster can look during a transition."""

    def __init__(self, plan: Plan, situation: Situation) -> None:
        self._plan = plan
        self._situation = situation
        self._reachable: dict[Node, bool] = {}

    def reaches(self, node: Node) -> bool:
        """Return whether a node takes orders during the whole transition, or until it leaves."""
        if node not in self._reachable:
            plan = self._plan
            carriers = [each for each in (node.connection, plan.container_of(node)) if each is not None]
            is_up = node.online and plan.clean(node) and not node.pending and not plan.reset[node.index]
            self._reachable[node] = is_up and all(map(self._stays, carriers))
        return self._reachable[node]

    def _stays(self, carrier: Resource) -> bool:
        plan = self._plan
        waiting = self._situation.departures.values()
        planned = (each for each in plan.by_rsc[carrier.index] if each.synapse >= 0 and each not in waiting)
        changes = any(each.task in _CUTTING for each in planned)
        return not changes and len(carrier.active_nodes) == 1 and plan.clean(carrier.active_nodes[0])

    def is_free(self, name: str, node: Node) -> bool:
        """Return whether a look at a resource would have a lasting result, because nothing changes it now."""
        if not self.reaches(node):
            return False
        alike = self._situation.instances[name]
        entries = (entry for each in alike if node in each.history for entry in each.history[node].entries)
        busy = any(entry.status == PENDING and not entry.interval_ms for entry in entries)
        return not busy and state_on(alike, node) not in (State.ARRIVING, State.SENT)

    def subject(self, name: str, node: Node) -> Primitive | None:
        """Return the primitive with which to look for a resource on a node. None if no look is needed or allowed."""
        plan, alike = self._plan, self._situation.instances[name]
        if any(probe.synapse >= 0 for each in alike for probe in plan.find_exact(each, "monitor", node, 0)):
            return None
        if active := next((each for each in alike if node in each.active_nodes), None):
            # A look with news is recorded. The history would then say that the new parameters are in use.
            is_outdated = active in plan.redefined or active in plan.reload or active in plan.awaits_rollout
            return None if is_outdated else active
        return alike[0] if is_sought(plan, alike[0], node) else None


def is_sought(plan: Plan, rsc: Primitive, node: Node) -> bool:
    """Return whether a resource may be looked for on a node where it is not active.

    The service of a bundle can run only in its container.
    """
    inside = rsc.launcher is not None or (in_bundle(rsc) and rsc.parent is not rsc.outermost)
    return not inside and may_be_sought(plan, rsc, node)


def _marks(situation: Situation, sight: Sight, put_off: dict[Node, set[str]], *, whole: bool) -> Marks:
    marks = Marks()
    for node in situation.state.nodes:
        # A member that returns is probed. A remote node continues with its old history.
        if not (node.online or (node.is_remote and reprobes.UNWATCHED not in node.attributes and node.running)):
            continue
        marked, wanted = reprobes.unwatched(node.attributes), situation.left_alone_on(node)
        if marked and sight.reaches(node) and not situation.manages_nothing:
            wanted |= put_off.get(node, set()) if marked - wanted else set()
            ended = marked - wanted
            if not whole:
                known = {alike[0].config_id for alike in situation.instances.values()}
                ended &= known | {EVERYTHING, THIS_NODE}
            if ended:
                marks.settled[node.id] = sorted(ended)
        if wanted - marked:
            marks.added[node.id] = sorted(wanted - marked)
    return marks


def _insert(
    transition: Transition, made: Iterable[Action], awaited: dict[tuple[Wait, Resource | None], dict[Action, None]]
) -> None:
    """Put the looks into the graph, each group with one pseudo-action, so that the number of inputs stays linear."""
    synapses, inputs = transition.synapses, transition.inputs
    by_service: dict[Resource, list[Action]] = {}
    for action in synapses:
        if action.rsc is not None:
            by_service.setdefault(action.rsc.outermost, []).append(action)
    groups = [
        (wait, top, list(group), _waiting(wait, group, by_service, inputs)) for (wait, top), group in awaited.items()
    ]

    def append(action: Action, before: list[Action]) -> None:
        action.synapse = len(synapses)
        synapses.append(action)
        inputs.append(before)

    for look in made:
        append(look, [])
    for wait, top, group, waiting in groups:
        if waiting:
            name = "looked" if top is None else f"looked_{wait.name.lower()}_{top.id}"
            append(looked := transition.plan.loose_pseudo(name, optional=False), group)
            for action in waiting:
                inputs[action.synapse].append(looked)


def _waiting(
    wait: Wait, group: Iterable[Action], by_service: dict[Resource, list[Action]], inputs: list[list[Action]]
) -> list[Action]:
    """Return the actions that wait for a group of looks."""
    subjects = [look.rsc for look in group if isinstance(look.rsc, Primitive)]
    own = [action for top in dict.fromkeys(rsc.outermost for rsc in subjects) for action in by_service.get(top, ())]
    if wait is Wait.START:
        names = set(map(name_of, subjects))
        return [
            each
            for each in own
            if each.task in _BEGINNING and isinstance(each.rsc, Primitive) and name_of(each.rsc) in names
        ]
    found = dict.fromkeys(filter(_may_wait, own))
    todo = list(found)
    while todo:
        earlier = [each for each in inputs[todo.pop().synapse] if each not in found and _may_wait(each)]
        found.update(dict.fromkeys(earlier))
        todo += earlier
    return list(found)


def _may_wait(action: Action) -> bool:
    """Return whether an action can wait for looks. Fencing and the end of a live migration cannot."""
    if action.task == "stonith":
        return action.pseudo  # A guest is fenced by the stop of its container.
    return not action.is_probe and (action.pseudo or action.priority < INFINITY)
