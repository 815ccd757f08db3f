"""Power cuts during writes, on disks that forget, leave no damaged database, and each application starts unaided.

The five units of one service count in a database each (`counting_databases`). Gitea has SQLite, queues and a search
index. Two of three cuts hit the primary. The third hits the spare, whose databases are then checked before the primary
can repair them. `VIGIL_POWER_CUTS` has the number of cuts.
"""

import json
import os
import random
import re
import shutil
from functools import partial
from pathlib import Path

import counting_databases
import pytest
from applications import nodes
from applications.driver import Driver
from applications.table import APPLICATIONS
from data_faults.clients import enter_network
from harness import wait_for

CUTS = int(os.environ.get("VIGIL_POWER_CUTS", "30"))
KINDS = ("wal", "journal", "lmdb", "leveldb", "mnesia")
RATE = 20
pytestmark = [
    pytest.mark.integration,
    pytest.mark.extended,
    pytest.mark.timeout(900 + 200 * CUTS),
    pytest.mark.needs(*nodes.NEEDS, "micromamba", "git", "nft", "escript"),
    pytest.mark.needs(counting_databases.LMDB, counting_databases.LEVELDB),
]
UNIT = """
[Service]
User=www-data
StateDirectory={kind}
Environment=HOME=/tmp
ExecStartPre=/bin/echo started
ExecStart={program} write {kind} /var/lib/{kind} {rate}
StandardOutput=append:{shared}/{kind}.commits
"""


class Counters:
    def __init__(self, hosts):
        self._hosts, self._shared = hosts, Path(hosts.lab.shared)
        for name in ("counting_databases.py", "counting_mnesia.escript"):
            self._put(f"/srv/{name}", Path(counting_databases.__file__).with_name(name).read_text())

    def protect(self):
        for kind in KINDS:
            unit = UNIT.format(kind=kind, program=self._program(kind), rate=RATE, shared=self._shared)
            self._put(f"/etc/systemd/system/{kind}.service", unit)
            (self._shared / f"{kind}.commits").touch()
        self._hosts.sh("n1", f"systemctl start {' '.join(KINDS)}")
        wait_for(lambda: all(self.runs(kind)[-1:] > [[]] for kind in KINDS), "the first commits", 120)
        folders = " ".join(f"--folder /var/lib/{kind}" for kind in KINDS)
        self._hosts.sh("n1", f"crm --force protect {' '.join(KINDS)} {folders} --accept store-in-mirror")

    def runs(self, kind):
        """Return the acknowledged commits after each start. An application checks its database before it writes."""
        texts = (self._shared / f"{kind}.commits").read_text().split("started\n")[1:]
        assert not any(re.search("[a-z]{3}", each) for each in texts), f"{kind} has failed: {texts[-1][-2000:]}"
        return [[int(line.split()[0]) for line in text.split("\n")[:-1]] for text in texts]

    def lost_by_failover(self, kind, starts):
        wait_for(lambda: len(self.runs(kind)) > starts and self.runs(kind)[-1], f"the start of {kind}", 240)
        *_, before, after = runs = self.runs(kind)
        assert len(runs) == starts + 1, f"{kind} has needed more than one start"
        assert before[0] <= after[0] <= before[-1] + 2, f"{kind} has no state that its last primary had"
        return max(0, before[-1] - after[0] + 1)

    def check_copy(self, node, kind):
        line = f"rm -rf /run/copy; cp -a /var/lib/{kind} /run/copy; {self._program(kind)} check {kind} /run/copy"
        assert 0 < int(self._hosts.sh(node, line)) <= self.runs(kind)[-1][-1] + 1

    def _put(self, path, text):
        (self._shared / "draft").write_text(text)
        self._hosts.everywhere(f"install -m 644 {self._shared}/draft {path}; sync -f {path}; systemctl daemon-reload")

    def _program(self, kind):
        if kind == "mnesia":
            return f"{shutil.which('escript')} /srv/counting_mnesia.escript"
        return "/usr/bin/python3 /srv/counting_databases.py"


def await_moments(hosts, active):
    def are_whole():
        spares = json.loads(hosts.sh(active, "crm status --json", None))["standbys"]
        following = [each for each in spares if (each["primary"], each["progress"]) == (active, "follows")]
        cib = hosts.sh(active, "cibadmin -Q")
        return len(following) == 2 and "store=open" not in cib

    wait_for(are_whole, "a moment of each database", 300)


def cut_the_spare(hosts, counters, active, spare):
    hosts.ask("crash", node=spare)
    hosts.sh(
        active, "nft 'table ip cut { chain in { type filter hook input priority 0; tcp dport 5470-5479 drop; }; }'"
    )
    wait_for(lambda: f"OFFLINE: [ {spare} ]" in hosts.sh(active, "crm status", None), "the fencing", 120)
    hosts.boot(spare)
    unfinished = "find /var/lib/vigil/folders /var/lib/.vigil-folders /var/.vigil-folders -maxdepth 2 -name moment"
    wait_for(lambda: not hosts.sh(spare, f"{unfinished} 2> /dev/null", None), "the end of the last moments", 120)
    for kind in KINDS:
        counters.check_copy(spare, kind)
    hosts.sh(active, "nft delete table ip cut")


def test_no_power_cut_damages_a_database(capsys):
    gitea, chance = APPLICATIONS["gitea"], random.Random(135)
    with nodes.installed([gitea]) as hosts:
        counters, (active, spare) = Counters(hosts), hosts.lab.nodes
        counters.protect()
        driver = Driver(hosts, [gitea], partial(enter_network, hosts.lab), others=1)
        driver.protect()
        for number in range(1, CUTS + 1):
            await_moments(hosts, active)
            if number % 3:
                starts = {kind: len(counters.runs(kind)) for kind in KINDS}
                driver.cut_power(chance.uniform(0, 3))
                active, spare = spare, active
                lost = {kind: counters.lost_by_failover(kind, starts[kind]) for kind in KINDS}
                said = f"lost commits: {lost}; {'; '.join(each for each in driver.report if ' lost' in each)}"
                driver.report.clear()
            else:
                cut_the_spare(hosts, counters, active, spare)
                said = "the spare is whole"
            with capsys.disabled():
                print(f"\ncut {number} (load {os.getloadavg()[0]:.1f}): {said}", flush=True)  # noqa: T201
