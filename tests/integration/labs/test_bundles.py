"""A bundle in a lab: containers with an address each, and a cluster resource inside.

The engine is a stand-in; everything else is real.
"""

import os
import re
import shutil
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import UNHURRIED, LabCluster

from crm.shell.lab import cluster

pytestmark = pytest.mark.needs("root", "namespaces")
MakeLab = Callable[..., LabCluster]
ENGINE = Path(__file__).parents[1] / "support/container_engine.py"
CONFIGURATION = """
property stonith-enabled=true stonith-action=reboot
primitive power stonith:fence_vigil_lab params ip={power} ipport={port} pcmk_host_list="n1 n2" op monitor interval=60s
primitive page ocf:vigil:WebServer params port=80 op monitor interval=2s
bundle web {engine} image=vigil:latest replicas=2 \\
    network ip-range-start=10.77.0.150 host-netmask=24 port-mapping id=web-http port=80 \\
    primitive page
"""


def answers(made: LabCluster, node: str, address: str) -> bool:
    words = ["curl", "-s", "-f", "-m", "1", f"http://{address}/"]
    return cluster.run(made.lab, node, words, capture_output=True).returncode == 0


def overview(made: LabCluster, node: str) -> str:
    return str(cluster.run(made.lab, node, ["crm_mon", "-1"], capture_output=True, text=True).stdout)


def install(engine: str, folder: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Install the engine's command on all machines of the lab."""
    command = folder / engine
    command.write_text(f'#!/bin/sh\nexec {sys.executable} {ENGINE} "$@"\n')
    command.chmod(0o755)
    monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")
    assert shutil.which(engine) == str(command)
    return command


def test_a_container_runs_on_a_remote_node(make_lab: MakeLab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    install("podman", tmp_path, monkeypatch)
    room = make_lab(timers=UNHURRIED, remotes=1)
    room.configure(
        CONFIGURATION.format(power=room.lab.power_address, port=room.lab.power_port(), engine="podman")
        + """
primitive r1 ocf:pacemaker:remote op monitor interval=2s timeout=10s
location web-on-remotes web rule -inf: #kind eq cluster
"""
    )
    room.wait(lambda: room.places("page") == ["web-0"], "the resource does not run in the container")
    assert room.places("web-podman-0") == ["r1"]
    assert answers(room, "n1", "10.77.0.150")


@pytest.mark.workload("bundles")
@pytest.mark.parametrize("engine", ["docker", "podman"])
def test_a_bundle_serves_and_is_recovered(
    make_lab: MakeLab, engine: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    command = install(engine, tmp_path, monkeypatch)
    room = make_lab(timers=UNHURRIED)
    room.configure(CONFIGURATION.format(power=room.lab.power_address, port=room.lab.power_port(), engine=engine))
    both = ["web-0", "web-1"]
    room.wait(lambda: room.places("page") == both, "the resource does not run in both containers")
    room.wait_idle("n1")
    for address in ("10.77.0.150", "10.77.0.151"):
        assert answers(room, "n1", address) and answers(room, "n2", address)
    assert re.search(r"web-0 .*Started n[12]", room.crm("n1", "status").stdout)

    # vigil-remote is the container's first process, and reaps the orphans of its agents.
    inside = [str(command), "exec", f"web-{engine}-0", "ps", "-eo", "stat,args"]
    (host,) = room.places(f"web-{engine}-0")

    def has_no_zombie() -> bool:
        processes = cluster.run(room.lab, host, inside, capture_output=True, text=True).stdout.splitlines()[1:]
        assert "vigil-remote" in processes[0]
        return not any(line.startswith("Z") for line in processes)

    # Each monitor is a zombie for a moment when it has ended. Only a process that nobody reaps stays one.
    room.wait(has_no_zombie, "a zombie stays in the container")

    # A container fails: it is restarted, and no member is fenced.
    assert cluster.run(room.lab, host, [str(command), "kill", f"web-{engine}-0"], capture_output=True).returncode == 0
    room.wait(lambda: not answers(room, host, "10.77.0.150"), "the container lives")
    room.wait(lambda: answers(room, host, "10.77.0.150"), "the container is not recovered")
    room.wait(lambda: room.places("page") == both, "the resource is not known to run in both containers")
    room.wait_idle("n1")
    assert room.fenced_since(0.0) == []

    # A clean-up of the bundle includes its implicit resources.
    assert "Failed Resource Actions" in overview(room, "n1")
    room.crm("n1", "resource", "cleanup", "web")
    room.wait_idle("n1")
    assert "Failed Resource Actions" not in overview(room, "n1")

    # A host fails and returns.
    other = room.other(host)
    room.ask("crash", node=host)
    room.wait(lambda: len(room.places("page")) == 1, "the lost container counts as running")
    room.wait(lambda: room.places("page") == both, "the container does not return with its host")
    assert room.fenced_since(0.0) == [host]

    room.wait_idle(other)
    assert room.crm(other, "configure", "delete", "--force", "web").returncode == 0
    room.wait(lambda: not answers(room, other, "10.77.0.150"), "a deleted bundle runs on")
    room.wait_idle(other)
    assert "web" not in room.crm(other, "status").stdout
