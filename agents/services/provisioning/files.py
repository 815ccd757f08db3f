"""Reads and writes files as root, in folders that an application may control.

No link is followed in any part of a path, and each fact about a file comes from the descriptor that is read. A new file
is complete, with its owner and mode, before it gets its name.
"""

import grp
import hashlib
import os
import pwd
import re
import stat
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import cache
from io import BufferedReader
from pathlib import Path
from typing import Final

from agents.common.linux import durable, linkless, mount_table, xattrs
from agents.runner.host import StepError
from agents.services.provisioning.manifest import Contents, File, Kind, Use

BLOCK: Final = 1 << 17
_NEW: Final = ".new.from-vigil"
_UNUSED: Final = re.compile(r"__pycache__|nohup\.out|lost\+found|\.vigil-.*|.*\.(log(\.\d+)?(\.gz)?|pid|from-vigil)")
_UNUSED_SETTING: Final = re.compile(r"\.git|\.?#.*|.*(~|\.(sw[a-p]|tmp|lock|(dpkg|ucf)-\w+|rpm\w+))|.*\bvigil\b.*")
"""Each node writes Vigil's own drop-ins and option files for itself."""
_COPIED_ATTRIBUTES: Final = ("user.", "security.capability")
"""An ACL has the numbers of its machine, and the policy of SELinux gives a new file its label."""


class ChangedError(StepError):
    """A file is no longer the one that was listed."""

    def __init__(self, path: str) -> None:
        super().__init__(f"{path} has changed meanwhile; repeat the command")


def describe(path: str, use: Use = Use.SETTING) -> File | None:
    """Return None for what is missing or behind a link, and for a device, pipe or socket."""
    folder, name = os.path.split(path)
    with suppress(FileNotFoundError, NotADirectoryError), linkless.folder(folder) as inside:
        found, content, attributes = os.lstat(place := f"{inside}/{name}"), "", {}
        if stat.S_ISLNK(found.st_mode):
            kind, content = Kind.LINK, os.readlink(place)
        elif stat.S_ISDIR(found.st_mode):
            kind = Kind.FOLDER
        elif stat.S_ISREG(found.st_mode):
            with _opened(place, path) as file:
                kind, found = Kind.FILE, os.fstat(file.fileno())
                content = hashlib.file_digest(file, "sha256").hexdigest()
                attributes = xattrs.read(f"/proc/self/fd/{file.fileno()}", follow=True)
        else:
            return None
        kept = tuple((key, value.hex()) for key, value in attributes.items() if key.startswith(_COPIED_ATTRIBUTES))
        size = found.st_size * (kind is Kind.FILE)
        return File(path, kind, use, *_rights(found), content, size, found.st_mtime_ns, kept)
    return None


def walk(top: str, use: Use, skips: Callable[[str], bool]) -> Iterator[str]:
    """Yield the paths of a place, each folder before its content. Other file systems in it are left out."""
    unused = (_UNUSED, _UNUSED_SETTING) if use is Use.SETTING else (_UNUSED,)
    waiting, mounts = [top], mount_table.read()
    while waiting:
        yield (path := waiting.pop())
        with suppress(FileNotFoundError, NotADirectoryError), linkless.folder(path) as inside:
            names = (each for each in os.listdir(inside) if not any(one.fullmatch(each) for one in unused))
            paths = (f"{path}/{each}" for each in sorted(names, reverse=True))
            waiting += (each for each in paths if not (each in mounts or skips(each)))


def is_unused_setting(path: str) -> bool:
    return any(each.fullmatch(os.path.basename(path)) for each in (_UNUSED, _UNUSED_SETTING))


def read(file: File, root: str = "/") -> Iterator[bytes]:
    """Yield the content of a listed file. Raise StepError if somebody else's file has taken its place."""
    folder, name = os.path.split(file.path)
    with linkless.folder(folder, below=root) as inside, _opened(f"{inside}/{name}", file.path) as opened:
        if root == "/" and _rights(os.fstat(opened.fileno())) != (file.mode, file.owner, file.group):
            raise ChangedError(file.path)
        while block := opened.read(BLOCK):
            yield block


def contents_in(root: str = "/") -> Contents:
    """Return the contents of this machine, or those of a copy that has the files below a folder."""

    def contents(files: Sequence[File]) -> Iterator[Iterable[bytes]]:
        return (read(each, root) for each in files)

    return contents


def write(file: File, blocks: Iterable[bytes] = (), root: str = "/") -> None:
    """Create or replace a file, folder or link. Below another `root`, missing folders are made for root alone."""
    folder, name = os.path.split(file.path)
    owner = _number(file.owner, is_user=True), _number(file.group, is_user=False)
    with linkless.folder(folder, below=root, create=0 if root == "/" else 0o700) as inside:
        place, new = f"{inside}/{name}", f"{inside}/.{name[:200]}{_NEW}"
        if file.kind is Kind.FOLDER:
            with suppress(FileExistsError):
                os.mkdir(place, 0o700)
            with linkless.folder(name, below=inside) as made:
                os.chown(made, *owner)
                os.chmod(made, file.mode)
            return
        with suppress(FileNotFoundError):
            os.unlink(new)
        try:
            if file.kind is Kind.LINK:
                os.symlink(file.content, new)
                os.chown(new, *owner, follow_symlinks=False)
            else:
                _fill(new, file, blocks, owner)
            os.replace(new, place)
        finally:
            with suppress(FileNotFoundError):
                os.unlink(new)


def remove(file: File) -> None:
    """Remove a file, a link or an empty folder."""
    folder, name = os.path.split(file.path)
    with linkless.folder(folder) as inside:
        (os.rmdir if file.kind is Kind.FOLDER else os.unlink)(f"{inside}/{name}")


def keep(file: File, root: str) -> None:
    """Copy a file to its path below a folder, and return when that copy is on the disk."""
    durable.make_folder(Path(root))
    write(file, read(file) if file.kind is Kind.FILE else (), root)
    for each in Path(root + file.path).parents:
        if each.is_relative_to(root):
            durable.flush(each)


def _fill(new: str, file: File, blocks: Iterable[bytes], owner: tuple[int, int]) -> None:
    with open(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as made:
        made.writelines(blocks)
        made.flush()
        os.chown(descriptor := made.fileno(), *owner)
        os.chmod(descriptor, file.mode)
        for name, value in file.attributes:
            with suppress(OSError):  # Not each file system has them.
                os.setxattr(descriptor, name, bytes.fromhex(value))
        os.utime(descriptor, ns=(file.mtime_ns, file.mtime_ns))
        if file.use is not Use.PROGRAM:  # Programs have many files, and are flushed together.
            os.fsync(descriptor)


@contextmanager
def _opened(place: str, path: str) -> Iterator[BufferedReader]:
    with open(os.open(place, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
        if not stat.S_ISREG(os.fstat(file.fileno()).st_mode):
            raise ChangedError(path)
        yield file


def _rights(found: os.stat_result) -> tuple[int, str, str]:
    return stat.S_IMODE(found.st_mode), name_of_user(found.st_uid), name_of_group(found.st_gid)


@cache
def _known(number: int, is_user: bool) -> str:
    """Raise KeyError. That is not remembered, because an installation adds accounts."""
    return pwd.getpwuid(number).pw_name if is_user else grp.getgrgid(number).gr_name


def name_of_user(number: int) -> str:
    with suppress(KeyError):
        return _known(number, True)
    return str(number)


def name_of_group(number: int) -> str:
    with suppress(KeyError):
        return _known(number, False)
    return str(number)


def _number(name: str, *, is_user: bool) -> int:
    if name.isdecimal():
        return int(name)
    try:
        return pwd.getpwnam(name).pw_uid if is_user else grp.getgrnam(name).gr_gid
    except KeyError:
        raise StepError(f"it lacks the {'user' if is_user else 'group'} {name}") from None
