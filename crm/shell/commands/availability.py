"""Implement `crm availability`: show how long each service was down in each month, and why."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Annotated, Any, Final

import typer

from crm.events import availability as events
from crm.events import files
from crm.events.availability import Period, Row
from crm.shell.commands.events import moment_ms
from crm.shell.records import every_event
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of

app = typer.Typer(add_completion=False)

MAX_RECORDS: Final = 500_000
"""Maximum number of records from event files in one report."""


@app.command()
def availability(
    context: typer.Context,
    services: Annotated[list[str] | None, typer.Argument(metavar="[RESOURCE]...", help="Only these resources.")] = None,
    since: Annotated[str, typer.Option("--since", help="10m, 2h, 3d, 14:30, or a date and time.")] = "",
    until: Annotated[str, typer.Option("--until", help="The end of that time, written alike.")] = "",
    page: Annotated[Path | None, typer.Option("--html", help="Write a page for a browser.")] = None,
    as_json: Annotated[bool, typer.Option("--json", help="For programs: one JSON object.")] = False,
    file: Annotated[
        list[str] | None, typer.Option("--file", help="Read this events.jsonl instead; give those of all nodes.")
    ] = None,
) -> None:
    """Show how long each service was down in each month, and why."""
    from crm.shell.pages import availability as pages

    shell = shell_of(context)
    paths = list(file or ()) or ([shell.history_file] if shell.history_file else [])
    records, end_ms, limits = _from_files(paths) if paths else _from_cluster(shell)
    if not records:
        raise ShellError("there are no records of any service")
    now_s = time.time()
    end_ms = min(end_ms, moment_ms(until, now_s)) if until else end_ms
    oldest_ms = min(int(record["time_ms"]) for record in records)
    begin_ms = moment_ms(since, now_s) if since else oldest_ms
    if begin_ms >= end_ms:
        raise ShellError("the report would end before it begins; the records end, or --until is, before --since")
    if begin_ms < oldest_ms:
        limits.append(f"the records begin at {time.strftime('%Y-%m-%d %H:%M:%S', time.localtime(oldest_ms / 1000))}")
    rows = _chosen(
        events.report(records, tuple(months(begin_ms, end_ms))), services or [], _fence_devices(shell, paths)
    )
    answer = pages.Answer(begin_ms, end_ms, rows, limits)
    if page is not None:
        try:
            page.write_text(pages.html(answer, "the services" if paths else shell.session.name), encoding="utf-8")
        except OSError as error:
            raise ShellError(f"cannot write {page}: {error.strerror}") from None
    if as_json:
        print(json.dumps(pages.plain(answer), indent=1, ensure_ascii=False))
        return
    for line in pages.describe(answer):
        shell.say(line, pages.MARKS)
    if page is not None:
        shell.say(f"wrote {page}")


def months(begin_ms: int, end_ms: int) -> Iterator[Period]:
    """Yield the calendar months between two moments, in local time; the first and the last may be partial."""
    while begin_ms < end_ms:
        year, month = time.localtime(begin_ms / 1000)[:2]
        next_ms = int(time.mktime((year, month + 1, 1, 0, 0, 0, 0, 0, -1))) * 1000
        yield Period(f"{year}-{month:02d}", begin_ms, min(next_ms, end_ms))
        begin_ms = next_ms


def _from_files(paths: list[str]) -> tuple[list[dict[str, Any]], int, list[str]]:
    """Return the records of event files, the time of the last record, and sentences about what is missing."""
    params = {"kinds": sorted(events.KINDS), "limit": MAX_RECORDS}
    try:
        records = files.query(paths, params)
    except OSError as error:
        raise ShellError(f"cannot read {error.filename}: {error.strerror}") from None
    limits = [f"only the last {MAX_RECORDS} records were read"] if len(records) == MAX_RECORDS else []
    return records, max((int(record["time_ms"]) for record in records), default=0), limits


def _from_cluster(shell: Shell) -> tuple[list[dict[str, Any]], int, list[str]]:
    def query(**params: Any) -> dict[str, Any]:
        answer: dict[str, Any] = shell.session.call("events.query", **params)
        return answer

    records, missing, complete = every_event.gather(query, events.KINDS)
    limits = []
    if missing:
        names = ", ".join(sorted(missing))
        limits.append(f"{names} did not answer: events that only these nodes recorded are missing")
    if not complete:
        limits.append(f"only the last {len(records)} records were read")
    return records, int(time.time() * 1000), limits


def _fence_devices(shell: Shell, paths: list[str]) -> frozenset[str]:
    """Return the ids of the fence devices, which are no services. Empty for event files, because they do not say it."""
    if paths:
        return frozenset()
    found = shell.session.query_cib().iter("primitive")
    return frozenset(str(each.get("id")) for each in found if each.get("class") == "stonith")


def _chosen(rows: tuple[Row, ...], wanted: list[str], hidden: frozenset[str]) -> list[Row]:
    known = {row.service for row in rows}
    for name in wanted:
        if name not in known:
            raise ShellError(
                f"there are no records of {name!r}; there are some of {', '.join(sorted(known)) or 'none'}"
            )
    return [row for row in rows if (row.service in wanted if wanted else row.service not in hidden)]
