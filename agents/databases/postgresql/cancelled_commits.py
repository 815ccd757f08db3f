"""Finds the commits that clients have cancelled while they waited for a standby.

Such a client gets a warning, and success. So the primary may have the only copy of an acknowledged commit, and must
not be rewound. The only trace is that warning in the log, which PostgreSQL never syncs. So the keeper reads the log as
it grows, and notes the doubt on the disk. A log that would not get the warning proves nothing, and is a doubt, too.
"""

import gettext
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.databases.postgresql.server import Server
from agents.keeper.files import read
from agents.sdk import AgentFailure

TAIL_BYTES: Final = 1 << 20
"""The end of a log that is searched by a keeper which has not followed it."""
ROUND_BYTES: Final = 32 << 20
"""The most that one round reads of a log."""
INSPECT_S: Final = 5.0
_OVERLAP_BYTES: Final = 300
"""More than a message has in any language. The last round may have seen only its beginning."""
_WARNING: Final = "canceling wait for synchronous replication due to user request"
_OPENING: Final = "database system is ready to accept connections"
_LOGGING: Final = """SELECT current_setting('lc_messages'),
    current_setting('log_destination') ~* 'stderr|csvlog|jsonlog'
    AND current_setting('log_min_messages') NOT IN ('error', 'log', 'fatal', 'panic')"""


class CancelledCommits:
    def __init__(self, server: Server) -> None:
        self._server = server
        self._clock = server.clock
        self._read: dict[Path, int] = {}
        self._language: str | None = None
        self._inspected_s = -INSPECT_S
        self._is_blind = False

    def watch(self) -> None:
        """Note if the running primary may have such a commit. After an error, the next call tries again."""
        server, folder = self._server, self._server.folder
        if folder.notes.past.doubtful or not server.given.keep_lost_writes:
            return
        with suppress(OSError):
            # The collector may have begun a new file since the last round.
            logs = self._logs()
            news = {each: self._news(each) for each in {*logs, *self._read} if presence.is_file(each)}
            if self._is_blind:
                self._doubt("log_destination or log_min_messages hides cancelled commits")
            elif any(self._has_warning(text) for text, _ in news.values()):
                self._doubt("a client has cancelled a commit that waited")
            self._read = {each: end for each, (_, end) in news.items() if each in logs}

    def inspect(self) -> None:
        """Ask the running primary whether its log would show such a commit, and in which language."""
        server = self._server
        if server.given.keep_lost_writes and self._clock.steady_s() > self._inspected_s + INSPECT_S:
            [[self._language, readable]] = server.query(_LOGGING, prepared=True)
            self._inspected_s = self._clock.steady_s()
            self._is_blind = readable != "t"

    def in_last_term(self) -> bool:
        """Return whether the log of the stopped server shows such a commit since it has last become writable."""
        if self._language is None:
            with suppress(AgentFailure):  # The start reports a wrong configuration.
                self._language = self._server.configured("lc_messages")
        self._read = {}
        return any(self._has_warning(self._news(each)[0]) for each in self._logs())

    def _doubt(self, reason: str) -> None:
        folder = self._server.folder
        folder.note_past(folder.notes.past._replace(doubtful=True))
        self._server.log(f"{reason}; after a failover these data are kept")

    def _news(self, path: Path) -> tuple[bytes, int]:
        """Return the unread part of a log, and its end. A log that has shrunk was rotated."""
        size = path.stat().st_size
        known = self._read.get(path, size - TAIL_BYTES)
        if size == known:
            return b"", size
        with path.open("rb") as log:
            log.seek(max(0, known - _OVERLAP_BYTES) if known < size else 0)
            return log.read(min(size - log.tell(), ROUND_BYTES)), log.tell()

    def _has_warning(self, text: bytes) -> bool:
        version = read(self._server.folder.path / "PG_VERSION").strip() if text else ""
        return bool(text) and has_warning(text, self._language or "C", version, self._server.given.programs_dir)

    def _logs(self) -> list[Path]:
        data = self._server.folder.path
        collected = (data / line.partition(" ")[2] for line in read(data / "current_logfiles").splitlines())
        return [each for each in (self._server.given.log_path, *collected) if presence.is_file(each)]


def has_warning(text: bytes, language: str, version: str, programs: Path) -> bool:
    """Return whether a part of a log has the warning after the last time that the server has become writable."""
    warned, opened = (
        max(map(text.rfind, _spellings(message, language, version, programs))) for message in (_WARNING, _OPENING)
    )
    return warned > opened


@cache
def _spellings(message: str, language: str, version: str, programs: Path) -> frozenset[bytes]:
    """Return a message in English, and as the server's own catalog translates it."""
    places = (programs.parent / "share/locale", Path("/usr/share/locale"))
    catalogs = (gettext.translation(f"postgres-{version}", each, [language], fallback=True) for each in places)
    return frozenset((message.encode(), *(each.gettext(message).encode() for each in catalogs)))
