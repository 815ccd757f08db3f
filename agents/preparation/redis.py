"""Prepares Redis for `ocf:heartbeat:redis`.

That agent promotes any server at the first start. So all of them get the data beforehand.
"""

from __future__ import annotations

import glob
import re
import shlex
import time
from pathlib import Path
from typing import Final

from agents.preparation.job import Found, Job, Obstacle
from agents.preparation.machine import Server, need, reach, run

THEIRS: Final = Path("/etc/redis/redis.conf")
OURS: Final = Path("/etc/redis/vigil.conf")
MAX_INCLUDES: Final = 8
"""Depth of files that include each other."""
_PLAIN: Final = re.compile(r"""[^\s"'\\]*""")
"""The agent takes the password from the file as it stands, so it must not need quotes."""
_SETTINGS: Final = """# The cluster starts Redis with this file. Your own settings belong into the included one.
include {theirs}
dir {folder}
bind * -::*
requirepass {password}
masterauth {password}
supervised no
appendonly yes
repl-diskless-sync-delay 0
# A server takes no write before the cluster promotes it. The agent knows this name.
replicaof no-such-master {port}
"""


def settings(path: Path, depth: int = 0) -> dict[str, str]:
    """Return the last value of each directive that has one word."""
    if depth > MAX_INCLUDES:
        raise Obstacle(f"{path} is included more than {MAX_INCLUDES} levels deep")
    found: dict[str, str] = {}
    for number, line in enumerate(path.read_text(encoding="utf-8-sig", errors="replace").splitlines(), 1):
        try:
            words = [] if line.lstrip().startswith("#") else shlex.split(line)
        except ValueError:
            raise Obstacle(f"{path}, line {number}: expected a closing quote") from None
        match words:
            case [name, pattern] if name.lower() == "include":
                for each in sorted(glob.glob(pattern)):  # noqa: PTH207 - the pattern is absolute
                    found |= settings(Path(each), depth + 1)
            case [name, value]:
                found[name.lower()] = value
    return found


def _server() -> Server:
    own = settings(THEIRS)
    folder = Path(own.get("dir", "."))
    if not folder.is_absolute() or folder.name in ("", "tmp", "lib", "var", "srv"):
        raise Obstacle(f"{THEIRS} has no folder of its own for the data; expected a line such as:  dir /var/lib/redis")
    return Server(("redis-server",), "redis", folder, own.get("port", "6379"), ("redis-server", "redis"))


def _in_use() -> Path:
    """Return the file with which the data were last written. Ours exists only once the log of changes does."""
    return OURS if OURS.exists() else THEIRS


def _ask(server: Server, *words: str) -> str:
    failure = None
    for path in dict.fromkeys((_in_use(), THEIRS)):
        own = settings(path)
        login = {"REDISCLI_AUTH": own["requirepass"]} if own.get("requirepass") else {}
        try:
            return run("redis-cli", "-e", "-p", server.port, *words, variables=login)
        except Obstacle as obstacle:
            failure = obstacle
    raise Obstacle(f"Redis does not answer on 127.0.0.1 with the password of {THEIRS}: {failure}")


def inspect(job: Job) -> Found:
    need({"redis-server": "redis-server", "redis-cli": "redis-server"}, "redis")
    if not THEIRS.is_file():
        raise Obstacle(f"it lacks {THEIRS}")
    server, own = _server(), settings(THEIRS)
    problems = list(server.problems())
    if not _PLAIN.fullmatch(own.get("requirepass", "")):
        problems.append(f"the agent cannot read requirepass of {THEIRS}; expected no space, quote or backslash")
    if own.get("cluster-enabled") == "yes":
        problems.append(f"{THEIRS} enables Redis Cluster, which has a failover of its own")
    version = "".join(re.findall(r" v=(\d+\.\d+)", run("redis-server", "--version")))
    running = bool(server.processes())
    used = "keys=" in _ask(server, "info", "keyspace") if running else _has_keys(server.folder)
    return Found(problems, {"version": version, "folder": str(server.folder), "port": server.port}, used, running)


def _has_keys(folder: Path) -> bool:
    files = (each for each in folder.rglob("*") if each.is_file() and each.stat().st_size)
    try:
        return any("] 0 keys read" not in run("redis-check-rdb", each) for each in files if each.suffix != ".manifest")
    except Obstacle:  # It is a log of changes, or damaged.
        return True


def offer(job: Job) -> str:
    server = _server()
    if not server.processes():
        snapshot = server.folder / settings(THEIRS).get("dbfilename", "dump.rdb")
        if OURS.exists() and snapshot.exists():  # It is newer than the log if Redis has run without our file since.
            snapshot.with_name(f"{snapshot.name}.before-vigil.{time.time_ns()}").hardlink_to(snapshot)
        _start(server, _in_use())
    # Only a running server can begin the log. One that starts with `appendonly` ignores its snapshot, and is empty.
    _ask(server, "config", "set", "appendonly", "yes")
    _wait_for_log(server)
    server.stop()
    password = settings(THEIRS).get("requirepass") or settings(_in_use()).get("requirepass") or job.password
    _configure(server, password)
    # It refuses writes, which the copies could miss.
    _start(server, OURS, "--min-replicas-to-write", str(len(job.servers) + 1), "--min-replicas-max-lag", "1")
    _ask(server, "replicaof", "no", "one")
    return password


def copy(job: Job) -> None:
    server = _server()
    reach(job.servers[0], server.port)
    server.stop()
    server.set_aside()
    _configure(server, job.password)
    _start(server, OURS, "--replicaof", job.servers[0], server.port)
    server.wait(lambda: "master_link_status:up" in _ask(server, "info", "replication"), _log())
    _wait_for_log(server)


def finish(job: Job) -> None:
    if OURS.exists():
        _server().stop()


def _configure(server: Server, password: str) -> None:
    folder = shlex.quote(str(server.folder))
    server.write(OURS, _SETTINGS.format(theirs=THEIRS, folder=folder, password=password, port=server.port))


def _start(server: Server, config: Path, *options: str) -> None:
    server.own(server.folder, 0o750)
    server.own(Path("/run/redis"))
    server.start("redis-server", str(config), "--daemonize", "no", *options)
    server.wait(lambda: "loading:0" in _ask(server, "info", "persistence").split(), _log())


def _wait_for_log(server: Server) -> None:
    def state() -> set[str]:
        return set(_ask(server, "info", "persistence").split())

    done = {"aof_enabled:1", "aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0"}
    failed = "aof_last_bgrewrite_status:err"
    server.wait(lambda: done <= (now := state()) or failed in now, _log())
    if failed in state():
        raise Obstacle(f"Redis cannot write its log of changes to {server.folder}; {_log()} says why")


def _log() -> str:
    return settings(THEIRS).get("logfile") or "its log"
