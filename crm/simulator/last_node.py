"""The last part of a run of two nodes with `wait_for_all`: one node goes, and the other loses its tie-breaker.

In each round one node is fenced or leaves. The tie-breaker and the witnesses of the other node fall silent, and the
first node boots while it is cut off from that one. The last node must keep its quorum, and the first must get none.

Some rounds try to make the knowledge outdated instead (`messaging.membership.last_node`). The nodes meet for a moment
before or after the confirmation, so that only one of them may install the common view. Or the confirmation is wrong,
and the node goes on. `Checkers.check_pair` then finds a node that counts the other as off although that one could get
quorum.
"""

from collections.abc import Callable
from enum import StrEnum

from crm.simulator.clock import Violation
from crm.simulator.machine import Machine
from crm.simulator.swarm import Mode
from crm.simulator.world import World
from messaging.types import ConfirmedOff, View

ROUNDS = 4
PATIENCE_DEADTIMES = 10
"""Time limit for a quorum by the ordinary rules, and the time for which the last node is watched."""


class Story(StrEnum):
    FENCED = "is fenced"
    FENCED_AS_MEMBER = "is fenced while it is a member"
    LEAVES = "leaves"
    MEETS_AFTERWARDS = "is fenced, and is back for a moment"
    MEETS_BEFORE = "is back for a moment before its fencing is confirmed"
    STILL_RUNS = "is said to be off, but runs on"


class LastNodeRounds:
    """The rounds of one run. `start` starts a node with its crm, and `together` brings both into one view."""

    def __init__(self, world: World, start: Callable[[int], None], together: Callable[[], None]) -> None:
        self._world = world
        self._start = start
        self._together = together
        self._deadtime_ms = world.swarm.timers.deadtime_ms

    def run(self) -> None:
        world = self._world
        world.note("--- the last node")
        for _ in range(ROUNDS):
            stays, goes = world.rng.sample(sorted(world.machines), 2)
            self.play(world.rng.choice(list(Story)), stays, goes)

    def play(self, story: Story, stays: int, goes: int) -> None:
        """Play one round, and bring the nodes together again."""
        world = self._world
        world.network.loss = 0.0  # a goodbye that is lost is a death
        world.note(f"n{goes} {story}")
        if story is Story.LEAVES:
            self.silence(stays)
            world.leave(goes)
            self._until(lambda: world.machines[goes].core is None, "the goodbye")
            self._serves_alone(stays, goes)
        elif story is Story.FENCED_AS_MEMBER:
            confirmation = self._confirmation(stays, goes)
            world.crash(goes)
            self._pass(self._deadtime_ms // 4)
            world.give(stays, confirmation)
            self.silence(stays)
            self._until(lambda: self._view(stays).member_ids == {stays}, "a view of the last node")
            self._serves_alone(stays, goes)
        elif story is Story.STILL_RUNS:
            world.give(stays, self._confirmation(stays, goes))
            self._pass(self._deadtime_ms)
            self._apart(stays, goes)
        else:
            self._fence(story, stays, goes)
        self.repair()

    def _fence(self, story: Story, stays: int, goes: int) -> None:
        world = self._world
        world.crash(goes)
        self._until(lambda: self._view(stays).member_ids == {stays} and self._view(stays).quorate, "quorum")
        confirmation = self._confirmation(stays, goes)
        if story is not Story.MEETS_BEFORE:
            world.give(stays, confirmation)
        if story is Story.FENCED:
            self.silence(stays)
            self._serves_alone(stays, goes)
            return
        self._meet(goes)
        if story is Story.MEETS_BEFORE:
            self._pass(world.rng.choice([0, 3 * self._deadtime_ms]))
            world.give(stays, confirmation)
        self._apart(stays, goes)

    def _meet(self, goes: int) -> None:
        """Boot a node, and cut the nodes off from each other when the first has installed their common view."""
        world = self._world
        self._start(goes)
        end = world.now + PATIENCE_DEADTIMES * self._deadtime_ms
        while world.now < end and not any(map(_is_with_other, world.machines.values())):
            world.clock.run_until(world.now + 1)
        world.clock.run_until(world.now + world.rng.choice([0, 0, 0, 1, 50]))
        self._cut()
        world.network.break_between(*world.machines)

    def _apart(self, stays: int, goes: int) -> None:
        """Let only the node that was said to be off reach the tie-breaker. The other one may not go on beside it."""
        world = self._world
        self._cut()
        self.silence(stays)
        self._pass(PATIENCE_DEADTIMES * self._deadtime_ms)
        both = all((view := world.machines[each].installed) is not None and view.quorate for each in (stays, goes))
        if both and world.swarm.mode is not Mode.TWO_NODE:
            raise Violation(f"n{stays} goes on without its tie-breaker beside n{goes}")

    def _serves_alone(self, stays: int, goes: int) -> None:
        """Check that a node keeps its quorum, while the other one boots cut off and while its own daemon restarts."""
        world = self._world

        def check(node_id: int, view: View) -> None:
            if view.quorate != (node_id == stays):
                raise Violation(f"n{goes} was off, and n{node_id} has view {view.view_id}: {view.reason}")

        before, world.on_install = world.on_install, check
        check(stays, self._view(stays))
        self._pass(world.rng.randint(0, PATIENCE_DEADTIMES * self._deadtime_ms))
        world.network.cut = world.rng.choice([{(stays, goes)}, {(goes, stays)}, {(stays, goes), (goes, stays)}])
        self._start(goes)
        if world.rng.random() < 0.3:
            world.kill(stays)
            self._start(stays)
        self._pass(PATIENCE_DEADTIMES * self._deadtime_ms)
        self._until(lambda: world.machines[stays].installed is not None, "a view of the last node")
        world.on_install = before

    def _confirmation(self, stays: int, goes: int) -> ConfirmedOff:
        view = self._view(stays)
        member = view.member(goes)
        return ConfirmedOff(goes, None if member is None else member.incarnation, view.view_id)

    def silence(self, node_id: int) -> None:
        """Let neither the tie-breaker nor the witnesses answer a node."""
        world = self._world
        world.note(f"nothing outside the cluster answers n{node_id}")
        world.machines[node_id].sees_target = False
        world.probe(node_id)
        world.see_outside(world.machines.keys() - {node_id})
        if world.arbiter is not None:
            world.arbiter.cut_off({node_id})
        if world.disk is not None:
            world.disk.paths[node_id].fails_until = world.now + 100 * PATIENCE_DEADTIMES * self._deadtime_ms

    def repair(self) -> None:
        """End all faults, and bring the nodes together."""
        world = self._world
        world.network.heal()
        world.see_outside(world.machines)
        for node_id, machine in world.machines.items():
            machine.sees_target = True
            world.probe(node_id)
            if world.disk is not None:
                world.disk.paths[node_id].fails_until = 0
        if world.arbiter is not None:
            world.arbiter.cut_off(set())
        self._together()
        self._pass(PATIENCE_DEADTIMES * self._deadtime_ms)

    def _cut(self) -> None:
        one, other = self._world.machines
        self._world.note("the nodes are cut off from each other")
        self._world.network.cut = {(one, other), (other, one)}

    def _view(self, node_id: int) -> View:
        view = self._world.machines[node_id].installed
        if view is None:
            raise Violation(f"n{node_id} has no view; {self._world.pending()}")
        return view

    def _pass(self, how_long_ms: int) -> None:
        self._world.clock.run_until(self._world.now + how_long_ms)
        self._world.checkers.check_pair()

    def _until(self, condition: Callable[[], bool], what: str) -> None:
        end = self._world.now + PATIENCE_DEADTIMES * self._deadtime_ms
        while not condition():
            if self._world.now >= end:
                raise Violation(f"the last node: {what} does not come; {self._world.pending()}")
            self._pass(self._deadtime_ms // 50)


def _is_with_other(machine: Machine) -> bool:
    view = None if machine.core is None else machine.core.view
    return view is not None and len(view.members) > 1
