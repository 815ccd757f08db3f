"""A browser moves a service onto a volume. The health then notices a firewall that closes the volume's port."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from playwright.sync_api import expect
from rig import LIMIT_S, Rig
from rig_console import browsing
from rig_image import call
from rig_recipes import ADDRESS
from rig_stages import MARKS
from volume_service import move, service

pytestmark = [pytest.mark.extended, *MARKS, pytest.mark.needs("chromium", "nft")]


def protect_in_a_browser(rig: Rig) -> None:
    with browsing(rig) as page:
        page.goto("/configuration/start")
        page.get_by_role("link", name="Protect an application").first.click()
        for label, value in {"Units": "rows", "Address": ADDRESS, "Data": "/srv/data '/srv/more files'"}.items():
            page.get_by_label(label, exact=True).fill(value)
        page.locator("details.more summary").first.click()
        # A firewall outside of the machines does not see the TCP connection in a tunnel.
        page.get_by_label("Trusted network", exact=True).fill("10.77.2.0/24")
        page.get_by_role("button", name="Show the plan").click()
        page.get_by_text("rows will stop while its last changes are copied.").wait_for()
        page.get_by_label("I agree to this").check()
        page.get_by_role("button", name="Commit").click()
        expect(page.locator("#state")).to_contain_text("n2 has each flushed write", timeout=LIMIT_S * 1000)


def close_the_port(rig: Rig) -> None:
    """The present connection stays, as with a firewall that tracks connections."""
    rig.run("n1", "crm configure property spare-check-interval=20s")
    chain = 'chain in { type filter hook ingress devices = { "n1-1", "n1-2" } priority 0;'
    call(*rig.inside, "nft", f"table netdev wall {{ {chain} tcp dport 7789 tcp flags == syn drop; }}; }}")
    reported = "crm status --json | grep -q 'a firewall blocks TCP port 7789'"
    rig.wait("n2", reported)
    call(*rig.inside, "nft", "delete table netdev wall")
    rig.wait("n2", f"! {reported}")


def test_the_form_sets_up_a_volume_and_its_port_is_checked_again() -> None:
    with service() as (rig, client), ThreadPoolExecutor() as thread:
        thread.submit(protect_in_a_browser, rig).result()
        assert "Traceback" not in (journal := rig.run("n1", "journalctl -u vigil-console")), journal
        move(rig, client, "n2")
        close_the_port(rig)
