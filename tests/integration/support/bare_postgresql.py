"""Real servers and real keepers of ocf:vigil:PostgreSQL on loopback addresses, without a lab.

The test plays the cluster: it asks for promotions, and runs the keepers' rounds. The record and the node attributes are
in memory. `VIGIL_TEST_POSTGRESQL` names the programs of another version.
"""

import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from unittest import mock

from agents.common.formats.replication_record import ReplicationRecord
from agents.databases.postgresql.keeper import Keeper
from agents.databases.postgresql.parameters import Parameters
from agents.databases.postgresql.server import Server
from agents.databases.postgresql.wire import Connection, SqlError
from agents.keeper import facts
from agents.keeper.account import Account
from agents.keeper.cluster import Cluster, NotNow, View
from agents.keeper.election import Election

PROGRAMS = os.environ.get("VIGIL_TEST_POSTGRESQL", "/usr/lib/postgresql/15/bin")
LIMIT_S = 120
CONFIGURATION = "shared_buffers = 2MB\nautovacuum = off\ninclude_if_exists = 'more.conf'\n"


class Members(Cluster):
    def __init__(self, given: Parameters, group: Group) -> None:
        super().__init__(given)
        self._group = group

    def view(self) -> View:
        group = self._group
        values = {name: dict(node.attributes) for name, node in group.nodes.items()}
        reports = {
            name: found for name, own in values.items() if (found := facts.parse_report(own.get("db-report", "")))
        }
        version = str(len(group.records))
        restored = frozenset(name for name, own in values.items() if own.get("db-take-over") == "restore")
        own = values[self._given.node]
        view = View(tuple(values), frozenset(values), group.record, version, reports, own, restored=restored)
        return view._replace(maintenance=group.maintenance, values=values)

    def _hosts(self) -> dict[str, dict[int, str]]:
        return {name: {0: node.address} for name, node in self._group.nodes.items()}

    def store(self, new: ReplicationRecord, view: View) -> None:
        if view.version != str(len(self._group.records)):
            raise NotNow("the record has changed")
        self._group.records.append(new)

    def set(self, view: View, name: str, value: str, *, private: bool = False) -> None:
        self._group.nodes[self._given.node].attributes[name] = value


class Node:
    def __init__(self, group: Group, number: int) -> None:
        self.group, self.name, self.address = group, f"n{number}", f"127.0.0.{number}"
        self.home = group.home / self.name
        self.data = self.home / "data"
        self.attributes: dict[str, str] = {}
        self.keeper: Keeper | None = None
        self.server = self._new_server()
        self.server.account.make_folder(self.home)

    def _new_server(self) -> Server:
        return Server(self._given(Parameters, {"pgdata": self.data, "bindir": PROGRAMS, "socket_dir": self.home}))

    def _new_keeper(self) -> Keeper:
        self.server.settings.write_password()
        return Keeper(self.server, Members(self.server.given, self.group))

    def _given(self, kind, own):
        values = {
            **own,
            "first_primary": "n1",
            "password": "x",
            "listen": self.address,
            "http_address": self.address,
            "port": self.group.port,
            "logfile": self.home / "log",
            "CRM_meta_on_node": self.name,
            "server_timeout": "60s",
            **self.group.parameters,
        }
        variables = {f"OCF_RESKEY_{name}": str(value) for name, value in values.items()}
        with mock.patch.dict(os.environ, variables, OCF_RESOURCE_INSTANCE="db"):
            given = kind()
            given.keep_values()
        given.file = lambda name: self.home / name
        return given

    # --- what the cluster does

    def start(self) -> None:
        """Start a keeper. A server that runs goes on."""
        self.server.disconnect()
        if self.keeper is not None:
            self.keeper.end_term()
        self.server = server = self._new_server()
        with server.account.acting():
            server.account.make_folder(server.given.notes_dir)
            server.given.log_path.touch()
            self.keeper = self._new_keeper()

    def round(self) -> None:
        if self.keeper is not None:
            with self.server.account.acting():
                self.keeper.round()

    def ask(self, action: str, limit_s: float = LIMIT_S) -> str:
        assert self.keeper is not None
        win = Election.win

        def win_beside_the_others(*given):
            for node in self.group:
                if node is not self and node.keeper is not None:
                    node.keeper.round()
            return win(*given)

        with self.server.account.acting(), mock.patch.object(Election, "win", win_beside_the_others):
            return self.keeper.serve(action, str(time.monotonic() + limit_s))

    def promote(self) -> None:
        self.group.until(lambda: self.attributes.get("master-db", "").isdecimal())
        refusal = self.ask("promote")
        assert not refusal, f"{refusal}; {[node.condition for node in self.group]}"

    def stop(self, limit_s: float = LIMIT_S) -> None:
        if self.keeper is not None:
            self.keeper.end_term()
        self.keeper, self.attributes = None, {}
        with self.server.account.acting():
            self.server.stop(limit_s)

    def crash(self) -> None:
        self.stop(0)

    @property
    def condition(self) -> str:
        return self.attributes.get("replication-db", "")

    # --- what a person does

    def connect(self) -> Connection:
        with self.server.account.acting():
            return Connection(f"{self.home}/.s.PGSQL.{self.group.port}", {"user": "postgres"}, LIMIT_S)

    def sql(self, *statements: str) -> str:
        """Run statements, while the keepers go on. Return the result of the last one."""
        with closing(self.connect()) as connection:
            for statement in statements:
                connection.send(statement)
                self.group.until(lambda: connection.has_answered(0.05), eager=True)
                rows = connection.rows()
        return " ".join(value for row in rows for value in row)

    def says(self, statement: str) -> str:
        with suppress(OSError, SqlError):
            return self.sql(statement)
        return ""

    def shell(self, script: str) -> str:
        account = self.server.account
        variables = {"PATH": f"{self.server.given.programs_dir}:{os.defpath}", "PGDATA": self.data, "PGHOST": self.home}
        variables["PGPORT"] = str(self.group.port)
        words = {"user": account.uid, "group": account.gid, "cwd": self.home, "env": variables}
        done = subprocess.run(["sh", "-ec", script], text=True, capture_output=True, check=False, **words)
        assert done.returncode == 0, f"{script}: {done.stdout}{done.stderr}"
        return done.stdout.strip()

    def configure(self, *lines: str) -> None:
        (self.data / "more.conf").write_text("".join(f"{line}\n" for line in lines))
        shutil.chown(self.data / "more.conf", "postgres")

    def by_hand(self, *statements: str) -> None:
        """Run the stopped copy as a primary of its own."""
        options = f"-h '' -k {self.home} -c synchronous_standby_names="
        self.shell(f'rm -f data/standby.signal; pg_ctl -l log -o "{options}" start')
        self.sql(*statements)
        self.shell("pg_ctl stop")

    def kept(self, text: str) -> bool:
        """Return whether a table has this text, in a folder that the node tells about."""
        folders = filter(None, self.attributes.get("db-kept", "").split(", "))
        return any(text.encode() in file.read_bytes() for each in folders for file in Path(each).glob("base/*/[1-9]*"))

    @property
    def log(self) -> str:
        return (self.home / "log").read_text(errors="replace") if (self.home / "log").exists() else ""


class Group:
    node_kind = Node
    table = "t"
    maintenance = False

    def __init__(self, home: Path, size: int, parameters: dict[str, str]) -> None:
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.port = free.getsockname()[1]
        self.home, self.parameters, self.rows = home, parameters, 0
        self.records: list[ReplicationRecord] = []
        self.nodes = {node.name: node for node in (self.node_kind(self, number + 1) for number in range(size))}
        self._create(self.nodes["n1"])

    def _create(self, first: Node) -> None:
        first.shell("initdb -N -A peer --auth-host=reject --wal-segsize=1 --no-locale data")
        with (first.data / "postgresql.conf").open("a") as file:
            file.write(CONFIGURATION)

    def __iter__(self) -> Iterator[Node]:
        return iter(self.nodes.values())

    @property
    def record(self) -> ReplicationRecord | None:
        return self.records[-1] if self.records else None

    def until(self, holds: Callable[[], object], *, eager: bool = False) -> None:
        deadline = time.monotonic() + LIMIT_S
        while not (eager and holds()):
            assert time.monotonic() < deadline, f"{self.record}, {[node.attributes for node in self]}"
            for node in self:
                node.round()
            if holds():
                return
            time.sleep(0.1)

    def begin(self) -> None:
        self.start(self.nodes["n1"])
        self.nodes["n1"].sql(f"CREATE TABLE {self.table} (n int)")
        self.whole()

    def start(self, primary: Node) -> None:
        for node in self:
            node.start()
        self.until(lambda: all(node.condition for node in self))
        primary.promote()

    def stop(self) -> None:
        assert self.record is not None
        assert self.nodes[self.record.primary].ask("demote") == ""
        for node in self:
            node.stop()

    def switch(self, old: Node, new: Node) -> None:
        assert old.ask("demote") == ""
        new.promote()

    def crash_ahead(self, primary: Node) -> None:
        """Crash a primary that has WAL which its standby lacks. It then needs a rewind."""
        primary.keeper.end_term()
        primary.keeper, sender = None, int(primary.sql("SELECT pid FROM pg_stat_replication"))
        os.kill(sender, signal.SIGSTOP)
        primary.sql("SET synchronous_commit = local", "CREATE TABLE unconfirmed (n int)")
        os.kill(sender, signal.SIGKILL)
        primary.crash()

    def write(self) -> None:
        assert self.record is not None
        self.nodes[self.record.primary].sql(f"INSERT INTO {self.table} VALUES ({self.rows + 1})")
        self.rows += 1

    def has_all(self, node: Node) -> bool:
        return node.says(f"SELECT count(*), coalesce(max(n), 0) FROM {self.table}") == f"{self.rows} {self.rows}"

    def whole(self) -> None:
        """Wait until all copies are entitled, and have exactly the acknowledged rows."""
        size = len(self.nodes)
        self.until(lambda: len(self.record.entitled) == size and all(node.condition == "entitled" for node in self))
        self.write()
        self.until(lambda: all(map(self.has_all, self)))


@contextmanager
def group_of(size: int = 2, kind: type[Group] = Group, **parameters: str) -> Iterator[Group]:
    spawned, spawn = [], Account.spawn

    def remember(*given, **named):
        spawned.append(spawn(*given, **named))
        return spawned[-1]

    with tempfile.TemporaryDirectory(prefix="pg") as folder, mock.patch.object(Account, "spawn", remember):
        Path(folder).chmod(0o755)
        group = kind(Path(folder), size, parameters)
        try:
            yield group
        finally:
            for node in group:
                node.crash()
                sys.stdout.write("".join((f"--- {node.name}\n", *node.log.splitlines(keepends=True)[-45:])))
            for process in spawned:
                process.kill()
                process.wait()
