"""Define the addresses of the console, and the page that answers each.

Most browsers only show the overview. So the other pages, and the parts of the policy engine that they need, are loaded
at their first request.
"""

import contextlib
import importlib
import logging
import shlex
from collections.abc import Awaitable, Callable, Mapping
from pathlib import Path
from typing import Final
from urllib.parse import unquote

from aiohttp import web

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.commands.resources import FOREVER
from crm.console import configuring
from crm.console.commands import understand
from crm.console.html import STATIC
from crm.console.live import Frame, Page
from crm.console.pages.overview import Overview
from crm.console.proxies import browser_address
from crm.console.streams import Stream
from crm.console.web import (
    COOKIE,
    Console,
    Visitor,
    check_form,
    cookie_of,
    for_users,
    from_cluster,
    headers,
    own_page,
    redirect,
    to_login,
    visitor_of,
)
lazy from crm.console.pages.action import PlanPage, ProgressPage
lazy from crm.console.pages.node import NodePage
lazy from crm.console.pages.replacement import ReplacementPage
lazy from crm.console.pages.resource import ResourcePage
lazy from crm.console.pages.ticket import TicketPage

Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]
_log: Final = logging.getLogger("vigil.console")
MAX_FORM_BYTES: Final = 4 * 1024 * 1024
"""Maximum size of a form. The largest one contains the whole configuration as text."""

ENDED: Final = {
    "get": "your session has ended. Log in to continue",
    "post": "your session has ended, and your last entry was not accepted. Log in, and repeat it",
    "kept": "your session has ended. Your entries are kept: log in to continue with them",
}
"""Messages on the login page after the end of a session, by the method of the refused request."""

FAULT: Final = """<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>This page failed · Vigil</title><link rel="stylesheet" href="/static/console.css"></head>
<body><main><section class="headline warning"><div>
<h1>This page failed. Your services are not affected.</h1>
<p class="reason">The fault is in the web console, not in the cluster.</p>
<p>On a node, <code>crm status</code> shows the state of the services, and <code>crm why NAME</code> explains it.
If this page keeps failing, type there: <code>systemctl restart vigil-console</code></p>
<p class="actions"><a class="button" href="/">Overview</a></p>
</div></section></main></body></html>
"""
"""Page about a fault of the console itself. It uses no template, because the templates may be the cause."""


@web.middleware
async def explain_faults(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Answer with an error page if the console itself has a fault. The log has the details."""
    try:
        return await handler(request)
    except web.HTTPException, ConnectionError:
        raise
    except Exception:
        if request.path.startswith("/live"):  # its answer has begun
            raise
        _log.exception("the page %s failed", request.path)
        return web.Response(text=FAULT, status=500, content_type="text/html")


def application(console: Console) -> web.Application:
    """Return the web application."""
    pages = Pages(console)

    def at(page: str, function: str = "show") -> Handler:
        """Return the handler for a page without live updates. `page` names its module in `crm.console.pages`."""

        async def handler(request: web.Request, visitor: Visitor) -> web.StreamResponse:
            module = importlib.import_module(f"crm.console.pages.{page}")
            answer: web.StreamResponse = await getattr(module, function)(console, request, visitor)
            return answer

        return for_users(console, handler)

    app = web.Application(client_max_size=MAX_FORM_BYTES, middlewares=[explain_faults])
    app[COOKIE] = cookie_of(console.cluster)
    configuring.install(app, console, at)
    app.add_routes(
        [
            web.get("/login", pages.login_page),
            web.post("/login", pages.login),
            web.get("/login/challenge", pages.challenge),
            web.post("/logout", pages.logout),
            web.get("/alive", pages.alive),
            web.get("/live{path:/.*}", for_users(console, pages.live)),
            web.get("/", for_users(console, pages.show)),
            web.get("/resource/{name}", for_users(console, pages.show)),
            web.get("/node/{name}", for_users(console, pages.show)),
            web.get("/node/{name}/{machine:old|new}", for_users(console, pages.show)),
            web.get("/ticket/{name}", for_users(console, pages.show)),
            web.get("/progress/{id}", for_users(console, pages.show)),
            web.get("/do", for_users(console, pages.show)),
            web.post("/do", for_users(console, pages.do)),
            web.get("/history", at("history")),
            web.get("/availability", at("availability")),
            web.get("/files/{name}", at("files")),
            web.get("/files/{name}/restore", at("tasks", "restore")),
            web.post("/files/{name}/restore", at("tasks", "restore")),
            web.get("/backups", at("backups")),
            *(web.route(each, "/backups/now", at("backups", "save")) for each in ("GET", "POST")),
            *(web.route(each, "/backups/prove", at("backups", "prove")) for each in ("GET", "POST")),
            *(web.route(each, "/backups/restore/{name}", at("backups", "restore")) for each in ("GET", "POST")),
            web.get("/drill/{name}", at("tasks", "drill")),
            web.post("/drill/{name}", at("tasks", "drill")),
            web.get("/journal/{name}", at("journal")),
            web.get("/versions", at("history", "versions")),
            web.get("/history/{cause}", at("history", "story")),
            web.get("/what-if", at("what_if")),
            web.post("/what-if", at("what_if")),
            web.get("/clusters", at("clusters")),
            web.get("/summary", at("clusters", "summary")),
            web.static("/static", STATIC),
            *_manual(console.manual),
            web.get("/{path:.*}", for_users(console, nowhere)),
        ]
    )

    async def protect(request: web.Request, response: web.StreamResponse) -> None:
        response.headers.update(headers(request.path, (*console.elsewhere, *console.clusters)))
        origin = request.headers.get("Origin", "")
        if request.path == "/summary" and origin in console.clusters:
            response.headers.update(from_cluster(origin))
        response.headers.popall("Server", None)

    app.on_response_prepare.append(protect)
    return app


def _manual(site: Path | None) -> list[web.AbstractRouteDef]:
    """Return the routes of the manual. It needs no login, because a login needs a daemon that works."""
    if site is None:
        return []

    async def contents(request: web.Request) -> web.StreamResponse:
        return redirect("/manual/index.html")

    return [web.get("/manual", contents), web.get("/manual/", contents), web.static("/manual", site)]


async def nowhere(request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Refuse an address without a page, such as one that was typed, or that only a form can open."""
    raise ApiError(errors.NOT_FOUND, "there is no such page")


class Pages:
    """Handlers for login, logout and pages with live updates, one method for each address."""

    def __init__(self, console: Console) -> None:
        self._console = console

    async def alive(self, request: web.Request) -> web.StreamResponse:
        """Tell the page of another node whether it could continue here."""
        try:
            await self._console.daemon.challenge()
        except ApiError:
            # A page cannot read the status of another origin's answer. This header makes its request fail.
            return web.Response(status=503, headers={"Cross-Origin-Resource-Policy": "same-origin"})
        return web.Response(status=204)

    async def login_page(self, request: web.Request) -> web.StreamResponse:
        """Show the login page."""
        return self._login_page(request, ENDED.get(request.query.get("ended", ""), ""))

    def _login_page(self, request: web.Request, problem: str = "", status: int = 200) -> web.StreamResponse:
        wanted = own_page(request.query.get("next", "/"))
        body = self._console.html.render(
            "login.html", problem=problem, next=wanted, node=self._console.node or "this node"
        )
        return self._console.page(request, None, "Log in", body, status=status)

    async def login(self, request: web.Request) -> web.StreamResponse:
        """Accept a password, a certificate, or the token of a one-time link.

        The page's script sends the token, so that it is in no address and no log.
        """
        form = {name: str(value) for name, value in (await request.post()).items()}
        wants_json = request.headers.get("accept") == "application/json"
        if (known := visitor_of(request)) is not None and form.get("moving") == known.name:
            # Another tab has moved here first. A second session would make its forms invalid.
            with contextlib.suppress(ApiError):
                await self._console.daemon.check(known.session)
                return web.json_response({"user": known.name})
        forwarded = request.headers.getall("X-Forwarded-For", ())
        address = browser_address(request.remote or "", forwarded, self._console.proxies)
        try:
            found = await self._console.daemon.open(**_proof(form), address=address)
        except ApiError as error:
            if wants_json:
                return web.json_response({"problem": error.message}, status=403)
            return self._login_page(request, error.message, 403)
        answer = (
            web.json_response({"user": found.user})
            if wants_json
            else redirect(own_page(request.query.get("next", "/")))
        )
        secure = request.secure or request.headers.get("X-Forwarded-Proto", "").lower().startswith("https")
        answer.set_cookie(request.app[COOKIE], found.session, httponly=True, samesite="Strict", secure=secure)
        return answer

    async def challenge(self, request: web.Request) -> web.StreamResponse:
        """Give the browser a text to sign with the key of a certificate."""
        return web.json_response({"challenge": await self._console.daemon.challenge()})

    async def logout(self, request: web.Request) -> web.StreamResponse:
        """Log the user out on all nodes."""
        visitor = visitor_of(request)
        if visitor is not None:
            try:
                check_form(visitor, await request.post())
                await self._console.daemon.close(visitor.session)
            except ApiError as error:
                return self._login_page(request, error.message, 403)
        return to_login(request)

    async def show(self, request: web.Request, visitor: Visitor) -> web.StreamResponse:
        """Show a page with live updates."""
        page, title = self._page(request.rel_url.raw_path, request.query, visitor)
        return await self._console.show(request, visitor, page, title)

    async def do(self, request: web.Request, visitor: Visitor) -> web.StreamResponse:
        """Run a command whose plan the user has seen."""
        form = await request.post()
        command = understand(str(form.get("command", "")))
        if command.form.typed and form.get("typed") != command.about:
            raise ApiError(errors.BAD_REQUEST, f"type {command.about} to confirm")
        if command.checked and form.get("checked") != "yes":
            raise ApiError(errors.BAD_REQUEST, "confirm in the plan that you have checked this. Nothing was changed")
        lose, accept = form.get("lose") == "yes", [str(each) for each in form.getall("accept", ())]
        job = await self._console.jobs.begin(
            visitor.session,
            visitor.name,
            command.title,
            lambda target: command.begin(target, visitor.name, lose=lose, accept=accept),
            command.about,
            str(form.get("reason", "")),
            str(form.get("plan", "")),
        )
        return redirect(f"/progress/{job.id}")

    async def live(self, request: web.Request, visitor: Visitor) -> web.StreamResponse:
        """Send the parts of a page whenever they change.

        A HEAD request only checks whether this node can answer.
        """
        if request.method == "HEAD":
            return web.Response()
        path = request.rel_url.raw_path.removeprefix("/live")
        page = Frame() if path == Frame.address else self._page(path, request.query, visitor)[0]
        return await Stream(self._console, request, visitor, page).serve()

    def _page(self, path: str, query: Mapping[str, str], visitor: Visitor) -> tuple[Page, str]:
        """Return the page at a path, and its title. Raise ApiError if there is no such page.

        The path is not decoded yet, because a name may contain a slash.
        """
        html = self._console.html
        match path.split("/")[1:]:
            case [""]:
                return Overview(html), "Overview"
            case ["resource", name]:
                return ResourcePage(html, unquote(name)), unquote(name)
            case ["node", name]:
                return NodePage(html, unquote(name)), unquote(name)
            case ["node", name, "old" | "new" as machine]:
                return ReplacementPage(html, unquote(name), machine), f"Replace {unquote(name)}"
            case ["ticket", name]:
                return TicketPage(html, unquote(name)), unquote(name)
            case ["do"]:
                command = understand(_command(query))
                return PlanPage(html, command, visitor.csrf), command.title
            case ["progress", identity]:
                job = self._console.jobs.find(identity, visitor.name)
                if job is not None:
                    return ProgressPage(html, job), job.title
        raise ApiError(errors.NOT_FOUND, "there is no such page")


def _proof(form: Mapping[str, str]) -> dict[str, str]:
    """Return the proof of identity from a login form."""
    if "password" in form:
        return {"user": form.get("user", "").strip(), "password": form["password"]}
    if "certificate" in form:
        return {name: form.get(name, "") for name in ("certificate", "challenge", "signature")}
    return {"token": form.get("token", "").strip().rpartition("#")[2]}


def _command(query: Mapping[str, str]) -> str:
    """Return the command from the parameters of a request.

    They come from a link, from a form with a node and a time, or from a form for the last word of a command.
    """
    if "value" in query:
        command = shlex.split(understand(query.get("command", "")).text)
        return shlex.join((*command[:-1], query["value"].strip()))
    if "maintain" in query:
        end = ("--for", query["lifetime"]) if query.get("lifetime", FOREVER) != FOREVER else ()
        return shlex.join(("maintenance", "on", *filter(None, [query["maintain"]]), *end))
    for verb in ("move", "ban"):
        if verb in query:
            words = ("resource", verb, query[verb], query.get("node", ""), query.get("lifetime", ""))
            return shlex.join(filter(None, words))
    return query.get("command", "")
