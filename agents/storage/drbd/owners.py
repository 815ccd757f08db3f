"""Lets files keep their owners' names on a node where these have other ids.

Theory of operation. A volume stores the ids of its first node, and a table with their names. Another node mounts it
with a mapping of ids (mount_setattr(2), Linux 5.12). No file is changed, so that takes no time and cannot end half way.
The mapping only swaps ids, so each id on the volume stays usable.
"""

import grp
import os
import pwd
import re
import struct
import subprocess
from collections.abc import Iterable, Iterator, Mapping
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Final

from agents.common.linux import syscalls
from agents.runner.host import StepError

Table = Mapping[str, Mapping[str, int]]
"""The ids of "users" and of "groups", by name."""
_ALL: Final = 2**32 - 1
_DYNAMIC: Final = range(61184, 65520)
"""systemd lends these ids to units with `DynamicUser=`, and corrects the owners itself (systemd.exec(5))."""
_ACL_USER, _ACL_GROUP = 2, 8
_OPEN_TREE, _MOVE_MOUNT, _MOUNT_SETATTR = 428, 429, 442
_AT_FDCWD, _AT_EMPTY_PATH, _CLONE, _FROM_DESCRIPTOR, _IDMAP = -100, 0x1000, 1, 4, 0x100000


def kernel_is_at_least(*version: int) -> bool:
    return tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) >= version


def names(users: Iterable[int], groups: Iterable[int]) -> dict[str, dict[str, int]]:
    """Return the table of those ids that have a name here."""
    found: dict[str, dict[str, int]] = {"users": {}, "groups": {}}
    for kind, ids, find in (("users", users, pwd.getpwuid), ("groups", groups, grp.getgrgid)):
        for each in (each for each in ids if each not in _DYNAMIC):
            with suppress(KeyError):
                found[kind][find(each)[0]] = each
    return found


def of_files(files: Iterable[tuple[Path, os.stat_result]]) -> dict[str, dict[str, int]]:
    """Return the table of those who own these files, or have an entry in their ACLs."""
    ids: dict[int, set[int]] = {_ACL_USER: set(), _ACL_GROUP: set()}
    for path, found in files:
        for tag, number in ((_ACL_USER, found.st_uid), (_ACL_GROUP, found.st_gid), *_acl_entries(path)):
            ids.get(tag, set()).add(number)
    return names(ids[_ACL_USER], ids[_ACL_GROUP])


def _acl_entries(path: Path) -> Iterator[tuple[int, int]]:
    with suppress(OSError):
        for name in os.listxattr(path, follow_symlinks=False):
            if name.startswith("system.posix_acl_"):  # See linux/posix_acl_xattr.h.
                yield from struct.iter_unpack("<H2xI", os.getxattr(path, name, follow_symlinks=False)[4:])


def here(table: Mapping[str, Iterable[str]]) -> dict[str, dict[str, int]]:
    """Return the ids that these names have on this node."""
    found: dict[str, dict[str, int]] = {"users": {}, "groups": {}}
    for kind, find in (("users", pwd.getpwnam), ("groups", grp.getgrnam)):
        for name in table.get(kind, ()):
            with suppress(KeyError):
                found[kind][name] = find(name)[2]
    return found


def swaps(stored: Mapping[str, int], local: Mapping[str, int]) -> dict[int, int]:
    """Return the local id for each stored id that has to change. No two get the same."""
    wanted = {number: local[name] for name, number in stored.items() if name in local}
    if len(set(wanted.values())) < len(wanted):
        raise StepError(f"some of the accounts {', '.join(stored)} share an id on this node, but not on the other")
    displaced, vacant = sorted(set(wanted.values()) - set(wanted)), sorted(set(wanted) - set(wanted.values()))
    return {old: new for old, new in (wanted | dict(zip(displaced, vacant, strict=True))).items() if old != new}


def extended(table: Table, more: Table) -> dict[str, dict[str, int]]:
    """Return a volume's table with more names. `more` has the ids that this node's mount shows."""
    local, found = here(table), {}
    for kind in ("users", "groups"):
        stored = {new: old for old, new in swaps(table.get(kind, {}), local[kind]).items()}
        found[kind] = {**{name: stored.get(each, each) for name, each in more[kind].items()}, **table.get(kind, {})}
    return found


def id_map(swapped: Mapping[int, int]) -> str:
    """Return a map of all ids, in the form of user_namespaces(7)."""
    lines, first = [], 0
    for old in (*sorted(swapped), _ALL):
        lines += [f"{first} {first} {old - first}\n"] if old > first else []
        lines += [f"{old} {swapped[old]} 1\n"] if old in swapped else []
        first = old + 1
    return "".join(lines)


def remount(point: Path, table: Table) -> None:
    """Replace a fresh mount by one with this node's ids, if they differ."""
    local = here(table)
    users, groups = (swaps(table.get(kind, {}), local[kind]) for kind in ("users", "groups"))
    if not users and not groups:
        return
    with ExitStack() as stack:
        holder = ("unshare", "--user", "sh", "-c", "echo; read _")
        child = stack.enter_context(subprocess.Popen(holder, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        if not (child.stdout and child.stdout.readline()):
            raise StepError("users have other ids on this node, and it permits no user namespace to map them")
        Path(f"/proc/{child.pid}/uid_map").write_text(id_map(users), encoding="ascii")
        Path(f"/proc/{child.pid}/gid_map").write_text(id_map(groups), encoding="ascii")
        namespace = stack.enter_context(Path(f"/proc/{child.pid}/ns/user").open("rb"))
        tree = syscalls.by_library("syscall", _OPEN_TREE, _AT_FDCWD, bytes(point), _CLONE | os.O_CLOEXEC)
        stack.callback(os.close, tree)
        change = struct.pack("=4Q", _IDMAP, 0, 0, namespace.fileno())
        syscalls.by_library("syscall", _MOUNT_SETATTR, tree, b"", _AT_EMPTY_PATH, change, len(change))
        syscalls.by_library("umount", bytes(point))
        syscalls.by_library("syscall", _MOVE_MOUNT, tree, b"", _AT_FDCWD, bytes(point), _FROM_DESCRIPTOR)
