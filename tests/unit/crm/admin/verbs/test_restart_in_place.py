"""A restart stays on its node, and judges the whole service. The policy engine plays the cluster."""

import time

import pytest

from crm.admin.commands.costs import EVERYTHING, Client, Refused
from crm.admin.commands.resources import Restart
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs import ended_restarts, lifecycle, resources
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.problems import VerbError
from crm.cib import xml
from crm.forecast.rehearsal import fault_simulation
from crm.forecast.review.apply import apply
from crm.forecast.review.command import review
from crm.policy import forecast, inject

SITE = """
node 1: n1
node 2: n2
primitive ip ocf:vigil:Dummy
primitive web ocf:vigil:Dummy op monitor interval=10s
group shop ip web
location elsewhere shop 50: n2
property fencing-enabled=false
rsc_defaults resource-stickiness={} migration-threshold=1
"""


class Site(DocumentTarget):
    """Only its stickiness keeps shop on n1. `at_start` is called when the ban has ended."""

    def __init__(self, stickiness="100", more=""):
        configuration = Configuration(xml.empty())
        configuration.apply(parse(SITE.format(stickiness) + more), Mode.CREATE)
        self.cib, self.at_start = configuration.root, lambda: None
        super().__init__(self.cib, check=False)
        self.cib.set("have-quorum", "1")
        for node in ("n1", "n2"):
            inject.node_up(self.cib, node)
            self.call("wait")

    def call(self, method, /, **params):
        if method != "wait":
            return super().call(method, **params)
        if self.leftovers() == ["cli-ban-shop-on-other-nodes-restart"]:
            self.at_start()
        assert list(forecast.rounds(self.cib, int(time.time())))[-1].at_rest
        return {}

    def leftovers(self):
        return [each.get("id") for each in self.cib.iter("rsc_location") if each.get("id") != "elsewhere"]

    def fail(self, nodes):
        for node in nodes:
            inject.operation(self.cib, "web", inject.OperationSpec("web", "start", 0, node, 1), int(time.time()))


@pytest.mark.parametrize("stickiness", ["100", "INFINITY"])
@pytest.mark.parametrize("name", ["shop", "ip", "web"])
def test_a_restart_and_its_plan_stay_on_the_node(name, stickiness):
    site = Site(stickiness)
    assert {each.destination for each in review(Restart(name), site).steps} == {"", "n1"}
    assert apply(Restart(name), site, EVERYTHING) == ["n1"]
    assert site.leftovers() == []


@pytest.mark.parametrize(
    ("nodes", "text"),
    [
        (["n1", "n2"], "shop is down: the start of web failed on n1 and n2"),
        (["n1"], "has left n1, and runs on n2: the start of web failed"),
    ],
)
def test_a_broken_release_is_an_error(nodes, text):
    site = Site()
    site.at_start = lambda: site.fail(nodes)
    with pytest.raises(VerbError, match=text):
        apply(Restart("shop"), site, EVERYTHING)
    assert site.leftovers() == []


def test_a_release_that_keeps_crashing_is_an_error_and_the_next_one_is_not():
    def crash():
        for _ in range(2):
            list(forecast.rounds(site.cib, now := int(time.time())))
            fault_simulation.fail(site.cib, inject.OperationSpec("web", "monitor", 10_000, "n1", 7), now)

    site = Site()
    lifecycle.set_meta(site, ("shop",), "migration-threshold", "INFINITY")
    site.at_start = crash
    with pytest.raises(VerbError, match="shop keeps failing on n1: the monitor of web failed"):
        apply(Restart("shop"), site, EVERYTHING)
    site.at_start = lambda: None
    assert apply(Restart("shop"), site, EVERYTHING) == ["n1"]


FIRST = "primitive db ocf:vigil:Dummy\n"


@pytest.mark.parametrize(
    "ties",
    [
        "order o Mandatory: db shop",
        "primitive q ocf:vigil:Dummy\norder o Mandatory: db q shop",
        "clone dbs db\norder o Mandatory: dbs shop\ncolocation c inf: shop dbs",
    ],
)
def test_a_service_that_restarts_with_another_one_stays_on_its_node(ties):
    site = Site(more=FIRST + ties)
    assert [each.destination for each in review(Restart("db"), site).steps if each.what == "web"] == ["", "n1"]
    apply(Restart("db"), site, EVERYTHING)
    assert resources.locate(site, "web")[0].node == "n1" and site.leftovers() == []


def test_no_preference_chooses_the_next_primary():
    site = Site(more=f"{FIRST}clone dbs db meta promotable=true\ncolocation c inf: shop dbs:Promoted")
    site.call("attribute.update", node="n1", name="master-db", value="5", lifetime="reboot")
    site.call("wait")
    assert resources.locate(site, "web") and not lifecycle.preferences_for_restart(site, "db")


@pytest.mark.parametrize("client", [Client.SHELL_IN_SCRIPT, Client.TOOL_IN_SCRIPT, Client.CONSOLE])
@pytest.mark.parametrize("name", ["shop", "web"])
def test_a_restart_is_refused_while_a_need_is_down(name, client):
    site = Site(more=f"{FIRST}order o Mandatory: db shop symmetrical=false")
    lifecycle.set_meta(site, ("shop",), "await-needs", "true")
    assert apply(Restart(name), site, client.tolerated) == ["n1"]
    lifecycle.stop(site, "db")
    site.call("wait")
    with pytest.raises(Refused, match="not start again: it needs db, which is down"):
        apply(Restart(name), site, client.tolerated)
    assert resources.locate(site, "web")


def test_a_member_that_is_meant_to_be_stopped_is_no_error():
    site = Site()
    lifecycle.stop(site, "web")
    site.call("wait")
    assert apply(Restart("shop"), site, EVERYTHING) == ["n1"]


def test_the_service_starts_elsewhere_if_its_node_is_gone():
    site = Site()
    site.at_start = lambda: inject.node_down(site.cib, "n1")
    assert apply(Restart("shop"), site, EVERYTHING) == ["n2"]


def test_an_interrupted_start_leaves_no_constraint():
    def interrupt():
        raise KeyboardInterrupt

    site = Site()
    site.at_start = interrupt
    with pytest.raises(KeyboardInterrupt):
        apply(Restart("shop"), site, EVERYTHING)
    assert site.leftovers() == []


def test_the_preference_of_a_command_that_died_is_removed():
    site = Site()
    lifecycle.preferences_for_restart(site, "shop", lasts_s=-ended_restarts.GRACE_S - 5)[0].renew()
    assert site.leftovers()
    ended_restarts.remove(site.load(), lambda operation, **where: site.call("cib.apply", operation=operation, **where))
    assert site.leftovers() == []
