"""Says which files belong to a database (sans-I/O). A *place* names them.

| place | has |
|---|---|
| `/srv/shop.db` | this file, and SQLite's files beside it |
| `/srv/index/` | the files directly in this folder, without locks |
"""

import re
from collections.abc import Collection, Iterable
from fnmatch import fnmatchcase
from typing import Final

_ENDINGS: Final = ("-wal", "-journal", "-shm")
_LOCK: Final = re.compile(r"[/._-](lock|lck|pid)(file|\.mdb)?$", re.IGNORECASE)


def whole_folder(name: str) -> str:
    """Return the place that has a file and its neighbours."""
    return f"{name.rpartition('/')[0]}/"


def folder_of(place: str) -> str:
    return place.rpartition("/")[0] or "/"


def is_folder(place: str) -> bool:
    return place.endswith("/")


def family(place: str) -> tuple[str, ...]:
    """Return the names that the files of a place can have, unless it is a folder."""
    return place, *(place + each for each in _ENDINGS)


def holding(places: Collection[str], name: str) -> str:
    """Return the place to which a file with this name belongs; "" if there is none."""
    if (folder := whole_folder(name)) in places and not _LOCK.search(name):
        return folder
    return next((main for each in ("", *_ENDINGS) if (main := name.removesuffix(each)) in places), "")


def is_rebuilt(name: str) -> bool:
    """Return whether a moment leaves a file out. SQLite's first user makes it anew (sqlite.org/walformat.html)."""
    return name.endswith("-shm")


def matches(name: str, patterns: Iterable[str]) -> bool:
    """Return whether a pattern matches the end of a path, part by part. With a first slash, it matches all of it."""
    parts = name.split("/")
    for pattern in patterns:
        wanted = pattern.rstrip("/").split("/")
        if len(wanted) <= len(parts) and all(map(fnmatchcase, parts[-len(wanted) :], wanted, strict=False)):
            return True
    return False
