"""Decides whose votes count in this node's views. No I/O.

`messaging.quorum.votes` has the rules. This module has one node's data for them: the electorate on which the members
agreed last (`roll`), an operator's request to change it (`wish`), and the end of the window of `last_man_standing`.
"""

from collections.abc import Mapping

from messaging.config import MessagingConfig, electors
from messaging.effects import Durable, Level
from messaging.membership.outbox import Outbox
from messaging.quorum import votes
from messaging.types import View, ViewId
from messaging.wire.messages import Accept, RowFlag

WISH_VIEWS = 4
"""Number of views after which an operator's request ends if the members have not granted it."""


class Voters:
    """The nodes whose votes count, as far as this node knows."""

    def __init__(self, config: MessagingConfig, durable: Durable, out: Outbox) -> None:
        self.roll = _remembered(config, durable)
        self.wish: votes.Wish | None = None
        self.stored: votes.Roll | None = None
        """The electorate on this node's disk, if the present one could not be written. Otherwise None."""
        self._waits_for_disk = False
        """True if the electorate cannot change now, because a member could not write the present one to its disk."""
        self.window_due_ms: int | None = None
        self.off: frozenset[int] = frozenset()
        """The nodes that are known to be off (`messaging.membership.last_node`)."""
        self._out = out
        self._carried: votes.Wish | None = None
        self._wish_views = 0
        self._window_over = False
        self.relist(config)

    def relist(self, config: MessagingConfig) -> None:
        """Use another list of nodes. The votes of new nodes count when the members have agreed on it."""
        self._config = config
        self._votes = config.votes
        self._rules = config.quorum.rules()

    def verdict(
        self, flags: Mapping[int, int], roll: votes.Roll | None = None, *, contested: bool = False
    ) -> votes.Verdict:
        """Return the quorum verdict for a view of these nodes. `flags`: the `RowFlag` bits of each node.

        `roll`: the electorate to use instead of the present one. `contested`: assume that any absent node may run.
        """
        return votes.assess(
            roll or self.roll,
            frozenset(flags),
            self._votes,
            self._rules,
            seen_all=any(flag & RowFlag.SEEN_ALL for flag in flags.values()),
            evidence=any(flag & RowFlag.EVIDENCE for flag in flags.values()),
            distrusted=all(flag & RowFlag.DISTRUSTED for flag in flags.values()),
            cut_off=all(flag & RowFlag.CUT_OFF for flag in flags.values()),
            sees=any(flag & RowFlag.SEES for flag in flags.values()),
            refused=bool(flags) and all(flag & RowFlag.REFUSED for flag in flags.values()),
            off=frozenset() if contested else self.off,
        )

    @property
    def may_have_rival(self) -> bool:
        """True if another part may have quorum at the same time."""
        return votes.may_have_rival(self.roll, self._votes, self._rules)

    def fences_later(self, members: frozenset[int]) -> bool:
        """Return whether a view of these nodes must let the other side fence first."""
        return votes.fences_later(self.roll, members, self._votes, self._rules)

    def durable(self, ceiling: int, *, seen_all: bool) -> Durable:
        """Return what must be on disk. The electorate is left out while it is that of the configuration."""
        roll = None if self.roll == self._plain() else self.roll
        return Durable(ceiling, seen_all, roll, electors(self._config) if roll else (), min(self.off, default=0))

    def disk_has(self, stored: Durable | None) -> bool:
        """Note which state is on the disk. None: the newest one. Return whether the members waited for this.

        The members complete a change of the electorate only when all have it on disk.
        """
        before = self.stored
        self.stored = None if stored is None else stored.roll or self._plain()
        return before not in (None, self.roll) and self.stored is None and self.roll.pending is not None

    def _plain(self) -> votes.Roll:
        return votes.configured(self._votes, self._config.quorum.expected_votes)

    # --- the electorate of the next view

    def would_change(self, view: View | None, view_id: ViewId, members: frozenset[int], left: frozenset[int]) -> bool:
        """Return whether the rules would change whose votes count in the next view. `left`: nodes that left cleanly."""
        if self._waits_for_disk and self.roll.pending is not None:
            return False
        return self._successor(self.roll, view_id, view, members, left, quorate=True, on_disk=True) != self.roll

    def next_roll(
        self,
        accepts: Mapping[int, Accept],
        ballot: ViewId,
        flags: Mapping[int, int],
        view: View | None,
        left: frozenset[int],
    ) -> votes.Roll:
        """Return whose votes count in the view that is about to be installed: the newest roll of any member, or its
        successor.
        """
        rolls = [self.roll, *(accepts[node_id].roll for node_id in sorted(accepts))]
        roll = votes.newest(rolls)
        # Members of this node's view have received their electorate in that view.
        mates = (each for each in accepts.values() if view is not None and each.previous == view.view_id)
        self._waits_for_disk = roll == self.roll and any(each.roll != roll for each in mates)
        wishes = [accepts[node_id].wish for node_id in sorted(accepts)]
        following = self._successor(
            roll,
            ballot,
            view,
            frozenset(flags),
            left,
            quorate=self.verdict(flags, roll).quorate,
            on_disk=all(each == roll for each in rolls),
            wish=next((wish for wish in wishes if wish is not None), None),
        )
        return following if self.verdict(flags, following).quorate else roll

    def _successor(
        self,
        roll: votes.Roll,
        ballot: ViewId,
        view: View | None,
        members: frozenset[int],
        left: frozenset[int],
        *,
        quorate: bool,
        on_disk: bool,
        wish: votes.Wish | None = None,
    ) -> votes.Roll:
        circumstances = votes.Circumstances(
            members=members,
            quorate=quorate,
            on_disk=on_disk,
            window_over=self._window_over and view is not None and members == view.member_ids,
            goodbyes=left,
            wish=wish,
        )
        expected = self._config.quorum.expected_votes
        return votes.successor(roll, ballot, circumstances, self._votes, expected, self._rules)

    # --- the window of last_man_standing

    def begin_window(self, now_ms: int) -> None:
        """Wait for `last_man_standing_window` from now on, because the members have changed."""
        if self._rules.last_man_standing:
            self.window_due_ms = now_ms + self._config.quorum.last_man_standing_window_ms
            self._window_over = False

    def expire(self, now_ms: int) -> None:
        """End the window when its time has come."""
        if self.window_due_ms is not None and now_ms >= self.window_due_ms:
            self.window_due_ms, self._window_over = None, True

    # --- an operator's wish

    def carry(self) -> votes.Wish | None:
        """Return the operator's request that is sent when this node accepts a view."""
        self._carried = self.wish
        return self.wish

    def settle_wish(self) -> None:
        """End the operator's request for another electorate when it is granted, or when several views have not
        granted it.
        """
        if self.wish is None or self.wish is not self._carried:
            return
        self._wish_views += 1
        done = self.wish.electorate in (self.roll.current, self.roll.pending)
        if not done and self._wish_views < WISH_VIEWS:
            return
        said = "agreed" if done else "the members did not accept it: they have no quorum, or want another change"
        self._out.report(Level.WARNING, f"change of the electorate to {self.wish.electorate.members}: {said}")
        self.wish = self._carried = None
        self._wish_views = 0


def _remembered(config: MessagingConfig, durable: Durable) -> votes.Roll:
    """Return the electorate of a new incarnation: the one that the members last agreed on, unless the operator has
    changed the configuration since.
    """
    if durable.roll is not None and durable.electors == electors(config):
        return durable.roll
    return votes.configured(config.votes, config.quorum.expected_votes)
