"""Writes every record of this node to the event log on disk: one JSON object per line, in files of limited size.

Theory of operation. New records are appended to a list. A thread writes the collected records, one batch at a time, so
that their order is kept and the daemon never waits for the disk. Between two batches it pauses, so that a busy node
writes less often; a reader ends the pause. If the disk hangs, up to `MAX_WAITING` records are
kept. Further ones are dropped and counted, and the count becomes a record as soon as the disk accepts data again. A
file that has reached its size becomes `events.jsonl.1` (and the former `.1` becomes `.2`, ...). Records are not forced
onto the disk. A power cut can lose the last seconds, which the other nodes have recorded from their side.

A thread also does the reading, from the newest record backwards. It checks the bytes of a line before it parses the
line.
"""

import asyncio
import contextlib
import json
import logging
import os
import re
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, BinaryIO, Final

from agents.common.linux import presence
from crm.core.events.bounds import shortened
from crm.core.events.select import Selection

Record = dict[str, Any]

MAX_WAITING: Final = 20_000
"""Number of records that may wait for the disk."""
FLUSH_LIMIT_S: Final = 1.0
"""Time that a reader waits for records that are being written."""
PAUSE_S: Final = 0.1
"""Pause between two batches. The first record after a pause is written at once."""
NAME: Final = "events.jsonl"
FILE_MODE: Final = 0o640
STRAYS: Final = 10_000
"""Number of consecutive records that are too old, after which the search ends.

Setting a clock back by hours leaves fewer of them.
"""
EVERYTHING: Final = Selection()
_BLOCK: Final = 256 * 1024
_TIME: Final = re.compile(rb'"time_ms": ?(\d+)')

_log = logging.getLogger("vigil.events")
_encoder = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), default=str)


class Files:
    """The file `folder/events.jsonl` and its older files. They accept one batch at a time."""

    def __init__(self, folder: Path, max_bytes: int, keep: int) -> None:
        self.folder = folder
        self._max_bytes = max_bytes
        self._keep = keep
        self._size = -1
        self._lock = threading.Lock()

    @property
    def path(self) -> Path:
        return self.folder / NAME

    def write(self, lines: list[bytes]) -> None:
        """Append the lines. After an OSError, none of them or only the first ones are in the file."""
        with self._lock:
            self._append(lines)

    def _append(self, lines: list[bytes]) -> None:
        at = 0
        while at < len(lines):
            if self._size < 0:
                self._begin()
            room = self._max_bytes - self._size
            end = at
            while end < len(lines) and (room > 0 or end == at == 0):
                room -= len(lines[end])
                end += 1
            if end > at:
                data = b"".join(lines[at:end])
                try:
                    with self._open() as file:
                        file.write(data)
                except OSError:
                    self._size = -1  # the file may end in a part of a line, so `_begin` starts a new line
                    raise
                self._size += len(data)
                at = end
            if self._size >= self._max_bytes:
                self._rotate()

    def newest_first(self) -> list[BinaryIO]:
        """Open all existing files, newest first, at one moment. Renaming them later does not affect the reader."""
        found: list[BinaryIO] = []
        with self._lock:
            for number in range(self._keep + 1):
                with contextlib.suppress(FileNotFoundError):
                    found.append(self._older(number).open("rb"))
        return found

    def _begin(self) -> None:
        """Continue the file of the previous process.

        If its last line is unfinished, a line feed ends it, and readers skip that line.
        """
        self.folder.mkdir(mode=0o750, parents=True, exist_ok=True)
        with self._open() as file:
            self._size = file.seek(0, os.SEEK_END)
            if self._size and os.pread(file.fileno(), 1, self._size - 1) != b"\n":
                self._size += file.write(b"\n")
        self.path.chmod(FILE_MODE)

    def _open(self) -> BinaryIO:
        """Open the file for appending. Create it if it was moved away."""
        flags = os.O_RDWR | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC
        opened = os.open(self.path, flags, FILE_MODE)
        if os.fstat(opened).st_size == 0:
            os.fchmod(opened, FILE_MODE)  # independent of the umask that this daemon was started with
        return os.fdopen(opened, "ab+")

    def _rotate(self) -> None:
        if self._keep == 0:
            self.path.unlink(missing_ok=True)
        for number in range(self._keep, 0, -1):
            younger = self._older(number - 1)
            if presence.exists(younger):
                younger.replace(self._older(number))
        self._size = -1

    def _older(self, number: int) -> Path:
        return self.folder / (f"{NAME}.{number}" if number else NAME)


class EventLog:
    """Collects records and writes them to the files.

    `append` is a listener of the journal. `lost` gets the number of records that could not be written, and the reason.
    """

    def __init__(self, files: Files, lost: Callable[[int, str], None]) -> None:
        self.files = files
        self.written = 0
        self._lost = lost
        self._waiting: list[bytes] = []
        self._writing: asyncio.Task[None] | None = None
        self._hurry = asyncio.Event()
        """Set while somebody waits for the records."""
        self._dropped = 0
        self._why = ""

    @property
    def waiting(self) -> int:
        return len(self._waiting)

    def append(self, record: Record) -> None:
        if len(self._waiting) >= MAX_WAITING:
            self._dropped += 1
            return
        self._waiting.append(encode(record))
        if self._writing is None:
            self._writing = asyncio.create_task(self._write())

    async def close(self) -> None:
        """Wait until every record is in the file, or until the disk has refused it."""
        self._hurry.set()
        while self._writing is not None:
            await self._writing

    def last_words(self) -> None:
        """Write the waiting records in the calling thread, since this process ends at once."""
        lines, self._waiting = self._waiting, []
        try:
            self.files.write(lines)
        except OSError as error:
            _log.error("the last records could not be written: %s", error)

    async def _write(self) -> None:
        try:
            while self._waiting:
                lines, self._waiting = self._waiting, []
                try:
                    await asyncio.to_thread(self.files.write, lines)
                except OSError as error:
                    if not self._why:
                        _log.error("the event log in %s cannot be written: %s", self.files.folder, error)
                    self._dropped += len(lines)
                    self._why = str(error)
                    continue
                self.written += len(lines)
                if self._dropped:
                    count, why, self._dropped, self._why = self._dropped, self._why, 0, ""
                    self._lost(count, why)
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(PAUSE_S):
                        await self._hurry.wait()
        finally:
            self._writing = None

    # --- reading -----------------------------------------------------------------------------------------------------

    async def read(self, selection: Selection = EVERYTHING, limit: int = 1000) -> list[Record]:
        """Return the last `limit` records of a selection, oldest first."""
        if self._writing is not None:
            self._hurry.set()
            await asyncio.wait((self._writing,), timeout=FLUSH_LIMIT_S)
            self._hurry.clear()
        return await asyncio.to_thread(read, self.files, selection, limit)


def read(files: Files, selection: Selection, limit: int) -> list[Record]:
    """Return the last `limit` records of a selection, oldest first. Reads from the newest record backwards.

    One record that is too old does not end the search, since the clock may have been set. `STRAYS` consecutive ones do.
    """
    found: list[Record] = []
    hint = selection.hint()
    strays = 0
    with contextlib.ExitStack() as opened:
        for file in [opened.enter_context(each) for each in files.newest_first()]:
            for line in _backwards(file):
                at = _TIME.search(line)
                if at is not None and int(at[1]) < selection.since_ms:
                    strays += 1
                    if strays == STRAYS:
                        return found[::-1]
                    continue
                strays = 0
                if not hint.may_be(line):
                    continue
                record = _decode(line)
                if record is None or not selection.takes(record):
                    continue
                found.append(record)
                if len(found) == limit:
                    return found[::-1]
    return found[::-1]


def _backwards(file: BinaryIO) -> Iterator[bytes]:
    """Return the lines of a file, last one first. Reads in blocks, since most requests need only the end."""
    at = file.seek(0, os.SEEK_END)
    rest = b""
    while at > 0:
        size = min(_BLOCK, at)
        at -= size
        file.seek(at)
        rest, *lines = (file.read(size) + rest).split(b"\n")
        yield from reversed(lines)
    yield rest


def encode(record: Record) -> bytes:
    """Return the record as one line of the file."""
    return _encoder.encode(shortened(record)).encode("utf-8", "replace") + b"\n"


def _decode(line: bytes) -> Record | None:
    """Return the record; None for other text, such as a line that a power cut has truncated."""
    try:
        record = json.loads(line)
    except ValueError:
        return None
    whole = isinstance(record, dict) and isinstance(record.get("time_ms"), int) and {"event", "node"} <= record.keys()
    return record if whole else None
