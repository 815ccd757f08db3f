"""Watches PostgreSQL while its keeper rests (`agents.keeper.rest`).

New WAL, an edit of the settings, and the end of a WAL sender or receiver are events. A glance finds the rest: a reload,
an open write, a full disk, and a server that hangs. The server gets less time to answer it, by as much as the pause was
longer than between two rounds. So a hang is a failure at the same moment.
"""

import os
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

from agents.databases.postgresql.server import CONNECTING, KNOCK_S, Server
from agents.databases.postgresql.write_probe import CROWDED, PROBE_NAME
from agents.keeper.alarms import Alarms
from agents.keeper.loop import CALM_S
from agents.keeper.rest import GLANCE_S
from agents.sdk import AgentFailure

_GLANCE: Final = f"""SELECT string_agg(pid::text, ' ' ORDER BY pid)
        FILTER (WHERE backend_type IN ('walsender', 'walreceiver') AND pid <> pg_backend_pid()),
    count(*) FILTER (WHERE backend_type = 'client backend' AND application_name <> '{PROBE_NAME}') >= {CROWDED},
    bool_or(backend_type = 'client backend' AND backend_xid IS NOT NULL), pg_conf_load_time(),
    CASE WHEN pg_is_in_recovery() THEN pg_last_wal_receive_lsn() ELSE pg_current_wal_flush_lsn() END,
    CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() END FROM pg_stat_get_activity(NULL)"""
_FILES: Final = "SELECT sourcefile FROM pg_file_settings UNION SELECT current_setting('hba_file')"


class PostgresqlLookout:
    """`as_primary`: a whole login replaces the knock. `seen_s`: the time of the last glance that showed no change."""

    def __init__(self, server: Server) -> None:
        self.alarms = Alarms()
        self.glance_s = max(CALM_S, min(GLANCE_S, server.given.server_timeout / 4))
        self.as_primary = False
        self.seen_s = 0.0
        self._server = server
        self._clock = server.clock
        self._expected: tuple[list[list[str]], str] | None = None

    def set_alarms(self) -> None:
        server, data = self._server, self._server.folder.path
        settings = server.given.config_path.parent
        files = (*(each for [each] in server.query(_FILES) if each), *server.folder.notes.kept)
        folders = {data, *(data / each for each in ("pg_wal", "global", "pg_replslot")), settings, settings / "conf.d"}
        rows = server.query(_GLANCE, prepared=True)
        paths = [server.given.config_path, *map(Path, files)]
        # A file may be a symbolic link. `Path.resolve` would raise RuntimeError for a loop of links.
        folders |= {Path(form).parent for each in paths for form in (each, os.path.realpath(each))}
        self.alarms.set(folders, map(int, rows[0][0].split()))
        self._expected = rows, server.folder.disk_problems()

    def is_unchanged(self) -> bool:
        # Every second glance knocks.
        rows = self._ask(self.glance_s * 1.5, login=self.as_primary)
        if same := (rows, self._server.folder.disk_problems()) == self._expected:
            self.seen_s = self._clock.steady_s()
        return same

    def find_hang(self) -> None:
        """Ask once more at the end of a rest. The round would give a server that already hangs its whole time."""
        self._ask(KNOCK_S, login=False)

    def _ask(self, knock_after_s: float, *, login: bool) -> list[list[str]] | None:
        """Return None if the server does not answer as it should. The next round says why."""
        server = self._server
        if server.connection is None or server.connection.has_answered():
            return None
        try:
            if self._clock.steady_s() > server.knocked_s + knock_after_s:
                if not login:
                    server.knock(self._patience_s(server.knocked_s + KNOCK_S))
                elif not self._logs_in():
                    return None
                server.knocked_s = self._clock.steady_s()
            return server.query(_GLANCE, prepared=True, within_s=self._patience_s(self.seen_s))
        except TimeoutError, BlockingIOError:
            server.disconnect()
            server.note_hang()
        except AgentFailure, OSError:
            pass
        return None

    def _logs_in(self) -> bool:
        """Return whether a client can log in quickly. If not, the rounds measure how long it takes."""
        server = self._server
        with (
            suppress(AgentFailure, OSError),
            server.answers.awaiting(CONNECTING),
            closing(server.begin_login(PROBE_NAME)) as login,
        ):
            login.limit(CALM_S)
            login.rows()
            return True
        return False

    def _patience_s(self, due_s: float) -> float:
        """Return the time that is left for an answer. Without the rest, the first round after `due_s` had asked."""
        timeout_s = self._server.given.server_timeout
        return timeout_s - min(max(0, self._clock.steady_s() - due_s - CALM_S), timeout_s / 2)
