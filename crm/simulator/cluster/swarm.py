"""The random choices for a simulated cluster: nodes, quorum, configuration, faults, and the behaviour of agents,
switches and clients.
"""

import random
from collections.abc import Iterable
from dataclasses import dataclass, fields, replace
from enum import StrEnum

from crm.simulator import swarm as membership
from crm.simulator.cluster import editing, rare_options
from crm.simulator.cluster.agents import Temper
from crm.simulator.cluster.configuration import (
    Configuration,
    draw_bundle,
    draw_dynamic_lists,
    draw_guest,
    draw_reach,
    draw_remotes,
    draw_storage,
    draw_tickets,
    draw_topology,
    draw_watched,
)
from crm.simulator.cluster.configuration import draw as draw_configuration
from crm.simulator.cluster.dice import Dice
from crm.simulator.cluster.lasting import Damage
from crm.simulator.cluster.lasting import draw as draw_lasting
from crm.simulator.cluster.parts import Part, draw_later
from crm.simulator.cluster.parts import draw as draw_parts
from crm.simulator.cluster.power import Switches
from crm.simulator.swarm import Mode
from messaging.config import MessagingConfig, Timers, WatchdogConfig


class Fault(StrEnum):
    POWER = "power"  # a machine loses its power, and gets it back some time later
    BLINK = "blink"  # the same, but the power returns at once, so the machine is back before it is fenced
    CRM = "crm"  # SIGKILL of crm
    MESSAGING = "messaging"  # SIGKILL of messaging
    DC = "dc"  # the DC's machine loses its power, at whatever step it is
    DC_CRM = "dc-crm"  # SIGKILL of the DC's crm
    SPLIT = "split"
    ONE_WAY = "one-way"
    HEAL = "heal"
    PAUSE = "pause"  # the whole machine is suspended
    HANG = "hang"  # only crm is suspended
    WEATHER = "weather"  # loss, duplication, delay
    BREAK = "break"  # a connection breaks
    DIE = "die"  # a resource dies by itself
    SLOW_DISK = "slow-disk"
    FULL_DISK = "full-disk"
    LEAVE = "leave"  # a node is asked to shut down, and started again later
    POLICY = "policy"  # the policy worker is killed
    ISOLATE = "isolate"  # a machine with resources is cut off from all others, often while no fence device works
    DIVIDE = "divide"  # a split during which clients make changes on both sides, mostly on the smaller one
    DEAD_SWITCH = "dead-switch"  # no fence device works for a while
    AT_WORK = "at-work"  # SIGKILL of crm while an agent is at work, before or after its effect
    ORDERED = "ordered"  # the DC's crm or machine dies a moment after it has sent orders
    ENDED = "ended"  # another machine or its messaging dies when an operation ends, so the result may be lost
    FENCING = "fencing"  # the executing node, the DC or the device fails during a fencing
    TOLD = "told"  # all machines lose power just after a change was confirmed; the one that confirmed it is off longest


ALWAYS = (Fault.HEAL, Fault.DIE)
BUNDLES = 0.15
"""Share of clusters with a bundle, among those that can have one."""
AIMED = (Fault.ISOLATE, Fault.DIVIDE, Fault.AT_WORK, Fault.ORDERED, Fault.ENDED, Fault.TOLD, Fault.FENCING)
"""Faults that create a situation in which a broken rule of the cluster core would become visible."""


WITHOUT_FENCING = (
    *(Fault.HEAL, Fault.DIE, Fault.POWER, Fault.DC, Fault.SPLIT, Fault.ISOLATE, Fault.DIVIDE, Fault.LEAVE),
    *(Fault.WEATHER, Fault.BREAK, Fault.POLICY, Fault.DEAD_SWITCH),
)
"""Faults that may occur without fencing. A node that is cut off must stop its resources, so its crm must work."""


@dataclass(frozen=True, slots=True)
class Weighted(membership.Swarm):
    """Settings of messaging, with votes that can differ between nodes (1 by default). `watchdog_ms` 0: no watchdogs."""

    votes: tuple[int, ...] = ()
    watchdog_ms: int = 0

    def config(self, node_id: int) -> MessagingConfig:
        plain = membership.Swarm.config(self, node_id)
        if self.watchdog_ms:
            plain = replace(plain, watchdog=WatchdogConfig("simulated", self.watchdog_ms))
        if not self.votes:
            return plain
        nodes = tuple(replace(node, votes=count) for node, count in zip(plain.nodes, self.votes, strict=True))
        return replace(plain, nodes=nodes, quorum=replace(plain.quorum, expected_votes=sum(self.votes)))

    def votes_of(self, node_ids: Iterable[int]) -> int:
        return sum(self.votes[node_id - 1] if self.votes else 1 for node_id in node_ids)

    def is_majority(self, node_ids: Iterable[int]) -> bool:
        """Return whether these nodes have more than half of all votes."""
        return 2 * self.votes_of(node_ids) > self.votes_of(range(1, self.size + 1))


@dataclass(frozen=True, slots=True)
class ClusterSwarm:
    """The random choices of one run. Times are in virtual milliseconds. `client_gap_ms` 0: there are no clients."""

    wild: bool
    messaging: Weighted
    configuration: Configuration
    temper: Temper
    switches: Switches
    faults: tuple[Fault, ...]
    weights: tuple[int, ...]
    fencing: bool
    safety_ms: int
    fault_gap_ms: int
    client_gap_ms: int
    restart_ms: int
    decide_ms: int
    remotes: int = 0
    parts: tuple[Part, ...] = ()
    sound: bool = False
    """True if nothing but `parts` breaks. No machine may be fenced then."""
    lasting: Damage | None = None
    """A fault that stays when all others end."""
    edited: bool = False
    """True if an administrator edits the definitions of the resources."""
    half_dead: bool = False
    """True if the members probe their network and disk (`half_dead`)."""
    faultless: bool = False
    """True if nothing breaks at all. The rules of `faultless` hold then, too."""

    @property
    def size(self) -> int:
        return self.messaging.size

    def describe(self) -> str:
        timers = self.messaging.timers
        return (
            f"{'wild, ' if self.wild else ''}{'' if self.fencing else 'no fencing, '}{self.size} nodes, "
            f"votes {self.messaging.votes or 'equal'}, {self.messaging.mode}, deadtime {timers.deadtime_ms}, "
            f"watchdog {self.messaging.watchdog_ms or 'none'}; {self.remotes} remote; {self.configuration.describe()}; "
            f"lasting fault {self.lasting or 'none'}; "
            f"{'edited, ' if self.edited else ''}{'sound, ' if self.sound else ''}"
            f"broken parts {','.join(self.parts) or 'none'}; "
            f"faults {','.join(self.faults)} every {self.fault_gap_ms} ms, clients every {self.client_gap_ms} ms"
        )


def draw(dice: Dice) -> ClusterSwarm:
    """Draw the choices of one seed. Each aspect has its own random generator."""
    messaging = _messaging(dice)
    pace, mood = dice.of("pace"), dice.of("mood")
    # One of two nodes is no majority. So the cluster stops without either node, and only a wild seed allows that.
    wild = mood.random() < 0.2 or (messaging.size == 2 and messaging.mode is Mode.MAJORITY)
    fencing = wild or messaging.size == 2 or dice.of("fencing").random() < 0.85
    messaging = replace(messaging, watchdog_ms=_watchdog_ms(dice.of("watchdog"), messaging, fencing))
    chosen = dice.of("kinds of fault")
    faults = (*ALWAYS, *(fault for fault in Fault if fault not in ALWAYS and chosen.random() < 0.4))
    if not fencing:
        faults = (*(fault for fault in faults if fault in WITHOUT_FENCING), Fault.ISOLATE)
    configuration = _configuration(dice, messaging, fencing)
    remotes = _remotes(dice, configuration) if fencing and not messaging.watchdog_ms else 0
    alone = fencing and not (remotes or messaging.watchdog_ms or configuration.storage)
    if alone and dice.of("bundle").random() < BUNDLES:
        draw_bundle(configuration, dice.of("bundle"))
    broken = dice.of("which parts break")
    parts = draw_parts(broken, fencing)
    draw_dynamic_lists(configuration, broken) if Part.LIST in parts else None
    sound = bool(parts) and fencing and broken.random() < 0.25
    parts = (*parts, *draw_later(dice, sound)) if fencing else parts
    if not sound:
        rare_options.draw(configuration, dice.of("rare options"), fencing, remotes)
    return ClusterSwarm(
        parts=parts,
        sound=sound,
        edited=dice.of("edited").random() < editing.SHARE,
        lasting=None if sound else draw_lasting(dice, messaging.size, messaging.votes, configuration, fencing, remotes),
        wild=wild,
        messaging=messaging,
        configuration=configuration,
        remotes=remotes,
        fencing=fencing,
        temper=Temper() if sound else _temper(dice.of("temper"), fencing),
        switches=Switches() if sound else _switches(dice.of("switches")),
        faults=faults,
        weights=tuple(chosen.randint(1, 4) + (2 if fault in AIMED else 0) for fault in faults),
        # A remote machine that is cut off counts as lost after some ten seconds only.
        safety_ms=pace.choice([8_000, 12_000, 18_000]) + (12_000 if remotes or configuration.containers else 0),
        fault_gap_ms=pace.choice([300, 1000, 3000]) if wild else pace.choice([250, 500, 1000]),
        client_gap_ms=pace.choice([0, 200, 500, 500, 1500]),
        restart_ms=pace.choice([50, 300, 1000]),
        decide_ms=pace.choice([5, 30, 200]),
    )


def draw_faultless(dice: Dice) -> ClusterSwarm:
    """Draw the cluster of a seed with edits, and without any fault."""
    drawn = draw(dice)
    for name in rare_options.LIMITS:  # Healthy nodes and agents would exceed them.
        drawn.configuration.options.pop(name, None)
    return replace(
        drawn,
        faultless=True,
        sound=True,
        edited=True,
        parts=(),
        lasting=None,
        temper=Temper(),
        switches=Switches(),
        messaging=replace(drawn.messaging, loss=0.0),
        safety_ms=20_000,
        client_gap_ms=drawn.client_gap_ms and 1_500,
    )


def _remotes(dice: Dice, configuration: Configuration) -> int:
    """Draw the number of remote nodes. Some of them are guests."""
    rng, inside = dice.of("remotes"), dice.of("guests")
    count = rng.choice((1, 1, 2)) if rng.random() < 0.2 and not configuration.storage else 0
    names = [f"r{number}" for number in range(1, count + 1)]
    guests = [name for name in names if inside.random() < 0.35]
    if count:
        draw_remotes(configuration, rng, [name for name in names if name not in guests])
    for name in guests:
        draw_guest(configuration, inside, name)
    return count


def _watchdog_ms(rng: random.Random, messaging: Weighted, fencing: bool) -> int:
    """Draw the timeout of the watchdogs; 0: there are none.

    The cluster may rely on the watchdogs of lost nodes only if at most one side of a split has quorum. With two nodes,
    this is not certain.
    """
    watched = rng.random() < 0.2 and fencing and messaging.size > 2
    return rng.choice((500, 1_000)) if watched else 0


def _configuration(dice: Dice, messaging: Weighted, fencing: bool) -> Configuration:
    nodes = [f"n{i}" for i in range(1, messaging.size + 1)]
    made = draw_configuration(dice.of("configuration"), nodes, fencing)
    if messaging.watchdog_ms:
        draw_watched(made, dice.of("watched"))
    elif fencing:
        draw_storage(made, dice.of("storage"), nodes)
    draw_tickets(made, dice.of("tickets"), fencing)
    policy = dice.of("no quorum").choice(("stop", "stop", "freeze", "suicide", "ignore", "demote"))
    made.options["no-quorum-policy"] = policy if fencing else "stop"
    if fencing:
        draw_topology(made, dice.of("topology"), nodes)
        draw_reach(made, dice.of("reach"), nodes)
    return made


def _messaging(dice: Dice) -> Weighted:
    rng = dice.of("membership")
    size = rng.choice([2, 2, 3, 3, 3, 3, 4, 5])
    modes = (
        [Mode.MAJORITY, Mode.MAJORITY, Mode.WAIT_FOR_ALL]
        if size > 2
        else [Mode.TWO_NODE, Mode.TWO_NODE, Mode.TWO_NODE, Mode.MAJORITY]
    )
    drawn = membership.draw(dice.of("messaging's own"))
    weighing = dice.of("votes")
    votes = tuple(weighing.choice((1, 1, 2, 3)) for _ in range(size)) if weighing.random() < 0.25 and size > 2 else ()
    return replace(
        Weighted(**{each.name: getattr(drawn, each.name) for each in fields(drawn)}),
        votes=votes,
        size=size,
        mode=rng.choice(modes),
        timers=Timers(keepalive_ms=200, warntime_ms=500, deadtime_ms=1000, initdead_ms=2000, vouch_ms=2000),
        drift_ppm=tuple(rng.randint(-100, 100) for _ in range(size)),
        max_delay_ms=rng.choice([1, 3, 20]),
        loss=rng.choice([0.0, 0.0, 0.05, 0.2]),
        duplication=rng.choice([0.0, 0.1]),
        links=1,
        codec=False,
    )


def _temper(rng: random.Random, fencing: bool) -> Temper:
    bad = rng.random() < 0.6
    drawn = Temper(
        start_fails=rng.choice([0.0, 0.05, 0.2]) if bad else 0.0,
        stop_fails=rng.choice([0.0, 0.02, 0.1]) if bad else 0.0,
        monitor_lies=rng.choice([0.0, 0.01, 0.05]) if bad else 0.0,
        promote_fails=rng.choice([0.0, 0.1]) if bad else 0.0,
        slow=rng.choice([0.0, 0.1, 0.5, 0.5]),
        hangs=rng.choice([0.0, 0.0, 0.02]) if bad else 0.0,
        start_lies=rng.choice([0.0, 0.0, 0.05]) if bad else 0.0,
    )
    # Without fencing, each stop must succeed quickly.
    return drawn if fencing else replace(drawn, stop_fails=0.0, slow=0.0, hangs=0.0)


def _switches(rng: random.Random) -> Switches:
    return Switches(
        fails=rng.choice([0.0, 0.2, 0.5]),
        mute=rng.choice([0.0, 0.2]),
        slow=rng.choice([0.0, 0.3]),
        late=rng.choice([0.0, 0.0, 0.3]),
    )
