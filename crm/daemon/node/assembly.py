"""Builds one node's crm from its parts, and passes events between them. It makes no decision itself.

Theory of operation. Each part connects one core, or one outside party, with the event loop:

    group        messaging: views, and the messages of other crms
    cib          the CIB's replica and its disk
    controlling  the controller
    deciding     the policy worker
    executing    the executor and the agents
    remotes      the connections to remote nodes
    fencing      the fencer and the fence agents

Events are handled one at a time, and the effects of one are performed before the next. While messaging restarts, the
node keeps its resources running and makes no decisions. An error in a core is a fault of this program. The process then
ends at once, because its state may be wrong. The supervisor starts a new one, which joins with reliable data.
"""

import asyncio
import logging
import os
from collections.abc import Callable, Iterable
from functools import partial

from crm.api.server import ApiServer, Hub
from crm.cib import xml
from crm.cib.maintenance import is_left_alone
from crm.cib.replication.replica import Changed, GroupView
from crm.cib.settings import Reader
from crm.cib.validation import without_fencing
from crm.core.controller.core import Controller
from crm.core.controller.effects import (
    AddNodes,
    ChangesAllowed,
    Decide,
    Disable,
    Effect,
    EndMove,
    Execute,
    Expect,
    Fence,
    Forget,
    Joined,
    KeepOffOnPurpose,
    KeepRemotes,
    Leave,
    LookAgain,
    Record,
    Resign,
    TellOff,
    UseFeatures,
)
from crm.core.controller.transitions.graph import Graph
from crm.core.controller.types import Identity, OperationReport
from crm.daemon.auth import access
from crm.daemon.base.clock import epoch_ms, epoch_s, now_ms
from crm.daemon.base.group import Group, Observation, Topic
from crm.daemon.base.host import DaemonHost
from crm.daemon.base.journal import Journal
from crm.daemon.base.peers import Peers
from crm.daemon.base.saved_state import SavedState
from crm.daemon.base.settings import DaemonSettings
from crm.daemon.base.stored_names import StoredNames
from crm.daemon.base.tasks import Tasks
from crm.daemon.cib import automatic_changes
from crm.daemon.cib.replication import Replication, ReplicationHost
from crm.daemon.controller import event_records
from crm.daemon.controller.driver import ControllerDriver, controller_settings
from crm.daemon.controller.member_releases import MemberReleases
from crm.daemon.controller.tiebreak_facts import TiebreakFacts, tell_off, weight
from crm.daemon.executor.local import ExecutorHost, LocalExecutor
from crm.daemon.executor.remotes import Remotes
from crm.daemon.executor.spare_checking import SpareChecking
from crm.daemon.fencing.requests import Fencing
from crm.daemon.node.fencing_host import NodeHost
from crm.daemon.node.member_facts import MemberFacts
from crm.daemon.scheduler.client import PolicyClient
from crm.daemon.scheduler.readiness import may_decide_soon
from crm.daemon.scheduler.requests import SchedulerRequests
from crm.health.checks.member_results import MemberResults
from messaging.client import MessagingClient
from messaging.types import MessagingEvent, PeerBack, PeerDeaf, PeerLate, RisksChanged, View

_log = logging.getLogger("vigil")


class Node:
    """The crm of one node, and the `Receiver` of its group. `policy` must be created before the event loop runs."""

    def __init__(self, settings: DaemonSettings, policy: PolicyClient, surroundings: DaemonHost | None = None) -> None:
        self.settings = settings
        self.policy = policy
        self.surroundings = surroundings or DaemonHost(settings)
        self.crm_id = self.surroundings.new_id()
        self.journal = Journal(settings.node_name, now_ms)
        self._tasks = Tasks(self.broken)
        self._saved = SavedState(settings.run_dir)
        self._in_use = StoredNames(settings.state_dir / "remotes-in-use", self._tasks)
        self._off = StoredNames(settings.state_dir / "off-on-purpose", self._tasks)
        self._tiebreak = TiebreakFacts()
        self._restored = asyncio.Event()
        """Set when the executor knows what the previous crm has left running."""
        self.group = Group(self.surroundings, self.journal, self._tasks, self)
        self.releases = MemberReleases(self)
        self.peers: Peers = Peers(partial(self.group.send, Topic.PEER))
        self.remotes = Remotes(self)
        self.executing = self._new_executor()
        self.cib = self._new_replica()
        self.controller = Controller(
            Identity(settings.node_id, settings.node_name, self.crm_id),
            self.cib,
            self.executing.core,
            controller_settings(
                settings, self._saved, self.surroundings.cores(), self.cib.lost, self._in_use.names, self._off.names
            ),
        )
        self.controlling = ControllerDriver(self.controller, self.group, self._saved, self._tasks, self._hand_over)
        self.changed = self.controlling.changed
        self.deciding = SchedulerRequests(policy, self.journal, settings.state_dir / "pengine")
        self.spares = SpareChecking(
            self.controller, self.cib, policy, self._tasks, self.perform, self.remotes.is_connected
        )
        self.fencing = Fencing(self.executing.runner, self.peers, NodeHost(self))
        self.cib.listeners.append(self.fencing.news.on_status)
        self.conditions = MemberResults()
        self.served: Callable[[], object] = lambda: None
        """Returns where each primitive has served, once the availability record is kept."""
        self.member_facts = MemberFacts(self)
        self.hub = Hub()
        self.journal.listeners.append(self.hub.publish)
        self.api = ApiServer(
            settings.api_socket,
            allowed_gid=access.group_id(settings.api_group),
            gateway_uid=access.user_id(settings.api_gateway),
        )
        self.api.guard(lambda call: access.guard(call, self.cib.document))

    def _new_executor(self) -> LocalExecutor:
        settings, machine = self.settings, self.surroundings
        host = ExecutorHost(
            reported=self._on_report,
            broken=self.broken,
            certify=self.remotes.certify,
            record=self.journal.record,
            load_percent=machine.load_percent,
            connections=self.remotes,
            may_start=self._has_storage,
            started_by_others=self._on_foreign_start,
            may_repair=self._may_repair,
        )
        node_id = str(settings.node_id)
        return LocalExecutor(settings.node_name, node_id, settings.run_dir, machine.runner(), machine.boot(), host)

    def _new_replica(self) -> Replication:
        settings = self.settings
        host = ReplicationHost(
            multicast=partial(self.group.multicast, Topic.CIB),
            send=partial(self.group.send, Topic.CIB),
            withdraw=self.group.withdraw,
            vouch=self.group.vouch_when_due,
            changed=self._on_cib_changed,
            name_of=self.name_of,
            record=self.journal.record,
            broken=self.broken,
        )
        names = {"feature_set": settings.feature_set, "name": settings.node_name}
        return Replication(settings.node_id, self.crm_id, settings.state_dir, settings.cluster, host, **names)

    def name_of(self, node_id: int) -> str:
        return next((name for number, name in self.settings.nodes if number == node_id), str(node_id))

    @property
    def stays_out(self) -> bool:
        """Whether this node does not join, because its disk refuses writes."""
        return self.group.client is None and not self.cib.writable.is_set()

    # --- beginning and end -------------------------------------------------------------------------------------------

    async def run(self) -> int:
        """Run until the node has left. Return the exit status: 0 when it left on purpose."""
        began = now_ms()
        self.policy.keep_while(self._may_decide_soon)
        self.policy.on_replaced = partial(self.on_helper_replaced, "the policy worker")
        await self.executing.begin()
        self._restored.set()
        self.executing.on_configuration(self.cib.inventory)
        # Another member may ask for fencing before this one has joined.
        self.fencing.on_configuration(self.cib.document, self.cib.inventory)
        if self.settings.needs_fencing and without_fencing.is_disabled(self.cib.document):
            _log.error("%s", without_fencing.danger(self.settings.needs_fencing))
        await self.surroundings.serve(self.api)
        started = {"crm_id": self.crm_id, "pid": os.getpid(), "took_ms": now_ms() - began}
        self.journal.record("crm_started", {**started, "predecessor": self.surroundings.predecessor()})
        member = asyncio.create_task(self.group.take_part())
        gone = asyncio.create_task(self.group.leaving.wait())
        try:
            await asyncio.wait((member, gone), return_when=asyncio.FIRST_COMPLETED)
            if member.done():
                member.result()
        finally:
            member.cancel()
            gone.cancel()
            await asyncio.gather(member, gone, return_exceptions=True)
            await self._end()
        return 0

    async def _end(self) -> None:
        """End in this order: leave the group, refuse new requests, end the agents, write everything to the disk."""
        await self.group.say_goodbye()  # first, because this crm no longer vouches, and the rest may take long
        self.spares.close()
        await self.api.close()
        await self.executing.close()
        await self.remotes.close()
        if self.group.leaving.is_set():
            # The saved state is for a crm that continues after a crash. A node that left on purpose returns as a new
            # node: it does not ask for its shutdown again, and probes what is running by then.
            self.executing.leave()
            self._saved.leave()
        await self.fencing.close()
        await self.cib.close()
        await self._in_use.flush()
        await self._off.flush()
        await self.policy.close()

    def on_helper_replaced(self, helper: str, why: str) -> None:
        self.journal.record("helper_replaced", {"helper": helper, "text": why})

    def broken(self, error: BaseException) -> None:
        """End this process at once after an internal error. Resources keep running, and the next crm finds them."""
        _log.critical("internal error, ending: %r", error, exc_info=error)
        self.surroundings.end()

    # --- from the group ----------------------------------------------------------------------------------------------

    async def wait_until_fit(self) -> None:
        await self.cib.writable.wait()  # without a writable disk, the node would join and have to leave again

    def on_connected(self, client: MessagingClient) -> None:
        self._tell_weight()
        self._tell_addresses()

    def on_disconnected(self) -> None:
        self.peers.on_view()
        self.perform(self.controller.on_disconnected(now_ms()))

    def on_observation(self, event: Observation) -> None:
        event_records.record_observation(self.journal, event, self.controller.view, self.name_of)
        match event:
            case View():
                self._on_view(event)
            case PeerLate(node_id, silent_ms):
                self.controlling.carry_out(self.controller.on_peer_late(node_id, silent_ms, now_ms()))
            case PeerDeaf(node_id):
                self.controlling.carry_out(self.controller.on_peer_deaf(node_id, now_ms()))
            case PeerBack(node_id):
                self.controller.on_peer_back(node_id)
            case RisksChanged(read_only=True):
                self._tasks.start(self.cib.try_disk())
        if isinstance(event, PeerLate | PeerDeaf):
            self.policy.prepare()

    def _may_decide_soon(self) -> bool:
        controller, settings = self.controller, self.settings
        return may_decide_soon(
            settings.node_id, controller.dc, controller.facts(), controller.late, settings.warning_ms
        )

    def _on_view(self, view: View) -> None:
        before = self.controller.view
        gone = frozenset(member.node_id for member in view.left)
        if before is not None:
            gone |= before.group - view.group
        self.peers.on_view()
        sequence, leader = view.view_id.sequence, view.view_id.leader
        self.cib.on_view(GroupView(sequence, leader, view.group, view.quorate, gone, cut_off=not view.quorate))
        self.fencing.on_view(view)
        self.controlling.carry_out(self.controller.on_view(view, now_ms()))

    async def prepare(self, event: MessagingEvent, topic: Topic | None, body: bytes) -> None:
        if topic is Topic.CIB:
            await self.cib.prepare_change(body)
        elif topic is Topic.CONTROLLER and (message := self.controller.cib_to_adopt(body)):
            await self.cib.prepare_copy(message)
        elif isinstance(event, View) and self.settings.node_id in event.group:
            await self.cib.prepare_view()
        await self.cib.reader.until_free()

    def on_delivered(self, topic: Topic, sequence: int, sender: int, body: bytes, own: int | None) -> None:
        if topic is Topic.CONTROLLER:
            self.controlling.carry_out(self.controller.on_delivered(sender, body, own, epoch_s(), now_ms()))
        elif topic is Topic.CIB:
            self.cib.on_delivered(sequence, sender, body)

    def on_undelivered(self, topic: Topic, number: int) -> None:
        if topic is Topic.CIB:
            self.cib.on_undelivered(number)
        else:
            self.controlling.carry_out(self.controller.on_undelivered(number, now_ms()))

    def on_direct(self, topic: Topic, sender: int, body: bytes) -> None:
        if topic is Topic.CIB:
            self.cib.on_direct(sender, body)
        elif topic is Topic.PEER:
            self.peers.on_message(sender, body)
        elif topic is Topic.HAVE:
            self.controlling.on_acknowledgement(sender, body)

    def on_handled(self) -> None:
        self.cib.forget_prepared()
        self.controlling.finish_event()

    # --- from the other parts ----------------------------------------------------------------------------------------

    async def _has_storage(self) -> bool:
        return await self.fencing.storage.may_start()

    def _may_repair(self, resource: str) -> bool:
        """Return whether this node is in a part of the cluster that runs resources, and manages this one."""
        settings, view = Reader(self.cib.document, epoch_s()), self.controller.view
        if view is None or not (view.quorate or settings.option("no-quorum-policy").text in ("ignore", "freeze")):
            return False
        return not is_left_alone(settings, resource.partition(":")[0], self.settings.node_name)

    def _on_foreign_start(self, resource: str) -> None:
        self.spares.check_now(resource)

    def _on_report(self, report: OperationReport) -> None:
        if not self.spares.on_report(report):
            self._tell_weight()
            self.perform(self.controller.on_operation(report, epoch_s(), now_ms()))

    def _on_cib_changed(self, changed: Changed) -> None:
        document, vouch = self.cib.document, self.group.vouch_when_due
        if changed.configuration:
            vouch()
            self.executing.on_configuration(self.cib.inventory)
            self.fencing.on_configuration(document, self.cib.inventory)
            vouch()
            self.api.look_again()
            self.remotes.on_configuration()
            self.spares.on_configuration()
            self._tell_weight()
            self._tell_addresses()
        if xml.STATUS in changed.sections:
            self.remotes.on_status(document)
        if changed.everything:
            return  # part of a join; the decision that follows it sees the new document
        if "crm_config" in changed.sections and self._leads_quorum:
            self._tasks.start(self.fencing.watchdogs.tell_policy())
        cause = event_records.record_change(self.journal, changed, self.name_of)
        reason = f"{','.join(sorted(changed.sections)) or 'cib'} changed, version {changed.version}"
        vouch()
        self.perform(self.controller.on_configuration_changed(reason, now_ms(), cause))

    def on_decided(self, number: int, graph: Graph | None, error: str) -> None:
        """Take the policy worker's answer: a graph, or the reason why it has none."""
        effects = self.controller.on_decision(number, graph or error, epoch_ms(), now_ms())
        self.perform(self.deciding.keep_input(number, graph, self.cib.document, effects))

    def on_stop_signal(self) -> None:
        """Ask the cluster to let this node leave, after SIGTERM."""
        if self._restored.is_set():
            self.perform(self.controller.request_shutdown(epoch_s(), now_ms()))
        else:  # The node would take itself for empty, and leave at once.
            self._tasks.start(self._stop_when_restored())

    async def _stop_when_restored(self) -> None:
        await self._restored.wait()
        self.on_stop_signal()

    def relist(self, settings: DaemonSettings) -> None:
        """Use new settings after nodes were added, removed or renamed."""
        self.settings = settings
        before = self.controller.settings.expected_nodes
        names = frozenset(name for _, name in settings.nodes)
        self.controller.relist(
            names, dict(settings.votes), settings.expected_votes, settings.weights, settings.deadtime_ms
        )
        if names != before:
            self.journal.record("nodes_relisted", {"nodes": sorted(names)})
        self.policy.prepare()  # The timers may be shorter now.
        self.controlling.finish_event()

    def _tell_weight(self) -> None:
        client = self.group.client
        if client is not None and client.weighs:
            now = weight(self.cib.document, self.executing.core.active_resources())
            self._tasks.start(self._tiebreak.tell(client, now))

    def _tell_addresses(self) -> None:
        self._tasks.start(self._tiebreak.serve(self.group.client, self.cib.inventory.addresses))

    # --- from the controller -----------------------------------------------------------------------------------------

    def perform(self, effects: Iterable[Effect]) -> None:
        """Perform the effects that the controller has returned for an event."""
        self.controlling.perform(effects)

    def _hand_over(self, effect: Effect) -> None:
        """Pass an effect of the controller to the part that performs it."""
        match effect:
            case Record(name, fields, cause):
                self.journal.record(name, fields, cause)
                if name == "cib_taken":
                    self.remotes.tell_again()
            case Execute(order):
                (self.executing if order.action.router is None else self.remotes).order(order)
            case Expect(order):
                (self.executing if order.action.router is None else self.remotes).expect(order)
            case Fence():
                self.fencing.request(effect)
            case Decide() if self.cib.reader.is_slow:
                self._tasks.start(self._decide_later(effect))
            case Decide():
                self._decide(effect, xml.to_bytes(self.cib.document))
            case AddNodes(nodes):
                for node_id, name in nodes:
                    self._tasks.start(automatic_changes.add_node(self.cib, node_id, name))
            case UseFeatures(feature_set):
                self._tasks.start(automatic_changes.use_features(self.cib, feature_set))
            case Disable(resource):
                self._tasks.start(automatic_changes.disable(self.cib, resource))
            case EndMove(path):
                self._tasks.start(automatic_changes.remove_ended(self.cib, path))
            case KeepRemotes(names):
                self._in_use.save(names)
            case KeepOffOnPurpose(names):
                self._off.save(names)
            case TellOff(confirmation):
                self._tasks.start(tell_off(self.group.client, confirmation))
            case Joined():
                self.fencing.on_joined()
                self.spares.on_configuration()
            case ChangesAllowed(True, quorate):
                self._on_synchronised(quorate=quorate)
            case Forget(resource, entry_id, remote) if remote:
                self.remotes.forget(remote, resource, entry_id)
            case Forget(resource, entry_id):
                self.executing.forget(resource, entry_id)
            case LookAgain(resource):
                self.executing.look_now(resource)
            case Resign(reason) if self.cib.writable.is_set():  # With a full disk, the node could not join again.
                self.group.withdraw(reason)
            case Leave(reason, released):
                self.journal.record("leaving", {"reason": reason})
                self.group.leave(released)

    async def _decide_later(self, wanted: Decide) -> None:
        self._decide(wanted, await self.cib.reader.read(xml.to_bytes))

    def _decide(self, wanted: Decide, text: bytes) -> None:
        client = self.group.client
        unstated = client is not None and client.has_watchdog and not self.fencing.watchdogs.is_stated
        self.deciding.ask(wanted, text, self.fencing.refused, unstated_watchdog=unstated)
        self._tasks.start(automatic_changes.record_rules(self.cib, self.deciding.last.epoch_s))

    def _on_synchronised(self, *, quorate: bool) -> None:
        self.cib.synchronised(quorate=quorate)
        self.policy.prepare()
        if self._leads_quorum:
            self._tasks.start(self.fencing.watchdogs.tell_policy())
            self._tasks.start(automatic_changes.name_software(self.cib))

    @property
    def _leads_quorum(self) -> bool:
        view = self.controller.view
        return self.controller.coordinator is not None and view is not None and view.quorate
