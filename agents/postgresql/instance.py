"""Watches this node's server and its copy, and makes a standby follow its primary."""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import Final

from agents.postgresql import rules
from agents.postgresql.facts import Copy, Position, Stage
from agents.postgresql.folder import entries
from agents.postgresql.primary import keep_slots
from agents.postgresql.record import Record
from agents.postgresql.repairs import Repairs
from agents.postgresql.rules import Knowledge, Repair
from agents.postgresql.server import Seen, Server
from agents.postgresql.verdict import Verdict
from agents.sdk import AgentFailure, State

START_S: Final = 5.0
"""Time that a start waits for connections. A longer recovery goes on in the background."""
STALL_S: Final = 5.0
"""Time without new WAL after which a standby is compared with the oldest WAL of the primary."""


class Instance:
    """The results of the last look are `copy`, `failure` (empty if none) and `is_writable` (the last known role)."""

    def __init__(self, server: Server) -> None:
        self.copy = Copy()
        self.failure = ""
        self.is_writable = False
        self.repairs = Repairs(server)
        self._server = server
        self._folder = server.folder
        self._me = server.given.node
        self._should_run = False
        self._start_error = ""
        self._starting_until_s = time.monotonic() + START_S
        self._before_restart: Position | None = None
        self._advanced_s = time.monotonic()
        self._unused = ""
        self._tidied: object = None

    @property
    def is_starting(self) -> bool:
        return not self.failure and time.monotonic() < self._starting_until_s

    @property
    def verdict(self) -> Verdict:
        if self.failure:
            return Verdict(State.FAILED_PROMOTED if self.is_writable else State.FAILED, self.failure)
        return Verdict(State.PROMOTED if self.is_writable else State.RUNNING)

    def stopped(self, end: Position | None) -> None:
        """Take note of a demotion. The copy keeps its position, and so its score, while the server restarts."""
        self.is_writable, self._should_run, self.failure = False, False, ""
        self._before_restart, self._starting_until_s = end, time.monotonic() + START_S

    def look(self) -> None:
        database, seen, self.failure = "", None, ""
        try:
            self.repairs.advance()
            database = self._folder.database()
            seen = None if self.repairs.doing else self._see(database)
        except (AgentFailure, OSError) as error:
            self.failure = str(error)
        if seen is None or seen.received != self.copy.received:
            self._advanced_s = time.monotonic()
        if seen is None:
            self.copy = Copy(database, independent=bool(database) and self._folder.is_independent())
            return
        began = self.copy.began
        if self.copy.position is None or self.copy.position.timeline != seen.position.timeline:
            began = next((fork.lsn for fork in reversed(self._folder.forks(seen.position.timeline))), None)
        stalled = time.monotonic() > self._advanced_s + STALL_S
        self.is_writable = seen.writable
        self.copy = Copy(database, seen.position, seen.received, began, seen.streaming, stalled, self.repairs.rewinds)

    def _see(self, database: str) -> Seen | None:
        server, rewound = self._server, self._folder.notes.stage is Stage.REWOUND
        if server.postmaster() is None:
            server.disconnect()
            if self._should_run and not rewound:
                raise AgentFailure(self._start_error or f"PostgreSQL has ended{server.last_error()}")
            if self._should_run:
                self._should_run = False
                self.repairs.enter(Stage.REWINDING)  # The rewind has left data that do not start.
        elif not database:
            raise AgentFailure(f"the database in {self._folder.path} has vanished")
        else:
            self._should_run = True
            # Somebody may have ended only the keeper's session.
            if seen := server.look() or (server.look() if self.is_writable else None):
                self._starting_until_s, self._before_restart = 0, None
                if rewound:
                    self.repairs.enter(Stage.READY)
                return seen
            if self.is_writable:
                raise AgentFailure(f"PostgreSQL takes no connections{server.last_error()}")
        # After a crash amid many subtransactions, a standby takes no connections until it has a primary or becomes one.
        position = self._before_restart if self.is_starting or not self._should_run else self._folder.recovered()
        return position and Seen(False, position, position.lsn)

    def unacceptable(self, record: Record | None, *, chosen: bool) -> str:
        """Return why the agent does not touch this data folder; empty if it does."""
        folder, database = self._folder, self.copy.database
        if self.repairs.doing or folder.notes.stage is Stage.CLEARING:
            return ""
        if not database:
            if folder.notes.stage.can_run and (found := entries(folder.path)):
                return f"{folder.path} has {found[0].name} but no database; expected a database or an empty folder"
            return f"{folder.path} has no database, but this node is first_primary" if chosen and not record else ""
        if record is None or chosen or database in (record.database, self._unused):
            return ""
        unused = folder.is_unused()
        if unused and self._server.given.replace_unused:
            self._unused = database
            return ""
        remedy = "It was never used: set replace_unused=true" if unused else "Move it away to get a copy"
        return f"{folder.path} has another database ({database}, expected {record.database}). {remedy}"

    def follow(self, known: Knowledge, addresses: Mapping[str, str], *, chosen: bool) -> None:
        """Do one round as a standby."""
        record, folder = known.record, self._folder
        if self.repairs.doing:
            return
        # A base backup that has never run has a label. So somebody has put these data in the place of the copy.
        if folder.notes.stage is Stage.COPYING and self.copy.database and not (folder.path / "backup_label").exists():
            folder.note(folder.notes._replace(stage=Stage.READY, era=0, superseded=()))
        repair = rules.repair(self._me, known, folder.notes, self.copy)
        if not self._should_run:
            self._starting_until_s = 0
            if self.copy.database and folder.notes.stage.can_run and (chosen or (record and not repair)):
                self._start()
                return
        if self._server.connection not in (None, self._tidied):
            keep_slots(self._server, (), ())  # Nobody advances the slots of a former primary.
            self._tidied = self._server.connection
        if record is None or known.source is None or record.primary == self._me:
            return
        if record.primary not in addresses:
            raise AgentFailure(f"the address of {record.primary} is unknown; expected it in the parameter addresses")
        if repair is None and self._me in known.source.slots:
            self._stream(record, addresses[record.primary])
        elif repair and rules.may_repair(self._me, known) and self.repairs.may_begin:
            self._repair(repair, record, addresses[record.primary])

    def _start(self) -> None:
        self._should_run, self._starting_until_s, self._start_error = True, time.monotonic() + START_S, ""
        try:
            self._server.start()
        except OSError as error:
            self.failure = self._start_error = f"PostgreSQL cannot be started: {error}"

    def _stream(self, record: Record, address: str) -> None:
        server, folder = self._server, self._folder
        if self.copy.position is None and self.is_starting and folder.notes.stage is not Stage.REWOUND:
            return  # It is not yet known whether this copy has diverged.
        # The timeout ends the sender for a frozen standby. A shutdown of the primary would wait for it.
        options = f"-cwal_sender_timeout={server.given.standby_timeout * 1000:.0f}"
        connection = server.settings.connection(address, application_name=self._me, options=options)
        if server.takes_signals() and server.settings.change({"primary_conninfo": connection}):
            server.reload()
        if self._me in record.standbys and self.copy.streaming:
            folder.note(folder.notes._replace(era=record.era))
            self.repairs.tidy()

    def _repair(self, repair: Repair, record: Record, address: str) -> None:
        connection = self._server.settings.connection(address)
        if repair is Repair.REWIND:
            self.repairs.rewind(connection)
        else:
            superseded = rules.is_superseded(record, self._folder.notes, self.copy)
            self.repairs.copy(connection, record.era, superseded=superseded)
        self._should_run, self._before_restart, self._starting_until_s = False, None, 0
        self._server.disconnect()
        self._server.log(f"{repair.name.lower()} from {record.primary}")
