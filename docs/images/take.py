"""Takes the pictures of README and docs from a real run: .venv/bin/python docs/images/take.py

A lab with three nodes runs a few services. The node that serves the web page loses its power. `overview.png` shows the
cluster afterwards, `failover.png` the timeline, and `configuration.png` the page with the forms.
"""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

from playwright.sync_api import sync_playwright

from crm.admin.verbs.logins import login_links
from crm.shell.lab import cluster
from crm.shell.lab.client import ask
from crm.shell.lab.layout import Isolation, Lab

HERE = Path(__file__).parent
NAME = "pictures"
SIZE = {"width": 1120, "height": 720}
SERVICES = """
property stonith-enabled=true stonith-action=off cluster-name=shop
rsc_defaults resource-stickiness=100
primitive power stonith:fence_vigil_lab params ip={power} ipport={port} pcmk_host_list="n1 n2 n3" op monitor interval=60s
primitive web-ip ocf:vigil:IPaddr params ip={address} cidr_netmask=24 op monitor interval=5s
primitive web ocf:vigil:WebServer params port=80 op monitor interval=2s
group shop web-ip web
primitive mail ocf:heartbeat:Dummy op monitor interval=10s
primitive db ocf:pacemaker:Stateful op monitor interval=10s role=Promoted op monitor interval=11s role=Unpromoted
clone database db meta promotable=true
primitive cache ocf:heartbeat:Dummy op monitor interval=10s
clone caches cache
order data-first Mandatory: database:promote mail:start
colocation near-cache inf: shop caches
"""  # noqa: E501


def main() -> None:
    """Make the lab, break it, take the pictures, and take the lab away."""
    lab, _ = cluster.plan(NAME, nodes=3, isolation_wanted=Isolation.MACHINE, consoles=True)
    cluster.up(lab)
    try:
        cluster.wait_for(lambda: cluster.online(lab) == set(lab.nodes), 90, "the cluster has not formed")
        text = SERVICES.format(power=lab.power_address, port=lab.power_port(), address=lab.service_address)
        crm = [sys.executable, "-m", "crm.shell.main"]
        command = [*crm, "--wait", "configure", "load", "update", "-"]
        cluster.run(lab, "n1", command, input=text, text=True, stdout=subprocess.DEVNULL)
        said = cluster.run(lab, "n1", ["crm_resource", "--locate", "-r", "web"], capture_output=True, text=True).stdout
        victim = said.split()[-1]
        ask(lab, "crash", node=victim)
        cluster.run(lab, next(node for node in lab.nodes if node != victim), [*crm, "status"], capture_output=True)
        photograph(lab, next(node for node in lab.nodes if node != victim), victim)
    finally:
        cluster.down(NAME)


def photograph(lab: Lab, node: str, victim: str) -> None:
    """Take the pictures at the console of a surviving node."""
    with cluster.api(lab, node) as client:
        link = login_links(client)[0]
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(
            executable_path=shutil.which("chromium-headless-shell") or shutil.which("chromium")
        )
        page = browser.new_page(viewport=SIZE)
        page.goto(link)
        page.get_by_text(f"{victim} is offline").first.wait_for()
        page.get_by_role("heading", name="services run").wait_for()
        page.wait_for_timeout(2500)  # colours that mark a change fade
        page.screenshot(path=HERE / "overview.png")
        page.get_by_role("link", name="History").click()
        page.get_by_role("link", name=f"{victim} is lost").first.click()
        page.locator(".timeline").wait_for()
        page.screenshot(path=HERE / "failover.png")
        page.get_by_role("link", name="Configuration").click()
        page.locator(".graph").wait_for()
        page.screenshot(path=HERE / "configuration.png")
        browser.close()


if __name__ == "__main__":
    main()
