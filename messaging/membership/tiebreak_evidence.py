"""Stores the tie-breaker's evidence, and gives the tie-breaker the data that it needs. No I/O.

A node has evidence if its tie-breaker would let its half continue after a split. Evidence may expire. It may also be
valid only together with certain members. If a node may be lost, only a new answer of the tie-breaker counts (`ask`).
"""

from collections.abc import Mapping

from messaging.config import MessagingConfig, TieBreakerType
from messaging.effects import AskTieBreaker
from messaging.membership.connectivity_matrix import Matrix
from messaging.membership.outbox import Outbox
from messaging.membership.views import Membership, Phase
from messaging.quorum.network_state import NetworkState
from messaging.tiebreak import Surroundings
from messaging.types import View
from messaging.wire.messages import Row, RowFlag


class TiebreakEvidence:
    """The evidence of this node's tie-breaker. `holds` and `until_ms` are from the tie-breaker's last answer."""

    def __init__(
        self, config: MessagingConfig, matrix: Matrix, membership: Membership, state: NetworkState, out: Outbox
    ) -> None:
        self.holds = False
        self.until_ms: int | None = None
        self._members: frozenset[int] = frozenset()
        self._config = config
        self._matrix = matrix
        self._membership = membership
        self._state = state
        self._out = out
        self._surroundings: tuple[tuple[object, ...], Surroundings] | None = None

    @property
    def pings(self) -> bool:
        """True if the tie-breaker asks a ping target.

        Then its targets are also the witnesses of this node's network.
        """
        return self._config.quorum.tie_breaker.kind is TieBreakerType.PING

    @property
    def excused(self) -> bool:
        """Whether this node may continue without an answer from a ping target.

        If the target did not even answer while all nodes were together, it cannot show which side of a split is cut
        off. Then both sides may continue, and fencing decides between them. Without fencing, both run the services. The
        administrator has accepted that in vigil.toml (`accept_without_fencing`).
        """
        return self.pings and self._state.out_of_order

    def relist(self, config: MessagingConfig) -> None:
        """Use another list of the cluster's nodes."""
        self._config = config

    def take(self, holds: bool, until_ms: int | None, members: frozenset[int] = frozenset()) -> None:
        """Store the tie-breaker's answer."""
        self.holds = holds
        self.until_ms = until_ms if holds else None
        self._members = members
        self.show()

    def check(self) -> None:
        """Check again whether evidence for certain members counts. They must all be in this node's part."""
        if self._members:
            self.show()

    def show(self) -> None:
        """Tell the others whether this node has evidence."""
        together = self._members <= self._matrix.part().keys()
        self._matrix.set_flag(RowFlag.EVIDENCE, (self.holds and together) or self.excused)

    def ask(self) -> None:
        """Make the tie-breaker check now."""
        if self._config.quorum.tie_breaker.kind is not TieBreakerType.NONE:
            self._out.add(AskTieBreaker())
            if self.until_ms is None:  # evidence with an end expires by itself
                self._matrix.set_flag(RowFlag.EVIDENCE, False)  # the tie-breaker's answer sets the flag again

    # --- what the tie-breaker has to know

    def surroundings(self, view: View | None, gone: frozenset[int], weight: int, *, refused: bool) -> Surroundings:
        """Return the state of the cluster for the tie-breaker.

        `gone`: nodes that are leaving or late. This is called several times a second with the same data, so the last
        answer is stored.
        """
        present, part = self._membership.phase is not Phase.LEFT, self._matrix.part()
        network = (self._state.looking, self._state.cut_off, refused, self._membership.last_node.off)
        circumstances = (present, part, gone, view, self._membership.roll, weight, self._config, network)
        if self._surroundings is None or self._surroundings[0] != circumstances:
            found = self._look_around(view, present, part, gone, weight, refused)
            self._surroundings = circumstances, found
        return self._surroundings[1]

    def _look_around(
        self,
        view: View | None,
        present: bool,
        part: Mapping[int, Row],
        gone: frozenset[int],
        weight: int,
        refused: bool,
    ) -> Surroundings:
        me = self._matrix.own.node_id
        flags = {node_id: row.flags for node_id, row in part.items()}
        staying = {node_id: flag for node_id, flag in flags.items() if node_id not in gone - {me}}
        may_win = present and self._verdict(flags, evidence=True)
        if self._state.cut_off and len(staying) < len(flags):
            may_win = may_win and self._verdict(
                staying, evidence=True
            )  # leave the tie-breaker to the others before they need it
        claimants = frozenset(each for each, flag in staying.items() if flag & RowFlag.EVIDENCE) - {me}
        if view is None:
            needs = present and not self._state.looking and self._needs(staying)
            return Surroundings(may_win, part=frozenset(staying), needs=needs, claimants=claimants, refused=refused)
        rests = view.quorate and self._needs(dict.fromkeys(view.member_ids, RowFlag.SEEN_ALL))
        return Surroundings(
            may_win=may_win,
            quorate=view.quorate,
            view=view.view_id.sequence,
            members=view.members,
            graceful=view.graceful,
            part=frozenset(staying),
            needs=present and (rests or (not self._state.looking and self._needs(staying))),
            weight=weight,
            claimants=claimants,
            refused=refused,
            last=bool(self._membership.last_node.off),
        )

    def _needs(self, flags: dict[int, int]) -> bool:
        """Return whether these nodes have quorum only with evidence."""
        return self._verdict(flags, evidence=True) and not self._verdict(flags, evidence=False)

    def _verdict(self, flags: dict[int, int], *, evidence: bool) -> bool:
        # The last node still takes the tie-breaker, so that a node that is unblocked by mistake cannot get it.
        bit = RowFlag.EVIDENCE if evidence else 0
        return self._membership.voters.verdict(
            {each: flag & ~RowFlag.EVIDENCE | bit for each, flag in flags.items()}, contested=True
        ).quorate
