"""The page Availability: the report of `crm availability` as a chart."""

from itertools import groupby
from typing import Final

from aiohttp import web
from markupsafe import Markup

from crm.admin.verbs.target import Target, read
from crm.console.changes import Changes
from crm.health.availability import report
from crm.health.availability.from_events import Row, State
from crm.health.availability.report import duration
lazy from crm.console.web import Console, Visitor

DAYS: Final = {"1": "Last day", "7": "Last week", "30": "Last 30 days", "365": "Last year"}
WIDTH: Final = 400
"""Number of columns in a chart."""
MAX_OUTAGES: Final = 20
"""Maximum number of outages that are listed for one service and month. The page says so if there are more."""


async def show(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show a bar for each service and month, the newest month and the worst service first."""
    days = request.query["days"] if request.query.get("days") in DAYS else "30"

    def render(target: Target) -> Markup:
        known = report.of_cluster(target)
        since_ms = max(known.begin_ms, known.end_ms - int(days) * 86_400_000)
        some = 0 < known.begin_ms < known.end_ms
        rows = report.report(known, (), since_ms, cib=read(target)).service_rows if some else ()
        ordered = sorted(rows, key=lambda row: (-row.period.begin_ms, row.percent or 0))
        return console.html.render(
            "availability.html",
            months=[(period, list(each)) for period, each in groupby(ordered, lambda row: row.period)],
            limits=known.limits,
            changes=Changes(target, visitor.name),
            days=days,
            choices=DAYS,
            bars=bars,
            width=WIDTH,
            most=MAX_OUTAGES,
            duration=duration,
            length_of=report.length_of,
            State=State,
        )

    return console.page(request, visitor, "Availability", await console.daemon.verb(visitor.session, render))


def bars(row: Row) -> list[tuple[State, int, int]]:
    """Return state, first column and number of columns. A column has its worst state, so no outage is too short."""
    columns = [State.ABSENT] * WIDTH
    begin_ms, length_ms = row.period.begin_ms, row.period.end_ms - row.period.begin_ms
    for state in (State.UP, State.UNKNOWN, State.DOWN):
        for span in row.of_state(state):
            first, last = ((each - begin_ms) * WIDTH // length_ms for each in (span.begin_ms, span.end_ms - 1))
            columns[first : last + 1] = [state] * (last + 1 - first)
    runs = ((state, list(run)) for state, run in groupby(range(WIDTH), columns.__getitem__))
    return [(state, run[0], len(run)) for state, run in runs if state is not State.ABSENT]
