"""Prepares Redis or Valkey for `ocf:heartbeat:redis`.

That agent promotes any server at the first start. So all of them get the data beforehand.
"""

import glob
import re
import shlex
import shutil
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from agents.checks.check import Result, stamps
from agents.checks.config_test import Test
from agents.checks.problem import Cause, HostProblem, Unmet
from agents.checks.settings import Settings
from agents.common.foreign_text import command_line
from agents.common.linux import presence
from agents.common.process import programs
from agents.databases import listening
from agents.databases.setup import redis_access, redis_log
from agents.databases.setup.job import Doors, Found, Job
from agents.databases.setup.server import ENABLED_UNITS, Server, is_free, reach, started_at_boot
from agents.runner.host import StepError, need, run

ETC = Path("/etc")
_CONFIGS: Final = ("{0}/{0}.conf", "{0}.conf", "{0}/default.conf")
"""Debian and RHEL, RHEL 8, and SUSE."""
_ERROR: Final = re.compile(r"(\(error\) )?[A-Z]{3,} .*")
"""Before version 6.2, the client has no exit code for an error."""
_DAY_S: Final = 86_400
TLS_SINCE: Final = 6
MAX_INCLUDES: Final = 8
"""Depth of files that include each other."""
_PLAIN: Final = re.compile(r"""[^\s"'\\]*""")
"""The agent takes the password from the file as it stands, so it must not need quotes."""
_PRIVATE: Final = "include {access}\ntls-port {port}\ntls-replication yes"
_SETTINGS: Final = """# The cluster starts Redis with this file. Your own settings belong into the included one.
include {theirs}
dir {folder}
{private}
requirepass {password}
masterauth {password}
supervised no
appendonly yes
repl-diskless-sync-delay 0
# A server takes no write before the cluster promotes it. The agent knows this name.
replicaof no-such-master {port}
"""


def settings(path: Path, depth: int = 0) -> dict[str, str]:
    """Return the last value of each directive that has one word, and that of `bind`."""
    if depth > MAX_INCLUDES:
        raise StepError(f"{path} is included more than {MAX_INCLUDES} levels deep")
    found: dict[str, str] = {}
    for number, line in enumerate(path.read_text(encoding="utf-8-sig", errors="replace").splitlines(), 1):
        try:
            words = [] if line.lstrip().startswith("#") else shlex.split(line)
        except ValueError:
            raise StepError(f"{path}, line {number}: expected a closing quote") from None
        match words:
            case [name, pattern] if name.lower() == "include":
                for each in sorted(glob.glob(pattern)):  # noqa: PTH207 - the pattern is absolute
                    found |= settings(Path(each), depth + 1)
            case [name, value]:
                found[name.lower()] = value
            case [name, *addresses] if name.lower() == "bind":
                found["bind"] = " ".join(addresses)
    return found


def _configs(product: str) -> list[Path]:
    return [path for each in _CONFIGS if presence.is_file(path := ETC / each.format(product))]


def _product() -> str:
    """Return the beginning of the names of programs, user and units. Valkey may have links with Redis's names."""
    found = shutil.which("redis-server")
    is_redis = found and "valkey" not in Path(found).resolve().name and (_configs("redis") or not _configs("valkey"))
    return "valkey" if shutil.which("valkey-server") and not is_redis else "redis"


def _theirs() -> Path:
    return next(iter(_configs(_product())), ETC / _CONFIGS[0].format(_product()))


def _ours() -> Path:
    return ETC / _product() / "vigil.conf"


def _version(program: str = "") -> str:
    return "".join(re.findall(r" v=(\d+\.\d+)", run(program or f"{_product()}-server", "--version")))


def _server() -> Server:
    own = settings(_theirs())
    folder = Path(own.get("dir", "."))
    if not folder.is_absolute() or folder.name in ("", "tmp", "lib", "var", "srv"):
        raise StepError(
            f"{_theirs()} has no folder of its own for the data; expected a line such as:  dir /var/lib/redis"
        )
    name = _product()
    units = (f"{name}-server", name, f"{name}@{_theirs().stem}")
    return Server((f"{name}-server", "redis-server"), name, folder, own.get("port", "6379"), units)


def _in_use() -> Path:
    """Return the file with which the data were last written. Ours exists only once the log of changes does."""
    return _ours() if presence.exists(_ours()) else _theirs()


def _ask(server: Server, *words: str) -> str:
    failure = None
    for path in dict.fromkeys((_in_use(), _theirs())):
        own = settings(path)
        login = {"REDISCLI_AUTH": own["requirepass"]} if own.get("requirepass") else {}
        try:
            if not _ERROR.match(said := run(f"{_product()}-cli", "-p", server.port, *words, variables=login)):
                return said
            failure = StepError(said)
        except StepError as obstacle:
            failure = obstacle
    raise StepError(f"Redis does not answer on 127.0.0.1 with the password of {_theirs()}: {failure}")


def inspect(job: Job) -> Found:
    product = _product()
    need(
        dict.fromkeys(
            (f"{product}-server", f"{product}-cli"), f"{product}-server" if shutil.which("apt-get") else product
        ),
        "redis",
    )
    if not presence.is_file(_theirs()):
        raise StepError(f"it lacks {_theirs()}. On SUSE, copy default.conf.example to default.conf")
    server, own = _server(), settings(_theirs())
    problems = [*server.problems(), *_wrong_settings(own, _theirs())]
    running = bool(server.processes())
    port, has_tls = redis_access.replication_port(own), redis_access.site_has_tls(own)
    problems += _of_tls(own, port, running=running)
    used = "keys=" in _ask(server, "info", "keyspace") if running else _has_keys(server.folder)
    shared = {"version": _version(), "folder": str(server.folder), "config": str(_ours())}
    shared |= {"port": port, "port for clients": server.port, "use of tls-port": "yes" if has_tls else "no"}
    shared |= {each: str(shutil.which(f"{product}-{each}")) for each in ("server", "cli")} | {"user": server.user}
    return Found(problems, shared, used, running)


def _of_tls(own: Mapping[str, str], port: str, *, running: bool) -> Iterator[str]:
    if not redis_access.site_has_tls(own):
        if not (running and presence.exists(_ours())) and not is_free(port):
            yield f"another program uses port {port}, which the replication needs for TLS; stop it"
    elif not {"tls-ca-cert-file", "tls-ca-cert-dir"} & own.keys():
        yield f"no standby could verify its certificate; expected tls-ca-cert-file in {_theirs()}"


def _wrong_settings(own: Mapping[str, str], file: Path) -> Iterator[str]:
    if not _PLAIN.fullmatch(own.get("requirepass", "")):
        yield Cause(
            f"the agent cannot read requirepass of {file}; expected no space, quote or backslash", "requirepass"
        )
    if own.get("cluster-enabled") == "yes":
        yield Cause(f"{file} enables Redis Cluster, which has a failover of its own", "cluster-enabled")


def has_expired(user: str) -> bool:
    """Whether `su`, with which the agent starts the server, refuses this account.

    Debian 14's package of Valkey makes its account with `u!` of sysusers.d(5), which lets it expire in 1970.
    """
    with suppress(FileNotFoundError, PermissionError):
        for line in (ETC / "shadow").read_text(encoding="utf-8", errors="replace").splitlines():
            match line.split(":"):
                case [name, _, _, _, _, _, _, last_day, _] if name == user and last_day.isdecimal():
                    return int(last_day) * _DAY_S <= time.time()
    return False


def _renewal(user: str) -> tuple[str, ...]:
    """Return the command that ends the expiry. The password stays locked, and the shell stays nologin."""
    return ("chage", "--expiredate", "-1", user)


def processes(parameters: Mapping[str, str]) -> list[int]:
    folder = settings(Path(parameters.get("config") or _theirs())).get("dir", "")
    return processes_in(Path(folder)) if folder else []


def processes_in(folder: Path) -> list[int]:
    return Server(("redis-server", "valkey-server"), "", folder, "", ()).processes()


def lasting(parameters: Mapping[str, str]) -> Result:
    """Inspect a server that the cluster runs with these parameters."""
    programs = parameters.get("bin", "redis-server"), parameters.get("client_bin", "redis-cli")
    need(dict.fromkeys(programs, f"{_product()}-server" if shutil.which("apt-get") else _product()))
    own = settings(file := Path(parameters.get("config") or _theirs()))
    found = [HostProblem(Unmet.BAD_SETTING, text) for text in _wrong_settings(own, file)]
    found += started_at_boot(*_server().units) if file == _ours() else ()
    theirs = settings(_theirs()) if file == _ours() else {}
    if redis_access.site_has_tls(theirs) and theirs["tls-port"] != own["tls-port"]:
        cause = f"{_theirs()} has tls-port {theirs['tls-port']}; expected {own['tls-port']}, that of the replication"
        found.append(HostProblem(Unmet.BAD_SETTING, Cause(cause, "tls-port")))
    if has_expired(user := parameters.get("user", "redis")):
        cause = f"the agent cannot start the server, because the account {user} has expired"
        found.append(HostProblem(Unmet.HOST_UNFIT, cause, "remove the date", command_line(_renewal(user)), item=user))
    return Result(
        found,
        {"the version": _version(programs[0]), "the port": own.get("port", "6379")},
        folders=[own["dir"]] if own.get("dir", "").startswith("/") else (),
        stamps=stamps(ENABLED_UNITS, ETC / "shadow", file, _theirs(), *map(shutil.which, programs)),
    )


@contextmanager
def settings_of(parameters: Mapping[str, str]) -> Iterator[tuple[Settings, Test]]:
    """Yield the settings and their test.

    Redis has no option for a test. But it ends at the first wrong line, and names it. So it gets a wrong last line.
    """
    file = parameters.get("config") or str(_theirs())
    words = (parameters.get("bin", "redis-server"), file, "--end-of-test", "1")
    test = Test(words, parameters.get("user", _product()), passed=">>> 'end-of-test")
    yield Settings(lambda path: path == str(_ours()) or Path(path).name == redis_access.FILE).add([file]), test


def repair_log() -> str:
    """Let a stopped server start after a power cut. Return what was done, if anything."""
    if not presence.is_file(_theirs()):
        return ""
    server = _server()
    log = redis_log.newest(server.folder, settings(_in_use()))
    if not presence.is_file(log) or server.processes() or not (zeros := redis_log.trim(log)):
        return ""
    return f"removed {zeros} zero bytes that a power cut has left at the end of {log}"


def keep_access(node: str, listen: str, change: Callable[[str, str], object]) -> Path:
    """Bring the addresses and the certificate up to date. Return the file with the site's settings."""
    _access(_server(), node).write(listen, change)
    return _theirs()


def convert(node: str, listen: str, configured_port: Callable[[], str]) -> None:
    """Let a file from the wizard of 0.6.0 use TLS and the files of `keep_access`, once the resource has that port."""
    if not presence.exists(_ours()) or redis_access.FILE in (text := _ours().read_text(encoding="utf-8")):
        return
    server, port = _server(), redis_access.replication_port(settings(_theirs()))
    if configured_port() == port:
        (access := _access(server, node)).write(listen)
        lines = [line for line in text.splitlines() if not line.startswith("bind ")]
        server.write(_ours(), "\n".join((*lines, _private(access, port), "")))
        run("sync", "--file-system", _ours())


def describe_access(_: Mapping[str, str], __: Job) -> Doors:
    own = settings(_theirs())
    port, is_converted = redis_access.replication_port(own), redis_access.FILE in _ours().read_text(encoding="utf-8")
    problems = list(_of_tls(own, port, running=is_converted))
    if int(_version().partition(".")[0]) < TLS_SINCE:
        problems.append(f"Redis {_version()} has no TLS; expected version {TLS_SINCE} or newer")
    return Doors([own.get("port", "6379"), port], own.get("bind", ""), problems, port)


def _access(server: Server, node: str) -> redis_access.Access:
    return redis_access.Access(server.folder, server.user, node, settings(_theirs()))


def data_folder() -> Path | None:
    """Return the folder that the configuration names; None if there is no configuration."""
    return _server().folder.resolve() if presence.is_file(_theirs()) else None


def _has_keys(folder: Path) -> bool:
    files = (each for each in folder.rglob("*") if presence.is_file(each) and each.stat().st_size)
    try:
        check = f"{_product()}-check-rdb"
        return any(
            "] 0 keys read" not in run(check, each, limit_s=programs.WORK_S)
            for each in files
            if each.suffix != ".manifest"
        )
    except StepError:  # It is a log of changes, or damaged.
        return True


def offer(job: Job) -> str:
    server = _server()
    if not server.processes():
        snapshot = server.folder / settings(_theirs()).get("dbfilename", "dump.rdb")
        if presence.exists(_ours()) and presence.exists(
            snapshot
        ):  # It is newer than the log if Redis has run without our file since.
            snapshot.with_name(f"{snapshot.name}.before-vigil.{time.time_ns()}").hardlink_to(snapshot)
        _start(server, _in_use())
    # Only a running server can begin the log. One that starts with `appendonly` ignores its snapshot, and is empty.
    _ask(server, "config", "set", "appendonly", "yes")
    _wait_for_log(server)
    server.stop()
    password = settings(_theirs()).get("requirepass") or settings(_in_use()).get("requirepass") or job.password
    _configure(server, job, password)
    # It refuses writes, which the copies could miss.
    _start(server, _ours(), "--min-replicas-to-write", str(len(job.servers) + 1), "--min-replicas-max-lag", "1")
    _ask(server, "replicaof", "no", "one")
    return password


def copy(job: Job) -> None:
    server, port = _server(), redis_access.replication_port(settings(_theirs()))
    reach(job.servers[0], port)
    _greet(server, job, port)
    server.stop()
    server.set_aside()
    _configure(server, job, job.password)
    _start(server, _ours(), "--replicaof", job.servers[0], port)
    server.wait(lambda: "master_link_status:up" in _ask(server, "info", "replication"), _log())
    _wait_for_log(server)


def _greet(server: Server, job: Job, port: str) -> None:
    """Raise StepError unless this server and the first primary accept each other. A standby would try for ever."""
    access, options = _access(server, job.node), {"tls-cert-file": "--cert", "tls-key-file": "--key"}
    options |= {"tls-ca-cert-file": "--cacert", "tls-ca-cert-dir": "--cacertdir"}
    access.write(listening.CLUSTER)
    files = (word for name, path in access.tls_files.items() for word in (options[name], path))
    words = ("--tls", *files, "-h", job.servers[0], "-p", port, "ping")
    try:
        run(f"{_product()}-cli", *words, variables={"REDISCLI_AUTH": job.password})
    except StepError as error:
        raise StepError(f"it gets no connection with TLS to {job.servers[0]} ({error})") from None


def finish(job: Job) -> None:
    if presence.exists(_ours()):
        _server().stop()


def _configure(server: Server, job: Job, password: str) -> None:
    folder = shlex.quote(str(server.folder))
    access, port = _access(server, job.node), redis_access.replication_port(settings(_theirs()))
    if has_expired(server.user):
        run(*_renewal(server.user))
    # The steps ask the server on loopback. The meter adds the service's address before the cluster starts it.
    access.write(job.listen if job.listen == "*" else f"{listening.CLUSTER},127.0.0.1,{job.listen}")
    _ours().parent.mkdir(exist_ok=True)
    server.write(
        _ours(),
        _SETTINGS.format(private=_private(access, port), theirs=_theirs(), folder=folder, password=password, port=port),
    )


def _private(access: redis_access.Access, port: str) -> str:
    return _PRIVATE.format(access=shlex.quote(str(access.file)), port=port)


def _start(server: Server, config: Path, *options: str) -> None:
    server.own(server.folder, 0o750)
    server.own(Path("/run", _product()))
    server.start(server.programs[0], str(config), "--daemonize", "no", *options)
    server.wait(lambda: "loading:0" in _ask(server, "info", "persistence").split(), _log())


def _wait_for_log(server: Server) -> None:
    def state() -> set[str]:
        return set(_ask(server, "info", "persistence").split())

    done = {"aof_enabled:1", "aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0"}
    failed = "aof_last_bgrewrite_status:err"
    server.wait(lambda: done <= (now := state()) or failed in now, _log())
    if failed in state():
        raise StepError(f"Redis cannot write its log of changes to {server.folder}; {_log()} says why")


def _log() -> str:
    return settings(_theirs()).get("logfile") or "its log"
