"""`crm availability` without a cluster: text, page and JSON from event files, and pages of records from a cluster."""

import json
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

from crm.core.events.every_event import PAGE, gather
from crm.shell.commandline.tree import run
from crm.shell.commands.availability import months


def at_ms(text: str) -> int:
    return int(datetime.fromisoformat(text).astimezone().timestamp() * 1000)


def result(when: str, operation: str, rc: int, interval_ms: int = 0, text: str = "") -> str:
    at = at_ms(when)
    fields = {"operation": operation, "resource": "web", "rc": rc, "ok": rc == 0, "interval_ms": interval_ms}
    return json.dumps(
        {
            "event": "action_result",
            "node": "n1",
            "time_ms": at,
            "order": at * 1000,
            "cause": "op-1",
            "text": text,
            **fields,
        }
    )


@pytest.fixture
def log(tmp_path: Path) -> str:
    lines = [
        result("2026-10-30 12:00", "start", 0),
        result("2026-10-31 23:00", "monitor", 7, 10_000, "<script>alert(1)</script>"),
        "half a li",
        '{"event": "action_result", "node": "n1", "time_ms": "noon", "order": 1}',
        result("2026-11-01 01:00", "start", 0),
        result("2026-11-02 01:00", "monitor", 0, 10_000),
    ]
    path = tmp_path / "events.jsonl"
    path.write_text("\n".join(lines))
    return str(path)


def test_an_outage_at_midnight_counts_in_both_months(log: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["availability", "--file", log]) == 0
    lines = capsys.readouterr().out.splitlines()
    assert lines[1].split() == ["MONTH", "SERVICE", "AVAILABLE", "DOWN", "OUTAGES", "UNKNOWN"]
    assert lines[2].split() == ["2026-10", "web", "97.222", "%", "60m", "1", "-"]
    assert "2026-10-31 23:00:00  down for 60m: monitor every 10 s of web failed: not running" in lines[3]
    assert lines[4].split()[:3] == ["2026-11", "web", "96.000"]


def test_programs_get_every_outage(log: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["availability", "web", "--since", "2026-11-01", "--file", log, "--json"]) == 0
    (service,) = json.loads(capsys.readouterr().out)["services"]
    assert (service["month"], service["down_ms"], service["up_ms"]) == ("2026-11", 3_600_000, 86_400_000)
    assert [each["cause"] for each in service["outages"]] == ["op-1"]


def test_agent_output_is_escaped_in_the_page(log: str, tmp_path: Path) -> None:
    page = tmp_path / "report.html"
    assert run(["availability", "--file", log, "--html", str(page)]) == 0
    text = page.read_text()
    assert "97.222 %" in text and "&lt;script&gt;" in text and "<script" not in text


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (["db"], "there are no records of 'db'; there are some of web"),
        (["--since", "soon"], "'soon' is not a time"),
        (["--since", "2026-11-20"], "before --since"),
        (["--html", "/nowhere/page.html"], "cannot write /nowhere/page.html"),
    ],
)
def test_bad_input_is_named(log: str, words: list[str], expected: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["availability", "--file", log, *words]) == 1
    assert expected in capsys.readouterr().err


def test_months_are_those_of_the_calendar() -> None:
    found = list(months(at_ms("2026-12-30 12:00"), at_ms("2027-02-02 00:00")))
    assert [each.name for each in found] == ["2026-12", "2027-01", "2027-02"]
    assert [each.end_ms for each in found] == [at_ms("2027-01-01"), at_ms("2027-02-01"), at_ms("2027-02-02")]


def test_all_records_are_read_although_an_answer_has_a_limit_and_clocks_differ() -> None:
    """The records span 500,000 ms with one record per millisecond. The clock of one node is ten seconds behind."""
    step_ms = 37
    records = [
        {"node": f"n{number % 2}", "order": number, "time_ms": 10**9 + number * step_ms - 10_000 * (number % 2)}
        for number in range(3 * PAGE + 100)
    ]

    def query(*, kinds: list[str], until_ms: int, limit: int) -> dict[str, Any]:
        assert kinds == ["view"]
        chosen = [record for record in records if not until_ms or int(record["time_ms"]) <= until_ms]
        return {"events": chosen[-limit:], "missing": ["n3"]}

    found, missing, complete = gather(query, ["view"])
    assert sorted(each["order"] for each in found) == list(range(len(records)))
    assert (missing, complete) == ({"n3"}, True)
