"""Lab nodes with systemd as process 1, disks of their own, and the author's agents."""

from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import LabCluster

from crm.shell.lab import cluster
from crm.shell.lab.layout import LabError

pytestmark = [pytest.mark.integration, pytest.mark.needs("namespaces", "systemd")]
AGENT = """#!/bin/sh
case "$1" in
meta-data) echo '<resource-agent name="mine"><version>1.1</version><actions><action name="start" timeout="20s"/>
<action name="stop" timeout="20s"/><action name="monitor" timeout="20s" interval="10s"/></actions></resource-agent>' ;;
start) touch /var/lib/mine ;;
stop) rm -f /var/lib/mine ;;
monitor) test -e /var/lib/mine || exit 7 ;;
*) exit 3 ;;
esac
"""
UNIT = "[Service]\nRestart=always\nExecStart=/bin/sleep 1000\n"


@pytest.fixture
def made(tmp_path: Path, make_lab: Callable[..., LabCluster]) -> LabCluster:
    agent = tmp_path / "agents" / "own" / "mine"
    agent.parent.mkdir(parents=True)
    agent.write_text(AGENT)
    agent.chmod(0o755)
    return make_lab("sysd", systemd=True, agents=[agent.parents[1]])


def has(made: LabCluster, node: str, *words: str) -> bool:
    return cluster.run(made.lab, node, list(words), capture_output=True).returncode == 0


@pytest.mark.workload("systemd units")
def test_a_machine_with_systemd_a_disk_and_custom_agents(made: LabCluster) -> None:
    with pytest.raises(LabError, match="exists already"):
        cluster.plan("sysd")
    for node in made.lab.nodes:
        script = f"printf '{UNIT}' > /etc/systemd/system/web.service && systemctl daemon-reload"
        assert has(made, node, "sh", "-c", script)
    made.configure(
        "property stonith-enabled=false\n"
        "primitive web systemd:web op monitor interval=5s\nprimitive mine ocf:own:mine\ngroup both web mine\n"
    )
    made.wait(lambda: any(has(made, node, "test", "-e", "/var/lib/mine") for node in made.lab.nodes), "it does not run")
    made.wait_idle("n1")
    (there,) = [node for node in made.lab.nodes if has(made, node, "test", "-e", "/var/lib/mine")]
    other = made.other(there)
    assert has(made, there, "systemctl", "is-active", "web") and not has(made, other, "systemctl", "is-active", "web")
    assert not Path("/var/lib/mine").exists(), "the node must not write to the host's disk"
    made.ask("power-off", node=there)
    made.wait(lambda: has(made, other, "systemctl", "is-active", "web"), "it did not move at a clean shutdown")
    made.ask("power-on", node=there)
    assert has(made, there, "test", "-e", "/etc/systemd/system/web.service"), "the disk has lost a file"
    assert not has(made, there, "test", "-e", "/var/lib/mine"), "the service was stopped before the machine was off"
