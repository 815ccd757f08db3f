"""Breaks ordering loops, and removes actions that can never run, so that every transition can finish.

Theory of operation. Orderings may contradict each other: A after B, and B after A, directly or through other actions.
These actions would wait for ever, and the transition would not finish. So the execution of the graph is simulated, in
linear time. If all actions run, nothing is changed. This is nearly always so.

Otherwise, one ordering in each loop is dropped, if possible. These can be dropped: an optional or serializing ordering,
one that keeps resources apart while they exchange nodes, one that waits for free capacity, one that waits for the probe
of another resource, and one that delays a stop until the next node of its resource is connected. The last choice is a
mandatory ordering that only delays a stop or a demotion. Without that, a failed guest whose host must stop after
something inside it would never be recovered.

Orderings that protect data are never dropped: fencing before recovery, the stop of a resource before its own start, and
mandatory orderings of starts and promotions. Orderings inside a group, clone or bundle are not dropped either, except
those that wait for capacity or probes. If a loop has only such orderings, its actions are left out. So are all actions
that need them, or that need something else that cannot happen. The plan names everything that was dropped or left out.
"""

from dataclasses import dataclass

from crm.policy.actions.model import ANTI, FIRSTREQ, IFUNMIG, LOAD, OPTIONAL, ORD, RUNNABLE, SAMENODE, SERIAL, Action
from crm.policy.actions.plan import Plan
from crm.policy.actions.why import Contradictory, Unrunnable
from crm.policy.model import Clone, Primitive, Resource

_PREFERENCES = ORD | SERIAL | ANTI | LOAD | IFUNMIG | SAMENODE


@dataclass(slots=True, frozen=True)
class Dropped:
    """An ordering that was dropped because it contradicted others."""

    first: Action
    then: Action
    kind: str

    def __str__(self) -> str:
        return f"{self.kind} ordering of {self.first.key} before {self.then.key} contradicts others and was dropped"


@dataclass(slots=True, frozen=True)
class Unreachable:
    """An action that was left out because it could never run."""

    action: Action
    waits_for: Action
    in_loop: bool  # mandatory orderings contradict each other

    def __str__(self) -> str:
        why = "orderings contradict each other" if self.in_loop else "that cannot happen"
        return f"{self.action.key} would wait for {self.waits_for.key}: {why}"


Inputs = dict[Action, list[tuple[Action, int]]]  # what each written action waits for, with the bits of the relation


def make_executable(plan: Plan, inputs: Inputs) -> bool:
    """Break loops, and leave out actions that can never run. Return False if nothing had to change."""
    stuck = _stuck(inputs)
    if not stuck:
        return False
    while stuck:
        loop = _find_loop(stuck, inputs)
        if loop is None:
            break
        link = _weakest_link(plan, loop, inputs)
        if link is not None:
            first, then, bits = link
            inputs[then] = [entry for entry in inputs[then] if entry[0] is not first]
            plan.dropped.append(Dropped(first, then, _KINDS[_rank_in_loop(plan, first, then, bits)]))
        else:
            for position, action in enumerate(loop):
                _leave_out(plan, action, loop[position - 1], inputs, in_loop=True)
        stuck = _stuck(inputs)
    while stuck:
        for action in stuck:
            _settle_missing(plan, action, inputs)
        stuck = _stuck(inputs)
        if not stuck:
            _drop_pointless_notifications(plan, inputs)
            stuck = _stuck(inputs)
    return True


def _drop_pointless_notifications(plan: Plan, inputs: Inputs) -> None:
    """Remove the notifications about actions that were left out."""
    affected: dict[tuple[Resource, str], None] = {}
    for unreachable in plan.unreachable:
        rsc, task = unreachable.action.rsc, unreachable.action.task
        if isinstance(rsc, Primitive) and isinstance(rsc.top, Clone) and rsc.top.notify:
            affected[rsc.top, task] = None
    for clone, task in affected:
        leaves = clone.leaves()
        if any(action in inputs and action.task == task for leaf in leaves for action in plan.by_rsc[leaf.index]):
            continue
        for rsc in (*leaves, clone):
            for action in plan.by_rsc[rsc.index]:
                if action in inputs and action.get_meta("notify_operation") == task and action.get_meta("notify_type"):
                    _leave_out(plan, action, action, inputs, in_loop=False)


def _settle_missing(plan: Plan, action: Action, inputs: Inputs) -> None:
    """Decide about an action whose inputs are not in the graph.

    It need not wait for a missing input if the ordering can be dropped, if the input is optional, or if it is the start
    of an unmanaged resource that already runs. Otherwise it cannot run. A mandatory start that is under way is always
    needed.
    """
    for first, bits in inputs[action]:
        if first in inputs:
            continue
        may_pass = first.flags & OPTIONAL or _runs_unmanaged(plan, first)
        if (may_pass and not _is_under_way(first)) or _rank(plan, first, action, bits) is not None:
            inputs[action] = [entry for entry in inputs[action] if entry[0] is not first]
        else:
            _leave_out(plan, action, first, inputs, in_loop=False)
            return


def _is_under_way(start: Action) -> bool:
    """Return whether a start was ordered earlier and has not ended. Its result decides about the actions after it."""
    return start.task == "start" and isinstance(start.rsc, Primitive) and start.rsc.start_pending


def _runs_unmanaged(plan: Plan, start: Action) -> bool:
    """Return whether this is the start of an unmanaged resource that already runs.

    Later actions need not wait for it.
    """
    rsc = start.rsc
    return rsc is not None and not plan.managed[rsc.index] and start.task == "start" and start.node in rsc.active_nodes


def _leave_out(plan: Plan, action: Action, waits_for: Action, inputs: Inputs, in_loop: bool) -> None:
    del inputs[action]
    action.flags &= ~RUNNABLE
    name = _name(waits_for)
    reason = Contradictory(f"contradictory {name}") if in_loop else Unrunnable(f"unrunnable {name}")
    plan.give_reason(action, reason, waits_for)
    action.blocker = waits_for
    plan.unreachable.append(Unreachable(action, waits_for, in_loop))


def _name(action: Action) -> str:
    return f"{action.rsc.id} {action.task}" if action.rsc is not None else action.task


def _stuck(inputs: Inputs) -> list[Action]:
    """Return the actions that would never run, in the order of the graph. To find them, simulate the transition."""
    waiting = {action: len(firsts) for action, firsts in inputs.items()}
    followers: dict[Action, list[Action]] = {}
    for action, firsts in inputs.items():
        for first, _ in firsts:
            followers.setdefault(first, []).append(action)
    ready = [action for action, count in waiting.items() if not count]
    fired = 0
    while ready:
        action = ready.pop()
        fired += 1
        for follower in followers.get(action, ()):
            waiting[follower] -= 1
            if not waiting[follower]:
                ready.append(follower)
    if fired == len(inputs):
        return []
    return [action for action, count in waiting.items() if count]


def _find_loop(stuck: list[Action], inputs: Inputs) -> list[Action] | None:
    """Return a loop among the stuck actions, each before the one that waits for it."""
    remaining = set(stuck)
    finished: set[Action] = set()
    for start in stuck:
        if start in finished:
            continue
        path: list[Action] = [start]
        on_path = {start: 0}
        branches = [iter(inputs[start])]
        while path:
            entry = next(branches[-1], None)
            if entry is None:
                finished.add(path[-1])
                del on_path[path.pop()]
                branches.pop()
                continue
            first = entry[0]
            if first in on_path:
                return list(reversed(path[on_path[first] :]))
            if first in remaining and first not in finished:
                on_path[first] = len(path)
                path.append(first)
                branches.append(iter(inputs[first]))
    return None


def _weakest_link(plan: Plan, loop: list[Action], inputs: Inputs) -> tuple[Action, Action, int] | None:
    best: tuple[int, int, int] | None = None
    link: tuple[Action, Action, int] | None = None
    for position, then in enumerate(loop):
        first = loop[position - 1]
        bits = next(bits for other, bits in inputs[then] if other is first)
        rank = _rank_in_loop(plan, first, then, bits)
        if rank is None:
            continue
        key = (rank, -then.id, -first.id)
        if best is None or key < best:
            best, link = key, (first, then, bits)
    return link


_KINDS = {0: "capacity", 1: "anti-colocation", 2: "serializing", 3: "optional", 4: "probe", 5: "mandatory", None: ""}


def _rank_in_loop(plan: Plan, first: Action, then: Action, bits: int) -> int | None:
    """Return the importance of an ordering in a loop. There, a stop need not wait for a connection."""
    connects = isinstance(first.rsc, Primitive) and first.rsc.is_connection and first.task == "start"
    if connects and bits == ORD and then.task == "stop":
        return 3
    return _rank(plan, first, then, bits)


def _rank(plan: Plan, first: Action, then: Action, bits: int) -> int | None:
    """Return the importance of an ordering that can be dropped: the lowest is dropped first. None if it must stay."""
    if bits == LOAD:
        return 0
    if first.rsc is None or then.rsc is None:
        return None
    if first.is_probe and first.rsc is not then.rsc and not bits & ~_PREFERENCES:
        return 4  # also of another member of the same group
    if belong_together(first, then):
        return None
    if bits & ~_PREFERENCES:
        return 5 if not bits & ~(_PREFERENCES | FIRSTREQ) and then.task in ("stop", "demote") else None
    if bits == ANTI:
        return 1
    if bits & SERIAL:
        return 2
    return 3


def belong_together(first: Action, then: Action) -> bool:
    """Return whether the ordering of two actions follows from the structure of their resources.

    They belong to the same group, clone or bundle, or one resource runs inside the other. Or the first action connects
    a remote node.
    """
    before, after = first.rsc, then.rsc
    assert before is not None and after is not None
    if before.outermost is after.outermost:
        return True
    for one, other in ((before, after), (after, before)):
        if isinstance(one, Primitive) and one.launcher is other:
            return True
    return isinstance(before, Primitive) and before.is_connection and first.task == "start"
