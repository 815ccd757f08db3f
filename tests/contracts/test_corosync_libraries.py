"""Vigil's assumptions about corosync's libraries, checked against a single corosync on a loopback interface.

Sources: cpg_overview(3), cpg_mcast_joined(3), quorum_overview(3), votequorum(5).
"""

import json
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from namespace import Namespace

COROSYNC = shutil.which("corosync", path="/usr/sbin:/usr/bin")
QUORUMTOOL = shutil.which("corosync-quorumtool", path="/usr/sbin:/usr/bin")
"""The tool of corosync. In an activated environment, the PATH would lead to Vigil's command of this name."""
pytestmark = pytest.mark.needs("root", "namespaces", "corosync")

ROOT = Path(__file__).resolve().parents[2]
CONFIGURATION = """\
totem {
    version: 2
    cluster_name: contract
    transport: udpu
}
nodelist {
    node {
        ring0_addr: 127.0.0.1
        name: one
        nodeid: 7
    }
}
quorum {
    provider: corosync_votequorum
}
logging {
    to_logfile: no
    to_syslog: no
    to_stderr: yes
}
"""
LIBRARIES = """
import json, select, sys
sys.path.insert(0, sys.argv[1])
from messaging.corosync.events import Arrived, GroupChanged, QuorumChanged, RingChanged
from messaging.corosync.library import Group, Quorum
seen = []
group, quorum = Group("contract", seen.append), Quorum(seen.append)
def until(kind):
    while not any(isinstance(event, kind) for event in seen):
        ready, _, _ = select.select([group.fd, quorum.fd], [], [], 60)
        assert ready, f"no {kind.__name__}: {seen}"
        for service in (group, quorum):
            service.dispatch()
    return next(event for event in seen if isinstance(event, kind))
while not group.join(): pass
members, ring, verdict = until(GroupChanged), until(RingChanged), until(QuorumChanged)
payload = bytes(range(256)) * 3000
while not group.send(payload): group.dispatch()
arrived = until(Arrived)
print(json.dumps({
    "id": group.node_id, "members": [process.node_id for process in members.members], "same": arrived.payload == payload,
    "sender": arrived.sender, "quorate": verdict.quorate, "nodes": sorted(ring.nodes), "ring": ring.ring == verdict.ring,
}))
"""


@pytest.fixture
def network(tmp_path: Path) -> Iterator[Namespace]:
    with Namespace(tmp_path) as made:
        yield made


def test_one_group_message_and_verdict(network: Namespace, tmp_path: Path) -> None:
    """The callbacks' arguments, the layout of structures and the return codes are those of the manual pages."""
    (tmp_path / "corosync.conf").write_text(CONFIGURATION)
    for folder in ("/run", "/dev/shm", "/var/lib/corosync"):
        network.run(f"mkdir -p {folder} && mount -t tmpfs tmpfs {folder}")
    network.run(f"{COROSYNC} -f -c {tmp_path}/corosync.conf > {tmp_path}/log 2>&1 & echo $! > {tmp_path}/pid")
    try:
        network.run(f"for i in $(seq 600); do {QUORUMTOOL} -s >/dev/null 2>&1 && exit 0; sleep 0.1; done; exit 1")
        (tmp_path / "ask.py").write_text(LIBRARIES)
        told = json.loads(network.run(f"{sys.executable} {tmp_path}/ask.py {ROOT}"))
    finally:
        network.run(f"kill -9 $(cat {tmp_path}/pid)")
    assert told == {
        "id": 7,
        "members": [7],
        "same": True,
        "sender": 7,
        "quorate": True,
        "nodes": [7],
        "ring": True,
    }
