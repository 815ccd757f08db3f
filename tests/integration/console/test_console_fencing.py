"""Fencing is set up, and a machine is replaced, in the browser."""

import shutil
from contextlib import ExitStack

import browsing
import pytest
from fenced_labs import devices, plugged, setup
from filling import fill, look, press
from playwright.sync_api import expect

from crm.shell.lab.layout import Isolation

pytestmark = [pytest.mark.extended, browsing.NEEDS]


def test_plugs_are_set_up_and_a_machine_is_replaced() -> None:
    with (
        browsing.site(2, 1, isolation_wanted=Isolation.PROCESS) as site,
        plugged(site.lab) as (plugs, at),
        site.visit() as page,
        ExitStack() as afterwards,
    ):
        afterwards.callback(site.consoles["n1"].kill)  # Without namespaces, it does not end with its node.
        plugs["n1"].password = plugs["n2"].password = "sesame7"
        page.goto("/configuration/fencing/setup?way=watchdog")
        look(page, "fencing-watchdog")
        press(page, "All ways")
        look(page, "fencing-ways")
        press(page, "A switched plug for each node (Tasmota, Shelly)")
        fill(page, {f"Device that switches {node}": place for node, place in at.items()})
        press(page, "Show the plan")
        expect(page.locator("main [role=alert]")).to_contain_text("it needs a password")
        fill(page, {"Password": "sesame7", "Options": "on_delay=0"})
        press(page, "Show the plan")
        look(page, "fencing-plan")
        assert "sesame7" not in page.content() and not devices(site.lab)
        page.get_by_label("n2, n1 may be switched off now").check()
        wired, plugs["n1"].wired = plugs["n1"].wired, lambda _: None  # A working plug would end this console.
        press(page, "Set up and test")
        expect(page.locator("#state")).to_contain_text("n2 went down")
        expect(page.locator("#state")).to_contain_text("If n2 fails, its services start elsewhere")
        expect(page.locator("#state")).to_contain_text("but n1 ran on")
        look(page, "fencing-done")
        assert not devices(site.lab)
        at["n1"] = at["n1"].replace("127.0.0.1", "localhost")  # n1 remembers the address that has failed.
        words = (*(f"{node}={place}" for node, place in at.items()), "--password", "sesame7", "--option", "on_delay=0")
        plugs["n1"].wired = wired
        setup(site.lab, "plug", *words, "--no-test")
        assert devices(site.lab) == ["fence-n1", "fence-n2"]

        page.goto("/node/n2")
        press(page, "Replace the machine …")
        current = page.locator("[aria-current=step]")
        expect(current).to_contain_text("Keep services off it")
        site.lab.crm("n1", "node", "standby", "n2")
        expect(current).to_contain_text("Take the old machine out")
        look(page, "replace-old")
        site.lab.ask("power-off", node="n2")
        expect(current).to_have_count(0)
        press(page, "Go on with the new machine")
        expect(current).to_contain_text("crm cluster invite n2")
        shutil.rmtree(site.lab.lab.state_dir("n2"))
        site.lab.ask("power-on", node="n2")
        expect(current).to_contain_text("Test its fencing")
        look(page, "replace-new")
        press(page, "Let it run services")
        expect(page.locator("main")).to_contain_text("crm node online n2")
