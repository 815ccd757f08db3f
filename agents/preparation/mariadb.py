"""Prepares MariaDB for `ocf:vigil:MariaDB`. That agent makes the accounts and the copies itself."""

from __future__ import annotations

from pathlib import Path

from agents.mariadb.folder import is_used
from agents.mariadb.options import Options
from agents.preparation.job import Found, Job
from agents.preparation.machine import Server, earlier_cluster, run


def _server(options: Options) -> Server:
    return Server(("mariadbd", "mysqld"), "mysql", options.datadir, options.values.get("port", "3306"), ("mariadb",))


def inspect(job: Job) -> Found:
    server = _server(options := Options())
    problems = [*options.problems(server.folder), *server.problems(), *earlier_cluster(Path(f"{server.folder}.vigil"))]
    # A member of an earlier version lacks the agent, and so differs.
    shared = {"version": f"{options.version} with ocf:vigil:MariaDB", "folder": str(server.folder), "port": server.port}
    return Found(problems, shared, is_used(server.folder), bool(server.processes()))


def offer(job: Job) -> str:
    server = _server(options := Options())
    server.stop()
    if not (server.folder / "mysql").is_dir():  # RHEL and SUSE create the database at the first start of the service.
        server.own(server.folder)
        program = options.program("mariadb-install-db")
        run(program, f"--datadir={server.folder}", f"--user={server.user}", "--skip-test-db", "--skip-log-bin")
    return job.password


def copy(job: Job) -> None:
    server = _server(Options())
    server.stop()
    server.set_aside()


def finish(job: Job) -> None:
    """Do nothing, because no step starts a server."""
