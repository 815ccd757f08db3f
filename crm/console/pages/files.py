"""The page about the files that the mirrored folders of a service keep: the list of `crm files list`."""

import shlex
from typing import Final

from aiohttp import web
from markupsafe import Markup

from crm.admin.verbs.replicas import kept_files
from crm.admin.verbs.replicas.kept_files import Selection
from crm.admin.verbs.resources import state_of
from crm.admin.verbs.target import Target
lazy from crm.console.web import Console, Visitor

MAX_ROWS: Final = 200
"""Maximum number of files of each place. The page says so if there are more."""


async def show(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    name, path = request.match_info["name"], request.query.get("path", "").strip()

    def render(target: Target) -> Markup:
        mirror = kept_files.mirror(state_of(target), name)
        wanted = {place: Selection((f"/{path.lstrip('/')}",) if path else (), place) for place in kept_files.PLACES}
        return console.html.render(
            "files.html",
            service=mirror.service,
            path=path,
            selected=" ".join(shlex.quote(each) for each in (mirror.service, *wanted["bin"].paths)),
            places={place: kept_files.read(target, mirror, each, MAX_ROWS) for place, each in wanted.items()},
            most=MAX_ROWS,
            amount=kept_files.amount,
            paths=wanted["bin"].paths,
        )

    return console.page(request, visitor, f"Kept files of {name}", await console.daemon.verb(visitor.session, render))
