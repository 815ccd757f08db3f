"""Reads PostgreSQL's control file, and its notation of positions."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from agents.keeper.facts import NOWHERE, Position


def lsn_of(text: str) -> int:
    """Return the number that PostgreSQL writes as `16/B374D848`; 0 for an empty text."""
    high, _, low = (text or "0/0").partition("/")
    return int(high, 16) << 32 | int(low, 16)


def lsn_text(lsn: int) -> str:
    return f"{lsn >> 32:X}/{lsn & 0xFFFFFFFF:X}"


class ControlFile(NamedTuple):
    """The control file of a copy. `recovered`: how far its recovery has come at least. `limits`: see `LIMITS`."""

    state: str
    checkpoint: Position
    recovered: Position = NOWHERE
    limits: Mapping[str, int] = {}
    minimal_wal: bool = False
    in_backup: bool = False
    segment_bytes: int = 16 << 20
    next_oid: int = 0

    @property
    def ran_as_primary(self) -> bool:
        return self.state not in ("in archive recovery", "shut down in recovery")

    @property
    def is_closed(self) -> bool:
        """Whether it was shut down cleanly, as a primary."""
        return self.state == "shut down"

    @property
    def timeline(self) -> int:
        return max(self.checkpoint.timeline, self.recovered.timeline)


LIMITS: Final = {
    "max_connections": "max_connections",
    "max_prepared_transactions": "max_prepared_xacts",
    "max_locks_per_transaction": "max_locks_per_xact",
    "max_wal_senders": "max_wal_senders",
    "max_worker_processes": "max_worker_processes",
}
"""The settings that may not be lower on a standby than on its primary, with their names in pg_controldata."""


def parse_control(text: str) -> ControlFile:
    """Return what pg_controldata has printed. Raise KeyError or ValueError for another text."""
    each = {name: value.strip() for name, _, value in (line.partition(":") for line in text.splitlines())}
    return ControlFile(
        each["Database cluster state"],
        Position(int(each["Latest checkpoint's TimeLineID"]), lsn_of(each["Latest checkpoint location"])),
        Position(int(each["Min recovery ending loc's timeline"]), lsn_of(each["Minimum recovery ending location"])),
        {name: int(each[f"{field} setting"]) for name, field in LIMITS.items()},
        each["wal_level setting"] == "minimal",
        bool(lsn_of(each["Backup start location"])),
        int(each["Bytes per WAL segment"]),
        int(each["Latest checkpoint's NextOID"]),
    )
