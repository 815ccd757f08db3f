"""The examples of docs/reference/fence-devices.md are accepted unchanged, and together pass `crm fencing check`."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from crm.admin.verbs.documents import FileTarget
from crm.admin.verbs.fence import fencing
from fencing.poison.disk import create
from fencing.poison.times import derive

pytestmark = pytest.mark.needs("fence_ipmilan", "stonith")

GUIDE = Path(__file__).parents[3] / "docs" / "reference" / "fence-devices.md"
STATEMENT = re.compile(r"^ +(?:primitive|property|fencing_topology) .*?(?<!\\)$", re.MULTILINE | re.DOTALL)
EMPTY = """<cib crm_feature_set="3.16.2" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config/>
<nodes><node id="1" uname="alpha"/><node id="2" uname="beta"/></nodes><resources/><constraints/></configuration><status/></cib>"""


def test_the_configurations_of_the_guide_are_valid(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    statements = STATEMENT.findall(GUIDE.read_text())
    assert len(statements) == 10
    create(str(tmp_path / "disk"), derive(15)).close()
    monkeypatch.setenv("SBD_DEVICE", str(tmp_path / "disk"))
    cib = tmp_path / "cib.xml"
    cib.write_text(EMPTY)

    loaded = subprocess.run(
        [sys.executable, "-m", "crm.shell.main", "configure", "load", "update", "-"],
        input="\n".join(statements),
        env={**os.environ, "CIB_file": str(cib)},
        capture_output=True,
        text=True,
    )
    assert loaded.returncode == 0, loaded.stderr
    assert "warning" not in loaded.stderr

    found = fencing.check(FileTarget(str(cib)))
    assert [finding.text for finding in found.findings] == []
    assert [node.ways for node in found.nodes] == [
        (f"fence-{name} reboot", "strip reboot", "person reboot") for name in ("alpha", "beta")
    ]
