"""Machines that keep their heartbeats, but lose their network, their disk, or the ability to start a process.

Theory of operation. The scope `half-dead` has a service with `leave-unfit-node`, and one without. Each seed has one
fault in a calm cluster, for which these rules must hold:

- The service leaves a lasting fault of its own node in time. Only a node that cannot stop it is fenced.
- Nothing starts, stops or is fenced for a fault that is short, or that a spare or all nodes have, nor for a busy disk.
- A flapping fault moves the service once at most.
- The other service stays, unless its node is fenced.

Then several faults come and go together, beside crashes. Only the checkers of all scopes judge that.
"""

import random
from collections.abc import Callable, Sequence
from dataclasses import fields, replace
from typing import Final

from crm.cib.records.node_faults import OPTION
from crm.simulator.clock import Violation
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.dice import Dice
from crm.simulator.cluster.probes import Hardware
from crm.simulator.cluster.swarm import ClusterSwarm, draw_faultless
from crm.simulator.swarm import Mode
lazy from crm.simulator.cluster.world import ClusterWorld

TRIES: Final = 1000
APPLICATION: Final = "shop-app"
LEAVING, STAYING = "group", "plain"
"""The clients of the simulator tell the kind of a resource by its first letter."""
LIMITS_MS: Final = {"unplugged": 10_000, "without_gateway": 10_000, "disk_fails": 30_000, "disk_hangs": 90_000}
"""The time in which the service runs elsewhere, by the field of `Hardware`."""
SHORT_MS: Final = {"unplugged": 2_500, "without_gateway": 2_500, "disk_fails": 4_000, "disk_hangs": 30_000}
"""A fault that ends within this time has no effect."""
APART_MS: Final = 1_500
"""The nodes notice the beginning and the end of a common fault so far apart at most."""
WARM_MS: Final = 5_000
STEP_MS: Final = 250
_OPERATIONS: Final = (
    '<operations><op id="{0}-monitor" name="monitor" interval="5s" timeout="30s"/>'
    '<op id="{0}-stop" name="stop" interval="0" timeout="120s"/></operations>'
)


def draw(seed: int) -> ClusterSwarm:
    """Return the first cluster of a seed whose members can fence each other with a device, and go on without one."""
    drawn = (draw_faultless(Dice(seed * TRIES + number)) for number in range(TRIES))
    plain = next(
        each
        for each in drawn
        if each.fencing
        and each.messaging.mode is (Mode.TWO_NODE if each.size == 2 else Mode.MAJORITY)
        and not (each.size == 1 or each.messaging.watchdog_ms or each.messaging.votes)
    )
    made = configuration(random.Random(f"half dead {seed}"), [f"n{each}" for each in range(1, plain.size + 1)])
    return replace(
        plain,
        configuration=made,
        half_dead=True,
        faultless=False,
        sound=False,
        remotes=0,
        edited=False,
        client_gap_ms=0,
        decide_ms=5,
    )


def _pairs(tag: str, owner: str, values: dict[str, str]) -> str:
    pairs = "".join(f'<nvpair id="{owner}-{name}" name="{name}" value="{value}"/>' for name, value in values.items())
    return f'<{tag} id="{owner}-{tag}">{pairs}</{tag}>'


def _primitive(name: str, agent: str, **parameters: str) -> str:
    inside = _pairs("instance_attributes", name, parameters) + _OPERATIONS.format(name)
    return f'<primitive id="{name}" class="ocf" provider="sim" type="{agent}">{inside}</primitive>'


def configuration(rng: random.Random, nodes: Sequence[str]) -> Configuration:
    """Return a group that leaves an unfit node, and an address that does not. The group may prefer a node."""
    meta = _pairs("meta_attributes", LEAVING, {OPTION: "true", "failure-timeout": "60s"})
    members = _primitive("shop-ip", "IPaddr", ip="192.0.2.1") + _primitive(APPLICATION, "Store", datadir="/srv/shop")
    hosts = _pairs("instance_attributes", "fence0", {"pcmk_host_list": " ".join(nodes)})
    made = Configuration(
        options={"stonith-enabled": "true", "fencing-budget": "0"},
        defaults={"resource-stickiness": "1"},
        resources=[
            f'<primitive id="fence0" class="stonith" type="fence_sim">{hosts}</primitive>',
            f'<group id="{LEAVING}">{meta}{members}</group>',
            _primitive(STAYING, "IPaddr", ip="192.0.2.2"),
        ],
        tops=[LEAVING, STAYING],
        primitives=["shop-ip", APPLICATION, STAYING],
    )
    if score := rng.choice(("", "100", "INFINITY")):
        made.constraints.append(f'<rsc_location id="home" rsc="{LEAVING}" node="{rng.choice(nodes)}" score="{score}"/>')
    return made


class HalfDeath:
    """The faults of one run. `settle` returns when the cluster has nothing left to do."""

    def __init__(self, world: ClusterWorld, settle: Callable[[], object]) -> None:
        self.faults = 0
        self.world, self._settle = world, settle
        self._rng = world.dice.of("half dead")

    def strike(self) -> None:
        self._settle()
        self.world.run_for(WARM_MS + self._rng.randint(0, 10_000))
        stories = (self.lasting, self.lasting, self.short, self.on_a_spare, self.on_all, self.flapping, self.busy)
        self._rng.choice(stories)(self._rng.choice(list(LIMITS_MS)))
        self.rough()
        self.repair()

    # --- faults with a promise

    def lasting(self, fault: str) -> None:
        world, home, staying, cuts = self.world, self.place(APPLICATION), self.place(STAYING), self.world.power.cuts
        assert home is not None
        self.set(home, fault, True, agents_hang=fault == "disk_hangs" and self._rng.random() < 0.5)
        until_ms = world.now + LIMITS_MS[fault]
        while self.place(APPLICATION) in (None, home):
            if world.now > until_ms:
                raise Violation(f"the service has not left {home.name} within {LIMITS_MS[fault]} ms of {fault}")
            world.run_for(STEP_MS)
            if world.power.cuts > cuts:  # It can boot before the service has started elsewhere, and then gets it again.
                self.set(home, fault, False)
                if self.place(APPLICATION):
                    break
        if world.power.cuts - cuts != (fault == "disk_hangs"):
            raise Violation(f"{world.power.cuts - cuts} machines were fenced for {fault}")
        if fault == "disk_hangs":
            return  # The node boots without its fault, so a preference may bring the service back.
        if self.place(STAYING) is not staying:
            raise Violation(f"a service without {OPTION} has moved")
        self._moves_at_most(0, lambda: world.run_for(20_000), f"after it had left {fault}")

    def short(self, fault: str) -> None:
        home = self.place(APPLICATION)
        assert home is not None
        self._moves_at_most(0, lambda: self._for_a_while([home], fault, SHORT_MS[fault]), f"for a short {fault}")

    def on_a_spare(self, fault: str) -> None:
        spare = self._rng.choice([box for box in self.world.boxes.values() if box is not self.place(APPLICATION)])
        self._moves_at_most(0, lambda: self._for_a_while([spare], fault, LIMITS_MS[fault]), f"for {fault} of a spare")

    def on_all(self, fault: str) -> None:
        boxes = self._rng.sample(list(self.world.boxes.values()), len(self.world.boxes))
        self._moves_at_most(0, lambda: self._for_a_while(boxes, fault, LIMITS_MS[fault]), f"for {fault} of all nodes")

    def busy(self, _: str) -> None:
        home = self.place(APPLICATION)
        assert home is not None
        self._moves_at_most(0, lambda: self._for_a_while([home], "disk_is_busy", 90_000), "for a busy disk")

    def flapping(self, fault: str) -> None:
        home, fault = self.place(APPLICATION), "unplugged" if fault == "disk_hangs" else fault
        assert home is not None

        def flap() -> None:
            for _ in range(4):
                self._for_a_while(
                    [home], fault, self._rng.randint(1_000, LIMITS_MS[fault]), self._rng.randint(1, 15_000)
                )

        self._moves_at_most(1, flap, f"for a flapping {fault}")

    def _for_a_while(self, boxes: Sequence[Box], fault: str, lasts_ms: int, after_ms: int = 15_000) -> None:
        for value, rest_ms in ((True, lasts_ms), (False, after_ms)):
            for box in self._rng.sample(list(boxes), len(boxes)):
                self.world.run_for(self._rng.randint(0, APART_MS // len(boxes) if len(boxes) > 1 else 0))
                self.set(box, fault, value)
            self.world.run_for(rest_ms)

    def _moves_at_most(self, most: int, happen: Callable[[], None], when: str) -> None:
        world = self.world
        cuts, stops = world.power.cuts, sum(box.stops[APPLICATION] for box in world.boxes.values())
        happen()
        if world.power.cuts > cuts:
            raise Violation(f"a machine was fenced {when}")
        if (stops := sum(box.stops[APPLICATION] for box in world.boxes.values()) - stops) > most:
            raise Violation(f"the service was stopped {stops} times {when}")

    # --- faults without one

    def rough(self) -> None:
        world, rng = self.world, self._rng
        for _ in range(8):
            box = rng.choice(list(world.boxes.values()))
            if rng.random() < 0.2:
                rng.choice((world.kill_crm, world.cut_power))(box.node_id)
            elif not box.powered:
                world.power_on(box.node_id)
            else:
                fault = rng.choice([each.name for each in fields(Hardware)])
                self.set(box, fault, not getattr(box.hardware, fault), agents_hang=fault == "disk_hangs")
            world.run_for(rng.randint(100, 15_000))

    def repair(self) -> None:
        for box in self.world.boxes.values():
            for each in fields(Hardware):
                self.set(box, each.name, False)

    def set(self, box: Box, fault: str, value: bool, *, agents_hang: bool = False) -> None:
        """Begin or end a fault. `agents_hang`: the agent of the application waits for the disk, too."""
        if getattr(box.hardware, fault) != value:
            self.faults += value
            self.world.note(f"{box.name}: {fault} {'begins' if value else 'ends'}")
        setattr(box.hardware, fault, value)
        if fault == "disk_hangs":
            box.missing.answers = {APPLICATION} if value and agents_hang else set()

    def place(self, name: str) -> Box | None:
        return next((box for box in self.world.boxes.values() if name in box.running), None)
