"""Never two masters on a quorum disk: the core in a world of slow, torn, failing disks, paused nodes and uneven clocks.

One seed decides everything. A node *has evidence* from the moment the core says so until its end by the node's own
clock, or until it says otherwise; the world compares all nodes at every moment, in true time. Each rule is then broken
on purpose, to show that the world would notice.
"""

import random
from collections.abc import Callable
from dataclasses import dataclass, field

import pytest
from timeline import Timeline

from messaging.tiebreak import Surroundings
from messaging.tiebreak.qdisk_blocks import EMPTY
from messaging.tiebreak.qdisk_core import (
    Cycle,
    Effect,
    Evidence,
    NoEvidence,
    Outcome,
    Peer,
    QuorumDiskCore,
)
from messaging.types import Member

INTERVAL_MS = 100
TKO = 5
LIFE_MS = 60_000
DEADTIME_MS = 1000
HEARTBEAT_MS = 200
SEEDS = range(1, 41)


class TwoMasters(AssertionError):
    pass


@dataclass(slots=True)
class Machine:
    node_id: int
    rate: float
    """Speed of the machine's clock."""
    offset: float
    core: QuorumDiskCore | None = None
    life: int = 0
    paused_until: float = 0.0
    may_win: bool = True
    stall_until: float = 0.0
    broken_until: float = 0.0
    evidence_until: float = -1.0
    """End of the machine's evidence, in true time."""
    masterships: int = 0
    last_life_writes_until: float = 0.0
    disk: dict[int, bytes] = field(default_factory=dict)
    claims: bool = False
    """Whether its last heartbeat claimed evidence."""
    spoke: float = 0.0
    cut_off: bool = False

    def clock(self, now: float) -> int:
        return int(self.offset + now * self.rate)

    def true(self, clock_ms: int) -> float:
        return (clock_ms - self.offset) / self.rate


@dataclass
class World(Timeline):
    seed: int
    nodes: int
    kind: type[QuorumDiskCore] = QuorumDiskCore
    calm: bool = False
    own_disks: bool = False
    """The same path leads to another disk on each node."""
    random: random.Random = field(init=False)

    def __post_init__(self) -> None:
        super().__init__()
        self.random = random.Random(self.seed)
        self.faults = 0
        self.machines = [
            Machine(n, self.random.uniform(0.97, 1.03), self.random.randint(0, 10**6)) for n in range(1, self.nodes + 1)
        ]
        for machine in self.machines:
            machine.disk = {} if self.own_disks else self.machines[0].disk
            self.boot(machine)
            self.speak(machine)
        if not self.calm:
            self.at(1000, self.trouble)

    def speak(self, machine: Machine) -> None:
        """Send a heartbeat, unless the machine is off or paused."""
        if machine.core is not None and self.now >= machine.paused_until:
            machine.claims, machine.spoke = self.now < machine.evidence_until, self.now
        self.at(HEARTBEAT_MS, lambda: self.speak(machine))

    def heard(self, machine: Machine) -> frozenset[int]:
        """Return the peers that this machine does not count as dead."""
        return frozenset(
            each.node_id
            for each in self.machines
            if each is not machine and self.now - each.spoke < DEADTIME_MS and not (each.cut_off or machine.cut_off)
        )

    def masters(self) -> list[int]:
        return [machine.node_id for machine in self.machines if self.now < machine.evidence_until]

    # --- machines

    def boot(self, machine: Machine) -> None:
        machine.life += 1
        me = Member(machine.node_id, f"n{machine.node_id}", machine.life)
        names = {each.node_id: f"n{each.node_id}" for each in self.machines}
        machine.core = self.kind(me, "u", names, INTERVAL_MS, TKO, DEADTIME_MS)
        machine.evidence_until = -1.0
        self.at(self.random.uniform(0, 100), lambda life=machine.life: self.begin(machine, life))  # type: ignore[misc]

    def when_awake(self, machine: Machine, life: int, what: Callable[[], None]) -> None:
        """Run `what` now, or when the pause ends. Do nothing if the incarnation has ended."""
        if machine.life != life or machine.core is None:
            return
        if self.now < machine.paused_until:
            self.at(machine.paused_until - self.now, lambda: self.when_awake(machine, life, what))
        else:
            what()

    def begin(self, machine: Machine, life: int) -> None:
        def go() -> None:
            assert machine.core is not None
            members = tuple(Member(each.node_id, f"n{each.node_id}", each.life) for each in self.machines)
            part = self.heard(machine)
            claimants = frozenset(each.node_id for each in self.machines if each.claims) & part
            around = Surroundings(machine.may_win, False, 1, members, part=part, claimants=claimants)
            effects, cycle = machine.core.begin(around, machine.clock(self.now))
            assert self.own_disks or not machine.core.other_disk, f"seed {self.seed}: {machine.core.other_disk}"
            self.perform(machine, effects)
            began = self.now
            self.at(self.latency(machine), lambda: self.do_write(machine, life, cycle, began))

        self.when_awake(machine, life, go)

    def latency(self, machine: Machine) -> float:
        usual = self.random.uniform(0, 10)
        if self.calm:
            return usual
        if self.random.random() < 0.05:
            usual += self.random.uniform(0, 8 * INTERVAL_MS)
        return usual + max(0.0, machine.stall_until - self.now)

    def do_write(self, machine: Machine, life: int, cycle: Cycle, began: float) -> None:
        """Apply the write now, perhaps in two parts. The call returns later."""
        if machine.life != life:
            return
        clock = machine.clock
        fails = self.now < machine.broken_until
        before = machine.disk.get(cycle.own, EMPTY)
        back = self.latency(machine)  # a torn write is whole when the call returns
        if not fails or self.random.random() < 0.5:  # A failed write may still have happened.
            for number, block in cycle.writes:
                if self.random.random() < 0.1 and not self.calm:
                    cut = self.random.randrange(0, 512, 16)
                    machine.disk[number] = block[:cut] + machine.disk.get(number, EMPTY)[cut:]
                    self.at(self.random.uniform(0, back), lambda n=number, b=block: self.complete(machine, life, n, b))  # type: ignore[misc]
                else:
                    machine.disk[number] = block

        def returned() -> None:
            if fails:
                self.finish(machine, life, Outcome(clock(began), error="EIO"))
                return
            written = clock(self.now)
            self.do_read(machine, life, cycle, clock(began), written, before)

        self.at(back, lambda: self.when_awake(machine, life, returned))

    def complete(self, machine: Machine, life: int, number: int, block: bytes) -> None:
        """Write the rest of a torn write, unless the power has failed."""
        if machine.life == life:
            machine.disk[number] = block

    def do_read(self, machine: Machine, life: int, cycle: Cycle, began_ms: int, written_ms: int, before: bytes) -> None:
        read_began = machine.clock(self.now)
        blocks: dict[int, bytes] = {}

        def some(left: tuple[int, ...]) -> None:
            """Read the blocks one after the other, each at its own time."""
            if machine.life != life:
                return
            if not left:
                outcome = Outcome(began_ms, written_ms, read_began, machine.clock(self.now), blocks, before)
                self.when_awake(machine, life, lambda: self.finish(machine, life, outcome))
                return
            blocks[left[0]] = machine.disk.get(left[0], EMPTY)
            self.at(self.latency(machine) / 4, lambda: some(left[1:]))

        self.at(self.latency(machine), lambda: some(cycle.reads))

    def finish(self, machine: Machine, life: int, outcome: Outcome) -> None:
        if machine.life != life or machine.core is None:
            return
        self.perform(machine, machine.core.finish(outcome, machine.clock(self.now)))
        self.at(self.random.uniform(0.8, 1.1) * INTERVAL_MS, lambda: self.begin(machine, life))

    def perform(self, machine: Machine, effects: list[Effect]) -> None:
        for effect in effects:
            if isinstance(effect, NoEvidence):
                machine.evidence_until = -1.0
            elif isinstance(effect, Evidence):
                if machine.evidence_until < self.now:
                    machine.masterships += 1
                machine.evidence_until = machine.true(effect.until_ms)
        masters = self.masters()
        if len(masters) > 1 and not self.own_disks:
            raise TwoMasters(f"seed {self.seed}: {masters} at {self.now:.0f}")

    # --- faults

    def trouble(self) -> None:
        self.at(self.random.uniform(50, 1500), self.trouble)
        self.faults += 1
        machine = self.random.choice([*self.machines, *(m for m in self.machines if self.now < m.evidence_until)])
        match self.random.randrange(6):
            case 0:
                machine.paused_until = self.now + self.random.uniform(50, 2000)
            case 1:
                machine.stall_until = self.now + self.random.uniform(50, 2000)
            case 2:
                machine.broken_until = self.now + self.random.uniform(50, 2000)
            case 3:
                machine.may_win = not machine.may_win
            case 4:
                machine.life, machine.core, machine.evidence_until = machine.life + 1, None, -1.0
                self.at(self.random.uniform(20, 3000), lambda: self.boot(machine))
            case _:
                machine.may_win = True


@pytest.mark.parametrize("seed", SEEDS)
def test_there_are_never_two_masters_whatever_the_disks_and_clocks_do(seed: int) -> None:
    world = World(seed, 2 + seed % 3)
    world.run(LIFE_MS)
    assert world.faults > 20
    assert sum(machine.masterships for machine in world.machines) > 2, "too few wins: the run proves nothing"


@pytest.mark.parametrize("seed", range(1, 9))
def test_when_the_faults_end_one_node_becomes_and_stays_master(seed: int) -> None:
    world = World(seed, 2 + seed % 3)
    world.run(10_000)
    world.calm = True
    world.trouble = lambda: None  # type: ignore[method-assign]
    for machine in world.machines:
        machine.may_win = True
    world.run(12_000)
    masters = world.masters()
    assert len(masters) == 1
    for _ in range(50):
        world.run(100)
        assert world.masters() == masters


@pytest.mark.parametrize("seed", range(1, 9))
def test_of_nodes_that_start_together_the_lowest_becomes_master(seed: int) -> None:
    world = World(seed, 3, calm=True)
    world.run(2 * TKO * INTERVAL_MS + 1000)
    assert world.masters() == [1]


@pytest.mark.parametrize("seed", range(1, 9))
def test_the_survivor_of_a_master_is_master_within_tko_and_two_intervals(seed: int) -> None:
    world = World(seed, 2, calm=True)
    world.run(3000)
    assert world.masters() == [1]
    world.machines[0].life += 1
    world.machines[0].core, world.machines[0].evidence_until = None, -1.0
    world.run((TKO + 2) * INTERVAL_MS * 1.1 + 100)  # the world's intervals are uneven, and its disk is slow
    assert world.masters() == [2]


@pytest.mark.parametrize("seed", range(1, 31))
def test_where_each_node_has_a_disk_of_its_own_one_is_master_and_no_other_after_a_split(seed: int) -> None:
    """Both machines have `device = "/dev/sdb"`, and each has made a quorum disk of its own device."""
    world = World(seed, 2, calm=True, own_disks=True)
    if seed % 3 == 0:  # the second starts later, and finds a master that does not write to its disk
        world.machines[1].life, world.machines[1].core = 2, None
        world.at(5000, lambda: world.boot(world.machines[1]))
    world.run(12_000)
    (master,) = world.masters()
    other = world.machines[2 - master].core
    assert other is not None and f"n{master} and this node have different disks" in other.other_disk
    world.machines[1].cut_off = True
    for _ in range(100):
        world.run(100)
        assert world.masters() == [master]


# --- the same with a rule broken


class HoldsAsLongAsItIsBelieved(QuorumDiskCore):
    """Breaks the margin of rule 1: the node's claim lasts longer than its peers respect it."""

    def __init__(self, *arguments: object) -> None:
        super().__init__(*arguments)  # type: ignore[arg-type]
        self.hold_ms = 2 * self.stale_ms


class CountsFromTheEnd(QuorumDiskCore):
    """Breaks rule 1: the claim counts from the end of the write."""

    def _extend(self, began_ms: int, written_ms: int) -> None:
        super()._extend(written_ms, written_ms)


class ExtendsLate(QuorumDiskCore):
    """Breaks rule 1: a write that returns after the end revives the claim."""

    def _extend(self, began_ms: int, written_ms: int) -> None:
        if self.claim is not self.claim.NONE:
            self.held_until_ms = written_ms + self.hold_ms


class IgnoresTooEarly(QuorumDiskCore):
    """Breaks rule 2: a peer's claim is respected for only half of the time."""

    def __init__(self, *arguments: object) -> None:
        super().__init__(*arguments)  # type: ignore[arg-type]
        self.stale_ms //= 2


class BelievesWhatIsTorn(QuorumDiskCore):
    """Breaks rule 2: a block that does not pass its checksum is no claim."""

    def _in_the_way(self, peer: Peer) -> bool:
        return peer.state is not None and super()._in_the_way(peer)


class IgnoresBids(QuorumDiskCore):
    """Breaks rule 3: a bidder yields only to a master, not to other bids."""

    def _in_the_way(self, peer: Peer) -> bool:
        bids = peer.state is not None and peer.state.claim is peer.state.claim.BID
        return not bids and super()._in_the_way(peer)


class DoesNotCompare(QuorumDiskCore):
    """Breaks rule 3: the bidder relies on what it read before its bid."""

    def _compare(self) -> list[Effect]:
        seen, self.peers = self.peers, {}
        effects = super()._compare()
        self.peers = seen
        return effects


FOUND_BY = {
    HoldsAsLongAsItIsBelieved: 1,
    CountsFromTheEnd: 47,
    ExtendsLate: 1,
    IgnoresTooEarly: 81,
    BelievesWhatIsTorn: 166,
    IgnoresBids: 1,
    DoesNotCompare: 1,
}
"""The first seed that finds each mutant. If it stops doing so after a change of the core or the world, further seeds
are tried.
"""


@pytest.mark.parametrize("mutant", FOUND_BY)
def test_a_broken_rule_is_found_within_three_hundred_seeds(mutant: type[QuorumDiskCore]) -> None:
    first = FOUND_BY[mutant]
    for seed in [first, *(each for each in range(1, 301) if each != first)]:
        world = World(seed, 2 + seed % 3, mutant)
        try:
            world.run(LIFE_MS)
        except TwoMasters:
            return
    pytest.fail(f"{mutant.__name__} survives 300 seeds")
