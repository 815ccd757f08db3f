"""Replaces files so that a crash leaves either the old or the new content, also on a full disk.

A new file needs space, and a node that cannot write its state would have to stop when the disk is full. So `recycle`
keeps the space of the old content under another name. The next content is written into this space.
"""

from __future__ import annotations

import contextlib
import os
from pathlib import Path


def write_atomically(path: Path, data: bytes, *, recycle: bool = False, name: str = "new") -> None:
    """Replace a file, and return when the new content is on the disk. Only the owner can read the file.

    Raise OSError if it cannot be written. `recycle`: reuse the old content's space; do not set it for secrets. `name`:
    part of the temporary file's name, for processes that share a file.
    """
    fresh, spare = path.with_name(f".{path.name}.{name}"), path.with_name(f".{path.name}.old")
    if recycle and fresh.exists() and fresh.stat().st_nlink > 1:
        fresh.unlink()  # after a crash it could be the present content
    descriptor = os.open(fresh, os.O_WRONLY | os.O_CREAT | (0 if recycle else os.O_TRUNC), 0o600)
    try:
        os.fchmod(descriptor, 0o600)
        left = memoryview(data)
        while left:
            left = left[os.write(descriptor, left) :]
        os.ftruncate(descriptor, len(data))
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
    if recycle:
        with contextlib.suppress(OSError):  # there is no old content, or no space for a name
            spare.unlink(missing_ok=True)
            os.link(path, spare)
    fresh.replace(path)
    sync_folder(path.parent)
    if recycle:
        with contextlib.suppress(OSError):
            spare.replace(fresh)


def make_folder(folder: Path) -> None:
    """Create a folder for its owner alone, with its parents. Return when their names are on the disk."""
    missing = [each for each in (folder, *folder.parents) if not each.exists()]
    folder.mkdir(parents=True, exist_ok=True, mode=0o700)
    for each in missing:
        sync_folder(each.parent)


def sync_folder(folder: Path) -> None:
    """Return when the file names in a folder are on the disk, for example after a file was replaced."""
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
