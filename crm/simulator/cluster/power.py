"""The power switches: fence devices that really cut a machine's power. Some do it late, some do not report it, and some
fail.
"""

from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final

from agents.types import ExecStatus, OcfCode, OperationResult
from crm.simulator.cluster.agents import NEVER_MS, STORAGE
from crm.simulator.cluster.box import Box, Job
from crm.simulator.cluster.moment import Moment
from crm.simulator.cluster.parts import Listing

if TYPE_CHECKING:
    from crm.simulator.cluster.world import ClusterWorld

BOOT_MS: Final = (300, 4_000)
"""A rebooted machine's time until its daemons start."""
LATE_MS: Final = 4_000


@dataclass(slots=True)
class Switches:
    """The probabilities of a power switch's faults.

    `fails`: it does nothing and reports the failure. `mute`: it cuts the power, but reports a failure. `slow`: it needs
    more time. `late`: the share of reported failures after which it still cuts the power later.
    """

    fails: float = 0.0
    mute: float = 0.0
    slow: float = 0.0
    late: float = 0.0
    slow_ms: int = 6_000


class Power:
    """The power switches of a run: fence devices that may work late, lie or fail."""

    def __init__(self, world: ClusterWorld) -> None:
        self.switches = Switches()
        self.cuts = 0
        self.listing = Listing.GOOD
        self.dead_until = 0
        """Time until which all fence devices do nothing and report a failure."""
        self.dead_boards: dict[str, int] = {}
        """Machines that do not come on, with the time after which an agent gives up waiting for that."""
        self.world = world
        self.rng = world.dice.of("power")

    def begin(self, box: Box, job: Job) -> None:
        """Start a fence agent on a machine."""
        world, rng, action = self.world, self.rng, job.operation.action
        if (job.operation.resource, box.name) in world.configuration.barred and world.watch.promises:
            world.fail(f"{box.name} uses {job.operation.resource}, which it has no way to")
        target = world.box_named(job.operation.parameters.get("port") or job.operation.parameters.get("nodename", ""))
        if job.operation.agent.type == STORAGE and target is not None:
            self._ask_storage(box, job, target)
            return
        if action == "list":
            world.clock.after(rng.randint(1, 30), partial(self.end, box, job, None, OcfCode.OK, self._listed()))
            return
        if action == "status" and target is not None:
            world.clock.after(rng.randint(1, 30), partial(self._tell, box, job, target))
            return
        if action not in ("off", "reboot", "on"):
            world.clock.after(rng.randint(1, 30), partial(self.end, box, job, None, OcfCode.OK))
            return
        switches = self.switches
        took_ms = rng.randint(1, switches.slow_ms if rng.random() < switches.slow else 300)
        cut_ms = rng.randint(0, took_ms)
        dead = world.now < self.dead_until
        if target is None or dead or (switches.fails and rng.random() < switches.fails):
            world.clock.after(took_ms, partial(self.end, box, job, target, OcfCode.UNKNOWN_ERROR))
            if target is not None and not dead and switches.late and rng.random() < switches.late:
                world.clock.after(took_ms + rng.randint(1, LATE_MS), partial(self._cut_late, target))
            return
        world.moment(Moment.SHOOTS, box)
        mute = bool(switches.mute) and rng.random() < switches.mute
        world.clock.after(cut_ms, partial(self._act, box, job, target))
        limit_ms = job.operation.timeout_ms or NEVER_MS
        if action != "off" and target.name in self.dead_boards:
            took_ms, mute = took_ms + self.dead_boards[target.name], True
        if took_ms >= limit_ms:
            world.clock.after(limit_ms, partial(self.end, box, job, target, OcfCode.UNKNOWN_ERROR))
        else:
            rc = OcfCode.UNKNOWN_ERROR if mute else OcfCode.OK
            world.clock.after(took_ms, partial(self.end, box, job, target, rc))

    def _ask_storage(self, box: Box, job: Job, target: Box) -> None:
        """Start an agent that switches storage. Its action is complete when it reports success. Otherwise nothing has
        happened.
        """
        world, rng, action = self.world, self.rng, job.operation.action
        if action not in ("on", "off"):
            rc = OcfCode.OK if action != "status" or target.storage else OcfCode(2)
            world.clock.after(rng.randint(1, 30), partial(self.end, box, job, None, rc))
            return
        took_ms = rng.randint(1, self.switches.slow_ms if rng.random() < self.switches.slow else 300)
        if world.now < self.dead_until or rng.random() < self.switches.fails:
            world.clock.after(took_ms, partial(self.end, box, job, target, OcfCode.UNKNOWN_ERROR))
            return
        if action == "off":
            world.moment(Moment.SHOOTS, box)
        world.clock.after(took_ms, partial(self._switch_storage, box, job, target))

    def _switch_storage(self, box: Box, job: Job, target: Box) -> None:
        """Switch the storage of a machine. Without storage its resources end."""
        if not job.alive:
            return
        target.storage = job.operation.action == "on"
        if not target.storage:
            self.cuts += 1
            self.world.note(f"{target.name} loses its storage with {' '.join(sorted(target.running)) or 'nothing'}")
            target.running.clear()
            target.guests.clear()
            target.cut_by = box.node_id
            target.cut_in = self.world.machines[target.node_id].incarnation
            self.world.moment(Moment.SHOT, box)
        self.end(box, job, target, OcfCode.OK)

    def _cut_late(self, target: Box) -> None:
        """Cut a machine off late, because the switch still had the order in its queue.

        It may hit any later incarnation of the machine, which comes back afterwards.
        """
        if self.switches.late:
            self.world.note(f"a switch cuts {target.name} off long after it had given up")
            self.world.cut_power(target.node_id)
            self.world.clock.after(self.rng.randint(*BOOT_MS), partial(self.world.power_on, target.node_id))

    def _act(self, box: Box, job: Job, target: Box) -> None:
        if not job.alive:
            return
        world, action = self.world, job.operation.action
        if action != "on":
            self.cuts += 1
            world.note(f"{box.name}     {action} of {target.name}: its power is cut")
            world.cut_power(target.node_id)
            world.moment(Moment.SHOT, box)
        if action != "off" and target.name not in self.dead_boards:
            world.clock.after(self.rng.randint(*BOOT_MS), partial(world.power_on, target.node_id))

    def _tell(self, box: Box, job: Job, target: Box) -> None:
        """End an agent with the state of a plug as its exit code: 0 on, 2 off."""
        self.end(box, job, None, OcfCode.OK if target.powered else OcfCode(2))

    def _listed(self) -> str:
        """Return what a device prints for `list`."""
        names = [box.name for box in self.world.places]
        match self.listing:
            case Listing.EMPTY:
                return ""
            case Listing.MALFORMED:
                return "Unable to connect/login to fencing device\n,,\n\x00"
            case Listing.OUTDATED:
                return "\n".join(["old1", "old2", *names[1:]])
            case _:
                return "\n".join(names)

    def end(self, box: Box, job: Job, target: Box | None, rc: OcfCode, output: str = "") -> None:
        if not job.alive:
            return
        job.alive = False
        box.jobs.remove(job)
        if target is not None:
            self.world.note(f"{box.name}     {job.operation.action} of {target.name}: {rc.name}")
            if rc is OcfCode.OK and job.operation.action != "on":
                self.world.watch.fencing_confirmed(target)
                self.world.moment(Moment.CONFIRMED, box)
        if not job.future.done():
            job.future.set_result(OperationResult(rc, ExecStatus.DONE, stdout=output))
