"""The manual's site in a browser: from its files, and behind the console's link."""

import asyncio
import re
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

import manual_questions
import needs
import pytest
from aiohttp import web
from browsing import FLAGS
from playwright.sync_api import Page, expect, sync_playwright

from crm.admin.manual import index, search
from crm.console.app import application
from crm.console.daemon import Daemon
from crm.console.web import Console

pytestmark = [pytest.mark.extended, pytest.mark.needs("chromium"), pytest.mark.timeout(900)]
LIMIT_MS = 120_000


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("site")
    subprocess.run([needs.ROOT / "install/site", folder], check=True)
    return folder


@pytest.fixture
def console(site: Path, tmp_path: Path) -> Iterator[str]:
    """The address of a console whose daemon does not run."""
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()

    async def start() -> web.AppRunner:
        runner = web.AppRunner(application(Console(Daemon(str(tmp_path)), manual=site)))
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        return runner

    runner = asyncio.run_coroutine_threadsafe(start(), loop).result()
    yield f"http://127.0.0.1:{runner.addresses[0][1]}"
    asyncio.run_coroutine_threadsafe(runner.cleanup(), loop).result()
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


@pytest.fixture
def page() -> Iterator[Page]:
    with (
        sync_playwright() as playwright,
        playwright.chromium.launch(executable_path=needs.browser(), args=FLAGS) as browser,
    ):
        context = browser.new_context()
        context.set_default_timeout(LIMIT_MS)
        yield context.new_page()


def look_up_a_finding(page: Page) -> None:
    page.get_by_role("textbox", name="Search").fill("node-lost")
    page.keyboard.press("Enter")
    page.get_by_role("link", name="> node-lost").click()
    expect(page.locator(":target")).to_contain_text("crm node clearstate", timeout=LIMIT_MS)


def test_the_search_works_without_a_network(site: Path, page: Page) -> None:
    page.context.set_offline(True)
    page.goto((site / "index.html").as_uri())
    look_up_a_finding(page)


def test_the_console_has_the_manual_while_nobody_can_log_in(console: str, page: Page) -> None:
    errors: list[str] = []
    page.context.on("console", lambda message: errors.append(message.text) if message.type == "error" else None)
    page.goto(console)
    with page.context.expect_page() as opened:
        page.get_by_role("link", name="Manual").click()
    look_up_a_finding(opened.value)
    assert errors == []


def test_the_site_answers_questions_as_crm_help_does(site: Path, page: Page) -> None:
    manual = index.of_the_manual()
    page.goto((site / "search.html").as_uri())

    def ask(question: str) -> list[str]:
        page.get_by_role("searchbox").fill(question)
        hits = search.search(manual, question)[:15]
        assert page.locator("ul.search a").all_text_contents() == [each.label for each in hits], question
        return [each.address for each in hits]

    assert manual_questions.misses(manual_questions.read("questions.txt"), ask) == {}
    for question in (*manual_questions.read("further_questions.txt"), *manual_questions.ODD):
        ask(question)


def test_a_page_has_the_tree_a_next_page_and_copy_buttons_from_its_own_host(console: str, page: Page) -> None:
    requests: list[str] = []
    errors: list[str] = []
    page.on("request", lambda request: requests.append(request.url))
    page.on("console", lambda message: errors.append(message.text) if message.type == "error" else None)
    page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    page.goto(f"{console}/manual/")
    page.locator(".sidebar-tree").get_by_role("link", name="Choose where services run").click()
    page.locator("#ask-the-cluster .copybtn").click()
    assert page.evaluate("navigator.clipboard.readText()") == "crm why web"
    page.locator(".next-page").click()
    expect(page.locator(".prev-page")).to_contain_text("Choose where services run", timeout=LIMIT_MS)
    assert errors == [] and [url for url in requests if not url.startswith(console)] == []


def test_each_link_leads_to_a_file_and_an_anchor(site: Path) -> None:
    texts = {path: path.read_text("utf-8") for path in site.rglob("*.html")}
    hits = re.findall(r'"url":("[^"]*")', (site / "_static/index.js").read_text("utf-8"))
    texts[site / "search.html"] += "".join(f" href={url}" for url in hits)
    wrong = []
    for path, text in texts.items():
        for name, anchor in re.findall(r'(?:href|src)="([^":#?]*)(?:#([^"]*))?"', text):
            target = (path.parent / name).resolve() if name else path
            if not target.exists() or (anchor and f'id="{anchor}"' not in texts[target]):
                wrong.append(f"{path.name}: {name}#{anchor}")
    assert hits and wrong == []
