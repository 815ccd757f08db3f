"""Says whether the primary takes writes, and keeps track of its scheduled events and its tables."""

from contextlib import suppress
from typing import Final

from agents.databases.mariadb import disks, reserved_connection, scheduled_events
from agents.databases.mariadb.server import Server
from agents.databases.mariadb.session import Seen, SqlError
from agents.databases.mariadb.tables import Tables
from agents.databases.mariadb.write_probe import WriteProbe

MAX_NAMED: Final = 5


class WriteWatch:
    """`held`: why a new client cannot log in or commit, apart from a wait for a standby; empty if it can.

    `idle_events`: some events that do not run, because their state on the last primary is unknown.
    """

    def __init__(self, server: Server) -> None:
        self.held = self.idle_events = ""
        self.probe = WriteProbe(server)
        self.tables = Tables(server)
        self._server = server
        self._was_read_only = False

    @property
    def is_quiet(self) -> bool:
        return not (self.held or self.probe.writing[1] or self._was_read_only)

    def glance(self) -> object:
        """Go on with the probes while the keeper rests. Return all of their results that a round would act on."""
        probe = self.probe
        probe.errand.repeat()
        self.tables.errand.repeat()
        is_slow = probe.errand.running_s > self._server.given.standby_timeout
        return probe.held, probe.filters, probe.writing, probe.events, self.tables.names, is_slow

    def work(self, seen: Seen, *, jammed: bool) -> None:
        """Do one round. `jammed`: the commits of clients do not end."""
        self._keep_events()
        if not reserved_connection.is_crowded(seen):  # The last connection is for a person or a standby.
            self.probe.errand.repeat()
            self.tables.errand.repeat()
        self.held, self._was_read_only = self._reason(seen, jammed=jammed), seen.is_on("read_only")

    def _reason(self, seen: Seen, *, jammed: bool) -> str:
        server = self._server
        if server.disks.vital:
            return f"it cannot write to {disks.text_of(server.disks.vital)}"
        if reserved_connection.is_crowded(seen):
            return "all connections are in use"
        if self._was_read_only and seen.is_on("read_only"):
            return "read_only is on"
        slow = self.probe.errand.running_s > server.given.standby_timeout
        hangs = jammed or (slow and not seen.is_on("Rpl_semi_sync_master_wait_sessions"))
        return self.probe.held or ("commits do not end" if hangs else "")

    def _keep_events(self) -> None:
        server, folder = self._server, self._server.folder
        if folder.life.events_due:
            with suppress(SqlError):
                scheduled_events.adopt(server.session, set(folder.life.events))
            with suppress(SqlError):
                if scheduled_events.SCHEDULER in folder.life.events or server.options.is_on("event_scheduler"):
                    server.set(event_scheduler=1)
            folder.note_life(folder.life._replace(events_due=False))
        elif found := self.probe.events:
            folder.note_life(folder.life._replace(events=found[0]))
            self.idle_events = ", ".join(found[1][:MAX_NAMED])
