"""Keeps the files of a running server as the parameters say, and finds what people should know about its settings."""

from collections.abc import Iterable
from pathlib import Path
from typing import Final

from agents.common.formats import postgresql_settings
from agents.common.formats.replica_status import checksum
from agents.databases.postgresql.server import Server
from agents.databases.postgresql.settings import is_settled

INSPECT_S: Final = 2.0
"""Time between two looks at the server's settings."""
_SETTINGS: Final = """SELECT name, vartype, CASE WHEN source = 'session' THEN reset_val ELSE current_setting(name) END,
    pending_restart AND (source <> 'default' OR lower(name) IN (SELECT lower(name) FROM pg_file_settings)),
    sourcefile IS NOT NULL OR source = 'command line' FROM pg_settings
    WHERE sourcefile IS NOT NULL OR pending_restart OR source = 'command line' ORDER BY name"""
"""PostgreSQL leaves `pending_restart` set if a line is removed before it has taken effect."""
_LOADED: Final = "SELECT pg_conf_load_time(), current_setting('fsync'), current_setting('full_page_writes')"


class ConfigSync:
    """The results of the last look are the fields of `Sight`, `unsynced`, and `fatal`.

    `fatal`: the pending settings, if the server would not start with them.
    """

    def __init__(self, server: Server) -> None:
        self.settings: dict[str, str] = {}
        self.pending: tuple[str, ...] = ()
        self.fatal: tuple[str, ...] = ()
        self.lowers = False
        self.applied = ""
        self.unsynced = ""
        self._server = server
        self._clock = server.clock
        self._session: object = None
        self._hba = Path()
        self._inspected_s = 0.0
        self._has_tls = True
        self._tried: object = None
        self._loaded: object = None
        self._limits: dict[str, int] = {}

    def work(self, addresses: Iterable[str], *, hands_off: bool = False) -> None:
        """Do one round. The server must be connected. `hands_off`: only look."""
        server, is_new = self._server, self._session is not self._server.connection
        if is_new:
            self._hba, self._session = Path(server.query("SHOW hba_file")[0][0]), server.connection
            self._has_tls = server.query("SHOW ssl")[0][0] == "on"
        # Others write pg_hba.conf, too, and one of them may be at it.
        may_write = not hands_off and (is_new or is_settled(self._hba, self._clock.epoch_s()))
        if may_write and server.settings.admit(self._hba, addresses, has_tls=self._has_tls):
            server.reload()
        if is_new or self._clock.steady_s() > self._inspected_s + INSPECT_S:
            self._inspected_s = self._clock.steady_s()
            if not hands_off:
                self._keep_settings()
            self._inspect()

    def _keep_settings(self) -> None:
        server = self._server
        if was_reset := not server.settings.value("max_slot_wal_keep_size"):  # as by ALTER SYSTEM RESET ALL
            server.settings.prepare(server.access.choose_addresses())
        if server.share_settings() or was_reset:
            server.reload()

    def _inspect(self) -> None:
        server = self._server
        [[loaded, fsync, pages]] = server.query(_LOADED, prepared=True)
        # The values in force change only with a reload. What waits for a restart also depends on the files.
        if self._loaded != (server.connection, loaded):
            self._inspect_loaded(loaded)
        server.access.keep(server.query, server.reload, loaded)
        self.lowers = any(value < self._limits[name] for name, value in server.limits().items())
        self.applied = checksum(server.given.settings)
        values = {"fsync": fsync, "full_page_writes": pages}
        self.unsynced = ", ".join(f"{name}=off" for name, value in values.items() if value == "off")

    def _inspect_loaded(self, loaded: str) -> None:
        server, self._loaded = self._server, None
        rows = [row for row in server.query(_SETTINGS) if not postgresql_settings.OWN.fullmatch(row[0].lower())]
        # The agent empties restore_command for some starts. That is the default, and no difference between the copies.
        given = [row[:3] for row in rows if row[4] == "t" and (row[0], row[2]) != ("restore_command", "")]
        self.settings = {name: checksum(value) if kind == "string" else value for name, kind, value in given}
        self.pending = tuple(row[0] for row in rows if row[3] == "t")
        self._try_pending({row[0]: row[2] for row in rows if row[3] == "t"})
        self._limits = server.limits_in_force()
        if all(row[3:] == ["f", "t"] for row in rows):
            self._loaded = server.connection, loaded

    def _try_pending(self, in_force: dict[str, str]) -> None:
        """Try the settings that wait for a restart, whoever has written them."""
        server = self._server
        files = in_force and (in_force, server.query("SELECT name, setting FROM pg_file_settings ORDER BY seqno"))
        if files != self._tried:
            self._tried, reason = files, server.objection({}) if in_force else ""
            self.fatal = tuple(in_force) if reason and not server.objection(in_force) else ()
            if self.fatal:
                server.log(f"PostgreSQL would not start again: {reason}")
