"""Finds the files that differ from the ledger with one system call for each, because a planned move waits for this.

The ledger keeps a sum of the marks of each folder's content. Only a folder with another sum is compared name by name.
The rights of folders are not compared. The kernel reports each change of them, because a folder has only one name.
"""

import fnmatch
import os
import re
from collections.abc import Callable, Iterator
from contextlib import suppress

from agents.storage.mirror import tree
from agents.storage.mirror.ledger import Ledger
from agents.storage.mirror.scope import NEVER_COPIED, Scope


def suspects(scope: Scope, ledger: Ledger) -> Iterator[str]:
    """Yield the roots, and each name below them that differs from the ledger. Raise OSError."""
    yield from scope.roots
    sums, waiting = ledger.sums(), list(scope.roots)
    endings = (*NEVER_COPIED, *(pattern.rstrip("/").rpartition("/")[2] for pattern in scope.excluded))
    may_skip = (
        re.compile("|".join(map(fnmatch.translate, endings))).match if scope.excluded else NEVER_COPIED.__contains__
    )
    with tree.Cursor() as cursor:
        while waiting:
            folder, marks = waiting.pop(), {}
            with suppress(*tree.ABSENT):
                marks = _marks(cursor.enter(folder), folder, scope, may_skip, waiting)
            if sum(marks.values()) != sums.pop(folder, 0):
                yield from {f"{folder}/{part}" for part, _ in marks.items() ^ ledger.marks(folder).items()}
    for folder in filter(scope.has, sums):
        yield from (f"{folder}/{part}" for part in ledger.marks(folder))


def _marks(
    descriptor: int, folder: str, scope: Scope, may_skip: Callable[[str], object], folders: list[str]
) -> dict[str, int]:
    """Return the marks of a folder's content, as `Ledger.marks` does. Add its subfolders to `folders`."""
    marks = {}
    with os.scandir(descriptor) as content:
        for each in content:
            part = each.name
            if may_skip(part) and scope.skips(f"{folder}/{part}"):
                continue
            if each.is_file(follow_symlinks=False) or each.is_symlink():
                try:
                    found = each.stat(follow_symlinks=False)
                except FileNotFoundError:
                    continue
                size = 0 if each.is_symlink() else found.st_size
                marks[part] = hash((part, found.st_ino, found.st_ctime_ns, found.st_mtime_ns, size))
            elif each.is_dir(follow_symlinks=False):
                marks[part] = hash((part,))
                folders.append(f"{folder}/{part}")
    return marks
