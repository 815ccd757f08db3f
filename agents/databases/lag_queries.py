"""Asks Redis, MariaDB and MySQL for the state of their replication. The agent `Replication` uses this.

A question that fails is no answer: it raises `NoAnswer` with the words of the database's client.
"""

import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple

from agents.common.formats.replication_lag import Place
from agents.common.linux import presence
from agents.common.process import programs

QUESTION_LIMIT_S: Final = 4
"""Time for one answer. All questions of a monitor have to fit into its timeout."""
MAX_REASON: Final = 200
"""Maximum number of characters that are kept of an error."""
_REDIS_SOCKET: Final = "/var/run/redis/redis.sock"
_MYSQL_SOCKETS: Final = ("/var/run/mysqld/mysqld.sock", "/var/lib/mysql/mysql.sock", "/run/mysql/mysql.sock")
"""The usual sockets of Debian, of the upstream agents, and of SUSE."""
_SYNTAX_ERROR: Final = "ERROR 1064"
_ROLE: Final = "SELECT @@global.read_only AS standby, @@global.server_id AS id"


class NoAnswer(Exception):
    """The database could not be asked."""


class Login(NamedTuple):
    """The way to a database. Empty values mean the defaults."""

    socket: str
    user: str
    password: str


class Answer(NamedTuple):
    """State of a database. `source` and `position`: see `ReplicationLag`. A standby without a source is disconnected.

    `applied`: how far a standby has come, with or without a connection.
    `applying_s`: the age of the received change that a standby is applying. The rest is known only of Redis.
    `standbys`: how many are connected to a primary. `former` and `fork`: see `ReplicationLag`. `pid`: the server's.
    """

    primary: bool
    source: str = ""
    position: tuple[int, int] = (0, 0)
    applying_s: int = 0
    standbys: int | None = None
    former: str = ""
    fork: int | None = None
    pid: int = 0
    applied: Place | None = None


def client_of(service: str) -> str:
    """Return the program that asks this kind of database."""
    if service == "redis":
        return next(filter(shutil.which, ("redis-cli", "valkey-cli")), "redis-cli")
    names = ("mysql", "mariadb") if service == "mysql" else ("mariadb", "mysql")
    return next((name for name in names if shutil.which(name)), service)


def ask(service: str, login: Login) -> Answer:
    """Return the state of the local database. Raise NoAnswer."""
    with _understanding(service):
        return _redis(login) if service == "redis" else _mysql(client_of(service), login)


def final_place(service: str, login: Login) -> Place:
    """Return the end of all that the local database has written as a primary. Raise NoAnswer."""
    with _understanding(service):
        if service != "redis":
            client = client_of(service)
            return Place(_query(client, login, _ROLE)["id"], *_end_of_log(client, login))
        own = _redis(login)  # A demoted server keeps its stream until it follows another one.
        return own.applied or Place(own.source, *own.position)


@contextmanager
def _understanding(service: str) -> Iterator[None]:
    try:
        yield
    except (KeyError, ValueError) as error:
        raise NoAnswer(f"the answer of {service} has a missing or unexpected value: {error}") from None


def configure_redis(login: Login, name: str, value: str) -> None:
    """Give a directive to the running server, unless it has that bind. Raise NoAnswer."""
    if name == "bind" and _ask_redis(login, "CONFIG", "GET", name).split()[1:] == value.split():
        return  # Before 6.2, a server can only tell it.
    if (said := _ask_redis(login, "CONFIG", "SET", name, value)).strip() != "OK":
        raise NoAnswer(_last_line(said))


def _ask_redis(login: Login, *words: str) -> str:
    user = ("--user", login.user) if login.user else ()
    command = (client_of("redis"), "-s", login.socket or _REDIS_SOCKET, *user, *words)
    return _run(command, "REDISCLI_AUTH", login.password)


def _redis(login: Login) -> Answer:
    said = _ask_redis(login, "INFO")
    info = _fields(said)
    if "role" not in info:  # The client prints an error of the server like an answer, and succeeds.
        raise NoAnswer(_last_line(said))
    found = Answer(info["role"] == "master", pid=int(info.get("process_id", 0)))
    if (fork := int(info.get("second_repl_offset", -1))) >= 0:
        found = found._replace(former=info["master_replid2"], fork=fork)
    if found.primary:
        standbys = int(info["connected_slaves"]) if "connected_slaves" in info else None
        position = 0, int(info["master_repl_offset"])
        return found._replace(source=info["master_replid"], position=position, standbys=standbys)
    found = found._replace(applied=Place(info["master_replid"], 0, int(info["master_repl_offset"])))
    if info["master_link_status"] != "up":
        return found
    return found._replace(source=info["master_replid"], position=(0, int(info["slave_repl_offset"])))


def _mysql(client: str, login: Login) -> Answer:
    server = _query(client, login, _ROLE)
    if server["standby"] in ("0", "OFF"):  # MariaDB 12 answers with words, and has several for "on".
        return Answer(True, server["id"], _end_of_log(client, login))
    status = _query(client, login, "SHOW SLAVE STATUS", "SHOW REPLICA STATUS")
    applied = None
    if file := status.get("Relay_Master_Log_File"):
        applied = Place(status["Master_Server_Id"], *_place(file, status["Exec_Master_Log_Pos"]))
    if status.get("Slave_IO_Running") != "Yes" or status["Seconds_Behind_Master"] == "NULL":
        return Answer(False, applied=applied)
    received = _place(status["Master_Log_File"], status["Read_Master_Log_Pos"])
    return Answer(False, status["Master_Server_Id"], received, int(status["Seconds_Behind_Master"]), applied=applied)


def _end_of_log(client: str, login: Login) -> tuple[int, int]:
    if not (log := _query(client, login, "SHOW MASTER STATUS", "SHOW BINARY LOG STATUS")):
        raise NoAnswer("the database writes no binary log")
    return _place(log["File"], log["Position"])


def _query(client: str, login: Login, statement: str, renamed: str = "") -> dict[str, str]:
    """Return the first row. MySQL 8.4 knows only the `renamed` statement, with new names for the columns."""
    socket = login.socket or next((each for each in _MYSQL_SOCKETS if presence.exists(Path(each))), "")
    command = (client, *(("-S", socket) if socket else ()), *(("-u", login.user) if login.user else ()), "--vertical")
    try:
        return _fields(_run((*command, "-e", statement), "MYSQL_PWD", login.password))
    except NoAnswer as error:
        if not renamed or _SYNTAX_ERROR not in str(error):
            raise
    row = _query(client, login, renamed)
    return {name.replace("Source", "Master").replace("Replica_", "Slave_"): value for name, value in row.items()}


def _place(file: str, offset: str) -> tuple[int, int]:
    """Return a place in the binary log, whose files have names such as `bin.000012`."""
    return int(file.rpartition(".")[2] or 0), int(offset)


def _run(command: tuple[str, ...], variable: str, password: str) -> str:
    """Return the output of a client. It gets the password in a variable, which other users cannot read."""
    try:
        ended = programs.run(command, variables={variable: password} if password else None, limit_s=QUESTION_LIMIT_S)
    except subprocess.TimeoutExpired:
        raise NoAnswer(f"no answer within {QUESTION_LIMIT_S} s") from None
    except OSError as error:
        raise NoAnswer(f"{command[0]}: {error.strerror}") from None
    if ended.returncode != 0:
        raise NoAnswer(_last_line(ended.stderr or ended.stdout))
    return ended.stdout


def _fields(text: str) -> dict[str, str]:
    """Return the first value of each name in lines such as `name:value` or `   Name: value`."""
    return dict(reversed(re.findall(r"^ *(\w+): *(.*)$", text, re.MULTILINE)))


def _last_line(text: str) -> str:
    return text.strip().rpartition("\n")[2][:MAX_REASON] or "no answer"
