"""Changes the files of a spare. No other module does.

A file reaches the disk before it gets its name, and its name before its row in the ledger. A row goes before its file.
So after a power cut no file is torn, and the ledger lists nothing that is missing.
"""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import Final

from agents.folders import rules, tree
from agents.folders.copy import Copy, row_for
from agents.folders.rules import Row
from agents.folders.scope import Scope, parent_of
from agents.folders.shelves import ASIDE, DELETED, Shelves
from agents.folders.tree import Entry
from agents.syscalls import by_library

FLUSH_EACH: Final = 50
"""For more files than this, one flush of the whole file system is faster."""


class Placer:
    """Works for one round of a source with this term and this history."""

    def __init__(self, copy: Copy, term: str, history: Mapping[str, int]) -> None:
        self._copy, self._term, self._history = copy, term, history
        self.shelves = Shelves(copy.scope, copy.home)
        self.strangers: set[str] = set()
        self.set_back = False
        """An older file has replaced a newer one. It comes from a backup, which may be the wrong one."""

    def install(self, entries: Sequence[Entry], staged: str, tick: int) -> list[str]:
        """Move received files to their places, folders first. Return those whose folder is missing."""
        _flush([each.name for each in entries if each.kind == tree.FILE], staged)
        lacking = {pair: tree.strangers(*pair) for pair in {(each.owner, each.group) for each in entries}}
        self.strangers.update(*lacking.values())
        rows: dict[str, Row | None] = {}
        with self._copy.lock:
            self._copy.check_ground()
            try:
                for entry in entries:
                    with suppress(*tree.ABSENT):
                        if placed := self._place(entry, staged):
                            # Without an origin, each full comparison tries the owner again.
                            origin = "" if lacking[entry.owner, entry.group] else entry.version
                            rows[entry.name] = row_for(placed, self._term, tick, origin)
            finally:
                _flush(set(map(parent_of, rows)))
                self._copy.received(rows)
        return [each.name for each in entries if each.name not in rows]

    def remove(self, entries: Sequence[Entry], *, suspect: bool = False) -> None:
        """Remove files, and their folders, which come first in `entries`. `suspect`: set all of them aside."""
        with self._copy.lock:
            rows = {each.name: self._copy.ledger.row(each.name) for each in entries}
            self._copy.received(dict.fromkeys(rows))
            for name in reversed(rows):
                with suppress(*tree.ABSENT), self._changing(name) as path:
                    if (found := tree.entry_at(path, name)) and found.kind == tree.FOLDER:
                        self._remove_folder(path, found)
                        continue
                    known = found is None or rules.is_superseded(rows[name], found.stamp, self._history)
                    try:
                        self.shelves.keep(path, name, DELETED if known and not suspect else ASIDE)
                    except OSError:
                        if suspect or not known:
                            raise
                    os.unlink(path)
            _flush(set(map(parent_of, rows)))

    def _remove_folder(self, path: str, found: Entry) -> None:
        try:
            os.rmdir(path)
        except OSError as error:
            if error.errno not in (errno.ENOTEMPTY, errno.EBUSY):
                raise
            # It has files that are left out, or it is a mount point.
            self._copy.received({found.name: row_for(found, self._term, 0)})

    def _place(self, entry: Entry, staged: str) -> Entry | None:
        name = entry.name
        with self._changing(name) as path, tree.reach(name, below=staged) as new:
            old, fresh = tree.entry_at(path, name), tree.entry_at(new, name)
            if fresh is None or fresh.kind != entry.kind:
                return None
            if old and (old.kind == tree.FOLDER) != (fresh.kind == tree.FOLDER):
                self.remove(list(tree.walk(Scope((name,)))))
            elif old and old.kind != tree.FOLDER and self._is_only_here(old, fresh, staged):
                self.shelves.keep(path, name, ASIDE)
            if fresh.kind == tree.FOLDER:
                _make_like(new, entry)
            else:
                os.rename(new, path)
            placed = tree.entry_at(path, name)
            untouched = placed and (placed.kind == tree.FOLDER or placed.version == fresh.version)
            return placed if untouched else None

    def _is_only_here(self, old: Entry, fresh: Entry, staged: str) -> bool:
        row = self._copy.ledger.row(old.name)
        if rules.is_superseded(row, old.stamp, self._history):
            if fresh.mtime_ns >= old.mtime_ns:
                return False
            self.set_back = True
        if tree.LINK in (old.kind, fresh.kind):
            return (old.kind, old.traits) != (fresh.kind, fresh.traits)
        own = tree.checksum(old.name, old.size) if old.size == fresh.size else ""
        return not own or own != tree.checksum(old.name, old.size, staged)

    @contextmanager
    def _changing(self, name: str) -> Iterator[str]:
        """Yield the path of a name. Its folder keeps the time that it has got from the source."""
        is_root = name in self._copy.scope.roots
        with tree.reach(name, create=0o755 if is_root else 0) as path:
            before = os.stat(parent_of(path))
            yield path
            if not is_root:
                os.utime(parent_of(path), ns=(before.st_atime_ns, before.st_mtime_ns))


def set_time(entry: Entry) -> None:
    with suppress(*tree.ABSENT), tree.folder(entry.name) as path:
        os.utime(path, ns=(entry.mtime_ns, entry.mtime_ns))


def cut_to(entry: Entry, staged: str, checksum: str) -> bool:
    """Give a file that has grown during its transfer its former size. Return whether it has the former content."""
    found = tree.look(entry.name, staged)
    if not found or found.kind != tree.FILE or tree.checksum(entry.name, entry.size, staged) != checksum:
        return False
    with tree.reach(entry.name, below=staged) as path:
        os.truncate(path, entry.size)
        os.utime(path, ns=(entry.mtime_ns, entry.mtime_ns))
    return True


def _make_like(model: str, entry: Entry) -> None:
    """Give a folder what rsync has given to its model."""
    given, attributes = os.lstat(model), tree.attributes(model)
    with tree.reach(entry.name) as place, suppress(FileExistsError):
        os.mkdir(place, 0o700)
    with tree.folder(entry.name) as path:
        os.chown(path, given.st_uid, given.st_gid)
        for name in tree.attributes(f"{path}/.").keys() - {*attributes, "security.selinux"}:
            os.removexattr(path, name)
        for name, value in attributes.items():
            os.setxattr(path, name, value)
        os.chmod(path, stat.S_IMODE(given.st_mode))
    set_time(entry)


def _flush(names: Collection[str], below: str = "/") -> None:
    flushed = set()
    for name in names:
        with suppress(*tree.ABSENT), tree.reach(name, below=below) as path:
            descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
            try:
                if len(names) <= FLUSH_EACH:
                    os.fsync(descriptor)
                elif (device := os.fstat(descriptor).st_dev) not in flushed:
                    by_library("syncfs", descriptor)
                    flushed.add(device)
            finally:
                os.close(descriptor)
