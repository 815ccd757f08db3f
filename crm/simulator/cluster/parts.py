"""Faults of parts that Vigil only uses, and operators whose commands come at a bad moment.

Theory of operation. `crm.simulator.cluster.storm` breaks machines, networks and daemons. This module breaks the file of
an agent, the program that an agent starts, a mount, the process of an agent, or the list of a fence device. Or systemd
restarts the unit, the supervisor dies with both daemons, or the kernel makes a disk read-only. Each part is repaired
after a while.

One broken part must not affect the others. A *sound* seed tests that: nothing else breaks, and no machine may be
fenced. The unit of a machine is not restarted there while one of its agents or their programs is missing. Otherwise a
node would leave with a resource that nobody can stop, and fencing it would be right. For the same reason, messaging
never has to start on a read-only disk there: it could not record its new incarnation.

An operator waits until something is in progress (`Moment`), and then gives any command. Or the operator works on a node
in maintenance: its resources continue while its daemons are stopped, and other nodes get commands meanwhile.
"""

import random
from dataclasses import dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING, Final

from agents.types import ExecStatus, OcfCode, OperationResult, Standard
from crm.simulator.cluster.moment import Moment

if TYPE_CHECKING:
    from agents.types import Operation
    from crm.simulator.cluster.box import Box
    from crm.simulator.cluster.clients import Clients
    from crm.simulator.cluster.dice import Dice
    from crm.simulator.cluster.world import ClusterWorld


class Part(StrEnum):
    """A part that can break or be disturbed."""

    AGENT = "agent"  # the file of an agent disappears from a machine
    PROGRAM = "program"  # the program that an agent uses disappears; running services continue
    MOUNT = "mount"  # a mount disappears: the resource that needs it dies, and cannot start
    CHILD = "child"  # the process of an agent is killed
    UNIT = "unit"  # systemd restarts the node's unit
    LIST = "list"  # a fence device lists nothing, invalid text, or outdated names
    COMMAND = "command"  # an operator gives a command while an operation is in progress
    DISK = "disk"  # the kernel makes the disk of a machine read-only after an error
    SUPERVISOR = "supervisor"  # vigild dies, and systemd kills and restarts everything that it had started
    WORK = "work"  # an operator stops the daemons of a node in maintenance for a while
    HASTE = "haste"  # the same, and another operator refreshes all resources just before the daemons stop


class Listing(StrEnum):
    """The answer of a fence device to a request for its list of plugs."""

    GOOD = "good"
    EMPTY = "empty"
    MALFORMED = "malformed"
    OUTDATED = "outdated"


AGENT_TYPES: Final = ("Dummy", "Moving", "Stateful", "fence_sim")
LATER_PARTS: Final = {
    Part.DISK: "remounted disks",
    Part.SUPERVISOR: "supervisors",
    Part.WORK: "maintenance",
    Part.HASTE: "haste",
}
"""Parts that were added later, and the names of their dice. Old seeds give the same runs without these parts."""
LATER_SHARE: Final = 0.05
"""Share of clusters with fencing in which each of them can break."""
NOT_FOUND: Final = 127
"""Exit code of a shell, which an agent passes on."""
GAP_MS: Final = (500, 4_000)
ABSENT_MS: Final = (300, 6_000)
WORK_MS: Final = 1_000
"""Time from the beginning of a node's maintenance to the stop of its daemons."""
HASTE_MS: Final = 150
"""How long before this stop a refresh comes at most. The node is being probed then."""
WITHOUT_FENCING: Final = (Part.COMMAND,)
"""Parts that may break without fencing. Every stop must then succeed, so nothing that a stop needs may break."""


@dataclass(slots=True)
class Missing:
    """Things that a machine lacks now: agents, programs of agents, and mounts of resources."""

    agents: set[str] = field(default_factory=set)
    programs: set[str] = field(default_factory=set)
    mounts: set[str] = field(default_factory=set)
    files: set[str] = field(default_factory=set)
    """Resources without their settings. As with VirtualDomain, a stop succeeds and a probe finds nothing."""
    answers: set[str] = field(default_factory=set)
    """Resources whose agent hangs."""

    @property
    def stops_nothing(self) -> bool:
        """Whether there are resources that this machine cannot stop."""
        return bool(self.agents or self.programs)

    def refusal(self, operation: Operation) -> OperationResult | None:
        """Return the result of an operation for which something is missing; None if nothing is missing."""
        name = operation.agent.type
        if name in self.agents:
            return OperationResult(OcfCode.NOT_INSTALLED, ExecStatus.NOT_INSTALLED, f"{name} is not installed")
        if operation.resource in self.files:
            is_probe = operation.action == "monitor" and not operation.interval_ms
            if operation.action == "stop" or is_probe:
                return OperationResult(OcfCode.NOT_RUNNING if is_probe else OcfCode.OK)
            return OperationResult(OcfCode.NOT_INSTALLED, exit_reason="its configuration file is missing")
        begins = operation.action in ("start", "promote", "migrate_from")
        if name in self.programs and operation.agent.standard != Standard.STONITH:
            if begins:
                return OperationResult(OcfCode.NOT_INSTALLED, exit_reason="the program is missing")
            if operation.action == "stop":
                return OperationResult(NOT_FOUND, exit_reason="sh: 1: the program: not found")
        if begins and operation.resource in self.mounts:
            return OperationResult(OcfCode.UNKNOWN_ERROR, exit_reason="no such file or directory")
        return None


def draw(chosen: random.Random, fencing: bool) -> tuple[Part, ...]:
    """Return the parts that may break under a seed, without `LATER_PARTS`. Half of the seeds have none."""
    if chosen.random() < 0.5:
        return ()
    first = (part for part in Part if part not in LATER_PARTS)
    return tuple(part for part in first if chosen.random() < 0.4 and (fencing or part in WITHOUT_FENCING))


def draw_later(dice: Dice, sound: bool) -> tuple[Part, ...]:
    """Return which of `LATER_PARTS` may break under a seed with fencing."""
    chosen = tuple(part for part, name in LATER_PARTS.items() if dice.of(name).random() < LATER_SHARE)
    # If maintenance ends while the node is away, its resources may still run there, so fencing it is right.
    return tuple(part for part in chosen if not (sound and part in (Part.WORK, Part.HASTE)))


class Parts:
    """Breaks and repairs the parts of a run, and lets operators give commands at bad moments."""

    def __init__(self, world: ClusterWorld, clients: Clients) -> None:
        self.faults = 0
        self._world = world
        self._clients = clients
        self._rng = world.dice.of("broken parts")
        self._parts = world.cluster_swarm.parts
        self._sound = world.cluster_swarm.sound
        self._raging = False
        self._commands = 0
        if Part.COMMAND in self._parts:
            world.moments.append(self._on_moment)

    def begin(self) -> None:
        self._raging = bool(self._parts)
        self._next()

    def end(self) -> None:
        """Repair everything that is broken."""
        self._raging = False
        self._commands = 0
        self._world.power.listing = Listing.GOOD
        for box in self._world.places:
            box.missing = Missing()
        for box in self._world.boxes.values():
            self._world.set_disk_read_only(box, False)

    def _next(self) -> None:
        if self._raging:
            self._world.clock.after(self._rng.randint(*GAP_MS), self._next)
            self.faults += 1
            self._break(self._rng.choice(self._parts), self._rng.choice(self._world.places))

    def _break(self, part: Part, box: Box) -> None:
        world, rng = self._world, self._rng
        match part:
            case Part.AGENT | Part.PROGRAM if self._sound and _leaves(box):
                pass
            case Part.UNIT | Part.SUPERVISOR if self._sound and self._others_would_end_themselves(box):
                pass
            case Part.DISK | Part.SUPERVISOR if self._sound and self._would_stay_down(part, box):
                pass
            case Part.AGENT:
                self._remove(box, box.missing.agents, rng.choice(AGENT_TYPES), "agent")
            case Part.PROGRAM:
                self._remove(box, box.missing.programs, rng.choice(AGENT_TYPES), "program of")
            case Part.MOUNT if box.running:
                name = rng.choice(sorted(box.running))
                if world.remotes.guest_in(name) is None:
                    del box.running[name]
                    self._remove(box, box.missing.mounts, name, "mount of")
            case Part.CHILD if box.jobs:
                self._kill(box)
            case Part.UNIT if box.node_id in world.boxes and not (self._sound and box.missing.stops_nothing):
                world.restart_unit(box)
            case Part.LIST:
                world.power.listing = rng.choice(list(Listing))
                world.note(f"fence devices list what is {world.power.listing}")
            case Part.COMMAND:
                self._commands += 1
            case Part.DISK if box.node_id in world.boxes:
                world.set_disk_read_only(box, True)
                world.clock.after(rng.randint(*ABSENT_MS), world.set_disk_read_only, box, False)
            case Part.SUPERVISOR if box.node_id in world.boxes:
                world.kill_crm(box.node_id)
                world.kill_messaging(box.node_id)
            case Part.WORK if box.node_id in world.boxes:
                self._work_on(box)
            case Part.HASTE if box.node_id in world.boxes:
                self._work_on(box, rng.randint(0, HASTE_MS))
            case _:
                pass

    def _would_stay_down(self, part: Part, box: Box) -> bool:
        """Return whether this fault would leave a member with a read-only disk and without messaging."""
        if box.node_id not in self._world.boxes:
            return False
        return box.read_only_disk if part is Part.SUPERVISOR else box.node_id not in self._world.up()

    def _others_would_end_themselves(self, box: Box) -> bool:
        """Return whether the other members would lose quorum without this one, with `no-quorum-policy=suicide`."""
        world = self._world
        if world.configuration.options.get("no-quorum-policy") != "suicide":
            return False
        staying = (each for each in world.boxes.values() if each is not box and each.crm_up and not _leaves(each))
        return not world.cluster_swarm.messaging.is_majority(frozenset(each.node_id for each in staying))

    def _work_on(self, box: Box, early_ms: int = 0) -> None:
        """Put a node into maintenance, stop its daemons for a while, refresh the resources, and end maintenance.

        `early_ms`: refresh the resources this long before the daemons stop.
        """
        world, rng, clients = self._world, self._rng, self._clients
        busy = [each for each in world.boxes.values() if set(each.running) & set(world.configuration.primitives)]
        box = rng.choice(busy) if busy else box
        other = rng.choice([each for each in world.boxes.values() if each is not box])
        clients.set_maintenance(other, box, "true")
        away_ms = rng.randint(*ABSENT_MS)
        refreshed_ms = WORK_MS - early_ms if early_ms else WORK_MS + rng.randint(0, away_ms)
        world.clock.after(WORK_MS, world.restart_unit, box, away_ms)
        world.clock.after(refreshed_ms, clients.cleanup, other)
        world.clock.after(refreshed_ms + rng.randint(0, away_ms), clients.set_maintenance, other, box, "false")

    def _remove(self, box: Box, missing: set[str], what: str, kind: str) -> None:
        """Take something away from a machine for a while."""
        self._world.note(f"{box.name} lacks the {kind} {what}")
        missing.add(what)
        self._world.clock.after(self._rng.randint(*ABSENT_MS), missing.discard, what)

    def _kill(self, box: Box) -> None:
        """End the process of an agent, before or after its effect."""
        # The runner repeats a stop that was killed. If that fails, too, fencing is right.
        jobs = [job for job in box.jobs if not (self._sound and job.operation.action == "stop")]
        if not jobs:
            return
        job = self._rng.choice(jobs)
        self._world.note(f"{box.name}     {job.operation.action} {job.operation.resource} is killed")
        job.alive = False
        box.jobs.remove(job)
        if not job.future.done():
            reason = f"{job.operation.action} was ended by signal 9"
            job.future.set_result(OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR, reason))

    def _on_moment(self, moment: Moment, box: Box) -> None:
        if self._commands and self._rng.random() < 0.3:
            self._commands -= 1
            self._world.clock.after(self._rng.choice((0, 1, 5, 50)), self._clients.command, box)


def _leaves(box: Box) -> bool:
    """Return whether a machine is about to leave the cluster."""
    return box.node is not None and box.node.controller.shutting_down
