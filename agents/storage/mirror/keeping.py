"""Decides whether a version of a file may go to the bin, or is set aside for a person (sans-I/O).

The bin is emptied by itself. So a version goes there only if the source has had it, and has replaced it on purpose.
Each step has its examples in `tests/unit/agents/storage/mirror/test_keeping.py`.
"""

from collections.abc import Mapping
from typing import NamedTuple

from agents.storage.mirror import rules
from agents.storage.mirror.rules import Row


class Found(NamedTuple):
    """A file on a spare that is about to be replaced or deleted.

    `row`: what the ledger has under its name. `row_before_rename`: the row of another name that this very file had.
    `has_failed`: an earlier attempt to replace it has failed. `names`: the number of its hard links.
    """

    stamp: str
    size: int
    mtime: float
    row: Row | None
    row_before_rename: Row | None = None
    has_failed: bool = False
    names: int = 1


def may_go_to_bin(found: Found, history: Mapping[str, int], *, was_leading: bool) -> bool:
    """`history`: the source's. `was_leading`: this node was the source until it crashed."""
    row = row_of_content(found, was_leading=was_leading)
    return row is not None and rules.is_superseded(row, row.stamp, history)


def row_of_content(found: Found, *, was_leading: bool) -> Row | None:
    """Return the row that describes the content of a file; None if the ledger has never seen that content."""
    if is_only_renamed(found, was_leading=was_leading):
        return found.row_before_rename
    if is_untouched(found) or has_only_another_stamp(found):
        return found.row
    return None


def is_only_renamed(found: Found, *, was_leading: bool) -> bool:
    """Trust a rename, except on a crashed source. There it is the application's work, such as the end of an upload."""
    return found.row_before_rename is not None and not was_leading


def is_untouched(found: Found) -> bool:
    return found.row is not None and found.row.stamp == found.stamp


def has_only_another_stamp(found: Found) -> bool:
    """Compare size and time. They can be forged, so they count only if something explains the new stamp."""
    is_alike = found.row is not None and (found.row.size, found.row.mtime) == (found.size, found.mtime)
    return is_alike and is_new_stamp_explained(found)


def is_new_stamp_explained(found: Found) -> bool:
    """Return whether the stamp may have changed because a lock was removed, or another name went to the bin."""
    return found.has_failed or found.names > 1
