"""Finds out what has happened to files behind the ledger. `rules.judge` draws the conclusions."""

import os
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import Final

from agents.common.process import programs
from agents.storage.mirror import rules, tree
from agents.storage.mirror.ledger import Ledger
from agents.storage.mirror.rules import Edit, Evidence, Kind, Notes, Row
from agents.storage.mirror.scope import Scope, parent_of
from agents.storage.mirror.tree import Entry

JOURNAL_S: Final = 10.0
_UNIT_STARTED: Final = "MESSAGE_ID=39f53479d3a045ac8e11786248231fbf"
"""systemd's message about a finished start (journalctl --list-catalog)."""


def edit_of(name: str, entry: Entry | None, row: Row | None, notes: Notes) -> Edit:
    """Say how a file differs from its row."""
    file = entry if entry and entry.kind != tree.FOLDER else None
    if row is None and entry and not file:
        return Edit(Kind.TOUCHED, entry.ctime_ns / 1e9)
    if row is None or row.mtime is None:
        return Edit(Kind.GAINED, file.ctime_ns / 1e9, file=identity(file.stamp)) if file else Edit(Kind.TOUCHED)
    lost = Edit(Kind.LOST, tick=row.tick if row.term == notes.term else 0, file=identity(row.stamp))
    noted_ns = int(row.stamp.split()[1])
    if file is None:
        # A deletion renews the time of the folder. A snapshot, a backup or a power cut leaves an earlier one.
        changed_ns = _folder_time_ns(name)
        return Edit(Kind.DELETED, changed_ns / 1e9, file=lost.file) if changed_ns > noted_ns else lost
    mtime = file.mtime_ns / 1e9
    if mtime < row.mtime:
        reverted = Edit(Kind.REVERTED, file.ctime_ns / 1e9, file=identity(file.stamp))
        return reverted if file.ctime_ns > noted_ns else lost._replace(file="")
    # After a power cut, a file that was never flushed can have its name, but no content.
    if mtime == row.mtime and file.size in (0, row.size):
        return Edit(Kind.TOUCHED) if file.size == row.size else lost._replace(file="")
    return Edit(Kind.GAINED, file.ctime_ns / 1e9, file=identity(file.stamp))


def weigh(scope: Scope, ledger: Ledger, notes: Notes, edits: Mapping[str, Edit], units: Sequence[str]) -> Evidence:
    """Judge a disk with these edits. `units`: those of the service. Raise OSError."""
    missing = [name for name, each in edits.items() if each.kind in (Kind.LOST, Kind.DELETED)]
    lost = {name for name in missing if edits[name].kind is Kind.LOST}
    newest = ledger.newest(notes.term, 2 * len(lost)) if lost and notes.was_source else {}
    disk = rules.Disk(
        edits,
        files=ledger.count() if missing else 0,
        emptied=any(tree.is_empty(scope, root) for root in set(map(scope.root_of, missing))),
        booted_s=booted_s() if edits else 0,
        intact=[tick for name, tick in newest.items() if name not in lost],
    )
    return rules.judge(notes, disk, lambda since_s, until_s: _has_started(tuple(units), since_s, until_s))


def identity(stamp: str) -> str:
    """Return the parts of a file's stamp that a rename keeps."""
    inode, _, *rest = stamp.split()
    return " ".join((inode, *rest))


def _folder_time_ns(name: str) -> int:
    while (name := parent_of(name)) != "/":
        if (found := tree.look(name)) and found.kind == tree.FOLDER:
            return found.mtime_ns
    return 0


def booted_s() -> float:
    """Return when the first process has begun. In a container, that is later than the boot of the kernel."""
    after_s = 0.0
    with suppress(OSError):
        after_s = int(Path("/proc/1/stat").read_bytes().rpartition(b")")[2].split()[19]) / os.sysconf("SC_CLK_TCK")
    return float(int(time.time() - time.clock_gettime(time.CLOCK_BOOTTIME) + after_s))


@lru_cache(maxsize=1)
def _has_started(units: tuple[str, ...], since_s: float, until_s: float) -> bool:
    """Return whether systemd's journal has a start of one of these units between two times."""
    span = (f"--since=@{since_s:.6f}", f"--until=@{until_s:.6f}")
    command = ("journalctl", "--quiet", "--output=cat", *span, _UNIT_STARTED, *(f"UNIT={each}" for each in units))
    return bool(units and programs.try_output(command, limit_s=JOURNAL_S))
