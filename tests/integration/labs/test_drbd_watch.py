"""The daemons publish what `drbdsetup` says. It is a stand-in here; tests/storage has the real one."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import LabCluster

from crm.shell.lab import cluster
from crm.shell.lab.layout import Timers

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces", "loop devices")]

AGENT = """#!/bin/sh
[ $1 != meta-data ] || { "$VIGIL_AGENTS_DIR/ocf/Stateful" $1 | sed 's/name="state"/name="drbd_resource"/'; exit; }
OCF_RESKEY_promoted_score=10000 OCF_RESKEY_unpromoted_score=10000 exec "$VIGIL_AGENTS_DIR/ocf/Stateful" $1
"""
SITE = """
property stonith-enabled=false
primitive disk ocf:linbit:drbd params drbd_resource=r0 op monitor interval=290s role=Promoted op monitor interval=310s role=Unpromoted
clone mirror disk meta promotable=true notify=true
"""
DRBDSETUP = """#!/bin/sh
echo 'exists resource name:r0 role:Secondary suspended:no
exists connection name:r0 peer-node-id:0 connection:Connected role:Primary
exists device name:r0 volume:0 minor:0 disk:UpToDate
exists peer-device name:r0 peer-node-id:0 volume:0 replication:{} peer-disk:UpToDate out-of-sync:{}
exists -'
"""


def test_status_follows_drbd_between_monitors(make_lab: Callable[..., LabCluster], tmp_path: Path) -> None:
    agent = tmp_path / "agents/linbit/drbd"
    agent.parent.mkdir(parents=True)
    agent.write_text(AGENT)
    agent.chmod(0o755)
    timers = Timers(keepalive_ms=400, warntime_ms=20_000, deadtime_ms=30_000, initdead_ms=60_000)
    lab = make_lab(timers=timers, agents=[agent.parents[1]])
    lab.configure(SITE)

    def standbys() -> list[tuple[str, int | None]]:
        status = json.loads(lab.crm("n1", "status", "--json", check=False).stdout)
        return [(each["text"], each["lag_bytes"]) for each in status["standbys"]]

    for program, expected in (
        (DRBDSETUP.format("SyncTarget", 8), ("still copies blocks from the primary", 8192)),
        (DRBDSETUP.format("Established", 0), ("has all data", None)),
        ("#!/bin/sh\nexit 20\n", ("has all data, if DRBD uses protocol C", None)),
    ):
        for node in ("n1", "n2"):
            install = ["sh", "-c", "cd /usr/local/sbin && cat > new && chmod +x new && mv new drbdsetup"]
            assert cluster.run(lab.lab, node, install, input=program, text=True).returncode == 0
        lab.wait(lambda expected=expected: standbys() == [expected], f"status does not say {expected}", 180)
