"""Tells whether a path exists, and raises OSError if the disk cannot tell.

`Path.exists`, `is_dir`, `is_file` and `is_symlink` answer "no" after any error. A keeper would then take a standby on
a failing disk for a primary, because `standby.signal` seems to be missing. So agents and daemons ask this module.
"""

import errno
import os
import stat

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


def _read_mode(path: AnyPath, *, follow_symlinks: bool = True) -> int | None:
    try:
        return os.stat(path, follow_symlinks=follow_symlinks).st_mode  # noqa: PTH116 - pathlib takes time to load
    except ValueError:  # No file has a NUL in its name.
        return None
    except OSError as error:
        if error.errno in _ABSENT:
            return None
        raise
