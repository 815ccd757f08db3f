"""Sends a moment over a link. `agents.storage.mirror.databases.moment_spare` is the other end.

sender    the places, their files, and the other files that have to be there first
receiver  the files that it needs, or why it waits. For each of which it lacks the last version: its digests
sender    the pieces that differ, and whether all is well
receiver  whether the moment counts
"""

import hashlib
import struct
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, Final

from agents.storage.mirror import tree
from agents.storage.mirror.databases import named_rights
from agents.storage.mirror.databases.named_rights import Rights
from agents.storage.mirror.databases.redo_log import PIECE
from agents.storage.mirror.transfer.connection import Link
from agents.storage.moments import chunks
from agents.storage.moments.chunks import BLOCK, CHUNK
from agents.storage.moments.taking import Part

_DIGEST: Final = struct.Struct("!Q16s")


class Waits(OSError):
    """The receiver has not begun, so another offer costs little."""


class Refused(OSError):
    """The moment does not count. The link can still be used."""


def digests(name: str) -> bytes:
    """Return offset and digest of each chunk of a file that is not all zeros."""
    if (entry := tree.look(name)) is None or entry.kind != tree.FILE:
        return b""
    with tree.opened(name) as file:
        offsets = chunks.with_data(file.fileno(), entry.size)
        found = ((offset, _digest(chunks.read(file.fileno(), offset, entry.size))) for offset in offsets)
        return b"".join(_DIGEST.pack(offset, digest) for offset, digest in found if digest)


def send(link: Link, parts: Sequence[Part], top: str, **about: Any) -> None:
    """Return when the other end has the moment whose copy is below `top`. Raise Waits, Refused or another OSError."""
    link.send(files=[_offered(each) for each in parts], **about)
    wanted = link.receive()
    if "waits" in wanted:
        raise Waits(wanted["waits"])
    by_name, problem = {each.name: each for each in parts}, ""
    theirs = {name: dict(_DIGEST.iter_unpack(link.receive_bytes())) for name in wanted["compared"]}
    pieces = _all_pieces([by_name[name] for name in wanted["files"]], top, theirs)
    while True:
        try:
            piece = next(pieces)
        except (StopIteration, OSError) as end:
            problem = tree.cause_of(end) if isinstance(end, OSError) else ""
            break
        link.send_bytes(piece)
    link.send_bytes(b"")
    link.send(problem=problem)
    if problem := link.receive()["problem"]:
        raise Refused(problem)


def _offered(part: Part) -> list[Any]:
    rights = named_rights.export(Rights(part.uid, part.gid, part.mode, part.attributes))
    return [part.name, part.size, part.mtime_ns, rights, part.blocks is not None, bool(part.blocks), part.is_lent]


def _all_pieces(parts: Sequence[Part], top: str, theirs: Mapping[str, Mapping[int, bytes]]) -> Iterator[bytes]:
    for number, part in enumerate(parts):
        with tree.opened(part.name, "/" if part.is_lent else top) as file:
            if part.name in theirs:
                pieces = _differing(file.fileno(), part.size, theirs[part.name])
            else:
                pieces = _listed(file.fileno(), part.size, part.blocks or ())
            yield from (PIECE.pack(number, offset, len(data)) + data for offset, data in pieces if data)
        if part.is_lent and not ((now := tree.look(part.name)) and now.stamp == part.stamp):
            raise OSError(f"{part.name} has changed during its transfer")


def _differing(descriptor: int, size: int, theirs: Mapping[int, bytes]) -> Iterator[tuple[int, bytes]]:
    for offset in sorted({*chunks.with_data(descriptor, size), *theirs}):
        if _digest(data := chunks.read(descriptor, offset, size)) != theirs.get(offset, b""):
            yield offset, data


def _listed(descriptor: int, size: int, blocks: Collection[int]) -> Iterator[tuple[int, bytes]]:
    """Yield neighbouring blocks together."""
    start = end = 0
    for offset in (number * BLOCK for number in sorted(blocks)):
        if offset != end or end - start >= CHUNK:
            yield start, chunks.read(descriptor, start, size, end - start)
            start = offset
        end = offset + BLOCK
    yield start, chunks.read(descriptor, start, size, end - start)


def _digest(data: bytes) -> bytes:
    """Zeros at the end do not count, because a file that is made longer gets them anyway."""
    data = data.rstrip(b"\0")
    return data and hashlib.sha256(data).digest()[:16]
