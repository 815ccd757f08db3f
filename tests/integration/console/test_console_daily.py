"""Daily work in the web console, over HTTPS. After each job the test asks the cluster whether it has happened."""

import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import UTC, datetime
from http.client import HTTPSConnection
from pathlib import Path
from typing import Any

import browsing
import needs
import pytest
from browsing import Site, photograph
from conftest import web_service
from filling import look, send_twice
from playwright.sync_api import Error, Locator, Page, expect

from crm.admin.verbs.constraints import moves
from crm.admin.verbs.constraints.bans import read_bans
from crm.admin.verbs.resources import find, state_in
from crm.admin.verbs.target import edit
from crm.cib import windows, xml
from crm.cib.records import updates
from crm.config import credentials
from crm.config.certificates import Role
from crm.shell.lab import cluster
from crm.shell.lab.configuration import timers_for

pytestmark = [pytest.mark.extended, pytest.mark.integration, browsing.NEEDS]
AGENT = """#!/bin/sh
file=/run/light-$OCF_RESOURCE_INSTANCE
case $1 in
meta-data) echo '<resource-agent name="Light"><version>1.0</version><parameters><parameter name="path">
<shortdesc lang="en">Folder with the data</shortdesc><content type="string"/></parameter></parameters>
<actions><action name="monitor" timeout="20s"/></actions></resource-agent>' ;;
start) [ -e "${OCF_RESKEY_path:-/}" ] || { echo "ocf-exit-reason:$OCF_RESKEY_path: it's missing" >&2; exit 1; }
    echo $$ > "$file" ;;
stop) : > "$file" ;;
monitor) [ -s "$file" ] || exit 7 ;;
esac
"""
"""An agent that starts no program, so that 200 of them are cheap. Its file tells which start is in effect."""
SERVICES = """
primitive db ocf:test:Light params path=/etc op monitor interval=60s
primitive front ocf:test:Light description="The shop window" op monitor interval=60s
order db-first Mandatory: db front
rsc_defaults resource-stickiness=100
role viewer read xpath:/cib
role operator read xpath:/cib write meta:front:target-role
acl_target reader viewer
acl_target oper operator
property enable-acl=true
"""
NGINX = """
daemon off; master_process off; pid nginx.pid; error_log stderr;
events {{}}
http {{
    access_log off; large_client_header_buffers 4 64k;
    server {{
        listen 127.0.68.100:{port} ssl;
        ssl_certificate proxy.pem; ssl_certificate_key proxy.pem;
        {location}
    }}
}}
"""


@pytest.fixture(scope="module")
def site() -> Iterator[Site]:
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        agent = Path(folder, "test", "Light")
        agent.parent.mkdir()
        agent.write_text(AGENT)
        for each in (Path(folder), agent.parent, agent):
            each.chmod(0o755)
        with browsing.site(consoles=2, agents=[Path(folder)], timers=timers_for(5000)) as made:
            made.lab.configure(web_service(made.lab.lab).replace("=2s", "=60s").replace("=5s", "=60s") + SERVICES)
            made.lab.wait_idle("n1")
            yield made


@pytest.fixture
def page(site: Site) -> Iterator[Page]:
    site.lab.wait_idle("n1")
    with site.visit() as opened:
        yield opened


def call(site: Site, method: str, **params: Any) -> Any:
    with cluster.api(site.lab.lab, "n2") as client:
        return client.call(method, **params)


def cib(site: Site) -> Any:
    return xml.parse(call(site, "cib.query")["xml"])


def starts(site: Site, resource: str) -> dict[str, str]:
    """Ask the machines where a resource runs, and since which start."""
    nodes = site.lab.ask("status")["nodes"]
    files = {name: Path(f"/proc/{each['pid']}/root/run/light-{resource}") for name, each in nodes.items()}
    return {name: text for name, file in files.items() if file.exists() and (text := file.read_text())}


def press(within: Page | Locator, name: str) -> None:
    wanted = re.compile(f"^{name}")
    within.get_by_role("link", name=wanted).or_(within.get_by_role("button", name=wanted)).first.click()


def agree(page: Page, reason: str = "", outcome: str = ": done after") -> None:
    page.get_by_label("Reason").fill(reason)
    page.locator("#agree button").first.click()
    expect(page.locator("#state h1")).to_contain_text(outcome)


def tab(page: Page, path: str) -> Page:
    """Open another tab, and wait until it knows its way to the other console."""
    opened = page.context.new_page()
    opened.goto(path)
    opened.wait_for_function("() => elsewhere.length", polling=200)
    return opened


@contextmanager
def frozen(site: Site, node: str) -> Iterator[None]:
    """Make a console silent. Like a machine without power, it closes no connection."""
    pid = site.console_pid(node)
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)
        site.consoles[node].send_signal(signal.SIGCONT)  # nsenter stops with its child


def test_a_move_is_shown_with_its_reason_until_it_is_ended(site: Site, page: Page) -> None:
    there = site.lab.other(*starts(site, "front"))
    press(page, "front")
    expect(page.locator("#state")).to_contain_text("The shop window")
    expect(page.locator("#operations")).to_contain_text("20 s")
    look(page, "resource")
    page.locator("#move [name=node]").select_option(there)
    page.locator("#move [name=lifetime]").select_option("1h")
    press(page, "Show the plan")
    expect(page.locator("#plan")).to_contain_text(f"→ {there}")
    expect(page.locator("main")).to_contain_text("This holds for 1h")
    look(page, "plan")
    agree(page, "new <b>disk</b> (磁盘)")
    assert list(starts(site, "front")) == [there]
    look(page, "progress")
    press(page, "History")
    expect(page.locator("#log li", has_text=f"root moved front to {there}").first).to_contain_text("<b>disk</b> (磁盘)")
    press(page, "Overview")
    expect(page.locator("#holds")).to_contain_text(re.compile(rf"front is moved to {there} until \d.*root.*磁盘"))
    look(page, "overview")
    press(page, "End the move")
    agree(page)
    assert not list(read_bans(cib(site), 0))


def test_a_ban_is_made_by_keyboard_and_survives_an_update_of_the_page(site: Site, page: Page) -> None:
    def reach(control: Locator) -> None:
        expect(control).to_be_visible()
        for _ in range(80):
            page.keyboard.press("Tab")
            if control.evaluate("each => each === document.activeElement"):
                return
        pytest.fail(f"the keyboard does not reach {control}")

    (here,) = starts(site, "front")
    reach(page.get_by_role("link", name="front", exact=True))
    page.keyboard.press("Enter")
    reach(page.locator("#ban [name=node]"))
    page.keyboard.type(here)
    for key in ("Tab", "Tab", "Enter"):
        page.keyboard.press(key)
    reach(page.get_by_label("Reason"))
    page.keyboard.type("noisy fan\n")
    expect(page.locator("#state h1")).to_contain_text("done after")
    assert len(starts(site, "front").keys() - {here}) == len(starts(site, "front")) == 1
    page.goto("/resource/front")
    page.locator("#move [name=lifetime]").select_option("8h")
    page.locator("#move [name=lifetime]").focus()
    site.lab.crm("n1", "--force", "node", "standby", here)
    expect(page.locator("#move [name=node] option")).to_have_count(1)
    expect(page.locator("#move [name=lifetime]:focus")).to_have_value("8h")
    site.lab.crm("n1", "node", "online", here)
    press(page, "Lift the ban")
    agree(page)
    assert not list(read_bans(cib(site), 0))


def test_standby_and_back(site: Site, page: Page) -> None:
    (node,) = starts(site, "db")
    page.goto(f"/node/{node}")
    look(page, "node")
    press(page, "Move everything off it")
    agree(page, "new kernel")
    assert starts(site, "db") and node not in starts(site, "db")
    press(page, "Overview")
    press(page, f"Let {node} run services again")
    agree(page)
    assert not cib(site).xpath("//nvpair[@name='standby'][@value='on' or @value='true']")


def test_a_restart_does_what_its_plan_says(site: Site, page: Page) -> None:
    before = {name: starts(site, name) for name in ("db", "front")}
    page.goto("/resource/db")
    press(page, "Restart")
    expect(page.locator("#plan .steps")).to_contain_text("front")
    send_twice(page)
    expect(page.locator("#state h1")).to_contain_text(": done after")
    assert all(starts(site, name) not in ({}, old) for name, old in before.items())


@pytest.mark.parametrize(("path", "name"), [("/", ""), ("/resource/db", "db")])
def test_maintenance_has_an_end_and_a_reason(site: Site, page: Page, path: str, name: str) -> None:
    began = int(time.time())
    page.goto(path)
    page.get_by_label("Leave it alone for").select_option("2h")
    press(page, "Plan the maintenance")
    agree(page, "change 4711")
    (window,) = windows.windows(cib(site))
    assert window.name == name and began <= window.end_s - 7200 <= time.time()
    page.goto("/resource/db")
    expect(page.locator("#holds")).to_contain_text(re.compile(r"is in maintenance until \d.*change 4711"))
    expect(page.get_by_role("link", name="Resume")).to_have_count(0)
    press(page, "End the maintenance")
    agree(page)
    assert not cib(site).xpath("//nvpair[starts-with(@name, 'maintenance')][@value='true']")


@pytest.mark.needs("ocf:heartbeat:Stateful")
def test_a_switchover_shows_the_lag_and_waits_for_it(site: Site, page: Page) -> None:
    def primary() -> str:
        (node,) = moves.active_on(find(state_in(cib(site)), "stores"), promoted=True)
        return node

    def delay(seconds: int) -> None:
        for node in site.lab.lab.nodes:
            call(site, "attribute.update", node=node, name="replication-store", value=str(seconds), lifetime="reboot")

    site.lab.configure("primitive store ocf:heartbeat:Stateful\nclone stores store meta promotable=true clone-max=2")
    try:
        expect(page.locator("#grid")).to_contain_text(re.compile(r"Promoted on n\d, unpromoted"))
        (standby,) = set(site.lab.places("stores")) - {primary()}
        delay(3)
        page.goto("/resource/stores")
        expect(page.locator("#replication")).to_contain_text("3 s")
        photograph(page, "replicated")
        press(page, f"Make {standby} the primary")
        delay(42)
        expect(page.locator("#plan")).to_contain_text("42 s")
        agree(page, outcome="under way")
        assert primary() != standby
        delay(0)
        expect(page.locator("#state h1")).to_contain_text("done after")
        assert primary() == standby
    finally:
        site.lab.crm("n1", "--force", "configure", "delete", "stores", "store")


def test_a_reader_gets_no_buttons(site: Site) -> None:
    before = starts(site, "front")
    with site.visit("reader") as page:
        for path in ("/", "/resource/front", "/node/n1", "/do?command=crm resource stop front"):
            page.goto(path)
            assert not page.locator("main").locator("[href^='/do'], [href^='/conf'], form button").count(), path
        assert post(page, "/do", command="crm resource stop front") == 403
    assert starts(site, "front") == before


def post(page: Page, path: str, **form: str) -> int:
    script = """async ([path, form]) => (await fetch(path, {method: "POST", body: new URLSearchParams(form)})).status"""
    return int(page.evaluate(script, [path, form | {"csrf": page.locator(".who [name=csrf]").input_value()}]))


def test_an_operator_gets_exactly_the_buttons_of_the_role(site: Site) -> None:
    with site.visit("oper") as page:
        untouched = cib(site).get("epoch")
        for path, buttons in (("/resource/db", []), ("/node/n1", []), ("/resource/front", ["Restart", "Stop"])):
            page.goto(path)
            assert page.locator("main").locator(".button, button").all_inner_texts() == buttons
        for path in ("/configuration", "/configuration/fencing", "/configuration/edit/front"):
            page.goto(path)
            assert set(page.locator("main .button").all_inner_texts()) <= {"Fencing", "Versions"}
        assert cib(site).get("epoch") == untouched
        for button, runs in (("Restart", True), ("Stop", False), ("Start", True)):
            before = starts(site, "front")
            page.goto("/resource/front")
            press(page, button)
            agree(page)
            assert starts(site, "front") != before and bool(starts(site, "front")) == runs
    with site.visit() as page:
        page.goto("/availability")
        assert "oper stopped front" in "".join(page.locator("[data-service=front]").all_text_contents())


def test_a_failed_service_offers_to_undo_the_change_before(site: Site, page: Page) -> None:
    site.lab.crm("n1", "--force", "--reason", "bigger disk", "resource", "param", "db", "set", "path", "/ect")
    site.lab.crm("n1", "resource", "meta", "web-service", "set", "priority", "7")
    site.lab.wait_idle("n1")
    expect(page).to_have_title(re.compile("^✗ Down"))
    expect(page.locator("#spoken")).to_contain_text("down")
    look(page, "overview-down")
    for name in ("front", "db"):
        page.goto(f"/resource/{name}")
        expect(page.locator("#suspects li").first).to_contain_text("root changed path of db bigger disk")
        assert "db's" not in page.locator("#why").inner_text()
    expect(page.locator("#state")).to_contain_text("/ect: it's missing")
    look(page, "resource-down")
    press(page, "Undo this change")
    agree(page, outcome="done")
    site.lab.wait(lambda: bool(starts(site, "db") and starts(site, "front")), "the services are not back")
    assert cib(site).xpath("//nvpair[@name='path' or @name='priority']/@value") == ["7", "/etc"]
    site.lab.crm("n1", "resource", "cleanup", "db")


def test_an_update_shows_its_progress(site: Site, page: Page) -> None:
    stopped = updates.Update(("n1", "n2", "n3"), ("n1",), updates.Step.RUN, driver="n1", problem="exit code 100")
    with cluster.api(site.lab.lab, "n1") as client:
        edit(client, lambda document: updates.write(document, stopped))
        try:
            expect(page.locator("#update li")).to_have_text(["n1 done", "n2 stopped: exit code 100", "n3 waits"])
            look(page, "update")
        finally:
            edit(client, updates.remove)


def test_watching_a_power_cut(site: Site, page: Page) -> None:
    site.lab.crm("n1", "--force", "--wait", "resource", "move", "db", "n3")
    site.lab.crm("n1", "resource", "clear", "db")
    rehearsal = tab(page, "/what-if")
    look(rehearsal, "what-if")
    site.lab.ask("crash", node="n3")
    try:
        expect(page.locator("#headline")).to_contain_text("n3 is offline")
        expect(rehearsal.locator("#link")).to_contain_text("out of date")
        site.lab.wait_idle("n1")
        (node,) = starts(site, "db")
        expect(page.locator("[data-name^='db '] .state")).to_have_text(f"Started on {node}")
        press(page, "History")
        expect(page.locator("#log li", has_text="n3 is lost").first).to_contain_text("services ran again after")
        look(page, "history")
        press(page, "n3 is lost")
        expect(page.locator(".timeline")).to_contain_text("n3 was switched off")
        look(page, "story")
        press(page, "Availability")
        row = page.locator("[data-service=db]").first
        row.locator("summary").click()
        expect(row).to_contain_text("n3 was")
        assert row.locator("rect.down").count()
        look(page, "availability")
    finally:
        site.lab.ask("power-on", node="n3")
        site.lab.wait_formed()


def test_the_other_pages_are_accessible(site: Site, page: Page) -> None:
    site.lab.configure("primitive far ocf:test:Light meta target-role=Stopped\nrsc_ticket far-needs east: far")
    try:
        for path in ("versions", "clusters", "ticket/east", "nowhere", "login"):
            page.goto(f"/{path}")
            look(page, path.partition("/")[0])
        page.goto("/resource/far")
    finally:
        site.lab.crm("n1", "--force", "configure", "delete", "far-needs", "far")
    expect(page.locator("#link")).to_contain_text("There is no resource far")


def test_pages_and_actions_work_without_scripts(site: Site) -> None:
    before = starts(site, "front")
    with site.browser.new_context(base_url=site.url(), java_script_enabled=False) as context:
        context.set_default_timeout(browsing.LIMIT_MS)
        page = context.new_page()
        page.goto("/do?command=resource+restart+front")
        page.get_by_label("Or paste the link here").fill(site.token())
        press(page, "Log in with this link")
        expect(page.locator("#plan")).to_contain_text("front")
        agree(page)
    assert starts(site, "front") not in ({}, before)


def test_no_page_stays_green_without_a_connection(site: Site, page: Page) -> None:
    pages = [tab(page, "/"), tab(page, "/what-if")]
    with frozen(site, "n2"):
        with frozen(site, "n1"):
            for each in pages:
                expect(each).to_have_title(re.compile(r"^\? No connection"))
                expect(each.locator(".headline.good")).to_have_count(0)
                expect(each.locator(f"#link a[href^='{site.url('n2')}']")).to_be_visible()
            look(pages[0], "no-connection")
        expect(pages[0]).to_have_title(re.compile("^✓ OK"))
        expect(pages[0].locator(".headline.good")).to_be_visible()


def test_twenty_tabs_stay_current(site: Site, page: Page) -> None:
    tabs = [page, *(tab(page, path) for path in (["/", "/resource/front"] * 10)[1:])]
    site.lab.crm("n1", "resource", "stop", "front")
    try:
        for each in tabs:
            expect(each.locator("h1")).to_contain_text("topped on purpose")
    finally:
        for each in tabs:
            each.close()
        site.lab.crm("n1", "resource", "start", "front")


def test_every_page_continues_after_a_power_cut_of_its_node(site: Site, page: Page) -> None:
    def certificate() -> str:
        return ssl.get_server_certificate((site.host("n1"), site.port))

    page.goto("/do?command=crm resource start front")
    agree(page)
    paths = ["/", "/history", "/configuration", page.url.removeprefix(site.url()), "/do?command=resource+restart+front"]
    tabs, editor, known = [tab(page, path) for path in paths], tab(page, "/configuration"), certificate()
    editor.locator("#text").fill("# not saved")
    site.lab.ask("crash", node="n1")
    try:
        for each, path in zip(tabs, paths, strict=True):
            expect(each).to_have_url(site.url("n2") + path)
        expect(tabs[3].locator("h1")).to_contain_text("outcome not known")
        expect(editor.locator("#link")).to_contain_text("Your entries stay")
        expect(editor.locator("#text")).to_have_value("# not saved")
        expect(tabs[0].locator("#headline")).to_contain_text("n1 is offline")
        assert len({each.locator(".who [name=csrf]").input_value() for each in tabs}) == 1, "all share one session"
        site.lab.wait_idle("n2")
        before = starts(site, "front")
        tabs[4].reload()
        agree(tabs[4])
        assert starts(site, "front") not in ({}, before)
    finally:
        site.power_on("n1")
    assert certificate() == known


@contextmanager
def proxy(site: Site, folder: Path, location: str) -> Iterator[str]:
    """Run nginx. Its certificate is from the cluster, but for an address that no console has."""
    host, port = "127.0.68.100", browsing.free_port("127.0.68.100")
    until = datetime.now(UTC) + credentials.BROWSER_LIMIT
    credentials.write(folder / "proxy.pem", credentials.issue(site.lab.lab.keys, "proxy", Role.CONSOLE, until, [host]))
    (folder / "nginx.conf").write_text(NGINX.format(port=port, location=location))
    with subprocess.Popen([needs.program("nginx"), "-p", folder, "-c", "nginx.conf", "-e", "stderr"]) as nginx:
        try:
            site.lab.wait(lambda: nginx.poll() is not None or browsing.listens(host, port), "nginx does not listen")
            yield f"https://{host}:{port}"
        finally:
            nginx.terminate()


def manuals_location(console: str) -> str:
    (location,) = re.findall(r"location / \{.*?\}", (needs.ROOT / "docs/guide/console.md").read_text(), re.DOTALL)
    return str(location).replace("https://127.0.0.1:5414", console)


@pytest.mark.needs("nginx", "openssl")
def test_the_sites_certificate_a_proxy_on_the_socket_and_a_silent_cluster(site: Site, tmp_path: Path) -> None:
    host = site.host("n3")
    with tempfile.TemporaryDirectory(dir="/tmp") as folder, socket.socket() as silent:
        request = f"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=site -keyout - -addext subjectAltName=IP:{host}"
        own = Path(folder, "site.pem")
        own.write_bytes(subprocess.run(["openssl", *request.split()], capture_output=True, check=True).stdout)
        for each in (folder, own):
            shutil.chown(each, browsing.SERVICE_USER)
        silent.bind((host, 0))
        other = f"https://{host}:{silent.getsockname()[1]}"
        site.start_console("n3", "--certificate", str(own), "--socket", f"{folder}/socket", "--cluster", other)
        try:
            with closing(HTTPSConnection(host, site.port, context=ssl.create_default_context(cafile=own))) as client:
                client.request("GET", "/login")
                assert b"User of n3" in client.getresponse().read()
            with (
                proxy(site, tmp_path, manuals_location(f"http://unix:{folder}/socket")) as url,
                site.visit(url=url, ignore_https_errors=True) as page,
            ):
                assert [(x["secure"], x["httpOnly"], x["sameSite"]) for x in page.context.cookies()] == [
                    (True, True, "Strict")
                ]
                assert post(page, "/login", user="mistyped", password="wrong") == 403
                site.lab.wait(lambda: "'mistyped' from 127.0.0.1" in site.lab.lab.log("n3").read_text(), "not logged")
                press(page, "Clusters")
                expect(page.locator(f"[data-cluster='{other}']")).to_contain_text("does not answer")
        finally:
            os.kill(site.console_pid("n3"), signal.SIGTERM)
            site.consoles.pop("n3").wait()


@pytest.mark.needs("nginx")
@pytest.mark.parametrize("sockets", [True, False])
def test_behind_the_manuals_reverse_proxy(site: Site, tmp_path: Path, sockets: bool) -> None:
    location = manuals_location(f"{site.url()}; proxy_bind {browsing.PROXY}")
    with (
        proxy(site, tmp_path, location if sockets else re.sub(".*[Uu]pgrade.*", "", location)) as url,
        site.visit(url=url, ignore_https_errors=True) as page,
    ):
        assert [each["secure"] for each in page.context.cookies()] == [True]
        page.context.add_cookies([{"name": f"other{n}", "value": "x" * 4000, "url": url} for n in range(4)])
        frames: list[object] = []
        page.on("websocket", lambda opened: opened.on("framereceived", lambda frame: frames.append(frame)))
        page.reload()
        acting = page.context.new_page()
        for verb, state in (("stop", "Stopped"), ("start", "Started")):
            acting.goto(f"/do?command=crm resource {verb} front")
            agree(acting)
            assert bool(starts(site, "front")) == (verb == "start")
            expect(page.locator("[data-name^='front '] .state")).to_contain_text(state)
        assert bool(frames) == sockets
        if sockets:
            assert post(page, "/login", user="mistyped", password="wrong") == 403
            site.lab.wait(lambda: "'mistyped' from 127.0.0.1" in site.lab.lab.log("n1").read_text(), "not logged")


@pytest.mark.needs("nginx")
def test_the_browser_trusts_the_cluster_only_for_its_consoles(site: Site, page: Page, tmp_path: Path) -> None:
    with proxy(site, tmp_path, "return 200;") as url, pytest.raises(Error, match="ERR_CERT_"):
        page.goto(url)


def test_two_hundred_resources(site: Site) -> None:
    site.lab.crm("n1", "--wait", "--reason", "before the flood", "resource", "restart", "front")
    names = [f"r{number}" for number in range(200)]
    site.lab.configure("".join(f"primitive {name} ocf:test:Light\n" for name in names))
    site.lab.wait_idle("n1")
    with site.visit() as page:
        expect(page.locator("h1")).to_have_text("All 203 services run")
        page.get_by_role("searchbox").fill(f"r137 {next(iter(starts(site, 'r137')))}")
        expect(page.locator("#found")).to_have_text("1 of 204")
        press(page, "r137")
        press(page, "Stop")
        agree(page)
        assert not starts(site, "r137")
        press(page, "History")
        for text in ("root stopped r137", "root added r0, r1, r10, r100 and 196 more", "before the flood"):
            expect(page.locator("#log")).to_contain_text(text)
        while page.locator("[rel=next]").count():
            page.goto(str(page.locator("[rel=next]").get_attribute("href")))
        expect(page.locator("#log")).to_contain_text("The logs of the nodes begin here")
        (kib,) = re.findall(r"VmRSS:\s*(\d+)", Path(f"/proc/{site.console_pid('n1')}/status").read_text())
        assert int(kib) < 120 * 1024
