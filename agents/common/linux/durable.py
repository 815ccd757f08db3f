"""Changes files so that a crash leaves either the old or the new content, also on a full disk.

Each function returns when its change is on the disk, and raises OSError otherwise.

A new file needs space, and a node that cannot write its state would have to stop when the disk is full. So `recycle`
keeps the space of the old content under another name. The next content is written into this space.
"""

import contextlib
import os
from pathlib import Path

from agents.common.linux import presence


def write_atomically(
    path: Path, data: bytes, *, mode: int = 0o600, recycle: bool = False, name: str = "new", temporary: str = ""
) -> None:
    """Replace a file. The umask does not change `mode`.

    `recycle`: reuse the old content's space; do not set it for secrets. `name`: part of the temporary file's name, for
    processes that share a file. `temporary`: that whole name.
    """
    fresh, spare = path.with_name(temporary or f".{path.name}.{name}"), path.with_name(f".{path.name}.old")
    if recycle and presence.exists(fresh) and fresh.stat().st_nlink > 1:
        fresh.unlink()  # after a crash it could be the present content
    write_in_place(fresh, data, 0 if recycle else os.O_TRUNC, mode)
    if recycle:
        with contextlib.suppress(OSError):  # there is no old content, or no space for a name
            spare.unlink(missing_ok=True)
            os.link(path, spare)
    fresh.replace(path)
    flush(path.parent)
    if recycle:
        with contextlib.suppress(OSError):
            spare.replace(fresh)


def write(path: Path, text: str, mode: int = 0o644) -> None:
    """Replace a text file that other programs read, and make its folder if that is missing."""
    if not presence.exists(path.parent):
        path.parent.mkdir()
        flush(path.parent.parent)
    write_atomically(path, text.encode("utf-8"), mode=mode)


def write_in_place(path: Path, data: bytes, flags: int = os.O_TRUNC, mode: int = 0o600) -> None:
    """Write a file that nobody reads yet. A crash can leave a part of it. `flags`: further ones for open(2)."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | flags, mode)
    try:
        os.fchmod(descriptor, mode)
        left = memoryview(data)
        while left:
            left = left[os.write(descriptor, left) :]
        os.ftruncate(descriptor, len(data))
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def delete(path: Path) -> None:
    if os.path.lexists(path):
        path.unlink()
        flush(path.parent)


def make_folder(folder: Path) -> None:
    """Create a folder for its owner alone, with its parents."""
    missing = [each for each in (folder, *folder.parents) if not presence.exists(each)]
    folder.mkdir(parents=True, exist_ok=True, mode=0o700)
    for each in missing:
        flush(each.parent)


def flush(path: Path) -> None:
    """Return when the content of a file, or the names in a folder, are on the disk."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
