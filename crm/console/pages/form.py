"""The page with a form of `crm.console.forms`. Each form leads to the plan of its change."""

from collections.abc import Iterator
from dataclasses import replace

from aiohttp import web

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.console.drafts import Draft, Examined, current
from crm.console.forms.entries import Entries, form_for
from crm.console.forms.model import Control, Form, Row, fields_in
from crm.console.hidden_secrets import Cover, sealed
from crm.console.pages.configuration import draft_of
from crm.console.rights import Rights
lazy from crm.console.web import Console, Visitor


async def show(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show a form with the present values. `?resource=ID` fills in the resource of a new constraint, group or clone."""
    entries = Entries(request.match_info.get("kind", "edit"), request.match_info.get("name", ""))
    if resource := request.query.get("resource"):
        names = ("resource", "rsc", "then")
        entries = replace(entries, shown=dict.fromkeys(names, ""), typed=dict.fromkeys(names, resource))
    return await page(console, request, visitor, entries)


async def again(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Return from a plan to its form."""
    entries = draft_of(await request.post(), visitor.session).entries
    if entries is None:
        raise ApiError(errors.BAD_REQUEST, "this change has no form")
    return await page(console, request, visitor, entries)


async def page(
    console: Console, request: web.Request, visitor: Visitor, entries: Entries, found: Examined | None = None
) -> web.StreamResponse:
    """Return a form with a user's entries, and with the errors and conflicts that were `found` in them."""
    form = await console.daemon.verb(visitor.session, lambda target: form_for(target, current(target), entries))
    secret = tuple(entries.setting(name) for name, each in form.fields.items() if each.control is Control.SECRET)
    cover, labels = Cover(secret), dict(_labels(form))
    conflict = found.conflict if found else None
    kept = (entries.after(conflict) if conflict else entries).in_form(form)
    typed = {name: cover.value(entries.setting(name), value) for name, value in entries.typed.items()}
    snapshot = await console.snapshot(visitor)
    may_delete = bool(form.deletes) and await console.daemon.verb(
        visitor.session, lambda target: Rights(snapshot, target).delete(form.deletes)
    )
    body = console.html.render(
        "form.html",
        form=form,
        typed=typed,
        labels=labels,
        fields_in=fields_in,
        problems=found.problems if found else {},
        errors=found.errors if found and not (conflict or found.problems) else (),
        conflicts=[(labels.get(x.name, x.name), typed[x.name], x.theirs) for x in conflict.conflicts]
        if conflict
        else (),
        sealed=sealed(Draft(entries=kept, secret=secret), cover, visitor.session),
        may_delete=may_delete,
        csrf=visitor.csrf,
    )
    return console.page(request, visitor, form.title, body)


def _labels(form: Form) -> Iterator[tuple[str, str]]:
    """Yield the name of each field, and a label that is clear outside of its row."""
    for section in form.sections:
        for item in (*section.first, *section.more):
            row = f"{item.title}, " if isinstance(item, Row) and not item.sentence else ""
            yield from ((each.name, row + each.label) for each in fields_in([item]))
