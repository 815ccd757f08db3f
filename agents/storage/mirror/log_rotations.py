"""Moves logs that a spare has rotated by itself to the bin. logrotate runs on each node.

Such a file is set aside first, like each that no source has seen. It goes to the bin only if a mirrored generation of
the same log has all its content. That generation may arrive later, so the warning waits while the spare is repaired.
"""

import importlib
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import BinaryIO, Final

from agents.storage.mirror import kept_files, tree
from agents.storage.mirror.kept_files import Item, Selection
from agents.storage.mirror.ledger import Ledger
from agents.storage.mirror.scope import parent_of
from agents.storage.mirror.trash import ASIDE, Trash
from agents.storage.mirror.tree import Entry

QUIET_S, REPAIR_S, GIVE_UP_S = 10.0, 120.0, 3600.0
"""The warning waits for the first time, and for the second while the spare has edits. The third ends the search."""
MAX_SUSPECTS: Final = 1000
MAX_BYTES: Final = 16 << 30
"""A larger log stays aside."""
_BLOCK: Final = 1 << 16
_PACKERS: Final = {".gz": "gzip", ".bz2": "bz2", ".xz": "lzma"}
_ROTATED: Final = re.compile(r"(.+?)[._-]\d[\d._-]*(\.[A-Za-z]+)?")
"""A number or a date, at the end or before the extension (logrotate(8): `dateext`, `extension`)."""
_PACKED: Final = re.compile(r"(\.gz|\.bz2|\.xz)?(-\d+\.backup)?$")
"""logrotate gives the second ending to a file that is in its way."""


def log_of(name: str) -> str:
    """Return the last name of the log of which this may be a generation; "" if it is not named like one."""
    found = _ROTATED.fullmatch(_PACKED.sub("", os.path.basename(name)))
    return found[1] + (found[2] or "") if found else ""


class _Suspect:
    """`logs`: the mirrored files that it may come from. `tried`: the stamps of those that lack its content."""

    def __init__(self) -> None:
        self.since: float | None = None
        self.logs: list[str] = []
        self.tried: set[str] = set()
        self.hidden = True


class LogRotations:
    """The spare adds files. One other thread reviews them."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._suspects: dict[tuple[str, int], _Suspect] = {}

    def add(self, entry: Entry) -> None:
        """Note an edit that is about to be set aside."""
        if entry.kind == tree.FILE and log_of(entry.name) and len(self._suspects) < MAX_SUSPECTS:
            self._suspects[entry.name, entry.inode] = _Suspect()

    def hides(self, name: str, inode: int) -> bool:
        """Return whether it is too early to warn of a file that is set aside."""
        suspect = self._suspects.get((name, inode))
        return suspect is not None and suspect.hidden

    def review(self, store: Trash, now: float, *, repairing: bool) -> None:
        logs: dict[str, list[str]] = {}
        for (name, inode), suspect in self._suspects.copy().items():
            is_new, done = suspect.since is None, False
            suspect.since = now if suspect.since is None else suspect.since
            suspect.hidden &= now - suspect.since < (REPAIR_S if repairing else QUIET_S)
            with suppress(OSError):
                if is_new:
                    log = log_of(name)
                    suspect.logs = logs[log] = logs[log] if log in logs else self._ledger.named(log)
                items = kept_files.items(store, Selection([name], ASIDE)) if suspect.logs else ()
                done = any(self._bin(store, each, suspect) for each in items if each.entry.inode == inode)
            if done or not suspect.logs or now - suspect.since > GIVE_UP_S:
                del self._suspects[name, inode]

    def _bin(self, store: Trash, item: Item, suspect: _Suspect) -> bool:
        for other in () if tree.has_writer(item.path) else self._generations(item.entry.name, suspect.logs):
            if other.stamp not in suspect.tried and _begins_with(other.name, item.path):
                store.keep_in_bin(item.batch, item.entry.name)
                kept_files.forget(item)
                return True
            suspect.tried.add(other.stamp)
        return False

    def _generations(self, name: str, logs: list[str]) -> Iterator[Entry]:
        """Yield the files of a log that are as the source has sent them."""
        folder, log = parent_of(name), log_of(name)
        for each in (*logs, *(f"{folder}/{part}" for part in self._ledger.marks(folder) if log_of(part) == log)):
            entry, row = tree.look(each), self._ledger.row(each)
            if entry and row and row.origin and entry.kind == tree.FILE and entry.stamp == row.stamp:
                yield entry


def _begins_with(whole: str, part: str) -> bool:
    # Each packer has errors of its own for damaged data, and a Python can lack one. The file then stays aside.
    with suppress(Exception), _unpacked(whole) as longer, _unpacked(part) as shorter:
        for _ in range(MAX_BYTES // _BLOCK):
            if not (block := shorter.read(_BLOCK)):
                return True
            if longer.read(len(block)) != block:
                break
    return False


@contextmanager
def _unpacked(name: str) -> Iterator[BinaryIO]:
    with tree.opened(name) as file:
        if (found := _PACKED.search(name)) and found[1]:
            with importlib.import_module(_PACKERS[found[1]]).open(file) as unpacked:
                yield unpacked
        else:
            yield file
