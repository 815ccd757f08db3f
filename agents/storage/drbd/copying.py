"""Copies a folder with rsync, and compares each byte of the copy as it comes from the disk.

Theory of operation. The first pass runs beside the application. It notes each file that it has found equal, with its
inode and its ctime. The last pass runs after the stop, and reads only the other files. So the stop lasts as long as the
changes need, and one look at each name.

A write to a mapped page changes the ctime only if the page was clean. So the first pass flushes the source, and trusts
only files whose ctime is older than that flush.
"""

import errno
import os
import re
import shutil
import stat
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import suppress
from itertools import chain
from pathlib import Path
from typing import Final

from agents.common.linux import xattrs
from agents.runner.host import StepError, run
from agents.storage.drbd.jobs import Tell

Equal = dict[str, list[int]]
"""The marks of both files at the time of their comparison, by path."""
COARSE_NS: Final = 2 * 10**9
"""File systems round their times."""
_RSYNC: Final = ("rsync", "-aHAXS", *xattrs.RSYNC_FILTERS, "--numeric-ids", "--delete-before", "--one-file-system")
_SOURCE_CHANGED: Final = (23, 24)
"""The exit codes of rsync for files that it could not read, or that have vanished."""
_CHUNK: Final = 1 << 20
_NO_ROOM_FOR_ATTRIBUTE: Final = re.compile(
    rf'setxattr\("(.*)", ?"(.*)"\) failed: .*\(({errno.ENOSPC}|{errno.ERANGE})\)$'
)
"""XFS takes 64 kB for each attribute. ext4 refuses a large one with the error of a full disk."""


def first_pass(source: Path, target: Path, tell: Tell) -> Equal:
    """Copy a folder that is in use. Return the files that are equal."""
    calm_ns = time.time_ns() - COARSE_NS
    run("sync", "--file-system", source)
    _copy(source, target, tell, tolerated=_SOURCE_CHANGED)
    equal: Equal = {}
    done = 0
    for name, found in _files(source):
        with suppress(OSError):
            marks = _marks(found, target / name)
            if found.st_ctime_ns < calm_ns and _is_same(source / name, target / name, tell, done):
                equal[name] = marks
        done += found.st_size
    return equal


def last_pass(source: Path, target: Path, equal: Equal, tell: Tell) -> None:
    """Complete the copy of a folder that nobody writes to. Raise StepError unless it is equal, and on the disk."""
    _copy(source, target, tell)
    if different := list(_different(source, target, equal, tell)):  # rsync goes by size and time.
        for name in different:
            (target / name).unlink(missing_ok=True)
        _copy(source, target, tell)
        different = list(_different(source, target, equal, tell))
    listed = run(*_RSYNC, "--dry-run", "--out-format=%n", f"{source}/", target).splitlines()
    for name in chain(different, listed, _other_rights(source, target)):
        raise StepError(f"the copy of {source / name} differs from it. Does another program write there?")


def walk(top: Path) -> Iterator[tuple[str, os.stat_result]]:
    """Yield all that is below a folder, with its relative path. Links are not followed."""
    waiting = [""]
    while waiting:
        folder = waiting.pop()
        with suppress(FileNotFoundError, NotADirectoryError), os.scandir(top / folder) as entries:
            for entry in entries:
                with suppress(FileNotFoundError):
                    found = entry.stat(follow_symlinks=False)
                    if stat.S_ISDIR(found.st_mode):
                        waiting.append(f"{folder}{entry.name}/")
                    yield folder + entry.name, found


def _files(top: Path) -> Iterator[tuple[str, os.stat_result]]:
    return ((name, found) for name, found in walk(top) if stat.S_ISREG(found.st_mode))


def _different(source: Path, target: Path, equal: Equal, tell: Tell) -> Iterator[str]:
    done = 0
    for name, found in _files(source):
        if not os.path.lexists(target / name):
            yield name
        elif equal.get(name) != (marks := _marks(found, target / name)):
            if _is_same(source / name, target / name, tell, done):
                equal[name] = marks
            else:
                yield name
        done += found.st_size


def _other_rights(source: Path, target: Path) -> Iterator[str]:
    """Yield the names whose copy has another ACL. rsync would only confirm its own work."""

    def acls(path: Path) -> list[bytes | None]:
        return list(map(xattrs.read(str(path)).get, xattrs.ACLS))

    return (name for name, _ in ((".", None), *walk(source)) if acls(source / name) != acls(target / name))


def _marks(source: os.stat_result, copy: Path) -> list[int]:
    return [number for each in (source, copy.lstat()) for number in (each.st_ino, each.st_ctime_ns)]


def _is_same(source: Path, copy: Path, tell: Tell, done: int) -> bool:
    def plainly(path: str, flags: int) -> int:  # The application may have put something else there.
        return os.open(path, flags | os.O_NOFOLLOW | os.O_NONBLOCK)

    with open(source, "rb", opener=plainly) as one, open(copy, "rb", opener=plainly) as other:
        os.posix_fadvise(other.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        while (chunk := one.read(_CHUNK)) == other.read(_CHUNK):
            if not chunk:
                return True
            tell("compared", done := done + len(chunk))
    return False


def _copy(source: Path, target: Path, tell: Tell, tolerated: tuple[int, ...] = ()) -> None:
    command = (*_RSYNC, "--info=progress2", "--no-human-readable", f"{source}/", target)
    with tempfile.TemporaryFile("w+", errors="replace") as said:
        # rsync keeps the job's lock, in case that it outlives the job.
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=said, errors="replace", close_fds=False) as rsync:
            for line in rsync.stdout or ():
                if count := re.match(r"\s*(\d+)\s+\d+%", line):
                    tell("copied", int(count[1]))
        said.seek(0)
        if (found := next(filter(None, map(_NO_ROOM_FOR_ATTRIBUTE.search, said)), None)) and _has_room(target):
            raise StepError(
                f"the extended attribute {found[2]} of {found[1]} does not fit, because ext4 has only 4 kB for all "
                "attributes of a file; remove it, or make it smaller"
            )
        if rsync.returncode not in (0, *tolerated):
            said.seek(0)
            raise StepError(f"the copy of {source} failed: {said.readline().strip() or rsync.returncode}")
    run("sync", "--file-system", target)


def _has_room(folder: Path) -> bool:
    return shutil.disk_usage(folder).free > _CHUNK
