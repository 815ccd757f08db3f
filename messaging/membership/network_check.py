"""Decides when this node checks its network, what the others learn about it, and when a quorum verdict must wait. No
I/O.

`messaging.quorum.network_state` judges the results of the checks. This module reports them to the other nodes, as flags
in the heartbeats (`RowFlag.SEES`, `BLIND`, `CUT_OFF`). Before half of the cluster claims quorum, this node must have
checked its network since the split (`must_look`).
"""

from collections.abc import Mapping

from messaging.config import MessagingConfig
from messaging.effects import Level, LookAround
from messaging.membership.connectivity_matrix import Matrix
from messaging.membership.outbox import Outbox
from messaging.membership.tiebreak_evidence import TiebreakEvidence
from messaging.membership.views import Membership
from messaging.quorum.network_state import Finding, NetworkState
from messaging.types import View
from messaging.wire.messages import RowFlag

ALL_SEEN = RowFlag.SEEN_ALL | RowFlag.EVIDENCE


class NetworkCheck:
    """Decides when this node checks its network, what the others learn about it, and when a quorum verdict
    must wait.
    """

    def __init__(
        self,
        config: MessagingConfig,
        matrix: Matrix,
        membership: Membership,
        evidence: TiebreakEvidence,
        state: NetworkState,
        out: Outbox,
    ) -> None:
        self._config = config
        self._matrix = matrix
        self._membership = membership
        self._evidence = evidence
        self._state = state
        self._out = out
        self._rests: tuple[tuple[object, ...], bool] | None = None
        """The inputs and the result of the last call of `_rests_on_network` by `must_look`."""

    def relist(self, config: MessagingConfig) -> None:
        """Use another list of the cluster's nodes."""
        self._config = config

    def look(self, now_ms: int) -> None:
        """Check the witnesses, because a node may be lost. Ask the tie-breaker after their answers."""
        asked = self._state.look(now_ms)
        if self._evidence.pings or self._state.word is Finding.UNKNOWN:
            self._evidence.ask()
        elif asked:
            self._out.add(LookAround())

    def expire(self, view: View | None, now_ms: int, silent_ms: int) -> None:
        """Apply the time limits of the network state, and report the result.

        `silent_ms`: how long the quietest of the other nodes has been silent.
        """
        asked = self._state.looking
        self._state.expire(now_ms, silent_ms)
        self.show(view)
        if asked and not self._state.looking and not self._evidence.pings:
            self._evidence.ask()

    def compare(self, view: View | None, now_ms: int) -> None:
        """Compare this node's witnesses with those of the others. A witness that no node reaches is out of order."""
        if self._state.word is not Finding.BLIND:
            return
        part = self._matrix.part()
        all_blind = all(row.flags & RowFlag.BLIND for row in part.values())
        self._state.compare(now_ms, whole=len(part) == len(self._config.nodes), all_blind=all_blind)
        self.show(view)

    def found(self, word: Finding, view: View | None, now_ms: int) -> None:
        """Handle the result of a check of the network."""
        before = self._state.cut_off
        self._state.found(word, now_ms, whole=len(self._matrix.part()) == len(self._config.nodes))
        self.show(view)
        if self._state.cut_off and not before:
            self._out.report(Level.WARNING, "this node has lost its network: nothing outside the cluster answers")

    def show(self, view: View | None) -> None:
        """Send the state of this node's network to the others.

        This node does not report that it is cut off if its part of the cluster would lose quorum by that.
        """
        word = self._state.word
        self._matrix.set_flag(RowFlag.SEES, word is Finding.SEES)
        self._matrix.set_flag(RowFlag.BLIND, word is Finding.BLIND)
        won = view is not None and view.quorate and self._rests_on_network(dict.fromkeys(view.member_ids, ALL_SEEN))
        self._matrix.set_flag(RowFlag.CUT_OFF, self._state.cut_off and not won)
        if self._evidence.pings and not self._state.looking:
            self._evidence.show()

    def must_look(self, view: View | None, now_ms: int) -> bool:
        """Return whether the agreement has to wait for a check of the network.

        This is so if half of the cluster is about to claim quorum, and this node has not checked since the split.
        A goodbye is no split, and neither is the absence of a node that is known to be off.
        """
        if self._state.word is Finding.UNKNOWN or self._state.fresh(now_ms):
            return False
        part = self._matrix.part()
        if len(part.keys() | self._membership.voters.off) == len(self._config.nodes):
            return False
        if view is not None and view.quorate and part.keys() == view.member_ids - self._membership.departed():
            return False
        circumstances = (part, self._membership.roll, self._config)
        if self._rests is None or self._rests[0] != circumstances:
            flags = {each: row.flags | RowFlag.EVIDENCE for each, row in part.items()}
            self._rests = circumstances, self._rests_on_network(flags)
        if not self._rests[1]:
            return False
        if not self._state.looking:
            self.look(now_ms)
        return True

    def _rests_on_network(self, flags: Mapping[int, int]) -> bool:
        """Return whether these nodes have quorum with a working network, and none without it."""
        voters = self._membership.voters
        connected = {each: flag & ~RowFlag.CUT_OFF for each, flag in flags.items()}
        cut_off = {each: flag | RowFlag.CUT_OFF for each, flag in flags.items()}
        return voters.verdict(connected, contested=True).quorate and not voters.verdict(cut_off, contested=True).quorate
