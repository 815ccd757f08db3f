"""The assumptions of `crm ra test` about OCF agents, checked against Debian agents that have worked for years.

Sources: the OCF resource agent API 1.1, and the agents' own meta-data. If one of these agents fails, our rule is wrong.
"""

import json
import shlex
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from systemd_machine import SystemdMachine

pytestmark = [
    pytest.mark.integration,
    pytest.mark.needs(
        "systemd",
        "/sys/fs/cgroup/systemd",
        "ocf:heartbeat:IPaddr2",
        "ocf:pacemaker:Dummy",
        "nginx",
        "redis-server",
        "pg_ctlcluster",
    ),
]

PREPARE = """
ip link set lo up; ip link add d0 type veth peer name d1; ip link set d0 up; ip link set d1 up; ip addr add 10.9.9.1/24 dev d0
mkdir -p /srv/a /srv/b /run/postgresql; chown postgres /run/postgresql
"""
POSTGRESQL = "/etc/postgresql/15/main/postgresql.conf"
AGENTS = {
    "ocf:heartbeat:IPaddr2": "ip=10.9.9.9 nic=d0 cidr_netmask=24",
    "ocf:heartbeat:Filesystem": "device=/srv/a directory=/srv/b fstype=none options=bind",
    "ocf:heartbeat:symlink": "target=/etc/hosts link=/root/link",
    "ocf:heartbeat:redis": "",
    "ocf:heartbeat:nginx": "",
    "ocf:heartbeat:pgsql": f"pgctl=/usr/lib/postgresql/15/bin/pg_ctl pgdata=/var/lib/postgresql/15/main config={POSTGRESQL} socketdir=/run/postgresql",
    "ocf:pacemaker:Stateful": "",
}
OWN = {
    "Addresses": "addresses=10.9.9.20/24 nic=d0",
    "Check": "command=true",
    "Director": "virtual=10.9.9.30:80 real_servers=127.0.0.1:8099",
    "Dummy": "",
    "IPaddr": "ip=10.9.9.10 nic=d0 cidr_netmask=24",
    "Notify": "address=10.9.9.1",
    "Process": "'command=/bin/sleep 600' directory=/srv/a",
    "RealServer": "address=10.9.9.40",
    "ServiceCheck": "check=true",
    "Stateful": "",
    "TrackFile": "'files=1 /srv/tracked'",
    "VRRP": "'instances=id=51 nic=d0 addresses=10.9.9.50'",
    "VirtualMAC": "vmacs=v0,d0,00:00:5e:00:01:33",
    "WebServer": "port=8098 address=127.0.0.1",
}
"""Vigil's agents that work without a cluster, a router or a guest."""


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SystemdMachine]:
    with SystemdMachine(tmp_path_factory.mktemp("agents")) as made:
        made.run("sh", "-c", PREPARE)
        yield made


def faults(machine: SystemdMachine, agent: str, parameters: str) -> dict[str, str]:
    """Return the warnings for an agent. It must have passed."""
    crm = Path(sys.executable).with_name("crm")
    options = ("--json", "--patience", "25")  # Some stops wait two minutes for a frozen service.
    told = json.loads(
        machine.run(str(crm), "ra", "test", *options, agent, *shlex.split(parameters), check=False).stdout
    )
    assert told["ok"], [rule for rule in told["rules"] if rule["verdict"] != "holds"]
    assert sum(rule["verdict"] == "holds" for rule in told["rules"]) > 8
    return {rule["rule"]: rule["seen"] for rule in told["rules"] if rule["verdict"] == "warning"}


@pytest.mark.parametrize("agent", AGENTS)
def test_a_good_agent_passes(machine: SystemdMachine, agent: str) -> None:
    assert not faults(machine, agent, AGENTS[agent]).keys() & {"namesake", "empty-run", "score-renewed", "commands"}


@pytest.mark.extended
@pytest.mark.parametrize("agent", OWN)
def test_an_agent_of_vigil_gets_no_warning(machine: SystemdMachine, agent: str) -> None:
    assert faults(machine, f"ocf:vigil:{agent}", OWN[agent]) == {}
