"""The plan of a change of the configuration, and its commit. Every refusal returns the user's entries."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace

from aiohttp import web
from lxml.etree import _Element

from agents.common import secrecy
from agents.common.ipc.errors import ApiError
from crm.admin.editing.same_commands import same_commands
from crm.admin.verbs.target import Target
from crm.console import drafts
from crm.console.daemon import SessionOverError
from crm.console.drafts import Draft, Examined
from crm.console.hidden_secrets import Cover, opened, sealed
from crm.console.pages import form as form_page
from crm.console.pages.action import DISTURBING, WORDS, place
from crm.console.pages.configuration import draft_of
from crm.console.unsent_forms import UNFINISHED
from crm.console.web import Console, Visitor, redirect


@dataclass(frozen=True, slots=True)
class _Reviewed:
    """A draft and its findings, which have no secrets. `refusal`: why the daemon would not accept it."""

    draft: Draft
    cib: _Element
    found: Examined
    refusal: str


async def show(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show what a draft would change. A page that checks the text while the user is typing gets only the findings."""
    form = request.query if request.method == "GET" else await request.post()
    reviewed = await _review(console, visitor, draft_of(form, visitor.session))
    if request.headers.get("accept") == "text/fragment":
        return web.Response(text=_findings(console, reviewed.found), content_type="text/html")
    return await _page(console, request, visitor, reviewed)


async def resume(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show the plan of a draft that was kept when a login ended."""
    draft = request.app[UNFINISHED].resume(visitor.name, request.match_info["token"])
    notice = "Your entries were kept."
    return await _page(console, request, visitor, await _review(console, visitor, draft), notice)


async def apply(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Commit a draft, and show how the cluster carries it out. If its plan is out of date, show the new one instead."""
    form = await request.post()
    draft = draft_of(form, visitor.session)
    reviewed = await _review(console, visitor, draft)
    if job := console.jobs.begun_by(str(form.get("plan", "")), visitor.name):
        return redirect(f"/progress/{job.id}")
    edited = form.get("sealed") and draft != opened(str(form["sealed"]), visitor.session)[0]
    accept = [str(each) for each in form.getall("accept", ())]
    if notice := "You have changed the text." if edited else _obstacle(form, accept, reviewed):
        return await _page(console, request, visitor, reviewed, notice)
    cib, found = reviewed.cib, reviewed.found
    lose, (lines, tell) = form.get("lose") == "yes", console.jobs.progress(visitor.name)
    try:
        job = await console.jobs.begin(
            visitor.session,
            visitor.name,
            draft.title,
            lambda target: drafts.commit(
                target, cib, draft, found.digest, lose=lose, accept=accept, found=found, tell=tell
            ),
            _concerned(reviewed),
            reason=str(form.get("reason", "")),
            form=str(form.get("plan", "")),
            lines=lines,
        )
    except SessionOverError:
        raise
    except ApiError as error:
        failed = replace(
            reviewed, found=covered(replace(found, errors=(*error.message.splitlines(),)), _cover(reviewed.draft))
        )
        return await _page(console, request, visitor, failed)
    job.adds = bool(draft.entries and draft.entries.kind in ("wizard", "primitive", "protect"))
    return redirect(f"/progress/{job.id}")


def _obstacle(form: Mapping[str, object], accept: list[str], reviewed: _Reviewed) -> str:
    """Return why the user has to see the plan again; "" if the commit can go ahead."""
    found = reviewed.found
    if form.get("digest") != found.digest:
        return "Somebody has changed the configuration meanwhile."
    if found.errors or reviewed.refusal:
        return "The cluster refuses this change."
    if not found.effects <= set(str(form.get("effects", "")).split()):
        return "The state of the cluster has changed, and with it the effects."
    if (found.lost and form.get("lose") != "yes") or (found.work and found.work.questions and not form.get("agreed")):
        return "This change needs your agreement."
    if any(each.code not in accept for each in found.risks):
        return "This change has a risk that you have not accepted."
    return ""


def _concerned(reviewed: _Reviewed) -> str:
    """Return the resource whose state the progress page shows: the changed one, or the last new one."""
    path = "configuration/resources/*[@id]"
    known = {each.get("id") for each in reviewed.cib.iterfind(path)}
    new = [each.get("id", "") for each in reviewed.found.wanted.iterfind(path) if each.get("id") not in known]
    return reviewed.draft.about or (new[-1] if new else "")


async def _review(console: Console, visitor: Visitor, given: Draft) -> _Reviewed:
    def ask(target: Target) -> _Reviewed:
        cib = drafts.current(target)
        draft, found = replace(given, secret=drafts.secret_names(cib, given)), drafts.examine(target, cib, given)
        refusal, cover = (
            drafts.refusal_of(target, cib, found.wanted) if found.lines and found.possible else "",
            _cover(draft),
        )
        return _Reviewed(draft, cib, covered(found, cover), cover.message(refusal))

    return await console.daemon.verb(visitor.session, ask)


def _findings(console: Console, found: Examined) -> str:
    text: str = console.html.parts("draft.parts.html").findings(found, WORDS, place, DISTURBING)
    return text


async def _page(
    console: Console, request: web.Request, visitor: Visitor, reviewed: _Reviewed, notice: str = ""
) -> web.StreamResponse:
    draft, found = reviewed.draft, reviewed.found
    if draft.entries and found.errors:
        with suppress(ApiError):  # The form's object is gone. The entries are shown as conflicts below.
            return await form_page.page(console, request, visitor, draft.entries, found)
    conflicts = list(_conflicts(draft, found))
    if found.conflict is not None and not draft.entries:
        draft = replace(draft, seen=found.conflict.seen)
    cover = Cover(draft.secret)
    body = console.html.render(
        "draft.html",
        findings=_findings(console, found),
        found=found,
        notice=notice,
        reason=(await request.post()).get("reason", ""),
        conflicts=conflicts,
        command=await console.daemon.think(lambda: _command(reviewed)) if found.possible else "",
        draft=replace(draft, text=cover.text(draft.text)),
        sealed=sealed(draft, cover, visitor.session),
        refusal=reviewed.refusal,
        csrf=visitor.csrf,
    )
    return console.page(request, visitor, draft.title, body)


def _conflicts(draft: Draft, found: Examined) -> Iterator[tuple[str, str, str]]:
    """Yield the name and both versions of each conflict, without secrets."""
    cover = _cover(draft)
    for each in found.conflict.conflicts if found.conflict else ():
        setting = draft.entries.setting(each.name) if draft.entries else ""
        mine = secrecy.shown(setting, each.mine, draft.secret)
        yield setting or each.name, cover.message(mine), cover.message(each.theirs)


def _command(reviewed: _Reviewed) -> str:
    """Return what to type on a node for the same change."""
    draft = reviewed.draft
    if reviewed.found.work:
        return _cover(draft).message(reviewed.found.work.line)
    return drafts.short_command(draft) or same_commands(reviewed.cib, reviewed.found.wanted)


def _cover(draft: Draft) -> Cover:
    """Return a cover that knows the secrets in a draft."""
    cover = Cover(draft.secret)
    cover.text(draft.text)
    typed = (
        [(draft.entries.setting(name), value) for name, value in draft.entries.typed.items()] if draft.entries else []
    )
    for name, value in typed:
        cover.value(name, value)
    return cover


def covered(found: Examined, cover: Cover) -> Examined:
    """Return the findings about a draft, with secrets replaced by marks."""
    texts = (found.errors, found.warnings, found.lines)
    wrong, warnings, lines = (tuple(map(cover.message, each)) for each in texts)
    return replace(found, errors=wrong, warnings=warnings, lines=lines)
