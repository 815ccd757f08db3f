"""The page Configuration: a form for new resources, the configuration as text, and a review before each commit."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from aiohttp import web
from markupsafe import Markup

from agents import secrecy
from agents.metadata import AgentMetadata
from crm.cib import xml
from crm.cib.options import CLUSTER_PROPERTIES
from crm.console.drafts import Draft, Examined, commit, current, examine, secret_names
from crm.console.hidden_secrets import Cover, opened, restored, sealed
from crm.console.pages.action import DISTURBING, WORDS, place
from crm.console.pages.parameters import changes, settings
from crm.editing.configuration import Configuration
from crm.editing.edited_text import seen_in
from crm.policy.settings import Settings
from crm.verbs import agents

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from lxml.etree import _Element

    from crm.console.web import Console, Visitor
    from crm.verbs.target import Target

CLASSES: Final = (("ocf", "heartbeat"), ("ocf", "vigil"), ("ocf", "pacemaker"), ("systemd", ""), ("stonith", ""))
MAX_DRAWN: Final = 150
"""Maximum number of resources in the graph. Larger graphs are not readable."""


async def show(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show the configuration as text that can be changed, its graph and its options."""

    def ask(target: Target) -> tuple[str, str, list[tuple[str, str, str, str]]]:
        # Only this page needs the library for graphs, which takes 12 MiB.
        from crm.editing.review import drawing
        from crm.editing.review.dependencies import Dependencies

        cib = current(target)
        count = sum(1 for _ in cib.iter("primitive"))
        picture = drawing.svg(Dependencies(cib)) if 0 < count <= MAX_DRAWN else ""
        return Configuration(cib).text(hide_secrets=True), picture, _properties(cib)

    text, picture, properties = await console.daemon.verb(visitor.session, ask)
    seen = await console.daemon.think(lambda: seen_in(text))
    cover = Cover()
    shown = cover.text(text)
    body = console.html.render(
        "configuration.html",
        text=shown,
        sealed=sealed(Draft(whole=True, seen=seen), cover, visitor.session),
        graph=Markup(picture),
        properties=[(name, secrecy.shown(name, value), *more) for name, value, *more in properties],
        csrf=visitor.csrf,
    )
    return console.page(request, visitor, "Configuration", body)


def _properties(cib: _Element) -> list[tuple[str, str, str, str]]:
    """Return name, value, default and effect of the cluster's options. Those that are set come first."""
    pairs = cib.iterfind("configuration/crm_config/cluster_property_set/nvpair")
    in_effect = Settings(cib)
    given = {name: in_effect.option(name) or "" for name in (pair.get("name", "") for pair in pairs)}
    known = {name: (option.default, option.effect) for name, option in CLUSTER_PROPERTIES.items()}
    return [(name, value, *known.get(name, ("", ""))) for name, value in given.items()] + [
        (name, "", *about) for name, about in known.items() if name not in given
    ]


async def new(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show the available agents, or the form for a new resource with the chosen agent."""
    wanted = request.query.get("agent", "")

    def ask() -> tuple[AgentMetadata | None, dict[str, list[str]]]:
        if wanted:
            return agents.describe(agents.parse(wanted)), {}
        found = {":".join(filter(None, each)): agents.names(*each) for each in CLASSES}
        return None, {name: names for name, names in found.items() if names}

    about, known = await console.daemon.think(ask)
    found = list(settings({}, about)) if about is not None else []
    body = console.html.render("new.html", agent=wanted, about=about, settings=found, agents=known, csrf=visitor.csrf)
    return console.page(request, visitor, "New resource", body)


async def review(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show what a draft would change.

    A page that checks the text while the user is typing gets only the findings.
    """
    form = request.query if request.method == "GET" else await request.post()
    return await _plan_page(console, request, visitor, draft_of(form, visitor.session))


async def _plan_page(
    console: Console, request: web.Request, visitor: Visitor, given: Draft, notice: str = ""
) -> web.StreamResponse:
    def ask(target: Target) -> tuple[Draft, Examined]:
        cib = current(target)
        return replace(given, secret=secret_names(cib, given)), examine(target, cib, given)

    draft, found = await console.daemon.verb(visitor.session, ask)
    cover = Cover(draft.secret, {str(number): value for number, value in enumerate(_typed(draft))})
    found = covered(found, cover)
    findings = console.html.parts("draft.parts.html").findings(found, WORDS, place, DISTURBING)
    if request.headers.get("accept") == "text/fragment":
        return web.Response(text=str(findings), content_type="text/html")
    conflicts = []
    if found.conflict is not None:
        conflicts = [(cover.message(each.mine), cover.message(each.theirs)) for each in found.conflict.conflicts]
        draft = replace(draft, seen=found.conflict.seen)
    cover = Cover(draft.secret)
    body = console.html.render(
        "draft.html",
        findings=findings,
        found=found,
        notice=notice,
        conflicts=conflicts,
        draft=replace(draft, text=cover.text(draft.text)),
        sealed=sealed(draft, cover, visitor.session),
        may_change=(await console.snapshot(visitor)).may_change,
        csrf=visitor.csrf,
    )
    return console.page(request, visitor, "Change the configuration", body)


def _typed(draft: Draft) -> Iterator[str]:
    """Yield the secrets in a draft."""
    cover = Cover(draft.secret)
    cover.text(draft.text)
    yield from cover.values.values()
    yield from secrecy.values_in(dict(draft.parameters), draft.secret)


def covered(found: Examined, cover: Cover) -> Examined:
    """Return the findings about a draft, with secrets replaced by marks."""
    texts = (found.errors, found.warnings, found.lines)
    wrong, warnings, lines = (tuple(map(cover.message, each)) for each in texts)
    return replace(found, errors=wrong, warnings=warnings, lines=lines)


async def apply(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Commit a draft that was reviewed, and show how the cluster carries it out.

    If the plan on the screen was made for another text or configuration, show the new plan instead.
    """
    form = await request.post()
    draft, digest = draft_of(form, visitor.session), str(form.get("digest", ""))
    if form.get("sealed") and draft != opened(str(form["sealed"]), visitor.session)[0]:
        return await _plan_page(console, request, visitor, draft, "You have changed the text.")
    if digest != await console.daemon.verb(visitor.session, lambda target: xml.configuration_digest(current(target))):
        return await _plan_page(console, request, visitor, draft, "Somebody has changed the configuration meanwhile.")
    job = await console.jobs.begin(
        visitor.session,
        visitor.name,
        draft.title,
        lambda target: commit(target, current(target), draft, digest, lose=form.get("lose") == "yes"),
        draft.resource,
    )
    return web.Response(status=303, headers={"location": f"/progress/{job.id}"})


def draft_of(form: Mapping[str, object], session: str) -> Draft:
    """Read a draft from a form.

    It can be a sealed draft, a text, an earlier version, the parameters of a resource, a name to delete, or the fields
    of a new resource.
    """
    known, marks = opened(str(form["sealed"]), session) if form.get("sealed") else (None, {})
    if known is not None and "text" not in form:
        return known
    version = str(form.get("version") or "0")
    if version.isdecimal() and int(version):
        return Draft(version=int(version))
    if form.get("delete"):
        return Draft(delete=str(form["delete"]))
    secret = tuple(name.removeprefix("secret.") for name in form if name.startswith("secret."))
    if form.get("resource"):
        return Draft(resource=str(form["resource"]), parameters=changes(form), secret=secret)
    if form.get("agent"):
        return Draft(_statement(form), secret=secret, new=True)
    text = restored(str(form.get("text", "")).replace("\r\n", "\n"), marks)
    return replace(known or Draft(), text=text, whole=form.get("whole") == "yes")


def _statement(form: Mapping[str, object]) -> str:
    """Return the new resource in the configure language."""
    words = [f"primitive {_word(str(form.get('id', '')))} {form['agent']}"]
    given = {name.removeprefix("p."): str(value) for name, value in form.items() if name.startswith("p.") and value}
    if given:
        words.append("params " + " ".join(f"{name}={_quoted(value)}" for name, value in given.items()))
    interval = str(form.get("interval") or "")
    if interval:
        words.append(f"op monitor interval={_quoted(interval)}")
    return " \\\n    ".join(words) + "\n"


def _word(text: str) -> str:
    """Return a name as one word. The parser reports characters that do not belong in a name."""
    return text if text and not set(text) & set(" \t\r\n\"'\\") else _quoted(text)


def _quoted(text: str) -> str:
    escaped = text.replace("\\", "\\\\").replace('"', '\\"')
    return f'"{escaped}"'
