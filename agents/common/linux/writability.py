"""Finds out whether a file system takes writes.

Its flags do not say that. Since Linux 6.12, ext4 refuses all writes after an error, and still shows as writable.
"""

import errno
import io
import os
import threading
from contextlib import suppress
from pathlib import Path
from typing import Final

BLOCK: Final = bytes(4096)
NAME: Final = ".vigil-probe"
"""The file on a file system that has no files without a name. It is deleted at once."""
SYSTEM = Path("/sys")
_attempts: Final[dict[Path, threading.Thread]] = {}
_refused: Final[set[Path]] = set()


def write_block(folder: Path) -> None:
    """Write one block to a file without a name, and flush it. So no mirror and no backup sees it. Raise OSError."""
    try:
        descriptor = os.open(folder, os.O_TMPFILE | os.O_WRONLY, 0o600)
    except OSError as error:
        if error.errno != errno.EOPNOTSUPP:
            raise
        name = folder / NAME
        name.unlink(missing_ok=True)
        descriptor = os.open(name, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o600)
        with suppress(OSError):
            name.unlink()
    try:
        os.write(descriptor, BLOCK)
        os.fdatasync(descriptor)
    finally:
        os.close(descriptor)


def is_read_only(folder: Path, patience_s: float = 1) -> bool:
    """Return whether the file system of a folder refuses all writes. Raise OSError if the folder cannot be examined.

    Callers ask every few seconds, and an idle disk must stay idle. So a write is tried only after ext4 has counted an
    error. The last answer holds if that write takes longer than `patience_s`.
    """
    if os.statvfs(folder).f_flag & os.ST_RDONLY:
        return True
    if not _count_errors(folder):
        return False
    if folder not in _attempts or not _attempts[folder].is_alive():
        _attempts[folder] = threading.Thread(target=_attempt, args=(folder,), name="write", daemon=True)
        with suppress(RuntimeError):  # No thread can start now.
            _attempts[folder].start()
    if _attempts[folder].is_alive():
        _attempts[folder].join(patience_s)
    return folder in _refused


def _count_errors(folder: Path) -> int:
    """Return the errors that ext4 has met since its last check (Linux's Documentation/admin-guide/ext4.rst)."""
    number = folder.stat().st_dev
    with suppress(OSError, ValueError):  # It is another file system.
        # Messaging asks every two seconds, and pathlib would take most of that time.
        device = os.readlink(f"{SYSTEM}/dev/block/{os.major(number)}:{os.minor(number)}").rpartition("/")[2]  # noqa: PTH115
        with io.FileIO(f"{SYSTEM}/fs/ext4/{device}/errors_count") as counter:
            return int(counter.read(io.DEFAULT_BUFFER_SIZE))
    return 0


def _attempt(folder: Path) -> None:
    try:
        write_block(folder)
    except OSError as error:
        if error.errno in (errno.EROFS, errno.EIO):
            _refused.add(folder)
            return
    _refused.discard(folder)
