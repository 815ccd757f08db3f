"""Says where a user may write, and who has chosen the place to which a path leads.

Theory of operation. Vigil copies state as root, and replaces what another node has in its place. A user who could point
Vigil at any folder would get these rights. So a place that a user has chosen counts only if that user may write there.

The rules are those of path_resolution(7) and acl(5). Capabilities do not count, so a doubt ends in "no".
"""

import os
import pwd
import stat
import struct
from collections.abc import Collection, Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.storage.mirror.external_links import MAX_LINKS

_OPENED_BY_SYSTEMD: Final = ("/var/lib/private", "/var/cache/private", "/var/log/private")
"""A dynamic user passes these folders in its own view (systemd.exec(5))."""
FIRST_PERSON: Final = 1000
"""Lower numbers are those of system accounts (login.defs(5), UID_MIN)."""
_OF_PEOPLE: Final = (".ssh", ".bash_history", ".zsh_history")
_USER, _OWNING_GROUP, _GROUP = 2, 4, 8
"""Tags of the entries in an ACL (linux/posix_acl.h)."""


class Rights:
    """`accounts`: the users of an application, without root. `groups`: those that its unit gives them."""

    def __init__(self, accounts: Collection[int], groups: Collection[int] = ()) -> None:
        self.accounts, self._unit_groups = accounts, groups
        self._groups = {user: {*_groups_of(user), *groups} for user in accounts}

    def resolve(self, path: str) -> tuple[str, set[int]]:
        """Return the real name of a path, and the users other than root who control a link on the way."""
        place, parts, links, choosers = "/", path.split("/")[::-1], 0, set[int]()
        while parts:
            name = os.path.normpath(Path(place, parts.pop()))
            try:
                target, owner = str(Path(name).readlink()), os.lstat(name).st_uid
            except OSError, ValueError:
                place = name
                continue
            # A relative link of root leads elsewhere when a user moves it.
            choosers |= {owner} - {0} or set(self.changers(place))
            if (links := links + 1) > MAX_LINKS:
                return name, choosers
            place = "/" if target.startswith("/") else place
            parts += target.split("/")[::-1]
        return place, choosers

    def changers(self, path: str) -> list[int]:
        """Return the accounts that may change a file or folder, once they have reached it."""
        return [each for each in self.accounts if self.may_change(each, path)]

    def writers(self, path: str, users: Iterable[int]) -> list[int]:
        """Return those users who may reach and change a real path."""
        above = [str(each) for each in Path(path).parents if str(each) not in _OPENED_BY_SYSTEMD]
        able = (user for user in sorted(users) if self.may_change(user, path))
        return [user for user in able if all(self._has(user, each, os.X_OK) for each in above)]

    def may_change(self, user: int, path: str) -> bool:
        return self._has(user, path, os.W_OK)

    def _has(self, user: int, path: str, right: int) -> bool:
        try:
            found = os.lstat(path)
        except OSError, ValueError:
            return False
        if found.st_uid == user:  # The owner can set any mode.
            return True
        # In a sticky folder, nobody may replace the files of others. The mode of a link means nothing.
        if stat.S_ISLNK(found.st_mode) or (right == os.W_OK and found.st_mode & stat.S_ISVTX):
            return False
        if user not in self._groups:
            # A dynamic user has no account while its unit is stopped.
            self._groups[user] = set(_groups_of(user) or self._unit_groups)
        # With an ACL, the bits of the group are its mask.
        groups, mask = self._groups[user], found.st_mode >> 3
        entries = _acl(path) or [(_OWNING_GROUP, mask, 0)]
        granted = [mode for tag, mode, number in entries if (tag, number) == (_USER, user)] or [
            mode
            for tag, mode, number in entries
            if (tag == _GROUP and number in groups) or (tag == _OWNING_GROUP and found.st_gid in groups)
        ]
        return any(each & mask & right for each in granted) if granted else bool(found.st_mode & right)


def name_of(user: int) -> str:
    """Return a user's name. The nodes may have different numbers for it."""
    with suppress(KeyError):
        return pwd.getpwuid(user).pw_name
    return str(user)


def account_of(name: str) -> pwd.struct_passwd | None:
    with suppress(KeyError):
        return pwd.getpwnam(name)
    return None


def has_person(account: pwd.struct_passwd) -> bool:
    """Return whether somebody logs in to an account. Its files and jobs then say nothing about a unit."""
    return any(os.path.lexists(f"{account.pw_dir}/{each}") for each in _OF_PEOPLE)


def _groups_of(user: int) -> list[int]:
    with suppress(KeyError):
        account = pwd.getpwuid(user)
        return os.getgrouplist(account.pw_name, account.pw_gid)
    return []


def _acl(path: str) -> list[tuple[int, int, int]]:
    """Return tag, mode and number of each entry (linux/posix_acl_xattr.h)."""
    with suppress(OSError):
        return list(struct.iter_unpack("<HHI", os.getxattr(path, "system.posix_acl_access", follow_symlinks=False)[4:]))
    return []
