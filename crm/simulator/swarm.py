"""Makes the random choices for a run: the cluster, its quorum rules, its timers, and its faults.

This is swarm testing: each run gets a random *subset* of the kinds of fault, with random weights. If all faults occur
all the time, a run seldom reaches the states with the rare errors.
"""

import random
from dataclasses import dataclass, replace
from enum import StrEnum
from pathlib import Path

from messaging.config import (
    Endpoint,
    LinkConfig,
    LinkMode,
    MessagingConfig,
    NodeConfig,
    QuorumConfig,
    TieBreakerConfig,
    TieBreakerType,
    Timers,
)

TKO = 5


class Mode(StrEnum):
    """A rule by which a view becomes quorate."""

    MAJORITY = "majority"
    WAIT_FOR_ALL = "majority+wait_for_all"
    TWO_NODE = "two_node+wait_for_all"
    PING = "ping"
    QDISK = "quorum disk"
    ARBITER = "network arbiter"
    LOWEST = "auto_tie_breaker lowest"
    LAST_MAN = "last_man_standing+wait_for_all"
    DOWNSCALE = "allow_downscale"

    @property
    def excludes_two(self) -> bool:
        """Return whether two quorate views always share a member.

        With `two_node` or a ping target both halves may be quorate, and fencing decides.
        """
        return self not in (Mode.TWO_NODE, Mode.PING)

    @property
    def half_suffices(self) -> bool:
        return self in (Mode.TWO_NODE, Mode.PING, Mode.QDISK, Mode.ARBITER, Mode.LOWEST)

    @property
    def waits_for_all(self) -> bool:
        return self in (Mode.WAIT_FOR_ALL, Mode.TWO_NODE, Mode.LAST_MAN)

    @property
    def changes_electorate(self) -> bool:
        """Return whether the members agree on the votes that count together with the view."""
        return self in (Mode.LAST_MAN, Mode.DOWNSCALE)


class Fault(StrEnum):
    CRASH = "crash"  # power off: unsynced data are lost, and so are data that are valid until the next boot
    KILL = "kill"  # only the daemon dies
    BOUNCE = "bounce"  # the daemon dies and is started at once
    BOOT = "boot"
    SPLIT = "split"
    ONE_WAY = "one-way"
    HEAL = "heal"
    PAUSE = "pause"
    WEATHER = "weather"  # loss, duplication, delay
    CRM = "crm"  # the crm detaches, politely or not, or comes back
    HANG = "hang"  # the crm stops vouching
    LEAVE = "leave"
    SLOW_DISK = "slow-disk"
    PING = "ping"  # the ping target of a node becomes reachable or unreachable
    BREAK = "break"  # one connection breaks
    LINK = "link"  # one of several links is cut for some or all, loses more, clogs, or heals
    CLOG = "clog"  # a link takes long for each datagram, and drops what queues up
    WALL_CLOCK = "wall-clock"  # the wall clock jumps
    ROT = "rot"  # one of the two copies of a stopped node's state is damaged
    WIPE = "wipe"  # once in a run, a node loses its disk
    ATTACK = "attack"  # recorded and altered frames are sent, also those of earlier incarnations
    KEYS = "keys"  # a step of a key rotation reaches a node
    QDISK = "quorum-disk"  # a node's way to the quorum disk stalls or fails
    ARBITER = "arbiter"  # the arbiter is stopped, killed, loses its disk, or cannot be reached


_ONLY_WITH_CODEC = (Fault.ATTACK, Fault.KEYS)


@dataclass(frozen=True, slots=True)
class Swarm:
    """The choices of one run. Times in virtual milliseconds."""

    size: int
    mode: Mode
    timers: Timers
    faults: tuple[Fault, ...]
    weights: tuple[int, ...]
    drift_ppm: tuple[int, ...]
    loss: float
    duplication: float
    max_delay_ms: int
    safety_ms: int
    fault_gap_ms: int
    multicast_gap_ms: int
    core_only: bool
    links: int = 1
    codec: bool = False
    run_in_memory: bool = True
    troubles: int = 0
    """Number of single faults in the last part of the run (`crm.simulator.watch`)."""
    default_waiting: bool = False
    """True if `wait_for_all` beside a tie-breaker has its default, which is on for two nodes."""

    @property
    def pair_waits(self) -> bool:
        return self.default_waiting and self.size == 2 and self.mode in (Mode.PING, Mode.QDISK, Mode.ARBITER)

    @property
    def waits_for_all(self) -> bool:
        return self.mode.waits_for_all or self.pair_waits

    @property
    def has_last_node(self) -> bool:
        """Return whether one of two nodes goes on without tie-breaker and witnesses while the other is off."""
        return self.pair_waits or self.mode is Mode.TWO_NODE

    @property
    def witnesses(self) -> bool:
        """Return whether hosts outside the cluster show the nodes that their network works.

        This follows from other choices, so that old seeds still give the same runs.
        """
        return self.mode is not Mode.PING and sum(self.weights) % 4 != 0

    @property
    def wears_disks(self) -> bool:
        """Return whether the disks of nodes become read-only, as the kernel makes them after an error.

        This follows from other choices, like `witnesses`.
        """
        return (sum(self.weights) + self.size + len(self.faults)) % 12 == 9

    @property
    def informed(self) -> bool:
        """Return whether a node can know that its own cable is cut."""
        return self.witnesses or self.mode is Mode.PING

    def describe(self) -> str:
        names = ",".join(fault.value for fault in self.faults)
        return (
            f"{self.size} nodes, {self.mode}{'+wait_for_all' if self.pair_waits else ''}, "
            f"{self.links} link{'s' if self.links > 1 else ''}"
            f"{', frames with keys' if self.codec else ''}{', witnesses' if self.witnesses else ''}"
            f"{', disks become read-only' if self.wears_disks else ''}, "
            f"keepalive {self.timers.keepalive_ms} deadtime {self.timers.deadtime_ms}, "
            f"loss up to {self.loss:.2f}, duplication {self.duplication:.2f}, delay {self.max_delay_ms} ms, "
            f"drift {max(map(abs, self.drift_ppm))} ppm, faults {names}"
        )

    def config(self, node_id: int) -> MessagingConfig:
        """Return the configuration that a node reads."""
        timers = self.timers
        tie_breaker = TieBreakerConfig()
        if self.mode is Mode.PING:
            tie_breaker = TieBreakerConfig(TieBreakerType.PING, ("target",))
        elif self.mode in (Mode.QDISK, Mode.ARBITER):  # as crm.config derives them
            kind = TieBreakerType.QDISK if self.mode is Mode.QDISK else TieBreakerType.ARBITER
            interval_ms = (timers.deadtime_ms - timers.keepalive_ms) // (TKO + 3)
            tie_breaker = TieBreakerConfig(kind, interval_ms=interval_ms, tko=TKO)
        ids = range(1, self.size + 1)
        return MessagingConfig(
            cluster="simulated",
            node_id=node_id,
            nodes=tuple(
                NodeConfig(n, f"n{n}", 1, tuple(Endpoint(f"10.0.{link}.{n}", 7000) for link in range(self.links)))
                for n in ids
            ),
            links=tuple(LinkConfig(link, LinkMode.UNICAST, 7000) for link in range(self.links)),
            timers=timers,
            quorum=QuorumConfig(
                expected_votes=self.size,
                two_node=self.mode is Mode.TWO_NODE,
                wait_for_all=self.waits_for_all,
                tie_breaker=tie_breaker,
                auto_tie_breaker="lowest" if self.mode is Mode.LOWEST else "",
                last_man_standing=self.mode is Mode.LAST_MAN,
                last_man_standing_window_ms=2 * timers.deadtime_ms,
                allow_downscale=self.mode is Mode.DOWNSCALE,
            ),
            key_file=Path("/nonexistent"),
            state_dir=Path("/nonexistent"),
            run_dir=Path("/nonexistent"),
        )


EVERYDAY_PATHS = 6
"""Number of nodes times links above which the part with many faults is shorter. So more clusters can be tried."""

_PACES = {
    200: ((200, 5, 3), (200, 5, 6), (200, 5, 9)),
    400: ((400, 5, 3), (400, 5, 6), (400, 5, 9)),
    1000: ((1000, 5, 9), (1000, 10, 15), (2000, 5, 30)),
}
"""Choices of timers: milliseconds between heartbeats, deadtime in heartbeats, and number of single faults."""

_MODES_OF_TWO = (
    *(Mode.MAJORITY, Mode.WAIT_FOR_ALL, Mode.LOWEST, Mode.PING, Mode.PING),
    *(Mode.TWO_NODE, Mode.TWO_NODE, Mode.QDISK, Mode.QDISK, Mode.ARBITER, Mode.ARBITER),
)
_MODES_EVEN = (
    *(Mode.MAJORITY, Mode.WAIT_FOR_ALL, Mode.LOWEST, Mode.PING, Mode.PING),
    *(Mode.LAST_MAN, Mode.DOWNSCALE, Mode.QDISK, Mode.QDISK, Mode.ARBITER, Mode.ARBITER),
)
_MODES_ODD = (Mode.MAJORITY, Mode.MAJORITY, Mode.WAIT_FOR_ALL, Mode.LAST_MAN, Mode.DOWNSCALE)


def draw(rng: random.Random) -> Swarm:
    """Draw the choices of one seed."""
    size = rng.choice([2, 2, 3, 3, 3, 4, 4, 5, 5, 6, 7])
    modes = _MODES_OF_TWO if size == 2 else _MODES_EVEN if size % 2 == 0 else _MODES_ODD
    paces = _PACES[rng.choice([200, 400, 1000])]
    mode, links, codec = rng.choice(modes), rng.choice([1, 1, 2, 3]), rng.random() < 0.15
    always = (Fault.BOOT, Fault.HEAL)
    optional = [fault for fault in Fault if fault not in always and rng.random() < 0.6]
    out_of_place = {fault for fault in _ONLY_WITH_CODEC if not codec}
    out_of_place |= set() if mode is Mode.PING else {Fault.PING}
    out_of_place |= set() if mode is Mode.QDISK else {Fault.QDISK}
    out_of_place |= set() if mode is Mode.ARBITER else {Fault.ARBITER}
    out_of_place |= {Fault.LINK} if links == 1 else set()
    faults = (*always, *(fault for fault in optional if fault not in out_of_place))
    drift = rng.choice([0, 100, 20_000])
    drawn = Swarm(
        size=size,
        mode=mode,
        timers=_timers(200, 5),
        faults=faults,
        weights=tuple(rng.randint(1, 4) + (2 if fault in always else 0) for fault in faults),
        drift_ppm=tuple(rng.randint(-drift, drift) for _ in range(size)),
        loss=rng.choice([0.0, 0.05, 0.3]),
        duplication=rng.choice([0.0, 0.2]),
        max_delay_ms=rng.choice([1, 3, 20, 100]),
        safety_ms=rng.choice([10_000, 20_000, 40_000]),
        fault_gap_ms=rng.choice([100, 600, 2500]),
        multicast_gap_ms=rng.choice([20, 100, 500]),
        core_only=rng.random() < 0.3,
        links=links,
        codec=codec,
        run_in_memory=rng.random() < 0.7,
    )
    keepalive, beats, troubles = rng.choice(paces)
    pace = keepalive // 200  # a slower cluster gets the same number of events in more time
    share = min(1.0, EVERYDAY_PATHS / (size * links))  # runs with many nodes and links are slow
    return replace(
        drawn,
        timers=_timers(keepalive, beats),
        safety_ms=int(pace * drawn.safety_ms * share),
        fault_gap_ms=pace * drawn.fault_gap_ms,
        multicast_gap_ms=pace * drawn.multicast_gap_ms,
        troubles=-(-troubles // 4) if codec else troubles,
        default_waiting=sum(drawn.weights) % 3 != 0,
    )


def _timers(keepalive_ms: int, beats: int) -> Timers:
    """Return timers with a deadtime of `beats` keepalives."""
    deadtime_ms = beats * keepalive_ms
    return Timers(
        keepalive_ms=keepalive_ms,
        warntime_ms=deadtime_ms // 2,
        deadtime_ms=deadtime_ms,
        initdead_ms=3 * deadtime_ms,
        vouch_ms=15 * keepalive_ms,
    )
