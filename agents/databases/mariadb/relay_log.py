"""Keeps the relay log through a stop, a crash and a start of the server, and has the server apply what is left in it.

Theory of operation. With GTIDs, MariaDB discards the relay log when its replication starts again (MDEV-4698). Without
them it does not. So the keeper finds the first transaction that the copy lacks, and starts only the SQL thread there.

The log is intact if it has all that the standby has confirmed. That needs two proofs. A mark shows that nobody has had
the server discard it. And either it was flushed, or the machine has not restarted. A stop flushes it, and with
`sync_relay_log=1` the server does so before it confirms. Any other log is applied, too, but does not entitle the copy.
"""

import os
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.databases.mariadb.facts import Life
from agents.databases.mariadb.gtids import Gtids
from agents.databases.mariadb.relay_backlog import Event, RelayBacklog
from agents.databases.mariadb.session import Session, SqlError
from agents.keeper import files
from agents.keeper.account import privileged
from agents.keeper.clock import Clock

NAME: Final = "vigil-relay"
FLUSHED: Final = "flushed"
"""Value of `Life.boot` for a log that survives a restart of the machine."""
PAGE_EVENTS: Final = 2000
READ_S: Final = 0.3
"""Time for which one round reads the log."""
_EVENTS: Final = "SHOW RELAYLOG EVENTS IN %s FROM %s LIMIT %s"
_UNREADABLE: Final = 1220
"""The error that ends the list at an event which cannot be read."""
FIRST_OFFSET: Final = 4
_HEADER_BYTES: Final = 19
_LENGTH: Final = slice(9, 13)
"""The place of an event's length in its header. It is not encrypted."""


class RelayLog:
    def __init__(self, datadir: Path) -> None:
        self._datadir = datadir

    def files(self) -> list[Path]:
        return sorted(presence.glob(self._datadir, f"{NAME}.[0-9]*"), key=number_of)

    def marked(self, life: Life, *, synced: bool = False) -> Life:
        """Return the notes for a log that is intact now. `synced`: the server flushes each event that it receives."""
        for file in reversed(self.files()):
            if identity := _identity(file):
                new = life._replace(relay=f"{file.name} {identity}", boot=FLUSHED if synced else _boot())
                if synced and (life.boot != FLUSHED or not life.relay):
                    self.flush()  # Earlier events may have arrived without that setting.
                return new
        return life

    def is_intact(self, life: Life) -> bool:
        """Return whether this is still the log that was marked. A new one counts its files from 1 again."""
        name, _, identity = life.relay.partition(" ")
        found = self.files()
        if not (name and found and life.boot in (FLUSHED, _boot())):
            return False
        return _identity(self._datadir / name) == identity or number_of(found[0]) > number_of(Path(name))

    def flush(self) -> None:
        for each in (*self.files(), self._datadir):
            with suppress(FileNotFoundError):
                descriptor = os.open(each, os.O_RDONLY)
                try:
                    os.fsync(descriptor)
                finally:
                    os.close(descriptor)

    def prepare_start(self, *, keep: bool) -> None:
        """Remove the server's own notes about the log, which a crash may have torn. Remove the log unless `keep`."""
        kept = [each for each in self.files() if keep and each.stat().st_size > FIRST_OFFSET + _HEADER_BYTES]
        for each in set(presence.glob(self._datadir, f"{NAME}.*")).difference(kept):
            each.unlink()
        if kept:
            files.write(self._datadir / f"{NAME}.index", "".join(f"./{each.name}\n" for each in kept))


class Replay:
    """One attempt to apply a relay log while no replication thread runs. Each method can raise SqlError or OSError.

    `is_sound`: no part of the log is missing or unreadable.
    """

    def __init__(self, log: RelayLog, state: Gtids, *, intact: bool) -> None:
        self.is_sound = True
        self._log = log
        self._intact = intact
        self._backlog = RelayBacklog(state)
        self._reading: Iterator[None] | None = None
        self._first: Event | None = None

    def read(self, session: Session, clock: Clock) -> Gtids | None:
        """Read some more of the log. Return the position after its replay; None until all is read."""
        self._reading = self._reading or self._read(session)
        deadline = clock.steady_s() + READ_S
        for _ in self._reading:
            if clock.steady_s() > deadline:
                return None
        backlog = self._backlog
        if backlog.is_detached or (backlog.has_holes and not self._intact):
            self.is_sound = False  # The replay would leave out transactions without an error.
            return ()
        self._first = backlog.first
        return backlog.end

    def begin(self, session: Session) -> bool:
        """Start the SQL thread, and return True, if the log has something to apply."""
        if self._first:
            _point_at(session, self._first.file, self._first.offset)
            session.query("START SLAVE SQL_THREAD")
        return self._first is not None

    def _read(self, session: Session) -> Iterator[None]:
        if found := self._log.files():
            _point_at(session, found[0].name, FIRST_OFFSET)  # The server shows only a log that it has opened.
        for file in found:
            offset, more = FIRST_OFFSET, True
            while more:
                last, count = 0, 0
                try:
                    for row in session.stream(_EVENTS, file.name, offset, PAGE_EVENTS):
                        last, count = int(row["Pos"]), count + 1
                        self._backlog.add(Event(file.name, last, row["Event_type"], row["Info"]))
                except SqlError as error:
                    if error.number != _UNREADABLE:
                        raise
                offset = last + event_bytes(file, last) if count else offset
                more = count == PAGE_EVENTS
                yield
            size = file.stat().st_size
            if offset + _HEADER_BYTES <= size and offset + event_bytes(file, offset) <= size:
                self.is_sound = False  # A crash tears only the last event.
                return


def _point_at(session: Session, file: str, offset: int) -> None:
    """Set the place of the replay. Without the file's name this would discard the log. The host is never asked."""
    session.query(
        "CHANGE MASTER TO MASTER_HOST = 'localhost', MASTER_USE_GTID = no, MASTER_DELAY = 0, RELAY_LOG_FILE = %s, "
        "RELAY_LOG_POS = %s",
        *(file, offset),
    )


@cache
def _boot() -> str:
    """Return a text that changes when the machine restarts. A container does that without a new kernel."""
    with privileged():
        began = files.read(Path("/proc/1/stat")).rpartition(")")[2].split()[19]
        return f"{files.read(Path('/proc/sys/kernel/random/boot_id')).strip()}:{began}"


def number_of(file: Path) -> int:
    return int(file.suffix[1:]) if file.suffix[1:].isdecimal() else 0


def event_bytes(file: Path, offset: int) -> int:
    with file.open("rb") as log:
        log.seek(offset)
        return int.from_bytes(log.read(_HEADER_BYTES)[_LENGTH], "little")


def _identity(file: Path) -> str:
    """Return the inode and the time in the first event; empty if the file is gone or has no event yet."""
    with suppress(FileNotFoundError), file.open("rb") as log:
        if len(head := log.read(FIRST_OFFSET + 4)) == FIRST_OFFSET + 4:
            return f"{os.fstat(log.fileno()).st_ino}:{head[FIRST_OFFSET:].hex()}"
    return ""
