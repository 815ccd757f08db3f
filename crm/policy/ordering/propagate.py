"""Updates actions when the state of a related action changes (spec: Re-evaluating an action; Applying a relation;
Interleaving; Blocked by colocation).

Theory of operation. `update(T)` evaluates every relation in which T is the second action. If an action changes, it is
evaluated again at once, with the actions after it. The order of this recursion is that of the specification, because
the first cause that is found becomes an action's reason. The result of a relation depends only on its two actions. So a
relation is skipped if neither of them has changed since its last evaluation. `Plan.clock` is the time for this
comparison. For an action of a group, clone or bundle, a change of any member counts, too, unless the members have no
such action. Flags change in one direction only, so this ends. For the two exceptions, CANCEL and MIN, there is a
budget.

The depth of the recursion is limited: beyond `_DEPTH`, an update is postponed until the stack has unwound. That can
change which of two causes is found first, but never the flags.
"""

from bisect import insort_left
from collections.abc import Collection
from operator import attrgetter

from crm.policy.actions.model import (
    ALWAYS,
    ASYM,
    BLOCK,
    CANCEL,
    COMPLETED,
    ELEMENTARY,
    FGRAPH,
    FIRSTREQ,
    MIGBLOCK,
    MIGRATABLE,
    MIN,
    NESTPROBE,
    OPTIONAL,
    ORD,
    PROMREQ,
    REAL,
    RESTART,
    RUNNABLE,
    SAMENODE,
    SERIAL,
    TGRAPH,
    THENREQ,
    THENREQ1,
    Action,
    Relation,
)
from crm.policy.actions.plan import Plan
from crm.policy.actions.store import is_ancestor
from crm.policy.actions.why import Colocated
from crm.policy.constraints.model import Colocation
from crm.policy.model import INFINITY, Assignment, Bundle, Group, Kind, Node, Resource, Role
from crm.policy.ordering.changes import Changes
from crm.policy.ordering.effects import EFFECTS
from crm.policy.ordering.held import hold_below_blocked
from crm.policy.ordering.interleave import instances_of, interleaves, partner
from crm.policy.ordering.summaries import Summaries

_DEPTH = 120  # nested updates; each takes up to five Python frames
_FIRST, _THEN = 1, 2  # which end of a relation changed
_MEANINGLESS = ~(ALWAYS)  # flags whose change wakes others
_BY_DEPENDENT = attrgetter("dependent_key")
# Bits that can change something when both ends are plain actions.
_ACTIVE = (
    THENREQ | RESTART | FIRSTREQ | PROMREQ | BLOCK | MIGBLOCK | REAL | ASYM | MIN | NESTPROBE | THENREQ1 | CANCEL
) | (SAMENODE | TGRAPH | FGRAPH)

_ORDER_ONLY = ORD | SERIAL  # between interleaved clones they become relations of instances, and change nothing else


class Propagation:
    """Passes the effects of actions on to related actions, for all actions of a plan."""

    def __init__(self, plan: Plan, assignment: Assignment, pointless: Collection[tuple[str, str]] = ()) -> None:
        self.plan = plan
        self.changes = Changes(plan)
        self.summaries = Summaries(self.changes)
        # Pairs of action keys in which the first action must not make the second required (`ordering.pointless`).
        self.pointless = pointless
        self.dependents = assignment.dependents
        self.family = self.changes.family
        # No action is created during propagation, so primitives have no actions with other tasks.
        self.primitive_tasks = {
            action.task for action in plan.actions if action.rsc is not None and action.rsc.kind is Kind.PRIMITIVE
        }
        self.completions: dict[Action, Action] = {}
        self.locations: dict[Resource, Node | None] = {}  # of groups, until a primitive loses its node
        self.depth = 0
        self.settling = False
        self.postponed: list[Action] = []
        self.budget = 1000 * len(plan.actions) + 100_000

    def block_unrunnable(self) -> None:
        """Block the resources that must run together with one that cannot start (spec: Blocked by colocation),
        newest action first.
        """
        for action in reversed(list(self.plan.actions)):
            if not action.flags & RUNNABLE:
                self.block_colocated(action)
        self._finish()

    def run(self) -> None:
        """Evaluate all actions. The engine repeats that until nothing changes.

        An instance can make the action of its clone required after the actions that follow the clone were evaluated.
        Pacemaker misses that, so a service runs on while the clone below it restarts.
        """
        while self._sweep() and self.budget >= 0:
            pass
        if hold_below_blocked(self.plan, self.changes):
            while self._sweep() and self.budget >= 0:
                pass
        self._settle()

    def _sweep(self) -> bool:
        """Evaluate each action once, newest first. Return whether any has changed."""
        before = self.plan.clock
        for action in reversed(list(self.plan.actions)):
            if action.inputs or action.minimum:
                self.update(action)
                if self.postponed:
                    self._finish()
        return self.plan.clock != before

    def _settle(self) -> None:
        """Block the actions that wait for a start that cannot run, if they are not blocked yet.

        Pacemaker leaves this out if a colocation blocks the start. Its graph then has actions that can never run.

        This step only blocks actions. It makes none required, so it causes no restarts.
        """
        self.settling = True
        self.summaries.demand(False)
        while self._sweep() and self.budget >= 0:
            pass
        self.summaries.demand(True)

    def _finish(self) -> None:
        while self.postponed:
            action = self.postponed.pop(0)
            self.update(action)

    # --- re-evaluating an action (spec: Re-evaluating an action) ------------------------------------------------------

    def update(self, then: Action) -> None:
        if not then.inputs and not then.minimum:
            return
        if self.depth >= _DEPTH:
            if then not in self.postponed:
                self.postponed.append(then)
            return
        self.budget -= 1
        if self.budget < 0:
            if self.budget == -1:
                self.plan.problems.append("orderings contradict each other: propagation was ended early")
            return
        self.depth += 1
        self._update(then)
        self.depth -= 1

    def _update(self, then: Action) -> None:
        entry = then.flags
        changed = False
        minimum = then.minimum
        if minimum:
            then.count = 0
            then.flags &= ~RUNNABLE
        plan, family = self.plan, self.family
        then_index = then.rsc.index if then.rsc is not None else -1
        is_milestone = self._is_milestone(then)
        judged = -1
        inputs = then.inputs
        for position in range(len(inputs) - 1, -1, -1):
            relation = inputs[position]
            if not relation.bits & _ACTIVE and self._is_inert(relation):
                continue
            seen = relation.seen
            if is_milestone and plan.clock != judged:
                self.summaries.of(then)  # what changed inside the group can change `then`
                judged = plan.clock
            first = relation.first
            if (
                first.version <= seen
                and then.version <= seen
                and not minimum
                and (first.rsc is None or family[first.rsc.index] <= seen)
                and (then_index < 0 or family[then_index] <= seen or (is_milestone and not relation.bits & FGRAPH))
            ):
                continue
            relation.seen = plan.clock
            result = self._evaluate(relation, first, then)
            if result & _THEN:
                changed = True
            if result & _FIRST:
                outputs = first.outputs
                for number in range(len(outputs) - 1, -1, -1):
                    self.update(outputs[number].then)
                self.update(first)
        if minimum:
            if not self.settling and then.flags & RUNNABLE and self._all_restart(then):
                then.flags &= ~OPTIONAL
            changed = (then.flags ^ entry) & _MEANINGLESS != 0
            if changed:
                self.changes.touch(then)
        if changed:
            if entry & RUNNABLE and not then.flags & RUNNABLE:
                self.block_colocated(then)
            self.update(then)
            outputs = then.outputs
            for number in range(len(outputs) - 1, -1, -1):
                self.update(outputs[number].then)

    def _all_restart(self, counter: Action) -> bool:
        """Return whether some of the counted resources run now, and none of them keeps running.

        The resources after the counter then restart, as they do after a single resource (spec: Minimum of instances).
        """
        counted = [relation.first for relation in counter.inputs if relation.bits & MIN]
        if any(first.task not in ("start", "promote") for first in counted):
            return False
        active = [first for first in counted if first.rsc and any(leaf.active_nodes for leaf in first.rsc.leaves())]
        return bool(active) and not any(self._keeps_running(first) for first in active)

    def _keeps_running(self, start: Action) -> bool:
        flags = self.summaries.of(start)
        return bool(flags & OPTIONAL and flags & RUNNABLE)

    def _is_milestone(self, action: Action) -> bool:
        """Return whether this is an action of a group that its members do not have, such as "running".

        A relation towards it then concerns no members. Otherwise, each change of a member would mean work for all.
        """
        return action.rsc is not None and action.rsc.kind is Kind.GROUP and action.task not in self.primitive_tasks

    def _is_inert(self, relation: Relation) -> bool:
        """Return whether the relation only orders two actions, without mapping or interleaving. Evaluating it then has
        no effect.
        """
        if not relation.bits:
            return True
        first, then = relation.first.rsc, relation.then.rsc
        if first is None or then is None:
            return True
        return first.kind is Kind.PRIMITIVE and (then.kind is Kind.PRIMITIVE or not relation.bits & ORD)

    def _evaluate(self, relation: Relation, first: Action, then: Action) -> int:
        bits = relation.bits
        first_rsc, then_rsc = first.rsc, then.rsc
        first_node, then_node = self._node_of(first), self._node_of(then)
        if bits & SAMENODE and first_node is not None and then_node is not None and first_node is not then_node:
            relation.bits = 0
            return 0
        if bits & CANCEL and first_rsc is not None and self._cancels(then, first):
            first.flags |= OPTIONAL
            self.changes.touch(first)
            if first.task == "reload-agent":
                self.plan.reload.discard(first_rsc)
        if (
            first_rsc is not None
            and then_rsc is not None
            and first_rsc is not then_rsc
            and not is_ancestor(first_rsc, then_rsc)
        ):
            mapped = self._completion(first, first_rsc)
            if mapped is not first:
                if self.plan.relate(mapped, then, bits):
                    relation.bits = 0
                    return _THEN
                return 0
        return self._apply(relation, first, then, first_node, then_node)

    def _cancels(self, then: Action, first: Action) -> bool:
        """Return whether `then` makes a required `first` pointless. The stop after a live migration does not."""
        keeps_running = then.flags & MIGRATABLE and first.rsc in self.plan.reloads_first
        return not ((then.flags | first.flags) & OPTIONAL or keeps_running)

    def await_counted_collectives(self) -> None:
        """Let the actions after a minimum wait until the counted groups and clones have finished.

        Pacemaker waits only until they have begun (spec: Minimum of instances).
        """
        for counter in (action for action in self.plan.actions if action.rsc is None):
            for first in [relation.first for relation in counter.inputs if relation.bits & MIN]:
                if first.rsc is not None and (done := self._completion(first, first.rsc)) is not first:
                    for relation in counter.outputs:
                        self.plan.relate(done, relation.then, ORD)

    def _node_of(self, action: Action) -> Node | None:
        rsc = action.rsc
        if rsc is None or rsc.kind is not Kind.GROUP or action.task != "start":
            return action.node
        if rsc not in self.locations:
            self.locations[rsc] = self.plan.location(rsc)
        return self.locations[rsc]

    def _completion(self, first: Action, rsc: Resource) -> Action:
        """Return the pseudo-action that follows when all parts of a group, clone or bundle have done `first`.

        For a primitive, return `first` (spec: Re-evaluating an action).
        """
        if rsc.kind is Kind.PRIMITIVE:
            return first
        found = self.completions.get(first)
        if found is None:
            found = self.completions[first] = self._find_completion(first, rsc)
        return found

    def _find_completion(self, first: Action, rsc: Resource) -> Action:
        if "notify" in first.key or first.interval_ms:
            return first
        task = COMPLETED.get(first.task, first.task)
        if task not in ELEMENTARY:
            return first
        notifying = rsc.notify and (rsc.kind is Kind.CLONE or rsc.outermost.kind is Kind.BUNDLE)
        key = f"{rsc.id}_confirmed-post_notify_{task}_0" if notifying else f"{rsc.id}_{task}_0"
        return self.plan.newest_by_key(rsc, key) or first

    # --- applying a relation (spec: Applying a relation) --------------------------------------------------------------

    def _apply(
        self, relation: Relation, first: Action, then: Action, first_node: Node | None, then_node: Node | None
    ) -> int:
        """Apply each bit of a relation in turn. Return which of the two actions changed."""
        flags = self.summaries.ordering_flags(first, then_node)
        # This call may change the flags of a collective permanently. That does not count as a change by this relation.
        then_flags = self.summaries.ordering_flags(then, first_node)
        node = then.node
        if relation.bits & THENREQ1:
            relation.bits = (relation.bits & ~THENREQ1) | THENREQ
            if first.node is not None:
                node = first.node
        result = 0 if self.settling else self._apply_demands(relation.bits, first, then, node, flags)
        if relation.bits & MIN:
            result |= self._count_runnable(first, then, node, flags)
        if relation.bits & NESTPROBE and then.rsc is not None:
            if not flags & RUNNABLE and first.rsc is not None and first.rsc.active_nodes:
                relation.bits = 0
                return result
            result |= self._dispatch(BLOCK, then.rsc, first, then, node, flags)
        bits = relation.bits
        if bits & BLOCK:
            result |= self._apply_block(first, then, node, flags)
        if self.settling:
            return result
        for bit in (MIGBLOCK, REAL, ORD, SERIAL, ASYM):
            if bits & bit and then.rsc is not None:
                result |= self._dispatch(bit, then.rsc, first, then, node, flags)
        if bits & TGRAPH and first.flags & RUNNABLE and not flags & OPTIONAL:
            then.flags |= ALWAYS
        if bits & FGRAPH and not then_flags & OPTIONAL:
            first.flags |= ALWAYS
        if bits & (THENREQ | FIRSTREQ | RESTART) and then.flags & RUNNABLE and self.plan.is_blocked_stop(first, flags):
            then.flags &= ~RUNNABLE  # this gives no reason
            self.changes.touch(then)
            result |= _THEN
        return result

    def _apply_demands(self, bits: int, first: Action, then: Action, node: Node | None, flags: int) -> int:
        """Apply the bits by which one action makes the other one required. Return which of the two changed."""
        result = 0
        if bits & THENREQ and not (self.pointless and (first.key, then.key) in self.pointless):
            if then.rsc is not None:
                result |= self._dispatch(THENREQ, then.rsc, first, then, node, flags)
            elif not flags & OPTIONAL and then.flags & OPTIONAL:
                self.changes.clear(then, OPTIONAL, first)
                self.changes.touch(then)
                result |= _THEN
        if bits & RESTART and then.rsc is not None:
            result |= self._dispatch(RESTART, then.rsc, first, then, node, flags)
        if bits & FIRSTREQ:
            if first.rsc is not None:
                result |= self._dispatch(FIRSTREQ, first.rsc, first, then, node, flags)
            elif not flags & OPTIONAL and first.flags & RUNNABLE:
                first.flags &= ~RUNNABLE
                self.changes.touch(first)
                result |= _FIRST
        if bits & PROMREQ and then.rsc is not None:
            result |= self._dispatch(PROMREQ, then.rsc, first, then, node, flags)
        return result

    def _apply_block(self, first: Action, then: Action, node: Node | None, flags: int) -> int:
        if then.rsc is not None:
            return self._dispatch(BLOCK, then.rsc, first, then, node, flags)
        if not flags & RUNNABLE and then.flags & RUNNABLE:
            then.flags &= ~(RUNNABLE | MIGRATABLE)
            self.changes.touch(then)
            return _THEN
        return 0

    def _count_runnable(self, first: Action, then: Action, node: Node | None, flags: int) -> int:
        if then.rsc is not None:
            return self._dispatch(MIN, then.rsc, first, then, node, flags)
        if flags & RUNNABLE and (self._members_can(first) or not self._is_needed(then)):
            then.count += 1
            if then.count >= then.minimum and not then.flags & RUNNABLE:
                then.flags |= RUNNABLE
                return _THEN
        return 0

    @staticmethod
    def _is_needed(counter: Action) -> bool:
        """Return whether a mandatory ordering follows a minimum. The other kinds make nothing depend on the members."""
        return any(relation.declared & (THENREQ | ASYM) for relation in counter.outputs)

    def _members_can(self, action: Action) -> bool:
        """Return whether all members of a group can do an action. True for other resources.

        The start of the group itself is runnable even if its members cannot start.
        """
        rsc = action.rsc
        if rsc is None or rsc.kind is not Kind.GROUP:
            return True
        members = (self.plan.newest(member, action.task) for member in self.plan.children[rsc.index])
        return all(member is not None and member.flags & RUNNABLE for member in members)

    def _dispatch(self, bit: int, by: Resource, first: Action, then: Action, node: Node | None, flags: int) -> int:
        """Apply one bit to two actions, and to the actions of the children of `then`'s resource.

        The kind of the resource `by` decides how. Return which of the two actions changed.
        """
        if by.kind is Kind.PRIMITIVE:
            return self._rule(bit, first, then, flags)
        if by.kind is Kind.GROUP:
            result = self._rule(bit, first, then, flags)
            if then.rsc is not None and not bit & _ORDER_ONLY and not self._is_milestone(then):
                for member in self.plan.children[then.rsc.index]:
                    action = self.plan.newest(member, then.task, node)
                    if action is not None:
                        result |= self._dispatch(bit, member, first, action, node, flags)
            return result
        if first.rsc is not None and then.rsc is not None and interleaves(self.plan, first.rsc, then.rsc, then.key):
            return self._interleave(bit, first, then, node)
        result = self._rule(bit, first, then, flags)
        if then.rsc is None or then.rsc.kind is Kind.PRIMITIVE:
            return result
        instances = instances_of(self.plan, then.rsc)
        if bit & _ORDER_ONLY and instances and instances[0].kind is Kind.PRIMITIVE:
            return result  # a mere ordering changes no flags of primitive instances
        for instance in instances:
            action = self.plan.newest(instance, then.task, node)
            if action is None or not self.summaries.of(action) & RUNNABLE:
                continue
            change = self._dispatch(bit, instance, first, action, node, flags)
            result |= change
            if change & _THEN:
                for relation in reversed(list(action.outputs)):
                    self.update(relation.then)
        return result

    def _interleave(self, bit: int, first: Action, then: Action, node: Node | None) -> int:
        """Apply one bit between paired instances only (spec: Interleaving)."""
        plan = self.plan
        assert first.rsc is not None and then.rsc is not None
        current = first.key.endswith(("_stopped_0", "_demoted_0"))
        result = 0
        for instance in instances_of(plan, then.rsc):
            mate = partner(plan, instance, first.rsc, current)
            if mate is None:
                place = plan.location(instance)
                if not current and bit in (THENREQ, BLOCK) and self._unassign(instance):
                    result |= _THEN
                    if place is not None:
                        plan.unpaired.setdefault((then.rsc, place), first.rsc)
                continue
            first_action = self._partner_action(first, mate, first.rsc, is_first=True)
            then_action = self._partner_action(then, instance, then.rsc, is_first=False)
            if first_action is None or then_action is None:
                continue
            if plan.relate(first_action, then_action, bit):
                result |= _FIRST | _THEN
            assert then_action.rsc is not None
            flags = self.summaries.of(first_action)
            result |= self._dispatch(bit, then_action.rsc, first_action, then_action, node, flags)
        return result

    def _partner_action(
        self, action: Action, instance: Resource, collective: Resource, is_first: bool
    ) -> Action | None:
        task = self.summaries.elementary(action, instances_of(self.plan, collective)) if is_first else action.task
        rsc: Resource | None = instance
        if isinstance(collective, Bundle):
            base = ELEMENTARY.get(action.task, action.task)
            if (is_first and base != "stop") or (not is_first and base in ("promote", "demote")):
                inner = next((r.inner for r in collective.replicas if r.container is instance), None)
                rsc = inner if inner is not None else instance
        return None if rsc is None else self.plan.newest(rsc, task)

    def _unassign(self, instance: Resource) -> bool:
        """Stop an interleaved instance that has no partner. Return whether it had a node."""
        plan = self.plan
        changed = False
        for leaf in instance.leaves():
            if not plan.must_unassign(leaf):
                continue
            plan.partners.clear()
            self.locations.clear()
            plan.clock += 1
            changed = plan.unassign(leaf) or changed
            parent: Resource | None = leaf
            while parent is not None:
                if parent is not leaf:
                    self.family[parent.index] = plan.clock
                parent = parent.parent
        return changed

    # --- the rules for one pair ---------------------------------------------------------------------------------------

    def _rule(self, bit: int, first: Action, then: Action, flags: int) -> int:
        if bit & _ORDER_ONLY:
            return 0
        first_before, then_before = first.flags, then.flags
        EFFECTS[bit](self.changes, first, then, flags)
        result = 0
        if first.flags != first_before:
            self.changes.touch(first)
            result = _FIRST
        if then.flags != then_before:
            self.changes.touch(then)
            result |= _THEN
            if then.rsc is not None and then.rsc.parent is not None:
                self.update(then)
        return result

    # --- colocated starts (spec: Blocked by colocation) ---------------------------------------------------------------

    def block_colocated(self, action: Action) -> None:
        """Block everything that must run together with a resource that cannot start."""
        rsc, task = action.rsc, action.task
        if rsc is None or task not in ("start", "promote") or action.flags & RUNNABLE:
            return
        outermost = rsc.outermost
        for child in self.plan.children[outermost.index]:
            found = self.plan.newest(child, task)
            if found is None or found.flags & RUNNABLE:
                return
        for colocation in self._dependents_of(outermost):
            if colocation.score < INFINITY:
                continue
            if task == "promote" and colocation.primary_role is not Role.PROMOTED:
                continue
            blocked = "promote" if colocation.dependent_role is Role.PROMOTED else "start"
            self._block_all(colocation.dependent, blocked, action)

    def _block_all(self, rsc: Resource, task: str, cause: Action) -> None:
        assert cause.rsc is not None
        for action in reversed(list(self.plan.by_rsc[rsc.index])):
            if action.task == task and action.flags & RUNNABLE:
                action.flags &= ~RUNNABLE
                self.changes.touch(action)
                self.plan.give_reason(action, Colocated(f"colocation with {cause.rsc.id}"), cause)
                self.block_colocated(action)
                self.update(action)
        for child in self.plan.children[rsc.index]:
            self._block_all(child, task, cause)

    def _dependents_of(self, rsc: Resource) -> list[Colocation]:
        """Return the effective colocations with a top-level resource as primary (spec: Effective colocations)."""
        if not self.dependents:
            return []
        own = self.dependents[rsc.index]
        if not isinstance(rsc, Group):
            return own
        found = list(own)
        for member in rsc.children:
            for colocation in self.dependents[member.index]:
                if colocation.explicit:
                    insort_left(found, colocation, key=_BY_DEPENDENT)
        return found


__all__ = ["Propagation"]
