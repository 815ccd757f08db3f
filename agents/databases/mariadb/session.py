"""The keeper's connection to its own server. Nothing that it does goes to the binary log."""

import socket
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

import pymysql

from agents.databases.mariadb import gtids
from agents.databases.mariadb.gtids import Gtids
from agents.databases.mariadb.required_settings import WAITING
from agents.sdk import AgentFailure

KEEPER: Final = "vigil_keeper"
REPLICATION: Final = "vigil_replication"
"""The agent's accounts."""
SET_UP: Final = (
    "SET sql_log_bin = 0, sql_mode = '', lock_wait_timeout = 1, max_statement_time = 0, wait_timeout = 86400, "
    "sql_select_limit = 1000000, autocommit = 1"
)
NO_ANSWER: Final = "MariaDB does not answer"
TOO_MANY_CONNECTIONS: Final = 1040
LOCK_TIMEOUT: Final = 1205
ACCESS_DENIED: Final = (1044, 1045, 1142, 1227, 1698, 4151)
_LOST: Final = (0, 1053, 1927, *range(2000, 3000))
"""The errors after which a connection is of no more use."""
VARIABLES: Final = (
    "server_id read_only gtid_slave_pos gtid_binlog_pos gtid_binlog_state gtid_strict_mode sync_binlog "
    "innodb_flush_log_at_trx_commit rpl_semi_sync_master_timeout rpl_semi_sync_master_wait_point "
    "rpl_semi_sync_master_wait_no_slave rpl_semi_sync_slave_enabled binlog_format replicate_events_marked_for_skip "
    "event_scheduler max_connections slave_parallel_threads gtid_current_pos log_bin_basename tmpdir have_ssl "
    "sync_relay_log"
)
_COUNTERS: Final = (
    "SHOW GLOBAL STATUS WHERE Variable_name RLIKE '^(Rpl_semi_sync_master|Threads_connected|Binlog_snapshot)'"
)
_THREADS: Final = "SELECT Id, User, Host, Command, State, Time FROM information_schema.processlist"
_IDLE: Final = ("Slave has read all relay log", "Waiting for work from SQL thread")
"""The beginnings of the states in which a thread has nothing to apply."""


class SqlError(AgentFailure):
    """An error that the server has sent."""

    number = 0


class Thread(NamedTuple):
    id: int
    user: str
    host: str
    command: str
    state: str
    seconds: int = 0


class Seen(NamedTuple):
    """The server at one moment. `values`: variables and counters. `replica`: the row of SHOW SLAVE STATUS, if any.

    `relayed`: see `Life`. `errant`: the last GTIDs that clients have logged on a standby. `values` lacks them.
    """

    values: Mapping[str, str]
    replica: Mapping[str, str]
    threads: tuple[Thread, ...]
    relayed: str | None = None
    errant: Gtids = ()

    def without_own(self) -> Seen:
        """Return the look with the GTIDs of the server's own id moved to `errant`."""
        state = gtids.parse(self.values["gtid_binlog_state"])
        own = tuple(each for each in state if each.server == int(self.values["server_id"]))
        if not own:
            return self
        rest = [each for each in state if each not in own]
        logged = {"gtid_binlog_state": gtids.text_of(rest), "gtid_binlog_pos": gtids.text_of(gtids.newest(rest))}
        return self._replace(values={**self.values, **logged}, errant=own)

    @property
    def end_of_log(self) -> tuple[str, int]:
        return self.values["Binlog_snapshot_file"], int(self.values["Binlog_snapshot_position"])

    def is_on(self, name: str) -> bool:
        return self.values[name] not in ("0", "OFF")

    @property
    def position(self) -> Gtids:
        return gtids.newest(gtids.parse(f"{self.values['gtid_slave_pos']},{self.values['gtid_binlog_pos']}"))

    @property
    def state(self) -> Gtids:
        return gtids.parse(f"{self.values['gtid_slave_pos']},{self.values['gtid_binlog_state']}")

    @property
    def applied(self) -> int:
        return gtids.count(self.position)

    @property
    def received(self) -> int:
        end = self.replica.get("Gtid_IO_Pos", "") if self.uses_gtids else self.relayed or ""
        return gtids.count((*self.position, *gtids.parse(end)))

    def unreplicated(self, logged: Gtids) -> Gtids:
        """Return those of some logged GTIDs that the replication cannot have brought.

        A look reads the end of the relay log first. So this only proves something about the GTIDs of an earlier look.
        """
        applied = self.values["gtid_slave_pos"]
        if not (self.applies or self.ids("Slave_SQL")):
            return gtids.lacking(gtids.parse(applied), logged)
        return gtids.lacking(gtids.parse(f"{applied},{self.replica['Gtid_IO_Pos']}"), logged) if self.uses_gtids else ()

    @property
    def uses_gtids(self) -> bool:
        return self.replica.get("Using_Gtid", "No") != "No"

    @property
    def knows_end(self) -> bool:
        """Whether `received` tells the end of the relay log. The server forgets that at a restart."""
        return self.uses_gtids or self.relayed is not None

    @property
    def is_waiting(self) -> bool:
        """Whether each commit waits for a confirmation."""
        return self.is_on("Rpl_semi_sync_master_status") and WAITING.items() <= self.values.items()

    @property
    def receives(self) -> bool:
        return self.replica.get("Slave_IO_Running") == "Yes"

    @property
    def applies(self) -> bool:
        return self.replica.get("Slave_SQL_Running") == "Yes"

    def ids(self, *commands: str) -> tuple[int, ...]:
        return tuple(sorted(each.id for each in self.threads if each.command in commands))

    @property
    def replicators(self) -> tuple[int, ...]:
        return self.ids("Slave_IO", "Slave_SQL")

    @property
    def appliers(self) -> tuple[int, ...]:
        """The threads that work on the relay log at this moment."""
        busy = (each for each in self.threads if not each.state.startswith(_IDLE))
        return tuple(each.id for each in busy if each.command in ("Slave_SQL", "Slave_worker"))

    @property
    def clients(self) -> tuple[Thread, ...]:
        return tuple(each for each in self.threads if each.user not in ("system user", KEEPER, REPLICATION))


class Session:
    """Each method can raise SqlError or OSError. After OSError the session is of no more use."""

    def __init__(self, path: str, password: str, timeout_s: float | None) -> None:
        self._socket = socket.socket(socket.AF_UNIX)
        self._connection = pymysql.Connection(
            user=KEEPER,
            password=password,
            autocommit=None,
            init_command=SET_UP,
            read_timeout=timeout_s,
            ssl_disabled=True,
            defer_connect=True,
        )
        try:
            self._socket.settimeout(timeout_s)
            self._socket.connect(path)
            self._connection.connect(self._socket)
        except (OSError, pymysql.Error) as error:
            self.close()
            raise (error if isinstance(error, OSError) else _translated(error)) from None

    def query(self, statement: str, *values: object) -> list[dict[str, str]]:
        """Return the rows, with texts as values. Each %s of the statement stands for one value."""
        try:
            with self._connection.cursor(pymysql.cursors.DictCursor) as cursor:
                cursor.execute(statement, values or None)
                return list(map(_texts, cursor))
        except pymysql.Error as error:
            raise _translated(error) from None

    def stream(self, statement: str, *values: object) -> Iterator[dict[str, str]]:
        """Yield the rows as they arrive, also those before an error. The caller has to take them all."""
        try:
            with self._connection.cursor(pymysql.cursors.SSDictCursor) as cursor:
                self._connection.use_unicode = False  # The text of a statement can be in any character set.
                cursor.execute(statement, values)
                yield from map(_texts, cursor)
        except pymysql.Error as error:
            raise _translated(error) from None
        finally:
            self._connection.use_unicode = True

    def look(self) -> Seen:
        """Ask only what the server answers while commits wait. They hold the lock of the binary log."""
        replica = next(iter(self.query("SHOW SLAVE STATUS")), {})
        [values] = self.query(f"SELECT {', '.join(f'@@global.{name} `{name}`' for name in VARIABLES.split())}")
        counters = self.query(_COUNTERS)
        # The threads come last. If they are the known ones, the positions are theirs, too.
        return Seen(values | {row["Variable_name"]: row["Value"] for row in counters}, replica, self.threads())

    def threads(self) -> tuple[Thread, ...]:
        """Return all threads but that of this session."""
        return tuple(
            Thread(int(row["Id"]), row["User"], row["Host"], row["Command"], row["State"], int(row["Time"] or 0))
            for row in self.query(_THREADS)
            if int(row["Id"]) != self.id
        )

    @property
    def id(self) -> int:
        return int(self._connection.thread_id())

    def kill(self, *threads: int) -> None:
        for each in threads:
            with suppress(SqlError):  # It has ended meanwhile.
                self.query("KILL SOFT CONNECTION %s", each)

    def end_clients(self, but: int = 0) -> None:
        """Close the connections of all clients. A commit that waits for a standby may go on waiting."""
        others = (each for each in self.threads() if each.user != "system user" and each.id != but)
        # Where a kill does end the waiting, it ends it for a whole group of commits. So that session comes last.
        ordered = sorted(others, key=lambda each: "semi-sync" in each.state)
        self.kill(*(each.id for each in ordered if each.command not in ("Binlog Dump", "Daemon")))

    def sees_locking(self, thread: int) -> bool:
        """Return whether a session waits for the global lock. No new write passes it."""
        return any(each.id == thread and each.state == "Waiting for backup lock" for each in self.threads())

    def fileno(self) -> int:
        return self._socket.fileno()

    @property
    def is_open(self) -> bool:
        return bool(self._connection.open)

    def close(self) -> None:
        with suppress(pymysql.Error):
            self._connection.close()
        self._socket.close()


def _texts(row: Mapping[str, object]) -> dict[str, str]:
    return {
        name: each.decode(errors="replace") if isinstance(each, bytes) else "" if each is None else str(each)
        for name, each in row.items()
    }


def _translated(error: Exception) -> Exception:
    if isinstance(error.__context__, TimeoutError):
        return TimeoutError(NO_ANSWER)
    if len(error.args) != 2 or error.args[0] in _LOST:
        return ConnectionError("MariaDB has closed the connection")
    refusal = SqlError(f"MariaDB says: {error.args[1]}")
    refusal.number = error.args[0]
    return refusal
