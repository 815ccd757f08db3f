"""Chooses the numbers of views so that no number is used twice, not even after a restart. No I/O.

A ballot is a `ViewId`. Its sequence is higher than any that this node has seen. The node reserves a range of numbers on
its disk before it uses them, and its next incarnation begins above that range. If the disk is lost or cannot be
written, the numbers come from the clock.
"""

from messaging.effects import Durable
from messaging.types import MAX_NODE_ID, Member, ViewId

SEQUENCE_RESERVE = 1000
"""How many view numbers are reserved on disk at once, so that a view change need not wait for a disk."""


class ViewNumbers:
    """The view numbers of one node.

    `promised` is the highest ballot that this node has proposed or accepted. `ceiling` is the end of the reserved
    range.
    """

    def __init__(self, me: Member, durable: Durable) -> None:
        self.ceiling = durable.sequence_ceiling
        # The range includes its end. The last incarnation may have accepted that number from any leader.
        self.promised = ViewId(durable.sequence_ceiling, MAX_NODE_ID)
        self.first_ms: int | None = None
        """Time of this node's first decision, shortly after `me.incarnation` was taken from the clock."""
        self._me = me
        self._sequence = durable.sequence_ceiling
        self._stored_ceiling: int | None = None
        """The ceiling on this node's disk, if the present one could not be written."""

    def saw(self, sequence: int) -> None:
        """Note a number that another node has used. The next ballot will be higher."""
        self._sequence = max(self._sequence, sequence)

    def propose(self, now_ms: int, *, whole: bool) -> bool:
        """Set `promised` to a new ballot of this node. Return True if `ceiling` has risen and must be stored first.

        `whole`: all nodes of the cluster take part. If the disk cannot store the ceiling, the next incarnation begins
        too low. So the numbers then come from the clock.
        """
        self._begin_to_count(whole)
        self._sequence = max(self._sequence, self.promised.sequence) + 1
        if self.is_unsaved(self._sequence):
            age_ms = now_ms - (now_ms if self.first_ms is None else self.first_ms)
            self._sequence = max(self._sequence, self._me.incarnation + age_ms)
        self.promised = ViewId(self._sequence, self._me.node_id)
        return self._reserve(self._sequence)

    def accept(self, ballot: ViewId, *, whole: bool) -> bool:
        """Set `promised` to the ballot of another node. Return True if `ceiling` has risen and must be stored first."""
        self.promised = ballot
        self._begin_to_count(whole)
        return self._reserve(max(self._sequence, ballot.sequence))

    def disk_has(self, stored: Durable | None) -> bool:
        """Note which state is on the disk (None: the newest). Return True if writing has just begun to fail."""
        known, self._stored_ceiling = self._stored_ceiling, None if stored is None else stored.sequence_ceiling
        return known is None and self._stored_ceiling is not None

    def is_unsaved(self, sequence: int) -> bool:
        """Return whether the range on this node's disk ends below this view number."""
        return self._stored_ceiling is not None and sequence > self._stored_ceiling

    def _begin_to_count(self, whole: bool) -> None:
        """Choose the first sequence number of a node that remembers none.

        Its disk may have been lost, and a node that is out of reach may still be in a view that this one led. If every
        node takes part, the new view gets a higher number than all of theirs. Otherwise the clock gives a number that
        is higher than any that was used, because an incarnation takes seconds and reserves `SEQUENCE_RESERVE` numbers
        at a time.
        """
        if not self.ceiling and not whole:
            self._sequence = max(self._sequence, self._me.incarnation)

    def _reserve(self, sequence: int) -> bool:
        """Raise the ceiling if this view number is above it. Return whether it has risen."""
        if sequence <= self.ceiling:
            return False
        self.ceiling = sequence + SEQUENCE_RESERVE
        return True
