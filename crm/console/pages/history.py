"""The page History: what happened, from cause to effect, and who has changed the configuration."""

import re
import time
from collections.abc import Iterator
from itertools import islice
from typing import Final

from aiohttp import web
from markupsafe import Markup

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.editing import difference
from crm.admin.verbs.target import Target
from crm.console import history_pages
from crm.console.changes import Change, Changes, version
from crm.console.event_groups import Story, tell
from crm.console.rights import Rights
lazy from crm.console.web import Console, Visitor

SPANS: Final = {"1h": 3_600_000, "1d": 86_400_000, "7d": 7 * 86_400_000, "all": 0}
MAX_RECORDS: Final = 5000
"""Maximum number of records of one story. Its page says so if there are more."""
FIRST_VERSIONS: Final = 5
"""Number of versions below the log book."""


async def show(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show a page of the log book, and the last versions of the configuration."""
    span = request.query["last"] if request.query.get("last") in SPANS else "all"
    before_ms, snapshot = _before(request), await console.snapshot(visitor)

    def render(target: Target) -> Markup:
        changes = Changes(target, visitor.name)
        sheet = history_pages.read(target, snapshot.status, before_ms, SPANS[span])
        return console.html.render(
            "history.html",
            sheet=sheet,
            entries=[
                history_pages.worded(each, changes)
                for each in sheet.stories
                if not history_pages.is_only_a_record(each, changes)
            ],
            versions=[] if before_ms else list(islice(_of_people(changes), FIRST_VERSIONS)),
            first=not before_ms,
            spans=SPANS,
            span=span,
        )

    return console.page(request, visitor, "History", await console.daemon.verb(visitor.session, render))


async def versions(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show a page of the configurations that this node has on its disk."""
    before = _before(request)
    found = await console.daemon.verb(
        visitor.session,
        lambda target: list(islice(_of_people(Changes(target, visitor.name), before), history_pages.PAGE)),
    )
    body = console.html.render("versions.html", versions=found, first=not before)
    return console.page(request, visitor, "Versions", body)


async def story(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show a cause with all events that it led to."""
    cause, snapshot = request.match_info["cause"], await console.snapshot(visitor)

    def render(target: Target) -> tuple[Story, Markup]:
        found = target.call("events.query", cause=cause, details=False, limit=MAX_RECORDS)
        if not found["events"]:
            raise ApiError(errors.NOT_FOUND, f"nothing is on record about {cause}")
        told, change = history_pages.worded(
            tell(cause, found["events"], snapshot.status), Changes(target, visitor.name)
        )
        return told, console.html.render(
            "story.html",
            story=told,
            change=change,
            lines=differences(target, change) if change else [],
            may=Rights(snapshot, target),
            cut=len(found["events"]) >= MAX_RECORDS,
            missing=found["missing"],
            day=time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(told.began_ms / 1000)),
        )

    told, body = await console.daemon.verb(visitor.session, render)
    return console.page(request, visitor, told.title, body)


def differences(target: Target, change: Change) -> list[str]:
    """Return the changed lines of the configuration, without secrets."""
    return difference.unified(version(target, change.previous), version(target, change.serial), ("", ""))[2:]


def _of_people(changes: Changes, before: int = 0) -> Iterator[Change]:
    return (each for each in changes.below(before) if not each.is_record)


def _before(request: web.Request) -> int:
    text = request.query.get("before", "0")
    if not re.fullmatch("[0-9]{1,15}", text):
        raise ApiError(errors.BAD_REQUEST, f"before: expected a number, got {text!r}")
    return int(text)
