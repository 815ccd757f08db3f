"""Real servers and real keepers of ocf:vigil:MariaDB on loopback addresses, in the way of `bare_postgresql`."""

import signal
import socket
import subprocess
from contextlib import AbstractContextManager, closing, suppress
from pathlib import Path

import bare_postgresql
import pymysql
from bare_postgresql import Members

from agents.common.formats import replica_status
from agents.common.formats.replica_status import ReplicaStatus
from agents.databases.mariadb.keeper import Keeper
from agents.databases.mariadb.parameters import Parameters
from agents.databases.mariadb.relay_log import FLUSHED
from agents.databases.mariadb.server import Server
from agents.keeper import facts
from agents.keeper.facts import Report

CONFIGURATION = """[client-server]
socket = {home}/socket
[mysqld]
datadir = {home}/data
tmpdir = {home}
innodb_buffer_pool_size = 16M
innodb_log_file_size = 8M
aria_pagecache_buffer_size = 2M
key_buffer_size = 1M
skip_name_resolve
"""


class Node(bare_postgresql.Node):
    def _new_server(self) -> Server:
        own = {"datadir": self.data, "config": self.home / "my.cnf", "copy_port": self.group.copy_port}
        return Server(self._given(Parameters, own))

    def _new_keeper(self) -> Keeper:
        return Keeper(self.server, Members(self.server.given, self.group))

    def crash(self) -> None:
        """Kill the server and its keeper. No stop of the agent follows."""
        with self.server.account.acting():
            while self.server.processes():
                self.server.signal(signal.SIGKILL)
        if self.keeper is not None:
            self.keeper.end_term()
        self.server.disconnect()
        self.keeper, self.attributes = None, {}

    def lose_power(self) -> None:
        self.crash()
        folder = self.server.folder
        with self.server.account.acting():
            folder.note_life(folder.life._replace(boot=folder.life.boot if folder.life.boot == FLUSHED else "earlier"))

    def configure(self, *lines: str) -> None:
        (self.home / "my.cnf").write_text("\n".join((CONFIGURATION.format(home=self.home), *lines, "")))

    @property
    def sight(self) -> ReplicaStatus:
        return replica_status.parse(self.attributes.get("db-sight", "")) or ReplicaStatus()

    def begin_sql(self, statements: str) -> subprocess.Popen[str]:
        words = ["mariadb", f"--defaults-file={self.home}/my.cnf", "-uroot", "-Ne", statements]
        return subprocess.Popen(words, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def sql(self, statements: str, *, unseen: bool = False) -> str:
        """Run statements as root. `unseen`: the keepers do nothing meanwhile."""
        with self.begin_sql(statements) as client:
            try:
                self.group.until(lambda: unseen or client.poll() is not None, eager=True)
                said = client.communicate(timeout=bare_postgresql.LIMIT_S)[0]
            finally:
                client.kill()
        if client.returncode:
            raise OSError(said)
        return " ".join(said.split())

    def says(self, statement: str) -> str:
        with suppress(OSError):
            return self.sql(statement)
        return ""

    def shell(self, script: str) -> None:
        done = subprocess.run(["sh", "-ec", script], text=True, capture_output=True, cwd=self.home)
        assert done.returncode == 0, f"{script}: {done.stdout}{done.stderr}"


class Group(bare_postgresql.Group):
    node_kind = Node
    table = "app.t"

    def __init__(self, *given) -> None:
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.copy_port = free.getsockname()[1]
            super().__init__(*given)

    def _create(self, first: Node) -> None:
        for node in self:
            node.configure()
        first.shell("mariadb-install-db --defaults-file=$PWD/my.cnf --user=mysql --skip-test-db")
        first.shell("install -d -o mysql data/app; rm -rf data/sys")

    @property
    def roles(self) -> list[Node]:
        """The primary, and then the others."""
        return sorted(self, key=lambda node: node.name != self.record.primary)


def group_of(size: int = 2, **parameters: str) -> AbstractContextManager[Group]:
    return bare_postgresql.group_of(size, Group, **parameters)


def kept(node):
    return [each for each in map(Path, node.server.folder.notes.kept) if each.exists()]


def copies(group):
    return sum(node.log.count("vigil: copy from") for node in group)


def session(node, user="root"):
    return closing(
        pymysql.connect(unix_socket=str(node.home / "socket"), user=user, autocommit=True, ssl_disabled=True)
    )


def write_unseen(group, count=1):
    rows = range(group.rows + 1, group.rows + count + 1)
    group.roles[0].sql(";".join(f"INSERT INTO app.t VALUES ({each})" for each in rows), unseen=True)
    group.rows += count


def halt(node, how):
    """End an instance on a node that stays in the cluster. So it knows that it has missed no record."""
    how()
    node.attributes["db-report"] = facts.text_of(Report(node.group.record, informed=True))
