"""The page History: what happened, from cause to effect, and who has changed the configuration."""

from __future__ import annotations

import time
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from aiohttp import web

from crm.api import errors
from crm.api.errors import ApiError
from crm.cib import xml
from crm.console.stories import Story, stories, tell
from crm.editing import difference

if TYPE_CHECKING:
    from crm.console.web import Console, Visitor
    from crm.verbs.target import Target

SPANS: Final = {"1h": 3_600_000, "1d": 86_400_000, "7d": 7 * 86_400_000}
MAX_RECORDS: Final = 2000
MAX_VERSIONS: Final = 12
MAX_CHANGES: Final = 6
"""Maximum number of changed objects that a line names. The others are counted."""


@dataclass(frozen=True, slots=True)
class Version:
    """A configuration on this node's disk. `changes`: what was added, deleted or changed, in words."""

    serial: int
    written: int
    who: str
    changes: tuple[str, ...]


async def show(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show past events, grouped by cause, and the last versions of the configuration."""
    span = request.query.get("last", "1d")
    last_ms = SPANS.get(span, SPANS["1d"])
    status = (await console.snapshot(visitor)).status

    def read(target: Target) -> tuple[list[Story], list[str], list[Version]]:
        found = target.call("events.query", last_ms=last_ms, limit=MAX_RECORDS)
        return stories(found["events"], status), found["missing"], versions(target)

    told, missing, changes = await console.daemon.verb(visitor.session, read)
    body = console.html.render(
        "history.html", stories=told[:60], missing=missing, versions=changes, spans=SPANS, span=span
    )
    return console.page(request, visitor, "History", body)


async def story(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show a cause with all events that it led to."""
    cause = request.match_info["cause"]

    def read(target: Target) -> list[dict[str, object]]:
        events: list[dict[str, object]] = target.call("events.query", cause=cause, limit=MAX_RECORDS)["events"]
        return events

    found = await console.daemon.verb(visitor.session, read)
    if not found:
        raise ApiError(errors.NOT_FOUND, f"nothing is on record about {cause}")
    told = tell(cause, found, (await console.snapshot(visitor)).status)
    body = console.html.render(
        "story.html", story=told, day=time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(told.began_ms / 1000))
    )
    return console.page(request, visitor, told.title, body)


def versions(target: Target) -> list[Version]:
    """Return the last configurations that this node has on its disk, newest first."""
    known = target.call("cib.history")["versions"][: MAX_VERSIONS + 1]
    documents = [xml.parse(target.call("cib.version", serial=each["serial"])["xml"]) for each in known]
    found = []
    for place, each in enumerate(known[:MAX_VERSIONS]):
        document = documents[place]
        changed = difference.changed_objects(documents[place + 1], document) if place + 1 < len(documents) else []
        more = [f"and {len(changed) - MAX_CHANGES} more"] if len(changed) > MAX_CHANGES else []
        who = document.get("update-user") or document.get("update-client") or "the cluster"
        origin = document.get("update-origin")
        found.append(
            Version(
                each["serial"],
                each["written"],
                f"{who} on {origin}" if origin else who,
                (*map(in_words, changed[:MAX_CHANGES]), *more),
            )
        )
    return found


def in_words(change: str) -> str:
    """Return a changed object in words: `+web` becomes "web added"."""
    name = change[1:] if change.startswith(("+", "-")) else change
    shown = "options of the cluster" if name == "cib-bootstrap-options" else name
    return f"{shown} {'added' if change.startswith('+') else 'deleted' if change.startswith('-') else 'changed'}"
