"""The cron jobs of a packaged application run only on its node, with Debian's cron and dpkg."""

import json
import time
from collections.abc import Iterator

import pytest
from applications import nodes
from applications.table import Application
from harness import wait_for
from hosting.hosts import Hosts

pytestmark = [
    pytest.mark.integration,
    pytest.mark.extended,
    pytest.mark.timeout(1500),
    pytest.mark.needs("root", "namespaces", "systemd", "loop devices", "rsync", "sshd", "apt-get"),
]
_PACKAGE = r"""
set -e; rm -rf /root/deb; mkdir -p /root/deb/DEBIAN /root/deb/etc/cron.d /root/deb/etc/cron.daily; cd /root/deb
mkdir -p lib/systemd/system
printf 'Package: till\nVersion: {0}\nArchitecture: all\nMaintainer: none\nDescription: a test\n' > DEBIAN/control
printf '/etc/cron.d/till\n/etc/cron.daily/till\n' > DEBIAN/conffiles
printf '[Service]\nUser=till\nExecStart=/bin/sleep infinity\n' > lib/systemd/system/till.service
echo '* * * * * till echo table{0} >> /run/lock/jobs' > etc/cron.d/till
printf '#!/bin/sh\necho script{0} >> /run/lock/daily\n' > etc/cron.daily/till; chmod 755 etc/cron.daily/till
dpkg-deb --build . ../till.deb; dpkg -i ../till.deb < /dev/null; systemctl daemon-reload; sync -f /etc
"""
_NODE = r"""
useradd --system till; install -d -o till /opt/sums
echo '* * * * * echo user >> /run/lock/jobs; date > /opt/sums/last' | crontab -u till -
sed -i 's/^[0-9]* [0-9]*\t\* \* \*\(.*cron.daily\)/* * * * *\1/' /etc/crontab; chmod -x /etc/cron.daily/*
echo '* * * * * root sleep 3; echo node >> /run/lock/node' >> /etc/crontab
systemctl add-wants lab.target cron.service; systemctl start cron
"""
"""The daily scripts run each minute. The node's own job ends after the others."""


@pytest.fixture(scope="module")
def hosts() -> Iterator[Hosts]:
    with nodes.installed([Application("cron", "cron", "", {})]) as made:
        made.configure("property spare-check-interval=30s")
        made.everywhere(_NODE + _PACKAGE.format(1))
        made.sh("n1", "systemctl start till")
        yield made


def next_minute(hosts: Hosts) -> dict[str, list[str]]:
    """Return what the jobs of one minute write on each node."""
    wait_for(lambda: 8 < time.time() % 60 < 45, "the middle of a minute", 90)
    hosts.everywhere("rm -f /run/lock/jobs /run/lock/daily /run/lock/node")
    due_s = time.time() // 60 * 60 + 68
    wait_for(lambda: time.time() > due_s, "the next minute", 90)
    wait_for(lambda: all("node" in hosts.sh(each, "ls /run/lock") for each in ("n1", "n2")), "the last job")
    read = "cat /run/lock/jobs /run/lock/daily /run/lock/node 2> /dev/null || true"
    return {node: sorted(hosts.sh(node, read).split()) for node in ("n1", "n2")}


def remedies(hosts: Hosts) -> dict[str, str]:
    found = json.loads(hosts.crm("n1", "status", "--json", check=False).stdout)["findings"]
    return {each["item"]: each["remedy"] for each in found if "till" in each["subject"]}


def test_jobs_follow_their_service_through_an_upgrade_and_a_power_cut_and_return_to_cron(hosts: Hosts) -> None:
    said = hosts.sh("n1", "crm --force protect till 2>&1")
    assert "Cron jobs: /etc/cron.d/till, /etc/cron.daily/till, /var/spool/cron/crontabs/till." in said
    again = hosts.sh("n2", "crm protect till --cron /etc/cron.d/till")
    assert "unchanged" in again and "differs" not in again
    assert next_minute(hosts) == {"n1": ["node", "script1", "table1", "user"], "n2": ["node"]}
    wait_for(lambda: "/opt/sums" in remedies(hosts), "the finding for what a job has written", 120)

    # An editor replaces the system's crontab.
    hosts.everywhere(_PACKAGE.format(2) + "sed -i '$a # edited' /etc/crontab")
    active = ["node", "script2", "table2", "user"]
    assert next_minute(hosts) == {"n1": active, "n2": ["node"]}

    hosts.everywhere("sync -f /etc")
    hosts.ask("crash", node="n1")
    wait_for(lambda: hosts.sh("n2", "systemctl is-active cron-of-till", None).strip() == "active", "the takeover", 180)
    hosts.boot("n1")
    assert next_minute(hosts) == {"n1": ["node"], "n2": active}

    hosts.sh("n1", "(crontab -l -u till; echo '@yearly true') | crontab -u till -")
    wait_for(lambda: "/var/spool/cron/crontabs/till" in remedies(hosts), "the finding for the new job", 120)
    hosts.sh("n1", remedies(hosts)["/var/spool/cron/crontabs/till"].splitlines()[0].partition(":  ")[2])

    hosts.sh("n1", "crm --force unprotect till")
    assert next_minute(hosts) == {"n1": active, "n2": active}
    assert "@yearly true" in hosts.sh("n1", "crontab -l -u till")
    hosts.everywhere("test ! -e /etc/cron-of-till && ! dpkg-divert --list | grep till && ! dpkg --verify till | grep .")
