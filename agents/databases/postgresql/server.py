"""Starts, asks and stops the local server. It uses signals, because pg_ctl looks only ten times a second."""

import os
import re
import signal
import subprocess
from collections.abc import Collection, Mapping
from contextlib import closing, suppress
from pathlib import Path
from typing import Final, NamedTuple

from agents.common.formats import postgresql_settings
from agents.common.linux import presence
from agents.databases.postgresql import config_test, replay, wire
from agents.databases.postgresql.access import Access
from agents.databases.postgresql.control_file import LIMITS, lsn_of
from agents.databases.postgresql.data_folder import DataFolder
from agents.databases.postgresql.parameters import Parameters
from agents.databases.postgresql.promotion_origin import TARGETS
from agents.databases.postgresql.settings import Settings
from agents.databases.postgresql.wire import Connection, SqlError
from agents.keeper import files, last_words
from agents.keeper.account import Account
from agents.keeper.answers import Answers
from agents.keeper.clock import Clock
from agents.keeper.facts import Hold, Position
from agents.keeper.files import last_lines, read
from agents.keeper.last_words import LastWords
from agents.sdk import AgentFailure

LOOK_S: Final = 0.01
KNOCK_S: Final = 2.0
"""Time between two tests of the postmaster. An open connection still answers when the postmaster hangs."""
PATIENCE_S: Final = 1.0
"""Time after which a shutdown or a promotion wakes processes that somebody has suspended."""
IMMEDIATE_S: Final = 3.0
"""Time for an immediate shutdown. SIGKILL follows."""
CONNECTING: Final = "connection"
"""The kind of question that only the postmaster answers."""
_TOO_MANY_CONNECTIONS: Final = "53300"
_SESSION: Final = {
    "database": "postgres",
    "application_name": "vigil keeper",
    "search_path": "pg_catalog",
    "statement_timeout": "0",
    "default_transaction_read_only": "off",
    "default_transaction_isolation": "read committed",
    "session_preload_libraries": "",
    "local_preload_libraries": "",
    "client_min_messages": "error",
    "log_statement": "none",
    "log_min_duration_statement": "-1",
    "log_min_error_statement": "panic",
}
_TARGETED: Final = " || ".join(f"current_setting('{name}')" for name in TARGETS)
_LOOK: Final = f"""SELECT pg_last_wal_replay_lsn(), pg_last_wal_receive_lsn(),
    (SELECT received_tli FROM pg_stat_wal_receiver WHERE status = 'streaming'),
    CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn() END,
    CASE WHEN NOT pg_is_in_recovery() THEN pg_walfile_name(pg_current_wal_flush_lsn()) END,
    CASE WHEN pg_is_in_recovery() THEN
        (SELECT wait_event_type || ' ' || wait_event FROM pg_stat_get_activity(NULL) WHERE backend_type = 'startup')
    END, {_TARGETED}"""
_WRITERS: Final = """SELECT pid, backend_type FROM pg_stat_get_activity(NULL)
    WHERE backend_type IN ('checkpointer', 'background writer', 'walwriter', 'archiver', 'io worker')"""
_LIMITS: Final = f"""WITH files AS (SELECT * FROM pg_file_settings) SELECT name,
    coalesce((SELECT setting FROM files WHERE lower(files.name) = known.name ORDER BY seqno DESC LIMIT 1), boot_val)
    FROM pg_settings known WHERE name = ANY('{{{",".join(LIMITS)}}}')"""


class Seen(NamedTuple):
    """`complete`: this run has streamed, so its disk has no WAL beyond `received`."""

    writable: bool
    position: Position
    received: int
    streaming: bool = False
    hold: Hold = Hold.NONE
    targeted: bool = False
    complete: bool = False


class Server:
    """Use it while `account` is acting."""

    def __init__(self, given: Parameters, clock: Clock | None = None) -> None:
        self.given = given
        self.clock = clock or Clock()
        self.answers = Answers(self.clock)
        self.account = Account(given.user)
        self.folder = DataFolder(given, self.account)
        self.settings = Settings(given)
        self.access = Access(given, self.configured)
        self.connection: Connection | None = None
        self._socket = f"{given.socket_dir}/.s.PGSQL.{given.port}"
        self._child: subprocess.Popen[bytes] | None = None
        self.knocked_s = 0.0
        self.rejected: tuple[str, ...] = ()
        self._shared: dict[str, str] | None = None
        self._admitted_s = -PATIENCE_S
        self._hangs = self._is_late = False
        self._replayed: Position | None = None
        self._last_words = LastWords(given.log_path)

    def log(self, text: str) -> None:
        files.log(self.given.log_path, text, self.clock)

    # --- processes

    def postmaster(self) -> int | None:
        if self._child is not None and self._child.poll() is None:
            return self._child.pid
        pid = ""
        with suppress(OSError):  # A stop has to work with a broken disk, too.
            pid = read(self.folder.path / "postmaster.pid").partition("\n")[0]
        return int(pid) if pid.isdecimal() and self._is_ours(int(pid)) else None

    def processes(self) -> list[int]:
        """Return all processes of the server. Backends can outlive the postmaster, and each has its own session."""
        numbers = (int(each.name) for each in Path("/proc").iterdir() if each.name.isdecimal())
        return [pid for pid in numbers if self._is_ours(pid)]

    def _is_ours(self, pid: int) -> bool:
        process, data = Path(f"/proc/{pid}"), self.folder.path
        try:
            if (process / "comm").read_bytes() not in (b"postgres\n", b"postmaster\n"):
                return False
            words = (process / "cmdline").read_bytes()
            if words.split(b"\0")[1:2] == [b"-C"]:  # It only prints a setting, as for the cluster's repeated checks.
                return False
            inside = str((process / "cwd").readlink()).removesuffix(" (deleted)") == str(data.resolve())
            return inside or b"\0-D\0%b\0" % bytes(data) in words
        except OSError:
            return False

    def configured(self, name: str, overrides: Mapping[str, str] | None = None) -> str:
        """Return the value that the files give to a setting. Raise AgentFailure if the server would reject them."""
        program, *options = self._command(overrides or {})  # The program checks its user, unless -C comes first.
        return self.account.run(program, "-C", name, *options).rpartition("\n")[2]

    def share_settings(self) -> bool:
        """Write the settings that the parameters give to this copy. Return whether the file has changed."""
        given, folder = self.given, self.folder
        if self._shared is None:
            wanted = postgresql_settings.parse(given.settings)
            self.rejected = tuple(self._sift(wanted))
            self.settings.change({}, self.settings.written({name: wanted[name] for name in self.rejected}))
            self._shared = {name: value for name, value in wanted.items() if name not in self.rejected}
            if delay_ms := given.delays_ms.get(given.node):
                self._shared["recovery_min_apply_delay"] = f"{delay_ms}ms"
        names = {*self._shared, *self.rejected}
        before = folder.notes.shared
        folder.note(folder.notes._replace(shared=tuple(sorted(names.union(before)))))
        changed = self.settings.change(self._shared, set(before) - names)
        folder.note(folder.notes._replace(shared=tuple(sorted(names))))
        return changed

    def _sift(self, wanted: Mapping[str, str]) -> dict[str, str]:
        """Return the settings with which no copy would start, each with the reason."""
        written = self.settings.written(wanted)
        if written == wanted.keys() and self.connection is not None:
            return {}  # They were tried before they were written, and each start tries them again.
        removed = written.union(self.folder.notes.shared - wanted.keys())
        found = config_test.sift(wanted, lambda values: self.objection(values, removed), self._syntax_error)
        for name, reason in found.items():
            self.log(f"the setting {name} is left out: {reason}")
        return found

    def objection(self, values: Mapping[str, str], removed: Collection[str] = ()) -> str:
        """Return why the server would not start with its files and these values; empty if it would."""
        try:
            return postgresql_settings.hindrance(values) or config_test.objection(
                self.given, self.account, values, removed
            )
        except OSError as error:
            return f"no trial is possible: {error}"

    def _syntax_error(self, values: Mapping[str, str]) -> str:
        try:
            self.configured("port", values)
        except AgentFailure as error:
            return str(error)
        return postgresql_settings.hindrance(values)

    def limits(self) -> dict[str, int]:
        """Return the configured values of `LIMITS`. Each costs a process, unless the server can be asked."""
        with suppress(AgentFailure, OSError, ValueError):
            if self.connection is not None:
                return {name: int(value) for name, value in self.query(_LIMITS, prepared=True)}
        try:
            return {name: int(self.configured(name)) for name in LIMITS}
        except ValueError as error:
            raise AgentFailure(f"the configuration cannot be read: {error}") from None

    def limits_in_force(self) -> dict[str, int]:
        [values] = self.query("SELECT " + ", ".join(f"current_setting('{name}')" for name in LIMITS))
        return dict(zip(LIMITS, map(int, values), strict=True))

    def start(self, overrides: Mapping[str, str]) -> None:
        given = self.given
        self._hangs = False
        self._last_words.forget(self._last_words.place())
        overrides = {**self.access.prepare(), **overrides}
        # After a boot, another process can have the id that this file names.
        (given.pgdata / "postmaster.pid").unlink(missing_ok=True)
        with given.log_path.open("ab") as log:
            self._child = self.account.spawn(self._command(overrides), log, detached=True)

    def _command(self, overrides: Mapping[str, str]) -> list[object]:
        given = self.given
        values = {"config_file": given.config_path, "data_directory": given.pgdata, **overrides}
        options = (word for name, value in values.items() for word in ("-c", f"{name}={value}"))
        return [given.programs_dir / "postgres", "-D", given.pgdata, *options]

    def stop(self, limit_s: float) -> None:
        """End all processes. A shutdown within the limit is clean, and sends all WAL to the connected standbys."""
        self.disconnect()
        if limit_s > 0 and self.begin_shutdown() and not self._ends(PATIENCE_S):
            self.wake()
            deadline = self.clock.steady_s() + limit_s - PATIENCE_S
            while self.clock.steady_s() < deadline and not self.waits_in_vain():
                self._ends(PATIENCE_S / 4)
        deadline = self.clock.steady_s() + IMMEDIATE_S
        while self._send_all(signal.SIGQUIT if self.clock.steady_s() < deadline else signal.SIGKILL, signal.SIGCONT):
            self.clock.sleep(5 * LOOK_S)
        self._ends(IMMEDIATE_S)

    def waits_in_vain(self) -> bool:
        """Return whether a shutdown has done all that protects the data. It may still wait for the archiver.

        It would also wait for subscribers and backups, so this ends their senders.
        """
        senders = False
        for pid in self.processes():
            with suppress(OSError):
                title = Path(f"/proc/{pid}/cmdline").read_bytes()
                if b" walsender %b " % self.given.replication_user.encode() in title:
                    senders = True
                elif b" walsender " in title:
                    os.kill(pid, signal.SIGTERM)
        with suppress(AgentFailure, OSError):
            if not senders and self.folder.control().state.startswith("shut down"):
                return True
        return self.postmaster() is None

    def begin_shutdown(self) -> bool:
        """Ask for a clean shutdown. Return whether the server still runs."""
        self.disconnect()
        return self.send(signal.SIGINT)

    def takes_signals(self) -> bool:
        """Return whether the postmaster has written its file. Before it has its handlers, a reload would end it."""
        return presence.exists(self.folder.path / "postmaster.pid")

    def end_recovery(self) -> None:
        """Ask for the promotion. The server first replays all WAL that it has."""
        (self.folder.path / "promote").touch()
        if self.takes_signals():
            self.send(signal.SIGUSR1)

    def reload(self) -> None:
        if self.takes_signals():
            self.send(signal.SIGHUP)

    def wake(self) -> None:
        self._send_all(signal.SIGCONT)

    def wake_writers(self) -> None:
        """Let the processes go on that write for all sessions, if somebody has suspended one.

        Sessions learn only from the checkpointer that commits need no standby any more.
        """
        for pid, kind in self.query(_WRITERS, prepared=True):
            with suppress(OSError):
                if Path(f"/proc/{pid}/stat").read_bytes().rpartition(b") ")[2].startswith(b"T"):
                    os.kill(int(pid), signal.SIGCONT)
                    self.log(f"the {kind} was suspended, and goes on")

    def send(self, number: signal.Signals) -> bool:
        if (pid := self.postmaster()) is not None:
            with suppress(ProcessLookupError):
                os.kill(pid, number)
        return pid is not None

    def _send_all(self, *numbers: signal.Signals) -> bool:
        found = self.processes()
        for pid in found:
            with suppress(ProcessLookupError):
                for number in numbers:
                    os.kill(pid, number)
        return bool(found)

    def _ends(self, limit_s: float) -> bool:
        deadline = self.clock.steady_s() + limit_s
        while self.postmaster() is not None:
            if self.clock.steady_s() > deadline:
                return False
            self.clock.sleep(LOOK_S)
        return True

    def last_error(self) -> str:
        """Return the end of a sentence, with the last error since the server's last answer if there is one."""
        lines = "\n".join(self._last_words.lines()[-8:])
        errors = re.findall(r"(?m)(?:FATAL:|PANIC:|^postgres:) ++(?!the database system is|terminating)(.*)", lines)
        cause = last_words.explain(errors[-1] if errors else "", self._child.poll() if self._child else None)
        return f"{cause} (see {self.given.log_path})"

    def way_to(self, node: str, address: str, **more: str) -> str:
        """Return the connection string for a node's server."""
        return self.settings.connection(address, **self.access.verifying(node, address), **more)

    def connection_error(self) -> str:
        """Return why a standby could not connect or stream, according to the end of its log."""
        lines = "\n".join(last_lines(self.given.log_path)[-8:])
        found = re.findall(r"could not (?:connect to the primary|start WAL streaming|receive data)[^:]*: (.*)", lines)
        return str(found[-1]).rpartition("failed: ")[2].removeprefix("FATAL:").strip() if found else ""

    # --- SQL

    def connect(self, **more: str) -> Connection:
        """Log in. If the clients have all connections, this takes one of those for replication, which speak SQL too."""
        settings = {"user": self.given.user, **_SESSION, **more}
        try:
            return Connection(self._socket, settings, self.given.server_timeout)
        except SqlError as error:
            if error.state != _TOO_MANY_CONNECTIONS:
                raise
        return Connection(self._socket, settings | {"replication": "database"}, self.given.server_timeout)

    def begin_login(self, name: str) -> Connection:
        """Return a connection with a client's libraries and rights. Its `rows` wait for the end of the login."""
        own = {each: value for each, value in _SESSION.items() if not each.endswith(("_libraries", "_read_only"))}
        settings = {"user": self.given.user, **own, "application_name": name}
        return Connection(self._socket, settings, self.given.server_timeout, patient=True)

    def knock(self, timeout_s: float) -> None:
        with self.answers.awaiting(CONNECTING):
            wire.knock(self._socket, timeout_s)

    def disconnect(self) -> None:
        if self.connection is not None:
            self.connection.close()
        self.connection = self._replayed = None
        self._is_late = False

    def note_hang(self) -> None:
        """Note that the server has used up its time between two rounds. The next `look` says so at once."""
        self._is_late = True

    def query(self, sql: str, *, prepared: bool = False, within_s: float | None = None) -> list[list[str]]:
        """Return the rows. `prepared`: the rounds repeat this query, so the server keeps its plan."""
        if self.connection is not None and self.connection.has_answered():
            self.disconnect()  # An idle session only speaks when it is terminated.
        try:
            place = self._last_words.place()
            with self.answers.awaiting("query"):
                if self.connection is None:
                    self.connection = self.connect()
                    self._check_identity(self.connection)
                    # After a SET, pg_settings still shows the value that other sessions get.
                    self.connection.query("SET synchronous_commit = local")
                self.connection.limit(within_s or self.given.server_timeout)
                rows = self.connection.query_prepared(sql) if prepared else self.connection.query(sql)
        except OSError, AgentFailure:
            self.disconnect()
            raise
        self._last_words.forget(place)
        return rows

    def _check_identity(self, connection: Connection) -> None:
        [[folder]] = connection.query("SHOW data_directory")
        if Path(folder).resolve() != self.folder.path.resolve():
            raise AgentFailure(f"the server of {folder} uses the port {self.given.port}")

    def look(self) -> Seen | None:
        """Return role and position; None while the server takes no connections. Raise AgentFailure if it hangs."""
        if self.connection is None and "starting" in read(self.folder.path / "postmaster.pid").split()[-1:]:
            return None  # Each attempt would be an error in the log.
        try:
            if self._is_late:
                raise TimeoutError
            if self.clock.steady_s() > self.knocked_s + KNOCK_S:
                # A demotion waits for this round, so a server that already hangs gets little time.
                self.knock(PATIENCE_S if self._hangs else self.given.server_timeout)
                self.knocked_s, self._hangs = self.clock.steady_s(), False
            [[replayed, received, timeline, written, file, waits, target]] = self.query(_LOOK, prepared=True)
            if written:
                return Seen(True, Position(int(file[:8], 16), lsn_of(written)), lsn_of(written))
            position = self._position(lsn_of(replayed), int(timeline or 0))
            hold = replay.hold_of(*waits.partition(" ")[::2])
            end = max(position.lsn, lsn_of(received))
            return Seen(False, position, end, bool(timeline), hold, bool(target), bool(received))
        except TimeoutError, BlockingIOError:
            self._hangs, self._is_late = True, False
            raise AgentFailure(f"PostgreSQL has not answered for {self.given.server_timeout:g} s") from None
        except FileNotFoundError, ConnectionError:
            return None
        except SqlError as error:
            if error.state.startswith("57"):  # operator intervention: it starts, stops, or has ended the session
                return None
            if error.state.startswith("28") and self.settings.admit_keeper(Path(self.configured("hba_file"))):
                self.log(f"added a line for {self.given.user} to pg_hba.conf, because {error}")
                self.reload()
                self._admitted_s = self.clock.steady_s()
            if error.state.startswith("28") and self.clock.steady_s() < self._admitted_s + PATIENCE_S:
                self.clock.sleep(5 * LOOK_S)
                return self.look()
            raise

    def _position(self, lsn: int, timeline: int) -> Position:
        if timeline:
            return Position(timeline, lsn)
        if self._replayed is None or self._replayed.lsn != lsn:
            # No SQL function has the timeline of a standby that does not stream.
            with closing(self.connect(replication="database")) as connection:
                self._replayed = Position(int(connection.query("IDENTIFY_SYSTEM")[0][1]), lsn)
        return self._replayed
