"""Commands and forecasts while an operation is still under way."""

from pathlib import Path

import pytest
from lxml import etree
from test_shell_plan import after, started

from crm.admin.verbs.constraints import moves
from crm.admin.verbs.documents import DocumentTarget
from crm.cib import xml
from crm.core.controller import status
from crm.core.controller.transitions import graph
from crm.forecast.rehearsal.fault_simulation import Place, begin
from crm.forecast.rehearsal.votes import Votes
from crm.policy.schedule import schedule
from crm.policy.simulate import execute
from crm.shell.commandline.tree import run as crm

NOW = 1_700_000_100
TEXT = """
node n1
node n2
primitive vm ocf:vigil:Dummy op monitor interval=10s meta allow-migrate={live}
primitive app ocf:vigil:Dummy
order vm-app Mandatory: vm app
location vm-n1 vm 100: n1
location app-n1 app 100: n1
property fencing-enabled=false
"""
STEPS = [(False, "stop"), (False, "start"), (True, "migrate_to"), (True, "migrate_from"), (True, "stop")]


def moving(live: bool, task: str) -> etree._Element:
    """Return a cluster in which vm moves from n1 to n2, and this operation of vm is under way."""
    cib = started(TEXT.format(live=str(live).lower()))
    moves.move(DocumentTarget(cib, check=False), "vm", "n2")
    transition = schedule(cib, NOW)
    actions = (each.action for each in graph.parse(transition.to_xml()).synapses)
    ordered = next(each for each in actions if each.key == f"vm_{task}_0")
    running = next(each for each in transition.synapses if each.id == ordered.id)
    transition.inputs[running.synapse].append(running)  # It waits for itself, so nothing after it happens.
    execute(cib, transition, NOW, realistic=True)
    pending = status.pending(ordered, f"{ordered.id}:7:0:00000000-0000-4000-8000-000000000001")
    assert pending is not None
    status.apply(cib, [pending])
    return cib


@pytest.mark.parametrize(("live", "task"), STEPS)
def test_a_rehearsal_begins_after_the_operation(live: bool, task: str) -> None:
    stage, _ = begin(moving(live, task), NOW + 1, Votes({"n1": 1, "n2": 2}))
    assert not stage.restless
    assert stage.placement == {"vm": (Place("n2"),), "app": (Place("n1"),)}


@pytest.mark.parametrize("task", ["stop", "start"])
def test_a_forecast_does_not_restart_what_has_yet_to_start(task: str) -> None:
    found = after(moving(False, task), lambda target: moves.move(target, "vm", "n1", may_stay=True))
    assert found.lines and found.others(["vm"]) == ()


@pytest.mark.parametrize("task", ["migrate_to", "migrate_from", "stop"])
def test_a_move_back_is_a_second_live_migration(task: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    before, path = moving(True, task), tmp_path / "cib.xml"
    path.write_text(xml.to_text(before))
    monkeypatch.setenv("CIB_file", str(path))
    assert crm(["resource", "move", "vm", "n1", "forever"]) == 0
    made = [each for each in xml.parse(path.read_bytes()).iter("rsc_location") if each.get("id", "").startswith("cli-")]
    assert [(each.get("id"), each.get("node")) for each in made] == [("cli-prefer-vm", "n1")]
    found = after(before, lambda target: moves.move(target, "vm", "n1", may_stay=True))
    assert found.lines == ("  * Migrate vm (n2 -> n1)",)
