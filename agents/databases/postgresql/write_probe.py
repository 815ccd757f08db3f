"""Measures whether a primary takes writes: a new client can log in, a commit ends, and each disk has room.

Theory of operation. A probe logs in beside the keeper's rounds. If a client has an open write, it also commits one of
its own, which locks a row of the catalog and changes nothing. So an idle database writes no WAL for it. What a late
probe waits for is the reason. A lock or a standby is only reported. A disk is a fault, because another node has others.
"""

import threading
from contextlib import closing, suppress
from typing import Final, NamedTuple

from agents.databases.postgresql.server import Server
from agents.databases.postgresql.wire import Connection, SqlError
from agents.sdk import AgentFailure

LOOK_S: Final = 1.0
PROBE_S: Final = 5.0
"""Time between two probes."""
PROBE_NAME: Final = "vigil probe"
_NO_CONNECTION: Final = "all connections are in use"
_HUNG_DISK: Final = "the disk of the WAL does not answer"
CROWDED: Final = """current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
    - coalesce(current_setting('reserved_connections', true)::int, 0)"""
"""The number of sessions from which no further client can log in."""
_LOOK: Final = f"""SELECT count(*) FILTER (WHERE NOT own) >= {CROWDED},
    extract(epoch FROM max(now() - xact_start) FILTER (WHERE writes)),
    (array_agg('a transaction of ' || usename || ' in process ' || pid ORDER BY xact_start) FILTER (WHERE writes))[1],
    max(wait_event_type || ' ' || wait_event) FILTER (WHERE own)
    FROM pg_stat_activity, LATERAL (SELECT application_name = '{PROBE_NAME}' AS own) probe,
        LATERAL (SELECT backend_xid IS NOT NULL AND NOT own AS writes) client WHERE backend_type = 'client backend'"""
_READ_ONLY: Final = """SELECT name || ' is on' FROM pg_settings WHERE name = 'default_transaction_read_only'
    AND (setting = 'on' AND source IN ('configuration file', 'command line') OR (
        SELECT bool_and(EXISTS (SELECT FROM pg_db_role_setting, unnest(setconfig) each WHERE setrole = 0
            AND setdatabase IN (0, db.oid) AND each ~* '^default_transaction_read_only=(on|t|true|y|yes|1)$'))
        FROM pg_database db WHERE datallowconn AND NOT datistemplate AND datname <> 'postgres'))
UNION ALL SELECT 'the transaction ids are used up, and ' || datname || ' needs a VACUUM' FROM pg_database
    WHERE age(datfrozenxid)
        >= 2147483647 - CASE WHEN current_setting('server_version_num')::int < 140000 THEN 1000000 ELSE 3000000 END
LIMIT 1"""
"""The states in which no client can begin a write (PostgreSQL's manual: Preventing Transaction ID Wraparound Failures).

One read-only database among others may be meant so.
"""
_COMMIT: Final = """BEGIN READ WRITE; SET LOCAL synchronous_commit = on;
    SELECT FROM pg_authid WHERE rolname = '{}' FOR KEY SHARE; COMMIT"""
_HARMLESS: Final = ("28", "57")
"""The classes of errors that say nothing about clients: pg_hba.conf refuses the owner, or a person ends the session."""


class WriteFailure(NamedTuple):
    """`is_local`: another node would not have it."""

    text: str = ""
    is_local: bool = False


def obstacle_of(wait: str, *, committing: bool) -> WriteFailure:
    """Explain a late probe by its wait event (PostgreSQL's manual: Wait Event Types). It has none during its login."""
    kind, _, event = wait.partition(" ")
    if event == "SyncRep":
        return WriteFailure("commits wait for a standby")
    if kind == "Lock":
        return WriteFailure("a lock holds the commits")
    if kind in ("IO", "LWLock") and event.lower().startswith("wal"):
        return WriteFailure(_HUNG_DISK, is_local=True)
    return WriteFailure("a commit does not end" if committing else "a login does not end")


class _Probe:
    """One login, and perhaps one commit. `error`: why it has failed."""

    def __init__(self, connection: Connection, statement: str, now_s: float) -> None:
        self.began_s = now_s
        self.committing = False
        self.error = ""
        self.connection = connection
        self.thread = threading.Thread(target=self._run, args=(statement,), daemon=True)
        self.thread.start()

    def _run(self, statement: str) -> None:
        with closing(self.connection), suppress(OSError):  # The keeper itself notices a server that has ended.
            try:
                self.connection.rows()
                self.error = "".join(text for [text] in self.connection.query(_READ_ONLY))
                if statement:
                    self.committing = True
                    self.connection.query(statement)
            except SqlError as error:
                self.error = "" if error.state.startswith(_HARMLESS) else str(error)


class WriteProbe:
    """One term as the primary.

    `held`: why clients cannot write. `fault`: the same, if it has lasted and lies in this node. `writing_s` and
    `writer`: see `Sight`.
    """

    def __init__(self, server: Server) -> None:
        self.held = self.fault = self.writer = ""
        self.writing_s = 0
        self._server = server
        self._probe: _Probe | None = None
        self._error = ""
        self._looked_s = -LOOK_S
        self._since = WriteFailure(), 0, 0.0
        self._unwatched_s = self._head_start_s = 0.0

    @property
    def hangs(self) -> bool:
        """Whether a clean shutdown would wait for the disk in vain."""
        return self.fault == _HUNG_DISK

    @property
    def is_quiet(self) -> bool:
        """Whether no write is open, and nothing has hindered one at the last look."""
        return not (self.writer or self._error or self._since[0].text)

    def note_rest(self, seen_s: float) -> None:
        """Let a fault that the next look finds count from when a round would have found it. `seen_s`: all was well."""
        self._unwatched_s = max(0, self._server.clock.steady_s() - seen_s - LOOK_S)

    def look(self, flushed: int) -> None:
        """`flushed`: the end of the WAL. A disk that is only slow moves it."""
        now_s = self._server.clock.steady_s()
        if now_s < self._looked_s + LOOK_S:
            return
        self._looked_s, full = now_s, self._server.folder.disk_problems()
        found = WriteFailure(f"a disk takes no writes ({full})", is_local=True) if full else WriteFailure()
        with suppress(AgentFailure, OSError):
            measured = self._measure(now_s)
            found = found if full else measured
        progress = flushed if found.is_local and not full else 0
        if (found, progress) != self._since[:2]:
            self._since, self._head_start_s = (found, progress, now_s), self._unwatched_s
        lasted_s, self._unwatched_s = now_s - self._since[2], 0
        # A pool of connections may be full for a moment, and so may a disk with the temporary files of a query.
        self.held = found.text if lasted_s >= LOOK_S or self.held else ""
        is_lasting = lasted_s + self._head_start_s >= self._server.given.server_timeout
        self.fault = found.text if found.is_local and is_lasting else ""

    def _measure(self, now_s: float) -> WriteFailure:
        server, probe = self._server, self._probe
        if probe and not probe.thread.is_alive():
            self._error = probe.error
        [[crowded, age_s, self.writer, wait]] = server.query(_LOOK, prepared=True)
        self.writing_s = int(float(age_s or 0))
        if probe and probe.thread.is_alive():
            if now_s > probe.began_s + server.given.standby_timeout:
                return obstacle_of(wait, committing=probe.committing)
        elif crowded != "t" and (probe is None or now_s > probe.began_s + PROBE_S):
            statement = _COMMIT.format(server.given.replication_user) if age_s else ""
            self._probe = _Probe(server.begin_login(PROBE_NAME), statement, now_s)
        if crowded == "t":
            return WriteFailure(_NO_CONNECTION)
        return WriteFailure(self._error)
