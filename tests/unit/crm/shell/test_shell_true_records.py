"""Records are matched with the right node, reason and time."""

import json
from pathlib import Path

import pytest

from crm.admin.verbs.times import after, past
from crm.core.events.given_reasons import Recent
from crm.forecast.rehearsal.replay import Records
from crm.shell.commandline.tree import run


@pytest.mark.parametrize(("span", "seconds"), [("1h30m", 5400), ("1d 2h", 93_600), ("2 min 5 s", 125), ("90m", 5400)])
def test_a_span_can_have_several_parts(span: str, seconds: int) -> None:
    assert (after(0, span), past(span, seconds)) == (seconds, 0)


@pytest.mark.parametrize("span", ["1h30", "1h30x", "h30m", "1h-30m"])
def test_each_part_of_a_span_needs_a_number_and_a_unit(span: str) -> None:
    assert after(0, span) is None


def test_an_input_does_not_get_the_decision_of_another_node() -> None:
    decided = {"event": "transition", "input": "pe-input-1.bz2"}
    records = Records([{**decided, "node": node, "time_ms": at, "plan": [node]} for node, at in (("a", 0), ("b", 900))])
    assert [records.of("pe-input-1.bz2", 0, None, node).plan for node in "ab"] == [("a",), ("b",)]
    assert records.of("pe-input-1.bz2", 0, None, "c") is None


def test_the_last_different_reasons_are_kept() -> None:
    recent = Recent()
    for at, by in ((5, "crm (c)"), (6, "crm"), (7, "crm (c)"), (1, "crm (old)"), (2, "crm (a)"), (3, "crm (b)")):
        recent.on_record({"event": "cib_changed", "time_ms": at, "by": by, "on": "n1"})
    assert [(each["text"], each["time_ms"]) for each in recent.reasons] == [("a", 2), ("b", 3), ("c", 7)]


def test_a_remark_keeps_its_author() -> None:
    recent = Recent()
    recent.on_record({"event": "remark", "time_ms": 1, "by": "ann", "node": "n1", "text": "new disk"})
    assert recent.reasons == [{"text": "new disk", "on": "n1", "time_ms": 1, "by": "ann"}]


def test_a_mistyped_node_is_not_reported_as_quiet(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    log = tmp_path / "events.jsonl"
    log.write_text(json.dumps({"event": "dc", "dc": "n1", "node": "n1", "time_ms": 1, "order": 1}))
    assert run(["events", "--file", str(log), "--node", "n1", "--node", "n9"]) == 1
    assert "no records that a node n9" in capsys.readouterr().err
    assert run(["events", "--file", str(log), "--node", "n1", "--since", "1m"]) == 1
    assert "nothing happened" in capsys.readouterr().err
