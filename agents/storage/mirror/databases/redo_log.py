"""Takes the databases of a spare from one moment to the next, also through a power cut.

All changes first go into one file on a shelf. When that is on the disk, it gets its name, and the moment counts. Then
the changes are written into the databases, which can be repeated. A copy does not serve while the file exists.
"""

import json
import os
import shutil
import stat
import struct
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from itertools import groupby
from pathlib import Path
from typing import BinaryIO, Final, NamedTuple

from agents.common.linux import durable
from agents.storage.mirror import trash, tree
from agents.storage.mirror.databases.named_rights import Rights
from agents.storage.mirror.scope import parent_of
from agents.storage.moments import chunks

PIECE: Final = struct.Struct("!IQI")
"""The number of a file in the plan, an offset and a length. The bytes follow."""
_NAME, _DRAFT = "moment", "moment.new"


class File(NamedTuple):
    name: str
    size: int
    mtime_ns: int
    rights: Rights


class Plan(NamedTuple):
    """`files` are written, and `removed` go. `term` and `tick` are those of their rows in the ledger."""

    term: str
    tick: int
    files: Sequence[File]
    removed: Sequence[str]

    @property
    def names(self) -> list[str]:
        return [*(each.name for each in self.files), *self.removed]


@contextmanager
def drafting(shelf: str, plan: Plan) -> Iterator[BinaryIO]:
    """Yield a file for the pieces. It is dropped, unless `commit` is called meanwhile."""
    with trash.entered(shelf) as path:
        try:
            with open(f"{path}/{_DRAFT}", "wb") as draft:
                draft.write(json.dumps(plan).encode() + b"\n")
                yield draft
        finally:
            Path(path, _DRAFT).unlink(missing_ok=True)


def commit(shelf: str) -> None:
    """Let a draft count that is on the disk."""
    with tree.folder(shelf) as path:
        os.rename(f"{path}/{_DRAFT}", f"{path}/{_NAME}")
        durable.flush(Path(path))


def exists(shelf: str) -> bool:
    return tree.look(f"{shelf}/{_NAME}") is not None


def end(shelf: str) -> None:
    """Remove the file for good. If it came back after a power cut, it would be written over later data."""
    with tree.folder(shelf) as path:
        durable.delete(Path(path, _NAME))


def replay(shelf: str, booted_s: float) -> Plan | None:
    """Write a committed moment, and return its plan. Raise OSError.

    Return None if somebody has changed these files since the node has booted. That work must not be written over.
    """
    with tree.folder(shelf) as path, open(f"{path}/{_NAME}", "rb") as log:
        term, tick, files, removed = json.loads(log.readline())
        plan = Plan(term, tick, [File(name, size, ns, Rights(*rights)) for name, size, ns, rights in files], removed)
        if os.fstat(log.fileno()).st_mtime < booted_s:
            if any(each and each.ctime_ns / 1e9 > booted_s for each in map(tree.look, plan.names)):
                return None
            os.utime(log.fileno())  # From now on, such changes are this function's own.
        _write_all(plan, log)
    return plan


def _write_all(plan: Plan, log: BinaryIO) -> None:
    for name in plan.removed:
        with suppress(*tree.ABSENT), tree.changing(name) as path:
            os.unlink(path)
    unwritten = dict(enumerate(plan.files))
    for number, pieces in groupby(_pieces(log), key=lambda each: each[0]):
        with _writing(unwritten.pop(number)) as descriptor:
            for _, offset, data in pieces:
                chunks.write(descriptor, offset, data)
    for file in unwritten.values():
        with _writing(file):
            pass
    for folder in set(map(parent_of, plan.names)):
        with suppress(*tree.ABSENT), tree.folder(folder) as path:
            durable.flush(Path(path))


def _pieces(log: BinaryIO) -> Iterator[tuple[int, int, bytes]]:
    while head := log.read(PIECE.size):
        number, offset, length = PIECE.unpack(head)
        yield number, offset, log.read(length)


@contextmanager
def _writing(file: File) -> Iterator[int]:
    with tree.changing(file.name) as path:
        descriptor = _open_alone(path)
    try:
        os.ftruncate(descriptor, file.size)
        yield descriptor
        uid, gid, mode, attributes = file.rights
        trash.give_rights(f"/proc/self/fd/{descriptor}", uid, gid, mode, _decoded(attributes))
        os.utime(descriptor, ns=(file.mtime_ns, file.mtime_ns))
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def _decoded(attributes: Mapping[str, str]) -> dict[str, bytes]:
    return {name: bytes.fromhex(value) for name, value in attributes.items()}


def _open_alone(path: str) -> int:
    """Open a file that has no other name. Another one may be in the bin, or be a file of root's."""
    flags = os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_NONBLOCK
    descriptor = os.open(path, flags, 0o600)
    if stat.S_ISREG((found := os.fstat(descriptor)).st_mode) and found.st_nlink == 1:
        return descriptor
    with open(descriptor, "rb") as shared:
        if not stat.S_ISREG(found.st_mode):
            raise OSError(f"{os.path.basename(path)} is no regular file")
        fresh = Path(parent_of(path), ".vigil-moment")
        fresh.unlink(missing_ok=True)
        with open(os.open(fresh, flags | os.O_EXCL, 0o600), "wb") as own:
            shutil.copyfileobj(shared, own)
            own.flush()
            os.fsync(own.fileno())
            fresh.rename(path)
            return os.dup(own.fileno())
