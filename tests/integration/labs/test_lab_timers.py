"""A persistent timer runs its job once for each due time, wherever its service goes."""

from collections.abc import Callable

import pytest
from conftest import LabCluster

from crm.shell.lab import cluster

pytestmark = [pytest.mark.extended, pytest.mark.integration, pytest.mark.needs("namespaces", "systemd")]
STAMP = "/var/lib/systemd/timers/stamp-bill.timer"
INSTALL = """cd /etc/systemd/system
printf '[Service]\\nType=oneshot\\nExecStart=/bin/sh -c "hostname >> %s/runs"\\n' "$VIGIL_LAB_SHARED" > bill.service
printf '[Timer]\\nOnCalendar=yearly\\nPersistent=true\\nAccuracySec=1ms\\n' > bill.timer
systemctl daemon-reload; mkdir -p /var/lib/systemd/timers
"""
CONFIGURATION = """property stonith-action=off
primitive power stonith:fence_vigil_lab params ip={ip} ipport={port} pcmk_host_list="n1 n2 n3"
primitive bill systemd:bill.timer op monitor interval=60s
location first bill 30: n1
location second bill 20: n2
"""


def test_a_job_that_is_due_runs_once_through_a_move_and_a_power_cut(make_lab: Callable[..., LabCluster]) -> None:
    made = make_lab(nodes=3, systemd=True)

    def sh(node: str, line: str) -> str:
        done = cluster.run(made.lab, node, ["sh", "-ec", line], text=True, capture_output=True)
        assert done.returncode == 0, done.stderr
        return str(done.stdout).strip()

    def waits_on(node: str) -> None:
        """Wait until the timer on a node has nothing more to do this year."""
        made.wait(lambda: sh(node, "systemctl show -P SubState bill.timer") == "waiting", f"no timer on {node}")
        made.wait(lambda: sh(node, "systemctl show -P ActiveState bill.service") == "inactive", "the job runs")

    for node in made.lab.nodes:
        sh(node, INSTALL)
    sh("n2", f"touch -d '2 years ago' {STAMP}")  # Without it, n1 would take its own start for the last run.
    made.configure(CONFIGURATION.format(ip=made.lab.power_address, port=made.lab.power_port()))
    runs = made.lab.shared / "runs"
    made.wait(runs.exists, "the job that was due is skipped")
    made.crm("n1", "--wait", "node", "standby", "n1")
    waits_on("n2")
    for node in ("n1", "n2"):  # n3 has been told, and needs neither of them.
        assert sh("n3", f"stat -c %Y {STAMP}") == sh(node, f"stat -c %Y {STAMP}")
    made.ask("crash", node="n2")
    waits_on("n3")
    assert runs.read_text().split() == ["n1"]
