"""Machines with messaging and crm in virtual time: their power, their agents, and the effects of faults.

The messaging part is the world of the membership scope (`crm.simulator.world`), with its nodes, clock and network. Each
machine also has a crm process on a `VirtualLoop`, which uses messaging's own client. A supervisor restarts killed
processes.
"""

import asyncio
import contextlib
from collections.abc import Callable, Collection, Iterable
from functools import partial
from pathlib import Path
from typing import Any

from lxml import etree

from agents.common.ipc.errors import ApiError
from crm.core.controller.messages import Changes
from crm.daemon.base import clock as daemon_clock
from crm.policy.model import Primitive
from crm.policy.state import unpack
from crm.simulator.checkers import Checkers
from crm.simulator.clock import Violation, local_time
from crm.simulator.cluster.box import Box, Write
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.crm import live
from crm.simulator.cluster.dice import Dice
from crm.simulator.cluster.faultless import FaultlessWatch
from crm.simulator.cluster.link import Link
from crm.simulator.cluster.loop import Process, VirtualLoop
from crm.simulator.cluster.moment import Moment
from crm.simulator.cluster.power import Power
from crm.simulator.cluster.probes import Setup
from crm.simulator.cluster.remotes import RemoteBox, Remotes
from crm.simulator.cluster.swarm import ClusterSwarm
from crm.simulator.cluster.watch import Watch
from crm.simulator.cluster.watchdogs import Watchdogs
from crm.simulator.machine import Machine, Session
from crm.simulator.world import World
from messaging.daemon import queries
from messaging.effects import (
    CrmAttached,
    CrmDetached,
    CrmMulticast,
    CrmSend,
    CrmVouched,
    DropCrm,
    Effect,
    Event,
    Finished,
)
from messaging.types import ConfirmedOff, MessagingEvent, View
from messaging.wire import ipc
from messaging.wire.ipc import Kind

EPOCH_S = 1_700_000_000
SUPERVISOR_MS = 100
"""Maximum time from the start of a machine to the start of its daemons."""
RETRY_MS = 1_000
"""Pause between the attempts to start a crm that is broken."""


class Wire(Checkers):
    """Passes messaging's events to the crm, over the simulated socket. The rules for messaging itself are checked in
    another scope.
    """

    boxes: dict[int, Box]

    def stream_payload(self, machine: Machine, payload: bytes) -> None:
        pass

    def installed(self, machine: Machine, view: View, now: int) -> None:
        self.views += 1
        self.quorate_views += view.quorate

    def told(self, machine: Machine, session: Session, event: MessagingEvent) -> None:
        if isinstance(event, View):
            session.view = event
        link = self.boxes[machine.node_id].link
        if link is not None and link.open and not _has_new_connection(machine):
            link.tell(event)


def _has_new_connection(machine: Machine) -> bool:
    """Return whether a connection of a crm waits for a daemon that is paused. The daemon knows only the earlier one."""
    return any(isinstance(each, CrmAttached) for each in machine.inbox)


class ClusterWorld(World):
    """A cluster in virtual time. `failure` is the first violation of a rule."""

    def __init__(self, swarm: ClusterSwarm, dice: Dice, folder: Path, trace: bool = False) -> None:
        super().__init__(swarm.messaging, dice.of("messaging"), trace)
        self.dice = dice
        self.cluster_swarm = swarm
        self.configuration: Configuration = swarm.configuration
        self.temper = swarm.temper
        self.failure = ""
        self.folder = folder
        self.boxes = {n: Box(n, folder / f"n{n}") for n in self.machines}
        self.loop = VirtualLoop(self.clock, self._execute, self._escaped)  # type: ignore[abstract]
        self.power = Power(self)
        self.power.switches = swarm.switches
        self.watchdogs = Watchdogs(self)
        self.watch = (FaultlessWatch if swarm.faultless else Watch)(self, self.fail)
        self.processes: list[Process] = []
        self.remotes = Remotes(self, swarm.remotes)
        self.moments: list[Callable[[Moment, Box], None]] = []
        wire = Wire(self.swarm, self.machines)
        wire.boxes = self.boxes
        self.checkers = wire
        self.network.admitted, wire.frames = wire.admitted, self.network.sent

    def wall_s(self) -> float:
        return EPOCH_S + self.clock.now / 1000

    def fail(self, text: str) -> None:
        if not self.failure:
            self.failure = text
            self.note(f"FAILED: {text}")

    def run_for(self, ms: int) -> None:
        """Let time pass. Raise Violation if a checker has failed."""
        end = self.clock.now + ms
        while self.clock.now < end:
            self.clock.run_until(min(end, self.clock.now + 50))
            if self.failure:
                raise Violation(self.failure)

    @property
    def places(self) -> list[Box]:
        """Return all machines on which something may run."""
        return [*self.boxes.values(), *self.remotes.boxes.values()]

    def moment(self, moment: Moment, box: Box) -> None:
        """Tell all listeners that this moment has come at a machine. Some faults wait for such a moment."""
        for listener in self.moments if box.node_id in self.boxes else ():
            listener(moment, box)

    def dc(self, preferred: Iterable[Box] = ()) -> Box | None:
        """Return a machine whose crm considers itself the DC. After a split, `preferred` chooses among several."""
        for box in (*preferred, *self.boxes.values()):
            if box.crm_up and box.node is not None and box.node.controller.coordinator is not None:
                return box
        return None

    def box_named(self, name: str) -> Box | None:
        return next((box for box in self.places if box.name == name), None)

    # --- power

    def power_on(self, node_id: int) -> None:
        if node_id in self.remotes.boxes:
            self.remotes.power_on(node_id)
            return
        box = self.boxes[node_id]
        if box.powered or box.burnt_out:
            return
        self.note(f"{box.name} power on")
        self.set_disk_read_only(box, False)  # the boot checks the file system
        box.setup = Setup()
        box.power_on()
        self.clock.after(self.dice.of("boot").randint(1, SUPERVISOR_MS), partial(self._start_messaging, box, box.boots))
        self.clock.after(self.dice.of("boot").randint(1, SUPERVISOR_MS), partial(self._start_crm, box, box.boots))

    def cut_power(self, node_id: int) -> None:
        if node_id in self.remotes.boxes:
            self.remotes.cut_power(node_id)
            return
        box = self.boxes[node_id]
        if not box.powered:
            return
        if box.running:
            self.note(f"{box.name} loses power with {' '.join(sorted(box.running))}")
        box.power_off(self.dice.of("tear"))
        self.watchdogs.power_fails(box)
        box.link = None
        self.crash(node_id)
        self.remotes.follow()

    # --- daemons

    def _start_messaging(self, box: Box, boot: int) -> None:
        if not box.powered or box.boots != boot or box.left or self.machines[box.node_id].core is not None:
            return
        self.boot(box.node_id)
        if self.machines[box.node_id].core is None:
            self.clock.after(self.cluster_swarm.restart_ms, partial(self._start_messaging, box, boot))
        else:
            self.watchdogs.begin(box)

    def _start_crm(self, box: Box, boot: int) -> None:
        if not box.powered or box.boots != boot or box.left or box.crm_up:
            return
        if box.without_crm:
            self.clock.after(RETRY_MS, partial(self._start_crm, box, boot))
            return
        process = Process(f"crm of {box.name}")
        self.processes.append(process)
        box.process = process
        self.note(f"{box.name} crm starts")
        self.loop.start(process, partial(live, self, box, len(self.processes)))

    def start_again(self, node_id: int) -> None:
        """Start the daemons of a machine that has left."""
        box = self.boxes[node_id]
        if box.burnt_out:
            return
        box.left = False
        self._start_messaging(box, box.boots)
        self._start_crm(box, box.boots)

    def set_disk_read_only(self, box: Box, read_only: bool) -> None:
        """Let the disk of a machine refuse all writes of messaging and crm, or repair it."""
        box.read_only_disk = read_only
        self.set_read_only(box.node_id, read_only)

    def restart_unit(self, box: Box, away_ms: int = SUPERVISOR_MS) -> None:
        """Restart a node's vigild like `systemctl restart vigild`: the node leaves the cluster, and then returns.

        `away_ms`: the least time from the request to its return.
        """
        if box.node is None or not box.crm_up:
            return
        node, boot = box.node, box.boots
        self.note(f"systemd restarts the unit of {box.name}")

        async def stop() -> None:
            node.on_stop_signal()

        assert box.process is not None
        self.loop.start(box.process, stop)
        self.clock.after(away_ms, partial(self._start_when_left, box, boot))

    def _start_when_left(self, box: Box, boot: int) -> None:
        if not box.powered or box.boots != boot:
            return
        if box.left and self.machines[box.node_id].core is None:
            self.start_again(box.node_id)
        else:
            self.clock.after(SUPERVISOR_MS, partial(self._start_when_left, box, boot))

    def life_of(self, box: Box) -> int:
        """Return the number of the crm process that runs here."""
        return self.processes.index(box.process) + 1 if box.process is not None else 0

    def kill_crm(self, node_id: int) -> None:
        box = self.boxes[node_id]
        if not box.crm_up:
            return
        self.note(f"{box.name} crm is killed")
        box.kill_crm(self.dice.of("tear"))
        if box.link is not None:
            box.link.close()
        delay_ms = self.dice.of("boot").randint(1, self.cluster_swarm.restart_ms)
        self.clock.after(delay_ms, partial(self._start_crm, box, box.boots))

    def kill_messaging(self, node_id: int) -> None:
        box = self.boxes[node_id]
        if self.machines[node_id].core is None:
            return
        self.kill(node_id)
        self.watchdogs.release(box)
        delay_ms = self.dice.of("boot").randint(1, self.cluster_swarm.restart_ms)
        if self.cluster_swarm.sound:  # A node is rightly fenced after deadtime, and reset after its watchdog's timeout.
            delay_ms = min(delay_ms, self.swarm.timers.deadtime_ms - 2 * self.swarm.timers.keepalive_ms)
            delay_ms = min(delay_ms, self.cluster_swarm.messaging.watchdog_ms // 2 or delay_ms)
        self.clock.after(delay_ms, partial(self._start_messaging, box, box.boots))

    def stand_still(self, node_id: int, how_long_ms: int) -> None:
        """Suspend a whole machine, like a virtual one."""
        self.pause(node_id, how_long_ms)
        self.hang(node_id, how_long_ms)

    def hang(self, node_id: int, how_long_ms: int) -> None:
        """Suspend only the crm of a machine."""
        process = self.boxes[node_id].process
        if process is None or not process.alive or process.stopped:
            return
        self.note(f"n{node_id} crm stands still for {how_long_ms} ms")
        process.stopped = True
        self.clock.after(how_long_ms, partial(self.loop.go_on, process))

    def crm_left(self, box: Box, process: Process) -> None:
        """End messaging, as the supervisor does when crm has ended with 0."""
        if box.node is None or box.node.group.released:
            self._check_release(box)
            self.watch.gone(box)
        elif box.link is not None:
            self.crm_hung_up(box.link)
        box.left_running = frozenset(box.running)
        self.note(f"{box.name} has left the cluster")
        process.kill()
        box.node = None
        box.left = True
        self.leave(box.node_id)

    def note_release(self, dc: Box, leaving: Collection[str | None]) -> None:
        """Note what the leaving nodes may leave running, according to the DC that sends the order to leave."""
        for box in self.boxes.values():
            if dc.node is not None and box.name in leaving:
                box.let_go = (box.let_go or set()) | _left_alone(box, dc.node.cib.document)

    def _check_release(self, box: Box) -> None:
        """Check a node that the cluster has let go."""
        if box.running and box.node is not None:
            # A node that leaves does not stop unmanaged resources, as with Pacemaker. They continue to run. If it
            # returns and leaves again before it has joined, only these may run.
            joined = box.node.controller.has_joined
            document = box.node.cib.document
            may_run = (box.let_go or set()) | (_left_alone(box, document) if joined else box.left_running)
            if managed := set(box.running) - may_run:
                self.fail(f"{box.name} has left while it runs {', '.join(sorted(managed))}")
        if box.link is not None and box.link.open:
            self.fail(f"the crm of {box.name} has ended without a goodbye, so a watchdog would reset the node")

    def _gone(self, node_id: int, text: str, at_once: bool) -> None:
        super()._gone(node_id, text, at_once)
        box = self.boxes[node_id]
        link, box.link = box.link, None
        if link is not None:
            link.hang_up()

    # --- the socket between the two

    def attached(self, box: Box) -> None:
        self.give(box.node_id, CrmAttached())

    def from_crm(self, link: Link, kind: Kind, body: bytes) -> None:
        node_id = next((n for n, box in self.boxes.items() if box.link is link), 0)
        if not node_id:
            return
        box = self.boxes[node_id]
        if box.let_go is not None and not _is_leaving(box):
            box.let_go = None
        match kind:
            case Kind.VOUCH:
                self.give(node_id, CrmVouched())
            case Kind.MULTICAST:
                message = ipc.read_multicast(body)
                self.multicasts += 1
                self.give(node_id, CrmMulticast(message.token, message.view_id, message.payload))
            case Kind.SEND:
                self.give(node_id, CrmSend(*ipc.read_send(body)))
            case Kind.QUERY:
                self._answer(node_id, link, ipc.read_json(body))
            case Kind.LEAVE:
                self.boxes[node_id].link = None
                self.give(node_id, CrmDetached(True))
                link.hang_up()
            case _:
                raise NotImplementedError(kind)

    def _answer(self, node_id: int, link: Link, question: dict[str, Any]) -> None:
        """Answer a question to messaging."""
        core, box = self.machines[node_id].core, self.boxes[node_id]
        reply: dict[str, Any] = {"id": question.get("id", 0)}
        match question.get("name"):
            case "watchdog":
                reply["result"] = self.watchdogs.answer(box)
            case "watchdog.starve" if self.watchdogs.starve(box, str(question.get("parameters", {}).get("reason", ""))):
                reply["result"] = {}
            case "status" if core is not None:
                reply["result"] = queries.status(core)
            case "quorum" if core is not None:
                reply["result"] = queries.quorum(core)
            case "node.off" if core is not None:
                self.give(node_id, ConfirmedOff.read(question["parameters"]))
                reply["result"] = {}
            case "links" if core is not None:
                machine = self.machines[node_id]
                now_ms = local_time(self.now, machine.offset_ms, machine.drift_ppm)
                reply["result"] = {"peers": queries.peers(core, now_ms)}
            case name:
                reply["error"] = f"{name} is not simulated"
        link.answer(reply)

    def crm_hung_up(self, link: Link) -> None:
        for node_id, box in self.boxes.items():
            if box.link is link:
                box.link = None
                self.give(node_id, CrmDetached(False))
        link.hang_up()

    def _admit(self, machine: Machine, event: Event) -> bool:
        if isinstance(event, CrmMulticast | CrmSend):
            return machine.session is not None
        return super()._admit(machine, event)

    def _vouch(self, machine: Machine, session: Session) -> None:
        """Do nothing: crm vouches by itself here."""

    def _perform(self, machine: Machine, effect: Effect) -> None:
        if isinstance(effect, Finished):
            self.watchdogs.leave(self.boxes[machine.node_id])
        super()._perform(machine, effect)
        if isinstance(effect, DropCrm) and not _has_new_connection(machine):
            box = self.boxes[machine.node_id]
            link, box.link = box.link, None
            self.note(f"{box.name} messaging drops crm: {effect.reason}")
            if link is not None:
                link.drop(effect.reason)

    # --- what crm's loop asks of the machine

    def _execute(self, process: Process | None, work: Callable[[], Any], future: asyncio.Future[Any]) -> None:
        box = next((box for box in self.places if box.process is process), None)
        if box is None:
            return
        write = Write(process, work, future)
        box.writes.append(write)
        rng = self.dice.of(f"disk of {box.name}")
        delay_ms = rng.choice([0, 1, 4]) + rng.randint(0, box.slow_disk_ms)
        self.clock.after(delay_ms, partial(self._disk_done, box, write))

    def _disk_done(self, box: Box, write: Write) -> None:
        if write not in box.writes:
            return
        box.writes.remove(write)
        if write.future.done():
            return
        if box.full_disk or box.stays_full or box.read_only_disk:
            full, read_only = (28, "No space left on device"), (30, "Read-only file system")
            write.future.set_exception(OSError(*(read_only if box.read_only_disk else full)))
            return
        try:
            result = write.work()
        except OSError as error:
            write.future.set_exception(error)
        else:
            write.future.set_result(result)

    def _escaped(self, process: Process | None, message: str, error: object) -> None:
        if process is not None and not process.alive:
            return
        if isinstance(error, OSError):
            return
        name = process.name if process is not None else "the world"
        self.fail(f"{name}: {message}: {type(error).__name__}: {error}")

    # --- for the checkers and the agents

    def on_event(self, box: Box, record: dict[str, Any]) -> None:
        if self._trace:
            hidden = ("seq", "event", "time_ms", "mono_ms", "node", "cause")
            fields = " ".join(f"{key}={value}" for key, value in record.items() if key not in hidden)
            self.note(f"{box.name}   {record['event']} {fields}")
        self.watch.event(box, record)

    def set_promotion_score(self, box: Box, name: str, score: str) -> None:
        """Set a promotion score as an agent does, by crm_attribute."""
        attribute = f"master-{name.partition(':')[0]}"
        if isinstance(box, RemoteBox):
            self.remotes.set_attribute(box, attribute, score)
            return
        node, process = box.node, box.process
        if node is None or process is None or not process.alive:
            return

        async def call() -> None:
            word = node.controller.attributes.wish(str(box.node_id), box.name, attribute, score)
            reason = f"{attribute} of {box.name} was set"
            with contextlib.suppress(ApiError):
                await node.controlling.promise(Changes(reason=reason, words=(word,)))

        self.loop.start(process, call)


def _is_leaving(box: Box) -> bool:
    """Return whether a node shuts down. The request may be that of its former crm."""
    controller = box.node.controller if box.node is not None else None
    return controller is not None and (controller.shutting_down or "shutdown" in controller.own_attributes())


def _left_alone(box: Box, document: etree._Element) -> set[str]:
    """Return the resources that a node may leave running, because the cluster does not manage them there.

    In maintenance, these are all that run, even if their history was deleted a moment ago.
    """
    state = unpack(document, daemon_clock.epoch_s())
    if state.options.maintenance_mode or any(each.maintenance for each in state.nodes if each.name == box.name):
        return set(box.running)
    leaves = [each for each in state.all_resources if isinstance(each, Primitive)]
    unmanaged = (leaf for leaf in leaves if not leaf.managed and box.name in {each.name for each in leaf.active_nodes})
    # An instance runs under the name in its history, such as `c:0` if its clone is or was unique.
    return {name for leaf in unmanaged for name in (leaf.config_id, leaf.history_name or leaf.id)}
