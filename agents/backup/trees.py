"""Works on trees in a scratch folder. Such a tree has the whole paths of a service's files."""

import os
import shutil
import stat
import struct
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from agents.common.linux import xattrs
from agents.storage.drbd import owners

_ACL_ENTRY: Final = struct.Struct("<HHI")
_ACL_HEAD, _ACL_USER, _ACL_GROUP = 4, 2, 8
"""See linux/posix_acl_xattr.h."""


class Rights(NamedTuple):
    """All that a file has besides its content. `mode` includes its type."""

    mode: int
    uid: int
    gid: int
    mtime_ns: int
    attributes: Mapping[str, bytes]

    @classmethod
    def read(cls, path: str) -> Rights:
        found = os.lstat(path)
        return cls(found.st_mode, found.st_uid, found.st_gid, found.st_mtime_ns, xattrs.read(path))

    def give(self, path: str) -> None:
        os.chown(path, self.uid, self.gid, follow_symlinks=False)
        if not stat.S_ISLNK(self.mode):
            for name in (xattrs.read(path).keys() & set(xattrs.ACLS)) - self.attributes.keys():
                os.removexattr(path, name)  # It is inherited.
            for name, value in self.attributes.items():
                os.setxattr(path, name, value)
            os.chmod(path, stat.S_IMODE(self.mode))
        os.utime(path, ns=(self.mtime_ns, self.mtime_ns), follow_symlinks=False)


def walk(top: str) -> Iterator[os.DirEntry[str]]:
    """Yield all below a folder, each folder before its content. Links are not followed."""
    folders = [top]
    while folders:
        with os.scandir(folders.pop()) as listing:
            found = list(listing)
        folders += (each.path for each in found if each.is_dir(follow_symlinks=False))
        yield from found


def measure(top: str) -> int:
    """Return the bytes of a file, or of all files below a folder."""
    if not is_folder(top):
        return os.lstat(top).st_size if os.path.lexists(top) else 0
    return sum(each.stat(follow_symlinks=False).st_size for each in walk(top))


def is_folder(path: str) -> bool:
    with suppress(FileNotFoundError, NotADirectoryError):
        return stat.S_ISDIR(os.lstat(path).st_mode)
    return False


def delete(path: str) -> None:
    if is_folder(path):
        shutil.rmtree(path)
    elif os.path.lexists(path):
        os.unlink(path)


def delete_below(top: str, name: str) -> None:
    """Delete a name of a tree. One that a link would lead to is not part of it."""
    parent = os.path.dirname(os.path.realpath(top) + name)
    if os.path.realpath(parent) == parent:
        delete(top + name)


def merge(changes: str, top: str) -> None:
    """Move the content of one tree into another one."""
    entries = list(walk(changes))
    folders = {each.path: Rights.read(each.path) for each in entries if each.is_dir(follow_symlinks=False)}
    for each in entries:
        target = top + each.path.removeprefix(changes)
        if each.path not in folders:
            delete(target)
            os.rename(each.path, target)
        elif not is_folder(target):
            delete(target)
            os.mkdir(target, 0o700)
    for path, rights in reversed(folders.items()):
        rights.give(top + path.removeprefix(changes))


def translate_owners(top: str, stored: owners.Table) -> None:
    """Let files keep the names of their owners, if these have other ids on this node."""
    local = owners.here(stored)
    users, groups = (owners.swaps(stored.get(kind, {}), local[kind]) for kind in ("users", "groups"))
    linked: set[int] = set()
    for each in walk(top) if users or groups else ():
        if each.inode() in linked:
            continue
        if each.stat(follow_symlinks=False).st_nlink > 1:
            linked.add(each.inode())
        old = Rights.read(each.path)
        lists = {name: _translate(acl, users, groups) for name, acl in old.attributes.items() if name in xattrs.ACLS}
        ids = users.get(old.uid, old.uid), groups.get(old.gid, old.gid)
        if (new := Rights(old.mode, *ids, old.mtime_ns, {**old.attributes, **lists})) != old:
            new.give(each.path)


def _translate(acl: bytes, users: Mapping[int, int], groups: Mapping[int, int]) -> bytes:
    tables = {_ACL_USER: users, _ACL_GROUP: groups}
    entries = _ACL_ENTRY.iter_unpack(acl[_ACL_HEAD:])
    changed = sorted((tag, tables.get(tag, {}).get(number, number), rights) for tag, rights, number in entries)
    return acl[:_ACL_HEAD] + b"".join(_ACL_ENTRY.pack(tag, rights, number) for tag, number, rights in changed)


def confine_links(top: str) -> None:
    """Let no link lead out of a tree. A scratch database would write into the real one's tablespaces."""
    real = os.path.realpath(top)
    for each in walk(top):
        if each.is_symlink() and not os.path.realpath(each.path).startswith(f"{real}/"):
            place = os.path.dirname(each.path.removeprefix(top))
            relink(each.path, real + os.path.normpath(os.path.join(place, os.readlink(each.path))))


def relink(link: str, target: str) -> None:
    owner = os.lstat(link)
    os.unlink(link)
    os.symlink(target, link)
    os.chown(link, owner.st_uid, owner.st_gid, follow_symlinks=False)


def make_like(top: str, folder: str) -> None:
    """Create a folder and those above it in a tree, with the owners and modes of the real ones."""
    name = ""
    for part in folder.strip("/").split("/"):
        name += f"/{part}"
        with suppress(FileExistsError):
            os.mkdir(top + name)
            Rights.read(name).give(top + name)
