"""Starts and stops the server of this node, and keeps the agent's accounts in it."""

import hmac
import os
import re
import secrets
import signal
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Final

from agents.databases.mariadb import gtids, tls
from agents.databases.mariadb.access import Access
from agents.databases.mariadb.data_folder import DataFolder
from agents.databases.mariadb.disks import Disks
from agents.databases.mariadb.options import Options
from agents.databases.mariadb.parameters import Parameters
from agents.databases.mariadb.relay_log import FLUSHED, RelayLog
from agents.databases.mariadb.required_settings import DURABLE, MARKED_EVENTS, WAITING, log_limits
from agents.databases.mariadb.session import (
    KEEPER,
    NO_ANSWER,
    REPLICATION,
    SET_UP,
    TOO_MANY_CONNECTIONS,
    Seen,
    Session,
    SqlError,
)
from agents.keeper import files, last_words
from agents.keeper.account import Account, privileged
from agents.keeper.answers import Answers
from agents.keeper.clock import Clock
from agents.keeper.last_words import LastWords
from agents.sdk import AgentFailure

LOOK_S: Final = 0.02
REJOIN_S: Final = 3.0
"""Time for a standby to connect over another link."""
CLOSE_S: Final = 10.0
"""Time for the commits of a primary to end, or for a standby to apply its relay log, before a shutdown."""
LOGINS: Final = 10
"""Attempts at a login while all connections are in use. Each client that is refused takes the last one for a moment."""
ACCOUNTS_S: Final = 2.0
"""Time between two looks at the agent's accounts."""
HUNG_TIMEOUTS: Final = 3
"""A disk has failed if a write takes this many times `server_timeout`."""
_FIXED: Final = {
    **WAITING,
    **DURABLE,
    "read_only": "ON",
    "event_scheduler": "OFF",
    "skip_slave_start": "1",
    "log_slave_updates": "1",
    MARKED_EVENTS: "REPLICATE",
    "slave_skip_errors": "OFF",
    "rpl_semi_sync_master_enabled": "0",
    "rpl_semi_sync_slave_enabled": "0",
    "rpl_semi_sync_slave_kill_conn_timeout": "1",
    "relay_log": "vigil-relay",
    "relay_log_index": "vigil-relay.index",
    "relay_log_info_file": "vigil-relay.info",
    "master_info_file": "vigil-relay.source",
    "ignore_db_dirs": ".vigil-aside",
    "relay_log_recovery": "0",
    "max_relay_log_size": "16M",  # A replay has to read the part of the first file that is already applied.
}
_NO_LIMITS: Final = "MAX_QUERIES_PER_HOUR 0 MAX_UPDATES_PER_HOUR 0 MAX_CONNECTIONS_PER_HOUR 0 MAX_USER_CONNECTIONS 0"
ACCOUNTS: Final = f"SELECT * FROM mysql.global_priv WHERE User IN ('{KEEPER}', '{REPLICATION}') ORDER BY User, Host"


def is_server(process: Path, data: Path) -> bool:
    """Return whether an entry of /proc is a server of this data folder."""
    try:
        if (process / "comm").read_bytes() not in (b"mariadbd\n", b"mysqld\n"):
            return False
        words = (process / "cmdline").read_bytes().split(b"\0")
        if b"--help" in words:  # It enters the data folder, but only prints its settings.
            return False
        if not any(words):  # It is ending. Only a server still has files there, and its locks last as long.
            return any(each.readlink().is_relative_to(data.resolve()) for each in (process / "fd").iterdir())
        return os.fsencode(f"--datadir={data}") in words or (process / "cwd").samefile(data)
    except OSError:
        return False


class Server:
    """`options`: as they were at the last start."""

    def __init__(self, given: Parameters, clock: Clock | None = None) -> None:
        self.given = given
        self.clock = clock or Clock()
        self.answers = Answers(self.clock)
        self.account = Account(given.user)
        self.folder = DataFolder(given)
        self.options = Options(given.config, given.bindir)
        self.access = Access(given)
        self.relay_log = RelayLog(given.datadir)
        self.disks = Disks(given.datadir, HUNG_TIMEOUTS * given.server_timeout, self.clock)
        self.connection: Session | None = None
        self._spare: Session | None = None
        self._child: subprocess.Popen[bytes] | None = None
        self._accounts: object = None
        self._last_words = LastWords(given.log_path)
        self._is_late = False

    def log(self, text: str) -> None:
        files.log(self.given.log_path, text, self.clock)

    def last_error(self) -> str:
        """Return the first error since the server's start or last answer, as the end of a sentence."""
        errors = (line.partition("[ERROR]")[2].strip() for line in self._last_words.lines() if "[ERROR]" in line)
        return last_words.explain(next(errors, ""), self._child.poll() if self._child else None)

    # --- processes

    def processes(self) -> list[int]:
        """Return the servers that work on the data, whoever has started them."""
        if self._child is not None and self._child.poll() is None:
            return [self._child.pid]
        with privileged():
            return [int(each.name) for each in Path("/proc").glob("[0-9]*") if is_server(each, self.folder.path)]

    def start(self, *, rewind: bool) -> None:
        """Start a server that takes no writes and follows nobody.

        `rewind`: a crash recovery removes the last transactions, which were not completely committed. They may have
        been acknowledged, so another primary has to have those (MDEV-33465).
        """
        given, folder = self.given, self.folder
        self.options = options = Options(given.config, given.bindir)
        options.check(folder.path)
        with privileged():
            options.guard(folder.path, given.node)
        socket, access = folder.path / options.socket, self.access.prepare(options)
        for each in (socket, folder.path / options.binary_log):
            self.account.make_folder(each.parent, 0o755)
        relay = folder.life.relay if folder.needs_relay_log() and self.relay_log.is_intact(folder.life) else ""
        self.relay_log.prepare_start(keep=folder.needs_relay_log())
        life = folder.life.without_relay_log()._replace(socket=str(socket), promoted=False, relay=relay, limits=())
        died = folder.life.relayed is not None and given.has_pid_file
        life = life._replace(workers=None, broken_replays=life.broken_replays + died)
        folder.stamp(life._replace(server_id=secrets.randbits(31) | 1 << 31, password=_password(os.urandom(16))))
        theirs = files.read(folder.path / name) if (name := options.values.get("init_file")) else ""
        for former in ("server.pid", "start.sql"):
            (given.notes_dir / former).unlink(missing_ok=True)
        first = folder.path / "vigil-start.sql"  # It lies beside the pid file, for the same reason.
        files.write(first, ";\n".join((SET_UP, *self._account_statements(has_tls=True), theirs)))
        values = _FIXED | {
            **access,
            **log_limits(options.values, options.release),
            "datadir": folder.path,
            "socket": socket,
            "pid_file": given.pid_file,
            "port": given.port,
            "log_error": given.log_path,
            "log_bin": options.binary_log,
            "server_id": folder.life.server_id,
            "init_file": first,
            "init_rpl_role": "SLAVE" if rewind else "MASTER",
            "slave_net_timeout": round(2 * given.standby_timeout),
        }
        self.log(f"starting with server_id {folder.life.server_id}{', to follow the new primary' if rewind else ''}")
        words = (options.program("mariadbd"), *options.files, *(f"--{name}={each}" for name, each in values.items()))
        self._last_words.forget(self._last_words.place())
        with given.log_path.open("ab") as output:
            self._child = self.account.spawn(words, output, detached=True)

    def stop(self, within_s: float) -> None:
        """End the server. It is killed after this time."""
        deadline = self.clock.steady_s() + within_s
        if within_s and self.processes():
            self.shut_down(min(within_s / 2, CLOSE_S))
        while self.processes():
            self.signal(signal.SIGTERM if self.clock.steady_s() < deadline else signal.SIGKILL)
            self.clock.sleep(5 * LOOK_S if within_s else LOOK_S)
        self.disconnect()
        with suppress(AgentFailure, OSError):  # A stop must not fail.
            if self.relay_log.is_intact(self.folder.life):
                self.relay_log.flush()
                self.folder.note_life(self.folder.life._replace(boot=FLUSHED))

    def shut_down(self, within_s: float) -> None:
        """Seal the copy if that is possible, and begin the shutdown. No commit is acknowledged after this."""
        deadline, promoted = self.clock.steady_s() + within_s, self.folder.life.promoted
        try:
            seen = self.look()
            self.disks.look(seen.values["log_bin_basename"])
            if self.disks.vital:  # Commits and the shutdown would wait for room.
                self.signal(signal.SIGKILL)
            elif self.is_ours(seen):
                (self._seal_primary if promoted else self._seal_standby)(deadline)
        except (AgentFailure, OSError) as error:
            # A shutdown ends the waiting for a standby, and could acknowledge what none has.
            if promoted or isinstance(error, TimeoutError):
                self.signal(signal.SIGKILL)
        self.signal(signal.SIGTERM)

    def signal(self, number: int) -> None:
        for each in self.processes():
            with suppress(ProcessLookupError), privileged():
                os.kill(each, number)

    def _seal_primary(self, deadline: float) -> None:
        self._await_confirmation(min(REJOIN_S, (deadline - self.clock.steady_s()) / 2))
        while True:
            try:
                self.session.query("SET GLOBAL read_only = 1")
                self.session.query("FLUSH LOCAL TABLES WITH READ LOCK")  # It binds root, too.
                break
            except SqlError:
                if self.clock.steady_s() > deadline:
                    raise
                self.session.end_clients()
        self.folder.note_life(self.folder.life._replace(promoted=False, sealed=self.look().applied))

    def _await_confirmation(self, within_s: float) -> None:
        """Let a standby end the commits that wait for it. It cannot connect while `read_only` waits for them."""
        deadline, seen = self.clock.steady_s() + within_s, self.look()
        confirmed = seen.values["Rpl_semi_sync_master_yes_tx"]
        while seen.is_on("Rpl_semi_sync_master_wait_sessions") and self.clock.steady_s() < deadline:
            self.clock.sleep(LOOK_S)
            if (seen := self.look()).values["Rpl_semi_sync_master_yes_tx"] != confirmed:
                return

    def _seal_standby(self, deadline: float) -> None:
        self.session.query("STOP SLAVE IO_THREAD")
        seen = self.look()
        while seen.applied < seen.received and seen.applies and self.clock.steady_s() < deadline:
            self.session.end_clients()
            self.clock.sleep(LOOK_S)
            seen = self.look()
        self.seal(seen)

    def seal(self, seen: Seen) -> None:
        """Note that a standby which confirms no more needs no relay log, if that is so."""
        life = self.folder.life
        whole = set(life.threads) & set(seen.replicators) or (seen.knows_end and self.relay_log.is_intact(life))
        if seen.applied == seen.received and whole:
            self.folder.note_life(life._replace(sealed=seen.applied, threads=(), relay=""))

    # --- SQL

    @property
    def session(self) -> Session:
        if self.connection is None or not self.connection.is_open:
            self.disconnect()
            self.connection = self.connect()
        return self.connection

    def connect(self, *, patient: bool = False) -> Session:
        """Return a new session. `patient`: it waits for each answer without a limit."""
        life, timeout_s = self.folder.life, None if patient else self.given.server_timeout
        for _ in range(LOGINS - 1):
            try:
                return Session(life.socket, life.password, timeout_s)
            except SqlError as error:
                if error.number != TOO_MANY_CONNECTIONS:
                    raise
                self.clock.sleep(LOOK_S)
        return Session(life.socket, life.password, timeout_s)

    def keep_spare(self, seen: Seen) -> bool:
        """Hold a session for `abandon_commits`, which needs one when all are in use. Return whether it is held."""
        if self._spare is None or all(each.id != self._spare.id for each in seen.threads):
            self._drop_spare()
            with suppress(SqlError, OSError):
                self._spare = self.connect()
        return self._spare is not None

    def _drop_spare(self) -> None:
        if self._spare is not None:
            self._spare.close()
        self._spare = None

    def wait_for_standby(self) -> None:
        """Let each commit wait for a confirmation."""
        if not (seen := self.look()).is_waiting:
            if not seen.is_on("Rpl_semi_sync_master_status"):
                self.set(rpl_semi_sync_master_enabled=0)  # After a timeout it is enabled, and does not wait.
            self.set(**WAITING, rpl_semi_sync_master_enabled=1)

    def abandon_commits(self) -> None:
        """End the commits that wait for a standby, and acknowledge none. The server is read-only afterwards."""
        self.log("ending the sessions, because no standby can confirm their commits")
        second, self._spare = self._spare or self.connect(), None
        with closing(second), ThreadPoolExecutor(1) as beside:
            second.query("SET lock_wait_timeout = %s", int(self.given.server_timeout))
            locked = beside.submit(second.query, "FLUSH LOCAL TABLES WITH READ LOCK")
            while not (locked.done() or self.session.sees_locking(second.id)):
                self.clock.sleep(LOOK_S)
            try:
                if not locked.done():
                    self.session.end_clients(but=second.id)
                    self.set(rpl_semi_sync_master_enabled=0)
                locked.result(self.given.server_timeout / 2)
                second.query("SET GLOBAL read_only = 1")
            finally:
                self.set(rpl_semi_sync_master_enabled=1)

    def disconnect(self) -> None:
        if self.connection is not None:
            self.connection.close()
        self.connection, self._is_late = None, False
        self._drop_spare()

    def note_hang(self) -> None:
        """Note that the server has used up its time between two rounds. The next `look` says so at once."""
        self._is_late = True

    @contextmanager
    def asking(self) -> Iterator[None]:
        """Note whether the server answers the queries in this block."""
        place = self._last_words.place()
        with self.answers.awaiting("query"):
            yield
        self._last_words.forget(place)

    def look(self) -> Seen:
        if self._is_late:
            raise TimeoutError(NO_ANSWER)
        with self.asking():
            try:
                seen = self.session.look()
            except ConnectionError:  # Somebody may have ended only this session.
                self.disconnect()
                seen = self.session.look()
        life = self.folder.life
        values = seen.values if life.inherited is None else {**seen.values, "gtid_slave_pos": life.inherited}
        seen = seen._replace(values=values, relayed=life.relayed)
        return seen.without_own() if self.folder.only_follows() and self.is_ours(seen) else seen

    def resume_replay(self) -> None:
        """Start the SQL thread beside the other one. Alone it would discard the relay log."""
        seen = self.look()
        if seen.ids("Slave_IO") and not seen.errant:  # A start would erase the error by which `errant` judges.
            self.session.query("START SLAVE SQL_THREAD")

    def position_of_backup(self, said: str) -> str:
        """Return the position of a backup, from the output of mariadb-backup; empty if it cannot be found.

        The GTIDs in that output lack what a person has replayed meanwhile. Its place in the binary log is exact.
        """
        places = re.findall(r"filename '(.+?)', position '(\d+)'", said)
        with suppress(IndexError, SqlError, OSError), closing(self.connect(patient=True)) as session:
            [row] = session.query("SELECT BINLOG_GTID_POS(%s, %s) logged", Path(places[-1][0]).name, int(places[-1][1]))
            if row["logged"]:
                return gtids.text_of(gtids.newest(gtids.parse(f"{self.folder.life.inherited},{row['logged']}")))
        return ""

    def is_ours(self, seen: Seen) -> bool:
        """Return whether the agent has started this server."""
        return int(seen.values["server_id"]) == self.folder.life.server_id

    def set(self, **values: object) -> None:
        self.session.query(f"SET {', '.join(f'GLOBAL {name} = {value}' for name, value in values.items())}")

    def password_for(self, server_id: int) -> str:
        """Return the password for the standbys of one server. So none reconnects by itself after a restart."""
        return _password(hmac.digest(self.given.password.encode(), b"replication %d" % server_id, "sha256"))

    def keep_accounts(self) -> None:
        """Create the agent's accounts again, if somebody has changed them."""
        found = self.session.query(ACCOUNTS)
        # A login takes the account with the most specific host. A standby keeps such a one, because its primary may
        # yet send statements about it.
        for each in found if self.folder.life.promoted else ():
            if each["User"] == REPLICATION and each["Host"] != "%":
                self.log(f"dropping the account {REPLICATION}@{each['Host']}, which hides that of the standbys")
                self.session.query("DROP USER %s@%s", REPLICATION, each["Host"])
        if found != self._accounts:
            has_tls = self.session.query(tls.VARIABLES)[0]["have_ssl"] == "YES"
            for statement in self._account_statements(has_tls=has_tls):
                self.session.query(statement)
            self._accounts = self.session.query(ACCOUNTS)

    def _account_statements(self, *, has_tls: bool) -> list[str]:
        life = self.folder.life
        return [
            statement
            for account, password, grant, transport in (
                (f"{KEEPER}@localhost", life.password, "ALL ON *.* TO {} WITH GRANT OPTION", "NONE"),
                (
                    f"{REPLICATION}@'%'",
                    self.password_for(life.server_id),
                    "REPLICATION SLAVE, CONNECTION ADMIN ON *.* TO {}",
                    "SSL" if self.given.tls and has_tls else "NONE",
                ),
            )
            for statement in (
                f"GRANT {grant.format(f'{account} IDENTIFIED BY {password!r}')}",
                f"ALTER USER {account} REQUIRE {transport} WITH {_NO_LIMITS} ACCOUNT UNLOCK PASSWORD EXPIRE NEVER",
            )
        ]


def _password(secret: bytes) -> str:
    """Return 32 characters, the most that CHANGE MASTER takes. The first satisfy the plugins that check passwords."""
    return f"Vg1-{secret.hex()[:28]}"
