"""Knows the file systems of the folders. An unmounted one looks as if all its files were deleted."""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from agents.folders import tree
from agents.folders.scope import Scope, is_within, parent_of


class Ground(NamedTuple):
    """What the folders stand on: the mount points above and in them, and the inodes at which their watches begin."""

    points: frozenset[str]
    inodes: tuple[int, ...]


def mounted() -> dict[str, str]:
    """Return the type of the file system at each mount point."""
    return {point: kind for point, kind, _ in _table("/proc/self/mounts")}


def ground_of(scope: Scope) -> Ground:
    entries = (tree.look(name) for root in scope.roots for name in (parent_of(root), root))
    inodes = tuple(each.inode if each and each.kind == tree.FOLDER else 0 for each in entries)
    return Ground(frozenset(point for point in mounted() if matters(scope, point)), inodes)


def missing(scope: Scope, known: Collection[str] = ()) -> list[str]:
    """Return the mount points of the folders that are `known` or in fstab(5), and have no file system now."""
    listed = (point.rstrip("/") for point, _, options in _table("/etc/fstab") if "noauto" not in options.split(","))
    return sorted(point for point in {*known, *listed} - mounted().keys() if point and matters(scope, point))


def matters(scope: Scope, point: str) -> bool:
    return scope.has(point) or any(is_within(root, point) for root in scope.roots)


def top_of(name: str, points: Collection[str]) -> str:
    """Return the highest folder from which a file can be renamed into this one. Each subvolume of btrfs is a device."""
    while not os.path.isdir(name) or os.path.realpath(name) != name:
        name = parent_of(name)
    while name != "/" and name not in points and os.stat(name).st_dev == os.stat(parent_of(name)).st_dev:
        name = parent_of(name)
    return name


def _table(path: str) -> Iterator[tuple[str, str, str]]:
    with suppress(FileNotFoundError):
        for words in map(bytes.split, Path(path).read_bytes().splitlines()):
            if len(words) > 3 and not words[0].startswith(b"#"):
                point = re.sub(rb"\\([0-3][0-7]{2})", lambda found: bytes([int(found[1], 8)]), words[1])
                yield os.fsdecode(point), os.fsdecode(words[2]), os.fsdecode(words[3])
