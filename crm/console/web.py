"""Handle requests, logins and answers. All pages of the console use this module.

Theory of operation. The session is in a cookie that scripts cannot read and that browsers do not send for other sites.
A form also contains a value that is derived from the session, so that another site cannot fill it in. Each answer
forbids scripts, styles and frames from other sites. If the daemon refuses a request, the user gets a page that says
what to do.
"""

import asyncio
import hashlib
import hmac
import re
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final
from urllib.parse import urlencode

from aiohttp import web
from markupsafe import Markup

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.manual.site import installed_site
from crm.admin.verbs.logins import login_links
from crm.console.daemon import Daemon, SessionOverError
from crm.console.html import Html
from crm.console.jobs import Jobs
from crm.console.live import ASK_AGAIN_S, Page, Snapshot, Watches, digest, take
from crm.console.proxies import Network

COOKIE: Final = web.AppKey("cookie", str)
"""Name of the cookie with the session. Each cluster has its own, since browsers give cookies to all ports of a host."""
STATUS: Final = {
    errors.PERMISSION_DENIED: 403,
    errors.NOT_FOUND: 404,
    errors.BAD_REQUEST: 400,
    errors.INVALID: 400,
    errors.UNAVAILABLE: 503,
    errors.SHUTTING_DOWN: 503,
    errors.TIMEOUT: 504,
    errors.CONFLICT: 409,
}
PAGES: Final = (
    ("/", "Overview"),
    ("/history", "History"),
    ("/availability", "Availability"),
    ("/backups", "Backups"),
    ("/what-if", "What if?"),
    ("/configuration", "Configuration"),
)


@dataclass(frozen=True, slots=True)
class Visitor:
    """The user of a session."""

    name: str
    session: str

    @property
    def csrf(self) -> str:
        """Return the value that the forms contain. It does not reveal the session."""
        return hashlib.sha256(b"vigil form " + self.session.encode()).hexdigest()[:32]


@dataclass(slots=True)
class Console:
    """The data and functions that all pages use.

    `elsewhere`: all consoles of other nodes that this one has seen. Browsers may ask them after this node has died.
    """

    daemon: Daemon
    url: str = ""
    cluster: str = ""
    """Name of the cluster, as its nodes know it."""
    node: str = ""
    """Name of the node that serves the pages. A user who followed a link does not know it."""
    html: Html = field(default_factory=Html)
    elsewhere: tuple[str, ...] = ()
    clusters: tuple[str, ...] = ()
    """Consoles of other clusters. Their pages may ask for the state of this cluster."""
    name: str = ""
    """Name of the cluster in the last status. Pages show it."""
    patience_s: float = 15.0
    """Time in seconds that a form waits for a daemon that restarts."""
    proxies: tuple[Network, ...] = ()
    manual: Path | None = field(default_factory=installed_site)
    """Folder of the manual's site, if it is installed."""
    watches: Watches = field(init=False)
    jobs: Jobs = field(init=False)

    def __post_init__(self) -> None:
        self.watches = Watches(self.daemon)
        self.jobs = Jobs(self.daemon, self.watches.look_again)

    async def snapshot(self, visitor: Visitor) -> Snapshot:
        """Return the state of the cluster. If the user has an open page, its state is used."""
        found = self.watches.current(visitor.name)
        if found is not None:
            return found
        async with self.daemon.user(visitor.session) as client:
            return await take(client, visitor.name)

    async def ways_out(self, visitor: Visitor) -> list[str]:
        """Return links that open the consoles of the other nodes as this user."""
        links = await self.daemon.verb(visitor.session, login_links)
        found = [link for link in links if link.partition("/login#")[0] != self.url]
        self.elsewhere = tuple(sorted({*self.elsewhere, *(link.partition("/login#")[0] for link in found)}))
        return found

    async def show(self, request: web.Request, visitor: Visitor, page: Page, title: str) -> web.StreamResponse:
        """Return a page with live updates."""
        snapshot = await self.snapshot(visitor)
        self.name = snapshot.status.name
        parts = await self.daemon.verb(visitor.session, lambda target: page.parts(snapshot, target))
        body = Markup(page.body(parts))
        live = f"/live{request.path_qs}"
        return self.page(request, visitor, title, body, live=live, state=digest(parts), snapshot=snapshot)

    def page(
        self,
        request: web.Request,
        visitor: Visitor | None,
        title: str,
        body: Markup,
        *,
        status: int = 200,
        live: str = "",
        state: str = "",
        snapshot: Snapshot | None = None,
    ) -> web.StreamResponse:
        """Return a whole page around `body`."""
        first = "/" + request.path.split("/")[1]
        snapshot = snapshot or (self.watches.current(visitor.name) if visitor else None)
        text = self.html.render(
            "layout.html",
            title=title,
            body=body,
            cluster=(self.name or self.cluster) if visitor else "",
            pages=(*PAGES, *((("/clusters", "Clusters"),) if self.clusters else ())),
            active=first,
            manual=self.manual is not None,
            user=visitor.name if visitor else "",
            csrf=visitor.csrf if visitor else "",
            live=live,
            state=state,
            verdict=snapshot.verdict if snapshot else None,
            posted=request.method == "POST",
            node=self.node or "this node",
        )
        return web.Response(text=text, status=status, content_type="text/html")


Handler = Callable[[web.Request, Visitor], Awaitable[web.StreamResponse]]


def cookie_of(cluster: str) -> str:
    """Return the name of a cluster's cookie."""
    return f"vigil-{hashlib.sha256(cluster.encode()).hexdigest()[:8]}"


def visitor_of(request: web.Request) -> Visitor | None:
    """Return the user in the cookie of a request. The cookie may be forged, so `for_users` lets the daemon check it."""
    return visitor_in(request.cookies.get(request.app[COOKIE], ""))


def visitor_in(session: str) -> Visitor | None:
    """Return the user that a session names."""
    try:
        name = bytes.fromhex(session.split(".")[3].partition("-")[0]).decode()
    except IndexError, ValueError:
        return None
    return Visitor(name, session)


def for_users(console: Console, handler: Handler) -> Callable[[web.Request], Awaitable[web.StreamResponse]]:
    """Run the handler only for a session that the daemon accepts, and turn refusals into pages."""

    async def guarded(request: web.Request) -> web.StreamResponse:
        visitor = visitor_of(request)
        if visitor is None:
            return to_login(request)
        accepted: Visitor | None = None
        try:
            await _check(console, visitor, patient=request.method == "POST")
            accepted = visitor
            if request.method == "POST":
                check_form(visitor, await request.post())
            return await handler(request, visitor)
        except SessionOverError as error:
            return to_login(request, error.message)
        except ApiError as error:
            return refusal(console, request, accepted, error)

    return guarded


async def _check(console: Console, visitor: Visitor, *, patient: bool) -> None:
    """Raise ApiError unless the daemon accepts this session.

    `patient`: wait for a daemon that restarts, since a refusal would lose what somebody has typed.
    """
    until = time.monotonic() + console.patience_s
    while True:
        try:
            await console.daemon.check(visitor.session)
            return
        except ApiError as error:
            if error.code != errors.UNAVAILABLE or not patient or time.monotonic() >= until:
                raise
        await asyncio.sleep(ASK_AGAIN_S)


def check_form(visitor: Visitor, form: Mapping[str, object]) -> None:
    """Raise ApiError unless the form comes from a page of this session."""
    if not hmac.compare_digest(str(form.get("csrf", "")).encode(errors="replace"), visitor.csrf.encode()):
        raise ApiError(
            errors.BAD_REQUEST, "this form is from an earlier login. Load the page again, and repeat your entries"
        )


def to_login(request: web.Request, reason: str = "") -> web.StreamResponse:
    """Redirect to the login page. After the login, the user returns to the requested page.

    With a reason, the login page says that the session has ended.
    """
    if request.path.startswith(("/live", "/summary")):
        return web.Response(text=reason or "not logged in", status=401)
    query = {}
    if request.method == "GET" and request.path_qs != "/":
        query["next"] = request.path_qs
    if reason:
        query["ended"] = request.method.lower()
    answer = redirect(f"/login?{urlencode(query, safe='/')}" if query else "/login")
    answer.del_cookie(request.app[COOKIE])
    return answer


def own_page(address: str) -> str:
    r"""Return the address to open after a login, or the overview if the address could lead to another site.

    Browsers read `\` as `/` and ignore tabs.
    """
    return address if re.fullmatch(r"/([^/\\\s][^\\\s]*)?", address) else "/"


def redirect(address: str) -> web.Response:
    """Return an answer that makes the browser load another page."""
    return web.Response(status=303, headers={"location": address})


def refusal(console: Console, request: web.Request, visitor: Visitor | None, error: ApiError) -> web.StreamResponse:
    """Return a page that says what went wrong."""
    body = console.html.render(
        "refusal.html",
        error=error,
        away=error.code == errors.UNAVAILABLE,
        elsewhere=console.elsewhere,
        missing=error.code == errors.NOT_FOUND,
        node=console.node or "this node",
    )
    return console.page(request, visitor, "Not possible", body, status=STATUS.get(error.code, 409))


def from_cluster(origin: str) -> Mapping[str, str]:
    """Return the headers that let the page of another cluster read an answer."""
    return {"Access-Control-Allow-Origin": origin, "Access-Control-Allow-Credentials": "true", "Vary": "Origin"}


def headers(path: str, elsewhere: Sequence[str]) -> Mapping[str, str]:
    """Return the headers that block foreign scripts, frames and styles (OWASP, HTTP Headers Cheat Sheet)."""
    reachable = " ".join(("'self'", *elsewhere))
    images = "'self' data:" if path.startswith("/manual/") else "'self'"  # Its theme has icons in the style sheet.
    return {
        "Content-Security-Policy": (
            f"default-src 'none'; script-src 'self'; style-src 'self'; img-src {images}; form-action 'self'; "
            f"frame-ancestors 'none'; base-uri 'none'; connect-src {reachable}"
        ),
        "X-Content-Type-Options": "nosniff",
        "X-Frame-Options": "DENY",
        "Referrer-Policy": "no-referrer",
        "Cross-Origin-Opener-Policy": "same-origin",
        "Cache-Control": "max-age=3600" if path.startswith("/static/") else "no-store",
    }
