"""Commands that agents and scripts call again and again start quickly: what would cost more is not loaded on
their way.
"""

import os
import subprocess
import sys
from pathlib import Path

import pytest

HEAVY = (
    "lxml",
    "argparse",
    "asyncio",
    "dataclasses",
    "typing",
    "pydantic",
    "rich",
    "typer",
    "crm.cib",
    "crm.policy",
    "agents.types",
)
PROGRAM = """
import importlib, sys
before = set(sys.modules)
module = importlib.import_module(sys.argv[1])
if hasattr(module, "main"):
    code = module.main(sys.argv[2:])
    assert code == 102, code
print(*sorted(set(sys.modules) - before))
"""


@pytest.mark.parametrize(
    "words",
    [
        "crm.shell.tools.crm_attribute -N n1 -n x -G",
        "crm.shell.tools.crm_attribute -l reboot -n x -v 1",
        "crm.shell.tools.crm_master -N n1 -r st -v 10",
        "crm.shell.tools.attrd_updater -n x -U 1 -d 5s",
        "crm.shell.tools.crm_node -q",
        "crm.shell.tools.crm_resource -r x -z -g cpu",
        "crm.shell.tools.cibadmin -Q",
    ],
)
def test_nothing_heavy_is_loaded(tmp_path: os.PathLike[str], words: str) -> None:
    environment = {"PATH": os.environ["PATH"], "VIGIL_RUN_DIR": str(tmp_path)}
    ran = subprocess.run(
        [sys.executable, "-c", PROGRAM, *words.split()], env=environment, capture_output=True, text=True, check=False
    )
    assert ran.returncode == 0, ran.stderr
    loaded = set(ran.stdout.split())
    assert "crm.api.client" in loaded
    assert not loaded & set(HEAVY)


SIMULATING = """
import sys
from crm.shell.tools import crm_simulate
assert crm_simulate.main(["-x", sys.argv[1], "-R"]) == 0
print(*sorted(sys.modules), file=sys.stderr)
"""


def test_a_schedule_needs_neither_the_shell_nor_the_daemon(tmp_path: Path) -> None:
    cib = tmp_path / "cib.xml"
    cib.write_text("<cib><configuration><crm_config/><nodes/><resources/><constraints/></configuration><status/></cib>")
    ran = subprocess.run([sys.executable, "-c", SIMULATING, cib], capture_output=True, text=True, check=True)
    loaded = set(ran.stderr.split())
    assert "crm.policy.schedule" in loaded
    assert not loaded & {"asyncio", "pydantic", "rich", "typer", "networkx", "grpc", "crm.shell.main", "crm.daemon"}


CHECKING = """
import sys
from lxml import etree
from crm.forecast.review import checks, exclusive
cib = etree.fromstring(sys.argv[1])
assert checks.relations(cib) == []
print(*sorted(sys.modules))
"""


def test_a_change_without_contradictions_needs_no_graph_library() -> None:
    cib = (
        '<cib><configuration><crm_config/><nodes/><resources><group id="g"><primitive id="a"/><primitive id="b"/></group>'
        '<primitive id="c"/></resources><constraints><rsc_order id="o" first="g" then="c"/></constraints></configuration><status/></cib>'
    )
    ran = subprocess.run([sys.executable, "-c", CHECKING, cib], capture_output=True, text=True, check=True)
    loaded = set(ran.stdout.split())
    assert "crm.forecast.review.dependencies" in loaded
    assert "networkx" not in loaded
