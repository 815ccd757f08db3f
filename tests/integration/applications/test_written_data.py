"""Protects applications of which Vigil knows nothing, with only `--as-proposed` and the remedies that it prints."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest
from applications import clients, nodes
from applications.table import Application
from harness import wait_for
from hosting.hosts import Hosts

pytestmark = [
    pytest.mark.integration,
    pytest.mark.extended,
    pytest.mark.timeout(1200),
    pytest.mark.needs("root", "namespaces", "systemd", "loop devices", "rsync", "sshd", "apt-get", "curl"),
]
_FTP = f"curl -sS --noproxy '*' --user {clients.USER}:{clients.PASSWORD} ftp://127.0.0.1/"
_JOBS = r"""
mkdir -p /opt/tally /srv/sums /var/log/tally/days/2027 /var/cache/tally
cat > /opt/tally/count <<'END'
while sleep 1; do
    (echo 1 >> /var/log/tally/days/2027/01)
    (echo 1 > /etc/tally.tmp && mv /etc/tally.tmp /etc/tally.last)
    (echo 1 >> /var/log/tally/tally.log; echo 1 > /var/cache/tally/page; echo 1 > /var/tmp/tally)
done
END
cd /etc/systemd/system
printf '[Service]\nExecStart=/bin/sh /opt/tally/count\n' > tally.service
printf '[Service]\nType=oneshot\nExecStart=/bin/sh -c "echo 1 > /srv/sums/all"\n' > tally-sum.service
printf '[Timer]\nOnCalendar=*:*:0/5\nAccuracySec=1\n' > tally-sum.timer
systemctl daemon-reload
"""
"""Each write comes from a process that ends at once. Nothing in the units names a place."""


@dataclass(frozen=True)
class Case:
    """`write` stores the record {0}, and `read` prints all records. They run on the active node."""

    unit: str
    packages: str
    write: str
    read: str


CASES = (
    Case("vsftpd", "vsftpd", f"echo data | {_FTP}{{0}} --upload-file -", f"{_FTP} --list-only"),
    Case(
        "freeradius",
        "freeradius freeradius-utils",
        "echo User-Name={0},Acct-Status-Type=Start,Acct-Session-Id={0} | radclient 127.0.0.1 acct testing123",
        "cat /var/log/freeradius/radacct/*/detail-*",
    ),
    Case("cups", "cups-daemon cups-client", "lpadmin -p {0} -v file:///dev/null -E", "lpstat -v"),
)


@pytest.fixture(scope="module")
def hosts() -> Iterator[Hosts]:
    with nodes.installed([Application(each.unit, each.packages, "", {}) for each in CASES], by_the_page=False) as made:
        made.configure("property spare-check-interval=30s")
        yield made


def findings(hosts: Hosts, unit: str) -> list[dict[str, Any]]:
    found = json.loads(hosts.crm("n1", "status", "--json", check=False).stdout)["findings"]
    return [each for each in found if each["subject"].startswith(unit) and each["severity"] != "notice"]


def test_jobs_and_short_processes_are_observed_and_a_drill_tells_what_it_has_left(hosts: Hosts) -> None:
    hosts.everywhere(_JOBS)
    hosts.sh("n1", "systemctl start tally tally-sum.timer; crm --force protect tally tally-sum.timer")

    def places() -> set[str]:
        return {each["item"] for each in findings(hosts, "tally") if each["code"] == "state-left-behind"}

    wait_for(lambda: places() == {"/etc/tally.last", "/srv/sums", "/var/log/tally/days"}, "the places", 120)
    drill = hosts.sh("n1", "crm --force drill tally", 1)
    assert "The data in /var/log/tally/days have not followed tally.service. It has left files there on n2." in drill
    assert "behind on n1" in hosts.sh("n1", "crm --preview node standby n1")

    for each in findings(hosts, "tally"):
        hosts.sh("n1", f"crm cluster accept {each['id']}")
    assert "behind" not in hosts.sh("n1", "crm --force drill tally")
    hosts.sh("n1", "crm --wait resource stop tally")


@pytest.mark.parametrize("case", CASES, ids=lambda each: each.unit)
def test_an_application_has_all_its_data_after_a_move(hosts: Hosts, case: Case) -> None:
    hosts.sh("n1", f"crm --force protect {case.unit} --as-proposed")
    hosts.sh("n1", case.write.format("first"))
    warning = hosts.sh("n1", f"crm --preview resource move {case.unit} n2 2>&1")
    (left,) = (each for each in findings(hosts, case.unit) if each["code"] == "state-left-behind")
    assert f"leaves the data in {left['item']} behind on n1" in warning

    hosts.sh("n1", left["remedy"].splitlines()[0].partition(":  ")[2].replace("crm ", "crm --force ", 1))
    hosts.sh("n1", case.write.format("second"))
    hosts.sh("n1", "logrotate --force /etc/logrotate.conf", None)
    drill = json.loads(hosts.crm("n1", "--force", "drill", case.unit, "--json", check=False).stdout)
    assert not drill["failures"]  # Without an address or a check, its clients are not tested.
    hosts.sh("n1", case.write.format("third"))
    assert "behind" not in hosts.sh("n1", f"crm --wait resource move {case.unit} n2 2>&1")
    wait_for(lambda: all(each in hosts.sh("n2", case.read, None) for each in ("first", "second", "third")), "the data")
    wait_for(lambda: not findings(hosts, case.unit), "a service without findings")
