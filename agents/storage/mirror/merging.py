"""Decides which of two spares has the later version of a name (sans-I/O). `peers` carries the files.

Each spare has a feed of its own. When the source fails, each can have files that the other lacks, also at equal
positions: one open log holds a position back while other files go on. So they are compared name by name.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from agents.storage.mirror import rules
from agents.storage.mirror.rules import Moment, Notes, Row


class Version(NamedTuple):
    """`seen`: when a spare has received it. The source may have replaced it during that transfer."""

    seen: Moment
    mtime_ns: int


def is_later(theirs: Version, their_complete: Moment, mine: Version, my_complete: Moment) -> bool:
    """Return whether another spare's version replaces this one's. Each has all changes up to its complete moment."""
    if theirs.seen <= my_complete:
        return False
    if mine.seen <= their_complete:
        return True
    # The transfers may have overlapped. Both times come from the source's clock.
    return (theirs.mtime_ns, theirs.seen) > (mine.mtime_ns, mine.seen)


def was_deleted(lineage: Sequence[str], seen: Moment, deletions: Mapping[str, Sequence[int]]) -> bool:
    """Return whether a name, or one of its folders, was deleted after it was seen."""
    return any(tuple(deletions.get(name, ())) > seen for name in lineage)


def has_had(notes: Notes, row: Row) -> bool:
    """Return whether a spare has got this version or a later one. If it lacks the name, the source has deleted it."""
    return rules.is_superseded(row, row.stamp, notes.history)


def merged(mine: Notes, theirs: Notes, *, whole: bool) -> Notes:
    """Return the notes of a spare that has taken another one's files. `whole`: that one could give all its changes."""
    further = whole and theirs.complete > mine.complete and theirs.complete[-1] >= 0
    position = max(list(mine.position), list(theirs.position))
    return mine._replace(position=position, history=theirs.history if further else mine.history)
