"""The overview has one row for each service, with eleven and with forty of them."""

import browsing
import pytest
from filling import look
from playwright.sync_api import expect

pytestmark = [pytest.mark.extended, pytest.mark.integration, pytest.mark.timeout(900), browsing.NEEDS]
NAMES = ("shop", "wiki", "mail", "kea-dhcp4-server", "openvpn-server-office", "named", "git", "print", "files", "ldap")


def service(name: str, ip: str, agent: str = "ocf:vigil:Dummy") -> str:
    address = f"primitive {name}-ip ocf:vigil:IPaddr params ip={ip}"
    return f"{address}\nprimitive {name}-app {agent}\ngroup {name} {name}-ip {name}-app\n"


def test_each_service_has_one_row_whose_parts_stay_unfolded() -> None:
    with browsing.site(2, consoles=1) as site, site.visit() as page:
        lab, network = site.lab.lab, site.lab.lab.service_address.rpartition(".")[0]
        site.lab.configure(
            "property stonith-enabled=true\nrsc_defaults resource-stickiness=1\nprimitive power stonith:fence_vigil_lab "
            f'params ip={lab.power_address} ipport={lab.power_port()} pcmk_host_list="n1 n2" op monitor interval=60s\n'
            + "".join(service(name, f"{network}.{at}") for at, name in enumerate(NAMES, 100))
            + "primitive worker ocf:vigil:Dummy\nlocation only print rule -inf: #uname ne n1\n"
        )

        def row(name: str):
            return page.locator("tbody", has=page.get_by_role("link", name=name, exact=True))

        expect(page.get_by_role("heading", level=1)).to_have_text("All 11 services run")
        expect(page.locator("#grid tbody:not(.heading) tr:visible")).to_have_count(12)
        expect(row("shop").locator(".address")).to_have_text(f"{network}.100")
        expect(row("worker").locator(".failover .good")).to_contain_text("Yes")
        expect(row("shop").locator(".failover .unknown")).to_contain_text("Not tested")
        expect(row("print").locator(".failover .warning")).to_have_text("Failover: No")
        expect(row("print").locator(".finding")).to_have_text("If n1 dies, it stays down.")

        page.get_by_role("button", name="Parts of wiki").click()
        expect(row("wiki").get_by_role("link", name="wiki-app")).to_be_visible()
        site.lab.crm("n1", "--force", "resource", "ban", "wiki", site.lab.place("wiki-app"))
        expect(row("wiki").locator(".finding")).to_contain_text("it was banned from")
        expect(row("wiki").locator(".failover")).to_have_text("Failover: No")
        expect(page.get_by_role("button", name="Parts of wiki")).to_be_focused()
        expect(row("wiki").get_by_role("link", name="wiki-app")).to_be_visible()
        look(page, "overview-11")

        more = "".join(service(f"site-{at}", f"{network}.{at + 110}") for at in range(28))
        site.lab.configure(more + service("broken", f"{network}.150", "systemd:absent"))
        expect(page.locator("#grid tr.d0")).to_have_count(41)
        expect(page.get_by_role("heading", level=1)).to_contain_text("broken is down")
        expect(row("site-27").locator(".failover")).to_contain_text("Not tested")
        expect(row("wiki").get_by_role("link", name="wiki-app")).to_be_visible()
        look(page, "overview-40")

        page.get_by_label("Needs attention").check()
        expect(row("broken")).to_be_visible()
        expect(row("print")).to_be_visible()
        expect(row("shop")).to_be_hidden()
        row("print").locator(".failover a").click()
        expect(page.locator("#failover")).to_contain_text("If n1 dies, it stays down")
