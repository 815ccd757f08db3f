"""A cluster is built in the browser, beginning with an empty one. After each job the test asks the cluster."""

from collections.abc import Iterator

import browsing
import pytest
from browsing import Site
from filling import commit, fill, look, open_form, press, submit
from playwright.sync_api import Page, expect

from crm.cib import xml
from crm.shell.lab import cluster

pytestmark = [pytest.mark.extended, browsing.NEEDS, pytest.mark.needs("nginx", "ocf:heartbeat:nginx", "fence_ipmilan")]
NGINX = """pid /run/nginx.pid;
error_log /var/log/nginx/error.log;
events {}
http { access_log off; server { listen 80; location / { add_header X-Vigil-Node $hostname; return 200 "$hostname\\n"; } } }
"""
ODD = """<img src=x onerror=alert(1)> "it's" \\ &amp; 集群"""


def stored(site: Site, path: str) -> object:
    """Ask a node that does not serve the console."""
    return xml.parse(site.lab.crm("n2", "configure", "show", "xml").stdout).xpath(f"string({path})")


def value(site: Site, owner: str, name: str) -> object:
    return stored(site, f"//*[@id='{owner}']//nvpair[@name='{name}']/@value")


def dummies(site: Site, *names: str) -> None:
    site.lab.configure("".join(f"primitive {name} ocf:heartbeat:Dummy op monitor interval=1h\n" for name in names))
    site.lab.wait_idle("n1")


@pytest.fixture(scope="module")
def site() -> Iterator[Site]:
    """A cluster that the guide has led from nothing to a fence device and a protected address."""
    with browsing.site(consoles=1) as made:
        lab = made.lab.lab
        with made.visit() as page:
            browsing.photograph(page, "empty")
            press(page, "Get started")
            expect(page.locator("[aria-current=step]")).to_contain_text("Set up fencing")
            press(page, "Add a fence device")
            page.get_by_role("searchbox").fill("vigil lab")
            press(page, "fence_vigil_lab")
            for node in lab.nodes:
                page.get_by_label(node, exact=True).check()
            submit(page, {"Name": "power", "ip": lab.power_address, "ipport": str(lab.power_port())}, "fence-device")
            press(page, "Next step")
            look(page, "guide")
            expect(page.locator("[aria-current=step]")).to_contain_text("Add a service")
            press(page, "Choose a service")
            look(page, "agents")
            press(page, "virtual-ip")
            submit(page, {"ip": lab.service_address, "cidr_netmask": "24"}, "wizard")
            press(page, "Next step")
            expect(page.get_by_role("heading", level=1)).to_have_text("Your services are protected")
        yield made


@pytest.fixture
def page(site: Site) -> Iterator[Page]:
    with site.visit() as found:
        yield found


def test_the_guide_ends_with_an_address_on_a_node(site: Site) -> None:
    lab = site.lab
    addresses = cluster.run(lab.lab, lab.place("vip"), ["ip", "address"], text=True, capture_output=True).stdout
    assert f"{lab.lab.service_address}/24" in addresses
    assert value(site, "power", "pcmk_host_list") == "n1 n2 n3"


def test_a_wizard_does_not_replace_what_it_has_made_before(site: Site, page: Page) -> None:
    page.goto("/configuration/wizard/virtual-ip")
    fill(page, {"ip": "192.0.2.7"})
    press(page, "Show the plan")
    expect(page.get_by_role("alert")).to_contain_text("vip exists already")
    browsing.photograph(page, "wizard-again")
    assert value(site, "vip", "ip") == site.lab.lab.service_address


def test_clones_run_on_every_node(site: Site, page: Page) -> None:
    dummies(site, "cache")
    open_form(page, "New clone")
    submit(page, {"Resource or group": "cache"})
    assert sorted(site.lab.places("cache")) == ["n1", "n2", "n3"]
    site.lab.configure("primitive db ocf:vigil:Stateful op monitor interval=1h")
    site.lab.wait_idle("n1")
    open_form(page, "New promotable clone")
    submit(page, {"Resource or group": "db", "clone-max": "2"}, "clone")
    site.lab.wait(lambda: "Promoted: [" in site.lab.crm("n2", "status").stdout, "there is no primary")
    assert len(site.lab.places("db")) == 2


def test_constraints_place_and_order_resources(site: Site, page: Page) -> None:
    dummies(site, "mail", "spool")
    goal = site.lab.other(site.lab.place("spool"))
    open_form(page, f"Edit {goal}")
    submit(page, {"New attribute/called": "disk", "New attribute/value": "fast"}, "node-form")
    open_form(page, "By attribute or time")
    conditions = {"Condition 1/Node attribute": "disk", "Condition 1/Value": "fast", "Period/From": "2020-01-01 08:00"}
    submit(page, {"Resource": "spool", **conditions}, "rule")
    open_form(page, "Together or apart")
    submit(page, {"Resource": "mail", "Other resource": "spool"}, "colocation")
    assert site.lab.place("mail") == site.lab.place("spool") == goal
    page.goto("/resource/mail")
    press(page, "Run after …")
    submit(page, {"Resource": "spool"})
    assert stored(site, "//rsc_order[@first='spool']/@then") == "mail"
    page.goto("/configuration/form/location?resource=spool")
    submit(page, {"Strength": "never runs", "Node": goal})
    assert site.lab.place("mail") == site.lab.place("spool") not in ("", goal)
    open_form(page)
    look(page, "configuration")
    press(page, "Edit location-spool", "Delete …")
    commit(page)
    assert site.lab.place("mail") == goal


def test_a_set_keeps_three_resources_apart(site: Site, page: Page) -> None:
    names = ("dns1", "dns2", "dns3")
    site.lab.configure("".join(f"primitive {x} Dummy\nlocation {x}-home {x} 100: n1\n" for x in names))
    site.lab.wait_idle("n1")
    open_form(page, "Several together or apart")
    members = {f"Resources of set 1, place {place}": name for place, name in enumerate(names, 1)}
    submit(page, {"Strength": "never runs", **members}, "sets")
    assert sorted(map(site.lab.place, names)) == ["n1", "n2", "n3"]
    open_form(page, "Edit colocation-dns1-dns2-dns3")
    submit(page, {"Strength": "only runs"})
    assert set(map(site.lab.place, names)) == {"n1"}


def test_markup_stays_text_through_a_mistake_and_a_rollback(site: Site, page: Page) -> None:
    dummies(site, "odd")
    open_form(page, "Edit odd")
    fill(page, {"fake": ODD, "Description": ODD, "migration-threshold": "3", "start/timeout": "soon"})
    press(page, "Show the plan")
    expect(page.get_by_role("alert")).to_contain_text("start, timeout: expected a time")
    fill(page, {"start/timeout": "45s"})
    press(page, "Show the plan")
    page.get_by_text("The same on a node").click()
    look(page, "form-plan")
    commit(page)
    assert value(site, "odd", "fake") == stored(site, "//*[@id='odd']/@description") == ODD
    assert value(site, "odd", "migration-threshold") == "3"
    assert stored(site, "//*[@id='odd']//op[@name='start']/@timeout") == "45s"
    open_form(page)
    expect(page.locator(".objects").first).to_contain_text(ODD)
    press(page, "Versions")
    with page.expect_navigation():
        page.locator("a[href^='/review?version=']").first.click()
    commit(page)
    assert value(site, "odd", "fake") == "" and site.lab.place("odd")


def test_the_plan_of_a_repair_names_the_start(site: Site, page: Page) -> None:
    site.lab.configure("primitive typo ocf:heartbeat:Dummy params state=/nowhere/typo")
    site.lab.wait_idle("n1")
    assert not site.lab.places("typo")
    open_form(page, "Edit typo")
    fill(page, {"state": "/run/typo"})
    press(page, "Show the plan")
    assert "typo starts" in page.locator("main").inner_text()
    commit(page)
    site.lab.wait(lambda: bool(site.lab.place("typo")), "typo does not start")


def test_two_editors_keep_each_others_work(site: Site, page: Page) -> None:
    dummies(site, "shop")
    open_form(page, "Edit shop")
    editor = page.context.new_page()
    editor.goto("/configuration")
    text = editor.locator("textarea")
    text.fill(text.input_value().replace("primitive shop Dummy", "primitive shop Dummy params fake=typed"))
    site.lab.configure("primitive shop Dummy params fake=theirs meta priority=5 op monitor interval=1h")
    dummies(site, "billing")

    fill(page, {"fake": "mine"})
    press(page, "Show the plan")
    expect(page.locator(".sides td")).to_have_text(["mine", "theirs"])
    look(page, "form-conflict")
    submit(page, {})
    assert (value(site, "shop", "fake"), value(site, "shop", "priority")) == ("mine", "5")

    press(editor, "Show the plan")
    expect(editor.locator(".sides td")).to_contain_text(["fake=typed", "fake=mine"])
    look(editor, "text-conflict")
    press(editor, "Check again")
    commit(editor)
    assert value(site, "shop", "fake") == "typed" and site.lab.place("billing")


def test_a_plan_that_the_state_has_outdated_is_shown_again(site: Site, page: Page) -> None:
    site.lab.configure("primitive batch Dummy\nlocation ready batch rule -inf: not_defined ready")
    site.lab.wait_idle("n1")
    open_form(page, "Edit batch")
    fill(page, {"target-role": "Stopped"})
    press(page, "Show the plan")
    site.lab.crm("n1", "node", "status-attr", "n1", "set", "ready", "1")
    site.lab.wait(lambda: site.lab.place("batch") == "n1", "batch does not start")
    site.lab.wait_idle("n1")
    page.get_by_label("Reason").fill("too early")
    press(page, "Commit")
    expect(page.locator(".steps")).to_contain_text("batch stops")
    expect(page.get_by_label("Reason")).to_have_value("too early")
    assert value(site, "batch", "target-role") == ""
    commit(page)
    assert not site.lab.places("batch")


def end_session(page: Page) -> None:
    """End the session behind the browser's back. The cookie stays, as after an expiry."""
    cookies = page.context.cookies()
    page.evaluate(
        "fetch('/logout', {method: 'POST', body: new URLSearchParams(new FormData(document.querySelector('.who')))})"
    )
    page.context.add_cookies(cookies)


def log_in_again(site: Site, page: Page) -> None:
    expect(page.get_by_role("alert")).to_contain_text("Your entries are kept")
    fill(page, {"Or paste the link here": site.token()})
    press(page, "Log in with this link")


def test_typed_text_survives_the_end_of_a_login(site: Site, page: Page) -> None:
    open_form(page)
    end_session(page)
    text = page.locator("textarea")
    text.fill(text.input_value() + "primitive late Dummy\n")
    expect(page.locator("#findings")).to_contain_text("Your login has ended")
    press(page, "Show the plan")
    with site.visit("alice") as other:
        other.goto(page.url.partition("next=")[2])
        expect(other.locator("main")).to_contain_text("belong to another user")
    log_in_again(site, page)
    commit(page)
    assert site.lab.place("late")


def test_a_password_reaches_the_cluster_and_no_page(site: Site, page: Page) -> None:
    pages: list[str] = []
    page.goto("/configuration/new?agent=stonith:fence_ipmilan")
    page.get_by_label("n2", exact=True).check()
    fill(
        page,
        {
            "Name": "board",
            "ip": "127.0.0.1",
            "password": "horse 'battery'",
            "hexadecimal_kg": "c0ffee77",
            "target-role": "Stopped",
        },
    )
    for button in ("Show the plan", "Back to the form", "Show the plan"):
        press(page, button)
        pages.append(page.content())
    end_session(page)
    press(page, "Commit")
    log_in_again(site, page)
    assert value(site, "board", "password") == ""
    commit(page)
    open_form(page, "Edit board")
    pages.append(page.content())
    submit(page, {"username": "admin"})
    assert [value(site, "board", name) for name in ("username", "password", "hexadecimal_kg")] == [
        "admin",
        "horse 'battery'",
        "c0ffee77",
    ]
    open_form(page, "Edit board")
    site.lab.crm("n2", "resource", "param", "board", "set", "password", "their-horse")
    fill(page, {"password": "my-horse"})
    press(page, "Show the plan")
    expect(page.get_by_role("alert")).to_contain_text("Somebody else has changed the same values")
    pages.append(page.content())
    submit(page, {})
    assert value(site, "board", "password") == "my-horse"
    assert not [each for each in pages if "horse" in each or "c0ffee77" in each]


@pytest.mark.needs("redis-server", "ocf:heartbeat:redis")
def test_a_database_wizard_checks_and_prepares_the_nodes(site: Site, page: Page) -> None:
    lab, address = site.lab, site.lab.lab.service_address.rpartition(".")[0] + ".120"
    open_form(page, "New resource", "redis")
    for node in ("n1", "n2"):
        page.get_by_label(node, exact=True).check()
    fill(page, {"id": "store", "ip": lab.lab.service_address})
    press(page, "Show the plan")
    expect(page.get_by_role("alert")).to_contain_text("vip already uses")
    look(page, "prerequisites")
    fill(page, {"ip": address})
    press(page, "Show the plan")
    assert "n2 gets a copy" in page.locator("main").inner_text()
    commit(page)
    password = cluster.run(
        lab.lab, "n1", ["cibsecret", "get", "store-delay", "password"], text=True, capture_output=True
    ).stdout.strip()
    assert password, page.locator("main").inner_text()
    ask = ["timeout", "10", "redis-cli", "-h", address, "-a", password, "info", "replication"]
    lab.wait(
        lambda: "state=online" in cluster.run(lab.lab, "n3", ask, text=True, capture_output=True).stdout,
        "no standby follows",
        browsing.LIMIT_MS / 1000,
    )
    lab.crm("n1", "--force", "--wait", "resource", "stop", "store-copies")


def test_a_web_server_from_forms_survives_a_power_cut(site: Site, page: Page) -> None:
    lab = site.lab
    for node in lab.lab.nodes:
        cluster.run(
            lab.lab, node, ["tee", "/run/web.conf"], input=NGINX, text=True, capture_output=True
        ).check_returncode()
    open_form(page, "New resource")
    page.get_by_role("searchbox").fill("web proxy heartbeat")
    press(page, "nginx")
    fill(page, {"Name": "server", "configfile": "/run/web.conf"})
    press(page, "Show the plan")
    expect(page.locator("main")).not_to_contain_text("shorter than")
    commit(page)
    open_form(page, "New group")
    submit(page, {"Name": "web", "Members, place 1": "vip", "Members, place 2": "server"}, "group")
    open_form(page, "On a node")
    submit(page, {"Resource": "web", "Node": "n3"})
    open_form(page, "Edit properties")
    submit(page, {"fencing-action": "off"}, "properties")
    open_form(page, "Fencing")
    look(page, "fencing")
    press(page, "Levels n3")
    submit(page, {"Level 1, place 1": "power"}, "levels")
    assert stored(site, "//fencing-level[@target='n3']/@devices") == "power"

    lab.watch()
    assert lab.server() == "n3"
    began = lab.ask("crash", node="n3")["at"]
    try:
        lab.wait(lambda: any(node != "n3" for _, node in lab.answers(began)), "no other node answers")
        assert "n3" in lab.fenced_since(began)
        lab.wait_idle("n1")
        open_form(page, "Fencing", "Configuration", "Edit n3")
        submit(page, {"New attribute/called": "broken", "New attribute/value": "fan"})
        assert stored(site, "//node[@uname='n3']//nvpair[@name='broken']/@value") == "fan"
        page.goto("/configuration/wizard/postgresql")
        fill(page, {"id": "other", "ip": lab.lab.service_address.rpartition(".")[0] + ".121"})
        press(page, "Show the plan")
        expect(page.get_by_role("alert")).to_contain_text("n3")
        browsing.photograph(page, "wizard-node-off")
    finally:
        lab.ask("power-on", node="n3")
        lab.wait_formed()
        lab.wait_idle("n1")
