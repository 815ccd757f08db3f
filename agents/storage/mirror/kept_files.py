"""Finds, counts and discards what the shelves of this node keep. `restoring` puts it back."""

import os
import stat
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Any, Final, NamedTuple

from agents.common.foreign_text import printable
from agents.storage.mirror import trash, tree
from agents.storage.mirror.scope import Scope, is_within, order_of
from agents.storage.mirror.trash import ASIDE, BATCH_S, BIN, BURST_S, Batch, MassDeletion, Trash

MAX_PAGE_BYTES: Final = 400_000
"""A list travels between the daemons in pages of about this size."""
_ROW_BYTES: Final = 200
_HOUR_S: Final = 3600


class Selection(NamedTuple):
    """What a person means. `place`: `aside`, `bin`, or "" for both. `mass`: only the last mass deletion."""

    paths: Sequence[str] = ()
    place: str = ""
    since_s: int = 0
    mass: bool = False


class Item(NamedTuple):
    """A kept file, link or empty folder. `entry.name` is its former path."""

    entry: tree.Entry
    batch: Batch

    @property
    def path(self) -> str:
        return self.batch.path + self.entry.name

    @property
    def age(self) -> tuple[float, bool, int]:
        """The key that orders the versions of a file. Within a minute, a deletion comes last."""
        return self.batch.time_s, self.batch.part != trash.REPLACED, self.batch.number


def last_mass(store: Trash) -> list[MassDeletion]:
    """Return the last mass deletion. It has one part for each of the folders that it has hit."""
    found = {each for shelf in store.existing() for each in trash.mass_deletions(shelf).values()}
    last = max(found, key=lambda each: each.until_s, default=None)
    return sorted(each for each in found if last and each.until_s >= last.since_s - BATCH_S)


def items(store: Trash, wanted: Selection) -> Iterator[Item]:
    masses = last_mass(store) if wanted.mass else []
    parts = (trash.DELETED,) if wanted.mass else {ASIDE: (ASIDE,), "bin": BIN}.get(wanted.place, (ASIDE, *BIN))
    tops = {each for each in wanted.paths if not any(each != up and is_within(each, up) for up in wanted.paths)}
    for batch in (each for shelf in store.existing() for each in trash.batches(shelf, *parts)):
        near = [each for each in masses if batch.belongs_to(each)]
        if batch.time_s + (BATCH_S if batch.has_rights else _HOUR_S) > wanted.since_s and (near or not wanted.mass):
            found = (each for top in sorted(tops) or [""] for each in _leaves(batch, top.rstrip("/")))
            if batch.is_database and any(found):  # One of its files stands for all.
                found = (each for each in _leaves(batch, ""))
            yield from (each for each in found if not near or any(_is_part(each, mass) for mass in near))


def listing(store: Trash, wanted: Selection, offset: int, limit: int) -> dict[str, Any]:
    """Return the totals, the mass deletions, and one page of the items: first those set aside, the newest first."""
    found = sorted(items(store, wanted), key=lambda each: order_of(each.entry.name))
    found.sort(key=lambda each: (each.batch.part == ASIDE, *each.age), reverse=True)
    rows, room = [], MAX_PAGE_BYTES
    for item in found[offset : offset + limit]:
        rows.append(_row(item))
        if (room := room - _ROW_BYTES - len(ascii(item.entry.name))) < 0:
            break
    masses = {each for shelf in store.existing() for each in trash.mass_deletions(shelf).values()}
    return {
        "known": bool(store.existing()),
        "aside": _total(each for each in found if each.batch.part == ASIDE),
        "bin": _total(each for each in found if each.batch.part != ASIDE),
        "mass_deletions": [each._asdict() for each in sorted(masses, key=lambda each: -each.until_s)[:10]],
        "rows": rows,
    }


def discard(store: Trash, wanted: Selection, before_ns: int) -> dict[str, int]:
    """Delete items for good. Those that have come after `before_ns` stay, because nobody has seen them in a list."""
    found = [each for each in items(store, wanted) if each.entry.ctime_ns <= before_ns]
    for batch in {each.batch for each in found if each.batch.is_database}:
        trash.remove(batch)
    for item in found:
        forget(item)
    return _total(found)


def forget(item: Item) -> None:
    """Remove an item, and the folders that it leaves empty."""
    name, top = item.path, item.batch.path
    with suppress(*tree.ABSENT), tree.reach(name) as path:
        if item.entry.kind != tree.FOLDER:
            os.unlink(path)
            name = os.path.dirname(name)
    with suppress(OSError):
        while is_within(name, top):
            with tree.reach(name) as path:
                os.rmdir(path)
            name = os.path.dirname(name)


def _is_part(item: Item, mass: MassDeletion) -> bool:
    """Return whether a mass deletion has removed an item, and not other work in the same minute.

    Keeping a file sets its ctime. One after that minute comes from a later change, and tells nothing.
    """
    kept_s = item.entry.ctime_ns / 1e9
    is_timely = mass.since_s - BURST_S <= kept_s <= mass.until_s + BURST_S or kept_s > item.batch.time_s + BATCH_S
    return (is_timely or item.entry.kind == tree.FOLDER) and is_within(item.entry.name, mass.root)


def _leaves(batch: Batch, top: str) -> Iterator[Item]:
    """Yield what a batch has at and below a path. A folder with content is no item of its own."""
    entries = tree.walk(Scope((batch.path + top,)))
    entry = next(entries, None)
    while entry is not None:
        following = next(entries, None)
        name = entry.name.removeprefix(batch.path)
        is_empty = following is None or not is_within(following.name, entry.name)
        if name and (entry.kind != tree.FOLDER or (is_empty and batch.has_rights)):
            yield Item(entry._replace(name=name), batch)
        entry = following


def _total(found: Iterable[Item]) -> dict[str, int]:
    entries = [each.entry for each in found]
    folders = sum(each.kind == tree.FOLDER for each in entries)
    return {"files": len(entries) - folders, "folders": folders, "bytes": sum(each.size for each in entries)}


def _row(item: Item) -> dict[str, Any]:
    entry = item.entry
    return {
        "path": printable(entry.name),
        "place": ASIDE if item.batch.part == ASIDE else "bin",
        "why": "unseen" if item.batch.part == ASIDE else item.batch.part,
        "kind": entry.kind,
        "database": item.batch.name if item.batch.is_database else "",
        "size": entry.size,
        "owner": f"{entry.owner}:{entry.group}",
        "mode": f"{stat.S_IMODE(int(entry.traits.partition('-')[0], 8)):04o}",
        "modified": entry.mtime_ns // 10**9,
        "kept": int(item.batch.time_s),
    }
