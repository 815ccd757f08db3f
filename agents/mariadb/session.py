"""The keeper's connection to its own server. Nothing that it does goes to the binary log."""

from __future__ import annotations

import socket
from collections.abc import Mapping
from contextlib import suppress
from typing import Final, NamedTuple

import pymysql

from agents.mariadb import gtids
from agents.mariadb.gtids import Gtids
from agents.sdk import AgentFailure

KEEPER: Final = "vigil_keeper"
REPLICATION: Final = "vigil_replication"
"""The agent's accounts."""
SET_UP: Final = (
    "SET sql_log_bin = 0, sql_mode = '', lock_wait_timeout = 1, max_statement_time = 0, wait_timeout = 86400, "
    "sql_select_limit = 1000000, autocommit = 1"
)
_LOST: Final = (0, 1053, 1927, *range(2000, 3000))
"""The errors after which a connection is of no more use."""
_VARIABLES: Final = (
    "server_id read_only gtid_slave_pos gtid_binlog_pos gtid_binlog_state gtid_strict_mode sync_binlog "
    "innodb_flush_log_at_trx_commit rpl_semi_sync_master_timeout rpl_semi_sync_master_wait_point "
    "rpl_semi_sync_master_wait_no_slave rpl_semi_sync_slave_enabled"
)


class SqlError(AgentFailure):
    """An error that the server has sent."""


class Thread(NamedTuple):
    id: int
    user: str
    host: str
    command: str
    state: str


class Seen(NamedTuple):
    """The server at one moment. `values`: variables and counters. `replica`: the row of SHOW SLAVE STATUS, if any."""

    values: Mapping[str, str]
    replica: Mapping[str, str]
    threads: tuple[Thread, ...]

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
        return gtids.count((*self.position, *gtids.parse(self.replica.get("Gtid_IO_Pos", ""))))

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


class Session:
    """Each method can raise SqlError or OSError. After OSError the session is of no more use."""

    def __init__(self, path: str, password: str, timeout_s: float) -> None:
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
                return [{name: "" if each is None else str(each) for name, each in row.items()} for row in cursor]
        except pymysql.Error as error:
            raise _translated(error) from None

    def look(self) -> Seen:
        """Ask only what the server answers while commits wait. They hold the lock of the binary log."""
        replica = next(iter(self.query("SHOW SLAVE STATUS")), {})
        [values] = self.query(f"SELECT {', '.join(f'@@global.{name} `{name}`' for name in _VARIABLES.split())}")
        counters = self.query("SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_master%'")
        # The threads come last. If they are the known ones, the positions are theirs, too.
        return Seen(values | {row["Variable_name"]: row["Value"] for row in counters}, replica, self.threads())

    def threads(self) -> tuple[Thread, ...]:
        """Return all threads but that of this session."""
        rows = self.query("SHOW PROCESSLIST")
        found = (Thread(int(each["Id"]), each["User"], each["Host"], each["Command"], each["State"]) for each in rows)
        return tuple(each for each in found if each.id != self._connection.thread_id())

    def kill(self, *threads: int) -> None:
        for each in threads:
            with suppress(SqlError):  # It has ended meanwhile.
                self.query("KILL SOFT CONNECTION %s", each)

    def end_clients(self) -> None:
        """Close the connections of all clients. A commit that waits for a standby may go on waiting."""
        others = (each for each in self.threads() if each.user != "system user" and not _is_locking(each))
        # Where a kill does end the waiting, it ends it for a whole group of commits. So that session comes last.
        ordered = sorted(others, key=lambda each: "semi-sync" in each.state)
        self.kill(*(each.id for each in ordered if each.command not in ("Binlog Dump", "Daemon")))

    def sees_locking(self) -> bool:
        """Return whether another session of the keeper waits for the global lock. No new write passes it."""
        return any(map(_is_locking, self.threads()))

    def fileno(self) -> int:
        return self._socket.fileno()

    @property
    def is_open(self) -> bool:
        return bool(self._connection.open)

    def close(self) -> None:
        with suppress(pymysql.Error):
            self._connection.close()
        self._socket.close()


def _is_locking(thread: Thread) -> bool:
    return thread.user == KEEPER and thread.state == "Waiting for backup lock"


def _translated(error: Exception) -> Exception:
    if isinstance(error.__context__, TimeoutError):
        return TimeoutError("MariaDB does not answer")
    if len(error.args) != 2 or error.args[0] in _LOST:
        return ConnectionError("MariaDB has closed the connection")
    return SqlError(f"MariaDB says: {error.args[1]}")
