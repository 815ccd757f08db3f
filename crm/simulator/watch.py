"""The long part of a run: a healthy cluster, and single faults from time to time.

Between faults nothing may change. There is no new view and no dead node, although some packets are lost or late, and
the clocks drift. Some faults must not cause a change either: a short pause, the loss of one of several links, a broken
connection, a jump of the wall clock. After any other fault, the remaining nodes must share a view within the time that
follows from the timers, with quorum if the rules give it to them. When the cause has ended, all nodes must come
together again.
"""

from collections.abc import Callable, Sequence
from enum import StrEnum

from crm.simulator.clock import Violation
from crm.simulator.machine import WALL_MS
from crm.simulator.swarm import Mode
from crm.simulator.world import World, names
from messaging.quorum.network_state import look_ms
from messaging.types import View

PORT_MS = 3000
"""Maximum time until all ports of a switch work after its start."""

RETURN_MS = 150_000
"""Time limit for the return of all nodes. It covers the longest penalty of a node and a restart."""

AGREEMENT_MS = 400
"""Time limit for a new view after all nodes know of a change: some messages over a slow network, and writes to disk."""
LOST_BEATS = 2
"""Number of successive heartbeats with the news of a death that may be lost. With 10% loss, this is one case in 100."""


CALM_BEATS, LONG_CALM_BEATS, LONG_CALMS = 50, 300, 0.06
"""Maximum time between two faults, in heartbeats: normally, and for the share `LONG_CALMS` of all pauses.

Long pauses are rare, because they test nothing new.
"""

RECOUNTS = 0.25
"""Share of faults that occur while the votes change, in clusters whose members agree on the votes."""

MARK_INTERVALS = 3
"""Number of quorum disk intervals until an evicted node notices its eviction.

The master writes a mark in its next cycle, and the evicted node reads this mark in its own next cycle.
"""

SLOW_KEEPALIVE_MS = 2000
"""Heartbeat interval from which on a packet reaches all nodes of a link at once. This speeds up long runs."""


class Trouble(StrEnum):
    """A kind of single fault. Each fault ends after a while."""

    SHORT_PAUSE = "short pause"
    LINK = "one of several links"
    BREAK = "broken connection"
    WALL_CLOCK = "wall clock"
    SLOW_DISK = "slow disk"
    CRASH = "crash"
    BOUNCE = "daemon killed and started"
    LONG_PAUSE = "long pause"
    SPLIT = "split"
    ONE_WAY = "one-way cut"
    CABLE = "the cable of one node"
    SWITCH = "the switch"
    LEAVE = "leave and return"
    CRM = "crm dies and returns"
    RECOUNT = "split while votes change"


HARMLESS = (Trouble.SHORT_PAUSE, Trouble.LINK, Trouble.BREAK, Trouble.WALL_CLOCK, Trouble.SLOW_DISK)


ANYWHERE: tuple[Trouble, ...] = tuple(trouble for trouble in Trouble if trouble is not Trouble.RECOUNT)


class Watch:
    """The long part of a run: a healthy cluster with single faults. `start` starts a node with its crm."""

    def __init__(self, world: World, start: Callable[[int], None]) -> None:
        self.faults = 0
        self._world = world
        self._start = start
        self._swarm = world.swarm
        self._rng = world.rng
        self._all = set(world.machines)
        self._pace = world.swarm.timers.keepalive_ms // 200
        self._talking = False
        self._well: set[int] = set()
        self._dark = False
        """True while no half may get quorum, because no node has its network."""
        self._over: set[int] = set()
        """Nodes to cut off when a view with other votes is installed. `_changes_left` counts such views down."""
        self._changes_left = 0
        world.on_install = self._stay

    def run(self) -> None:
        world, rng = self._world, self._rng
        world.note("--- watch: peace, and single faults")
        self._peace()
        self.together()
        self._talking = True
        self._talk()
        for _ in range(self._swarm.troubles):
            longest = LONG_CALM_BEATS if rng.random() < LONG_CALMS else CALM_BEATS
            self._calm(self._swarm.timers.keepalive_ms * rng.randint(10, longest), "calm")
            trouble: Trouble = rng.choice(ANYWHERE)
            if trouble is Trouble.LINK and self._swarm.links == 1:
                trouble = Trouble.CRASH
            if self._swarm.mode.changes_electorate and self._swarm.size > 2 and rng.random() < RECOUNTS:
                trouble = Trouble.RECOUNT
            self.faults += 1
            if trouble in HARMLESS:
                self._harmless(trouble)
            else:
                self._harmful(trouble)
        self._talking = False

    def _peace(self) -> None:
        network, rng = self._world.network, self._rng
        network.heal()
        network.loss = rng.choice([0.0, 0.0, 0.02, 0.1])
        network.max_delay_ms = rng.choice([1, 3, 20])
        network.segment = self._swarm.timers.keepalive_ms >= SLOW_KEEPALIVE_MS
        for node_id, machine in self._world.machines.items():
            machine.sees_target = True
            self._world.probe(node_id)

    def _talk(self) -> None:
        if not self._talking:
            return
        node_id = self._rng.choice(sorted(self._all))
        self._world.multicast(node_id)
        if self._rng.random() < 0.3:
            self._world.send(node_id, self._rng.choice(sorted(self._all)))
        self._world.clock.after(self._pace * self._rng.randint(500, 10_000), self._talk)

    # --- nothing may change

    def _calm(self, how_long_ms: int, what: str) -> None:
        world = self._world
        before = {node_id: machine.installed for node_id, machine in world.machines.items()}
        world.clock.run_until(world.now + how_long_ms)
        for node_id, machine in world.machines.items():
            if machine.installed is not before[node_id]:
                was, now = before[node_id], machine.installed
                raise Violation(
                    f"{what}: n{node_id} went from view {was.view_id if was else '-'} to "
                    f"{now.view_id if now else '-'}, "
                    f"and nothing asked for it; {world.pending()}"
                )

    def _harmless(self, trouble: Trouble) -> None:
        world, rng = self._world, self._rng
        node_id, deadtime_ms = rng.choice(sorted(self._all)), self._swarm.timers.deadtime_ms
        machine = world.machines[node_id]
        match trouble:
            case Trouble.SHORT_PAUSE:
                world.pause(node_id, rng.randint(1, deadtime_ms // 2))
            case Trouble.LINK:
                link = rng.choice(world.network.links)
                world.note(f"link {link.number} fails")
                link.cut = {(a, b) for a in self._all for b in self._all if a != b}
                self._calm(rng.randint(deadtime_ms, 8 * deadtime_ms), trouble)
                world.note(f"link {link.number} works again")
                link.heal()
            case Trouble.BREAK:
                other = rng.choice(sorted(self._all - {node_id}))
                world.note(f"connection n{node_id} - n{other} breaks")
                world.network.break_between(node_id, other)
            case Trouble.WALL_CLOCK:
                world.set_wall_clock(node_id, rng.choice([0, -3_600_000, 3_600_000, -WALL_MS]))
            case _:
                machine.disk.slow_ms = rng.choice([0, 20, deadtime_ms // 10])
                world.note(f"n{node_id} disk takes up to {machine.disk.slow_ms} ms")
        self._calm(3 * deadtime_ms, trouble)

    # --- a change, and back

    def _harmful(self, trouble: Trouble) -> None:
        world, rng = self._world, self._rng
        node_id, deadtime_ms = rng.choice(sorted(self._all)), self._swarm.timers.deadtime_ms
        others = self._all - {node_id}
        away_ms = rng.randint(2 * deadtime_ms, (10 if rng.random() < LONG_CALMS else 4) * deadtime_ms)
        self._well = others
        match trouble:
            case Trouble.CRASH:
                world.crash(node_id)
                self._left(others, trouble)
                world.clock.run_until(world.now + away_ms)
                self._start(node_id)
            case Trouble.BOUNCE:
                world.kill(node_id)
                world.clock.run_until(world.now + rng.choice([1, 100, deadtime_ms]))
                self._start(node_id)
            case Trouble.LONG_PAUSE:
                world.pause(node_id, away_ms)
                self._left(others, trouble)
            case Trouble.SPLIT:
                self._split(away_ms)
            case Trouble.ONE_WAY:
                other = rng.choice(sorted(others))
                world.note(f"cut n{node_id} -> n{other}")
                self._well = others - {other}
                world.network.cut = {(node_id, other)}
                world.clock.run_until(world.now + away_ms)
                world.network.heal()
            case Trouble.CABLE:
                self._cable(node_id, away_ms)
            case Trouble.SWITCH:
                self._switch(away_ms)
            case Trouble.RECOUNT:
                self._recount(away_ms)
            case Trouble.LEAVE:
                world.leave(node_id)
                self._within(
                    lambda: world.machines[node_id].core is None and world.agree(others, fates=False),
                    3 * deadtime_ms,
                    f"{trouble}: a view without n{node_id}",
                )
                world.clock.run_until(world.now + away_ms)
                self._start(node_id)
            case _:
                self._well = self._all
                world.detach(node_id, graceful=rng.random() < 0.5)
                world.clock.run_until(world.now + away_ms)
                world.attach(node_id)
        self.together()
        self._well = set()

    def _stay(self, node_id: int, view: View) -> None:
        """Check a new view. At a healthy node, it must contain all healthy nodes."""
        if self._dark and view.quorate and 2 * len(view.member_ids) <= len(self._all):
            raise Violation(f"{Trouble.SWITCH}: view {view.view_id} at n{node_id} may fence the others: {view.reason}")
        absent = self._well - view.member_ids
        if self._over:
            self._split_again(node_id)
        if node_id in self._well and absent:
            raise Violation(f"view {view.view_id} at n{node_id} without {names(absent)}, which nothing has happened to")

    def _in_time_ms(self) -> int:
        """Return the time within which the remaining nodes must share a view after a fault.

        It is longer with packet loss, because the news of a lost node can then arrive later.
        """
        timers, lossy = self._swarm.timers, self._world.network.loss > 0
        # A node that was delayed by a write waits for the others a little longer. It may have missed their heartbeats.
        slowest_ms = max(machine.disk.slow_ms for machine in self._world.machines.values())
        held_up_ms = slowest_ms + 2 * timers.keepalive_ms if slowest_ms else 0
        return (
            timers.deadtime_ms * 11 // 10
            + max(AGREEMENT_MS, LOST_BEATS * timers.keepalive_ms if lossy else 0)
            + held_up_ms
        )

    def _left(self, others: set[int], trouble: Trouble, look_ms: int = 0, *, may_lose: bool = False) -> None:
        """Check that the other nodes continue in time without a silent node.

        `look_ms`: duration of a check that begins only now. `may_lose`: the silent node is alive and may have the
        quorum, because nobody can know which side is at fault.
        """
        bound_ms = self._in_time_ms() + look_ms
        self._within(lambda: self._world.agree(others, fates=False), bound_ms, f"{trouble}: a view of the others")
        if not may_lose:
            self._quorum(others, trouble)

    def _split(self, away_ms: int) -> None:
        world, ids = self._world, sorted(self._all)
        self._well = set()
        left = set(self._rng.sample(ids, self._rng.randint(1, len(ids) - 1)))
        right = self._all - left
        world.note(f"split: {names(left)} | {names(right)}")
        world.network.cut = {(a, b) for a in ids for b in ids if (a in left) != (b in left)}
        bound_ms = self._in_time_ms()
        if (
            world.disk is not None
        ):  # each node of the losing half reads on the disk that it was evicted, and starts again
            bound_ms += MARK_INTERVALS * world.disk.interval_ms
        self._within(
            lambda: world.agree(left, fates=False) and world.agree(right, fates=False), bound_ms, "split: two views"
        )
        for side in (left, right):
            if 2 * len(side) > len(ids):
                self._quorum(side, Trouble.SPLIT)
        world.clock.run_until(world.now + away_ms)
        world.network.heal()

    def _cable(self, node_id: int, away_ms: int) -> None:
        """Cut the cable of a node, in one or both directions.

        The others continue if half of the votes is enough, and this node must not fence them. Without witnesses, the
        arbiter shows which side is healthy, because it is behind the same cable. A quorum disk does not: its master
        stays master.
        """
        world, others = self._world, self._all - {node_id}
        out, into = {(node_id, other) for other in others}, {(other, node_id) for other in others}
        how, world.network.cut = self._rng.choice((("cut", out | into), ("deaf", into), ("unheard", out)))
        world.note(f"the cable of n{node_id} is {how}")
        world.see_outside(others)
        if self._swarm.mode is Mode.PING:
            world.machines[node_id].sees_target = False
            self._world.probe(node_id)
        informed = self._swarm.informed
        if world.arbiter is not None and not informed:
            world.arbiter.cut_off({node_id})
        # If the node is deaf, the others still get its heartbeats. They check the network only after its report.
        late_ms = 2 * look_ms(self._swarm.timers.deadtime_ms) if how == "deaf" else 0
        self._left(others, Trouble.CABLE, late_ms, may_lose=self._swarm.mode is Mode.QDISK and not informed)
        world.clock.run_until(world.now + away_ms)
        view = world.machines[node_id].installed
        if view is not None and view.quorate and informed and not self._swarm.mode.changes_electorate:
            raise Violation(f"{Trouble.CABLE}: n{node_id} has quorum without its network: {view.reason}")
        if world.arbiter is not None:
            world.arbiter.cut_off(set())
        self._plug_in([node_id])

    def _switch(self, away_ms: int) -> None:
        """Switch the network off for all nodes and clients. The ports return one after the other, and no node may be
        fenced.
        """
        world, ids = self._world, sorted(self._all)
        self._well = set()
        world.note("the switch is dead")
        world.network.cut = {(a, b) for a in ids for b in ids if a != b}
        world.see_outside(())
        for machine in world.machines.values():
            machine.sees_target = False
            world.probe(machine.node_id)
        self._dark = self._swarm.informed and not self._swarm.mode.changes_electorate
        world.clock.run_until(world.now + away_ms)
        self._rng.shuffle(ids)
        self._plug_in(ids)
        self._dark = False

    def _plug_in(self, node_ids: Sequence[int]) -> None:
        """Connect these nodes to the switch again, one after the other."""
        world = self._world
        for place, node_id in enumerate(node_ids):
            absent = set(node_ids[place + 1 :])
            world.network.cut = {pair for pair in world.network.cut if set(pair) & absent}
            world.see_outside(self._all - absent)
            world.machines[node_id].sees_target = True
            world.probe(node_id)
            if absent:
                world.clock.run_until(world.now + self._rng.randint(0, PORT_MS // len(node_ids)))
        world.network.heal()

    def _recount(self, away_ms: int) -> None:
        """Cut off fewer than half of the nodes, or let them leave. Then cut off some of the others.

        The second cut comes when one of the others no longer counts the votes of the lost nodes. The nodes that are cut
        off then may not know this yet, and they can reach the lost nodes.
        """
        world, rng, ids = self._world, self._rng, sorted(self._all)
        away = set(rng.sample(ids, rng.randint(1, (len(ids) - 1) // 2)))
        stay = self._all - away
        self._well = set()
        self._over = set(rng.sample(sorted(stay - {min(stay)}), rng.randint(1, len(stay) - 1)))
        self._changes_left = rng.choice([1, 1, 2])
        world.note(f"{names(away)} go, and with them {names(self._over)} as soon as they are not counted any more")
        if self._swarm.mode is Mode.DOWNSCALE:
            for node_id in sorted(away):
                world.leave(node_id)
        else:
            world.network.cut = {(a, b) for a in ids for b in ids if (a in away) != (b in away)}
        world.clock.run_until(world.now + 4 * self._swarm.timers.deadtime_ms)
        self._over = set()
        for node_id in sorted(away):
            if world.machines[node_id].core is None:
                self._start(node_id)
        world.clock.run_until(world.now + away_ms)
        world.network.heal()

    def _split_again(self, node_id: int) -> None:
        """Cut off the nodes that `_recount` has chosen, if this node has just installed the view that it waits for."""
        core = self._world.machines[node_id].core
        view = core.membership.view if core is not None else None
        if core is None or view is None or node_id in self._over or core.membership.roll.since != view.view_id:
            return
        self._changes_left -= 1
        if self._changes_left:
            return
        left = self._all - view.member_ids | self._over
        self._over = set()
        self._world.note(f"split: {names(self._all - left)} | {names(left)}")
        self._world.network.cut = {(a, b) for a in self._all for b in self._all if (a in left) != (b in left)}

    def _quorum(self, members: set[int], trouble: Trouble) -> None:
        """Check that the remaining nodes get quorum if the rules allow it.

        They may have to wait until the claim of a lost node on the quorum disk has expired.
        """
        mode, size = self._swarm.mode, self._swarm.size
        if mode.changes_electorate or 2 * len(members) < size:
            return
        if 2 * len(members) == size and (not mode.half_suffices or (mode is Mode.LOWEST and 1 not in members)):
            return

        def quorate() -> bool:
            view = self._world.machines[min(members)].installed
            return view is not None and view.quorate and view.member_ids == members

        self._within(quorate, 2 * self._swarm.timers.deadtime_ms, f"{trouble}: quorum of {names(members)}")

    def together(self) -> None:
        """Start the nodes that are down, and check that all nodes come together in one view.

        Each message must have been delivered or reported as lost.
        """
        world = self._world
        for node_id in sorted(self._all):
            if world.machines[node_id].core is None:
                self._start(node_id)

        def agreed() -> bool:
            for node_id, machine in world.machines.items():
                if machine.core is not None and machine.session is None:
                    world.attach(node_id)
            return world.agree(self._all)

        self._within(agreed, RETURN_MS, "all in one view again")
        rules = self._swarm.config(1).quorum
        settle_ms = 2 * self._swarm.timers.deadtime_ms
        if rules.last_man_standing:
            settle_ms += rules.last_man_standing_window_ms
        world.clock.run_until(world.now + settle_ms)
        self._within(agreed, RETURN_MS, "all in one view again")

    def _within(self, condition: Callable[[], bool], limit_ms: int, what: str) -> None:
        world = self._world
        end = world.now + limit_ms
        while not condition():
            if world.now >= end:
                raise Violation(f"{what}: not within {limit_ms} ms; {world.pending()}")
            world.clock.run_until(min(end, world.now + 20 * self._pace))
