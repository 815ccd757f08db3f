"""Decides whether this node is master on the quorum disk, which breaks ties between halves of a cluster. No I/O.

Only the *master* on the disk has evidence. So after an even split, the half with the master wins. A master stays master
while it can write in time and its part of the cluster could win. If there is no master, the node with the lowest id
among those whose part could win becomes master.

Each node works in cycles, one every `interval_ms`. It writes its own block. After the write has returned, it reads all
blocks.

There are never two masters, even if a node or the disk is slow or stops. This has three reasons:

  1. A claim (a bid or mastership) is *held* from the time when a block with it was written, until `hold_ms` after this
     write *began*. The next write extends the claim only if it *returns* before this end. A node gives up a claim that
     has ended, and begins again with a bid.
  2. A node ignores the claim of another node only if its block did not change for `stale_ms`. This time begins with the
     end of the first read that found this content, and ends with the beginning of the last one. `hold_ms` is shorter,
     so a claim is never ignored while it is held. If it had been extended after the first of these reads, the last one
     would have seen that write.
  3. A bidder becomes master only after a read that began after its own claim was written, and that found no claim to
     respect. If two nodes held claims at the same time, the one that wrote its claim later would have read the other
     claim. (Of two bidders, the one with the higher id withdraws its bid. A bidder gives way to a master.)

A new master must not give quorum to a second half either. The members of a master's view rely on its evidence until
they notice that it is dead. So no node bids while a block reports a quorate view of other nodes, until the writer of
this block has been silent for `rest_ms`. This is a deadtime longer than `stale_ms`. If no node is left that could rely
on the writer, `stale_ms` is enough.

The rules compare only durations, never the clocks of two nodes. `stale_ms` has a margin of `interval_ms` for clocks
that run at different speeds. Evidence always has an end, so a node that was paused finds it expired.

A block that cannot be read, or has a wrong checksum, counts as the claim of an unknown node until it is stale. If the
disk fails or does not answer, this node's claim ends.

All this needs one common disk. If the path leads to different disks on different nodes, each disk would have a master,
and both halves of a split would win. But a node with evidence writes to its disk, and the members tell each other who
has evidence. If a node has evidence, and its block does not change here, it uses another disk. Then only one of the
masters may stay: the first one, or the one with the lower id if both began at the same time. The other node bids only
while it hears that no node has evidence, or after the holder has left cleanly. After a split it cannot know this.

Without `master_wins`, each node has evidence if it could win and has just written and read. This evidence ends
`hold_ms` after the write began. Both halves may then win, and fencing decides. So there are no marks against nodes.

The master writes a mark against each node that its view lost without a goodbye. If a node finds a mark against its
present incarnation, it continues alone, without quorum. A mark counts only while its writer is master.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from messaging.errors import invariant
from messaging.tiebreak import Surroundings
from messaging.tiebreak.qdisk_blocks import (
    EMPTY,
    Claim,
    Mark,
    State,
    mark_block,
    pack,
    state_block,
    unpack_mark,
    unpack_state,
)
from messaging.types import Member

HAND_OVER_INTERVALS = 6
"""Number of intervals within which a node that may bid becomes master, after the master has resigned."""


@dataclass(frozen=True, slots=True)
class Cycle:
    """The work of one cycle on the disk: read the block `own`, write some blocks in order, then read others."""

    own: int
    writes: tuple[tuple[int, bytes], ...]
    reads: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of a cycle, in the node's own monotonic milliseconds.

    `blocks` is empty if anything failed. `written_ms` is None if the write failed; the write may still have happened,
    or happen later. `before` is the previous content of the node's own block. `uuid` is the disk's present one, empty
    if it was not read.
    """

    write_began_ms: int
    written_ms: int | None = None
    read_began_ms: int = 0
    read_ms: int = 0
    blocks: Mapping[int, bytes] | None = None
    before: bytes | None = None
    error: str = ""
    uuid: str = ""


@dataclass(frozen=True, slots=True)
class Evidence:
    """This node has evidence until this time, unless a later effect changes it."""

    until_ms: int


@dataclass(frozen=True, slots=True)
class NoEvidence:
    pass


@dataclass(frozen=True, slots=True)
class Evicted:
    """The master `by` has continued without this incarnation of this node."""

    by: str


@dataclass(frozen=True, slots=True)
class Relabelled:
    """The disk has a new label. A node that continues with the old one would not be understood, and could never win."""


@dataclass(frozen=True, slots=True)
class Say:
    """A line for the log. `trouble`: an administrator should look at it."""

    text: str
    trouble: bool = False


Effect = Evidence | NoEvidence | Evicted | Relabelled | Say


@dataclass(slots=True)
class Peer:
    """The last known content of another node's block."""

    raw: bytes
    since_ms: int
    stale: bool = False
    state: State | None = None
    buried: bool = False
    """True if the node has been silent for so long that no other node relies on it any more."""
    seen_ms: int = 0
    """Start time of the last reading that found the block unchanged."""
    alive: bool = False
    """True if the block has changed since this node first read it."""


class QuorumDiskCore:
    """One node's part in deciding who is master on the quorum disk.

    Calls alternate: `begin`, then `finish` with the outcome of the cycle that `begin` returned.
    """

    def __init__(
        self,
        me: Member,
        uuid: str,
        nodes: Mapping[int, str],
        interval_ms: int,
        tko: int,
        deadtime_ms: int = 0,
        *,
        master_wins: bool = True,
    ) -> None:
        invariant(tko >= 3, "tko of a quorum disk is at least 3")
        self.me = me
        self.master_wins = master_wins
        self.uuid = uuid
        self.stale_ms = tko * interval_ms
        self.hold_ms = (tko - 1) * interval_ms
        self.rest_ms = self.stale_ms + deadtime_ms
        self.hand_over_ms = self.stale_ms + HAND_OVER_INTERVALS * interval_ms
        """Longest wait for a successor. A node that has just started does not bid for `stale_ms`."""
        self.claim = Claim.NONE
        self.held_until_ms = 0
        self._evidence_until_ms = 0
        self.evicted_by = ""
        self.error = ""
        self.peers: dict[int, Peer] = {}
        self._nodes = dict(nodes)
        self._relisted: dict[int, str] | None = None
        self._counter = 0
        self._written = self._last_written = EMPTY
        self._written_claim = Claim.NONE
        self._quiet_until_ms: int | None = None
        self._seen_all_blocks = False
        self._surroundings = Surroundings(False)
        self._lost: dict[int, int] = {}
        self._marks: dict[int, Mark | None] = {}
        self._foreign = ""
        self._foreign_until_ms = 0
        self._claimed: dict[int, int] = {}
        """For each other node: the time since which it has claimed in every cycle to have evidence."""
        self._looked_ms = 0
        self._elsewhere: dict[int, int] = {}
        """Nodes that have another disk, and since when that is known."""
        self._failed_until_ms = 0
        self._known_own = False

    def relist(self, nodes: Mapping[int, str]) -> None:
        """Replace the list of the cluster's nodes, from the next cycle on."""
        self._relisted = dict(nodes)

    # --- a cycle

    def begin(self, surroundings: Surroundings, now_ms: int) -> tuple[list[Effect], Cycle]:
        """Return the blocks to write and to read now. Effects come first, so a claim ends in this node before it ends
        on the disk.
        """
        if self._quiet_until_ms is None:  # a write of an earlier incarnation may still be in progress
            self._quiet_until_ms = now_ms + self.stale_ms
        if self._relisted is not None:
            self._nodes, self._relisted = self._relisted, None
            self.peers = {node_id: peer for node_id, peer in self.peers.items() if node_id in self._nodes}
            self._lost = {node_id: lost for node_id, lost in self._lost.items() if node_id in self._nodes}
        effects = self.expire(now_ms)
        self._note_losses(surroundings)
        self._surroundings = surroundings
        effects += self._look_for_other_disks(now_ms)
        if self.claim is not Claim.NONE and not (surroundings.may_win and not self.evicted_by and not self._foreign):
            effects += self._give_up(
                "ends: this node leaves, is not fit, or its part of the cluster cannot win", trouble=False
            )
        if self.may_bid(now_ms):
            self.claim = Claim.BID
            self.held_until_ms = 0
        self._counter += 1
        self._written_claim = self.claim
        self._last_written, self._written = (
            self._written,
            pack(
                State(
                    uuid=self.uuid,
                    node_id=self.me.node_id,
                    name=self.me.name,
                    incarnation=self.me.incarnation,
                    counter=self._counter,
                    claim=self.claim,
                    able=self._able(now_ms),
                    view=surroundings.view,
                    members=tuple(member.node_id for member in surroundings.members),
                    quorate=surroundings.quorate,
                )
            ),
        )
        writes = [(state_block(self.me.node_id), self._written), *self._mark_writes()]
        reads = [state_block(node_id) for node_id in self._nodes] + [mark_block(node_id) for node_id in self._nodes]
        return effects, Cycle(state_block(self.me.node_id), tuple(writes), tuple(sorted(reads)))

    def finish(self, outcome: Outcome, now_ms: int) -> list[Effect]:
        """Handle the outcome of a cycle."""
        effects: list[Effect] = []
        if outcome.error:
            self._failed_until_ms = now_ms + self.stale_ms
        if outcome.error != self.error:
            self.error = outcome.error
            effects.append(Say(f"quorum disk: {outcome.error or 'reads and writes again'}", bool(outcome.error)))
        if outcome.written_ms is None:
            if self.claim is not Claim.MASTER:
                self.claim = Claim.NONE
                self._quiet_until_ms = now_ms + self.stale_ms
            self._known_own = False
        else:
            self._extend(outcome.write_began_ms, outcome.written_ms)
        effects += self.expire(now_ms)
        if outcome.written_ms is not None and outcome.blocks is not None:
            effects += self._check_own(outcome.before, now_ms)
            effects += self._observe(outcome.blocks, outcome.read_began_ms, outcome.read_ms)
            if outcome.uuid not in ("", self.uuid):
                return [*effects, *self._give_up("is void: the disk was made anew, or overwritten"), Relabelled()]
            if self.claim is Claim.BID and self._written_claim is Claim.BID and now_ms < self.held_until_ms:
                effects += self._compare()
            if not self.master_wins and self._able(now_ms):
                self._evidence_until_ms = outcome.write_began_ms + self.hold_ms
                return [*effects, Evidence(self._evidence_until_ms)]
        if self.claim is Claim.MASTER and self.master_wins:
            effects.append(Evidence(self.held_until_ms))
        return effects

    def evidence_until_ms(self) -> int:
        """Return how long the evidence is valid; 0 if there is none."""
        if not self.master_wins:
            return self._evidence_until_ms
        return self.held_until_ms if self.claim is Claim.MASTER else 0

    def expire(self, now_ms: int) -> list[Effect]:
        """End a claim that was not extended in time."""
        if self.claim is Claim.NONE or now_ms < self.held_until_ms or not self.held_until_ms:
            return []
        return self._give_up("ran out: it was not written in time")

    def resign(self) -> list[Effect]:
        """Stop being master, because this node does not belong to the cluster any more."""
        return self._give_up("ends: this node is none of the cluster's", trouble=False)

    def _give_up(self, why: str, *, trouble: bool = True) -> list[Effect]:
        was, self.claim, self.held_until_ms = self.claim, Claim.NONE, 0
        if was is not Claim.MASTER:
            return []
        said = Say(f"this node's mastership on the quorum disk {why}", trouble)
        return [NoEvidence(), said] if self.master_wins else [said]

    # --- the own claim

    def _extend(self, began_ms: int, written_ms: int) -> None:
        """Extend the claim after a write in time (rule 1).

        A late write extends nothing, because another node may have ignored the claim meanwhile.
        """
        if self._written_claim is Claim.NONE or self.claim is Claim.NONE:
            return
        if not self.held_until_ms or written_ms < self.held_until_ms:
            self.held_until_ms = began_ms + self.hold_ms

    def _able(self, now_ms: int) -> bool:
        if not self._surroundings.may_win or self.evicted_by or self._foreign or not self._seen_all_blocks:
            return False
        if self.claim is Claim.NONE and self.master_wins and not self._may_be_the_only_one():
            return False
        return now_ms >= self._failed_until_ms

    def may_bid(self, now_ms: int) -> bool:
        """Return whether the next cycle should start at once, because this node could become master."""
        if self.claim is not Claim.NONE:
            return False
        if not self._able(now_ms) or self._quiet_until_ms is None or now_ms < self._quiet_until_ms:
            return False
        return not any(
            self._yields_to(node_id, peer) or self._waits_for(peer) or self._others_have_quorum(peer)
            for node_id, peer in self.peers.items()
        )

    def _others_have_quorum(self, peer: Peer) -> bool:
        """Return whether a view without this node is quorate, or its members may still act as if it were."""
        state = peer.state
        if state is None or not state.quorate or peer.buried:
            return False
        ours = {self.me.node_id, *(member.node_id for member in self._surroundings.members)}
        if state.node_id in ours or self.me.node_id in state.members:
            return False
        return not peer.stale or bool(set(state.members) - ours - {state.node_id})

    def _waits_for(self, peer: Peer) -> bool:
        """Return whether the peer bids first. The lowest id does, so that the next master is known beforehand."""
        return peer.state is not None and not peer.stale and peer.state.able and peer.state.node_id < self.me.node_id

    def _compare(self) -> list[Effect]:
        """Become master if no other node has a claim. Withdraw this node's bid if another claim takes precedence.

        Call this only after a read that began later than the write of the bid.
        """
        others = {node_id: peer for node_id, peer in self.peers.items() if self._in_the_way(peer)}
        if not others:
            self.claim = Claim.MASTER
            return [Say("this node is master on the quorum disk")]
        if any(self._yields_to(node_id, peer) for node_id, peer in others.items()):
            self.claim, self.held_until_ms = Claim.NONE, 0
        return []

    def _in_the_way(self, peer: Peer) -> bool:
        """Return whether a claim of this peer must be respected.

        An unreadable block counts as a claim until it is stale.
        """
        return not peer.stale and (peer.state is None or peer.state.claim is not Claim.NONE)

    def _yields_to(self, node_id: int, peer: Peer) -> bool:
        if not self._in_the_way(peer):
            return False
        return peer.state is None or peer.state.claim is Claim.MASTER or node_id < self.me.node_id

    # --- the others

    def _observe(self, blocks: Mapping[int, bytes], began_ms: int, ended_ms: int) -> list[Effect]:
        for node_id in self._nodes:
            if node_id == self.me.node_id:
                continue
            raw = blocks[state_block(node_id)]
            peer = self.peers.get(node_id)
            if peer is None or peer.raw != raw:
                state = unpack_state(raw, self.uuid, node_id)
                self.peers[node_id] = Peer(raw, ended_ms, False, state, alive=peer is not None)
            else:
                peer.seen_ms = began_ms
                peer.stale = began_ms - peer.since_ms >= self.stale_ms
                peer.buried = began_ms - peer.since_ms >= self.rest_ms
        self._seen_all_blocks = True
        self._marks = {node_id: unpack_mark(blocks[mark_block(node_id)], self.uuid, node_id) for node_id in self._nodes}
        return self._check_mark() or self._check_last()

    def _check_last(self) -> list[Effect]:
        """Give way if the node that counts as off is master with quorum. An operator has unblocked it by mistake."""
        if not (self._surroundings.last and self.master_wins):
            return []
        for peer in self.peers.values():
            state = peer.state if peer.alive and not peer.stale else None
            if state and state.claim is Claim.MASTER and state.quorate and self.me.node_id not in state.members:
                return [Evicted(state.name)]
        return []

    def _check_own(self, before: bytes | None, now_ms: int) -> list[Effect]:
        """Report another writer of this node's block.

        The cause is two machines with one id, or two clusters on one disk.
        """
        known, self._known_own = self._known_own, True
        if not known or before is None or before == self._last_written:
            if self._foreign and now_ms >= self._foreign_until_ms:
                self._foreign = ""
            return []
        found = unpack_state(before, self.uuid, self.me.node_id)
        who = f"{found.name}, incarnation {found.incarnation}," if found else "somebody"
        text = f"{who} writes the block of node id {self.me.node_id} ({self.me.name}), which must be this node's alone"
        told, self._foreign = self._foreign, text
        self._foreign_until_ms = now_ms + self.stale_ms
        lost = self._give_up("is void: its block is written by another")
        return lost if told else [*lost, Say(f"quorum disk: {text}", True)]

    # --- other disks

    def _look_for_other_disks(self, now_ms: int) -> list[Effect]:
        """Find nodes that claim to have evidence but do not write to this disk. They use another one."""
        if not self.master_wins:
            return []
        effects: list[Effect] = []
        around = self._surroundings
        for node_id in [*self._elsewhere]:
            peer = self.peers.get(node_id)
            if peer is None or (peer.alive and not peer.stale) or node_id in around.graceful:
                del self._elsewhere[node_id]
        if now_ms - self._looked_ms >= self.stale_ms:
            self._claimed = {}  # the claims may have changed since the last reading
        self._looked_ms = now_ms
        self._claimed = {node_id: self._claimed.get(node_id, now_ms) for node_id in sorted(around.claimants)}
        for node_id in sorted(self._claimed.keys() & self.peers.keys() - self._elsewhere.keys()):
            peer = self.peers[node_id]
            # It may have died just now, and its last heartbeat still counts for a deadtime.
            if peer.seen_ms - max(peer.since_ms, self._claimed[node_id]) >= self.rest_ms + self.stale_ms:
                self._elsewhere[node_id] = now_ms
                effects.append(Say(f"quorum disk: {self.other_disk}", True))
        if self.claim is not Claim.NONE and any(self._gives_way_to(node_id, now_ms) for node_id in self._elsewhere):
            effects += self._give_up(f"is void: {self.other_disk}")
        return effects

    def _gives_way_to(self, node_id: int, now_ms: int) -> bool:
        """Return whether this master gives way to the master of another disk.

        The lower id stays master, unless the other does not give way.
        """
        if node_id not in self._surroundings.claimants:
            return False
        return node_id < self.me.node_id or now_ms - self._elsewhere[node_id] >= self.rest_ms + self.stale_ms

    def _may_be_the_only_one(self) -> bool:
        around = self._surroundings
        if any(node_id in self.peers and not self.peers[node_id].alive for node_id in around.claimants):
            return False
        return self._elsewhere.keys() <= around.part - around.claimants

    @property
    def other_disk(self) -> str:
        """A sentence if the nodes do not all use the same disk. Empty if no such difference is known."""
        if not self._elsewhere:
            return ""
        names = ", ".join(self._nodes[node_id] for node_id in sorted(self._elsewhere))
        return (
            f"{names} and this node have different disks under its name: "
            f"`device` must lead to the same one on all nodes"
        )

    # --- eviction

    def _check_mark(self) -> list[Effect]:
        mark = self._marks.get(self.me.node_id)
        valid = mark is not None and mark.incarnation == self.me.incarnation and self._is_master(mark)
        if mark is None or not valid:
            self.evicted_by = ""
            return []
        if self.evicted_by:
            return []
        self.evicted_by = mark.by_name
        effects = self._give_up(f"is void: node {mark.by_name} has evicted this node")
        # If the writer is in a later view with this node, it will soon remove its mark.
        together = self._surroundings.view > mark.view and mark.by in {
            each.node_id for each in self._surroundings.members
        }
        return effects if together else [*effects, NoEvidence(), Evicted(mark.by_name)]

    def _is_master(self, mark: Mark) -> bool:
        peer = self.peers.get(mark.by)
        if peer is None or peer.stale or peer.state is None:
            return False
        return peer.state.claim is Claim.MASTER and peer.state.incarnation == mark.by_incarnation

    def _note_losses(self, now: Surroundings) -> None:
        """Remember the members that disappeared without a goodbye, until they are back."""
        before = {member.node_id: member.incarnation for member in self._surroundings.members}
        present = {member.node_id: member.incarnation for member in now.members}
        for node_id, incarnation in before.items():
            if present.get(node_id) != incarnation and node_id not in now.graceful:
                self._lost[node_id] = incarnation
        for node_id in present:
            self._lost.pop(node_id, None)

    def _mark_writes(self) -> list[tuple[int, bytes]]:
        """Return the blocks to write: missing marks, and empty blocks in place of marks against nodes that are back."""
        around = self._surroundings
        if self.claim is not Claim.MASTER or not around.quorate or not self.master_wins:
            return []
        writes = []
        for node_id, incarnation in sorted(self._lost.items()):
            known = self._marks.get(node_id)
            mark = Mark(
                self.uuid, node_id, incarnation, self.me.node_id, self.me.name, self.me.incarnation, around.view
            )
            if known is None or (known.incarnation, known.by, known.by_incarnation) != (
                incarnation,
                self.me.node_id,
                self.me.incarnation,
            ):
                writes.append((mark_block(node_id), pack(mark)))
        present = {member.node_id for member in around.members}
        back: Sequence[int] = sorted(node_id for node_id in present if self._marks.get(node_id) is not None)
        return writes + [(mark_block(node_id), EMPTY) for node_id in back]

    # --- leaving

    def awaits_successor(self, around: Surroundings) -> bool:
        """Return whether this node must wait before it leaves: another one can become master, and none is yet.

        A member that has just started does not yet say in its block that it can. So each member counts.
        """
        there = [peer.state for peer in self.peers.values() if peer.state is not None and not peer.stale]
        candidates = len(around.members) > 1 or any(state.able for state in there)
        vacant = all(state.claim is not Claim.MASTER for state in there)
        return self.claim is not Claim.NONE or (candidates and vacant)

    # --- for people

    def status(self, now_ms: int) -> dict[str, object]:
        """Return the state of the quorum disk, for `query("quorum")`."""
        master = self.me.name if self.claim is Claim.MASTER else ""
        nodes, lives = {}, {}
        for node_id, peer in sorted(self.peers.items()):
            if peer.state is not None:
                lives[self._nodes[node_id]] = peer.state.incarnation
            nodes[self._nodes[node_id]] = (
                "silent" if peer.stale else peer.state.claim.value if peer.state else "unknown"
            )
            if not peer.stale and peer.state is not None and peer.state.claim is Claim.MASTER:
                master = master or self._nodes[node_id]
        return {
            "master": master,
            "holds": now_ms < self.evidence_until_ms(),
            "master_wins": self.master_wins,
            "nodes": nodes,
            "lives": lives,
            "evicted_by": self.evicted_by,
            "other_disk": self.other_disk,
            "error": self._foreign or self.error,
        }
