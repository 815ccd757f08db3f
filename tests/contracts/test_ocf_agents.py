"""The assumptions of `crm ra test` about OCF agents, checked against Debian agents that have worked for years.

Sources: the OCF resource agent API 1.1, and the agents' own meta-data. If one of these agents fails, our rule is wrong.
"""

from __future__ import annotations

import json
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


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SystemdMachine]:
    with SystemdMachine(tmp_path_factory.mktemp("agents")) as made:
        made.run("sh", "-c", PREPARE)
        yield made


@pytest.mark.parametrize("agent", AGENTS)
def test_a_good_agent_passes(machine: SystemdMachine, agent: str) -> None:
    crm = Path(sys.executable).with_name("crm")
    options = ("--json", "--patience", "25")  # Some stops wait two minutes for a frozen service.
    ran = machine.run(str(crm), "ra", "test", *options, agent, *AGENTS[agent].split(), check=False)
    told = json.loads(ran.stdout)
    assert [rule for rule in told["rules"] if rule["verdict"] == "broken"] == []
    assert sum(rule["verdict"] == "holds" for rule in told["rules"]) > 8
