"""Reads files without following a link in any part of their path.

The application owns the folders, and this code runs as root. So each folder is opened by itself, and its content is
addressed through that descriptor. Sockets, pipes and devices count as absent.
"""

import errno
import fcntl
import grp
import hashlib
import os
import pwd
import signal
import stat
import struct
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import lru_cache
from typing import BinaryIO, Final, NamedTuple

from agents.common.linux import xattrs
from agents.common.linux.linkless import FOLDER_ONLY
from agents.common.linux.linkless import folder as folder
from agents.storage.mirror.scope import Scope, order_of, parent_of

FILE, FOLDER, LINK = "file", "folder", "link"
ABSENT: Final = (FileNotFoundError, NotADirectoryError)
NAMES_S: Final = 10
"""Time for which the name of a user is remembered."""
DYNAMIC_IDS: Final = range(61184, 65520)
DISK_BLOCK: Final = 4096
_KINDS: Final = {stat.S_IFREG: FILE, stat.S_IFDIR: FOLDER, stat.S_IFLNK: LINK}
ACL_USER, ACL_GROUP = 2, 8
_BLOCK: Final = 1 << 20


class Entry(NamedTuple):
    """`traits`: mode, extended attributes and a link's target. Only the last three fields differ between nodes."""

    name: str
    kind: str
    size: int
    mtime_ns: int
    owner: str
    group: str
    traits: str
    inode: int
    ctime_ns: int
    blocks: int

    @property
    def room(self) -> int:
        """The bytes that a copy takes on a disk. Holes take none."""
        whole = -(-self.size // DISK_BLOCK) * DISK_BLOCK
        return min(whole, max(self.blocks * 512, DISK_BLOCK))

    @property
    def rights(self) -> str:
        return f"{self.kind} {self.owner}:{self.group} {self.traits}"

    @property
    def version(self) -> str:
        """A text that equal files have on all nodes."""
        return f"{self.rights} {self.size} {self.mtime_ns}"

    @property
    def stamp(self) -> str:
        """A text that changes with each edit on this node. That of a folder does not depend on its content."""
        return self.rights if self.kind == FOLDER else f"{self.inode} {self.ctime_ns} {self.mtime_ns} {self.size}"


class Cursor:
    """Opens one folder after the other. The parent of the last one stays open, so most need one system call."""

    def __init__(self) -> None:
        self._parent, self._outer, self._inner = "", -1, -1

    def __enter__(self) -> Cursor:
        return self

    def __exit__(self, *_: object) -> None:
        for descriptor in {self._outer, self._inner} - {-1}:
            os.close(descriptor)

    def enter(self, name: str) -> int:
        """Return a descriptor of a folder. It is valid until the next call."""
        if (parent := parent_of(name)) != self._parent:
            with folder(parent) as path:
                former, self._outer, self._parent = self._outer, os.open(path, os.O_RDONLY), parent
            if former >= 0:
                os.close(former)
        former, self._inner = self._inner, os.open(name.rpartition("/")[2], FOLDER_ONLY, dir_fd=self._outer)
        if former >= 0:
            os.close(former)
        return self._inner


@contextmanager
def reach(name: str, *, below: str = "/", create: int = 0) -> Iterator[str]:
    """Yield a path for a name in which only the last part can be a link."""
    with folder(parent_of(name), below=below, create=create) as parent:
        yield f"{parent}/{name.rpartition('/')[2]}"


@contextmanager
def changing(name: str, *, keeps_time: bool = True) -> Iterator[str]:
    """Yield the path of a name. Its folder keeps the time that it has got from the source."""
    with reach(name) as path:
        before = os.stat(parent_of(path))
        yield path
        if keeps_time and os.stat(parent_of(path)).st_mtime_ns != before.st_mtime_ns:
            with suppress(PermissionError):  # The folder is locked.
                os.utime(parent_of(path), ns=(before.st_atime_ns, before.st_mtime_ns))


def look(name: str, below: str = "/") -> Entry | None:
    with suppress(*ABSENT), reach(name, below=below) as path:
        return entry_at(path, name)
    return None


def entry_at(path: str, name: str) -> Entry | None:
    try:
        found = os.lstat(path)
        if (kind := _KINDS.get(stat.S_IFMT(found.st_mode))) is None:
            return None
        more = os.fsencode(os.readlink(path)) if kind == LINK else _portable(attributes(path))
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.ENOTDIR, errno.EINVAL):  # It was replaced in between.
            return None
        raise
    traits = f"{stat.S_IMODE(found.st_mode):o}" + (f"-{hashlib.sha256(more).hexdigest()[:16]}" if more else "")
    owner, group = name_of(ACL_USER, found.st_uid), name_of(ACL_GROUP, found.st_gid)
    size = found.st_size if kind == FILE else 0
    return Entry(
        name, kind, size, found.st_mtime_ns, owner, group, traits, found.st_ino, found.st_ctime_ns, found.st_blocks
    )


def paths(scope: Scope, top: str = "", entering: Callable[[str, str], None] | None = None) -> Iterator[tuple[str, str]]:
    """Yield path and name of `top` and all below it, sorted by `order_of`. Default: of all roots.

    A path is valid until the next one is asked for. `entering` gets each folder before it is read.
    """
    for first in [top] if top else sorted(scope.roots, key=order_of):
        levels = [(parent_of(first), iter([(first.rpartition("/")[2], True)]))]
        while levels:
            parent, parts = levels.pop()
            with suppress(*ABSENT), folder(parent) as outer:
                for part, may_be_folder in parts:
                    name = f"{parent.rstrip('/')}/{part}"
                    if name == first or not scope.skips(name):
                        yield f"{outer}/{part}", name
                        if may_be_folder and (content := _content(name, entering)):
                            levels += [(parent, parts), (name, iter(content))]
                            break


def _content(name: str, entering: Callable[[str, str], None] | None) -> list[tuple[str, bool]]:
    with suppress(*ABSENT), folder(name) as path:
        if entering:
            entering(path, name)
        with os.scandir(path) as found:
            return sorted((each.name, each.is_dir(follow_symlinks=False)) for each in found)
    return []


def walk(scope: Scope, top: str = "") -> Iterator[Entry]:
    return filter(None, (entry_at(path, name) for path, name in paths(scope, top)))


def is_empty(scope: Scope, root: str, skips: Callable[[str, int], bool] | None = None) -> bool:
    """Return whether a root has nothing but folders. Unlike `walk`, this does not read a large folder to its end.

    `skips` gets name and inode of a file, and says whether it is left out.
    """
    if (top := look(root)) is None or top.kind != FOLDER:
        return top is None
    waiting = [root]
    while waiting:
        with suppress(*ABSENT), folder(name := waiting.pop()) as path, os.scandir(path) as content:
            for each in (each for each in content if not scope.skips(f"{name}/{each.name}")):
                if not (each.is_symlink() or each.is_file(follow_symlinks=False)):
                    waiting.append(f"{name}/{each.name}")
                elif not (skips and skips(f"{name}/{each.name}", each.stat(follow_symlinks=False).st_ino)):
                    return False
    return True


def opened(name: str, below: str = "/") -> BinaryIO:
    with reach(name, below=below) as path:
        return open(path, "rb", buffering=0, opener=lambda at, how: os.open(at, how | os.O_NOFOLLOW | os.O_NONBLOCK))


def has_writer(name: str) -> bool:
    """Return whether a file is open for writing. The kernel refuses a read lease just then (fcntl(2))."""
    try:
        with opened(name) as file:
            fcntl.fcntl(file, fcntl.F_SETSIG, signal.SIGURG)  # The usual signal about a new writer would end us.
            fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_RDLCK)
            fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_UNLCK)
    except OSError as error:
        return isinstance(error, BlockingIOError)
    return False


def checksum(name: str, size: int, below: str = "/") -> str:
    """Return a digest of the first bytes of a file; "" if they cannot be read."""
    digest = hashlib.sha256()
    with suppress(OSError), opened(name, below) as file:
        while size and (block := file.read(min(size, _BLOCK))):
            digest.update(block)
            size -= len(block)
    return "" if size else digest.hexdigest()


def cause_of(error: Exception) -> str:
    """Return the text of an error without its path, which leads through /proc and means nothing to a person."""
    return getattr(error, "strerror", None) or str(error)


def attributes(path: str) -> dict[str, bytes]:
    """Return the extended attributes, which include the ACLs."""
    return xattrs.read(path)


def _portable(given: dict[str, bytes]) -> bytes:
    """Return extended attributes with names instead of the numbers in ACLs (linux/posix_acl_xattr.h)."""
    found = b""
    for name, value in given.items():
        if name.startswith("system.posix_acl_"):
            rules = struct.iter_unpack("<HHI", value[4:])
            found += ascii((name, sorted((tag, name_of(tag, number), mode) for tag, mode, number in rules))).encode()
        elif name != "security.selinux":  # Each node's policy may give another label.
            found += ascii((name, value)).encode()
    return found


def strangers(owner: str, group: str) -> list[str]:
    """Return those of a user and a group that this node lacks."""
    found = []
    for kind, name, find in (("user", owner, pwd.getpwnam), ("group", group, grp.getgrnam)):
        try:
            if not name.isdecimal():
                find(name)
        except KeyError:
            found.append(f"the {kind} {name}")
    return found


def name_of(tag: int, number: int) -> str:
    """Return the name of a user or of a group, by its tag in an ACL."""
    return _looked_up(tag, number, time.monotonic() // NAMES_S) if tag in (ACL_USER, ACL_GROUP) else ""


@lru_cache(maxsize=4096)
def _looked_up(tag: int, number: int, _period: float) -> str:
    # systemd names a DynamicUser= only while its unit runs, and adopts the number that it finds on the files.
    with suppress(KeyError):
        if number in DYNAMIC_IDS and pwd.getpwuid(number).pw_gecos == "Dynamic User":
            return str(number)
    try:
        return pwd.getpwuid(number).pw_name if tag == ACL_USER else grp.getgrgid(number).gr_name
    except KeyError:
        return str(number)
