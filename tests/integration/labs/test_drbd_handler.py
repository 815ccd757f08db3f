"""What DRBD's fence-peer handler relies on, without DRBD: its constraint stays, and `crmadmin` proves life."""

import re
import subprocess
from collections.abc import Iterator

import pytest
from conftest import LabCluster, make_labs

from crm.shell.lab import cluster
from crm.shell.lab.layout import Timers

pytestmark = [pytest.mark.integration, pytest.mark.needs("namespaces")]

SITE = """
property stonith-enabled=false
primitive disk ocf:vigil:Stateful op monitor interval=29s role=Promoted op monitor interval=31s role=Unpromoted
clone mirror disk meta promotable=true
"""
ID = "drbd-fence-by-handler-r0-mirror"
BAN = f"""<rsc_location rsc="mirror" id="{ID}"><rule role="Master" score="-INFINITY" id="{ID}-rule">
<expression attribute="#uname" operation="ne" value="n2" id="{ID}-expr"/></rule></rsc_location>"""


@pytest.fixture(scope="module")
def lab() -> Iterator[LabCluster]:
    with make_labs() as make:
        made = make(timers=Timers(keepalive_ms=400, warntime_ms=20_000, deadtime_ms=30_000, initdead_ms=60_000))
        made.configure(SITE)
        made.wait_idle("n1")
        yield made


def run(lab: LabCluster, line: str, text: str = "") -> subprocess.CompletedProcess[str]:
    return cluster.run(lab.lab, "n1", ["sh", "-c", line], input=text, text=True, capture_output=True)


def test_only_the_handler_removes_its_constraint_without_a_question(lab: LabCluster) -> None:
    # The instance that starts sooner is the first primary, so it takes one switchover or two.
    said = (lab.crm("n1", "resource", "switchover", "mirror").stdout for _ in range(2))
    assert "n2 is the primary of mirror\n" in said
    lab.crm("n1", "configure", "save", "/run/before.crm")
    version = max(map(int, re.findall(r"^ *(\d+) ", lab.crm("n1", "cib", "history").stdout, re.MULTILINE)))
    assert run(lab, "cibadmin -C -o constraints -p", BAN).returncode == 0
    for command in (
        f"configure delete {ID}",
        "configure apply --exactly -f /run/before.crm",
        "configure load replace /run/before.crm",
        f"cib rollback {version}",
    ):
        refused = run(lab, f"crm {command}")
        assert refused.returncode != 0 and "n1 lacks writes that n2 has" in refused.stderr, command
        assert ID in run(lab, "cibadmin -Q -o constraints").stdout
    assert run(lab, "cibadmin -D -p", f'<rsc_location rsc="mirror" id="{ID}"/>').returncode == 0
    assert ID not in run(lab, "cibadmin -Q -o constraints").stdout


def test_a_dead_node_is_not_ok_although_its_deadtime_is_not_over(lab: LabCluster) -> None:
    assert run(lab, "crmadmin -S n2").stdout.endswith(": ok\n")
    lab.ask("crash", node="n2")
    asked = run(lab, "crmadmin -t 500ms -S n2")
    assert (asked.returncode != 0, asked.stdout) == (True, "")
    lab.ask("power-on", node="n2")
    lab.wait_formed()
