"""The watchdogs of simulated machines. Each resets its machine if messaging has not fed it in time, whatever else
happens there.

Theory of operation. The device counts by itself, also while the machine is suspended and after messaging was killed.
Only a clean end stops it. Messaging's own core (`messaging.watchdog.core`) decides whether to feed it, as often as in
the daemon. The daemon's code also computes when the others may assume that a lost node was reset.
"""

from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from crm.simulator.clock import local_time
from crm.simulator.cluster.box import Box
from messaging.watchdog.core import Commit, Effect, Feed, Say, WatchdogCore, presumed_ms

if TYPE_CHECKING:
    from crm.simulator.cluster.world import ClusterWorld

BOOT_MS: Final = (500, 9_000)
"""A machine's time from its reset until its daemons start."""


@dataclass(slots=True)
class Dog:
    """A watchdog device. `due_ms`: the time at which it resets the machine; None while it is closed.

    `mark` is the daemon's file in RUN_DIR. `opened`: the present daemon has the device open.
    """

    due_ms: int | None = None
    mark: str | None = None
    core: WatchdogCore | None = None
    opened: bool = False


class Watchdogs:
    """The watchdogs of all machines. There are none if the messaging configuration has none."""

    def __init__(self, world: ClusterWorld) -> None:
        self.resets = 0
        self._world = world
        config = world.swarm.config(1)
        self._rules = config.watchdog
        self._presumed_ms = presumed_ms(config)
        self._dogs = {node_id: Dog() for node_id in world.machines}

    @property
    def exist(self) -> bool:
        return bool(self._rules.device)

    # --- the daemon's part

    def begin(self, box: Box) -> None:
        """Open the device after messaging has started, unless it counts for an earlier daemon of a committed node."""
        if not self.exist:
            return
        dog = self._dogs[box.node_id]
        dog.core = WatchdogCore(self._rules, dog.mark is not None, dog.mark or "")
        dog.opened = False
        if not dog.core.committed:
            self._feed(box, dog)
        self._look(box, self._world.machines[box.node_id].life)

    def _look(self, box: Box, life: int) -> None:
        world, dog = self._world, self._dogs[box.node_id]
        machine = world.machines[box.node_id]
        if machine.life != life or machine.core is None or dog.core is None:
            return
        if world.now < machine.paused_until:
            world.clock.at(machine.paused_until, self._look, box, life)
            return
        now_ms = local_time(world.now, machine.offset_ms, machine.drift_ppm)
        self._perform(box, dog, dog.core.look(machine.core.health(now_ms), now_ms))
        machine.core.announce_watchdog(dog.core.watched and self._presumed_ms > 0)
        world.clock.after(dog.core.interval_ms, self._look, box, life)

    def leave(self, box: Box) -> None:
        """Close the device if that is permitted, because messaging has ended cleanly."""
        dog, machine = self._dogs[box.node_id], self._world.machines[box.node_id]
        if dog.core is None or machine.core is None:
            return
        health = machine.core.health(local_time(self._world.now, machine.offset_ms, machine.drift_ppm))
        if dog.core.may_stop(health, goodbye=True, relied_on=self._presumed_ms > 0):
            self._dogs[box.node_id] = Dog()

    def answer(self, box: Box) -> dict[str, Any]:
        """Return messaging's answer to `watchdog`."""
        core = self._world.machines[box.node_id].core
        if not self._rules.device or core is None:
            return {"own": {}, "peers": {}}
        peers = {name: self._presumed_ms if watched else 0 for name, watched in core.watched().items()}
        return {"own": {"open": True, "presumed_ms": self._presumed_ms}, "peers": peers}

    def starve(self, box: Box, reason: str) -> bool:
        """Let the watchdog reset a machine that is fenced. Return whether it has one that works."""
        dog = self._dogs[box.node_id]
        if dog.core is None:
            return False
        self._perform(box, dog, dog.core.order(reason))
        return True

    def _perform(self, box: Box, dog: Dog, effects: list[Effect]) -> None:
        for effect in effects:
            match effect:
                case Feed():
                    self._feed(box, dog)
                case Commit(committed, ordered):
                    dog.mark = ordered if committed else None
                case Say(text):
                    self._world.note(f"{box.name}   {text}")

    # --- the device's part

    def release(self, box: Box) -> None:
        """Feed the device a last time, as the kernel does when a daemon dies that has it open."""
        dog = self._dogs[box.node_id]
        if dog.opened:
            self._feed(box, dog)
            dog.opened = False

    def _feed(self, box: Box, dog: Dog) -> None:
        dog.opened = True
        dog.due_ms = self._world.now + self._rules.timeout_ms
        self._world.clock.at(dog.due_ms, partial(self._due, box, dog, dog.due_ms))

    def _due(self, box: Box, dog: Dog, due_ms: int) -> None:
        """Reset a machine whose watchdog was not fed in time."""
        world = self._world
        if self._dogs[box.node_id] is not dog or dog.due_ms != due_ms or not box.powered:
            return
        self.resets += 1
        world.note(f"{box.name} is reset by its watchdog")
        world.cut_power(box.node_id)
        world.clock.after(world.dice.of("watchdogs").randint(*BOOT_MS), world.power_on, box.node_id)

    def power_fails(self, box: Box) -> None:
        """Stop the watchdog together with its machine; RUN_DIR is gone, too."""
        self._dogs[box.node_id] = Dog()
