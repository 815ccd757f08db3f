"""Finds links behind which the service has data that are not copied, as after a move to a larger disk."""

from __future__ import annotations

import os
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from agents.folders import mounts, tree
from agents.folders.scope import Scope, is_within, parent_of
from agents.folders.tree import Entry

_PASSING: Final = ("/proc", "/sys", "/dev", "/run", "/tmp", "/var/run", "/var/tmp", "/var/log", "/var/cache")
"""Nobody expects these on another node."""


def targets(scope: Scope, entries: Iterable[Entry]) -> dict[str, str]:
    """Return the links that lead to a folder with files on this node's own disks, outside the configured paths."""
    found = {}
    for name in (each.name for each in entries if each.kind == tree.LINK):
        with suppress(OSError), tree.reach(name) as path:
            target = os.path.normpath(os.path.join(parent_of(name), os.readlink(path)))
            if not scope.root_of(target) and not any(is_within(target, each) for each in _PASSING):
                entry = tree.look(target) if mounts.is_own(target, beside=name) else None
                if entry and entry.kind == tree.FOLDER and has_files(target):
                    found[name] = target
    return found


def has_files(folder: str) -> bool:
    return not tree.is_empty(Scope((folder,)), folder)
