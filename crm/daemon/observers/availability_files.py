"""Stores the availability record of this node. The methods wait for the disk, so a thread calls them, one at a time.

Theory of operation. New pieces go to one small file, which is replaced after each change. From time to time they move
to the files of their days. A crash in between leaves them in both places, which a merge does not mind.
"""

import zlib
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Final

from agents.common.linux.durable import flush, write_atomically
from crm.health.availability import record
from crm.health.availability.last_served import LastServed
from crm.health.availability.record import Evidence, Piece

PAGE_BYTES: Final = 1 << 20
"""An answer ends with the file that exceeds this size."""
MAX_WAITING: Final = 100_000
"""Number of pieces that wait for a disk which refuses writes. The other members have the older ones."""
_STOPPED: Final = "stopped.jsonl"
"""The services that were down when this node left as the last one."""


class AvailabilityFiles:
    """The folder with the record. Every method can raise OSError."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._recent: list[Piece] = []
        self._offered: deque[Piece] = deque(maxlen=MAX_WAITING)
        self._sums: dict[str, tuple[tuple[int, int, int], int]] = {}

    def open(self) -> tuple[set[str], list[Piece]]:
        """Return the services whose record has not ended, and what `keep_stopped` has left."""
        self._recent = record.decode(self._read(record.RECENT_FILE))
        days = (piece for name in self._days()[-1:] for piece in record.decode(self._read(name)))
        last = {each.service: each.evidence for each in record.merged((*days, *self._recent))}
        stopped = record.decode(self._read(_STOPPED))
        if stopped:
            (self.folder / _STOPPED).unlink()  # After a power cut it would be untrue.
            flush(self.folder)
        return {name for name, evidence in last.items() if evidence is not Evidence.DELETED}, stopped

    def keep_stopped(self, pieces: Iterable[Piece]) -> None:
        self._write(_STOPPED, record.encode(pieces))

    def offer(self, pieces: Iterable[Piece]) -> None:
        """Take pieces for the next `save`. Only this method may be called at any time, and never waits."""
        self._offered.extend(pieces)

    def save(self) -> None:
        """Store the new pieces. If the disk refuses them, they are written with the next ones."""
        if pieces := [self._offered.popleft() for _ in range(len(self._offered))]:
            self._recent = sorted(record.merged((*self._recent, *pieces)), key=lambda each: each.end_ms)[-MAX_WAITING:]
            self._write(record.RECENT_FILE, record.encode(self._recent))

    def archive(self) -> None:
        """Move the recent pieces to the files of their days."""
        self._merge(self._recent)
        self._recent = []

    def take(self, texts: Sequence[str]) -> LastServed:
        """Merge files of other members into the own ones. Return their summary."""
        self._merge(record.missing(texts, self._read))
        # The summary has the known lines, too, because an earlier call may have stored them and then failed.
        lines = {line for text in texts for line in text.split("\n")}
        return LastServed(piece for line in lines for piece in record.pieces_in(line))

    def summary(self) -> LastServed:
        names = (*self._days(), record.RECENT_FILE)
        return LastServed(piece for name in names for piece in record.pieces_in(self._read(name)))

    def checksums(self) -> dict[str, int]:
        """Return a checksum of each day's file."""
        return {name: self._checksum(name) for name in self._days()}

    def page(self, after: str, known: Mapping[str, int]) -> tuple[list[str], str]:
        """Return the texts of the files after a name, unless their checksums are `known`.

        Also return the name after which the next page begins. It is empty on the last page, which has the recent
        pieces.
        """
        texts, size = [], 0
        for name in self._days():
            if name > after and known.get(name) != self._checksum(name):
                texts.append(self._read(name))
                size += len(texts[-1])
                if size >= PAGE_BYTES:
                    return texts, name
        return [*texts, record.encode(self._recent)], ""

    def _merge(self, pieces: Iterable[Piece]) -> None:
        for name, new in record.by_day(pieces).items():
            text = self._read(name)
            if (both := record.extended(text, new)) != text:
                self._write(name, both)

    def _checksum(self, name: str) -> int:
        about = (self.folder / name).stat()
        version = about.st_ino, about.st_mtime_ns, about.st_size
        if name not in self._sums or self._sums[name][0] != version:
            self._sums[name] = version, zlib.crc32((self.folder / name).read_bytes())
        return self._sums[name][1]

    def _days(self) -> list[str]:
        return sorted(path.name for path in self.folder.glob("*.jsonl") if record.DAY_FILE.fullmatch(path.name))

    def _read(self, name: str) -> str:
        try:
            return (self.folder / name).read_text("ascii", "replace")
        except FileNotFoundError:
            return ""

    def _write(self, name: str, text: str) -> None:
        self.folder.mkdir(mode=0o750, exist_ok=True)
        write_atomically(self.folder / name, text.encode(), recycle=name == record.RECENT_FILE)
