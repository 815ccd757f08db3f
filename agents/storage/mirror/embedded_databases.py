"""Recognises stores: files that an application keeps open for its data. `database_watch` does so all the time.

A store needs a copy of one moment (`moment_source`), while other files travel one by one, and open ones late.
Its use gives it away, whatever its format:

| file | is open for | its former bytes |
|---|---|---|
| store | reading and writing, or mapped for writing | change |
| appended store | writing at its end | stay. Small records are added, also in reserved room |
| log | the same | stay. Only its name tells it, or logrotate, or that it is a program's output |
| upload | anything | stay. It grows in large steps, also in reserved room |
| scratch | anything | do not matter. It is blank between its uses, or named like a temporary file |
| lock | anything | do not matter. It is empty, has a process id, or is named like a lock |
"""

import os
import re
import time
import zlib
from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from agents.common.linux.open_files import inode_of, open_files
from agents.storage.mirror import scratch_files, tree
from agents.storage.mirror.tree import Entry
from agents.storage.moments import places

MAX_STORES: Final = 100
"""So many stores of one service are named."""
MAX_SAMPLED: Final = 1000
"""So many open files are read at one look."""
BLOCK, FIRST_BLOCKS, MAX_BLOCKS = 4096, 16, 256
"""Of a larger file, a sample has the first blocks, and others up to its end."""
GLANCE_S: Final = 1.0
"""For so long `presumed` watches a file of an unknown format, to tell an upload."""
RECORD_BYTES: Final = 64 << 10
"""A file that grows by more between two looks is being filled like an upload."""
BLANK_BYTES: Final = 8
"""A file of some blocks with no more data than this is blank, like Prometheus's table of running queries."""
_SQLITE: Final = b"SQLite format 3\0"
_OF_ONE_FILE: Final = (
    (0, _SQLITE),
    (0, b"TDB file\n"),
    (16, bytes.fromhex("dec0efbe")),  # LMDB
)
_FORMATS: Final = (
    *_OF_ONE_FILE,
    (16, bytes.fromhex("edda0ced")),  # Bolt
    (0, b"MANIFEST-"),  # the file CURRENT of LevelDB and RocksDB
    (4, bytes.fromhex("00abcdef")),  # DETS, such as the file schema.DAT of Mnesia
)
"""Offset and mark of some formats. Such a file counts as soon as it is open, before its first write."""
TEXT_BYTES: Final = 4 * BLOCK
"""So much of a file's beginning tells whether it is text. H2 begins with two blocks of text."""
_NOT_IN_TEXT: Final = re.compile(rb"[\x00-\x06\x0e-\x1a\x1c-\x1f]")
_SQLITE_PART: Final = re.compile(r"(?<=[^/])-(wal|shm|journal)$")
_NUMBERS: Final = re.compile(r"[0-9a-f]*[0-9][0-9a-f]*")
_MANIFEST: Final = re.compile(r"/MANIFEST-\d+$")
_MNESIA_LOG: Final = re.compile(r"/(LATEST|PREVIOUS)\.LOG$")
"""Mnesia commits into these. They are named like logs, and can be replaced every few seconds."""
_LEVEL_LOG: Final = re.compile(r"/\d+\.log$")
_DISPENSABLE: Final = re.compile(
    r"[/._-](lock|lck|pid)(file|\.mdb)?$|/\.[^/]+\.sw[a-p]$|/dovecot[.-][^/]*$", re.IGNORECASE
)
"""Locks, vim's swap files, and the indexes that Dovecot repairs from the mails."""


class Use(NamedTuple):
    """A process has a file open for writing. `updates`: it can read and write anywhere. `offset`: None if mapped."""

    pid: int
    updates: bool
    offset: int | None
    appends: bool = False
    is_output: bool = False
    """Whether it is the standard output, or the one for errors."""


class Sample(NamedTuple):
    """`parts`: offset, length and checksum of some bytes. `has_gaps`: a block was all zeros.

    `filled`: the size without the room that is reserved at the end.
    """

    entry: Entry
    parts: tuple[tuple[int, int, int], ...]
    has_gaps: bool
    filled: int

    @property
    def is_partial(self) -> bool:
        return self.entry.size > BLOCK * MAX_BLOCKS


def main_file(name: str) -> str:
    """Return the file by which a store is named, for each of its known parts."""
    return _MNESIA_LOG.sub("/schema.DAT", _MANIFEST.sub("/CURRENT", _SQLITE_PART.sub("", name)))


def witness_of(part: str) -> str:
    """Return the file that each transaction changes. SQLite's readers also make and remove its other files."""
    return _SQLITE_PART.sub("", part)


def has_format(name: str) -> bool:
    head = _head(name)
    return any(head.startswith(mark, offset) for offset, mark in _FORMATS)


def is_known(name: str) -> bool:
    """Return whether a file is a store by its format alone. One in a cache, or a rotated copy, does not count."""
    return not is_expendable(name) and has_format(name)


def can_tear(name: str) -> bool:
    """Return whether a late copy of a store may be of no use. That holds for each format but text.

    A list of leases, or a log that was taken for a store, only lacks its last lines, like each late file.
    """
    if is_expendable(name):
        return False
    return has_format(name) or bool(_NOT_IN_TEXT.search(_head(name, TEXT_BYTES).rstrip(b"\0")))


def place_of(store: str) -> str:
    """Return where the files of a store are, as a place of `agents.storage.moments`; "" for a cache.

    Nothing tells which files belong to an index or to an unknown format, so all files of its folder count.
    """
    if is_expendable(store):
        return ""
    head = _head(store)
    is_alone = any(head.startswith(mark, offset) for offset, mark in _OF_ONE_FILE) or not can_tear(store)
    return store if is_alone else places.whole_folder(store)


def is_expendable(name: str) -> bool:
    return bool(scratch_files.top_of(name)) or scratch_files.is_rotated(name)


def written_by(name: str, *, is_open: bool) -> str:
    """Return the file that names the store to which a write to this file adds data, if it is a store; otherwise "".

    SQLite's readers also create the files -shm and -wal, but leave the second one empty.
    """
    main = main_file(name)
    if name.endswith("-shm") or (name.endswith("-wal") and not ((entry := tree.look(name)) and entry.size)):
        return ""
    if _LEVEL_LOG.search(name):
        return _LEVEL_LOG.sub("/CURRENT", name)
    return main if is_open or main != name else ""


def sample_of(name: str) -> Sample | None:
    """Return None for what cannot be a store."""
    with suppress(OSError):
        if not _DISPENSABLE.search(name) and (entry := tree.look(name)) and entry.kind == tree.FILE:
            count, parts = -(-entry.size // BLOCK), []
            numbers = {*range(min(count, FIRST_BLOCKS)), *range(count - 1, 0, -max(1, -(-count // MAX_BLOCKS)))}
            with tree.opened(name) as file:
                for start in sorted(each * BLOCK for each in numbers):
                    block = os.pread(file.fileno(), BLOCK, start)
                    if data := block.strip(b"\0"):  # Zeros may be room that an upload has reserved.
                        parts.append((start + block.index(data[:1]), len(data), zlib.crc32(data)))
                filled = _end_of_data(file.fileno(), parts[-1][0] // BLOCK, count) if parts else 0
            return Sample(entry, tuple(parts), len(parts) < len(numbers), filled)
    return None


def _end_of_data(descriptor: int, used: int, count: int) -> int:
    """Bisect between a block that has data and the end of the file. Reserved room is filled from its beginning."""

    def block(number: int) -> bytes:
        return os.pread(descriptor, BLOCK, number * BLOCK).rstrip(b"\0")

    last = bisect_left(range(count), True, lo=used + 1, key=lambda number: not block(number)) - 1
    return last * BLOCK + len(block(last))


def is_rewritten(before: Sample) -> bool:
    """Return whether other data have taken the place of sampled ones. A truncation leaves none, or zeros."""
    with suppress(OSError), tree.opened(before.entry.name) as file:
        now = os.fstat(file.fileno())
        if now.st_ino == before.entry.inode and now.st_size >= before.entry.size:
            found = ((os.pread(file.fileno(), length, start), mark) for start, length, mark in before.parts)
            return any(any(data) and zlib.crc32(data) != mark for data, mark in found)
    return False


def is_blank(entry: Entry) -> bool:
    with suppress(OSError):
        if BLOCK < entry.size <= BLOCK * FIRST_BLOCKS:
            with tree.opened(entry.name) as file:
                return len(file.read(entry.size).replace(b"\0", b"")) <= BLANK_BYTES
    return False


def is_appended_store(sample: Sample, uses: Collection[Use]) -> bool:
    """Judge a file that stays open, and grows by records."""
    entry = sample.entry
    if not sample.filled or _is_scratch(entry, uses) or any(each.is_output for each in uses):
        return False
    is_at_end = any(each.appends or (each.offset or 0) >= sample.filled for each in uses)
    return is_at_end and not scratch_files.is_rotated(entry.name)


def without_journals(appended: Iterable[str], others: Iterable[str]) -> list[str]:
    """Return the appended stores that lie beside no other store. Those that do are its journals."""
    folders = set(map(os.path.dirname, others))
    return [each for each in appended if os.path.dirname(each) not in folders]


def _is_scratch(entry: Entry, uses: Collection[Use]) -> bool:
    has_pid = any(_head(entry.name).split()[:1] == [b"%d" % each.pid] for each in uses)
    return has_pid or is_blank(entry) or (bool(scratch_files.top_of(entry.name)) and not has_format(entry.name))


def is_store(entry: Entry, uses: Collection[Use], *, rewritten: bool) -> bool:
    """Judge a file that is open for writing."""
    if main_file(entry.name) != entry.name and has_format(main_file(entry.name)):
        return True
    updating = [each for each in uses if each.updates]
    if not updating or not entry.size or _is_scratch(entry, uses):
        return False
    # An upload of a database is written from its beginning to its end.
    opened = has_format(entry.name) and any(each.offset != entry.size for each in updating)
    return rewritten or opened or any(each.offset is None for each in updating)


def presumed(names: Iterable[str], wait: Callable[[float], object] = time.sleep) -> list[str]:
    """Return the stores among some files at one look. An idle one counts if it is open as only a store would be."""
    samples = list(filter(None, map(sample_of, _unusual_first(names)[:MAX_SAMPLED])))
    used = uses_of([each.entry for each in samples])
    if used:
        wait(GLANCE_S)
    found, appended = set(), []
    for before in (each for each in samples if each.entry.name in used):
        uses, now = used[before.entry.name], sample_of(before.entry.name)
        steady = now is not None and now.entry.size == before.entry.size
        idle = steady and not before.has_gaps and all(each.offset != before.entry.size for each in uses)
        rewritten = idle or is_rewritten(before)
        if (steady or rewritten) and is_store(before.entry, uses, rewritten=rewritten):
            found.add(main_file(before.entry.name))
        elif now and now.filled - before.filled <= RECORD_BYTES and is_appended_store(now, uses):
            appended.append(now.entry.name)
    return sorted({*found, *without_journals(appended, found)})[:MAX_STORES]


def _unusual_first(names: Iterable[str]) -> list[str]:
    """Sort by how many files have a name that differs only in its numbers. A store stands out among many uploads."""
    shapes = {name: _NUMBERS.sub("", name) for name in names}
    counts = Counter(shapes.values())
    return sorted(shapes, key=lambda name: (counts[shapes[name]], name))


def uses_of(entries: Collection[Entry]) -> dict[str, list[Use]]:
    """Return the writers of some files. A container has other paths, so last name and inode identify a file."""
    names = {(os.path.basename(each.name), each.inode): each.name for each in entries}
    endings, found = {ending for ending, _ in names}, dict[str, list[Use]]()
    for link, path in open_files() if names else ():
        if (ending := os.path.basename(path)) in endings:
            with suppress(OSError):
                if (name := names.get((ending, inode_of(link, path)))) and (use := _use(link)):
                    found.setdefault(name, []).append(use)
    return found


def _use(link: str) -> Use | None:
    _, _, pid, kind, number = link.split("/")
    if kind != "fd":
        return Use(int(pid), True, None)
    lines = Path(f"/proc/{pid}/fdinfo/{number}").read_bytes().splitlines()  # proc_pid_fdinfo(5)
    fields = dict(line.partition(b":")[::2] for line in lines)
    mode = int(fields[b"flags"], 8) & (os.O_ACCMODE | os.O_APPEND)
    use = Use(int(pid), mode == os.O_RDWR, int(fields[b"pos"]), bool(mode & os.O_APPEND), number in ("1", "2"))
    return use if mode & os.O_ACCMODE else None


def _head(name: str, length: int = 32) -> bytes:
    with suppress(OSError):
        if tree.look(name):  # A read from a pipe would take the application's data.
            with tree.opened(name) as file:
                return file.read(length)
    return b""
