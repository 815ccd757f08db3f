"""Prepares Debian's PostgreSQL for `ocf:vigil:PostgreSQL`. That agent makes the accounts and the copies itself."""

from __future__ import annotations

import json
import os
import zlib
from dataclasses import replace
from pathlib import Path
from typing import Any

from agents.postgresql.agent import OLDEST_VERSION
from agents.postgresql.control import LIMITS
from agents.postgresql.folder import Folder, relink
from agents.postgresql.parameters import Parameters
from agents.preparation import network
from agents.preparation.job import Found, Job, Obstacle
from agents.preparation.machine import Server, has_systemd, need, run
from agents.replicated.account import Account
from agents.sdk import AgentFailure


def _instance(job: Job) -> dict[str, Any]:
    """Return what Debian's tools know of the database."""
    every: list[dict[str, Any]] = json.loads(run("pg_lsclusters", "--json"))
    found = [each for each in every if not job.folder or Path(job.folder) == Path(each["pgdata"])]
    if not every:
        raise Obstacle("it has no database; on Debian:  pg_createcluster VERSION main")
    if len(found) != 1:
        raise Obstacle(f"expected folder= with one of its databases: {', '.join(each['pgdata'] for each in every)}")
    return found[0]


def _server(instance: dict[str, Any]) -> Server:
    return Server(("postgres",), "postgres", Path(instance["pgdata"]), str(instance["port"]), ())


def inspect(job: Job) -> Found:
    need({"pg_lsclusters": "postgresql"})
    instance = _instance(job)
    server, version, own = _server(instance), str(instance["version"]), instance["config"]
    os.environ["OCF_RESKEY_pgdata"] = str(server.folder)  # noqa: SIM112 - the agent's name for it
    given, problems = Parameters(), list(server.problems())
    if float(version) < OLDEST_VERSION:
        problems.append(f"it has PostgreSQL {version}; expected {OLDEST_VERSION} or newer")
    if own.get("wal_level") == "minimal":
        problems.append("its wal_level is minimal; expected replica or logical")
    if given.notes_dir.exists():
        problems.append(
            "a cluster has run this database before, and its agent knows the newest copy. Load that configuration "
            f"again, or remove {given.notes_dir} on all nodes"
        )
    try:
        folder = Folder(given, Account(server.user))
        used = bool(folder.database()) and not folder.is_unused()
    except AgentFailure as failure:
        raise Obstacle(str(failure)) from None
    # Debian keeps the configuration outside the data, so no copy brings it along.
    config = Path(instance["configdir"])
    hba = Path(own.get("hba_file", config / "pg_hba.conf"))
    shared = {"version": version, "folder": str(server.folder), "port": server.port, str(hba): _rules(hba)}
    shared |= {name: str(own.get(name, "the default")) for name in LIMITS}
    shared |= {"config": str(config / "postgresql.conf"), "network": network.network_of(job.ip)}
    return Found(problems, shared, used, bool(server.processes()))


def _rules(hba: Path) -> str:
    lines = hba.read_text(encoding="utf-8-sig", errors="replace").splitlines()
    rules = [words for line in lines if (words := line.partition("#")[0].split())]
    return f"{len(rules)} rules (checksum {zlib.crc32(repr(rules).encode()):08x})"


def offer(job: Job) -> str:
    instance = _instance(job)
    if not Path(instance["pgdata"], "PG_VERSION").exists():
        raise Obstacle(f"{instance['pgdata']} has no database; choose another primary")
    _take_over(instance)
    return job.password


def copy(job: Job) -> None:
    instance = _instance(job)
    _take_over(instance)
    server = _server(instance)
    link = server.folder / "pg_wal"
    wal = link.resolve() if link.is_symlink() else None
    aside = server.set_aside()
    if wal is not None and aside is not None:
        # The link stays, and tells the agent where the WAL of the new copy belongs.
        if wal_aside := replace(server, folder=wal).set_aside():
            relink({server.folder: aside, wal: wal_aside})
        link.symlink_to(wal)


def finish(job: Job) -> None:
    """Do nothing, because no step starts a server."""


def _take_over(instance: dict[str, Any]) -> None:
    """Stop the database, and keep it from starting at boot. Other databases of the machine go on."""
    Path(instance["configdir"], "start.conf").write_text("# The cluster starts this database.\nmanual\n")
    if has_systemd():
        run("systemctl", "daemon-reload")
        run("systemctl", "disable", "--now", f"postgresql@{instance['version']}-{instance['cluster']}")
    if _server(instance).processes():
        run("pg_ctlcluster", "--skip-systemctl-redirect", instance["version"], instance["cluster"], "stop")
