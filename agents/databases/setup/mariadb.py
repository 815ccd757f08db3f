"""Prepares MariaDB for `ocf:vigil:MariaDB`. That agent makes the accounts and the copies itself."""

import hashlib
import os
import re
import shutil
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path

from agents.checks.check import Result, stamps
from agents.checks.config_test import Test
from agents.checks.problem import HostProblem, Unmet
from agents.checks.settings import Settings
from agents.common.foreign_text import command_line
from agents.common.linux import presence
from agents.common.process import programs
from agents.databases import listening
from agents.databases.mariadb import tls
from agents.databases.mariadb.copying import size_of_copy
from agents.databases.mariadb.data_folder import is_used
from agents.databases.mariadb.options import INCLUDED_FOLDERS, PACKAGES, SEVERAL_ADDRESSES, Options
from agents.databases.mariadb.parameters import DEFAULT_FOLDER
from agents.databases.mariadb.server import is_server
from agents.databases.setup import network
from agents.databases.setup.job import NO_NAME, ONE_ADDRESS, ONLY_EVERYWHERE, UNNAMED, Doors, Found, Job, Room
from agents.databases.setup.server import ENABLED_UNITS, Server, earlier_cluster, started_at_boot
from agents.keeper import set_aside
from agents.keeper.account import Account
from agents.runner.host import StepError, run
from agents.sdk import AgentFailure


def _server(options: Options, folder: object = "") -> Server:
    place = Path(str(folder) or options.datadir)
    return Server(("mariadbd", "mysqld"), "mysql", place, options.values.get("port", "3306"), ("mariadb",), is_server)


def inspect(job: Job) -> Found:
    if job.folder and not Path(job.folder).is_absolute():
        raise StepError(f"folder is {job.folder!r}; expected an absolute path such as /var/lib/mysql")
    server = _server(options := Options(), job.folder)
    problems = [*options.problems(server.folder), *server.problems(), *earlier_cluster(Path(f"{server.folder}.vigil"))]
    problems += () if is_used(server.folder) or job.folder else server.other_databases(_has_data)
    if job.folder and is_used(server.folder) and not _has_data(server.folder):  # A copy would set all that aside.
        problems.append(f"{server.folder} has other files than a database; expected its data folder, or an empty one")
    # The members compare these texts, so the agent's name stays in the version: 0.6.0 reads it.
    shared = {"version": f"{options.version} with ocf:vigil:MariaDB", "folder": str(server.folder), "port": server.port}
    try:
        shared["keys for encrypted tables"] = describe_keys(options, server)
    except OSError as error:
        problems.append(f"{server.user} cannot read its file_key_management_filename: {error}")
    try:
        shared |= {} if _is_named(options, server.folder, job) else {UNNAMED: "yes"}
    except AgentFailure as obstacle:
        problems.append(str(obstacle))
    shared |= {ONE_ADDRESS: "yes"} if options.release < SEVERAL_ADDRESSES else {}
    return Found(problems, shared, is_used(server.folder), bool(server.processes()))


def _is_named(options: Options, folder: Path, job: Job) -> bool:
    """Return whether a name in the site's certificate, if any, leads to this node. Raise AgentFailure."""
    if not options.values.get("ssl_cert"):
        return True
    names, links = tls.describe(options.values, folder).names, network.own_links(job)
    host = tls.choose_host(job.node, links[0] if links else "", names, ())
    if host in links:
        return host in names
    # A node's own name often leads to loopback, but only on that node.
    return host.partition(".")[0] == job.node.partition(".")[0] or network.leads_to(names, links)


def describe_access(parameters: Mapping[str, str], job: Job) -> Doors:
    options, problems = Options(parameters.get("config", ""), parameters.get("bindir", "")), []
    if options.release < SEVERAL_ADDRESSES and listening.follows_cluster(parameters["listen"]):
        problems.append(f"{ONLY_EVERYWHERE} --listen '*'")
    is_settled = parameters.get("certificate_names") or parameters.get("tls")
    if not is_settled and not _is_named(options, _folder(parameters), job):
        problems.append(f"{NO_NAME} the parameter certificate_names: crm help agents/mariadb")
    return Doors([parameters.get("port", "3306")], options.values.get("bind_address", ""), problems)


def _has_data(folder: Path) -> bool:
    return presence.is_dir(folder / "mysql") and any(presence.glob(folder, "mysql/*.frm")) and is_used(folder)


def processes(parameters: Mapping[str, str]) -> list[int]:
    return Server(("mariadbd", "mysqld"), "", _folder(parameters), "", (), is_server).processes()


def _folder(parameters: Mapping[str, str]) -> Path:
    return Path(parameters.get("datadir") or DEFAULT_FOLDER)


def lasting(parameters: Mapping[str, str]) -> Result:
    """Inspect a server that the cluster runs with these parameters."""
    options = Options(parameters.get("config", ""), parameters.get("bindir", ""))
    folder = _folder(parameters)
    server = replace(_server(options, folder), user=parameters.get("user", "mysql"))
    Account(server.user)  # It fails if the user is missing.
    found = [HostProblem(Unmet.BAD_SETTING, text) for text in options.problems(folder)]
    found += started_at_boot(*server.units) if not options.files and folder == options.datadir else ()
    files = [file for each in INCLUDED_FOLDERS for file in (each, *presence.glob(Path(each), "*.cnf"))]
    return Result(
        found,
        {"the version": options.version, "the key for encrypted tables": describe_keys(options, server)},
        folders=[str((folder / options.binary_log).parent)],
        stamps=stamps(ENABLED_UNITS, parameters.get("config"), *files, *map(options.program, PACKAGES)),
    )


@contextmanager
def settings_of(parameters: Mapping[str, str]) -> Iterator[tuple[Settings, Test]]:
    """Yield the option files, and the server's test of them.

    With `--help --verbose` the server reads all options, and ends. It would lock the files of a running server, so it
    gets an empty folder. That lacks the table of plugins, whose options would then be unknown.
    """
    config, user = parameters.get("config", ""), parameters.get("user", "mysql")
    options = Options(config, parameters.get("bindir", ""))
    found = Settings(lambda path: Path(path).name in ("zz-vigil.cnf", "debian.cnf", "debian-start"))
    found.add([config] if config else ["/etc/my.cnf", "/etc/mysql/my.cnf"])
    libraries: set[bytes] = set()
    with suppress(OSError), Account(user).acting():
        table = _folder(parameters) / "mysql/plugin.MAD"
        libraries = set(re.findall(rb"[a-z][a-z0-9_]*\.so", table.read_bytes()))
    plugins = [f"--plugin-load-add={each.decode()}" for each in sorted(libraries)]
    words = [options.program("mariadbd"), *options.files, *plugins, "--help", "--verbose"]
    # A full disk is no fault of the settings. The package's AppArmor profile permits this folder, and not /run.
    in_memory = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None
    with tempfile.TemporaryDirectory(prefix="vigil-test.", dir=in_memory) as folder:
        shutil.chown(folder, user)
        shown = command_line((*words, "--datadir=/tmp")) + " >/dev/null"
        apart = (f"--datadir={folder}", f"--aria-log-dir-path={folder}", "--skip-log-bin", "--skip-log-error")
        yield found, Test([*words, *apart], user, shown=shown)


def describe_keys(options: Options, server: Server) -> str:
    """Describe the keys for encryption at rest. A copy can be read only with those of its source."""
    if not (name := options.values.get("file_key_management_filename")):
        plugins = {each.partition("_key_management")[0] for each in options.values if "_key_management" in each}
        return " and ".join(f"{each}_key_management" for each in sorted(plugins)) or "none"
    file = server.folder / name
    if file.resolve().is_relative_to(server.folder.resolve()):
        raise StepError(f"its file_key_management_filename is in {server.folder}, which a copy replaces; move the file")
    with Account(server.user).acting():
        content = file.read_bytes()
    if options.values.get("file_key_management_filekey"):
        return "an encrypted file_key_management_filename"  # Its salt can differ, although the keys are equal.
    keys = sorted(re.findall(rb"(?m)^\s*(\d+;[0-9a-f]+)", content.lower()))
    return f"a file_key_management_filename with the checksum {hashlib.sha256(b' '.join(keys)).hexdigest()[:8]}"


def room(job: Job) -> Room:
    folder = _server(Options(), job.folder).folder
    return Room(
        size_of_copy(folder) + set_aside.used_bytes(presence.glob(folder, "ib_logfile*")), set_aside.free_bytes(folder)
    )


def offer(job: Job) -> str:
    server = _server(options := Options(), job.folder)
    server.stop()
    if not presence.is_dir(
        server.folder / "mysql"
    ):  # RHEL and SUSE create the database at the first start of the service.
        server.own(server.folder)
        program = options.program("mariadb-install-db")
        run(
            program,
            f"--datadir={server.folder}",
            f"--user={server.user}",
            "--skip-test-db",
            "--skip-log-bin",
            limit_s=programs.WORK_S,
        )
    return job.password


def copy(job: Job) -> None:
    server = _server(Options(), job.folder)
    server.stop()
    server.own(server.folder)
    server.set_aside()


def finish(job: Job) -> None:
    """Do nothing, because no step starts a server."""
