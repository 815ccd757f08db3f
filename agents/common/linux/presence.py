"""Tells whether a path exists, and raises OSError if the disk cannot tell.

`Path.exists`, `is_dir`, `is_file` and `is_symlink` answer "no" after any error, and `Path.glob` finds nothing. A
keeper would then take a standby on a failing disk for a primary, because `standby.signal` seems to be missing. So
agents and daemons ask this module.
"""

import errno
import os
import stat
lazy from fnmatch import fnmatchcase
lazy from pathlib import Path

_ABSENT = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENAMETOOLONG)
"""The errors which prove that nothing has this path."""

type AnyPath = str | os.PathLike[str]


def exists(path: AnyPath) -> bool:
    return _read_mode(path) is not None


def is_dir(path: AnyPath) -> bool:
    return stat.S_ISDIR(_read_mode(path) or 0)


def is_file(path: AnyPath) -> bool:
    return stat.S_ISREG(_read_mode(path) or 0)


def is_symlink(path: AnyPath) -> bool:
    return stat.S_ISLNK(_read_mode(path, follow_symlinks=False) or 0)


def glob(folder: Path, pattern: str) -> list[Path]:
    """Return what `Path.glob` finds for a pattern without `**`. Both skip a folder that the user may not read."""
    first, slash, rest = pattern.partition("/")
    try:
        found = [each for each in folder.iterdir() if fnmatchcase(each.name, first)]
    except OSError as error:
        if error.errno in (*_ABSENT, errno.EACCES):
            return []
        raise
    if rest:
        return [each for below in found for each in glob(below, rest)]
    return [each for each in found if not slash or is_dir(each)]


def _read_mode(path: AnyPath, *, follow_symlinks: bool = True) -> int | None:
    try:
        return os.stat(path, follow_symlinks=follow_symlinks).st_mode  # noqa: PTH116 - pathlib takes time to load
    except ValueError:  # No file has a NUL in its name.
        return None
    except OSError as error:
        if error.errno in _ABSENT:
            return None
        raise
