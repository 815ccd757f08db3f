"""The pages of a service and of its nodes, with nginx and its mirrored folder."""

import re

import browsing
import pytest
from filling import fill, look, press
from playwright.sync_api import expect

from crm.shell.lab import cluster

pytestmark = [
    *(pytest.mark.extended, pytest.mark.integration, pytest.mark.timeout(900)),
    *(browsing.NEEDS, pytest.mark.needs("systemd", "nginx", "rsync")),
]


def on(site, node, line):
    ended = cluster.run(site.lab.lab, node, ["sh", "-ec", line], input="", text=True, capture_output=True)
    assert not ended.returncode, ended.stdout + ended.stderr
    return ended.stdout


@pytest.fixture(scope="module")
def site():
    with browsing.site(2, consoles=1, systemd=True) as made:
        lab = made.lab.lab
        made.lab.configure(
            "property stonith-enabled=true spare-check-interval=20s\nprimitive power stonith:fence_vigil_lab params "
            f'ip={lab.power_address} ipport={lab.power_port()} pcmk_host_list="n1 n2" op monitor interval=60s\n'
        )
        for node in lab.nodes:
            on(
                made,
                node,
                "mkdir /srv/www; echo 'server { listen 80; root /srv/www; }' > /etc/nginx/sites-enabled/default",
            )
        on(made, "n1", "echo first | tee /srv/www/index.html > '/srv/www/<b> & c'; systemctl restart nginx")
        on(made, "n1", f"crm protect nginx --ip {lab.service_address} --check http://localhost/ --folder /srv/www")
        yield made


def test_the_page_names_the_cause_of_a_broken_spare_and_a_drill_proves_the_repair(site):
    with site.visit() as page:
        expect(page.locator("#tie-breaker")).to_contain_text("n2: in reach")
        look(page, "service-overview")
        page.goto("/resource/nginx")
        expect(page.locator("#clients")).to_contain_text(
            f"n2 gets an answer from http://{site.lab.lab.service_address}"
        )
        expect(page.locator("#failover")).to_contain_text(re.compile(r"Yes.*n2 has never served it", re.S))
        expect(page.locator("#writes")).to_contain_text("n1 has seen all its writes")
        expect(page.locator("#loss")).to_contain_text("Its last changes")
        expect(page.locator("#facts")).to_contain_text("/srv/www")
        expect(page.locator("#journal")).to_contain_text("Started nginx")
        look(page, "service-good")

        on(site, "n2", "echo 'bogus on;' > /etc/nginx/conf.d/x.conf")
        expect(page.locator("#failover")).to_contain_text(re.compile(r"it stays down.*n2 cannot take over", re.S))
        expect(page.locator("#findings")).to_contain_text("/etc/nginx/conf.d/x.conf")
        expect(page.locator("#state.warning")).to_be_visible()
        look(page, "service-broken")
        page.locator("#failover").get_by_role("link", name="n2").click()
        expect(page.locator("#machine")).to_contain_text(re.compile(r"Vigil \d.*n1: up.* free.*power", re.S))
        expect(page.locator("#findings")).to_contain_text("n2 cannot take over")
        assert "does not start at boot" not in page.locator("main").inner_text()
        expect(page.locator("#state.warning")).to_be_visible()
        look(page, "service-node")

        on(site, "n2", "rm /etc/nginx/conf.d/x.conf")
        page.goto("/resource/nginx")
        expect(page.locator("#state.good")).to_be_visible()
        press(page, "Run a drill …")
        look(page, "service-drill")
        press(page, "Run a drill of nginx")
        expect(page.locator("#state")).to_contain_text("n2 has served nginx")
        look(page, "service-drilled")
        page.goto("/resource/nginx")
        expect(page.locator("#failover")).to_contain_text("n2 has last served it")
        expect(page.locator("#failover")).to_contain_text(re.compile(r"last drill on n2, .* has passed. Its gap was"))
        press(page, "on n2")
        expect(page.locator("#journal")).to_contain_text("Stopped nginx")
        look(page, "service-journal")
        page.goto("/history")
        assert "root added" in (told := page.locator("main").inner_text()) and "the record" not in told
        assert "(crm_config)" not in told
        look(page, "service-history")


def test_a_finding_is_accepted_on_the_page(site):
    with site.visit() as page:
        page.goto("/resource/nginx")
        on(site, "n2", "echo '# only here' > /etc/nginx/conf.d/y.conf")
        expect(page.locator("#findings")).to_contain_text("y.conf differs")
        press(page, "Accept this finding")
        page.get_by_label("I have checked this").check()
        press(page, "Accept this finding")
        page.goto("/resource/nginx")
        expect(page.locator("#findings")).to_contain_text("Accepted")
        expect(page.locator("#state.good")).to_be_visible()
        on(site, "n2", "rm /etc/nginx/conf.d/y.conf")


def test_an_accepted_condition_and_a_maintenance_promise_nothing(site):
    on(site, "n1", "crm resource meta nginx set accepted-conditions 'test-failed nodes-differ'")
    on(site, "n2", "echo 'bogus on;' > /etc/nginx/conf.d/z.conf")
    with site.visit() as page:
        page.goto("/resource/nginx")
        expect(page.locator("#failover")).to_contain_text(re.compile(r"Not for certain.*n2 cannot take over", re.S))
        on(site, "n1", "crm maintenance on nginx")
        expect(page.locator("#clients")).to_contain_text("Not known")
    on(site, "n2", "rm /etc/nginx/conf.d/z.conf; crm --wait maintenance off nginx")


def test_a_deleted_file_is_restored_from_the_page(site):
    on(site, "n1", "rm '/srv/www/<b> & c'")
    site.lab.wait(lambda: "<b> & c" in on(site, "n1", "crm files list nginx"), "the bin lacks the file")
    with site.visit() as page:
        page.goto("/resource/nginx")
        press(page, "Restore kept files …")
        look(page, "service-files")
        press(page, "Restore …", "Restore files of nginx")
        expect(page.locator("#state")).to_contain_text("1 restored on n1")
    assert on(site, "n1", "cat '/srv/www/<b> & c'") == "first\n"


def test_a_udp_service_has_no_green_tick_until_a_command_checks_it(site):
    listen = "import socket, time; s = socket.socket(type=2); s.bind(('', 1812)); time.sleep(1e6)"
    units = {
        "radius.service": f'[Service]\nExecStart=/usr/bin/python3 -c "{listen}"',
        "radius-sum.service": "[Service]\nType=oneshot\nExecStart=/bin/true",
        "radius-sum.timer": "[Timer]\nOnCalendar=daily",
    }
    for node in site.lab.lab.nodes:
        for name, text in units.items():
            on(site, node, f"cat > /etc/systemd/system/{name} <<'END'\n{text}\nEND")
    on(site, "n1", "systemctl start radius radius-sum.timer")
    with site.visit() as page:
        for check, heading, answer in (("", "done, but not proven", "Not tested"), ("true", "done after", "Yes")):
            page.goto("/configuration/start")
            press(page, "Protect an application")
            ip = f"{site.lab.lab.service_address}"[:-1] + "7"
            command = check and f"{check} {ip}"  # Only a command that names the address counts as a client.
            fill(page, {"Units": "radius radius-sum.timer", "Address": ip, "Check": command})
            press(page, "Show the plan", "Commit")
            expect(page.get_by_role("heading", level=1)).to_contain_text(heading)
            look(page, f"service-udp-protected-{check}")
            page.goto("/resource/radius")
            expect(page.locator("#clients .said")).to_have_text(answer)
            expect(page.locator("#failover .said")).to_contain_text(answer)
            expect(page.locator("#state.good")).to_have_count(len(check) and 1)
            expect(page.locator("#facts")).to_contain_text("has not run yet, and runs next at")
            look(page, f"service-udp-{check}")
    on(site, "n1", "crm unprotect radius")


def test_a_drill_is_offered_only_while_a_spare_is_online(site):
    with site.visit() as page:
        page.goto("/resource/nginx")
        offer = page.locator("#failover").get_by_role("link", name="Run a drill …")
        expect(offer).to_be_visible()
        on(site, "n1", "crm --force --wait node standby n2")
        expect(offer).to_have_count(0)
        on(site, "n1", "crm --wait node online n2")
        expect(offer).to_be_visible()
