"""The page with the journal of a service's units on one node."""

from dataclasses import dataclass
from typing import Final

from aiohttp import web

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs.target import Target
from crm.console.pages import lookup
lazy from crm.console.web import Console, Visitor

LINES: Final = 200


@dataclass(frozen=True, slots=True)
class Journal:
    """`problem`: why the node has given no lines."""

    node: str
    lines: tuple[str, ...] = ()
    problem: str = ""


def read(target: Target, service: str, node: str, limit: int) -> Journal | None:
    """Return None if the service has no unit, or the user may not read its journal."""
    try:
        return Journal(node, tuple(target.call("resource.journal", node=node, resource=service, limit=limit)["lines"]))
    except ApiError as error:
        if error.code in (errors.NOT_FOUND, errors.PERMISSION_DENIED):
            return None
        return Journal(node, problem=error.message)


async def show(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    snapshot = await console.snapshot(visitor)
    name = lookup.resource(snapshot.status, request.match_info["name"]).id
    node = lookup.node(snapshot.status, request.query.get("node", snapshot.status.here)).name
    if not snapshot.may_change_all:
        raise ApiError(errors.PERMISSION_DENIED, "a journal needs the right to change the whole configuration")
    if (found := await console.daemon.verb(visitor.session, lambda target: read(target, name, node, LINES))) is None:
        raise ApiError(errors.NOT_FOUND, f"{name} has no systemd unit")
    body = console.html.render("journal.html", name=name, found=found, nodes=snapshot.status.nodes)
    return console.page(request, visitor, f"Journal of {name}", body)
