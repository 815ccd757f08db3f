"""A fault that lasts after all others have ended, such as a machine that has burnt out.

Theory of operation. If every fault ends, the return of a machine can hide that the others never recover from its loss.
So some seeds have one fault that begins near the end of the storm and stays. The members that it does not affect must
settle. Only then is the fault repaired, and the whole cluster must settle again.
"""

from collections.abc import Container, Iterable, Sequence
from enum import StrEnum
from typing import TYPE_CHECKING, Final

from crm.core.controller import membership
from crm.simulator.clock import Violation
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.configuration import Configuration

if TYPE_CHECKING:
    from crm.simulator.cluster.clients import Clients
    from crm.simulator.cluster.dice import Dice
    from crm.simulator.cluster.world import ClusterWorld

SHARE: Final = 0.35
"""Share of clusters with a lasting fault."""
BEGINS_MS: Final = 4_000
"""The fault begins within this time before the end of the storm."""


class Damage(StrEnum):
    BURNT = "burnt"  # a member cannot be switched on
    REMOTE = "burnt-remote"  # a remote machine cannot be switched on
    UNPLUGGED = "unplugged"  # a member reaches no other member, also after it was fenced
    DEAF = "deaf"  # a member sends, but receives nothing
    APART = "apart"  # two members do not reach each other, but both reach all others
    NO_CRM = "no-crm"  # messaging runs on a member, but its crm never starts, as after a broken upgrade
    FULL = "full"  # the disk of a member stays full


def draw(
    dice: Dice, size: int, votes: Sequence[int], configuration: Configuration, fencing: bool, remotes: int
) -> Damage | None:
    """Return the lasting fault of a seed, or None. `votes` is empty if all members have one vote."""
    rng = dice.of("lasting fault")
    if rng.random() >= SHARE:
        return None
    kinds = [Damage.BURNT] * 3
    # If both sides of a split may fence, they may take turns at it for as long as the fault lasts.
    one_side = size > 2 and configuration.options["no-quorum-policy"] != "ignore"
    kinds += [Damage.UNPLUGGED, Damage.DEAF, Damage.APART] if one_side else []
    # The others may lose their quorum by fencing this node. If they are fenced for that, all begin again.
    one_is_needed = size == 2 or any(2 * each >= sum(votes) for each in votes)
    all_end = one_is_needed and configuration.options["no-quorum-policy"] == "suicide"
    kinds += [Damage.NO_CRM, Damage.FULL] if fencing and not all_end else []
    kinds += [Damage.REMOTE] * 3 if remotes > len(configuration.guests) else []
    return rng.choice(kinds)


class Lasting:
    """The lasting fault of a run. `victims` are the machines that it affects at present."""

    def __init__(self, world: ClusterWorld, clients: Clients) -> None:
        self.victims: list[Box] = []
        self._world = world
        self._clients = clients
        self._damage = world.cluster_swarm.lasting

    @property
    def survivors(self) -> list[Box]:
        """Return the members that have to settle."""
        return [box for box in self._world.boxes.values() if box not in self.victims]

    @property
    def is_remote(self) -> bool:
        """Whether a remote machine is burnt out at present."""
        return bool(self.victims) and self._damage is Damage.REMOTE

    def waiting_services(self, actions: Iterable[tuple[str, str | None, str]]) -> str:
        """Return the actions of a plan that would run on a burnt-out machine, as text. Empty if there are none."""
        doomed = [key for key, node, task in actions if node == self.victims[0].name and task != "stonith"]
        return f"planned on {self.victims[0].name}: {', '.join(doomed[:8])}" if doomed else ""

    def begin(self) -> None:
        """Schedule the fault, at the beginning of the storm."""
        world = self._world
        if self._damage is not None:
            world.clock.after(
                world.cluster_swarm.safety_ms - world.dice.of("lasts").randint(1, BEGINS_MS), self._strike
            )

    def _strike(self) -> None:
        world, rng = self._world, self._world.dice.of("lasts")
        guests = world.configuration.guests.values()
        remotes = [box for box in world.remotes.boxes.values() if box.name not in guests]
        among: list[Box] = [*(remotes if self._damage is Damage.REMOTE else world.boxes.values())]
        self.victims = rng.sample(among, 2 if self._damage is Damage.APART else 1)
        world.note(f"lasting fault: {self._damage} {' '.join(box.name for box in self.victims)}")
        box, cut = self.victims[0], world.network.links[0].cut
        others = [each.node_id for each in (self.victims[1:] or self.survivors)]
        match self._damage:
            case Damage.BURNT | Damage.REMOTE:
                box.burnt_out = True
                world.cut_power(box.node_id)
            case Damage.NO_CRM:
                box.without_crm = True
                world.kill_crm(box.node_id)
            case Damage.FULL:
                box.stays_full = True
            case _:
                cut.update((other, box.node_id) for other in others)
                cut.update((box.node_id, other) for other in others if self._damage is not Damage.DEAF)

    def restart_after_duel(self) -> None:
        """Restart a member that has cut a victim off from the storage, and was cut off by it at the same time.

        Only the victim knows of that. So the services of the member fail until an administrator sees why.
        """
        for box in self.survivors:
            rivals = (each for each in self.victims if (each.cut_by, box.cut_by) == (box.node_id, each.node_id))
            if box.powered and not box.storage and any(not each.storage for each in rivals):
                box.cut_by = 0
                self._world.cut_power(box.node_id)

    def confirm_unreachable(self) -> None:
        """Switch a member off by hand if the DC has no way to fence it. Confirm that for a lost member."""
        world = self._world
        dc = next((box for box in world.boxes.values() if _leads_quorum(box)), None) or world.dc(self.survivors)
        if dc is None or dc.node is None or (view := dc.node.controller.view) is None:
            return
        if self.is_remote and _tries_for_ever(world.configuration):
            world.watch.fencing_confirmed(self.victims[0])
            self._clients.confirm_off(dc, self.victims[0].name)
        barred = {name for _, name in world.configuration.barred}
        no_device = all(world.boxes[member].name in barred for member in view.group)
        able = [member for member in view.group if world.boxes[member].name not in barred]
        doomed = not view.quorate and world.configuration.options["no-quorum-policy"] == "suicide"
        coordinator = dc.node.controller.coordinator
        if doomed and barred and len(able) <= 1 and coordinator is not None and coordinator.memory.fencing_failures:
            for member in view.group:  # A node does not use a device on itself, and no other one can.
                world.cut_power(member)
            return
        # A node that has left cleanly needs fencing, too, if it has left resources running in maintenance.
        failed = () if coordinator is None else coordinator.memory.fencing_failures
        for remote in (each for each in world.remotes.boxes.values() if no_device and each.name in failed):
            world.cut_power(remote.node_id)
            world.watch.fencing_confirmed(remote)
            self._clients.confirm_off(dc, remote.name)
        for box in self._lost(dc, failed):
            unwatched = world.swarm.config(1).watchdog.device and not world.watchdogs.answer(dc)["peers"].get(box.name)
            if no_device or unwatched:
                box.burnt_out = True
                world.cut_power(box.node_id)
                world.watch.fencing_confirmed(box)
                world.clock.after(3 * world.swarm.timers.deadtime_ms, self._clients.confirm_off, dc, box.name)

    def _lost(self, dc: Box, unfenced: Container[str] = ()) -> list[Box]:
        """Return the members outside the group of this DC that it has not recorded as off, or that are `unfenced`."""
        assert dc.node is not None and dc.node.controller.view is not None
        group, document = dc.node.controller.view.group, dc.node.cib.document
        absent = [box for box in self.victims if box.node_id in self._world.boxes and box.node_id not in group]
        return [box for box in absent if box.name in unfenced or not membership.is_off(document, box.name)]

    def repair(self) -> None:
        """End the fault. Raise Violation if a cluster with quorum has settled without fencing a lost member."""
        world = self._world
        dc = next((box for box in world.boxes.values() if _leads_quorum(box)), None)
        if dc is not None and world.cluster_swarm.fencing and (lost := self._lost(dc)):
            raise Violation(f"liveness: settled, but not fenced: {', '.join(box.name for box in lost)}")
        world.note("--- liveness: the lasting fault is repaired")
        world.network.heal()
        for box in self.victims:
            box.burnt_out = box.without_crm = box.stays_full = False
        self.victims = []


def _tries_for_ever(configuration: Configuration) -> bool:
    """Return whether the attempts to connect to a remote machine may never end. It is not fenced before that."""
    return configuration.options.get("start-failure-is-fatal") == "false"


def _leads_quorum(box: Box) -> bool:
    controller = box.node.controller if box.crm_up and box.node is not None else None
    return controller is not None and controller.coordinator is not None and controller.coordinator.view.quorate
