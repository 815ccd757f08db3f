"""Prepares PostgreSQL for `ocf:vigil:PostgreSQL`. That agent makes the accounts and the copies itself."""

import json
import os
import re
import shutil
import zlib
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from agents.checks.check import Result, stamps
from agents.checks.problem import HostProblem, Unmet, missing
from agents.checks.settings import Settings
from agents.common.linux import presence
from agents.databases.postgresql import config_test, layouts
from agents.databases.postgresql.agent import OLDEST_VERSION
from agents.databases.postgresql.control_file import LIMITS
from agents.databases.postgresql.data_folder import SKIPPED, DataFolder, relink
from agents.databases.postgresql.parameters import Parameters
from agents.databases.postgresql.settings import is_ours
from agents.databases.setup import network
from agents.databases.setup.job import Doors, Found, Job, Room
from agents.databases.setup.server import ENABLED_UNITS, Server, earlier_cluster, started_at_boot
from agents.keeper import set_aside
from agents.keeper.account import Account
from agents.keeper.files import read
from agents.runner.host import StepError, has_systemd, need, run
from agents.sdk import AgentFailure

_LIBRARIES: Final = "shared_preload_libraries"


def _instance(job: Job) -> dict[str, Any]:
    """Return what Debian's tools know of the database. Other systems have no `configdir`."""
    if shutil.which("pg_lsclusters") is None:
        return _of_rpm(job)
    every: list[dict[str, Any]] = json.loads(run("pg_lsclusters", "--json"))
    found = [each for each in every if not job.folder or Path(job.folder) == Path(each["pgdata"])]
    if not every:
        raise StepError("it has no database; on Debian:  pg_createcluster VERSION main")
    if len(found) != 1:
        raise StepError(f"expected folder= with one of its databases: {', '.join(each['pgdata'] for each in every)}")
    return found[0]


def _of_rpm(job: Job) -> dict[str, Any]:
    folder, *others = [Path(job.folder)] if job.folder else layouts.data_folders()
    if others:
        raise StepError(f"expected folder= with one of its databases: {', '.join(map(str, (folder, *others)))}")
    program = layouts.programs_for(folder) / "postgres"
    need({str(program): "postgresql" if shutil.which("apt-get") else "postgresql-server"})
    need({str(program.with_name("pg_rewind")): "postgresql-contrib"})  # as on SUSE
    names = ("port", "wal_level") if presence.exists(folder / "PG_VERSION") else ()
    own = {name: run(program, "-C", name, "-D", folder) for name in names}
    version = run(program, "--version").split()[2].partition(".")[0]
    return {"pgdata": folder, "version": version, "port": own.get("port", "5432"), "config": own}


def _server(instance: dict[str, Any]) -> Server:
    return Server(("postgres",), "postgres", Path(instance["pgdata"]), str(instance["port"]), ())


def inspect(job: Job) -> Found:
    instance = _instance(job)
    server, version, own = _server(instance), str(instance["version"]), instance["config"]
    os.environ["OCF_RESKEY_pgdata"] = str(server.folder)  # noqa: SIM112 - the agent's name for it
    given, problems = Parameters(), list(server.problems())
    if float(version) < OLDEST_VERSION:
        problems.append(f"it has PostgreSQL {version}; expected {OLDEST_VERSION} or newer")
    if own.get("wal_level") == "minimal":
        problems.append("its wal_level is minimal; expected replica or logical")
    problems += earlier_cluster(given.notes_dir)
    try:
        folder = DataFolder(given, Account(server.user))
        used = bool(folder.database()) and not folder.is_unused()
    except AgentFailure as failure:
        raise StepError(str(failure)) from None
    problems += () if used or job.folder else server.other_databases(_has_data)
    shared = {"version": version, "folder": str(server.folder), "network": network.network_of(job.ip)}
    shared |= {"bindir": str(given.programs_dir)} | ({"port": server.port} if own else {})
    if "configdir" not in instance:
        return Found(problems, shared, used, bool(server.processes()))
    # Debian keeps the configuration outside the data, so no copy brings it along.
    config = Path(instance["configdir"])
    hba = Path(own.get("hba_file", config / "pg_hba.conf"))
    shared |= {name: str(own.get(name, "the default")) for name in LIMITS}
    shared |= {"config": str(config / "postgresql.conf"), str(hba): _rules(hba)}
    return Found(problems, shared, used, bool(server.processes()))


def _has_data(folder: Path) -> bool:
    """Return whether a folder has a database with objects of users. Their numbers begin at 16384."""
    names = (each.name for pattern in ("base/*", "base/*/*") for each in presence.glob(folder, pattern))
    return presence.exists(folder / "PG_VERSION") and any(each.isdecimal() and int(each) >= 16384 for each in names)


def processes(parameters: Mapping[str, str]) -> list[int]:
    return _server({"pgdata": _given(parameters).pgdata, "port": ""}).processes()


def lasting(parameters: Mapping[str, str]) -> Result:
    """Inspect a server that the cluster runs with these parameters. Its keeper looks after version and limits."""
    given = _given(parameters)
    folder, config, account = given.pgdata, given.config_path, Account(given.user)
    programs = [str(given.programs_dir / name) for name in ("postgres", "pg_rewind", "pg_basebackup", "pg_controldata")]
    found = [missing("PostgreSQL", "program", each) for each in programs if not shutil.which(each)]
    shared, watched = {}, [config, config.with_name("conf.d"), config.with_name("start.conf")]
    libraries = ""
    if not found and presence.exists(folder / "global/pg_control"):  # A new copy gets this file last.
        try:
            watched.append(hba := Path(_setting(given, account, "hba_file")))
            shared["pg_hba.conf"] = _rules(hba)
            libraries = _setting(given, account, _LIBRARIES)
            reason = _unloadable(given, account) if libraries else ""
        except AgentFailure as failure:
            reason = _first_complaint(str(failure))
        if reason:
            cause = f"PostgreSQL would not start with its settings: {reason}"
            found.append(HostProblem(Unmet.BAD_SETTING, cause, path=str(config)))
    return Result(
        (*found, *_started_at_boot(folder, config.with_name("start.conf"))),
        shared,
        folders=list(map(str, (folder / "pg_wal", *presence.glob(folder, "pg_tblspc/*")))),
        stamps=stamps(ENABLED_UNITS, *programs, *watched),
        has_tried_start=bool(libraries),
    )


def describe_access(parameters: Mapping[str, str], _: Job) -> Doors:
    given = _given(parameters)
    account, theirs = Account(given.user), ""
    if presence.exists(given.notes_dir):  # Another data folder hides the agent's own line.
        with account.acting():
            theirs = _setting(given, account, "listen_addresses", "-c", f"data_directory={given.notes_dir}")
    return Doors([parameters.get("port", "5432")], theirs)


def _first_complaint(output: str) -> str:
    """Return the first line about a wrong setting. An absent file of `include_if_exists` is only mentioned."""
    lines = output.splitlines()
    line = next((each for each in lines if "skipping missing configuration file" not in each), output)
    return re.split("(?:LOG|FATAL): +", line)[-1]


def _setting(given: Parameters, account: Account, name: str, *options: str) -> str:
    place = ("-D", given.pgdata, "-c", f"config_file={given.config_path}", *options)
    return account.run(given.programs_dir / "postgres", "-C", name, *place).rpartition("\n")[2]


def _unloadable(given: Parameters, account: Account) -> str:
    """Return why the next start cannot load its libraries. A trial that also fails without them proves nothing."""
    small = {"shared_buffers": "16MB", "huge_pages": "off"}  # The real server has the memory.
    with suppress(OSError), account.acting():
        reason = config_test.objection(given, account, small)
        return "" if reason and config_test.objection(given, account, {**small, _LIBRARIES: ""}) else reason
    return ""


@contextmanager
def settings_of(parameters: Mapping[str, str]) -> Iterator[tuple[Settings | None, None]]:
    """Yield the settings, once this node has a copy. `lasting` has the server's test, and compares pg_hba.conf."""
    config = _given(parameters).config_path
    found = Settings(lambda path: Path(path).name in ("pg_hba.conf", "postgresql.auto.conf"))
    yield found.add(map(str, (config, config.with_name("pg_ident.conf")))) if presence.exists(config) else None, None


def _given(parameters: Mapping[str, str]) -> Parameters:
    names = ("pgdata", "config", "bindir", "user")
    os.environ.update({f"OCF_RESKEY_{name}": parameters.get(name, "") for name in names})
    return Parameters()


def _started_at_boot(folder: Path, debian: Path) -> Iterator[HostProblem]:
    if not presence.exists(debian):
        yield from started_at_boot(*_units(folder))
    elif re.search(r"(?m)^\s*auto\b", read(debian)) and any(started_at_boot("postgresql")):
        cause = "systemd starts the database at boot, without the cluster"
        yield HostProblem(Unmet.STARTS_ITSELF, cause, f"write manual into {debian}", path=str(debian))


def _rules(hba: Path) -> str:
    lines = hba.read_text(encoding="utf-8-sig", errors="replace").splitlines()
    rules = [words for line in lines if not is_ours(line) and (words := line.partition("#")[0].split())]
    return f"{len(rules)} rules (checksum {zlib.crc32(repr(rules).encode()):08x})"


def offer(job: Job) -> str:
    instance = _instance(job)
    if not presence.exists(Path(instance["pgdata"], "PG_VERSION")):
        if "configdir" in instance:
            raise StepError(f"{instance['pgdata']} has no database; choose another primary")
        server = _server(instance)  # No RPM creates a database.
        server.own(server.folder, 0o700)
        _as_owner(server, "initdb", "--encoding=UTF8", "--auth-local=peer", "--auth-host=scram-sha-256")
    _take_over(instance)
    return job.password


def copy(job: Job) -> None:
    instance = _instance(job)
    _take_over(instance)
    server = _server(instance)
    link = server.folder / "pg_wal"
    wal = link.resolve() if presence.is_symlink(link) or set_aside.is_mount_point(link) else None
    former = server.set_aside(SKIPPED)
    if wal is not None and former is not None:
        if former_wal := replace(server, folder=wal).set_aside(SKIPPED):
            relink({server.folder.resolve(): former, wal: former_wal})
        if not presence.exists(link):  # The link tells the agent where the WAL of the new copy belongs.
            link.symlink_to(wal)


def room(job: Job) -> Room:
    folder = Path(_instance(job)["pgdata"])
    return Room(set_aside.used_bytes((folder / "base", folder / "global")), set_aside.free_bytes(folder))


def finish(job: Job) -> None:
    """Do nothing, because no step starts a server."""


def _as_owner(server: Server, program: str, *words: str) -> None:
    Account(server.user).run(layouts.programs_for(server.folder) / program, "-D", server.folder, *words)


def _units(folder: Path) -> tuple[str, ...]:
    """Return the units that start these data. Each names them in PGDATA; SUSE's has a file of its own for that."""
    if not has_systemd():
        return ()
    listed = run("systemctl", "list-units", "--all", "--plain", "--no-legend", "postgresql*.service").splitlines()
    units = sorted({"postgresql.service", *(line.split()[0] for line in listed)})
    suse = re.findall(r'(?m)^POSTGRES_DATADIR="?([^"\n]+)', read(layouts.ROOT / "etc/sysconfig/postgresql"))

    def starts_them(unit: str) -> bool:
        named = re.findall(r"PGDATA=(\S+)", run("systemctl", "show", "--value", "--property=Environment", unit))
        return any(Path(each).expanduser().resolve() == folder.resolve() for each in named or suse)

    return tuple(filter(starts_them, units))


def _take_over(instance: dict[str, Any]) -> None:
    """Stop the database, and keep it from starting at boot. Other databases of the machine go on."""
    if "configdir" not in instance:
        server = _server(instance)
        replace(server, units=_units(server.folder)).disable()
        if server.processes():
            _as_owner(server, "pg_ctl", "stop", "--mode=fast", "--timeout=3000")
        return
    Path(instance["configdir"], "start.conf").write_text("# The cluster starts this database.\nmanual\n")
    if has_systemd():
        run("systemctl", "daemon-reload")
        run("systemctl", "disable", "--now", f"postgresql@{instance['version']}-{instance['cluster']}")
    if _server(instance).processes():
        run("pg_ctlcluster", "--skip-systemctl-redirect", instance["version"], instance["cluster"], "stop")
