"""Pages without a cluster: access control and security headers."""

import asyncio
import socket
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest
from aiohttp import ClientResponse, ClientSession, UnixConnector, web

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.console import web as console_web
from crm.console.app import application
from crm.console.command import listener
from crm.console.daemon import Daemon, SessionOverError
from crm.console.html import Html
from crm.console.pages.overview import gist
from crm.console.web import Console, cookie_of, own_page

FRIEND = "https://other.example.com:5414"


def ask(folder: Path, question: Callable[[ClientSession], Awaitable[ClientResponse]]) -> tuple[ClientResponse, str]:
    """Send a request to a console whose daemon is not running."""

    async def run() -> tuple[ClientResponse, str]:
        runner = web.AppRunner(application(Console(Daemon(str(folder)), "http://c", "shop", clusters=(FRIEND,))))
        await runner.setup()
        await web.UnixSite(runner, str(folder / "console.sock")).start()
        try:
            async with ClientSession(connector=UnixConnector(str(folder / "console.sock"))) as session:
                answer = await question(session)
                return answer, await answer.text()
        finally:
            await runner.cleanup()

    return asyncio.run(run())


def test_the_headline_stresses_only_the_first_statement_of_a_long_reason() -> None:
    short = "n1 saw it fail: no space left"
    assert gist(short) == short
    assert gist(f"it needs db and fs, which are down, and {short}") == "it needs db and fs, which are down,"


def test_the_content_security_policy_forbids_foreign_sources(tmp_path: Path) -> None:
    answer, _ = ask(tmp_path, lambda session: session.get("http://c/login"))
    policy = answer.headers["Content-Security-Policy"]
    assert "default-src 'none'" in policy
    assert "unsafe" not in policy
    assert "frame-ancestors 'none'" in policy
    assert answer.headers["Cache-Control"] == "no-store"


def test_without_a_session_every_page_leads_to_the_login(tmp_path: Path) -> None:
    for path in ("/", "/resource/web", "/configuration", "/do?command=crm+resource+stop+web"):
        answer, _ = ask(tmp_path, lambda session, path=path: session.get(f"http://c{path}", allow_redirects=False))  # type: ignore[misc]
        assert (answer.status, answer.headers["Location"].partition("?")[0]) == (303, "/login")


@pytest.mark.parametrize(
    ("method", "told"), [("GET", "Log in to continue."), ("POST", "your last entry was not accepted")]
)
def test_after_a_session_the_login_page_says_that_it_has_ended(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, method: str, told: str
) -> None:
    async def over(daemon: Daemon, session: str) -> None:
        raise SessionOverError(errors.PERMISSION_DENIED, "this session has expired")

    monkeypatch.setattr(Daemon, "check", over)
    cookies = {cookie_of("shop"): f"session.1.1.{b'root'.hex()}-.1"}
    answer, text = ask(tmp_path, lambda session: session.request(method, "http://c/do?command=x", cookies=cookies))
    assert answer.url.path == "/login"
    assert answer.url.query.get("next") == ("/do?command=x" if method == "GET" else None)
    assert "Your session has ended" in text and told in text


def test_an_absent_daemon_gives_an_error_page(tmp_path: Path) -> None:
    cookies = {cookie_of("shop"): f"session.1.1.{b'root'.hex()}-.1"}
    answer, text = ask(tmp_path, lambda session: session.get("http://c/history", cookies=cookies))
    assert answer.status == 503
    assert "The cluster does not answer on this node" in text
    assert "Log out" not in text, "the session has not been verified"


def test_only_known_clusters_may_read_the_summary(tmp_path: Path) -> None:
    for origin, allowed in ((FRIEND, FRIEND), ("https://evil.example.com", None)):
        answer, _ = ask(
            tmp_path, lambda session, origin=origin: session.get("http://c/summary", headers={"Origin": origin})
        )  # type: ignore[misc]
        assert answer.headers.get("Access-Control-Allow-Origin") == allowed
        assert answer.status == 401


def test_the_ipv6_wildcard_also_accepts_ipv4() -> None:
    with listener("::", 0) as waiting, socket.create_connection(("127.0.0.1", waiting.getsockname()[1])) as browser:
        assert browser.getpeername()[0] == "127.0.0.1"


def test_a_specific_address_is_bound_as_given() -> None:
    with listener("127.0.0.1", 0) as waiting:
        assert waiting.getsockname()[0] == "127.0.0.1"


@pytest.mark.parametrize("address", ["/", "/history", "/do?command=crm%20node%20standby%20n1", "/resource/a%2Fb"])
def test_a_login_leads_to_the_page_that_was_asked_for(address: str) -> None:
    assert own_page(address) == address


@pytest.mark.parametrize(
    "address",
    ["", "//evil.example", "/\\evil.example", "/\t/evil.example", "https://evil.example", "javascript:alert(1)"],
)
def test_a_login_leads_to_no_other_site(address: str) -> None:
    assert own_page(address) == "/"


def test_a_form_waits_for_a_daemon_that_restarts(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """The user's input is not lost: the form is answered when the daemon is back."""
    asked: list[str] = []

    async def check(daemon: Daemon, session: str) -> None:
        asked.append(session)
        if len(asked) < 3:
            raise ApiError(errors.UNAVAILABLE, "the daemon restarts")

    monkeypatch.setattr(Daemon, "check", check)
    monkeypatch.setattr(console_web, "ASK_AGAIN_S", 0)
    cookies = {cookie_of("shop"): f"session.1.1.{b'root'.hex()}-.1"}
    answer, text = ask(tmp_path, lambda session: session.post("http://c/review", cookies=cookies, data={"csrf": "x"}))
    assert (answer.status, len(asked)) == (400, 3)
    assert "from an earlier login" in text


def test_an_error_of_the_console_is_not_shown_as_a_failure_of_services(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """The templates may be the cause, so the error page uses none."""

    def broken(*arguments: object, **values: object) -> None:
        raise RuntimeError("a template is missing")

    monkeypatch.setattr(Html, "render", broken)
    answer, text = ask(tmp_path, lambda session: session.get("http://c/login"))
    assert (answer.status, answer.headers["Cache-Control"]) == (500, "no-store")
    assert "Your services are not affected" in text
    assert "a template is missing" not in text
    assert "a template is missing" in caplog.text
