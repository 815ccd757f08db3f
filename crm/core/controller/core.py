"""The controller of one node: joins views, keeps the status section, carries out orders, and directs the cluster if
elected.

Theory of operation. The inputs are messages from messaging, reports from the executor and the fencer, and the time. The
answer to each is a list of effects, which the daemon carries out in order. Data that all members must have are sent as
a multicast and take effect when they are *delivered*, also at the sender. So all members see the same history, and the
next DC knows what the last one knew.

In each view, a member first announces its facts. When all members have done so, it takes the agreed CIB if its own
differs, and sends its history if the agreed CIB lacks it. Then it is synchronised. Only from then on does it send its
own changes (they wait in the outbox), carry out orders and, as DC, make decisions. If the view ends before a change was
delivered, the change is sent again in the next view, if it is still true. An order that was not delivered has no
effect.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from crm.core.attributes.table import AttributeTable
from crm.core.controller import cleanup, membership, properties, records, remote, status
from crm.core.controller.dc import Coordinator
from crm.core.controller.effects import (
    Acknowledge,
    ChangesAllowed,
    CibPort,
    Effect,
    ExecutorPort,
    Joined,
    KeepAttributes,
    KeepPlaces,
    Leave,
    LookAgain,
    Record,
    Resign,
)
from crm.core.controller.election import Facts
from crm.core.controller.fencing import (
    FencingRequests,
    changes_when_alive,
    changes_when_cut_off,
    changes_when_let_in,
    changes_when_off,
)
from crm.core.controller.interlock_guard import InterlockGuard
from crm.core.controller.join_rules import Agreement
from crm.core.controller.joining import Joining
from crm.core.controller.last_member import LastMember
from crm.core.controller.lost_nodes import LostNodes
from crm.core.controller.messages import (
    Announcement,
    Changes,
    CibCopy,
    Message,
    MessageError,
    MyHistory,
    Order,
    Orders,
    decode,
)
from crm.core.controller.node_attributes import NodeAttributes
from crm.core.controller.off_on_purpose import OffOnPurpose
from crm.core.controller.orders import LocalOrders, about_targets
from crm.core.controller.outbox import Outbox
from crm.core.controller.pending_changes import PendingChanges
from crm.core.controller.remotes_in_use import RemotesInUse
from crm.core.controller.retained_state import RetainedState
from crm.core.controller.shutdown import Shutdown
from crm.core.controller.status import Attributes, EraseNode, NodeState, Update
from crm.core.controller.transitions.graph import Action, ActionKind, Graph
from crm.core.controller.types import Identity, OperationReport, Settings
from crm.core.controller.unrecorded_members import UnrecordedMembers
from crm.core.events import causes as causal
from crm.core.events.causes import Causes
from messaging.types import View


class Controller:
    """The controller of one node. It joins views, keeps the status section, executes the DC's orders, and is the DC if
    elected.

    `now_ms` is monotonic. `epoch_s` is the wall clock, for records.
    """

    def __init__(self, me: Identity, cib: CibPort, executor: ExecutorPort, settings: Settings | None = None) -> None:
        self.me = me
        self.settings = settings or Settings()
        self.view: View | None = None
        self.dc: int | None = None
        self.coordinator: Coordinator | None = None
        self._cib = cib
        self._executor = executor
        self._memory = RetainedState(me.crm_id, me.name)
        self._outbox = Outbox(str(me.node_id))
        self._promises = PendingChanges(me.node_id)
        self._guard = InterlockGuard(me.name, self.settings.places)
        self._kept_places = self.settings.places
        self._joining = Joining(me, cib, executor, self.settings, self._outbox, self._guard, self._memory)
        self._orders = LocalOrders(me, cib, self._outbox, self._guard, self._memory)
        self._attributes = NodeAttributes(me, cib, self.settings)
        self._shutdown = Shutdown(self._needs_watchdog)
        self._last_member = LastMember(self.settings.off)
        self._off = OffOnPurpose(self.settings.off_on_purpose)
        self._remotes_in_use = RemotesInUse(cib, self.settings.remotes_in_use)
        self._unrecorded = UnrecordedMembers(me.node_id)
        self._renewed: set[int] = set()
        """Ids of nodes that have left the group since the last synchronised view, even if they are back."""
        self.open = False
        self._fencing = FencingRequests(self.settings)
        self._silence = LostNodes()

    def relist(
        self,
        nodes: frozenset[str],
        votes: Mapping[int, int],
        expected_votes: int,
        weights: Mapping[str, int],
        deadtime_ms: int | None = None,
    ) -> None:
        """Use a changed list of nodes, or another deadtime of the failure detector."""
        self.settings = replace(
            self.settings,
            expected_nodes=nodes,
            votes=votes,
            expected_votes=expected_votes,
            weights=weights,
            deadtime_ms=self.settings.deadtime_ms if deadtime_ms is None else deadtime_ms,
        )
        self._fencing.use(self.settings)
        if self.coordinator is not None:
            self.coordinator.expected_nodes = nodes
            self.coordinator.deadtime_ms = self.settings.deadtime_ms

    # --- what there is to know ---------------------------------------------------------------------------------------

    @property
    def synced(self) -> bool:
        return self._joining.synced

    @property
    def has_joined(self) -> bool:
        """Whether this process has been synchronised in a view."""
        return self._joining.last_synced is not None

    @property
    def leaving(self) -> bool:
        """Whether this node is leaving the cluster. Its daemons are about to end."""
        return self._shutdown.leaving

    @property
    def attributes(self) -> AttributeTable:
        """The attributes of all nodes that are not in the CIB: private ones, and changes that wait for a delay."""
        return self._attributes.table

    @property
    def state(self) -> str:
        """The controller's state in Pacemaker's names."""
        if self.leaving:
            return "S_STOPPING"
        if self._joining.join is None:
            return "S_STARTING"
        if not self.synced:
            return "S_PENDING"
        return self.coordinator.state if self.coordinator is not None else "S_NOT_DC"

    @property
    def busy(self) -> bool:
        """Whether this node is joining a view, has messages to send, or is the DC and not idle."""
        if not self.synced or not self._outbox.empty:
            return True
        return self.coordinator is not None and not (self.coordinator.idle and not self._memory.stops_run)

    @property
    def unsent(self) -> bool:
        """Whether this node has changes that have not been delivered yet."""
        return self._outbox.unsent

    @property
    def shutting_down(self) -> bool:
        return self._shutdown.requested

    def own_attributes(self) -> dict[str, str]:
        """Return this node's transient attributes."""
        return self._attributes.written()

    def describe(self) -> dict[str, Any]:
        """Return the state of the controller for `status`, as JSON values."""
        coordinator = self.coordinator
        transition = None if coordinator is None else coordinator.transition
        return {
            "state": self.state,
            "dc": self.dc,
            "synced": self.synced,
            "without_cib": list(self.without_cib()),
            "refused": list(self._joining.refused.values()),
            "feature_sets": self._joining.feature_sets(),
            "orders": sorted(f"{order.action.key} on {order.action.node}" for order in self._orders.under_way),
            "fencing": sorted(self._fencing.targets),
            "transition": None
            if transition is None
            else {
                "number": transition.number,
                "in_flight": [f"{action.key} on {action.node}" for action in transition.in_flight],
                "aborted": transition.aborted.reason if transition.aborted else None,
            },
        }

    @property
    def late(self) -> Collection[int]:
        """The members that have been silent for a while."""
        return self._silence.since.keys()

    def facts(self) -> Mapping[int, Facts]:
        """Return the facts that each member of this view has sent about itself, by node id."""
        return {} if self._joining.join is None else self._joining.join.facts

    def refused(self) -> Mapping[int, str]:
        """Return why members are not taken in, by node id."""
        return self._joining.refused

    def crashing(self, now_ms: int) -> frozenset[int]:
        """Return the ids of the other nodes whose crm keeps crashing."""
        return self._memory.crashes.looping(now_ms)

    def without_cib(self) -> tuple[str, ...]:
        """Return the names of members that have lost their CIB, if no other member can give them one."""
        return self._joining.without_cib(self.view)

    def cib_to_adopt(self, payload: bytes) -> CibCopy | None:
        """Return the CIB in a message, if this member waits for one. Nothing changes."""
        return self._joining.awaited_cib(payload)

    def next_wake_ms(self) -> int | None:
        times = [self._shutdown.until_ms, self._outbox.gathers_until_ms]
        if self.coordinator is not None:
            times += [self.coordinator.next_wake_ms(), self.attributes.next_wake_ms()]
        return min((time for time in times if time is not None), default=None)

    # --- messaging ---------------------------------------------------------------------------------------------------

    def on_view(self, view: View, now_ms: int) -> list[Effect]:
        """Begin to join a view that was installed."""
        self._joining.part(self.view)
        self._remember_attributes()
        was_dc = self.dc == self.me.node_id
        cancelled = self._cancel_unconfirmed("the members have changed")
        self._outbox.on_view()
        self._promises.on_view(view.group)
        self._fencing.on_view(view)
        self._guard.on_view(view)
        gone = {member.node_id for member in view.left}
        if self.view is not None:
            gone |= self.view.group - view.group
        self.attributes.on_view(map(str, gone))
        self._renewed |= gone
        self.open = False
        self.view = view
        self.coordinator = None
        self._memory.on_view(view, now_ms)
        self._silence.on_view(view, self.settings.deadtime_ms, now_ms)
        fields = {
            "id": str(view.view_id),
            "members": [member.name for member in view.members],
            "group": sorted(view.group),
            "quorate": view.quorate,
            "reason": view.reason,
            "joined": [member.name for member in view.joined],
            "left": [member.name for member in view.left],
            # These nodes are in both lists because they come from another view. They have not restarted.
            "stayed": [member.name for member in view.left if member in view.joined],
        }
        effects: list[Effect] = [Record("view", fields, causal.of_view(view.view_id)), ChangesAllowed(False)]
        effects += cancelled
        stored = self._last_member.on_view(view) + self._remotes_in_use.on_view()
        if known := stored + self._unrecorded.on_view(self._cib.document, view):
            self._cib.apply_status(known)
        effects += [*self._last_member.keep(self._cib.document, view), *self._off.on_view(view)]
        if self.me.node_id not in view.group:
            self._joining.drop_out()
            self._memory.ordered.clear()  # Other members receive the results meanwhile.
            self.dc = None
            return effects
        has_attributes = bool(self._attributes.own)
        announced = self._joining.begin(
            view, was_dc=was_dc, leaving=self.leaving, has_attributes=has_attributes, off=self._off.names
        )
        return [*effects, announced]

    def on_delivered(self, sender: int, payload: bytes, tag: int | None, epoch_s: int, now_ms: int) -> list[Effect]:
        """Handle a controller message. All members receive the messages in the same order.

        `tag` is set if this member sent the message.
        """
        own = None if tag is None else self._outbox.landed(tag)
        try:
            message = decode(payload)
        except MessageError as error:
            return [Record("bad_message", {"sender": sender, "error": str(error)}), *self._order_next(own, now_ms)]
        join = self._joining.join
        if join is None:
            return []
        match message:
            case Announcement(facts):
                effects = self._on_facts(facts, now_ms)
            case CibCopy():
                effects = self._on_cib_copy(sender, message, now_ms)
            case MyHistory(updates):
                self._cib.apply_status(updates)
                join.on_history(sender)
                effects = self._check_synced(now_ms)
            case Changes():
                effects = self._on_changes(sender, message, now_ms)
            case Orders():
                effects = self._on_orders(message, now_ms)
        if isinstance(own, Changes) and own.promises:
            effects += self._answers(self._promises.delivered(own.number, own.promises))
        return effects + self._order_next(own, now_ms) + self._flush()

    def _order_next(self, delivered: Message | None, now_ms: int) -> list[Effect]:
        """Let the DC give its next orders after its last ones were delivered."""
        if not isinstance(delivered, Orders) or self.coordinator is None:
            return []
        return self.coordinator.on_ordered(now_ms)

    def on_peer_late(self, node_id: int, silent_ms: int, now_ms: int) -> list[Effect]:
        """Note since when a node has been silent.

        If the node leaves the view after deadtime, it died. If it leaves earlier, its messaging was restarted.
        """
        self._silence.since[node_id] = now_ms - silent_ms
        return []

    def on_peer_deaf(self, node_id: int, now_ms: int) -> list[Effect]:
        """Note that a node goes on without this one.

        Its network is broken. The node is not restarting, so recovery does not wait for it.
        """
        if self.view is not None and node_id not in self.view.member_ids:
            self._silence.died.add(node_id)
            return [] if self.coordinator is None else self.coordinator.on_cut_off(node_id, now_ms)
        return self.on_peer_late(node_id, self.settings.deadtime_ms, now_ms)

    def on_peer_back(self, node_id: int) -> None:
        """Note that this node hears a peer again, so the peer is neither late nor deaf."""
        self._silence.since.pop(node_id, None)

    def on_undelivered(self, tag: int, now_ms: int) -> list[Effect]:
        """Send a message again, or forget it, because its view ended before it was delivered."""
        message = self._outbox.landed(tag)
        effects: list[Effect] = []
        match message:
            case Changes():
                self._outbox.again(message)
            case Orders():
                # This report may arrive after the next view, when there is no coordinator. Forget the orders anyway, so
                # that nothing waits for them.
                for order in message.orders:
                    self._memory.forget(order.transition_key)
                if self.coordinator is not None:
                    effects = self.coordinator.on_not_sent(message, now_ms)
            case _:
                pass
        # Do not resend within the same view, because the next view is about to be installed.
        return effects + ([] if self._outbox.of_this_view(tag) else self._flush())

    def on_disconnected(self, now_ms: int) -> list[Effect]:
        """Leave the view, because messaging is gone.

        Resources continue to run. The next view begins a new join.
        """
        self._joining.part(self.view)
        self._remember_attributes()
        if self.view is not None:
            self.attributes.on_view(map(str, self.view.member_ids))
            self._renewed |= self.view.member_ids
        self._promises.on_view(frozenset())
        self.view = None
        self.dc = None
        self.coordinator = None
        self._joining.drop_out()
        self._outbox.forget_all()
        self._memory.ordered.clear()  # Other members receive the results meanwhile.
        self.open = False
        return [ChangesAllowed(False), *self._cancel_unconfirmed("messaging is gone")]

    # --- joining -----------------------------------------------------------------------------------------------------

    def _on_facts(self, facts: Facts, now_ms: int) -> list[Effect]:
        join = self._joining.join
        agreement = None if join is None else join.on_facts(facts)
        if agreement is None:
            return self._joining.refuse(self.view)
        self.dc = agreement.dc
        if agreement.transfer:
            return self._joining.send_cib(agreement)
        return self._tell_history(agreement) + self._check_synced(now_ms)

    def _on_cib_copy(self, sender: int, message: CibCopy, now_ms: int) -> list[Effect]:
        join = self._joining.join
        if join is None or join.agreement is None or not join.on_cib(sender):
            return []
        try:
            effects = self._joining.take_cib(sender, message, self.view)
        except MessageError as error:
            join.have_cib = False
            return [Record("bad_message", {"sender": sender, "error": str(error)})]
        return effects + self._tell_history(join.agreement) + self._check_synced(now_ms)

    def _tell_history(self, agreement: Agreement) -> list[Effect]:
        return self._joining.tell_history(agreement, self._attributes.own, self._orders.under_way)

    def _check_synced(self, now_ms: int) -> list[Effect]:
        agreement, join, view = self._joining.completed(self.view), self._joining.join, self.view
        if agreement is None or join is None or view is None:
            return []
        self._memory.on_synchronised(join.facts.values())
        self._memory.crashes.on_synchronised(join.facts.values(), now_ms)
        self._memory.newcomers.on_synchronised(self._cib.inventory.remote_machines)
        self._memory.had_quorum |= view.quorate and not self.shutting_down
        self._guard.on_synchronised(join.facts, agreement.source, self._cib.inventory.histories)
        name = next((member.name for member in view.members if member.node_id == agreement.dc), str(agreement.dc))
        fields = {"dc": name, "cib": str(self._cib.version), "source": agreement.source}
        effects: list[Effect] = [Record("dc", fields, causal.of_view(view.view_id)), Joined()]
        effects += self._open_if_allowed()
        effects += self._off.on_synchronised(self._cib.document, view, join.facts.values())
        self._note_startup(agreement, view, now_ms)
        for changes in self._fencing.survivors(self._cib.document, view):
            effects += self.publish(changes)
        if agreement.dc == self.me.node_id:
            self.coordinator = Coordinator(
                me=self.me.node_id,
                cib=self._cib,
                view=view,
                facts=join.facts,
                memory=self._memory,
                hands=self,
                guard=self._guard,
                expected_nodes=self.settings.expected_nodes,
                died=frozenset(self._silence.died),
                deadtime_ms=self.settings.deadtime_ms,
            )
            effects += self.coordinator.begin(now_ms)
        effects += [KeepAttributes(), *self._keep_places(), *self._remotes_in_use.keep()]
        is_dc = self.coordinator is not None
        for changes in self._attributes.set_while_away(join.facts.values(), is_dc):
            effects += self.publish(changes)
        effects += self._repeat_shutdown()
        told = self._attributes.for_newcomers(view, is_dc, now_ms)
        effects += [] if told is None else self.publish(told)
        return effects + self._resume_promises(agreement)

    def _note_startup(self, agreement: Agreement, view: View, now_ms: int) -> None:
        """Store how long to wait for the other members after a cold start.

        Every member does this, because any of them may be the DC before all have started.
        """
        document = self._cib.document
        if not membership.awaited(document, view, self.settings.expected_nodes):
            self._memory.startup_until_ms = None
        elif self._joining.seniority == 1 and agreement.cold_start:
            self._memory.startup_until_ms = now_ms + properties.dc_deadtime_ms(document)

    def _open_if_allowed(self, told: bool = False) -> list[Effect]:
        """Allow changes of the configuration if this view may make them, or if the DC has allowed them (`told`).

        All members do this after the same message.
        """
        if self.open or self.view is None:
            return []
        wanted, votes = self.settings.expected_nodes, self.settings.weights
        if not told and not membership.may_change(self._cib.document, self.view, wanted, votes):
            return []
        self.open = True
        return [ChangesAllowed(True, membership.speaks_for_all(self.view, votes, self._joining.unsaved))]

    def _remember_attributes(self) -> None:
        """Store this node's attributes before the view ends. A CIB from another member may lack them until the join is
        complete.
        """
        if self.has_joined and not self._joining.adopted:
            self._attributes.own = self.own_attributes()

    # --- changes and orders ------------------------------------------------------------------------------------------

    def _on_changes(self, sender: int, message: Changes, now_ms: int) -> list[Effect]:
        message = remote.believed(message, self._cib.document)
        updates = cleanup.without_absent(message.updates, self._cib.document, self.view.group if self.view else ())
        effective = list(self._cib.apply_status(updates))
        self._unrecorded.on_changes(updates)
        if message.words:
            words = self._attributes.updates_from(message, now_ms)
            updates += words
            effective += self._cib.apply_status(words)
        self._attributes.note(updates, self.view)
        self._fencing.on_started(remote.started(message))
        if sender in self.facts():
            self._guard.on_changes(self.facts()[sender].name, message, self._cib.document)
        effects: list[Effect] = self._keep_places()
        if any(isinstance(update, NodeState | EraseNode) for update in effective):
            effects += self._last_member.keep(self._cib.document, self.view)
            effects += self._off.on_status(self._cib.document, self.view)
        if self.shutting_down and any(isinstance(update, Attributes) for update in effective):
            effects += self._off.on_leaving(self._cib.document, self.me.name)
        effects += self._attributes.keep() if message.words else []
        if remotes := remote.connected_or_gone(message):
            self._memory.forget_orders(remotes)
            effects += self._remotes_in_use.keep() if self.synced else []
        for result in message.results:
            self._orders.forget(result.transition_key)
            self._memory.forget(result.transition_key)  # This node may have ordered it as an earlier DC.
            self._memory.ended.append(result.transition_key)
        effects += self._open_if_allowed(message.opens)
        effects += self._about_me(sender, message, effective)
        if self.shutting_down and not self.leaving:
            effects += map(LookAgain, cleanup.kept_on(str(self.me.node_id), message.updates, updates))
        if message.number and sender != self.me.node_id:
            effects.append(Acknowledge(sender, message.number))
        # Agents set attributes at each monitor. Those that leave the CIB as it is would flood the event log.
        routine = message.words and not message.updates and not effective
        if sender == self.me.node_id and not message.results and not message.expected and not routine:
            effects.append(Record("change", {"reason": message.reason}, causal.name_of(message.causes)))
        if self.coordinator is not None:
            effects += records.of_attributes(message, effective)
            effects += self.coordinator.on_changes(sender, message, effective, now_ms)
        return effects

    def _about_me(self, sender: int, message: Changes, effective: Sequence[Update]) -> list[Effect]:
        """Pass changes to the executors of this node and of the remote nodes that are connected to it.

        An executor already knows its own reports. It does not know what this member does as the DC (`expected`).
        """
        mine = str(self.me.node_id)
        reported = sender == self.me.node_id and bool(message.results) and not message.expected
        news = about_targets(message, effective) if reported else effective
        effects: list[Effect] = [*self._orders.forgotten(news)]
        if any(isinstance(update, Attributes | EraseNode) and update.node_id == mine for update in effective):
            effects += [KeepAttributes(), *self._repeat_shutdown()]
        return effects

    def _keep_places(self) -> list[Effect]:
        own = self._guard.own
        if own == self._kept_places:
            return []
        self._kept_places = own
        return [KeepPlaces(own)]

    def _on_orders(self, message: Orders, now_ms: int) -> list[Effect]:
        self._cib.apply_status(message.updates)
        refused = {} if self.view is None else self._guard.on_orders(message, self._cib.document, self.view)
        effects = self._keep_places()
        effects += self._orders.announce(message.arrivals)
        overtaking = self._orders.overtaking(message.orders)
        for order in message.orders:
            if order.action.executed_on != self.me.name:
                continue
            if order.transition_key in refused:
                record, changes = self._orders.refused(order, refused[order.transition_key])
                effects += [record, *self.publish(changes)]
            elif order.transition_key in overtaking:
                record, changes = self._orders.cancelled(order, f"{order.action.node} has just told its history")
                effects += [record, *self.publish(replace(changes, withdrawn=(order.transition_key,)))]
            elif order.action.kind is ActionKind.CLUSTER and order.action.task == "do_shutdown":
                effects += self._send_last_message(now_ms)
            elif self._orders.needs_confirmation(order):
                ticket, asking = self.promise(Changes(reason="an order needs confirmation", expected=True))
                effects += [*self._orders.begin(order, message.transition, ticket), *asking]
            else:
                effects += self._orders.begin(order, message.transition)
        return effects

    def _cancel_unconfirmed(self, why: str, node: str | None = None) -> list[Effect]:
        """End the orders that wait for confirmation, on one node or on all. The next decision orders them again."""
        effects: list[Effect] = []
        for ticket, (record, changes) in self._orders.cancel_unconfirmed(why, node).items():
            self._promises.close(ticket)
            self._outbox.add(changes)
            effects.append(record)
        return effects

    def on_operation(self, report: OperationReport, epoch_s: int, now_ms: int, on: str = "") -> list[Effect]:
        """Publish the result of an operation, its fail count and the end of its action as one message.

        `on` is the remote node whose executor ran the operation.
        """
        until_ms = self._orders.may_wait_until_ms(report, now_ms)
        record, changes = self._orders.ended(report, epoch_s, self.view, on)
        return [record, *self.publish(changes, until_ms)]

    def report(self, record: Record, changes: Changes) -> list[Effect]:
        """Log an event that nothing has ordered, and publish the changes that follow from it."""
        cause = self._memory.new_cause("check")
        return [replace(record, cause=cause), *self.publish(replace(changes, causes=(cause,)))]

    # --- remote nodes whose connection is here -----------------------------------------------------------------------

    def on_remote_up(
        self, name: str, lrm: str | None, *, fresh: bool, epoch_s: int, on_their_way: Iterable[Order] = ()
    ) -> list[Effect]:
        """Publish what runs on a remote node to which this node has connected.

        `on_their_way`: orders that the remote node will receive later. They stay in its history, because otherwise the
        cluster could start the same resource elsewhere meanwhile.
        """
        self._outbox.speaks_for.add(name)
        self._orders.on_connected(name)
        changes = remote.changes_when_up(
            self._cib.document, name, lrm, holder=self.me.name, fresh=fresh, epoch_s=epoch_s
        )
        later = (*on_their_way, *self._orders.waiting_for(name))
        pending = [status.pending(order.action, order.transition_key) for order in later]
        return self.publish(replace(changes, updates=(*changes.updates, *(each for each in pending if each))))

    def on_remote_gone(self, name: str, *, left: bool, taken_over: bool = False) -> list[Effect]:
        """Stop reporting for a remote node after its connection has ended.

        `left`: the connection was ended on purpose. `taken_over`: another member is connected now. Without either, the
        remote node is lost.
        """
        effects = self._cancel_unconfirmed(f"the connection to {name} has ended", name)
        self._outbox.speaks_for.discard(name)
        self._orders.forget_those_on(name)
        if left:
            return effects + self.publish(remote.changes_when_left(self._cib.document, name))
        changes = remote.changes_when_taken_over(self._cib.document, name, self.me.name) if taken_over else None
        return effects + (self._flush() if changes is None else self.publish(changes))

    def publish(self, changes: Changes, until_ms: int | None = None) -> list[Effect]:
        """Send changes to all members. They take effect when they are delivered.

        They are sent as soon as possible. With `until_ms`, they may wait so long for further ones.
        """
        if not changes.causes and not changes.expected:
            changes = replace(changes, causes=(self._memory.new_cause("change"),))
        self._outbox.add(changes, until_ms)
        return self._flush()

    # --- what clients wait for ---------------------------------------------------------------------------------------

    def promise(self, changes: Changes) -> tuple[int, list[Effect]]:
        """Publish a client's changes. Return a ticket, and the effects.

        When every member has the changes, the effect `Answer` with this ticket follows.
        """
        asked = self._promises.ask(changes)
        return asked.promises[0], self.publish(asked)

    def on_acknowledged(self, member: int, number: int) -> list[Effect]:
        """Answer the clients whose changes have reached all members. `member` has our messages up to `number`."""
        return self._answers(self._promises.acknowledged(member, number))

    def _answers(self, tickets: list[int]) -> list[Effect]:
        answers = self._promises.answers(tickets, self.view)
        return [*answers, *self._shutdown.on_confirmed(tickets), *self._orders.confirmed(tickets)]

    def _resume_promises(self, agreement: Agreement) -> list[Effect]:
        renewed = frozenset(self._renewed | agreement.histories)
        resumed = self._promises.resume(kept_document=not self._joining.adopted, renewed=renewed)
        self._renewed.clear()
        self._joining.adopted = False
        effects: list[Effect] = [*resumed.answers]
        for changes in resumed.again:
            effects += self.publish(changes)
        return effects

    def order(self, orders: Orders) -> list[Effect]:
        return [self._outbox.multicast(orders)]

    def set_attributes(
        self, node_id: str, uname: str, values: Mapping[str, str | None], reason: str, causes: Causes = ()
    ) -> list[Effect]:
        """Change transient attributes of any node, for a client or for an agent of this node."""
        return self.publish(Changes((Attributes(node_id, uname, dict(values)),), (), reason, causes=causes))

    def _flush(self) -> list[Effect]:
        view = self.view
        if view is None or not self.synced:
            return []
        return self._outbox.flush(lambda changes: self._fencing.still_true(changes, view))

    # --- fencing -----------------------------------------------------------------------------------------------------

    def fence(self, action: Action, transition_key: str, delay_ms: int, cause: str) -> list[Effect]:
        return self._fencing.for_transition(action, transition_key, delay_ms, self.view, cause, self._off.names)

    def fence_on_request(self, target: str, how: str, delay_ms: int = 0, reason: str = "") -> list[Effect]:
        """Fence a node on request. A fencing that is under way already answers this request, too."""
        return self._fencing.on_request(target, how, self.view, self._memory.new_cause("fence"), delay_ms, reason)

    def on_fencing_acts(self, target: str) -> int | None:
        """Return the incarnation that a fence device is about to end. None if the target is in no view."""
        return self._fencing.acts(target, self.view)

    def on_fenced(
        self, token: int, ok: bool, text: str, now_ms: int, epoch_s: int = 0, devices: str = ""
    ) -> list[Effect]:
        """Publish the result of a fencing that this node had requested.

        `epoch_s` is the time to record for a node that was unfenced. `devices`: those that have fenced it.
        """
        job = self._fencing.ended(token)
        if job is None:
            return []
        if ok and job.is_outdated(self._cib.document, self.view):
            ok, text = False, f"{job.target} came back after that ({text}), and has gone again since"
        fields = {"target": job.target, "action": job.action, "text": text}
        if ok and devices:
            fields["devices"] = devices
        effects: list[Effect] = [Record("fenced" if ok else "fence_failed", fields, job.cause)]
        causes = (job.cause,) if job.cause else ()
        if ok and job.lets_in:
            effects += self.publish(changes_when_let_in(self._cib.document, self.view, job, epoch_s, causes))
        elif ok:
            effects += self.confirmed_off(
                job.target, job.action, job.transition_key, job.incarnation, causes, job.outlived
            )
        if self.coordinator is not None:
            effects += self.coordinator.on_fenced(job.transition_key, job.target, ok, text, now_ms, job.cause)
        return effects

    def confirmed_off(
        self,
        target: str,
        action: str,
        transition_key: str = "",
        incarnation: int | None = None,
        causes: Causes = (),
        outlived: bool = False,
    ) -> list[Effect]:
        """Publish that a node is off, and that nothing runs there any more.

        The node was fenced, or an operator has confirmed that it is off. `outlived`: see `changes_when_off`.
        """
        document, view = self._cib.document, self.view
        self._fencing.note_off(target, incarnation)
        effects = self.publish(
            changes_when_off(document, view, target, action, transition_key, incarnation, causes, outlived)
        )
        if action == "off" and not transition_key and not outlived and target in self.settings.expected_nodes:
            effects += self._off.on_ordered_off(target)
        # With a quorum disk or an arbiter, the settings have no votes.
        if outlived or len(self.settings.votes or self.settings.expected_nodes) != 2:
            return effects
        identity = membership.id_of(document, view, target)
        return [*self._last_member.tell_off(target, identity, incarnation, view), *effects]

    def on_cut_off(self, why: str, alive: Iterable[str]) -> list[Effect]:
        """Publish that another part of the cluster has cut this node off from its storage.

        `alive`: absent nodes that were cut off as well, but may use the storage again.
        """
        return self.publish(changes_when_cut_off(self._cib.document, self.me, why, alive))

    def on_alive(self, why: str, alive: Iterable[str]) -> list[Effect]:
        """Publish that these absent nodes have to be fenced again, because they may have taken their storage back."""
        return self.publish(changes_when_alive(self._cib.document, why, alive))

    def note_fencing(self, target: str, *, runs_on: bool) -> None:
        """Note whether a successful fencing has only cut its target off from the storage. Its result follows."""
        self._last_member.note_fencing(target, runs_on=runs_on)

    @property
    def may_have_rival(self) -> bool:
        """Whether the absent nodes may go on, too, because they may have quorum or need none."""
        even = self.view is not None and self._fencing.may_have_rival(self.view)
        return even or properties.ignores_quorum(self._cib.document)

    # --- from the daemon ---------------------------------------------------------------------------------------------

    def on_decision(self, number: int, graph: Graph | str, epoch_ms: int, now_ms: int) -> list[Effect]:
        """Pass the policy engine's answer to the DC: a graph, or an error."""
        if self.coordinator is None:
            return []
        effects = self.coordinator.on_decision(number, graph, epoch_ms, now_ms)
        if any(isinstance(effect, Resign) for effect in effects):
            self._joining.seniority = 1  # The election prefers the member that has been there longest.
        return effects

    def on_configuration_changed(self, reason: str, now_ms: int, cause: str = "") -> list[Effect]:
        """Ask for a new decision, because a client has changed the configuration."""
        machines = self._cib.inventory.remote_machines
        never_met = self._memory.newcomers.on_configuration_changed(self._cib.document, machines)
        effects: list[Effect] = [*self._remotes_in_use.keep()] if self.synced else []
        if self.coordinator is not None:
            effects += self.coordinator.on_configuration_changed(reason, now_ms, cause, never_met)
        return effects

    def request_shutdown(self, epoch_s: int, now_ms: int) -> list[Effect]:
        """Ask the cluster to move everything off this node; `Leave` follows, at the latest
        after shutdown-escalation.
        """
        if self.shutting_down:
            return []
        if self._joining.join is None and not self._executor.active() and not self._guard.arrivals():
            self._shutdown.leaving = True
            return [Leave("nothing runs here and there is no cluster to ask")]
        until_ms = now_ms + properties.shutdown_escalation_ms(self._cib.document)
        values = self._shutdown.request(epoch_s, until_ms)
        # A leaving node stops its resources anyway. So it need not fence itself when quorum is lost
        # (`no-quorum-policy=suicide`).
        self._memory.had_quorum = False
        cause = self._memory.new_cause("shutdown")
        record = Record("shutdown_requested", {"who": self.me.name}, cause)
        me = str(self.me.node_id)
        return [record, *self.set_attributes(me, self.me.name, values, "a node asks to shut down", (cause,))]

    def _send_last_message(self, now_ms: int) -> list[Effect]:
        """Ask every member to confirm this node's messages, because the node was ordered to leave.

        The node stays if it owes the result of a resource that the DC cannot know, such as a refreshed instance of a
        clone that has become anonymous. That result leads to a new decision, which repeats the order.
        """
        if self.leaving or self._executor.owes_a_result():
            return []
        ticket, effects = self.promise(Changes(reason=f"{self.me.name} leaves", expected=True))
        self._shutdown.on_order(ticket, now_ms)
        return effects

    def _needs_watchdog(self, *, confirmed: bool) -> bool:
        """Return whether resources may run here, and a part of the cluster may miss this node's goodbye."""
        document, view = self._cib.document, self.view
        relied_on = properties.setting(document, "have-watchdog").is_true or properties.watchdog_timeout_ms(document)
        if not relied_on or not any(self._guard.own.values()):
            return False
        return not confirmed or view is None or (not view.quorate and membership.any_lost(document, view))

    def _repeat_shutdown(self) -> list[Effect]:
        """Request the shutdown again if the request was lost, with its view or with this node's status."""
        values = self._shutdown.repeated(self.own_attributes())
        if not values:
            return []
        return self.set_attributes(str(self.me.node_id), self.me.name, values, "a node still asks to shut down")

    def on_tick(self, now_ms: int) -> list[Effect]:
        effects: list[Effect] = []
        self._outbox.on_tick(now_ms)
        effects += self._shutdown.on_tick(now_ms)
        if self.coordinator is not None:
            effects += self.coordinator.on_tick(now_ms)
            for release in self.attributes.due(now_ms):
                effects += self.publish(Changes(reason=f"{release.name} was set", words=(release,)))
        return effects + self._flush()
