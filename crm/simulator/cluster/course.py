"""The course of one run. The cluster starts and gets its configuration. Then faults and clients disturb it (safety).
Then all faults end, and it has to settle (liveness). One fault may last longer (`lasting`).

At the end of liveness, these conditions must hold: there is one quorate view with all crms, and one DC with nothing
left to do. The CIBs are equal in memory and on disk. Every promise was kept, and every order has a report. The
executors' data match the resources that really run. The policy engine, asked once more, has nothing to do.

After a successful plan, there may be a further one. The reason: the nodes of clone instances affect their numbers, and
these numbers affect where other resources run. Pacemaker makes the same decision at its next recheck. In this case the
simulator triggers the recheck at once, and the cluster must then be idle.
"""

import asyncio
import logging
import tempfile
import traceback
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from lxml import etree

from crm.cib import xml
from crm.cib.history import is_pending
from crm.cib.records.live_migrations import SOURCE
from crm.cib.replication.replica import configuration_bytes
from crm.cib.replication.store import CibStore
from crm.core.controller import status
from crm.core.controller.transitions.graph import ActionKind, parse
from crm.daemon.base import clock as daemon_clock
from crm.daemon.node.assembly import Node
from crm.daemon.scheduler.documents import Documents
from crm.daemon.scheduler.requests import PANIC
from crm.daemon.scheduler.worker import OK, decide
from crm.policy.schedule import schedule
from crm.policy.simulate import execute
from crm.policy.state import unpack
from crm.simulator.clock import Violation
from crm.simulator.cluster import half_dead, meddling, tie_breaker
from crm.simulator.cluster.agents import Temper
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.clients import Clients
from crm.simulator.cluster.combined_faults import CombinedFaults
from crm.simulator.cluster.crm import awaited_operations
from crm.simulator.cluster.dice import Dice
from crm.simulator.cluster.editing import Editor
from crm.simulator.cluster.lasting import Lasting
from crm.simulator.cluster.parts import Parts
from crm.simulator.cluster.power import Switches
from crm.simulator.cluster.statements import sequence
from crm.simulator.cluster.storm import Storm
from crm.simulator.cluster.swarm import ClusterSwarm, draw, draw_faultless
from crm.simulator.cluster.watch import Counts, Promise
from crm.simulator.cluster.world import ClusterWorld
from crm.simulator.swarm import Mode

START_MS: Final = 60_000
"""Time limit for the start of the cluster, and again for its first configuration."""
LIVENESS_MS: Final = 240_000
"""Time limit for the cluster to settle after the faults.

It is more than twice the longest timeout or failure-timeout of the configurations.
"""
CALM_MS: Final = 4_500
"""Time without changes after which the cluster counts as settled. Monitors run at least once in this time."""
HELP_MS: Final = 60_000
"""Time after which a simulated administrator helps a cluster that may not settle by itself."""
CONFIRM_MS: Final = 15_000
"""Time after which the administrator confirms that a machine is off, if the cluster has no way to fence it."""
AFTERMATH_MS: Final = 3_200
"""Time after the faults in which suspended processes continue, and hanging agents are ended."""
STEP_MS: Final = 200
MOVING: Final = ("stop", "start", "demote", "promote", "migrate_to", "migrate_from", "monitor", "cancel", "notify")
"""Tasks of a plan that only moves resources or their promoted role. Only for such a plan may the DC need a recheck."""

LEAVING: Final = ("stop", "demote")
"""Tasks with which a move begins."""


@dataclass(slots=True)
class Outcome:
    """The result of one seed. `failure` is empty if no checker failed."""

    seed: int
    swarm: ClusterSwarm
    failure: str = ""
    virtual_ms: int = 0
    settled_after_ms: int = 0
    faults: int = 0
    calls: int = 0
    cuts: int = 0
    counts: Counts = field(default_factory=Counts)
    refused: list[str] = field(default_factory=list)
    """Orders that an interlock refused. They are no failure, because nothing ran twice, but a decision was wrong."""
    log: list[str] = field(default_factory=list)


def run(
    seed: int,
    trace: bool = False,
    faultless: bool = False,
    statements: bool = False,
    meddled: bool = False,
    tied: bool = False,
    unfit: bool = False,
    combined: bool = False,
) -> Outcome:
    """Run all phases of one seed. A Violation or any other error becomes the failure of the outcome.

    `statements`: afterwards, check plans, rehearsals and verdicts in the settled cluster. `meddled`: a person
    disturbs the cluster instead of faults (`meddling`). `tied`: two nodes with a ping node (`tie_breaker`).
    `unfit`: machines lose their network or their disk, but not their heartbeats (`half_dead`).
    `combined`: several of those faults meet an administrator's changes (`combined_faults`).
    """
    dice = Dice(seed)
    drawing = meddling.draw if meddled else draw_faultless if faultless else draw
    swarm = tie_breaker.draw(seed) if tied else half_dead.draw(seed) if unfit or combined else drawing(dice)
    outcome = Outcome(seed, swarm)
    place = "/dev/shm" if Path("/dev/shm").is_dir() else None
    silenced = logging.root.manager.disable
    logging.disable(logging.CRITICAL)
    with tempfile.TemporaryDirectory(prefix="vigil-sim-", dir=place) as folder:
        world = ClusterWorld(swarm, dice, Path(folder), trace)
        course = Course(world)
        wall = daemon_clock.wall
        daemon_clock.wall = world.wall_s
        asyncio._set_running_loop(world.loop)
        try:
            course.bring_up()
            strike = course.combined.strike if combined else course.half_death.strike if unfit else course.safety
            course.meddle() if meddled else strike()
            outcome.settled_after_ms = course.liveness()
            cuts = world.power.cuts
            if statements:
                sequence.check(world)
                world.power.cuts = cuts  # The totals count the fencing that random faults have caused.
        except Violation as violation:
            outcome.failure = world.failure or str(violation)
        except Exception as error:
            where = traceback.extract_tb(error.__traceback__)[-1]
            text = f"{type(error).__name__}: {error} ({where.filename.rpartition('/')[2]}:{where.lineno})"
            outcome.failure = world.failure or text
        finally:
            world.loop.end(world.processes)
            asyncio._set_running_loop(None)
            daemon_clock.wall = wall
            logging.disable(silenced)
    outcome.virtual_ms, outcome.faults, outcome.log = world.now, course.faults, world.log
    outcome.calls, outcome.cuts, outcome.counts = course.clients.calls, world.power.cuts, world.watch.counts
    outcome.refused = world.watch.refused
    if outcome.failure:
        world.note(f"FAILED: {outcome.failure}")
    return outcome


class Course:
    """The course of one run: the cluster starts, faults occur, all faults end, and the cluster has to settle."""

    def __init__(self, world: ClusterWorld) -> None:
        self.clients = Clients(world)
        self.storm = Storm(world, self.clients)
        self.parts = Parts(world, self.clients)
        self.editor = Editor(world, self.clients)
        self.lasting = Lasting(world, self.clients)
        self.meddler = meddling.Meddler(world, self.clients, self._calm_down)
        self.half_death = half_dead.HalfDeath(world, self._calm_down)
        self.combined = CombinedFaults(self.half_death, self.clients, self._calm_down)
        self.world = world
        self._rng = world.dice.of("course")
        self._swarm = world.cluster_swarm
        self._storming = False
        self._last_asked: tuple[str, str] | None = None

    @property
    def faults(self) -> int:
        return self.storm.faults + self.parts.faults + self.meddler.deeds + self.half_death.faults

    # --- coming up

    def bring_up(self) -> None:
        """Power all machines on at about the same time, and load the first configuration."""
        world = self.world
        temper, world.temper = world.temper, Temper()
        for node_id in world.boxes:
            world.clock.after(self._rng.randint(0, 1500), lambda n=node_id: world.power_on(n))
        for node_id in world.remotes.boxes:
            world.power_on(node_id)
        self._wait(lambda: self._together() is not None, START_MS, "all nodes in one view")
        asked = 0

        def configured() -> bool:
            nonlocal asked
            if world.watch.promises:
                return True
            if world.now >= asked + 2000:
                asked = world.now
                self.clients.configure(world.boxes[1])
            return False

        self._wait(configured, START_MS, "the first configuration")
        world.run_for(self._rng.randint(0, 2000))
        world.temper = temper

    # --- safety

    def safety(self) -> None:
        world = self.world
        world.note("--- safety: faults")
        world.network.max_delay_ms = 1 + self._rng.randint(0, self._swarm.messaging.max_delay_ms)
        self._storming = True
        if not self._swarm.sound:
            self.storm.begin()
            world.remotes.begin()
        self.parts.begin()
        self.editor.begin()
        cuts = world.power.cuts
        if self._swarm.client_gap_ms:
            self._clients()
        if self._swarm.configuration.tickets and not self._swarm.sound:
            self._tickets()
        self.lasting.begin()
        world.run_for(self._swarm.safety_ms)
        self._storming = False
        self.storm.end()
        world.remotes.end()
        self.parts.end()
        self.editor.end()
        if self._swarm.sound and world.power.cuts > cuts and not world.watch.fenced_as_configured:
            world.fail("a machine was fenced for one broken part")

    def meddle(self) -> None:
        self.world.note("--- safety: a person meddles")
        self.clients.settle(self.world.boxes[1])
        self.meddler.meddle()

    def _calm_down(self) -> None:
        """Wait until the cluster has nothing left to do, without the help of an administrator."""

        def is_calm() -> bool:
            self._keep_up()
            return not self._unsettled()

        self.world.run_for(STEP_MS)
        self._wait(is_calm, LIVENESS_MS, "a cluster without anything to do")

    def _clients(self) -> None:
        if self._storming:
            self.clients.anything()
            self.world.clock.after(self._rng.randint(1, 2 * self._swarm.client_gap_ms), self._clients)

    def _tickets(self) -> None:
        """Grant or revoke the tickets at random times during the storm."""
        if self._storming:
            rng = self.world.dice.of("tickets come and go")
            self.clients.ticket(rng.choice(list(self.world.boxes.values())))
            self.world.clock.after(rng.randint(500, 5_000), self._tickets)

    # --- liveness

    def liveness(self) -> int:
        """End all faults, and check that the cluster settles. Return the time that it took."""
        world = self.world
        world.note("--- liveness: faults end")
        world.network.cut.clear()
        world.network.loss = world.network.duplication = 0.0
        world.network.max_delay_ms = 3
        world.temper = Temper()
        world.power.switches = Switches()
        world.power.dead_until = 0
        for box in world.boxes.values():
            box.slow_disk_ms, box.full_disk = 0, False
        world.run_for(AFTERMATH_MS)
        if self.lasting.victims:
            self._settle()
            self.lasting.repair()
        took = self._settle()
        self._audit()
        return took

    def _settle(self) -> int:
        """Wait until the members that can run have nothing left to do. Return the time that it took."""
        world = self.world
        began = world.now
        calm_since: int | None = None
        before = ""
        asked = -30_000
        confirmed = began
        while True:
            self._keep_up()
            pending = self._unsettled()
            picture = self._picture()
            if pending or picture != before:
                calm_since = None
            elif calm_since is None:
                calm_since = world.now
            before = picture
            if not pending and calm_since is not None and world.now - calm_since >= CALM_MS:
                self._last_asked = None
                if asked >= began and not self._unsettled():
                    break
            # In maintenance, the cluster does not repair a lost connection to a remote node, so the administrator must
            # help. The same is true if one of two nodes must be fenced, and the other cannot use the fence device.
            lonely = bool(world.configuration.barred) and len(self.lasting.survivors) <= 2
            needs_help = lonely or bool(world.remotes.boxes) or self.editor.needs_help
            helped = needs_help and world.now - began > HELP_MS
            if (not pending or helped) and asked < began:
                asked = world.now
                self.clients.settle(self.lasting.survivors[0])
            if world.now - confirmed > CONFIRM_MS:
                confirmed = world.now
                self.lasting.restart_after_duel()
                self.lasting.confirm_unreachable()
            if world.now - began > LIVENESS_MS:
                raise Violation(f"liveness: not settled within {LIVENESS_MS} ms: {pending or 'it goes on changing'}")
            world.run_for(STEP_MS)
        return world.now - began - CALM_MS

    def _keep_up(self) -> None:
        """Start machines that are off or have left the cluster, as an administrator does."""
        world = self.world
        if (world.now // STEP_MS) % 20 == 0:
            for box in world.places:
                if not box.powered:
                    world.power_on(box.node_id)
                elif box.left:
                    self.storm.bring_back(box)

    def _picture(self) -> str:
        boxes = self.world.places
        if self.lasting.is_remote:  # The attempts move from member to member, and so may services without stickiness.
            return ""
        return ";".join(f"{box.name}:{sorted(box.running.items())}" for box in boxes)

    def _together(self) -> dict[int, Node] | None:
        """Return the nodes of the group if it is synchronised and has all survivors; otherwise None."""
        survivors = self.lasting.survivors
        first = survivors[0].node
        view = None if first is None else first.controller.view
        if view is None or not view.group >= {box.node_id for box in survivors}:
            return None
        found: dict[int, Node] = {}
        for box in (self.world.boxes[node_id] for node_id in sorted(view.group)):
            node = box.node
            if node is None or not box.crm_up or node.controller.view is None or not node.controller.synced:
                return None
            if node.controller.view.view_id != view.view_id:
                return None
            found[box.node_id] = node
        return found

    def _unsettled(self) -> str:
        """Return what still differs from the required final state. Empty if nothing does."""
        nodes = self._together()
        if nodes is None:
            return f"no common view: {self.world.pending()}; {self._crms()}"
        view, messaging = nodes[min(nodes)].controller.view, self._swarm.messaging
        # After a restart, `wait_for_all` and `two_node` give quorum only to the whole cluster.
        enough = len(nodes) == messaging.size or (messaging.mode is Mode.MAJORITY and messaging.is_majority(nodes))
        if view is None or (enough and not view.quorate):
            return "no quorum"
        dcs = [node for node in nodes.values() if node.controller.coordinator is not None]
        if len(dcs) != 1:
            return f"{len(dcs)} DCs"
        if self.lasting.is_remote:  # The attempts to connect may never end.
            return self._wanted(dcs[0])
        busy = [f"n{n} {node.controller.describe()}" for n, node in nodes.items() if node.controller.busy]
        if busy:
            return f"busy: {'; '.join(busy)}"
        for n, node in nodes.items():
            if at_work := awaited_operations(node):
                return f"n{n} is at work: {', '.join(at_work)}"
            if self.clients.waiting() and node.fencing.core.pending():
                return f"n{n} fences for a client"
        return self._wanted(dcs[0])

    def _crms(self) -> str:
        return "; ".join(
            f"{box.name} {'up' if box.crm_up else 'down'} {box.node.controller.state if box.node else ''}"
            for box in self.world.boxes.values()
        )

    def _wanted(self, dc: Node) -> str:
        """Return the actions that the policy engine would still order, as text. Empty if there are none.

        This is computed again when the CIB has changed, and when the cluster has become idle.
        """
        asked = (dc.crm_id, str(dc.cib.version))
        if asked == self._last_asked:
            return ""
        verdict, text = decide(_present_question(dc), daemon_clock.epoch_s(), Documents())
        if verdict != OK:
            return f"the policy engine fails: {text.decode()}"
        actions = [each for each in _actions(text) if not self._looks_for_arrival(dc, *each[:2])]
        if self.lasting.is_remote:
            return self.lasting.waiting_services(actions)
        self._last_asked = None if actions else asked
        moves = any(task in LEAVING for _, _, task in actions) and all(task in MOVING for _, _, task in actions)
        if moves and set(actions) <= set(_actions(_decided_after(dc.deciding.last.document, dc.deciding.last.epoch_s))):
            self.clients.recheck(self.world.boxes[dc.settings.node_id])
        return f"the policy engine wants {', '.join(key for key, _, _ in actions[:8])}" if actions else ""

    def _looks_for_arrival(self, dc: Node, key: str, node: str | None) -> bool:
        """Return whether this probes the target of a live migration whose source is still lost.

        Each decision repeats that probe until the source is fenced. In maintenance or without fencing, nobody does so.
        """
        group = () if dc.controller.view is None else dc.controller.view.group
        lost = {box.name for box in self.world.boxes.values() if box.burnt_out or box.node_id not in group}
        histories = dc.cib.document.iterfind(f"status/node_state[@uname='{node}']/lrm/*/*") if lost else ()
        return any(each.get(SOURCE) in lost and key == f"{each.get('id')}_monitor_0" for each in histories)

    def _audit(self) -> None:
        nodes = self._together() or {}
        first = nodes[1]
        digests = {node.cib.digest() for node in nodes.values()}
        if len(digests) != 1:
            raise Violation(f"CIBs differ: {[str(node.cib.version) for node in nodes.values()]}")
        for node_id, node in nodes.items():
            box = self.world.boxes[node_id]
            self._audit_disk(box, node)
            connections = {remote.name for remote in self.world.remotes.boxes.values()}
            believed = set(node.executing.core.active_resources()) - connections
            if not believed <= set(box.running) <= believed | _abandoned(box, node):
                raise Violation(f"{box.name} believes {sorted(believed)} and runs {sorted(box.running)}")
            lost = self.world.watch.unreported(box, self.world.life_of(box))
            if lost:
                raise Violation(f"no report on {box.name} for {lost[:5]}")
        for remote in self.world.remotes.boxes.values():
            known = set(remote.machine.executing.core.active_resources()) if remote.machine is not None else set()
            # A stop that has failed during the last refresh is reported after it, and blocks the resource.
            counts = status.transient_attributes(first.cib.document, remote.name)
            if any(f"fail-count-{name}#stop_0" not in counts for name in known ^ set(remote.running)):
                raise Violation(f"{remote.name} believes {known} and runs {sorted(remote.running)}")
        # A status from another partition may bring back the history of a stopped guest. The policy engine ignores it.
        guests = first.cib.inventory.containers
        stopped = {box.name for box in self.world.remotes.boxes.values() if box.name in guests and not box.powered}
        for entry in first.cib.document.iter("lrm_rsc_op"):
            if is_pending(entry) and entry.get("on_node") not in stopped:
                raise Violation(f"still pending in the status section: {entry.get('id')} on {entry.get('on_node')}")
        self._audit_promises(first)
        self._audit_definitions(first)
        if self.clients.waiting():
            raise Violation(f"no answer: {'; '.join(self.clients.waiting()[:3])}")

    def _audit_disk(self, box: Box, node: Node) -> None:
        loaded = CibStore(box.state_dir / "cib").load()
        if loaded.document is None or configuration_bytes(loaded.document) != configuration_bytes(node.cib.document):
            raise Violation(f"the CIB on the disk of {box.name} is another than in memory")

    def _audit_definitions(self, node: Node) -> None:
        """Check that each service runs with the agent and the parameters that are configured now."""
        for primitive in node.cib.document.iterfind("configuration/resources//primitive"):
            fixed = "".join(pair.get("value", "") for pair in primitive.iterfind("*/nvpair[@name='fixed']"))
            wanted = f"{primitive.get('type')} {fixed}"
            for box in self.world.places:
                for name in box.running:
                    if name.partition(":")[0] == primitive.get("id") and box.started_by.get(name, wanted) != wanted:
                        if _is_blocked(node.cib.document, name):  # for example by `multiple-active=block`
                            continue
                        raise Violation(f"{name} runs on {box.name} as {box.started_by[name]}, not as {wanted}")

    def _audit_promises(self, node: Node) -> None:
        document = node.cib.document
        ids = {element.get("id") for element in document.find("configuration").iter("*")}  # type: ignore[union-attr]
        for promise in self.world.watch.promises:
            if (promise.element in ids) == promise.there:
                continue
            if promise.certain or not self._kept_aside(promise):
                how = "" if promise.certain else " (not accepted by a majority, and not kept aside)"
                raise Violation(f"an acknowledged change is lost: {promise.element} there={promise.there}{how}")
        for kept in self.world.watch.attributes:
            box = self.world.boxes[kept.node_id]
            if kept.stay != self.world.watch.stay_of(box):
                continue
            value = status.transient_attributes(document, str(kept.node_id)).get(kept.name)
            if value != kept.value:
                raise Violation(f"an acknowledged attribute is lost: {kept.name} of n{kept.node_id} is {value}")

    def _kept_aside(self, promise: Promise) -> bool:
        """Return whether a machine has set a configuration aside that contains this promise."""
        asides = [path for box in self.world.boxes.values() for path in (box.state_dir / "cib/aside").glob("*.xml")]
        return any((f'"{promise.element}"' in path.read_text()) == promise.there for path in asides)

    def _wait(self, condition: Callable[[], bool], limit_ms: int, what: str) -> None:
        end = self.world.now + limit_ms
        while not condition():
            if self.world.now >= end:
                raise Violation(f"not within {limit_ms} ms: {what}; {self.world.pending()}; {self._crms()}")
            self.world.run_for(STEP_MS)


def _actions(graph: bytes) -> list[tuple[str, str | None, str]]:
    """Return key, node and task of each real action in a transition graph."""
    steps = (synapse.action for synapse in parse(graph).synapses)
    return sorted((step.key, step.node, step.task) for step in steps if step.kind is not ActionKind.PSEUDO)


def _abandoned(box: Box, node: Node) -> frozenset[str]:
    """Return the resources that a machine may run without the cluster's knowledge.

    They were unmanaged when the node left, and are no longer in the configuration. So nobody looks for them when the
    node is back, as with Pacemaker.
    """
    return box.left_running - {element.get("id", "") for element in node.cib.document.iter("primitive")}


def _is_blocked(document: etree._Element, name: str) -> bool:
    rsc = unpack(document, daemon_clock.epoch_s()).by_id.get(name)
    return rsc is not None and rsc.blocked


def _present_question(dc: Node) -> bytes:
    """Return the DC's CIB as an input of the policy engine, which must know whether the DC has lost quorum.

    With `no-quorum-policy=fence`, such nodes wait for their fencing and are not probed. In maintenance, that lasts.
    """
    document = xml.to_bytes(dc.cib.document)
    panic = f' {PANIC}="1"'.encode()
    return document.replace(b"<cib", b"<cib" + panic, 1) if panic in dc.deciding.last.document else document


def _decided_after(document: bytes, epoch_s: int) -> bytes:
    """Return the actions that the policy engine would want after its present plan has been executed."""
    cib = xml.parse(document)
    execute(cib, schedule(cib, epoch_s, masked=False), epoch_s, realistic=True)
    return decide(xml.to_bytes(cib), epoch_s, Documents())[1]
