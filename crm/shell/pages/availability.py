"""Format the result of `crm availability`: a table for people, a page for a browser, and JSON for programs."""

import importlib.resources
from collections.abc import Iterator
from datetime import datetime
from typing import Any, Final

lazy from jinja2 import Environment

from crm.health.availability.from_events import Row, Span, State
from crm.health.availability.report import Answer as Answer
from crm.health.availability.report import duration, length_of

MARKS: Final = {"DOWN|MONTH|SERVICE|AVAILABLE|OUTAGES|UNKNOWN": "bold", "node|failure|change|other": "yellow"}
MAX_OUTAGES: Final = 10
"""Maximum number of outages in the text for one service and month. The page and JSON have all."""


def describe(answer: Answer) -> Iterator[str]:
    """Yield a table with a line for each service and month, and below it its longest outages."""
    yield f"from {_moment(answer.begin_ms)} to {_moment(answer.end_ms)}"
    table = [("MONTH", "SERVICE", "AVAILABLE", "DOWN", "OUTAGES", "UNKNOWN")]
    rows = answer.all_rows
    table += [_cells(row) for row in rows]
    widths = [max(len(cells[column]) for cells in table) for column in range(len(table[0]))]
    for row, cells in zip([None, *rows], table, strict=True):
        text = "  ".join(f"{cell:<{width}}" for cell, width in zip(cells, widths, strict=True))
        service = row and answer.part_of.get(row.service)
        yield f"{text}  part of {service}" if service else text.rstrip()
        if row is not None:
            yield from (f"  {line}" for line in _outages(row))
    yield from (f"note: {limit}" for limit in answer.limits)


def _cells(row: Row) -> tuple[str, str, str, str, str, str]:
    unknown_ms, down = row.total_ms(State.UNKNOWN), row.of_state(State.DOWN)
    return (
        row.period.name,
        row.service,
        percent(row),
        duration(row.total_ms(State.DOWN)) if down else "-",
        str(len(down)),
        duration(unknown_ms) if unknown_ms else "-",
    )


def _outages(row: Row) -> Iterator[str]:
    outages = [span for span in row.spans if span.state in (State.DOWN, State.UNKNOWN)]
    longest = sorted(outages, key=lambda span: -span.length_ms)[:MAX_OUTAGES]
    for span in sorted(longest, key=lambda span: span.begin_ms):
        yield line(span)
    if len(outages) > MAX_OUTAGES:
        yield f"and {len(outages) - MAX_OUTAGES} shorter ones (--html FILE and --json have all)"


def line(span: Span) -> str:
    """Return an outage in words: when, how long and why, with the id of its cause."""
    state = "unknown" if span.state is State.UNKNOWN else "down"
    cause = f"  [{span.why.cause}]" if span.why.cause else ""
    return f"{_moment(span.begin_ms)}  {state} for {length_of(span)}: {span.why.text}{cause}"


def percent(row: Row) -> str:
    """Return the availability with three decimals, rounded down: an outage never shows as 100 %."""
    return "unknown" if row.percent is None else f"{row.percent:.3f} %"


def html(answer: Answer, name: str) -> str:
    """Return a page that needs no other file."""
    template = (importlib.resources.files("crm.shell.pages") / "availability.html.j2").read_text(encoding="utf-8")
    environment = Environment(autoescape=True, trim_blocks=True, lstrip_blocks=True)
    return environment.from_string(template).render(
        name=name, answer=answer, moment=_moment, percent=percent, duration=duration, length_of=length_of, State=State
    )


def plain(answer: Answer) -> dict[str, Any]:
    """Return the report as plain values for JSON. Durations are in milliseconds, points in time since 1970."""
    return {
        "begin_ms": answer.begin_ms,
        "end_ms": answer.end_ms,
        "limits": list(answer.limits),
        "services": [_plain_row(row) for row in answer.rows],
        "whole_services": [_plain_row(row) for row in answer.service_rows],
        "part_of": dict(answer.part_of),
    }


def _plain_row(row: Row) -> dict[str, Any]:
    return {
        "service": row.service,
        "month": row.period.name,
        "begin_ms": row.period.begin_ms,
        "end_ms": row.period.end_ms,
        "percent": row.percent,
        **{f"{state}_ms": row.total_ms(state) for state in State},
        "outages": [_plain(span) for span in row.of_state(State.DOWN)],
        "unknown": [_plain(span) for span in row.of_state(State.UNKNOWN)],
    }


def _plain(span: Span) -> dict[str, Any]:
    return {
        "begin_ms": span.begin_ms,
        "latest_begin_ms": span.end_ms - span.shortest_ms,
        "end_ms": span.end_ms,
        "kind": str(span.why.kind),
        "text": span.why.text,
        "cause": span.why.cause,
    }


def _moment(epoch_ms: int) -> str:
    return f"{datetime.fromtimestamp(epoch_ms / 1000).astimezone():%Y-%m-%d %H:%M:%S}"
