"""Replays of past decisions: the same engine decides the same, and differences from another engine are shown."""

import bz2
import json
from pathlib import Path

import pytest
from lxml import etree

from crm.cib.records.reprobes import UNWATCHED
from crm.cib.xml import ORIGIN
from crm.core.controller.transitions import graph
from crm.core.controller.transitions.plan import plan
from crm.daemon.scheduler import worker
from crm.daemon.scheduler.documents import Documents
from crm.forecast.rehearsal import replay
from crm.policy import inject
from crm.policy.schedule import schedule
from crm.policy.simulate import execute
from crm.shell.commandline.tree import run as crm
from crm.shell.shell import Shell

NOW = 1_700_000_000
CIB = """<cib validate-with="pacemaker-3.9" epoch="5" num_updates="0" admin_epoch="0" have-quorum="1"><configuration>
<crm_config><cluster_property_set id="o"><nvpair id="o1" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources>
<primitive id="web" class="ocf" provider="vigil" type="Dummy"/></resources><constraints/></configuration><status/></cib>"""


def record(event: str, at_s: int, **fields: object) -> str:
    return json.dumps(
        {"event": event, "node": "n1", "time_ms": at_s * 1000 + 40, "order": at_s * 1_000_000, "cause": "c", **fields}
    )


@pytest.fixture
def past(tmp_path: Path) -> Path:
    """Provide three past decisions: web starts on n1, the cluster is idle, n1 dies and web moves."""
    cib = etree.fromstring(CIB)
    for node in ("n1", "n2"):
        inject.node_up(cib, node)
    lines = []
    for number in range(3):
        at_s = NOW + 60 * number
        if number == 2:
            inject.node_fail(cib, "n1")
        cib.set("execution-date", str(at_s))
        (tmp_path / f"pe-input-{number}.bz2").write_bytes(bz2.compress(etree.tostring(cib)))
        if decided := plan(graph.parse(schedule(cib, at_s).to_xml())):
            lines.append(
                record("transition", at_s, number=number, actions=1, plan=decided, input=f"pe-input-{number}.bz2")
            )
        execute(cib, schedule(cib, at_s), at_s, realistic=True)
    assert len(lines) == 2
    (tmp_path / "events").write_text("\n".join(lines) + "\n")
    return tmp_path


def check(folder: Path) -> int:
    words = [
        "--run-dir",
        str(folder),
        "cluster",
        "upgrade-check",
        "--inputs",
        str(folder),
        "--events",
        str(folder / "events"),
    ]
    return crm(words, Shell())


def test_the_same_engine_decides_the_same(past: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert check(past) == 0
    assert capsys.readouterr().out == "3 decisions taken again: none would differ\n"


def test_a_node_that_was_never_the_dc_has_no_difference(past: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("crm.shell.records.policy_inputs.folder", lambda _: past / "pengine")
    words = ["cluster", "upgrade-check", "--events", str(past / "events")]
    assert crm(words, Shell()) == 0
    assert crm([*words, "--inputs", str(past / "mistyped")], Shell()) == 1


def test_a_difference_is_shown_with_its_input_and_exits_with_1(past: Path, capsys: pytest.CaptureFixture[str]) -> None:
    text = (past / "events").read_text()
    assert "start web on n1" in text
    (past / "events").write_text(text.replace("start web on n1", "start web on n2"))
    assert check(past) == 1
    shown = capsys.readouterr().out
    assert "(pe-input-0.bz2)\n  then: start web on n2" in shown
    assert "\n  now:  start web on n1" in shown
    assert "3 decisions taken again: 1 would differ" in shown


def test_a_reused_input_number_does_not_match_the_earlier_decision() -> None:
    records = replay.Records([json.loads(record("transition", NOW, plan=["start web on n1"], input="pe-input-0.bz2"))])
    assert records.of("pe-input-0.bz2", NOW, None).plan == ("start web on n1",)
    assert records.of("pe-input-0.bz2", NOW - 5000, NOW) is None  # before the records begin
    assert records.of("pe-input-0.bz2", NOW + 5000, NOW + 5060).plan == ()  # An empty transition leaves no record.
    assert records.of("pe-input-0.bz2", NOW + 5000, NOW + 5001) is None  # overtaken, perhaps


def test_a_replay_has_the_safeguards_of_the_dc() -> None:
    """The DC repeats a running stop in its graph. Pacemaker's graph lacks it."""
    cib = etree.fromstring(CIB)
    inject.node_up(cib, "n1")
    execute(cib, schedule(cib, NOW), NOW, realistic=True)
    (started,) = cib.iterfind(".//lrm_rsc_op[@operation='start']")
    stop = {"id": "web_stop_0", "operation": "stop", "operation_key": "web_stop_0", "call-id": "-1", "op-status": "-1"}
    started.addnext(etree.Element("lrm_rsc_op", {**started.attrib, **stop, "last-rc-change": str(NOW + 1)}))
    _, text = worker.decide(etree.tostring(cib), NOW, Documents())
    recorded = tuple(plan(graph.parse(text)))
    assert recorded == ("restart web on n1",)
    assert judged(cib, plan=recorded) is replay.Verdict.SAME
    assert judged(cib, plan=[]) is replay.Verdict.UNKNOWN  # The input shows that the stop is under way.


def judged(cib: etree._Element, *earlier: str, **fields: object) -> replay.Verdict | None:
    """Return the verdict about a record with these fields; None for a difference."""
    records = replay.Records(map(json.loads, (*earlier, record("transition", NOW, input="i", **fields))))
    result = records.judge("i", cib, NOW, None)
    return None if isinstance(result, replay.Difference) else result


@pytest.mark.parametrize(
    ("fields", "left_ago_s", "verdict"),
    [
        ({"plan": ["1 probe"]}, 3, replay.Verdict.UNKNOWN),
        ({"plan": ["1 probe"]}, 3000, None),
        ({"plan": ["start web on n2", "1 probe"]}, 3, None),
        ({"plan": ["start web on n1", "2 probes"]}, 3, None),
        ({"plan": ["1 more", "1 probe"]}, 3000, replay.Verdict.SAME),
        ({"plan": ["1 probe"], "decided": ["1 probe"]}, 3, None),
        ({"plan": ["1 probe"], "decided": ["start web on n1", "1 probe"]}, 3, replay.Verdict.SAME),
    ],
)
def test_a_slow_action_excuses_only_what_an_older_record_lacks(fields, left_ago_s, verdict) -> None:
    cib = etree.fromstring(CIB)
    inject.node_up(cib, "n1")
    left = record("transition_end", NOW - left_ago_s, counts={"in flight": 1})
    assert judged(cib, left, **fields) is verdict


def test_the_looks_in_an_older_record_are_no_difference() -> None:
    cib = etree.fromstring(CIB)
    inject.node_up(cib, "n1")
    execute(cib, schedule(cib, NOW), NOW, realistic=True)
    state = cib.find("status/node_state")
    state.set("crm-debug-origin", ORIGIN)
    values = etree.SubElement(etree.SubElement(state, "transient_attributes", id="1"), "instance_attributes", id="s")
    etree.SubElement(values, "nvpair", id="u", name=UNWATCHED, value="web")
    verdicts = [judged(cib, plan=each) for each in ([], ["1 probe"], ["2 probes"])]
    assert verdicts == [replay.Verdict.SAME, replay.Verdict.SAME, None]
