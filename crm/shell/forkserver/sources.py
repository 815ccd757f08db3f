"""Notices when a file of a loaded module has changed, for example by an upgrade."""

import os
from array import array
from collections.abc import Iterable


class Sources:
    """Files, each with the time of its last change when it was first noted.

    The paths and the times are two blocks of memory. Hundreds of single objects would be spread over as many pages, and
    each look at them would copy these pages again after a fork.
    """

    def __init__(self) -> None:
        self._paths = b""
        """Each path ends with NUL."""
        self._changed_ns = array("q")

    def note(self, files: Iterable[str]) -> None:
        """Add the files that are not known yet."""
        for path in set(map(os.fsencode, files)).difference(self._paths.split(b"\0")):
            self._paths += path + b"\0"
            self._changed_ns.append(_changed_ns(path))

    def have_changed(self) -> bool:
        return array("q", map(_changed_ns, self._paths.split(b"\0")[:-1])) != self._changed_ns


def _changed_ns(path: bytes) -> int:
    try:
        return os.stat(path).st_mtime_ns  # noqa: PTH116 - some hundred files for each command
    except OSError:
        return 0
