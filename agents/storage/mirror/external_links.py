"""Finds links behind which the service has data that are not copied, as after a move to a larger disk.

The source names the links that lead out of the configured paths. A spare checks that they lead somewhere there, too.
"""

import os
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Final

from agents.storage.mirror import mounts, tree
from agents.storage.mirror.scope import Scope, is_within, parent_of
from agents.storage.mirror.tree import Entry

MAX_LINKS: Final = 40
"""The kernel follows so many links in one path."""
_PASSING: Final = ("/proc", "/sys", "/dev", "/run", "/tmp", "/var/tmp", "/var/log", "/var/cache")
"""Nobody expects these on another node."""


def targets(scope: Scope, entries: Iterable[Entry]) -> dict[str, str]:
    """Return the links that lead to something else on this node's own disks. A folder with files ends in a slash."""
    found, disks = {}, mounts.Disks()
    for name in (each.name for each in entries if each.kind == tree.LINK):
        with suppress(OSError):
            target = _followed(name, disks, scope)
            if target and not any(is_within(target.name, each) for each in _PASSING):
                found[name] = target.name + "/" * _has_files(target)
    return found


def unmatched(links: Mapping[str, str]) -> dict[str, str]:
    """Return those of the source's links that lead nowhere on this node, or to an empty folder instead of files."""
    found, disks = {}, mounts.Disks()
    for name, theirs in links.items():
        with suppress(OSError):
            own = _followed(name, disks, Scope(()))
            if own is None or (theirs.endswith("/") and not _has_files(own)):
                found[name] = theirs
    return found


def _has_files(entry: Entry) -> bool:
    return entry.kind == tree.FOLDER and not tree.is_empty(Scope((entry.name,)), entry.name)


def _followed(link: str, disks: mounts.Disks, scope: Scope) -> Entry | None:
    """Return where a link leads. Return None if that is nowhere, or in `scope`. Raise OSError for a foreign disk."""
    place, parts, links = parent_of(link), [link.rpartition("/")[2]], 0
    while parts:
        name = os.path.normpath(os.path.join(place, parts.pop()))
        if not disks.is_own(name, beside=link):
            raise OSError(f"{name} is not on a disk of this node")
        if os.path.islink(name):
            target, links = os.readlink(name), links + 1
            if links > MAX_LINKS or scope.root_of(os.path.normpath(os.path.join(place, target, *reversed(parts)))):
                return None
            place = "/" if target.startswith("/") else place
            parts += reversed(target.split("/"))
        else:
            place = name
    return tree.look(place)
