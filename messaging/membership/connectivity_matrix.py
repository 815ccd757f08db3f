"""The connectivity matrix: each node's report of the nodes that it hears.

Each node writes one row, its own, and sends it with every heartbeat. If the rows that a node knows differ, it also
passes them on, with their age. So nodes that do not hear each other still know of each other. If all nodes hear each
other, heartbeats carry nothing extra. `hears` always contains the row's own node.

A row that comes from its own node is valid while the failure detector hears that node. A row that another node passed
on is valid for `RELAY_LIFETIME` deadtimes.
"""

from collections.abc import Mapping

from messaging.membership.connectivity import Vertex, part_of
from messaging.types import NO_VIEW, Member, ViewId
from messaging.wire.messages import Row, RowFlag

RELAY_LIFETIME = 2
MAX_RELAYED_BYTES = 1000
"""Limit for the rows of other nodes in one heartbeat, so that it fits into one Ethernet frame."""

_ROW_BYTES = 29
_HEARD_BYTES = 9


class Matrix:
    """The rows of the connectivity matrix that this node knows.

    `changed` is set when the own row changes, and `dirty` when any row does. The code that handles a change resets the
    flag.
    """

    def __init__(self, me: Member, votes: Mapping[int, int], deadtime_ms: int) -> None:
        self.own = Row(me.node_id, me.incarnation, 1, 0, NO_VIEW, {me.node_id: me.incarnation})
        self.changed = True
        self.dirty = True
        self._part: dict[int, Row] | None = None
        self._uniform: bool | None = None
        self.direct: dict[int, Row] = {}
        self.relayed: dict[int, tuple[Row, int]] = {}
        self._votes = votes
        self._lifetime_ms = RELAY_LIFETIME * deadtime_ms
        self._turn = 0
        self._coming: dict[int, int] = {}

    def relist(self, votes: Mapping[int, int]) -> None:
        """Replace the list of the cluster's nodes."""
        self._votes = votes
        for node_id in [known for known in self.direct if known not in votes]:
            del self.direct[node_id]
        for node_id in [known for known in self.relayed if known not in votes]:
            del self.relayed[node_id]
        self._touch()

    def retime(self, deadtime_ms: int) -> None:
        self._lifetime_ms = RELAY_LIFETIME * deadtime_ms

    # --- the own row

    def set_hears(self, hears: dict[int, int]) -> None:
        """Set the nodes that this node hears, without itself."""
        full = {self.own.node_id: self.own.incarnation, **hears}
        if full != self.own.hears:
            self._write(self.own.flags, self.own.view_id, dict(sorted(full.items())))

    def set_flag(self, flag: int, on: bool) -> None:
        flags = self.own.flags | flag if on else self.own.flags & ~flag
        if flags != self.own.flags:
            self._write(flags, self.own.view_id, self.own.hears)

    def set_view(self, view_id: ViewId) -> None:
        if view_id != self.own.view_id:
            self._write(self.own.flags, view_id, self.own.hears)

    def expect(self, members: dict[int, int]) -> None:
        """Treat the rows of these incarnations as if they named the present view. `{}` ends this.

        These members have agreed on the present view, but their rows may still name the previous one. The first node
        with the new view would otherwise see the others together without it, and form a view of its own.
        """
        if members != self._coming:
            self._coming = members
            self._part = None

    def _view_of(self, row: Row) -> ViewId:
        if row.view_id < self.own.view_id and self._coming.get(row.node_id) == row.incarnation:
            return self.own.view_id
        return row.view_id

    def _write(self, flags: int, view_id: ViewId, hears: dict[int, int]) -> None:
        own = self.own
        self.own = Row(own.node_id, own.incarnation, own.version + 1, flags, view_id, hears)
        self.changed = True
        self._touch()

    # --- rows of others

    def learn(self, row: Row) -> None:
        """Store a row that comes from its own node."""
        if self.direct.get(row.node_id) == row:
            return
        self.direct[row.node_id] = row
        self.relayed.pop(row.node_id, None)
        self._touch()

    def learn_relayed(self, row: Row, age_ms: int, now_ms: int) -> None:
        """Store a row that another node has passed on. The newest version counts, then the one with the lowest age."""
        if row.node_id == self.own.node_id or row.node_id not in self._votes or age_ms >= self._lifetime_ms:
            return
        if row.node_id in self.direct:
            return  # the node's own heartbeat counts more than a relayed row
        written_ms = now_ms - age_ms
        known = self.relayed.get(row.node_id)
        if known is not None:
            order = (known[0].incarnation, known[0].version)
            if order > (row.incarnation, row.version):
                return
            if order == (row.incarnation, row.version):
                self.relayed[row.node_id] = (known[0], max(known[1], written_ms))
                return
        self.relayed[row.node_id] = (row, written_ms)
        self._touch()

    def drop(self, node_id: int) -> None:
        """Remove the row of a node that is not heard any more."""
        if self.direct.pop(node_id, None) is not None:
            self._touch()

    def expire(self, now_ms: int) -> None:
        """Delete the rows of nodes that no member has heard for a long time."""
        if not self.relayed:
            return
        for node_id, (_, written_ms) in list(self.relayed.items()):
            if now_ms - written_ms >= self._lifetime_ms:
                del self.relayed[node_id]
                self._touch()

    def to_relay(self, now_ms: int) -> tuple[tuple[Row, int], ...]:
        """Return the rows to pass on with a heartbeat. There are none if all nodes hear the same nodes.

        If not all rows fit into one heartbeat, they take turns.
        """
        if self.uniform:
            return ()
        rows = [(row, 0) for row in self.direct.values()]
        rows += [(row, now_ms - written_ms) for row, written_ms in self.relayed.values()]
        if not rows:
            return ()
        rows.sort(key=lambda entry: entry[0].node_id)
        self._turn %= len(rows)
        turned = rows[self._turn :] + rows[: self._turn]
        chosen: list[tuple[Row, int]] = []
        size = 0
        for row, age_ms in turned:
            size += _ROW_BYTES + _HEARD_BYTES * len(row.hears)
            if chosen and size > MAX_RELAYED_BYTES:
                break
            chosen.append((row, age_ms))
        self._turn += len(chosen)
        return tuple(chosen)

    @property
    def uniform(self) -> bool:
        """True if every node hears every other, as far as this node knows."""
        if self._uniform is None:
            mine = self.own.hears
            self._uniform = not self.relayed and all(row.hears == mine for row in self.direct.values())
        return self._uniform

    def _touch(self) -> None:
        self._part = self._uniform = None
        self.dirty = True

    # --- what follows from it

    def may_form(self) -> bool:
        """Return whether a first view may be formed.

        Either one node need not wait any longer for absent nodes, or all nodes hear each other.
        """
        rows = [self.own, *self.direct.values()]
        if any(row.flags & RowFlag.READY for row in rows):
            return True
        return len(rows) == len(self._votes) and all(row.hears == self.own.hears for row in rows)

    def rows(self) -> dict[int, Row]:
        """Return the best known row of every node, this one included."""
        rows = {node_id: row for node_id, (row, _) in self.relayed.items()}
        rows.update(self.direct)
        rows[self.own.node_id] = self.own
        return rows

    def part(self) -> dict[int, Row]:
        """Return the rows of the nodes that should share a view with this one, itself included, by id."""
        if self._part is None:
            self._part = self._compute_part()
        return self._part

    def _compute_part(self) -> dict[int, Row]:
        rows = self.rows()
        staying = {
            node_id: row
            for node_id, row in rows.items()
            if not row.flags & RowFlag.LEAVING or node_id == self.own.node_id
        }
        vertices = {
            node_id: Vertex(
                node_id=node_id,
                votes=self._votes[node_id],
                view_id=self._view_of(row),
                hears=frozenset(
                    heard
                    for heard, incarnation in row.hears.items()
                    if heard in staying and staying[heard].incarnation == incarnation
                ),
            )
            for node_id, row in staying.items()
        }
        return {node_id: rows[node_id] for node_id in sorted(part_of(self.own.node_id, vertices))}
