"""The page about one ticket: whether this site has it, and which resources need it."""

from urllib.parse import quote

from crm.admin.verbs.constraints import sentences
from crm.admin.verbs.target import Target, read
from crm.console.pages import grid, lookup
from crm.console.pages.buttons import ticket_buttons
from crm.console.rights import Rights
from crm.health.status.headline import health
lazy from crm.console.html import Html
lazy from crm.console.live import Parts, Snapshot


class TicketPage:
    """Page about one ticket, at `/ticket/NAME`."""

    def __init__(self, html: Html, name: str) -> None:
        self._html = html
        self._name = name
        self.address = f"/ticket/{quote(name, safe='')}"

    def parts(self, snapshot: Snapshot, target: Target) -> Parts:
        ticket = lookup.ticket(snapshot.tickets, self._name)
        needing = [
            each
            for each in read(target).iterfind("configuration/constraints/rsc_ticket")
            if each.get("ticket") == self._name
        ]
        names = {name for each in needing for name in sentences.resources(each)}
        rows = [
            (each.id, health(each), grid.describe(each))
            for each in lookup.everything(snapshot.status.resources)
            if each.id in names
        ]
        losses = [(sentences.describe(each), each.get("loss-policy") or "stop") for each in needing]
        view = self._html.parts("ticket.parts.html")
        buttons = Rights(snapshot, target).only(ticket_buttons(ticket))
        return {"state": str(view.state(ticket, buttons)), "needed": str(view.needed(rows, losses))}

    def body(self, parts: Parts) -> str:
        return self._html.render("ticket.html", parts=parts)
