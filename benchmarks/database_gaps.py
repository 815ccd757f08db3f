"""Measures how long PostgreSQL acknowledges no write after a crash and at a planned switch, with Vigil and Patroni.

Usage: make database-gaps [OPTIONS="--rounds 10 --steps"]

Both have two nodes in a lab, synchronous replication, and the same clients. Patroni has one etcd on a third node. It
has no service address, so the gap ends when any node acknowledges a write. Vigil's gap at its address is printed, too.
After the gaps, pgbench runs on the primary.
Needs root, and Debian's postgresql and etcd-server. Exit code 1: a write is lost, or a ratio is beyond its limit.
"""

from __future__ import annotations

import argparse
import json
import os
import random
import re
import signal
import statistics
import sys
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from datetime import datetime
from functools import partial
from pathlib import Path

import recording
from conftest import LabCluster, make_labs
from data_faults import stores
from data_faults.clients import ADDRESS, Clients
from data_faults.services import POSTGRESQL_TABLE, SERVICES, postgresql, sh
from data_faults.site import Site, built
from data_faults.trial import Recovery

from crm.lab.layout import TieBreaker, Timers

LIMITS = {"crash": 0.15, "switch": 0.6}
LEAST_THROUGHPUT = 0.97
PGBENCH_RUNS = 3
INTERVAL_S = 0.02
SERVES_S = 1.0
"""A measurement goes on for so long after the first acknowledgement, in case that writes stall again."""
VIGIL_TIMERS = Timers()
PATRONI_TIMERS = {"ttl": 20, "loop_wait": 2, "retry_timeout": 3}
"""`ttl` and `retry_timeout` are the least that Patroni's manual allows."""
SERVERS = ("n1", "n2")
Gaps = dict[str, list[float]]


class Vigil:
    def __init__(self, site: Site) -> None:
        self._site, self.lab, self.clients = site, site.lab, site.clients

    def settle(self) -> str:
        """Wait until the standby could take over, and return the primary."""
        primary = Recovery(self._site).primary()
        self.lab.wait_idle(primary)
        return primary

    def switch(self, old: str, new: str) -> None:
        self.lab.crm(old, "resource", "switchover", "db", new)

    def bring_back(self, node: str, crashed_at: float) -> None:
        if node not in self.lab.fenced_since(crashed_at):
            raise SystemExit(f"{node} was replaced without fencing")
        self._site.boot(node)


class Patroni:
    def __init__(self, lab: LabCluster, clients: Clients, program: Path) -> None:
        self.lab, self.clients, self._program = lab, clients, program
        self._etcd = f"{lab.lab.address('n3')}:2379"
        urls = f"--listen-client-urls http://{self._etcd} --advertise-client-urls http://{self._etcd}"
        lab.ask("stop-vigild", node="n3")
        sh(lab, "n3", f"setsid etcd --data-dir /srv/etcd {urls} >> {lab.lab.log('n3')} 2>&1 &")
        for node in SERVERS:
            self._start(node)
        sh(lab, self.settle(), POSTGRESQL_TABLE)

    def settle(self) -> str:
        roles: dict[str, str] = {}

        def ready() -> bool:
            roles.clear()
            with suppress(ValueError):
                members = json.loads(sh(self.lab, "n3", "curl -s --noproxy n1 n1:8008/cluster || true"))["members"]
                roles.update(
                    {each["role"]: each["name"] for each in members if each["state"] in ("running", "streaming")}
                )
            return roles.keys() == {"leader", "sync_standby"}

        self.lab.wait(ready, "Patroni has no synchronous standby")
        return roles["leader"]

    def switch(self, old: str, new: str) -> None:
        wish = json.dumps({"leader": old, "candidate": new})
        sh(self.lab, "n3", f"curl -s --fail-with-body --noproxy {old} -d '{wish}' {old}:8008/switchover")

    def bring_back(self, node: str, crashed_at: float) -> None:
        self.lab.ask("power-on", node=node)
        self.lab.wait(lambda: (self.lab.lab.run_dir(node) / "resolved.json").exists(), f"{node} does not boot")
        self._start(node)

    def _start(self, node: str) -> None:
        self.lab.ask("stop-vigild", node=node)
        script = f"""cd /; install -d -o postgres /srv/patroni /run/postgresql
            echo '{json.dumps(self._settings(node))}' > /srv/patroni.yml
            setsid runuser -u postgres {self._program} /srv/patroni.yml >> {self.lab.lab.log(node)} 2>&1 &"""
        sh(self.lab, node, script)

    def _settings(self, node: str) -> dict[str, object]:
        address = self.lab.lab.address(node)
        accounts = {"superuser": "postgres", "replication": "copy"}
        return {
            "scope": "db",
            "name": node,
            "restapi": {"listen": f"{address}:8008", "connect_address": f"{address}:8008"},
            "etcd3": {"host": self._etcd},
            "watchdog": {"mode": "off"},
            "bootstrap": {"dcs": {**PATRONI_TIMERS, "synchronous_mode": True, "postgresql": {"use_pg_rewind": True}}},
            "postgresql": {
                "listen": "0.0.0.0:5432",
                "connect_address": f"{address}:5432",
                "data_dir": "/srv/patroni/data",
                "bin_dir": str(max(Path("/usr/lib/postgresql").glob("*/bin"))),
                "authentication": {
                    kind: {"username": name, "password": stores.PASSWORD} for kind, name in accounts.items()
                },
                "pg_hba": ["local all all peer", "host all,replication all all scram-sha-256"],
                "parameters": {"wal_log_hints": "on"},
            },
        }


@contextmanager
def vigil() -> Iterator[Vigil]:
    without_archive = SERVICES["postgresql"]._replace(set_up=partial(postgresql, settings=""))
    with built(without_archive, timers=VIGIL_TIMERS, interval_s=INTERVAL_S, flushes=True) as site:
        yield Vigil(site)


@contextmanager
def patroni(program: Path) -> Iterator[Patroni]:
    with make_labs() as make:
        lab = make(nodes=3, tie_breaker=TieBreaker.NONE)
        with closing(Clients(lab.lab, stores.Postgresql, INTERVAL_S)) as clients:
            print(sh(lab, "n1", f"{program} --version").strip())
            yield Patroni(lab, clients, program)


def one(system: Vigil | Patroni, event: str, gaps: Gaps, steps: bool) -> None:
    lab, clients = system.lab, system.clients
    old = system.settle()
    new = lab.other(old)
    address = {ADDRESS} if isinstance(system, Vigil) else set()

    def await_service(node: str) -> None:
        since = time.time()
        lab.wait(lambda: {node, *address} <= clients.served(since).keys(), f"{node} does not serve")

    await_service(old)
    time.sleep(random.uniform(0, PATRONI_TIMERS["loop_wait"]))  # The event may come at any point of a cycle.
    began = time.time()
    if event == "crash":
        lab.ask("crash", node=old)
    else:
        system.switch(old, new)
    await_service(new)
    time.sleep(SERVES_S)
    writes, ended = recording.acknowledged(clients.writes), time.time()
    for name, wanted in ((event, set(SERVERS)), (f"{event}, at the address", address)):
        if wanted:
            gaps[name].append(recording.longest_gap_s((each for each in writes if each.by in wanted), began, ended))
            print(f"  {name}: {gaps[name][-1]:.2f} s", flush=True)
    with clients.connection(new) as database:
        if lost := recording.lost(writes, database.stored()):
            raise SystemExit(f"{len(lost)} acknowledged writes are lost, first {lost[0]}")
    if steps:
        print_steps(lab, [each for each in writes if each.ended > began - SERVES_S], old, began)
    if event == "crash":
        system.bring_back(old, began)


def throughput(system: Vigil | Patroni, seconds: int) -> float:
    """Return the median of pgbench's transactions per second."""
    primary, user = system.settle(), "cd /; runuser -u postgres --"
    # Only Debian's configuration would encrypt the replication.
    plain = ("ALTER SYSTEM SET ssl = off", "SELECT pg_reload_conf(), pg_sleep(1)")
    again = "SELECT pg_terminate_backend(pid), pg_sleep(5) FROM pg_stat_replication"
    sh(system.lab, primary, f"{user} psql " + " ".join(f"-c '{each}'" for each in (*plain, again)))
    sh(system.lab, system.settle(), f"{user} pgbench -qi -s 4")
    runs = (sh(system.lab, system.settle(), f"{user} pgbench -c 4 -T {seconds}") for _ in range(PGBENCH_RUNS))
    return statistics.median(float(re.findall(r"tps = ([\d.]+)", said)[0]) for said in runs)


def print_steps(lab: LabCluster, writes: list[recording.Write], old: str, began: float) -> None:
    """Print the logs of the servers, with the seconds since the last acknowledgement of the old primary."""
    last = max((each.ended for each in writes if each.by == old), default=began)
    steps = [(min(each.ended for each in writes if each.by == lab.other(old)), "first acknowledgement")]
    for node in SERVERS:
        for line in lab.lab.log(node).read_text(errors="replace").splitlines():
            with suppress(ValueError):
                steps.append((datetime.fromisoformat(line[:23]).timestamp(), f"{node}{line[23:]}"))
    print("\n".join(f"    {at - last:7.3f} {text}" for at, text in sorted(steps) if at > began))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--patroni", type=Path, help="Patroni's program; without it, only Vigil is measured")
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--pgbench", type=int, default=20, metavar="SECONDS", help="the time of each run")
    parser.add_argument("--steps", action="store_true", help="show where the time goes")
    options = parser.parse_args()
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the lab is taken down
    systems = {f"Vigil, {VIGIL_TIMERS}, fencing-action=off": vigil()}
    if options.patroni:
        systems[f"Patroni, {PATRONI_TIMERS}"] = patroni(options.patroni.absolute())
    medians, rates = [], []
    for title, made in systems.items():
        print(title, flush=True)
        gaps: Gaps = defaultdict(list)
        with made as system:
            for event in [*LIMITS] * options.rounds:
                one(system, event, gaps, options.steps)
            rates.append(throughput(system, options.pgbench))
        print(f"pgbench: {rates[-1]:.0f} transactions per second")
        medians.append({name: statistics.median(values) for name, values in gaps.items()})
        for name, values in gaps.items():
            print(f"median of {name}: {medians[-1][name]:.2f} s ({min(values):.2f} to {max(values):.2f})")
        print(f"no write is lost; load {os.getloadavg()[0]:.1f}\n")
    missed = False
    for name, ours in medians[0].items() if options.patroni else ():
        event = name.partition(",")[0]
        ratio = ours / medians[1][event]
        missed |= ratio > LIMITS[event]
        print(f"{name}: {ratio:.2f} of Patroni's gap (limit {LIMITS[event]})")
    if options.patroni:
        missed |= rates[0] < LEAST_THROUGHPUT * rates[1]
        print(f"pgbench: {rates[0] / rates[1]:.2f} of Patroni's transactions (limit {LEAST_THROUGHPUT})")
    return int(missed)


if __name__ == "__main__":
    sys.exit(main())
