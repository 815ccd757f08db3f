"""Measures how long PostgreSQL acknowledges no write after a crash and at a planned switch, with Vigil and Patroni.

Usage: make database-gaps [OPTIONS="--rounds 10 --steps --load 16 --release"]

Both have two nodes in a lab, synchronous replication, and the same clients. Patroni has one etcd on a third node. It
has no service address, so the gap ends when any node acknowledges a write. Vigil's gap at its address is printed, too.
After the gaps, pgbench runs on the primary. The systems take turns, so that other load hits both. At the end Vigil
takes Patroni's database over, with the commands of docs/recipes/patroni.md.
Needs root, and Debian's postgresql and etcd-server. Exit code 1: a write is lost, or a ratio is beyond its limit.
"""

import argparse
import itertools
import json
import os
import random
import re
import signal
import statistics
import sys
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, suppress
from datetime import datetime
from functools import partial
from pathlib import Path

import earlier
import recording
from conftest import LabCluster, make_labs
from data_faults import stores
from data_faults.clients import ADDRESS, Clients
from data_faults.services import POSTGRESQL_TABLE, SERVICES, postgresql, sh
from data_faults.site import POWER, Site, built
from data_faults.trial import Recovery

from crm.shell.lab import cpu_load
from crm.shell.lab.layout import TieBreaker, Timers

EVENTS = ("crash", "switch")
LIMITS = {"crash": 0.09, "switch": 0.35, "crash, at the address": 0.15, "switch, at the address": 0.6}
LIMITS_UNDER_LOAD = LIMITS | {"crash": 0.1, "switch": 0.4}
TAKEOVER = Path(__file__).resolve().parents[1] / "docs/recipes/patroni.md"
LEAST_THROUGHPUT = 0.97
AS_OWNER = "cd /; runuser -u postgres --"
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


class Earlier(Vigil):
    """The release of `--release`. The output has the name of the class."""


class Patroni:
    def __init__(self, lab: LabCluster, clients: Clients, program: Path, timers: Mapping[str, int]) -> None:
        self.lab, self.clients, self._program = lab, clients, program
        self._timers = timers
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

    def hand_over(self) -> float:
        """Let Vigil take the database over, and then survive a power cut. Return the gap of the takeover."""
        lab, room, leader = self.lab, self.lab.lab, self.settle()
        standby = lab.other(leader)
        text, pause, stop, load, tidy = re.findall(r"(?ms)^```\w+\n(.*?)^```", TAKEOVER.read_text())
        for node in room.nodes:
            lab.ask("start-vigild", node=node)
        lab.wait_formed()
        lab.configure(POWER.format(address=room.power_address, port=room.power_port(), nodes=" ".join(room.nodes)))
        text = text.replace("=n1", f"={leader}") + "location no-copy db-copies resource-discovery=never -inf: n3"
        began = time.time()
        sh(lab, leader, f"echo '{text}' > /srv/db.crm; {self._program.parent}/{pause}")
        for node in SERVERS:
            sh(lab, node, "pid=$(cat /srv/patroni/pid); kill $pid; tail --pid $pid -f /dev/null")
        for node in (leader, standby):
            sh(lab, node, f"cd /; {stop}")
        sh(lab, leader, f"cd /srv; {load}")
        check = f"curl -sf --noproxy {standby} {standby}:8008/sync || true"
        lab.wait(lambda: bool(sh(lab, "n3", check)), "the standby is not entitled")
        await_service(self, leader)
        gap_s = recording.longest_gap_s(self.clients.writes, began, time.time())
        for node in SERVERS:
            sh(lab, node, f"cd /; {tidy}")
            if re.search("vigil: (copy|rewind) from", sh(lab, node, "cat /var/log/postgresql/vigil-db.log")):
                raise SystemExit(f"the takeover has replaced the data of {node}")
        lab.wait_idle(leader)
        lab.ask("crash", node=leader)
        await_service(self, standby)
        check_writes(self.clients, standby)
        return gap_s

    def _start(self, node: str) -> None:
        self.lab.ask("stop-vigild", node=node)
        script = f"""cd /; install -d -o postgres /srv/patroni /run/postgresql
            echo '{json.dumps(self._settings(node))}' > /srv/patroni.yml
            setsid runuser -u postgres -- sh -c 'echo $$ > /srv/patroni/pid; exec {self._program} /srv/patroni.yml' \
                >> {self.lab.lab.log(node)} 2>&1 &"""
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
            "bootstrap": {"dcs": {**self._timers, "synchronous_mode": True, "postgresql": {"use_pg_rewind": True}}},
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
def vigil(timers: Timers = VIGIL_TIMERS, kind: type[Vigil] = Vigil, python: str = sys.executable) -> Iterator[Vigil]:
    without_archive = SERVICES["postgresql"]._replace(set_up=partial(postgresql, settings=""))
    with built(without_archive, timers=timers, interval_s=INTERVAL_S, forgets=False, python=python) as site:
        yield kind(site)


@contextmanager
def patroni(program: Path, timers: Mapping[str, int] = PATRONI_TIMERS) -> Iterator[Patroni]:
    with make_labs() as make:
        lab = make(nodes=3, tie_breaker=TieBreaker.NONE)
        with closing(Clients(lab.lab, stores.Postgresql, INTERVAL_S)) as clients:
            print(sh(lab, "n1", f"{program} --version").strip())
            yield Patroni(lab, clients, program, timers)


@contextmanager
def resting(systems: Iterable[Vigil | Patroni], but: Vigil | Patroni | None = None) -> Iterator[None]:
    """Let the clients rest. They would take the processor from the system that is measured."""
    with ExitStack() as stack:
        for each in systems:
            if each is not but:
                stack.enter_context(each.clients.resting())
        yield


def await_service(system: Vigil | Patroni, *clients: str) -> None:
    since = time.time()
    system.lab.wait(lambda: set(clients) <= system.clients.served(since).keys(), f"{clients[0]} does not serve")


def check_writes(clients: Clients, primary: str) -> None:
    writes = recording.acknowledged(clients.writes)
    with clients.connection(primary) as database:
        if lost := recording.lost(writes, database.stored()):
            raise SystemExit(f"{len(lost)} acknowledged writes are lost, first {lost[0]}")


def one(system: Vigil | Patroni, event: str, gaps: Gaps, steps: bool) -> None:
    lab, clients = system.lab, system.clients
    old = system.settle()
    new = lab.other(old)
    address = {ADDRESS} if isinstance(system, Vigil) else set()
    await_service(system, old, *address)
    time.sleep(random.uniform(0, PATRONI_TIMERS["loop_wait"]))  # The event may come at any point of a cycle.
    began = time.time()
    if event == "crash":
        lab.ask("crash", node=old)
    else:
        system.switch(old, new)
    await_service(system, new, *address)
    time.sleep(SERVES_S)
    writes, ended = recording.acknowledged(clients.writes), time.time()
    for name, wanted in ((event, set(SERVERS)), (f"{event}, at the address", address)):
        if wanted:
            gaps[name].append(recording.longest_gap_s((each for each in writes if each.by in wanted), began, ended))
            print(f"  {type(system).__name__}, {name}: {gaps[name][-1]:.2f} s", flush=True)
    check_writes(clients, new)
    if steps:
        print_steps(lab, [each for each in writes if each.ended > began - SERVES_S], old, began)
    if event == "crash":
        system.bring_back(old, began)
    system.settle()


def prepare_pgbench(system: Vigil | Patroni) -> str:
    """Create the tables, and return the primary."""
    primary = system.settle()
    # The others replicate in clear text. The checkout's agent keeps its TLS, so a comparison shows the price of that.
    plain = ("ALTER SYSTEM SET ssl = off", "SELECT pg_reload_conf(), pg_sleep(1)")
    again = "SELECT pg_terminate_backend(pid), pg_sleep(5) FROM pg_stat_replication"
    sh(system.lab, primary, f"{AS_OWNER} psql " + " ".join(f"-c '{each}'" for each in (*plain, again)))
    sh(system.lab, system.settle(), f"{AS_OWNER} pgbench -qi -s 4")
    return system.settle()


def throughputs(systems: list[Vigil | Patroni], runs: int, seconds: int) -> list[float]:
    """Return the median of pgbench's transactions per second for each system."""
    rates: dict[Vigil | Patroni, list[float]] = {system: [] for system in systems}
    primaries = {system: prepare_pgbench(system) for system in systems}
    script = f"{AS_OWNER} pgbench -c 4 -T {seconds}; {AS_OWNER} psql -tAc 'SELECT sync_state FROM pg_stat_replication'"
    for run in range(runs):
        for system in reversed(systems) if run % 2 else systems:
            with resting(systems):
                said = sh(system.lab, primaries[system], script)
            if said.split()[-1] != "sync":
                raise SystemExit(f"{type(system).__name__} has run pgbench without a synchronous standby")
            rates[system].append(float(re.findall(r"tps = ([\d.]+)", said)[0]))
    return [summary(system, "transactions per second", values) for system, values in rates.items()]


def summary(system: Vigil | Patroni, name: str, values: list[float]) -> float:
    """Print and return the median."""
    median = statistics.median(values)
    print(f"{type(system).__name__}, median of {name}: {median:.2f} ({min(values):.2f} to {max(values):.2f})")
    return median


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
    parser.add_argument("--pgbench", type=int, default=5, metavar="SECONDS", help="the time of each run")
    parser.add_argument("--steps", action="store_true", help="show where the time goes")
    cpu_load.add_option(parser)
    earlier.add_option(parser)
    options = parser.parse_args()
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the lab is taken down
    print(f"Vigil: {VIGIL_TIMERS}, fencing-action=off\nPatroni: {PATRONI_TIMERS}", flush=True)
    with ExitStack() as labs:
        peer = labs.enter_context(patroni(options.patroni.absolute())) if options.patroni else None
        systems: list[Vigil | Patroni] = [labs.enter_context(vigil()), *filter(None, [peer])]
        if options.release:
            python = labs.enter_context(earlier.pythons(options.release))[earlier.EARLIER]
            systems.append(labs.enter_context(vigil(kind=Earlier, python=python)))
        gaps: dict[Vigil | Patroni, Gaps] = {system: defaultdict(list) for system in systems}
        with cpu_load.loops(options.load):
            for event, system in itertools.product(EVENTS * options.rounds, systems):
                with resting(systems, but=system):
                    one(system, event, gaps[system], options.steps)
        medians = [{name: summary(each, name, values) for name, values in gaps[each].items()} for each in systems]
        rates = throughputs(systems, 2 * options.rounds, options.pgbench)
        if peer:
            with resting(systems, but=peer):
                print(f"takeover from Patroni: no new copy, and a gap of {peer.hand_over():.1f} s")
    print(f"no write is lost; load {os.getloadavg()[0]:.1f}")
    missed = bool(options.release) and earlier.compare(gaps[systems[0]], gaps[systems[-1]], options.release)
    if options.release:
        share, least = rates[0] / rates[-1], 2 - earlier.MAX_RATIO
        missed |= share < least
        print(f"pgbench: {share:.2f} of the transactions of {options.release} (limit {least:.1f})")
    if not peer:
        return int(missed)
    limits = LIMITS_UNDER_LOAD if options.load else LIMITS
    missed |= rates[0] < LEAST_THROUGHPUT * rates[1]
    for name, ours in medians[0].items():
        ratio = ours / medians[1][name.partition(",")[0]]
        missed |= ratio > limits[name]
        print(f"{name}: {ratio:.3f} of Patroni's gap (limit {limits[name]})")
    print(f"pgbench: {rates[0] / rates[1]:.2f} of Patroni's transactions (limit {LEAST_THROUGHPUT})")
    return int(missed)


if __name__ == "__main__":
    sys.exit(main())
