"""The web console in a real browser, in front of a real lab. One lab and one browser for all tests."""

import re
import socket
import time
from collections.abc import Iterator
from pathlib import Path

import needs
import pytest
from conftest import LabCluster, make_labs, web_service
from playwright.sync_api import Browser, Page, Route, expect, sync_playwright

from crm.console.web import headers
from crm.daemon.auth.sessions import Kind, Sessions
from crm.shell.lab import cluster
from messaging.wire import keyring

CHROMIUM = needs.browser()
"""The browser. Without its own windows and menus, it needs a third of the processor time."""
FLAGS = ["--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync"]
LIMIT_MS = 60_000
"""Time limit for a wait. Only a failing test reaches it."""
MORE = """
primitive mail ocf:heartbeat:Dummy op monitor interval=10s
primitive queue ocf:heartbeat:Dummy op monitor interval=10s
"""
USERS = r"""
set -e
cp /etc/passwd /etc/group /etc/shadow "$1"
echo 'carol:x:4242:4242::/:/bin/sh' >> "$1/passwd"
echo 'carol:$6$vigil$AEuf5xbZWo32VFpKzfVFEO1dC6g2lapcxYphP5/iJo1isMP9lXbGS8DaGSaWNQLW1b3d6p3SmO.Dtngs11m2d1:19000:0:99999:7:::' >> "$1/shadow"
sed -i '/^haclient:/d' "$1/group"
echo 'haclient:x:4300:carol' >> "$1/group"
for name in passwd group shadow; do mount --bind "$1/$name" "/etc/$name"; done
"""
"""Adds the user carol with the password "right horse"."""
pytestmark = [pytest.mark.integration, pytest.mark.needs("namespaces", "chromium", "ocf:heartbeat:IPaddr2")]


@pytest.fixture(scope="module")
def lab() -> Iterator[LabCluster]:
    with make_labs() as make:
        made = make(nodes=3, consoles=True)
        made.configure(web_service(made.lab) + MORE)
        made.wait_idle("n1")
        yield made


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    expect.set_options(timeout=LIMIT_MS)
    with sync_playwright() as playwright:
        started = playwright.chromium.launch(executable_path=CHROMIUM, args=FLAGS)
        yield started
        started.close()


def listens(path: Path) -> bool:
    with socket.socket(socket.AF_UNIX) as connection:
        return connection.connect_ex(str(path)) == 0


def link(lab: LabCluster, node: str = "n1") -> str:
    """Return the login link that `crm console` prints."""
    # The console of a node that was just switched on may start later than its crm.
    lab.wait(lambda: listens(lab.lab.console_socket(node)), f"the console of {node} does not listen")
    return lab.crm(node, "console").stdout.split()[0]


@pytest.fixture
def page(lab: LabCluster, browser: Browser) -> Iterator[Page]:
    """Open the overview as root on n1. Check that the page's security policy blocks nothing."""
    context = browser.new_context()
    opened = context.new_page()
    problems: list[str] = []
    opened.on("pageerror", lambda error: problems.append(str(error)))
    opened.on("console", lambda said: problems.append(said.text) if "Content Security Policy" in said.text else None)
    opened.goto(link(lab))
    expect(opened.locator("#headline")).to_be_visible()
    yield opened
    context.close()
    assert not problems


def test_a_link_opens_the_overview_once(lab: LabCluster, browser: Browser) -> None:
    address = link(lab)
    first, second = browser.new_context().new_page(), browser.new_context().new_page()
    first.goto(address)
    expect(first.get_by_role("heading", level=1)).to_have_text("All 3 services run")
    assert "#" not in first.url
    second.goto(address)
    expect(second.get_by_role("alert").or_(second.locator(".problem"))).to_contain_text("used already")
    first.context.close()
    second.context.close()


def test_without_a_login_no_data_is_shown(lab: LabCluster, browser: Browser) -> None:
    context = browser.new_context()
    page = context.new_page()
    page.goto(lab.lab.console_url("n1"))
    expect(page).to_have_url(re.compile("/login$"))
    assert "web-service" not in page.content()
    assert context.request.get(f"{lab.lab.console_url('n1')}/live/").status == 401
    context.close()


def test_logging_out_ends_the_session_at_every_node(lab: LabCluster, page: Page) -> None:
    cookies = page.context.cookies()
    page.get_by_role("button", name="Log out").click()
    expect(page).to_have_url(re.compile("/login$"))
    for node in lab.lab.nodes:
        page.context.add_cookies(cookies)
        page.goto(lab.lab.console_url(node))
        expect(page).to_have_url(re.compile("/login"))
        expect(page.locator(".problem")).to_have_text("Your session has ended. Log in to continue.")


def test_a_forged_cookie_is_refused_while_its_user_has_a_page_open(
    lab: LabCluster, page: Page, browser: Browser
) -> None:
    name = next(each["name"] for each in page.context.cookies() if each["name"].startswith("vigil-"))
    stranger = browser.new_context()
    made_up = f"{name}=session.{int(time.time()) + 3600}.1.{b'root'.hex()}.{'0' * 64}"
    with page.expect_response(lambda answer: "/live/" in answer.url):
        page.reload()
    expect(page.locator("#headline")).to_be_visible()
    for path, status in (("/", 303), ("/node/n1", 303), ("/summary", 401), ("/live/", 401)):
        answer = stranger.request.get(
            f"{lab.lab.console_url('n1')}{path}", headers={"Cookie": made_up}, max_redirects=0
        )
        assert (answer.status, "web-service" in answer.text()) == (status, False), path
    stranger.close()


@pytest.mark.workload("the console")
def test_the_page_shows_how_a_failed_node_is_replaced(lab: LabCluster, page: Page) -> None:
    """The node that runs the service dies. Another node serves the page."""
    serving = lab.place("web")
    if serving == "n1":
        lab.crm("n1", "resource", "move", "web-service", "n2")
        lab.wait(lambda: lab.place("web") == "n2", "web has not moved")
        serving = "n2"
    expect(page.locator("tbody", has_text="web-service").locator(".state").first).to_have_text(f"Started on {serving}")
    lab.ask("crash", node=serving)
    expect(page.locator("#headline")).to_contain_text(f"{serving} is offline")
    expect(page.get_by_role("heading", level=1)).to_have_text("All 3 services run")
    expect(page.locator("tbody", has_text="web-service").locator(".state").first).not_to_contain_text(serving)
    lab.ask("power-on", node=serving)
    expect(page.locator("#headline")).not_to_contain_text("offline")


def test_the_page_switches_to_another_node_when_its_own_dies(lab: LabCluster, page: Page) -> None:
    """The page was loaded before its console knew the other ones, so its own security policy permits none of them."""
    lab.wait_formed()

    def permit_no_other_console(route: Route) -> None:
        answer = route.fetch()
        policy = headers("/", ())["Content-Security-Policy"]
        route.fulfill(response=answer, headers={**answer.headers, "content-security-policy": policy})

    page.route(f"{lab.lab.console_url('n1')}/", permit_no_other_console, times=1)
    page.reload()
    page.wait_for_function("() => elsewhere.length === 2")
    lab.ask("crash", node="n1")
    expect(page).to_have_url(re.compile(f"^({lab.lab.console_url('n2')}|{lab.lab.console_url('n3')})/$"))
    expect(page.locator("#headline")).to_contain_text("n1 is offline")
    lab.ask("power-on", node="n1")
    lab.wait_formed()
    lab.wait_idle("n1")  # Resources return to n1, and the next test reads their places.


def test_a_move_shows_its_plan_first_and_its_progress_afterwards(lab: LabCluster, page: Page) -> None:
    before = lab.place("mail")
    there = lab.other(before)
    page.get_by_role("link", name="mail", exact=True).click()
    page.get_by_label("to").select_option(there)
    expect(page.locator("#move [name=lifetime]")).to_have_value("")
    page.locator("#move [name=lifetime]").select_option("1h")
    page.get_by_role("button", name="Show the plan").click()
    expect(page.locator("#plan")).to_contain_text(f"mail moves {before} → {there}")
    expect(page.locator(".same")).to_contain_text(f"crm resource move mail {there} 1h")
    assert lab.place("mail") == before, "showing the plan changes nothing"
    page.get_by_role("button", name=f"Move mail to {there}").click()
    expect(page.get_by_role("heading", level=1)).to_contain_text("done")
    expect(page.locator("#state")).to_contain_text(f"Started on {there}")
    assert lab.place("mail") == there
    assert "lifetime" in lab.crm("n1", "configure", "show", "xml").stdout, "the move has a lifetime"


def test_fencing_a_node_requires_typing_its_name(lab: LabCluster, page: Page) -> None:
    page.goto(f"{lab.lab.console_url('n1')}/do?command=crm node fence n3")
    expect(page.locator("#plan")).to_contain_text("n3 is fenced")
    page.get_by_label("to confirm").fill("n2")
    page.get_by_role("button", name="Switch n3").click()
    expect(page).to_have_url(re.compile("/do"))  # the browser does not send it
    form = {"command": "crm node fence n3", "typed": "n2", "csrf": page.locator("[name=csrf]").first.input_value()}
    answer = page.context.request.post(f"{lab.lab.console_url('n1')}/do", form=form)
    assert answer.status == 400
    assert "Type n3 to confirm" in answer.text()
    assert lab.online() == set(lab.lab.nodes)


def test_cross_site_forms_are_refused(lab: LabCluster, page: Page) -> None:
    address = f"{lab.lab.console_url('n1')}/do"
    answer = page.context.request.post(address, form={"command": "crm resource stop mail", "csrf": "0" * 32})
    assert answer.status == 400
    assert lab.place("mail")


def test_why_names_the_cause_and_its_proposal_brings_the_service_back(lab: LabCluster, page: Page) -> None:
    """An administrator has banned a resource from every node."""
    for node in lab.lab.nodes:
        lab.crm("n1", "resource", "ban", "queue", node)
    expect(page.get_by_role("heading", level=1)).to_contain_text("queue is down")
    page.get_by_role("link", name="Why?").click()
    expect(page.locator("#why")).to_contain_text("crm resource clear queue")
    page.locator("#why").get_by_role("link", name="Let the cluster choose the node").click()
    expect(page.locator("#plan")).to_contain_text("queue starts")
    page.get_by_role("button", name="Let the cluster choose the node").click()
    expect(page.get_by_role("heading", level=1)).to_contain_text("done")
    assert lab.place("queue")


def test_html_in_data_is_escaped(lab: LabCluster, page: Page) -> None:
    """Names, values and the output of agents may contain HTML."""
    lab.crm("n1", "configure", "property", "cluster-name=<img src=x onerror=alert(1)>")
    lab.crm("n1", "configure", "primitive", "odd", "ocf:heartbeat:Dummy", "params", "state=/tmp/<b>odd</b>&amp;")
    try:
        expect(page.locator("tbody", has_text="odd")).to_be_visible()
        page.reload()
        expect(page.locator(".brand")).to_have_text("<img src=x onerror=alert(1)>")
        page.goto(f"{lab.lab.console_url('n1')}/resource/odd")
        expect(page.locator("#parameters")).to_contain_text("/tmp/<b>odd</b>&amp;")
        page.goto(f"{lab.lab.console_url('n1')}/resource/%3Cscript%3Ealert(1)%3C%2Fscript%3E")
        expect(page.locator(".reason")).to_contain_text("<script>alert(1)</script>")
    finally:
        lab.crm("n1", "--force", "configure", "delete", "odd")
        lab.crm("n1", "configure", "property", "cluster-name=t")


def test_a_form_made_from_the_agents_description_creates_a_resource(lab: LabCluster, page: Page) -> None:
    page.get_by_role("link", name="Configuration").click()
    page.get_by_role("link", name="New resource").click()
    page.get_by_role("link", name="Dummy", exact=True).first.click()
    page.get_by_label("Name").fill("fresh")
    page.get_by_role("button", name="Show the plan").click()
    expect(page.locator(".steps")).to_contain_text("fresh starts")
    page.get_by_role("button", name="What if a node fails then?").click()
    expect(page.get_by_role("heading", level=1).last).to_contain_text("No single fault would leave a service down")
    expect(page.locator(".matrix thead")).to_contain_text("fresh")
    page.get_by_role("button", name="Back to the plan").click()
    expect(page.locator(".steps")).to_contain_text("fresh starts")
    assert "fresh" not in lab.crm("n1", "configure", "show").stdout
    page.get_by_role("button", name="Commit").click()
    expect(page.get_by_role("heading", level=1)).to_contain_text("done")
    assert lab.place("fresh")

    page.get_by_role("link", name="History").click()
    page.get_by_role("link", name="Compare or restore").first.click()
    expect(page.locator(".diff .old").first).to_contain_text("fresh")
    page.get_by_role("button", name="Commit").click()
    expect(page.get_by_role("heading", level=1)).to_contain_text("done")
    assert "fresh" not in lab.crm("n1", "configure", "show").stdout


def test_a_form_changes_parameters_after_its_plan(lab: LabCluster, page: Page) -> None:
    page.get_by_role("link", name="mail", exact=True).click()
    page.get_by_role("link", name="Change parameters").click()
    page.get_by_label("fake").fill("a <b>new</b> value")
    page.get_by_role("button", name="Show the plan").click()
    expect(page.get_by_role("heading", level=1)).to_have_text("Change mail?")
    expect(page.locator(".steps")).to_contain_text("mail reloads its parameters")
    page.get_by_role("button", name="Commit").click()
    expect(page.get_by_role("heading", level=1)).to_contain_text("done")
    assert "a <b>new</b> value" in lab.crm("n1", "configure", "show", "mail").stdout


def test_a_ticket_is_granted_and_revoked(lab: LabCluster, page: Page) -> None:
    lab.configure("rsc_ticket queue-needs siteA: queue loss-policy=stop")
    try:
        expect(page.locator("#headline")).to_contain_text("ticket siteA is not granted to this site")
        page.locator("#headline").get_by_role("link", name="Grant the ticket siteA").click()
        expect(page.locator("#plan")).to_contain_text("queue starts")
        page.get_by_label("I have checked this").check()
        page.get_by_role("button", name="Grant the ticket siteA").click()
        expect(page.get_by_role("heading", level=1)).to_contain_text("done")
        assert lab.place("queue")
        page.get_by_role("link", name="Overview").last.click()
        page.get_by_role("link", name="siteA", exact=True).click()
        page.get_by_role("link", name="Take it from this site").click()
        page.get_by_role("button", name="Revoke the ticket siteA").click()
        expect(page.locator("#headline")).to_contain_text("queue is down")
    finally:
        lab.crm("n1", "--force", "configure", "delete", "queue-needs")


def test_no_page_shows_a_typed_password(lab: LabCluster, page: Page) -> None:
    base = lab.lab.console_url("n1")
    page.goto(f"{base}/configuration")
    text = page.get_by_label("The configuration in the language of crm configure")
    text.fill(
        text.input_value()
        + "\nprimitive vault ocf:heartbeat:mysql params test_passwd='horse battery' meta target-role=Stopped\n"
    )
    page.get_by_role("button", name="Show the plan").click()
    expect(page.locator(".diff")).to_contain_text('test_passwd="******"')
    page.get_by_role("button", name="What if a node fails then?").click()
    page.get_by_role("button", name="Back to the plan").click()
    expect(page.locator(".diff")).to_contain_text('test_passwd="******"')
    assert "horse" not in page.content()
    page.get_by_role("button", name="Commit").click()
    expect(page.get_by_role("heading", level=1)).to_contain_text("done")
    try:
        assert "horse battery" in lab.crm("n1", "configure", "show", "xml").stdout
        for path in (
            "/configuration",
            "/resource/vault",
            "/resource/vault/parameters",
            "/history",
            "/review?version=1",
        ):
            page.goto(f"{base}{path}")
            assert "horse" not in page.content(), path
    finally:
        lab.crm("n1", "--force", "configure", "delete", "vault")


def test_a_user_who_may_only_read_sees_no_buttons_and_is_refused(lab: LabCluster, browser: Browser) -> None:
    """The page hides the actions that the daemon would refuse."""
    lab.configure("role viewer read xpath:/cib\nacl_target alice viewer\nproperty enable-acl=true")
    token = Sessions().issue(keyring.load(lab.lab.keys), Kind.LINK, "alice", int(time.time()))
    context = browser.new_context()
    page = context.new_page()
    try:
        page.goto(f"{lab.lab.console_url('n1')}/login#{token}")
        expect(page.locator(".who")).to_contain_text("alice")
        page.get_by_role("link", name="mail", exact=True).click()
        expect(page.locator("#state")).to_contain_text("Started")
        expect(page.get_by_role("link", name="Stop")).to_have_count(0)
        form = {"command": "crm resource stop mail", "csrf": page.locator("[name=csrf]").first.input_value()}
        answer = context.request.post(f"{lab.lab.console_url('n1')}/do", form=form)
        assert answer.status == 403
        assert "ermission denied" in answer.text()
        assert lab.place("mail")
    finally:
        context.close()
        lab.crm("n1", "configure", "property", "enable-acl=false")


def test_a_certificate_opens_a_session_until_it_is_revoked(lab: LabCluster, browser: Browser, tmp_path: Path) -> None:
    file = tmp_path / "bob.pem"
    lab.crm("n1", "cluster", "certificate", "bob", "--output", str(file), "--config", str(lab.lab.config("n1")))
    context = browser.new_context()
    page = context.new_page()
    page.goto(f"{lab.lab.console_url('n1')}/login")
    page.get_by_text("With a certificate").click()
    page.get_by_label("Certificate").set_input_files(file)
    expect(page.locator(".who")).to_contain_text("bob")
    lab.crm("n1", "cluster", "certificate", "--revoke", "bob")
    expect(page).to_have_url(re.compile("/login"))
    context.close()


@pytest.mark.needs("root")
def test_a_password_of_a_member_of_the_group_opens_a_session(lab: LabCluster, browser: Browser, tmp_path: Path) -> None:
    """The user exists only on this lab node, whose user files hide those of the host."""
    done = cluster.run(lab.lab, "n1", ["sh", "-c", USERS, "sh", str(tmp_path)], text=True, capture_output=True)
    assert done.returncode == 0, done.stderr
    context = browser.new_context()
    page = context.new_page()
    page.goto(f"{lab.lab.console_url('n1')}/history")
    page.get_by_label("User of n1").fill("carol")
    page.get_by_label("Password").fill("right horse")
    page.get_by_role("button", name="Log in", exact=True).click()
    expect(page.locator(".who")).to_contain_text("carol")
    expect(page).to_have_url(re.compile("/history$"))
    context.close()


def test_a_wrong_password_opens_nothing(lab: LabCluster, browser: Browser) -> None:
    context = browser.new_context()
    page = context.new_page()
    page.goto(f"{lab.lab.console_url('n1')}/login")
    page.get_by_label("User of n1").fill("nobody-of-that-name")
    page.get_by_label("Password").fill("secret")
    page.get_by_role("button", name="Log in", exact=True).click()
    expect(page.get_by_role("alert")).to_contain_text("Wrong name or password")
    assert "secret" not in page.content()
    context.close()
