"""Prepares MariaDB for `ocf:heartbeat:mariadb`, which expects an account, a binary log and equal data everywhere."""

from __future__ import annotations

import re
import zlib
from pathlib import Path
from typing import Final

from agents.preparation.job import Found, Job, Obstacle
from agents.preparation.machine import Server, need, reach, run

THEIRS: Final = Path("/etc/mysql/my.cnf")
OURS: Final = Path("/etc/mysql/vigil.cnf")
SOCKET: Final = Path("/run/mysqld/mysqld.sock")
LOG: Final = Path("/var/log/mysql/error.log")
_OF_THE_SYSTEM: Final = frozenset(("mysql", "performance_schema", "sys", "lost+found"))
_SETTINGS: Final = """# The cluster starts MariaDB with this file. Your own settings belong into the included ones.
!include {theirs}

[mysqld]
datadir = {folder}
bind_address = *
server_id = {number}
log_bin = {binary_log}
relay_log = vigil-relay
log_slave_updates
binlog_format = row
# A server takes no write before the cluster promotes it.
read_only
# Do not set init_rpl_role. A recovery would then cut the binary log, and can take acknowledged transactions with it.
"""
_ACCOUNTS: Final = """set sql_log_bin = 0;
create or replace user vigil@localhost identified by '{password}', vigil@'%' identified by '{password}';
grant all on *.* to vigil@localhost with grant option;
grant replication slave, {for_copies} on *.* to vigil@'%';
"""
_FOR_COPIES: Final = "select, reload, show view, event, trigger, lock tables, binlog monitor, process"
_CLIENT: Final = ("mariadb", "--no-defaults", "--user=vigil", "--skip-column-names")
_COPY: Final = """mariadb-dump --no-defaults --user=vigil --host="$1" --port="$2" --max-allowed-packet=1G \
    --all-databases --routines --events --hex-blob --single-transaction --master-data --gtid |
mariadb --no-defaults --user=vigil --socket="$3" --max-allowed-packet=1G --init-command='set sql_log_bin = 0'"""


def _settings() -> dict[str, str]:
    lines = run("my_print_defaults", f"--defaults-file={THEIRS}", "--mysqld").splitlines()
    return {name[2:].replace("-", "_"): value for name, _, value in (line.partition("=") for line in lines)}


def _server() -> Server:
    own = _settings()
    folder = Path(own.get("datadir", "/var/lib/mysql"))
    return Server(("mariadbd", "mysqld"), "mysql", folder, own.get("port", "3306"), ("mariadb",))


def inspect(job: Job) -> Found:
    programs = ("mariadbd", "mariadb", "mariadb-dump", "mariadb-install-db", "my_print_defaults")
    need(dict.fromkeys(programs, "mariadb-server") | {"bc": "bc"}, "mariadb")
    if not THEIRS.is_file():
        raise Obstacle(f"it lacks {THEIRS}")
    server, own = _server(), _settings()
    problems = list(server.problems())
    for name in ("wsrep_on", "skip_networking"):
        if own.get(name, "off").lower() not in ("off", "0", "false"):
            problems.append(f"its configuration has {name}, which prevents this kind of replication")
    version = "".join(re.findall(r" Ver (\d+\.\d+)", run("mariadbd", "--version")))
    used = any(each.is_dir() and each.name not in _OF_THE_SYSTEM for each in server.folder.glob("[!.]*"))
    shared = {"version": version, "folder": str(server.folder), "port": server.port}
    return Found(problems, shared, used, bool(server.processes()))


def offer(job: Job) -> str:
    server = _server()
    server.stop()
    _start(server, job)
    _ask(job, "flush privileges")  # The agent elects by the last transaction in the binary log, so it needs one.
    return job.password


def copy(job: Job) -> None:
    server, source = _server(), job.servers[0]
    reach(source, server.port)
    server.stop()
    server.set_aside()
    _start(server, job)
    run("bash", "-o", "pipefail", "-c", _COPY, "-", source, server.port, SOCKET, variables={"MYSQL_PWD": job.password})
    _ask(job, "flush local privileges")


def finish(job: Job) -> None:
    if not OURS.exists():
        return
    try:
        _ask(job, f"set sql_log_bin = 0; revoke {_FOR_COPIES} on *.* from vigil@'%'")
    finally:
        _server().stop()


def _start(server: Server, job: Job) -> None:
    """Start the server with our settings and our account. A file of statements needs no password of root."""
    for folder in (server.folder, SOCKET.parent, LOG.parent):
        server.own(folder)
    number, binary_log = zlib.crc32(job.node.encode()) or 1, _settings().get("log_bin") or "vigil-bin"
    server.write(OURS, _SETTINGS.format(theirs=THEIRS, folder=server.folder, number=number, binary_log=binary_log))
    if not (server.folder / "mysql").is_dir():
        run("mariadb-install-db", f"--defaults-file={OURS}", "--user=mysql", "--skip-test-db", "--skip-log-bin")
    statements = SOCKET.with_name("vigil.sql")
    server.write(statements, _ACCOUNTS.format(password=job.password, for_copies=_FOR_COPIES))
    try:
        options = (f"--socket={SOCKET}", f"--log-error={LOG}", f"--init-file={statements}", "--skip-slave-start")
        server.start("mariadbd", f"--defaults-file={OURS}", *options, "--event-scheduler=off")
        # The answer also counts if the login is refused. The next statement then says why.
        server.wait(lambda: run("mariadb-admin", "--no-defaults", f"--socket={SOCKET}", "ping") is not None, LOG)
    finally:
        statements.unlink()
    _ask(job, "select 1")


def _ask(job: Job, statements: str) -> str:
    return run(*_CLIENT, f"--socket={SOCKET}", variables={"MYSQL_PWD": job.password}, text=statements)
