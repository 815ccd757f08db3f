"""An administrator's machine without the cluster's key controls the cluster through its gateways."""

import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import LabCluster
from outside import Outside

pytestmark = pytest.mark.integration
CONFIGURATION = """\
property stonith-enabled=false
primitive web ocf:vigil:Dummy op monitor interval=1s
"""


@pytest.mark.needs("namespaces", "nft")
def test_crm_host_from_a_machine_without_the_clusters_key(make_lab: Callable[..., LabCluster], tmp_path: Path) -> None:
    made = make_lab("gw", gateways=True)
    lab = made.lab
    made.configure(CONFIGURATION)
    made.wait_idle("n1")
    file = tmp_path / "alice.pem"
    config = ["--config", str(lab.config("n1"))]
    made.crm("n1", "cluster", "certificate", "alice", "--output", str(file), *config)

    with Outside(lab) as outside:
        outside.add("desk", 50)

        def crm(
            *words: str, hosts: str = f"{lab.address('n1')},{lab.address('n2')}"
        ) -> subprocess.CompletedProcess[str]:
            command = [sys.executable, "-m", "crm.shell.main", "--host", hosts, "--certificate", str(file), *words]
            return outside.run("desk", command, lab.folder.parent, timeout=60)

        made.wait(lambda: crm("status").returncode == 0, "the gateways do not answer")
        assert without_times(crm("status").stdout) == without_times(made.crm("n1", "status").stdout)
        for words in (["configure", "show"], ["why", "web"], ["events"], ["resource", "status"]):
            assert crm(*words).stdout == made.crm("n1", *words).stdout

        assert crm("--wait", "resource", "stop", "web").returncode == 0
        assert "Stopped (disabled)" in made.crm("n2", "status").stdout
        assert "changed by crm on n1" in crm("events").stdout
        unknown = crm("resource", "start", "nix")
        assert (unknown.returncode, unknown.stderr) == (
            1,
            made.crm("n1", "resource", "start", "nix", check=False).stderr,
        )

        made.ask("crash", node="n1")
        survived = crm("node", "standby", "n2")
        assert (survived.returncode, survived.stdout) == (0, "n2 is on standby\n"), survived.stderr

        made.crm("n2", "cluster", "certificate", "alice", "--revoke")
        refused = crm("status", hosts=lab.address("n2"))
        assert refused.returncode == 1
        assert "of alice is not valid any more" in refused.stderr


def without_times(text: str) -> str:
    return re.sub(r"\d\d:\d\d:\d\d", "", text)
