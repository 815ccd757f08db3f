"""A browser that is logged in at the console of n1."""

import contextlib
import re
from collections.abc import Iterator

import needs
from playwright.sync_api import Page, sync_playwright
from rig import LIMIT_S, Rig


@contextlib.contextmanager
def browsing(rig: Rig) -> Iterator[Page]:
    """Yield the page. The calling thread stays in the rig's network, so use one of its own."""
    rig.run("n1", "systemctl start vigil-console")
    rig.wait("n1", "ss -Htln sport 5414 | grep -q .")
    (login,) = set(re.findall(r"/login#\S+", rig.run("n1", "crm console")))
    rig.enter()
    with sync_playwright() as playwright, playwright.chromium.launch(executable_path=needs.browser()) as browser:
        page = browser.new_page(base_url="https://10.77.0.1:5414", ignore_https_errors=True)
        page.set_default_timeout(LIMIT_S * 1000)
        page.goto(login)
        page.locator("#headline").wait_for()
        yield page
