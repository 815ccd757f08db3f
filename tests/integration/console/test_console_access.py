"""The console gives a running unit a probe port and a DNS name."""

import re
import subprocess

import browsing
import pytest
from data_faults.services import sh
from filling import fill, press
from name_servers import NAME, NEEDS, Zone, dig
from playwright.sync_api import expect

pytestmark = [pytest.mark.extended, pytest.mark.integration, browsing.NEEDS, pytest.mark.needs("systemd", *NEEDS)]
UNIT = "[Service]\nExecStart=/bin/busybox httpd -f -p 8080\n[Install]\nWantedBy=multi-user.target\n"


def test_the_form_takes_a_pasted_key_and_never_shows_it() -> None:
    with browsing.site(2, consoles=1, systemd=True) as site, site.visit() as page:
        lab = site.lab.lab
        enter = ["nsenter", "--target", lab.keeper_pid.read_text().strip(), "--net", "--"]
        zone = Zone(lab.shared / "zone", "10.77.0.251", "10.77.0.252")
        for address in (zone.primary, zone.secondary):
            subprocess.run([*enter, "ip", "address", "add", f"{address}/24", "dev", "lan0"], check=True)
        site.lab.configure("property stonith-enabled=false")
        for node in lab.nodes:
            sh(site.lab, node, f"printf '{UNIT}' > /etc/systemd/system/shop.service; systemctl daemon-reload")
        sh(site.lab, "n1", "systemctl start shop")
        with zone.bind(enter), zone.knot(enter):
            press(page, "Get started")
            press(page, "Protect an application")
            name = {"DNS name": NAME, "DNS addresses": "n1=10.77.0.1 n2=10.77.0.2", "DNS servers": zone.primary}
            fill(page, {"Units": "shop", "Probe port": "8099", **name, "DNS key": zone.key.read_text()})
            press(page, "Show the plan")
            expect(page.locator(".command")).to_contain_text(f"--probe-port 8099 --dns-name {NAME}")
            assert re.search(r'secret "(.*)"', zone.key.read_text())[1] not in page.content()
            press(page, "Commit")
            expect(page.locator("#state")).to_contain_text(f"{NAME} leads to n1 on all its servers")
            expect(page.locator("#state")).to_contain_text("The probe port 8099 answers only on n1")
            assert dig(enter, zone.secondary) == ["10.77.0.1"]
