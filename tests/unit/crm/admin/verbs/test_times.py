"""Spans that people type, counted from a point in time."""

import time
from collections.abc import Iterator
from datetime import UTC, datetime

import pytest

from crm.admin.verbs.constraints import moves
from crm.admin.verbs.times import after, past
from crm.cib import xml


@pytest.fixture(autouse=True)
def _utc() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "UTC")
        time.tzset()
        yield
    time.tzset()


def at(text: str) -> int:
    return int(datetime.fromisoformat(text).replace(tzinfo=UTC).timestamp())


@pytest.mark.parametrize(
    ("now", "span", "end"),
    [
        ("2025-01-31 08:00", "P1M", "2025-02-28 08:00"),
        ("2024-01-31 08:00", "P1M", "2024-02-29 08:00"),
        ("2024-02-01 00:00", "P1Y", "2025-02-01 00:00"),
        ("2025-02-01 00:00", "PT1M", "2025-02-01 00:01"),
        ("2025-02-01 00:00", "P1W", "2025-02-08 00:00"),
        ("2025-02-01 00:00", "30d", "2025-03-03 00:00"),
    ],
)
def test_a_span_follows_the_calendar(now: str, span: str, end: str) -> None:
    assert after(at(now), span) == at(end)


@pytest.mark.parametrize("text", ["", "soon", "P", "PT0S", "-5min", "P-1M", "P" + "9" * 5000 + "X"])
def test_an_invalid_span_has_no_end(text: str) -> None:
    assert after(0, text) is None


@pytest.mark.parametrize(
    ("text", "begin"),
    [
        ("P1M", "2025-02-28 12:00"),
        ("P1M ago", "2025-02-28 12:00"),
        ("pt30m", "2025-03-31 11:30"),
        ("2 hours ago", "2025-03-31 10:00"),
    ],
)
def test_a_past_span_follows_the_calendar(text: str, begin: str) -> None:
    assert past(text, at("2025-03-31 12:00")) == at(begin)


def test_the_default_end_of_moves_follows_the_calendar(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("crm.admin.verbs.constraints.moves.time.time", lambda: at("2025-01-31 08:00"))
    pair = '<nvpair id="a" name="move-lifetime" value="P1M"/>'
    cib = xml.parse(
        f'<cib><configuration><crm_config><cluster_property_set id="o">{pair}</cluster_property_set></crm_config></configuration></cib>'
    )
    assert moves.default_end(cib) == "2025-02-28 08:00:00Z"
