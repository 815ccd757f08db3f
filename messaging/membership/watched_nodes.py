"""Records which nodes are reset by their watchdog when they are lost. No I/O.

Each node reports in its heartbeats whether it has a watchdog (`RowFlag.WATCHED`). A watchdog only resets a node without
quorum. So it does not count for a node that could keep its quorum without this one.
"""

from collections.abc import Mapping

from messaging.membership.connectivity_matrix import Matrix
from messaging.membership.voters import Voters
from messaging.types import View
from messaging.wire.messages import Row, RowFlag


class WatchedNodes:
    """The watchdogs of all nodes, as far as this node knows."""

    def __init__(self, matrix: Matrix, voters: Voters) -> None:
        self.own = False
        """True if this node has a watchdog."""
        self._matrix = matrix
        self._voters = voters
        self._said: dict[int, bool] = {}
        self._rivals: set[int] = set()
        """Nodes that may continue without this one. When they were last members, both halves of a split could have
        quorum.
        """

    def learn(self, row: Row) -> None:
        """Store what a node has reported about its watchdog. A node whose crm has left on purpose may stop it."""
        self._said[row.node_id] = bool(row.flags & RowFlag.WATCHED) and not row.flags & RowFlag.GROUP_LEAVING

    def forget(self, node_id: int) -> None:
        """Forget a node that does not belong to the cluster any more."""
        self._said.pop(node_id, None)

    @property
    def counts(self) -> bool:
        """True if this node's own watchdog resets it whenever the others lose it."""
        return self.own and not self._voters.may_have_rival

    def installed(self, view: View, names: Mapping[int, str]) -> None:
        """Update the list of nodes that could keep quorum after a split. Their watchdogs would not reset them.

        If both halves of a split may have quorum, all nodes are added. Otherwise the members of the view are removed.
        """
        if self._voters.may_have_rival:
            self._rivals.update(names)
        else:
            self._rivals -= view.member_ids
        self._matrix.set_flag(RowFlag.WATCHED, self.counts)

    def resets(self, names: Mapping[int, str]) -> dict[str, bool]:
        """Return for each other node whether a watchdog resets it when it is lost.

        That is so if the node said it when it was heard last, and could not keep its quorum without this one.
        """
        return {names[node_id]: said and node_id not in self._rivals for node_id, said in sorted(self._said.items())}
