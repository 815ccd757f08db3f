"""Reads a data folder without its server, and keeps the node's notes beside it."""

import re
import shutil
import sys
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.databases.postgresql import replay
from agents.databases.postgresql.control_file import ControlFile, lsn_of, parse_control
from agents.databases.postgresql.parameters import Parameters
from agents.databases.postgresql.promotion_origin import Traces
from agents.databases.postgresql.replay import PAGE_BYTES
from agents.keeper import set_aside
from agents.keeper.account import Account
from agents.keeper.facts import Position
from agents.keeper.files import Notebook, entries, read, write
from agents.sdk import AgentFailure

FIRST_NORMAL_OID: Final = 16384
"""All that initdb creates has a lower object id (PostgreSQL's manual: OID Assignment)."""
SKIPPED: Final = "pgsql_tmp."
"""pg_basebackup, pg_rewind and pgBackRest copy no subfolder whose name begins like this."""
_SEGMENT: Final = re.compile("[0-9A-F]{24}")


class DataFolder(Notebook):
    def __init__(self, given: Parameters, account: Account) -> None:
        super().__init__(given.notes_dir)
        self.path = given.pgdata
        self._wal, self._tablespaces = self.path / "pg_wal", self.path / "pg_tblspc"
        self._given = given
        self._account = account
        self._control: tuple[bytes, ControlFile] | None = None

    def database(self) -> str:
        """Return the system identifier, which is the first field of the control file. Empty without a database."""
        try:
            number = int.from_bytes((self.path / "global/pg_control").read_bytes()[:8], sys.byteorder)
        except FileNotFoundError:
            return ""
        return str(number or "")

    def control(self) -> ControlFile:
        content = (self.path / "global/pg_control").read_bytes()
        if self._control is None or self._control[0] != content:
            said = self._account.run(self._given.programs_dir / "pg_controldata", self.path)
            try:
                self._control = content, parse_control(said)
            except KeyError, ValueError:
                raise AgentFailure(f"pg_controldata cannot read {self.path}: {said[:200]}") from None
        return self._control[1]

    def recovered(self) -> Position | None:
        """Return how far a standby has come at least, if it is past its crash recovery and its base backup."""
        control = self.control()
        consistent = control.state == "in archive recovery" and not control.in_backup
        return control.recovered if consistent and control.recovered.timeline else None

    def traces(self) -> Traces:
        standby, recovery, label = (self.path / name for name in ("standby.signal", "recovery.signal", "backup_label"))
        asked = presence.exists(recovery) and recovery.stat().st_mtime_ns >= self.started()
        return Traces(self.control(), self.had_foreign_start(), presence.exists(standby), asked, presence.exists(label))

    def had_foreign_start(self) -> bool:
        """Return whether a person has made the last start. Only the agent names the data in an option."""
        words = read(self.path / "postmaster.opts")
        return bool(words) and '"data_directory=' not in words and self.started() != self.notes.past.approved

    def started(self) -> int:
        """Return the time of the last start, in nanoseconds."""
        file = self.path / "postmaster.opts"
        return file.stat().st_mtime_ns if presence.exists(file) else 0

    def has_unlogged_tables(self) -> bool:
        return any(any(presence.glob(self.path, f"{place}/*/*_init")) for place in ("base", "pg_tblspc/*/*"))

    def is_full(self) -> bool:
        """Return whether the disk of the WAL lacks the room for a new timeline, or another one for any write."""
        tight = shutil.disk_usage(self.path / "pg_wal").free <= self._segment_bytes()
        return tight or bool(self.disk_problems())

    def disk_problems(self) -> str:
        """Return the folders in which the server cannot write, each with the reason."""
        # This runs in each round. `places` would wait for a file system that a snapshot has frozen.
        disks: dict[int, Path] = {}
        spaces: list[Path] = []
        with suppress(OSError):
            spaces += self._tablespaces.iterdir()
        for each in (self.path, self._wal, *spaces):
            with suppress(OSError):
                disks.setdefault(each.stat().st_dev, each)
        return ", ".join(
            f"{each.resolve()}: {found}" for each in disks.values() if (found := set_aside.disk_problem(each))
        )

    def has_unreplayed(self, position: Position, received: int) -> bool:
        """Return whether the WAL up to `received` has more than a fragment of a record beyond a position."""
        if received <= position.lsn or received % PAGE_BYTES:
            return received > position.lsn
        size = self._segment_bytes()
        place = replay.next_record(position.lsn, size)
        number = f"{place >> 32:08X}{place % (1 << 32) // size:08X}"
        for timeline in (position.timeline, *(fork.timeline for fork in reversed(self.forks(position.timeline)))):
            with suppress(FileNotFoundError), (self.path / f"pg_wal/{timeline:08X}{number}").open("rb") as file:
                file.seek(place % size)
                return not replay.is_fragment(
                    place, file.read(replay.HEADER_BYTES).ljust(replay.HEADER_BYTES, b"\0"), received
                )
        return True

    def newest_history(self) -> int:
        """Return the highest timeline that has a history file."""
        names = (each.stem for each in presence.glob(self.path, "pg_wal/*.history"))
        return max((int(name, 16) for name in names if re.fullmatch("[0-9A-F]{8}", name)), default=1)

    def _segment_bytes(self) -> int:
        return (self._control[1] if self._control else self.control()).segment_bytes

    def is_unused(self) -> bool:
        """Return whether nothing was created since initdb. After a crash only the files may show it."""
        databases = (each for each in entries(self.path / "base") if each.name.isdecimal())
        tables = [{file.name for file in entries(each) if file.name.isdecimal()} for each in databases]
        # initdb makes two copies of template1.
        if len(tables) != 3 or any(each != tables[0] for each in tables) or entries(self.path / "pg_tblspc"):
            return False
        return self.control().next_oid < FIRST_NORMAL_OID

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
        page = (forks[-1].lsn - 1) // PAGE_BYTES * PAGE_BYTES
        number = f"{page >> 32:08X}{page % (1 << 32) // size:08X}"
        old, new = wal / f"{forks[-1].timeline:08X}{number}", wal / f"{newest[:8]}{number}"
        if (
            presence.exists(old)
            and presence.exists(new)
            and _has_page(old, page, size)
            and not _has_page(new, page, size)
        ):
            new.unlink()

    def forget_unreached_timelines(self) -> None:
        """Remove the history files of timelines of which this copy has nothing.

        A standby fetches them before it knows whether it can follow. If it cannot, they keep it from starting.
        """
        reached = max(self._segments(), default="F" * 8)[:8]
        for file in presence.glob(self.path, "pg_wal/*.history"):
            if file.stem > reached:
                file.unlink()

    def is_independent(self) -> bool:
        """Return whether the data are neither a standby's nor a base backup."""
        return not any(presence.exists(self.path / name) for name in ("standby.signal", "backup_label"))

    def forbid_writable_start(self) -> None:
        """Make the next start that of a standby, whoever starts the server. A running primary ignores the file."""
        if not presence.exists(signal := self.path / "standby.signal"):
            write(signal, "")

    def allow_writable_start(self) -> None:
        (self.path / "standby.signal").unlink(missing_ok=True)

    def end_restore(self) -> None:
        """Remove what marks the data as a restored backup. PostgreSQL leaves it if standby.signal exists, too."""
        (self.path / "recovery.signal").unlink(missing_ok=True)

    def linked(self, pattern: str) -> tuple[str, ...]:
        """Return the folders that links in the data folder lead to."""
        return tuple(str(each.resolve()) for each in presence.glob(self.path, pattern) if presence.is_symlink(each))

    def outer_wal(self) -> str:
        """Return the folder of the WAL, if it is linked or mounted."""
        wal = self.path / "pg_wal"
        return str(wal.resolve()) if presence.is_symlink(wal) or set_aside.is_mount_point(wal) else ""

    def places(self) -> list[Path]:
        """Return all folders that the server writes to."""
        return [self.path.resolve(), *map(Path, filter(None, (self.outer_wal(), *self.linked("pg_tblspc/*"))))]

    def _segments(self) -> list[str]:
        return [each.name for each in entries(self.path / "pg_wal") if _SEGMENT.fullmatch(each.name)]


def _has_page(segment: Path, lsn: int, segment_bytes: int) -> bool:
    """Return whether a page was written. Bytes 8 to 15 of its header are its own LSN."""
    with segment.open("rb") as file:
        file.seek(lsn % segment_bytes + 8)
        return int.from_bytes(file.read(8), sys.byteorder) == lsn


def relink(moved: Mapping[Path, Path]) -> None:
    """Let data that were set aside point to their own WAL and tablespaces, and not to those of their replacement."""
    for place, former in moved.items():
        if (wal := moved.get(place / "pg_wal")) and not presence.exists(former / "pg_wal"):  # It is a mount point.
            (former / "pg_wal").symlink_to(wal)
        for link in (former / "pg_wal", *presence.glob(former, "pg_tblspc/*")):
            if presence.is_symlink(link) and (target := moved.get(link.resolve())):
                link.unlink()
                link.symlink_to(target)
