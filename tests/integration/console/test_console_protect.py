"""The console protects a running unit, shows its address, and gives it back."""

import browsing
import pytest
from filling import fill, look, press
from playwright.sync_api import expect

from crm.shell.lab import cluster

pytestmark = [pytest.mark.extended, pytest.mark.integration, browsing.NEEDS, pytest.mark.needs("systemd")]
UNIT = "[Service]\nExecStart=/usr/bin/python3 -m http.server -d /usr/share/doc 8080\n[Install]\nWantedBy=multi-user.target\n"
# The nodes have no cron. The form only has to take the file away from it.
CRON = r"""printf '#!/bin/sh\nexec sleep infinity\n' > /usr/sbin/cron; chmod 755 /usr/sbin/cron
mkdir -p /etc/cron.d /var/spool/cron/crontabs; touch /etc/crontab; echo '@yearly root true' > /etc/cron.d/shop"""


def test_the_form_protects_a_unit_and_gives_it_back() -> None:
    with browsing.site(2, consoles=1, systemd=True) as site, site.visit() as page:
        lab = site.lab.lab

        def on(node: str, line: str) -> str:
            return cluster.run(lab, node, ["sh", "-c", line], input=UNIT, text=True, capture_output=True).stdout

        site.lab.configure("property stonith-enabled=false")
        on("n1", "cat > /etc/systemd/system/shop.service; systemctl enable --now shop")
        before = on("n1", "systemctl show -p MainPID,UnitFileState shop")
        press(page, "Get started")
        press(page, "Protect an application")
        fill(page, {"Units": "shop", "Address": lab.service_address, "Check": "http://localhost:8080/"})
        look(page, "protect-form")
        on("n2", "cat > /etc/systemd/system/shop.service")
        for node in ("n1", "n2"):
            on(node, CRON)
        fill(page, {"Cron jobs": "/etc/cron.d/shop"})
        press(page, "Show the plan")
        expect(page.locator(".command")).to_contain_text("--cron /etc/cron.d/shop")
        expect(page.locator(".command")).to_contain_text(f"crm protect shop.service --ip {lab.service_address}")
        browsing.photograph(page, "protect-plan")
        press(page, "Commit")
        expect(page.locator("#state")).to_contain_text("n2 gets an answer")
        assert on("n1", "systemctl is-active cron-of-shop; grep -c yearly /etc/cron.d/shop").split() == ["active", "0"]
        look(page, "protect-done")
        page.goto("/")
        expect(page.locator("tr.d0 .address")).to_have_text(lab.service_address)
        look(page, "protect-overview")
        page.goto("/resource/shop")
        press(page, "Give back to systemd …")
        press(page, "Show the plan")
        press(page, "Commit")
        expect(page.locator("#state")).to_contain_text("shop.service runs on n1 under systemd")
        assert on("n1", "systemctl show -p MainPID,UnitFileState shop") == before

        site.lab.configure(
            "primitive app ocf:heartbeat:Dummy\nprimitive db systemd:absent\ncolocation app-with-db inf: app db"
        )
        site.lab.wait_idle("n1")
        page.goto("/")
        expect(page.get_by_role("heading", level=1)).to_contain_text("db and app are down")
        browsing.photograph(page, "protect-outage")
