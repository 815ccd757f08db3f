"""Finds the commits that clients have cancelled while they waited for a standby.

Such a client gets a warning, and success. So the primary may have the only copy of an acknowledged commit, and must
not be rewound. The only trace is that warning in the log. PostgreSQL never syncs its log, so the keeper does.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.postgresql.server import Server
from agents.replicated.files import last_lines, read

SEARCHED_BYTES: Final = 1 << 20
"""The end of a log that is searched."""
_WARNING: Final = "canceling wait for synchronous replication"


def in_last_term(server: Server) -> bool:
    """Return whether the log shows such a commit since the server has last become writable."""
    ends = ("\n".join(last_lines(each, SEARCHED_BYTES)) for each in _logs(server))
    return any(_WARNING in each.rpartition("is ready to accept connections")[2] for each in ends)


class Cancellations:
    """Lets the warnings of one term survive a power cut."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._read: dict[Path, int] = {}

    def secure(self) -> None:
        """Sync each log that has got a warning since the last call. After an error, the next call tries again."""
        with suppress(OSError):
            self._read = {each: self._secure(each) for each in _logs(self._server)}

    def _secure(self, path: Path) -> int:
        """Return the size up to which the log is dealt with."""
        size, known = path.stat().st_size, self._read.get(path, 0)
        if size == known:
            return size
        # The last call may have seen the beginning of the warning. A log that has shrunk was rotated.
        start = max(0, size - SEARCHED_BYTES, known - len(_WARNING) + 1 if known < size else 0)
        with path.open("rb") as log:
            log.seek(start)
            if _WARNING.encode() in log.read(size - start):
                os.fsync(log)
                self._server.log("a client has cancelled a commit that waited; after a failover these data are kept")
        return size


def _logs(server: Server) -> list[Path]:
    collected = (line.partition(" ")[2] for line in read(server.folder.path / "current_logfiles").splitlines())
    return [
        each for each in (server.given.log_path, *(server.folder.path / each for each in collected)) if each.is_file()
    ]
