"""Says which paths belong to a resource (sans-I/O). Both ends check every name that they receive against it."""

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from agents.common.foreign_text import unescape_path
from agents.storage.moments.places import matches

SHELF: Final = ".vigil-folders"
"""The agent's own folder at the top of a file system."""
NEVER_COPIED: Final = frozenset((SHELF, "lost+found"))
_NOTHING_IN: Final = (
    *("/proc", "/sys", "/dev", "/run", "/boot", "/etc/vigil", "/var/lib/vigil", "/usr/lib/vigil", "/etc/corosync"),
    *("/etc/hostname", "/etc/machine-id", "/etc/fstab", "/etc/passwd", "/etc/group", "/etc/shadow", "/etc/network"),
)
"""What each node needs for itself."""


def is_within(name: str, folder: str) -> bool:
    return name == folder or name.startswith(folder.rstrip("/") + "/")


def parent_of(name: str) -> str:
    return name.rpartition("/")[0] or "/"


def order_of(name: str) -> list[str]:
    """Return the key that sorts a folder directly before its content."""
    return name.split("/")


def _is_plain(name: str) -> bool:
    return name.startswith("/") and "\0" not in name and {"", ".", ".."}.isdisjoint(name[1:].split("/"))


@dataclass(frozen=True, slots=True)
class Scope:
    """Folders or files, and the patterns of what is left out.

    A pattern matches the end of a path, part by part. With a slash at its beginning, it matches the whole path.
    """

    roots: tuple[str, ...]
    excluded: tuple[str, ...] = ()

    @classmethod
    def of(cls, paths: Iterable[str], excluded: Iterable[str]) -> Scope:
        """Return the scope with the real names of the folders, from their form in the configuration."""
        return cls(tuple(map(unescape_path, paths)), tuple(excluded))

    @property
    def digest(self) -> str:
        return hashlib.sha256(ascii((sorted(self.roots), sorted(self.excluded))).encode()).hexdigest()[:12]

    def mistakes(self) -> list[str]:
        found = []
        for root in self.roots:
            if not _is_plain(root):
                found.append(f"the folder is {root!r}; expected an absolute path such as /srv/shop")
            elif own := next((each for each in _NOTHING_IN if is_within(root, each) or is_within(each, root)), ""):
                found.append(f"each node needs its own {own}; expected a folder of the application instead of {root}")
            found += [
                f"{root} is part of {each} already" for each in self.roots if each != root and is_within(root, each)
            ]
        for pattern in self.excluded:
            if not pattern.strip("/") or not pattern.isprintable():
                found.append(f"the pattern is {pattern!r}; expected one such as *.tmp or /srv/shop/cache")
            elif pattern.startswith("/") and not self.root_of(pattern):
                found.append(
                    f"the pattern {pattern} is in none of the folders; expected a whole path, or no first slash"
                )
        return found

    def root_of(self, name: str) -> str:
        return next((root for root in self.roots if is_within(name, root)), "")

    def lineage(self, name: str) -> list[str]:
        """Return a name and its folders, up to its root."""
        found, root = [name], self.root_of(name)
        while root and found[-1] != root:
            found.append(parent_of(found[-1]))
        return found

    def has(self, name: str) -> bool:
        return _is_plain(name) and bool(self.root_of(name)) and not any(map(self.skips, self.lineage(name)[:-1]))

    def skips(self, name: str) -> bool:
        """Return whether a name is left out, if its folder is not."""
        return name.rpartition("/")[2] in NEVER_COPIED or (bool(self.excluded) and matches(name, self.excluded))
