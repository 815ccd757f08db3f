"""The mutation check: each mutant breaks one safety rule of messaging, in this process only. The simulator must notice
it.

A mutant is a set of replaced functions. `installed` replaces them for the duration of a block.
"""

import json
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, replace
from typing import Any

from messaging.daemon.persist import StateStore
from messaging.effects import Durable, Persist
from messaging.membership import views
from messaging.membership.connectivity_matrix import Matrix
from messaging.membership.crm_session import CrmSession
from messaging.membership.last_node import LastNode
from messaging.membership.node import Node
from messaging.membership.ordering import Ordering
from messaging.membership.tiebreak_evidence import TiebreakEvidence
from messaging.membership.view_numbers import ViewNumbers
from messaging.membership.views import Membership
from messaging.quorum import votes
from messaging.quorum.network_state import NetworkState
from messaging.tiebreak.qdisk_core import QuorumDiskCore
from messaging.types import ConfirmedOff, Direct, ViewId
from messaging.wire.channel import Channel
from messaging.wire.frame import FrameCodec, _Window
from messaging.wire.keyring import Key
from messaging.wire.messages import DirectMessage, Flush, Install, Ordered, Propose, Row

Patch = tuple[object, str, Callable[..., Any]]


@dataclass(frozen=True, slots=True)
class Mutant:
    """A change that breaks a safety rule on purpose. `breaks` names the rule."""

    name: str
    breaks: str
    patches: Callable[[], tuple[Patch, ...]]


@contextmanager
def install(mutant: Mutant | None) -> Iterator[None]:
    """Break a rule inside the context. None breaks nothing."""
    patches = mutant.patches() if mutant else ()
    before = [(where, attribute, getattr(where, attribute)) for where, attribute, _ in patches]
    try:
        for where, attribute, patched in patches:
            setattr(where, attribute, patched)
        yield
    finally:
        for where, attribute, original in before:
            setattr(where, attribute, original)


def installed(name: str | None) -> AbstractContextManager[None]:
    """Install the mutant of this name. Raise KeyError if there is none."""
    return install(MUTANTS[name] if name else None)


# --- quorum


def _judging(
    change: Callable[[votes.Ballots, votes.Rules], tuple[votes.Ballots, votes.Rules]],
) -> tuple[Patch, ...]:
    judge = votes.judge

    def judged(ballots: votes.Ballots, rules: votes.Rules) -> votes.Verdict:
        return judge(*change(ballots, rules))

    return ((votes, "judge", judged),)


def _dead_vote() -> tuple[Patch, ...]:
    return _judging(lambda b, r: (replace(b, present_votes=b.present_votes + (b.present_nodes < b.all_nodes)), r))


def _no_wait_for_all() -> tuple[Patch, ...]:
    return _judging(lambda b, r: (b, replace(r, wait_for_all=False)))


def _evidence_always() -> tuple[Patch, ...]:
    return _judging(lambda b, r: (replace(b, evidence=True), r))


def _any_tie_node() -> tuple[Patch, ...]:
    return _judging(lambda b, r: (replace(b, decides=True), r))


def _cut_off_claims() -> tuple[Patch, ...]:
    return _judging(lambda b, r: (replace(b, cut_off=False), r))


def _old_look() -> tuple[Patch, ...]:
    return ((NetworkState, "fresh", lambda self, now_ms: True),)


def _no_settling() -> tuple[Patch, ...]:
    found = NetworkState.found
    return ((NetworkState, "found", lambda self, word, now_ms, whole: found(self, word, now_ms, whole=True)),)


def _off_until_installed() -> tuple[Patch, ...]:
    accept = Membership._accept

    def accepted(self: Membership, propose: Propose, now_ms: int) -> None:
        with install(Mutant("", "", lambda: ((LastNode, "meets", lambda self, members: None),))):
            accept(self, propose, now_ms)

    return ((Membership, "_accept", accepted),)


def _late_confirmation() -> tuple[Patch, ...]:
    confirmed = LastNode.confirmed

    def believed(self: LastNode, event: ConfirmedOff, row: Row | None, now_ms: int) -> None:
        self._met_in = event.view_id
        confirmed(self, event, row, now_ms)

    return ((LastNode, "confirmed", believed),)


def _off_though_heard() -> tuple[Patch, ...]:
    died = LastNode.died
    return ((LastNode, "died", lambda self, node_id, heard_ms: died(self, node_id, 0)),)


def _off_without_waiting() -> tuple[Patch, ...]:
    return ((votes, "is_waiting_pair", lambda votes, rules: len(votes) == 2),)


def _never_off() -> tuple[Patch, ...]:
    return _judging(lambda b, r: (replace(b, others_off=False), r))


def _own_verdict() -> tuple[Patch, ...]:
    on_install = Membership._on_install

    def judged_here(self: Membership, sender: int, message: Install, now_ms: int) -> None:
        verdict = self.voters.verdict(dict.fromkeys(self._matrix.part(), self._matrix.own.flags))
        on_install(self, sender, replace(message, quorate=verdict.quorate, reason=verdict.reason), now_ms)

    return ((Membership, "_on_install", judged_here),)


# --- agreement


def _old_ballot() -> tuple[Patch, ...]:
    on_propose, accept = Membership._on_propose, Membership._accept

    def forgetful_propose(self: Membership, sender: int, message: Propose) -> None:
        self._numbers.promised = ViewId(0, 0)
        on_propose(self, sender, message)

    def forgetful_accept(self: Membership, propose: Propose, now_ms: int) -> None:
        self._numbers.promised = ViewId(0, 0)
        accept(self, propose, now_ms)

    return (Membership, "_on_propose", forgetful_propose), (Membership, "_accept", forgetful_accept)


def _not_all_accepts() -> tuple[Patch, ...]:
    def impatient(self: Membership, proposal: views.Proposal, now_ms: int) -> None:
        if 2 * (len(proposal.accepts) + 1) <= len(proposal.members):
            return
        received = self._ordering.freeze()
        proposal.accepts[self._me.node_id] = self._own_accept(proposal.ballot, received)
        proposal.flushes = tuple(views._flushes(proposal.accepts))
        proposal.deadline_ms = now_ms + views.FLUSH_MS
        for flush in proposal.flushes:
            self._start_flush(proposal, flush)
        self._check_flushed(proposal, now_ms)

    return ((Membership, "_check_accepts", impatient),)


def _forget_sequence() -> tuple[Patch, ...]:
    def persist(self: Membership) -> None:
        self._out.persist(Durable(0, self.seen_all))

    return ((Membership, "_persist", persist),)


def _reserve_nothing() -> tuple[Patch, ...]:
    def careless(self: ViewNumbers, ballot: ViewId, *, whole: bool) -> bool:
        self.promised = ballot
        return False

    return ((ViewNumbers, "accept", careless),)


def _persist_later() -> tuple[Patch, ...]:
    drain = Node._drain

    def drained(self: Node, now_ms: int) -> list[Any]:
        effects = drain(self, now_ms)
        return sorted(effects, key=lambda effect: isinstance(effect, Persist))

    return ((Node, "_drain", drained),)


# --- order and fate


def _skip_flush() -> tuple[Patch, ...]:
    flushes, finish = views._flushes, Ordering.finish

    def no_flushes(accepts: Any) -> list[Flush]:
        return [replace(flush, upto=0) for flush in flushes(accepts)]

    def finish_here(self: Ordering, upto: int) -> None:
        finish(self, self.received)

    return (
        (views, "_flushes", no_flushes),
        (Membership, "_start_flush", lambda self, proposal, flush: None),
        (Ordering, "finish", finish_here),
    )


def _no_freeze() -> tuple[Patch, ...]:
    def keep_delivering(self: Ordering) -> int:
        return self.received

    return ((Ordering, "freeze", keep_delivering),)


def _out_of_order() -> tuple[Patch, ...]:
    append = Ordering._append

    def hasty(self: Ordering, message: Ordered) -> None:
        if message.sender == self._me and message.sequence > 1 and message.sequence - 1 in self._log:
            message = replace(message, payload=self._log[message.sequence - 1].payload)
        append(self, message)

    return ((Ordering, "_append", hasty),)


def _lose_fate() -> tuple[Patch, ...]:
    finish = Ordering.finish

    def silent(self: Ordering, upto: int) -> None:
        for token in [token for token in self._outstanding if upto < self.received or not self._log]:
            del self._outstanding[token]
        finish(self, upto)

    return ((Ordering, "finish", silent),)


def _stale_direct() -> tuple[Patch, ...]:
    def credulous(self: CrmSession, sender: int, message: DirectMessage) -> None:
        self._out.notify(Direct(sender, message.payload))

    return (CrmSession, "on_direct", credulous), (Channel, "forget", lambda self: None)


# --- frames


def _accept_replays() -> tuple[Patch, ...]:
    return ((_Window, "admit", lambda self, incarnation, sequence: True),)


def _accept_old_incarnations() -> tuple[Patch, ...]:
    judge = FrameCodec._judge

    def forgetful(self: FrameCodec, link: int, data: bytes) -> Any:
        self._incarnations.clear()
        return judge(self, link, data)

    return ((FrameCodec, "_judge", forgetful),)


def _trust_everybody() -> tuple[Patch, ...]:
    return ((Key, "verify", lambda self, tag, *parts: True),)


# --- state on disk


def _one_copy() -> tuple[Patch, ...]:
    read_state = StateStore._read_state

    def careless(self: StateStore) -> Any:
        try:
            json.loads(self._machine.read(self._state))
        except FileNotFoundError:
            return read_state(self)
        except ValueError:
            return {"incarnation": 0, "sequence_ceiling": 0}
        return read_state(self)

    return ((StateStore, "_read_state", careless),)


def _begin_at_one() -> tuple[Patch, ...]:
    return ((ViewNumbers, "_begin_to_count", lambda self, whole: None),)


def _any_boot() -> tuple[Patch, ...]:
    def read(self: StateStore) -> dict[str, Any]:
        try:
            return {"seen_all": json.loads(self._machine.read(self._boot))["seen_all"]}
        except OSError, ValueError:
            return {}

    return ((StateStore, "_read_boot", read),)


# --- whose votes count, and evidence


def _evidence_for_ever() -> tuple[Patch, ...]:
    take = TiebreakEvidence.take

    def believe(self: TiebreakEvidence, holds: bool, until_ms: int | None, *rest: Any) -> None:
        take(self, holds or self.holds, None, *rest)

    return ((TiebreakEvidence, "take", believe),)


def _disk_without_tko() -> tuple[Patch, ...]:
    begin = QuorumDiskCore.__init__

    def hasty(self: QuorumDiskCore, *arguments: Any) -> None:
        begin(self, *arguments)
        self.stale_ms = self.hold_ms // 4

    return ((QuorumDiskCore, "__init__", hasty),)


def _disk_without_reading() -> tuple[Patch, ...]:
    return ((QuorumDiskCore, "_in_the_way", lambda self, peer: False),)


def _one_step() -> tuple[Patch, ...]:
    successor = votes.successor

    def hasty(roll: votes.Roll, ballot: ViewId, *rest: Any) -> votes.Roll:
        following = successor(roll, ballot, *rest)
        return following if following.pending is None else votes.Roll(ballot, following.pending)

    return ((votes, "successor", hasty),)


# --- staying together


def _old_rows() -> tuple[Patch, ...]:
    return ((Matrix, "_view_of", lambda self, row: row.view_id),)


def _broken_promise() -> tuple[Patch, ...]:
    return ((Membership, "_hears", lambda self, node_id: node_id in self._matrix.part()),)


def _no_patience() -> tuple[Patch, ...]:
    return ((Membership, "_disputed", lambda self, part, now_ms: False),)


MUTANTS = {
    mutant.name: mutant
    for mutant in (
        Mutant("dead-vote", "the vote of a node that is not in the view is counted", _dead_vote),
        Mutant("ignore-wait-for-all", "wait_for_all is ignored", _no_wait_for_all),
        Mutant("evidence-always", "the tie-breaker is taken to hold without evidence", _evidence_always),
        Mutant("any-tie-node", "auto_tie_breaker is taken to hold for whichever half", _any_tie_node),
        Mutant("cut-off-claims", "a half claims quorum although it has lost its network", _cut_off_claims),
        Mutant("old-look", "a half claims quorum by what it saw before the split", _old_look),
        Mutant("no-settling", "a node whose network is back does not wait until it hears the others", _no_settling),
        Mutant("off-until-installed", "a node counts as off after a view with it was accepted", _off_until_installed),
        Mutant("late-confirmation", "a fencing counts for a node that has been back since", _late_confirmation),
        Mutant("off-though-heard", "a fencing counts for a node that was heard afterwards", _off_though_heard),
        Mutant("off-without-waiting", "a node counts as off although it starts alone", _off_without_waiting),
        Mutant("never-off", "the last node needs its tie-breaker although the other is off", _never_off),
        Mutant("own-verdict", "each member judges quorum by itself", _own_verdict),
        Mutant("old-ballot", "a ballot below one that was accepted is accepted", _old_ballot),
        Mutant("not-all-accepts", "a view is installed when more than half have accepted", _not_all_accepts),
        Mutant("forget-sequence", "the reserved view sequence is not written down", _forget_sequence),
        Mutant("reserve-nothing", "a member does not write down how far the views it accepted went", _reserve_nothing),
        Mutant("persist-later", "effects that rely on the disk come before the write", _persist_later),
        Mutant("skip-flush", "members do not bring each other to the same messages", _skip_flush),
        Mutant("no-freeze", "messages are delivered after a member has said how far it is", _no_freeze),
        Mutant("out-of-order", "a member delivers another message at a place", _out_of_order),
        Mutant("lose-fate", "multicasts that were not delivered are forgotten", _lose_fate),
        Mutant("stale-direct", "direct messages from before a separation are delivered after it", _stale_direct),
        Mutant("accept-replays", "a frame is taken as often as it comes", _accept_replays),
        Mutant(
            "accept-old-lives",
            "frames of an older incarnation than one that was heard are taken",
            _accept_old_incarnations,
        ),
        Mutant("trust-everybody", "the proof in a frame is not checked", _trust_everybody),
        Mutant("one-copy", "a torn state file is taken for none, and its copy is not read", _one_copy),
        Mutant(
            "begin-at-one", "a node that lost its disk counts views from 1 while others are out of reach", _begin_at_one
        ),
        Mutant("any-boot", "the state of wait_for_all survives a reboot", _any_boot),
        Mutant("evidence-for-ever", "evidence outlives its end", _evidence_for_ever),
        Mutant(
            "disk-without-tko", "a claim on the disk is ignored long before tko intervals are over", _disk_without_tko
        ),
        Mutant("disk-without-reading", "a bid on the disk wins whatever others have written", _disk_without_reading),
        Mutant("one-step", "the votes that count change at once instead of in two views", _one_step),
        Mutant("old-rows", "the first to install a view believes the others' older rows and goes alone", _old_rows),
        Mutant("no-patience", "the first node to notice a death forms a view without the slower ones", _no_patience),
        Mutant("broken-promise", "a member gives up a view because a heartbeat overtook its install", _broken_promise),
    )
}
