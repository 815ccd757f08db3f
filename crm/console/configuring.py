"""Define the addresses of the pages that change the configuration, and guard their entries."""

from collections.abc import Callable
from contextlib import suppress

from aiohttp import web
lazy from aiohttp.typedefs import Handler

from agents.common.ipc.errors import ApiError
from crm.console.unsent_forms import UNFINISHED, UnsentForms
from crm.console.web import Console, redirect, visitor_in, visitor_of
lazy from crm.console.pages.configuration import draft_of


def install(app: web.Application, console: Console, at: Callable[[str, str], Handler]) -> None:
    """Add the pages to the application. `at` returns the handler for a function of a module in `crm.console.pages`."""
    app[UNFINISHED] = UnsentForms()
    app.middlewares.append(keep_entries)
    app.add_routes(
        [
            web.get("/configuration", at("configuration", "show")),
            web.get("/configuration/start", at("setup", "start")),
            web.get("/configuration/fencing", at("setup", "fence_devices")),
            web.get("/configuration/fencing/setup", at("fencing_setup", "show")),
            web.post("/configuration/fencing/setup", at("fencing_setup", "plan")),
            web.post("/configuration/fencing/run", at("fencing_setup", "run")),
            web.get("/configuration/new", at("setup", "new")),
            web.get("/configuration/form/{kind}", at("form", "show")),
            web.get("/configuration/{kind:edit|node|levels|wizard}/{name:.+}", at("form", "show")),
            web.get("/resource/{name}/parameters", at("form", "show")),
            web.post("/configuration/form", at("form", "again")),
            web.get("/configuration/unfinished/{token}", at("review", "resume")),
            web.get("/review", at("review", "show")),
            web.post("/review", at("review", "show")),
            web.post("/apply", at("review", "apply")),
        ]
    )


@web.middleware
async def keep_entries(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Keep the draft of a form whose session is over."""
    if request.method != "POST" or "sealed" not in (form := await request.post()):
        return await handler(request)
    # A console that only shows the overview does not load the editor.
    from crm.console.hidden_secrets import sealed_in

    author, visitor = visitor_in(sealed_in(str(form["sealed"]))), visitor_of(request)
    if author is None:
        return await handler(request)
    if visitor == author:
        answer = await handler(request)
        if answer.status >= 500 and request.headers.get("accept") != "text/fragment":
            with suppress(ApiError):  # The daemon does not answer. The page Configuration offers the draft later.
                request.app[UNFINISHED].keep(author.name, draft_of(form, author.session))
        if not answer.headers.get("location", "").startswith("/login"):
            return answer
    if request.headers.get("accept") == "text/fragment":
        return web.Response(text="the session has ended", status=401)
    try:
        draft = draft_of(form, author.session)
    except ApiError as error:
        return web.Response(text=error.message, status=400)
    address = f"/configuration/unfinished/{request.app[UNFINISHED].keep(author.name, draft)}"
    logged_in = visitor is not None and visitor != author and visitor.name == author.name
    return redirect(address if logged_in else f"/login?ended=kept&next={address}")
