"""The pages that lead from an empty cluster to a protected service: the guide, fencing, and the choice of an agent."""

from aiohttp import web
from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.fence import fencing
from crm.admin.verbs.target import Target
from crm.console.agent_choices import offers
from crm.console.drafts import current
from crm.console.forms import cluster, resources
from crm.console.forms.entries import Entries
from crm.console.pages import form, what_if
from crm.console.rights import Rights
from crm.forecast.review.lone_addresses import lone_addresses
lazy from crm.console.web import Console, Visitor


async def start(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show the three steps. Their verdicts are those of `crm fencing check` and `crm rehearse`."""

    def ask(target: Target) -> dict[str, object]:
        cib = current(target)
        configured = len(list(cib.iter("primitive"))) > len(cluster.fence_devices(cib))
        answer = what_if.answer(target, cib) if configured else None
        return _fencing(target, cib) | {
            "configured": configured,
            "lone": list(lone_addresses(cib)),
            "rehearsal": answer and answer.rehearsal,
        }

    body = console.html.render("start.html", **await console.daemon.verb(visitor.session, ask))
    return console.page(request, visitor, "Protect a service", body)


async def fence_devices(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show the fence devices, and how each node would be fenced."""
    snapshot = await console.snapshot(visitor)

    def ask(target: Target) -> dict[str, object]:
        cib = current(target)
        devices = {each.get("id"): resources.agent_name(cib, each) for each in cluster.fence_devices(cib)}
        patterns = sorted(cluster.level_targets(cib).keys() - cluster.node_names(cib))
        may_add = Rights(snapshot, target).add("primitive", "resources")
        return _fencing(target, cib) | {"devices": devices, "patterns": patterns, "may_add": may_add}

    found = await console.daemon.verb(visitor.session, ask)
    body = console.html.render("fencing.html", **found, may=snapshot.may_change_all)
    return console.page(request, visitor, "Fencing", body)


def _fencing(target: Target, cib: _Element) -> dict[str, object]:
    """Return the check of fencing. For a user who may not ask the devices, it judges only the configuration."""
    try:
        return {"review": fencing.check(target), "asked": True}
    except ApiError as error:
        if error.code != errors.PERMISSION_DENIED:
            raise
        return {"review": fencing.check(DocumentTarget(cib)), "asked": False}


async def new(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show the wizards and agents, or the form for a new resource with the chosen agent."""
    if agent := request.query.get("agent"):
        return await form.page(console, request, visitor, Entries("primitive", agent))
    fence = request.query.get("for") == "fencing"
    found = await console.daemon.think(lambda: offers(fencing=fence))
    body = console.html.render("new.html", offers=found, fence=fence, search=request.query.get("q", ""))
    return console.page(request, visitor, "New fence device" if fence else "New resource", body)
