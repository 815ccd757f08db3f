"""Reads a data folder without its server, and keeps the node's notes beside it."""

from __future__ import annotations

import os
import re
import sys
from pathlib import Path
from typing import Final

from agents.postgresql import facts
from agents.postgresql.account import Account
from agents.postgresql.facts import Notes, Position, lsn_of
from agents.postgresql.parameters import Parameters
from agents.sdk import NotInstalled

FIRST_NORMAL_OID: Final = 16384
"""All that initdb creates has a lower object id (PostgreSQL's manual: OID Assignment)."""
WAL_PAGE_BYTES: Final = 8192
_SEGMENT: Final = re.compile("[0-9A-F]{24}")


class Folder:
    def __init__(self, given: Parameters, account: Account) -> None:
        self.path = given.pgdata
        self._given = given
        self._account = account
        self._notes: Notes | None = None

    @property
    def notes(self) -> Notes:
        if self._notes is None:
            file = self._given.notes_dir / "notes.json"
            self._notes = facts.parse_notes(read(file)) if file.exists() else Notes()
            if self._notes is None:
                raise NotInstalled(f"{file} is damaged. Remove it; the other nodes have what it said")
        return self._notes

    def note(self, notes: Notes) -> None:
        if notes != self.notes:
            write(self._given.notes_dir / "notes.json", facts.text_of(notes))
            self._notes = notes

    def database(self) -> str:
        """Return the system identifier, which is the first field of the control file. Empty without a database."""
        try:
            number = int.from_bytes((self.path / "global/pg_control").read_bytes()[:8], sys.byteorder)
        except FileNotFoundError:
            return ""
        return str(number or "")

    def control(self) -> dict[str, str]:
        """Return the fields that pg_controldata prints."""
        lines = self._account.run(self._given.programs_dir / "pg_controldata", self.path).splitlines()
        return {name: value.strip() for name, _, value in (line.partition(":") for line in lines)}

    def checkpoint(self) -> Position:
        control = self.control()
        return Position(int(control["Latest checkpoint's TimeLineID"]), lsn_of(control["Latest checkpoint location"]))

    def recovered(self) -> Position | None:
        """Return how far a standby has come at least, if it is past its crash recovery and its base backup."""
        control = self.control()
        if control["Database cluster state"] != "in archive recovery" or lsn_of(control["Backup start location"]):
            return None
        timeline = int(control["Min recovery ending loc's timeline"])
        return Position(timeline, lsn_of(control["Minimum recovery ending location"])) if timeline else None

    def is_unused(self) -> bool:
        """Return whether nothing was created since initdb. After a crash only the files may show it."""
        databases = (each for each in entries(self.path / "base") if each.name.isdecimal())
        tables = [{file.name for file in entries(each) if file.name.isdecimal()} for each in databases]
        # initdb makes two copies of template1.
        if len(tables) != 3 or any(each != tables[0] for each in tables) or entries(self.path / "pg_tblspc"):
            return False
        return int(self.control()["Latest checkpoint's NextOID"]) < FIRST_NORMAL_OID

    def forks(self, timeline: int) -> tuple[Position, ...]:
        """Return the ends of the timelines before this one."""
        history = read(self.path / f"pg_wal/{timeline:08X}.history")
        return tuple(Position(int(old), lsn_of(end)) for old, end in re.findall(r"(?m)^(\d+)\t(\w+/\w+)", history))

    def oldest_lsn(self, segment_bytes: int) -> int:
        return min((int(name[8:16], 16) << 32) + int(name[16:], 16) * segment_bytes for name in self._segments())

    def forget_unfinished_segment(self) -> None:
        """Remove the first segment of the newest timeline, if it ends before the fork and the older one does not.

        A standby receives that segment from its beginning. After a crash in between, it hides the older timeline's
        segment, and the recovery fails at each start.
        """
        wal, newest = self.path / "pg_wal", max(self._segments(), default="")
        forks = self.forks(int(newest[:8], 16)) if newest else ()
        if not forks or not (size := (wal / newest).stat().st_size):
            return
        page = (forks[-1].lsn - 1) // WAL_PAGE_BYTES * WAL_PAGE_BYTES
        number = f"{page >> 32:08X}{page % (1 << 32) // size:08X}"
        old, new = wal / f"{forks[-1].timeline:08X}{number}", wal / f"{newest[:8]}{number}"
        if old.exists() and new.exists() and _has_page(old, page, size) and not _has_page(new, page, size):
            new.unlink()

    def forget_unreached_timelines(self) -> None:
        """Remove the history files of timelines of which this copy has nothing.

        A standby fetches them before it knows whether it can follow. If it cannot, they keep it from starting.
        """
        reached = max(self._segments(), default="F" * 8)[:8]
        for file in self.path.glob("pg_wal/*.history"):
            if file.stem > reached:
                file.unlink()

    def is_independent(self) -> bool:
        """Return whether the data are neither a standby's nor a base backup."""
        return not any((self.path / name).exists() for name in ("standby.signal", "backup_label"))

    def forbid_writable_start(self) -> None:
        """Make the next start that of a standby, whoever starts the server. A running primary ignores the file."""
        if not (signal := self.path / "standby.signal").exists():
            write(signal, "")

    def linked(self, pattern: str) -> tuple[str, ...]:
        """Return the folders that links in the data folder lead to."""
        return tuple(str(each.resolve()) for each in self.path.glob(pattern) if each.is_symlink())

    def _segments(self) -> list[str]:
        return [each.name for each in entries(self.path / "pg_wal") if _SEGMENT.fullmatch(each.name)]


def _has_page(segment: Path, lsn: int, segment_bytes: int) -> bool:
    """Return whether a page was written. Bytes 8 to 15 of its header are its own LSN."""
    with segment.open("rb") as file:
        file.seek(lsn % segment_bytes + 8)
        return int.from_bytes(file.read(8), sys.byteorder) == lsn


def entries(folder: Path) -> list[Path]:
    return sorted(folder.iterdir()) if folder.exists() else []


def read(path: Path) -> str:
    """Return the text of a file; empty if it does not exist."""
    try:
        return path.read_text(encoding="utf-8", errors="surrogateescape")
    except FileNotFoundError:
        return ""


def last_lines(path: Path, most_bytes: int = 4096) -> list[str]:
    with path.open("rb") as file:
        file.seek(max(0, path.stat().st_size - most_bytes))
        return file.read().decode(errors="replace").splitlines()


def write(path: Path, text: str) -> None:
    """Replace a file. A power cut leaves the old or the new one, and the new one after this has returned."""
    path = path.resolve()
    # pg_basebackup and pg_rewind skip files with this prefix.
    new = path.with_name(f"pgsql_tmp.{path.name}")
    new.touch(path.stat().st_mode & 0o777 if path.exists() else path.parent.stat().st_mode & 0o640)
    with new.open("w", encoding="utf-8", errors="surrogateescape") as file:
        file.write(text)
        file.flush()
        os.fsync(file)
    new.replace(path)
    folder = os.open(path.parent, os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)
