"""`crm fencing setup` on real nodes, with imitations of plugs that cut the nodes' power."""

from collections.abc import Callable

from conftest import LabCluster
from fenced_labs import SERVICE, devices, plugged, refusal, setup, setup_with_test

from crm.shell.lab.layout import Isolation


def test_plugs_are_checked_tested_and_configured_and_then_recover_a_service(
    make_lab: Callable[..., LabCluster],
) -> None:
    made = make_lab(isolation_wanted=Isolation.PROCESS)
    with plugged(made) as (plugs, at):
        right = ("plug", f"n1={at['n1']}", f"n2={at['n2']}", "--option", "on_delay=0")
        assert "n1 and n2 have the same device" in refusal(made, "plug", f"n1={at['n1']}", f"n2={at['n1']}")
        assert "add --test to allow the test" in refusal(made, *right)
        assert not devices(made) and all(each.on for each in plugs.values())

        wired, plugs["n1"].wired = plugs["n1"].wired, lambda _: None
        assert "but n1 ran on" in refusal(made, *right, "--test")
        assert not devices(made) and all(each.on for each in plugs.values())
        plugs["n1"].wired = wired

        said = setup_with_test(made, *right)
        assert "n2 went down, and no other node" in said
        assert "If n2 fails, its services start elsewhere after about 4 s" in said
        assert devices(made) == ["fence-n1", "fence-n2"]
        assert "fail" not in made.crm("n1", "status").stdout.lower()
        assert setup(made, *right).startswith("unchanged")
        plugs["n1"].mac = "0200000000FF"
        assert "another plug than that of n1" in refusal(made, *right, "--no-test")

        made.configure(SERVICE)
        made.wait(lambda: made.places("shop") == ["n2"], "shop has not started")
        made.configure("property fencing-action=off")
        made.ask("pause", node="n2")
        made.wait(lambda: "n1" in made.crm("n1", "resource", "locate", "shop").stdout, "shop was not recovered")
        assert not plugs["n2"].on
        assert "n2 is not online" in refusal(made, *right)
