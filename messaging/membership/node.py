"""One node of the messaging layer, without I/O: events in, effects out.

`Node` connects the peers (`messaging.membership.peers`), the matrix, the agreement on views, the order of messages and
the session of the local crm. The daemon and the simulator run this same class. `handle` takes one event and the time,
and returns the effects in their order. `due_ms` is the time for the next `TimerFired`.

A heartbeat takes this way:

    DatagramReceived -> failure detector (alive) -> matrix (the sender's row) -> agreement (does the view still fit?)
                                                                              -> ordering (what all have is forgotten)

A node whose timer fires late was itself stopped. Up to `deadtime`, it only excuses its peers, because it could not read
their heartbeats. After a longer stop, the others have continued without it. It then forms a view of its own without
quorum, until it has heard them again (`Membership.isolate`).

Before half of the cluster claims quorum, the agreement waits until this node has checked its network
(`messaging.quorum.network_state`). Usually it has done so already, when the peer was late.
"""

from agents.common.ticks import Ticks
from messaging.config import MessagingConfig, TieBreakerType, Timers
from messaging.effects import (
    CrmAttached,
    CrmDetached,
    CrmMulticast,
    CrmSend,
    CrmVouched,
    DatagramReceived,
    Durable,
    Effect,
    Event,
    Evicted,
    EvidenceChanged,
    Finished,
    HoldCrm,
    Installed,
    LeaveRequested,
    Level,
    LookedAround,
    Persist,
    Refused,
    Relisted,
    Started,
    StreamClosed,
    StreamOpened,
    StreamReceived,
    TimerFired,
    WaitingEnded,
    WishMade,
)
from messaging.errors import Malformed, invariant
from messaging.membership.connectivity_matrix import Matrix
from messaging.membership.crm_session import CrmSession
from messaging.membership.failure_detector import FailureDetector
from messaging.membership.heartbeats import OwnHeartbeats
from messaging.membership.network_check import NetworkCheck
from messaging.membership.ordering import Ordering
from messaging.membership.outbox import Outbox, ToMember
from messaging.membership.peer_streams import PeerStreams
from messaging.membership.peers import Peers
from messaging.membership.tiebreak_evidence import TiebreakEvidence
from messaging.membership.views import Membership, Phase
from messaging.membership.watched_nodes import WatchedNodes
from messaging.quorum.network_state import Finding, NetworkState, look_ms
from messaging.tiebreak import Surroundings
from messaging.types import ConfirmedOff, Member, View
from messaging.watchdog.core import Health
from messaging.wire.messages import DirectMessage, Message, Ordered, RowFlag, Submit, decode

LATE_TIMER_MS = 100
LEAST_LATE_TIMER_MS = 20
"""A timer that is later than `LATE_TIMER_MS` shows that this node was stopped. If the keepalive is shorter, it is the
limit, but never less than `LEAST_LATE_TIMER_MS`.
"""

NEVER_MS = 1 << 62

GOODBYE_MS = 1000
MAX_EVALUATIONS = 16
MAX_SPINS = 1000
"""Limit of consecutive events after which a timer is due at once.

Without it, an endless loop would run with real-time priority.
"""


def _look_limit_ms(config: MessagingConfig) -> int:
    """Return how long a look at the witnesses may take."""
    limit_ms, tie_breaker = 2 * look_ms(config.timers.deadtime_ms), config.quorum.tie_breaker
    return tie_breaker.timeout_ms + limit_ms if tie_breaker.kind is TieBreakerType.PING else limit_ms


class Node:
    """The core of one node's messaging, without I/O. `handle` takes an event and returns the effects."""

    def __init__(self, config: MessagingConfig, incarnation: int, durable: Durable, ticks: Ticks) -> None:
        me = config.node(config.node_id)
        self.config = config
        self.me = Member(me.node_id, me.name, incarnation)
        self.due_ms: int | None = None
        self.weight = 0
        """Weight of what this node runs, from its crm. Some tie-breakers prefer the side that runs more."""
        self._set_timers(config.timers)
        self._out = Outbox()
        self.matrix = Matrix(self.me, {node.node_id: node.votes for node in config.nodes}, self._timers.deadtime_ms)
        self.detector = FailureDetector(self._timers.warntime_ms, self._timers.deadtime_ms)
        self.ordering = Ordering(me.node_id, self._out)
        self.membership = Membership(config, self.me, durable, self.matrix, self.ordering, self._out)
        self.crm = CrmSession(me.node_id, self._timers.vouch_ms, self.matrix, self.ordering, self._out)
        self.streams = PeerStreams(me.node_id, self._timers.deadtime_ms, self._out)
        self.view: View | None = None
        self._ready_due_ms: int | None = None
        self._beats = OwnHeartbeats(config.timers, self.matrix, self.detector, self.ordering, self.streams, ticks)
        self._at_rest = False
        self._others_due_ms = NEVER_MS
        """Time of the next timer that is neither for a heartbeat nor for a silent peer."""
        self._distrust_until_ms: int | None = None
        self._goodbye_until_ms: int | None = None
        self._holding = False
        self._watchdogs = WatchedNodes(self.matrix, self.membership.voters)
        self.network_state = NetworkState(self._timers.deadtime_ms, _look_limit_ms(config))
        self.evidence = TiebreakEvidence(config, self.matrix, self.membership, self.network_state, self._out)
        self._network = NetworkCheck(config, self.matrix, self.membership, self.evidence, self.network_state, self._out)
        self.peers = Peers(
            config,
            self.matrix,
            self.detector,
            self.streams,
            self._beats,
            self.ordering,
            self.membership,
            self._watchdogs,
            self._network,
            self._out,
        )
        self._waits_for_look = False
        self._spins = 0
        self.matrix.set_flag(RowFlag.SEEN_ALL, durable.seen_all)

    @property
    def names(self) -> dict[int, str]:
        """The names of the cluster's nodes, by their id."""
        return self.peers.names

    # --- the one entry

    def handle(self, event: Event, now_ms: int) -> list[Effect]:
        """Take one event, and return the effects in order."""
        if self.evidence.until_ms is not None and now_ms >= self.evidence.until_ms:
            self.evidence.take(False, None)  # first of all: this node may have been stopped meanwhile
        if self.due_ms is not None and now_ms - self.due_ms > self._late_timer_ms:
            self._was_stopped(now_ms)
        elif self._at_rest:
            effects = self._everyday(event, now_ms)
            if effects is not None:
                return effects
        elif isinstance(event, DatagramReceived) and self.heard_again(event, now_ms):
            return []
        self._at_rest = False
        self._dispatch(event, now_ms)
        self._after_install()  # before the agreement goes on, perhaps to the next view at once
        self._run_timers(now_ms)
        agreement_due_ms = self.membership.due_ms()
        agreement_due = agreement_due_ms is not None and now_ms >= agreement_due_ms
        if self.peers.reach_changed or agreement_due:
            self.peers.update_hears(now_ms)
        if self.matrix.dirty or self.membership.moved or agreement_due or self._waits_for_look:
            self._waits_for_look = self._network.must_look(self.view, now_ms)
            if not self._waits_for_look:
                self._evaluate(now_ms)
        effects = self._drain(now_ms)
        self._set_due(now_ms)
        return effects

    def _everyday(self, event: Event, now_ms: int) -> list[Effect] | None:
        """Handle the usual events of a quiet node quickly. Return None if the event needs all of `handle`.

        A node is quiet if the last event was one of these or a complete heartbeat, and if the next heartbeat has no
        news. Then only the heartbeat itself, the silence of a peer or a rare timer can be due.
        """
        if isinstance(event, DatagramReceived):
            return [] if self.heard_again(event, now_ms) else None
        if isinstance(event, CrmVouched):
            if self.due_ms is None or now_ms >= self.due_ms:
                return None
            self.crm.vouch(now_ms)
            return []  # `due_ms` may now be too early; a heartbeat or that timer sets it again
        if not isinstance(event, TimerFired) or not self._beats.due_ms <= now_ms < self._others_due_ms:
            return None
        beat_due_ms = self._beats.tick_after(now_ms)
        if not self.detector.in_time(now_ms, beat_due_ms):
            return None
        beat = self._beats.repeat(now_ms, beat_due_ms)
        if beat is None:
            return None
        if self._others_due_ms <= beat_due_ms:  # That is usually the limit for crm's vouching, which has moved since.
            self._set_due(now_ms)
            return [beat]
        self.due_ms, self._spins = min(beat_due_ms, self._others_due_ms), 0
        if self.detector.due_ms is not None and self.detector.due_ms < self.due_ms:
            self.due_ms = self.detector.due_ms
        return [beat]

    def heard_again(self, event: DatagramReceived, now_ms: int) -> bool:
        """Handle the usual heartbeat quickly: it is in time, and repeats the previous one.

        Return True if no effects follow and `due_ms` stays the same.
        """
        due_ms = self.due_ms
        if due_ms is None or now_ms >= due_ms or self.peers.last_payload.get(event.sender) != event.payload:
            return False
        return self.detector.heard_in_time(event.sender, event.incarnation, event.link, now_ms)

    def _dispatch(self, event: Event, now_ms: int) -> None:
        match event:
            case DatagramReceived():
                self.peers.on_datagram(event, now_ms)
            case StreamReceived(peer, payload):
                self._on_stream(peer, payload, now_ms)
            case TimerFired():
                pass
            case CrmMulticast():
                self.crm.multicast(event)
            case CrmSend(target, payload):
                self.crm.send(target, payload)
            case CrmVouched():
                self.crm.vouch(now_ms)
            case StreamOpened(peer, incarnation):
                self.peers.on_stream_opened(peer, incarnation, now_ms)
            case StreamClosed(peer):
                self.peers.on_stream_closed(peer, now_ms)
            case CrmAttached():
                self.crm.attach(now_ms)
            case CrmDetached(graceful):
                self.crm.detach(graceful, self._agreement_runs())
            case EvidenceChanged(holds, until_ms, members):
                self.evidence.take(holds and (until_ms is None or now_ms < until_ms), until_ms, members)
                if self.evidence.pings:
                    self._network.found(Finding.SEES if holds else Finding.BLIND, self.view, now_ms)
            case LookedAround(word):
                asked = self.network_state.looking
                self._network.found(word, self.view, now_ms)
                if asked:
                    self.evidence.ask()  # the tie-breaker needs the result
            case Evicted(by):
                if self.membership.phase is not Phase.LEFT:
                    self._stand_alone(f"node {by} has evicted this node: it goes on without us", now_ms)
            case Refused(by):
                self.peers.on_refused(by)
            case WishMade(wish):
                self.membership.ask(wish)
            case Relisted(config):
                self._relist(config, now_ms)
            case WaitingEnded():
                self.membership.stop_waiting()
                self.network_state.overrule()
                self._network.show(self.view)
            case ConfirmedOff(node_id):
                self.membership.last_node.confirmed(event, self.matrix.direct.get(node_id), now_ms)
            case LeaveRequested():
                self._leave(now_ms)
            case Started():
                self._beats.begin(now_ms)
                self._ready_due_ms = now_ms + self._timers.initdead_ms

    def announce_tie_breaker(self, *, silent: bool) -> None:
        """Tell the others whether this node's tie-breaker answers."""
        self._announce(RowFlag.TIE_BREAKER_SILENT, silent)

    def disk_has(self, stored: Durable | None) -> None:
        """Note which state is on the disk after a `Persist`. None: the newest state could be written.

        The node continues even if the disk fails.
        """
        self.membership.disk_has(stored)
        self._at_rest = False

    def _announce(self, flag: int, on: bool) -> None:
        """Set a flag for the next heartbeat, without waiting for an event."""
        self.matrix.set_flag(flag, on)
        self._at_rest = self._at_rest and not self.matrix.changed

    def _agreement_runs(self) -> bool:
        return self.membership.phase in (Phase.LEADING, Phase.ACCEPTED)

    # --- messages of peers

    def _on_stream(self, peer_id: int, payload: bytes, now_ms: int) -> None:
        if not self.streams.has(peer_id):
            return
        try:
            body = self.streams.received(peer_id, payload)
            if body is not None:
                self._on_message(peer_id, decode(body), now_ms)
        except Malformed as error:
            self.peers.sent_nonsense(peer_id, error, now_ms)

    def _on_message(self, sender: int, message: Message, now_ms: int) -> None:
        match message:
            case Ordered():
                self.ordering.on_ordered(sender, message)
            case Submit():
                self.ordering.on_submit(sender, message)
            case DirectMessage():
                self.crm.on_direct(sender, message)
            case _:
                self.membership.on_message(sender, message, now_ms)

    # --- time

    def _was_stopped(self, now_ms: int) -> None:
        silent_ms = now_ms - self._beats.last_ms
        if silent_ms < self._timers.deadtime_ms:
            self._out.report(Level.WARNING, f"this node was stopped for {silent_ms} ms: excusing the others")
            self.detector.excuse(now_ms + 2 * self._timers.keepalive_ms)
            return
        self._stand_alone(
            f"this node was stopped for {silent_ms} ms, longer than deadtime: the others go on without it", now_ms
        )

    def _stand_alone(self, why: str, now_ms: int) -> None:
        """Form a view without quorum, because the others have continued without this node.

        The node claims no quorum until it hears the others again, or until a deadtime has passed.
        """
        self._out.report(Level.ERROR, why)
        self._distrust_until_ms = now_ms + self._timers.deadtime_ms
        self.matrix.set_flag(RowFlag.DISTRUSTED, True)
        self.membership.last_node.forget()
        self.peers.lose_all(now_ms)
        if self.membership.phase is not Phase.LEFT:
            self.membership.isolate(now_ms)
            self._after_install()

    def _run_timers(self, now_ms: int) -> None:
        self.peers.expire(now_ms)
        self.matrix.expire(now_ms)
        if self.network_state.due_ms is not None and now_ms >= self.network_state.due_ms:
            self._network.expire(self.view, now_ms, self.detector.silent_ms(now_ms))
        if self._ready_due_ms is not None and now_ms >= self._ready_due_ms:
            self._ready_due_ms = None
            self.matrix.set_flag(RowFlag.READY, True)
        if self._distrust_until_ms is not None and now_ms >= self._distrust_until_ms:
            self._distrust_until_ms = None
            self.matrix.set_flag(RowFlag.DISTRUSTED, False)
        if self.crm.vouch_due_ms is not None and now_ms >= self.crm.vouch_due_ms:
            self.crm.expire(now_ms, self._agreement_runs())
        if self._goodbye_until_ms is not None and (now_ms >= self._goodbye_until_ms or self._goodbye_heard()):
            self._goodbye_until_ms = None
            self._out.add(Finished())

    def _evaluate(self, now_ms: int) -> None:
        for _ in range(MAX_EVALUATIONS):
            self.evidence.check()
            self._network.compare(self.view, now_ms)
            self.membership.evaluate(now_ms)
            self._after_install()
            self.peers.update_hears(now_ms)
            if not self.matrix.dirty:
                return
        invariant(False, "the agreement does not come to rest")

    def _after_install(self) -> None:
        view = self.membership.view
        if view is not None and view is not self.view:
            self.view = view
            self._watchdogs.installed(view, self.names)
            self.peers.installed(view)
            self.crm.installed(view)
            self._network.show(view)

    def _leave(self, now_ms: int) -> None:
        if self._goodbye_until_ms is not None:
            return
        self._goodbye_until_ms = now_ms + min(GOODBYE_MS, self._timers.deadtime_ms)
        self.matrix.set_flag(RowFlag.LEAVING, True)
        self.matrix.set_flag(RowFlag.ATTACHED, False)
        self.membership.leave()
        self.matrix.set_flag(RowFlag.SEEN_ALL, False)

    def _goodbye_heard(self) -> bool:
        """Return whether every member that this node hears has installed a view without it."""
        if self.matrix.changed:
            return False  # the goodbye has not been sent yet
        if self.view is None:
            return True
        rows = [self.matrix.direct.get(node_id) for node_id in self.view.member_ids - {self.me.node_id}]
        return all(row is None or row.view_id > self.view.view_id for row in rows)

    def _set_due(self, now_ms: int) -> None:
        others_due_ms = NEVER_MS
        for moment in (
            self._ready_due_ms,
            self._distrust_until_ms,
            self.crm.vouch_due_ms,
            self._goodbye_until_ms,
            self.streams.grace_due_ms,
            self.evidence.until_ms,
            self.network_state.due_ms,
            None if self._waits_for_look else self.membership.due_ms(),
        ):
            if moment is not None and moment < others_due_ms:
                others_due_ms = moment
        self._others_due_ms = others_due_ms
        due_ms = min(self._beats.due_ms, others_due_ms)
        if self.detector.due_ms is not None and self.detector.due_ms < due_ms:
            due_ms = self.detector.due_ms
        if due_ms > now_ms:
            self.due_ms, self._spins = due_ms, 0
            return
        self.due_ms = now_ms
        self._spins += 1
        invariant(self._spins < MAX_SPINS, "a timer is due for ever")

    # --- output

    def _drain(self, now_ms: int) -> list[Effect]:
        """Return the effects of this event in this order: writes to disk, views, this node's heartbeat, the rest."""
        effects: list[Effect] = []
        persists: list[Effect] = []
        installed: list[Effect] = []
        entries = self._out.take() if self._out.any else ()
        for entry in entries:
            if isinstance(entry, ToMember):
                self.peers.send(entry, effects, now_ms)
            elif isinstance(entry, Persist):
                persists.append(entry)
            elif isinstance(entry, Installed):
                installed.append(entry)
            else:
                effects.append(entry)
        full = self.ordering.full
        if entries or self._holding:  # else nothing was sent that could have filled a channel
            full = full or self.streams.full
        if full != self._holding:
            self._holding = full
            self.crm.hold(self._holding, now_ms)
            effects.append(HoldCrm(self._holding))
        if not self.matrix.changed and now_ms < self._beats.due_ms:
            return persists + installed + effects
        beat = self._beats.take(now_ms, goodbye=self._goodbye_until_ms is not None)
        if beat is None:
            return persists + installed + effects
        self._at_rest = self._beats.plain and self._has_rest()
        return [*persists, *installed, beat, *effects]

    def _has_rest(self) -> bool:
        """Return whether only heartbeats are due, as far as this node knows."""
        return self.matrix.uniform and not (
            self._goodbye_until_ms or self.peers.reach_changed or self.matrix.dirty or self.membership.moved
        )

    # --- nodes that come and go

    def _set_timers(self, timers: Timers) -> None:
        self._timers = timers
        self._late_timer_ms = min(LATE_TIMER_MS, max(LEAST_LATE_TIMER_MS, timers.keepalive_ms))

    def _retime(self, config: MessagingConfig, now_ms: int) -> None:
        """Use other timers from now on. Send the next heartbeat at once, because the others may expect it sooner."""
        timers = config.timers
        self._set_timers(timers)
        self.matrix.retime(timers.deadtime_ms)
        self.detector.retime(timers.warntime_ms, timers.deadtime_ms, now_ms)
        self.streams.retime(timers.deadtime_ms)
        self.network_state.retime(timers.deadtime_ms, _look_limit_ms(config))
        self._beats.retime(timers)
        self._beats.due_ms = now_ms
        self._out.report(
            Level.WARNING, f"a heartbeat every {timers.keepalive_ms} ms, dead after {timers.deadtime_ms} ms from now on"
        )

    def _relist(self, config: MessagingConfig, now_ms: int) -> None:
        """Use another configuration. Nodes that are no longer listed have left before, or are lost now."""
        if config.timers != self._timers:
            self._retime(config, now_ms)
        before = self.names
        other_rule = config.quorum.tie_breaker.kind is not self.config.quorum.tie_breaker.kind
        self.config = config
        self.peers.relist(config)
        self.matrix.relist(config.votes)
        self.membership.relist(config)
        self.evidence.relist(config)
        self._network.relist(config)
        if other_rule:
            self.evidence.take(False, None)  # The evidence of a ping node would never end.
            self.network_state.retime(config.timers.deadtime_ms, _look_limit_ms(config))
            if self.view is not None:
                self._watchdogs.installed(self.view, self.names)
        if self.names != before:
            listed = ", ".join(self.names.values())
            self._out.report(Level.WARNING, f"the nodes of the cluster are now {listed}")

    # --- for the tie-breaker

    def surroundings(self, without: frozenset[int] = frozenset()) -> Surroundings:
        """Return the state of the cluster for the tie-breaker. `without`: nodes that leave."""
        return self.evidence.surroundings(
            self.view, without.union(self.detector.late()), self.weight, refused=bool(self.peers.refused_by)
        )

    # --- for the watchdog

    def health(self, now_ms: int) -> Health:
        """Return the facts from which the watchdog decides whether this node may continue.

        The view may be about to change, so the peers that are heard now also count. The time of their last heartbeat
        decides, because the failure detector excuses peers whenever this node itself was delayed.
        """
        view, me = self.view, self.me.node_id
        limit_ms = self._timers.deadtime_ms + 2 * self._timers.keepalive_ms
        fresh = {peer_id for peer_id, peer in self.detector.alive.items() if now_ms - peer.heard_ms < limit_ms} | {me}
        together = {each: row.flags for each, row in self.matrix.part().items() if each in fresh}
        now_quorate = self.membership.voters.verdict(together).quorate
        return Health(
            quorate=view is not None and view.quorate and now_quorate,
            in_group=view is not None and me in view.group,
            attached=self.crm.attached,
            departed=not self.crm.attached and bool(self.matrix.own.flags & RowFlag.GROUP_LEAVING),
        )

    def announce_watchdog(self, watched: bool) -> None:
        """Tell the others whether a watchdog resets this node when it is lost."""
        self._watchdogs.own = watched
        self._announce(RowFlag.WATCHED, self._watchdogs.counts)

    def watched(self) -> dict[str, bool]:
        """Return for each other node whether a watchdog resets it when it is lost."""
        return self._watchdogs.resets(self.names)
