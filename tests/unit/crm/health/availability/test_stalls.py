"""A service that waits for its package or for DRBD is down in the status, in the alerts and in the record."""

from dataclasses import replace

import pytest
from lxml import etree
from test_outage_times import Site

from agents.types import Lapse
from crm.admin.verbs.overview import xmlform
from crm.admin.verbs.overview.text import View, report
from crm.forecast.why.answer import answer
from crm.health.alerts.health_snapshot import HealthSnapshot, Problem, Service
from crm.health.alerts.selection import picture_of
from crm.health.row import Health
from crm.health.status.model import State
from crm.health.status.read import of_state, read
from crm.health.status.services import leaves
from crm.policy.history import stalls
from crm.policy.state import unpack

CAUSE = "web.service does not run while the package web is being installed"
WAITS = stalls.text_of({"web": CAUSE})
GROUP = '<group id="shop"><primitive id="web" class="systemd" type="web"/></group>'
CLONE = '<clone id="shop"><primitive id="web" class="systemd" type="web"/></clone>'
STARTED = """<lrm><lrm_resources><lrm_resource id="web" class="systemd" type="web"><lrm_rsc_op id="web_last_0"
    operation="start" interval="0" call-id="1" rc-code="0" op-status="0" transition-key="1:1:0:x"/>
    </lrm_resource></lrm_resources></lrm>"""


def cluster(resource: str, running: str, waiting: str) -> etree._Element:
    """Return a CIB. `running` and `waiting` have the numbers of nodes."""
    wait = f"""<transient_attributes><instance_attributes id="a">
        <nvpair id="w" name="{stalls.PACKAGE_WAITS}" value='{WAITS}'/></instance_attributes></transient_attributes>"""
    states = "".join(
        f"""<node_state id="{each}" uname="n{each}" in_ccm="true" crmd="online" join="member" expected="member">
        {STARTED * (each in running)}{wait * (each in waiting)}</node_state>"""
        for each in "12"
    )
    return etree.fromstring(f"""<cib have-quorum="1"><configuration><crm_config><cluster_property_set id="o">
        <nvpair id="f" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
        <nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources>{resource}</resources>
        <constraints/></configuration><status>{states}</status></cib>""")


def test_the_status_has_an_outage_with_its_reason() -> None:
    cib = cluster(GROUP, "1", "1")
    status = read(cib, None, 1)
    assert [each.state for each in leaves(status.resources[0])] == [State.WAITING]
    assert status.verdict.health is Health.DOWN
    assert f"shop is down: on n1, {CAUSE}." in [each.cause for each in status.verdict.problems]
    assert of_state(unpack(cib, 1), cib, None, stalls=False).verdict.health is not Health.DOWN


@pytest.mark.parametrize(
    ("resource", "running", "waiting", "state"),
    [(GROUP, "1", "1", "down"), (GROUP, "1", "2", "up"), (CLONE, "12", "1", "up"), (CLONE, "12", "12", "down")],
)
def test_a_service_is_down_if_each_of_its_instances_waits(
    resource: str, running: str, waiting: str, state: str
) -> None:
    assert [each.state for each in picture_of(cluster(resource, running, waiting), None, 1).services] == [state]


@pytest.mark.parametrize("witness", ["n1", "n2"])
def test_a_wait_for_a_package_is_told_while_it_lasts(witness: str) -> None:
    site = Site(witness).has("n2", stalls.PACKAGE_WAITS, WAITS)
    assert site.lookout.places("web", watched=True) == set(), "nobody asks it, and suspects the firewall"
    assert site.told(8, "down") == []
    assert site.told(1, "down") == [f"shop is down, because on n2, {CAUSE}."]
    site.wait(5).has("n2", stalls.PACKAGE_WAITS, None)
    assert (site.told(), site.lengths()) == (["shop runs again after 15 s, on n1."], ["15s"])


def test_a_short_wait_is_only_recorded() -> None:
    site = Site().has("n2", stalls.PACKAGE_WAITS, WAITS).wait(3).has("n2", stalls.PACKAGE_WAITS, None)
    assert (site.told(), site.lengths()) == ([], ["4s"])


def test_a_wait_that_ends_in_a_failure_is_one_outage() -> None:
    site = Site().has("n2", stalls.PACKAGE_WAITS, WAITS).wait(2).fails("n2", "web", Lapse(0, 1000))
    site.has("n2", stalls.PACKAGE_WAITS, None).do("n2", "stop").do("n1", "start")
    assert (site.told()[1:], site.lengths()) == (["shop runs again after 6 s, on n1."], ["6s"])


def test_suspended_writes_are_an_outage_only_on_the_primary() -> None:
    site = Site(part="db")
    site.do("n1", "start", "db")
    site.has("n1", "drbd-db", "suspended").wait(20).has("n2", "drbd-db", "suspended")
    assert site.told(19, "down") == ["shop is down, because DRBD holds back all writes on n2."]
    site.has("n2", "drbd-db", "disconnected")
    assert (site.told(), site.lengths()) == (["shop runs again after 20 to 25 s, on n1."], ["20s to 25s"])


@pytest.mark.parametrize(
    "problem",
    [
        Problem("condition-unmet", "web", "warning", "It waits.", service="shop", condition="being-upgraded"),
        Problem("writes-suspended", "web", "error", "It waits.", service="shop"),
    ],
)
@pytest.mark.parametrize("is_stalled", [True, False])
def test_the_finding_of_a_stall_needs_no_message_of_its_own(problem: Problem, is_stalled: bool) -> None:
    """A member of 0.5.0 tells no stall, so there the finding is all that a person hears."""
    site = Site().has("n2", stalls.PACKAGE_WAITS, WAITS if is_stalled else None).has("n2", stalls.PACKAGE_WAITS, None)
    picture = replace(HealthSnapshot((Service("shop", "up", "web", "n2"),)), problems=(problem,))
    for second in range(60):
        site.reporter.on_picture(picture, ["chat/1"], lambda _: False, site.now_ms + second * 1000)
    assert bool(site.incidents.current()) is not is_stalled


@pytest.mark.parametrize("value", ["", "[1]", "{", "7"])
def test_a_damaged_attribute_is_no_stall(value: str) -> None:
    assert stalls.read("n1", {stalls.PACKAGE_WAITS: value}) == {}


@pytest.mark.parametrize(
    ("resource", "running", "rows"),
    [(GROUP, "1", ["Waiting n1"]), (CLONE, "12", ["Waiting n1", "Started: [ n2 ]"]), (GROUP, "2", ["Started n2"])],
)
def test_the_rows_of_crm_mon_show_a_wait(resource: str, running: str, rows: list[str]) -> None:
    lines = report(unpack(cluster(resource, running, "1"), 1), View())
    assert [each.split("\t")[-1].strip(" *") for each in lines if "Started" in each or "Waiting" in each] == rows


def test_the_xml_of_crm_mon_keeps_the_role() -> None:
    (web,) = unpack(cluster(GROUP, "1", "1"), 1).resources[0].leaves()
    assert xmlform.resource(web).get("role") == "Started"


@pytest.mark.parametrize(("waiting", "is_named"), [("1", True), ("2", False)])
def test_why_names_the_wait(waiting: str, is_named: bool) -> None:
    said = "\n".join(answer(cluster(GROUP, "1", waiting), 1, "shop").lines())
    assert (f"web serves nobody: on n1, {CAUSE}." in said) is is_named


@pytest.mark.parametrize(
    ("name", "value", "repaired", "cause"),
    [
        ("replication-db", "blocked", "entitled", "n2 acknowledges no write, because it waits for a standby"),
        ("db-held", "all connections are in use", None, "n2 takes no writes, because all connections are in use"),
    ],
)
def test_a_database_that_takes_no_writes_is_down(name: str, value: str, repaired: str | None, cause: str) -> None:
    site = Site(part="db").has("n2", "replication-db", "entitled").has("n2", name, value)
    assert site.told(19, "down") == [f"shop is down, because {cause}."]
    site.has("n2", name, repaired)
    assert (site.told(), site.lengths()) == (["shop runs again after 20 to 30 s, on n1."], ["20s to 30s"])


def test_an_attribute_of_a_person_is_no_stall() -> None:
    assert stalls.read("n1", {"web-held": "yes", "replication-site": "east"}) == {}
