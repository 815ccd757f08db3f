"""Each outage gets its message, also across a restart of the crm, and no message says what is no longer true."""

from dataclasses import replace

import pytest
from lxml import etree
from test_incident_reporter import CRASHED, DOWN, GOOD, SHOP, UP, Member

from crm.cib.records import node_faults
from crm.cib.records.node_faults import Fault, Phase
from crm.health.alerts import untold_downtimes
from crm.health.alerts.downtimes import KEPT_MS, Downtimes
from crm.health.alerts.health_snapshot import HealthSnapshot
from crm.health.alerts.incident_reporter import IncidentReporter
from crm.health.alerts.outages import MAX_CAUSES, UNWATCHED
from crm.health.alerts.selection import picture_of
from crm.health.availability.from_events import Kind, Why
from crm.health.availability.record import Evidence
from crm.health.availability.recorder import Loss, Sighting
from crm.health.codes import Code
from crm.health.status.read import read

HOUR_MS = 3_600_000


def untold(member: Member) -> str:
    return untold_downtimes.encode(member.gaps.untold(member.now_ms), member.now_ms)


def restart(member: Member, seconds: int, saved: str | None = None) -> None:
    """Replace the crm by one that has only its files."""
    text, member.gaps = saved or untold(member), Downtimes()
    member.now_ms += seconds * 1000
    member.narrator = IncidentReporter(member.incidents, member.gaps)
    member.narrator.recall(untold_downtimes.decode(text), member.now_ms)


def after_a_crash() -> Member:
    member = Member()
    member.sees(CRASHED, 8)
    member.sees(UP)
    return member


@pytest.mark.parametrize(("away_s", "took"), [(3, "8 to 11 s"), (600, "8 s to 10 min")])
def test_an_outage_is_told_once_although_the_crm_restarts_twice(away_s: int, took: str) -> None:
    dc = after_a_crash()
    saved = untold(dc)
    restart(dc, 0)
    restart(dc, away_s)
    dc.sees(UP)
    assert dc.tells(GOOD, 20) == [
        "shop is down, because it crashed.",
        f"shop runs again after {took}, on n1. {UNWATCHED}",
    ]
    restart(dc, 3, saved)
    dc.sees(UP)
    assert dc.tells(GOOD, 20) == [], "the file was older than that of the incidents"


@pytest.mark.parametrize("was_down", [True, False])
def test_a_restart_before_the_fencing_keeps_the_cause_and_invents_no_outage(was_down: bool) -> None:
    dc = Member()
    dc.sees(Sighting(Evidence.UNWATCHED, loss=Loss("n2", dc.now_ms)), 1)
    restart(dc, 2)
    if was_down:
        dc.sees(Sighting(Evidence.SEEN_DOWN), 4)
    dc.sees(UP)
    told = ["shop is down, because n2 was lost.", "shop runs again after 7 s, on n1."]
    assert dc.tells(GOOD, 20) == (told if was_down else [])


def test_a_dc_that_has_started_since_tells_what_another_member_has_seen() -> None:
    witness = after_a_crash()
    witness.now_ms += 20_000
    dc = Member(witness.now_ms - HOUR_MS)
    for told in (["shop is down, because it crashed.", f"shop runs again after 8 to 28 s, on n1. {UNWATCHED}"], []):
        dc.narrator.recall(untold_downtimes.decode(untold(witness), dc.now_ms), dc.now_ms)
        assert dc.tells(GOOD, 20) == told


def test_a_dc_that_has_watched_takes_no_outage_from_a_member_that_was_cut_off() -> None:
    dc, other = Member(10**12 - 1000), after_a_crash()
    dc.now_ms = other.now_ms
    dc.narrator.recall(untold_downtimes.decode(untold(other), dc.now_ms), dc.now_ms)
    assert dc.tells(GOOD, 20) == []


def test_planned_stops_short_stalls_and_expired_outages_are_not_kept() -> None:
    member = after_a_crash()
    member.now_ms += KEPT_MS
    member.gaps.see("moved", Sighting(Evidence.SEEN_DOWN, Why(Kind.CHANGE, "standby")), member.now_ms)
    member.gaps.see("waits", Sighting(Evidence.SEEN_DOWN, Why(Kind.NODE, "DRBD"), stalled=True), member.now_ms)
    assert member.gaps.untold(member.now_ms) == {}


@pytest.mark.parametrize("text", ["", "[1]", '{"now_ms": 1, "gaps": [["app", 3], 7]}', "[" * 100_000], ids=len)
def test_a_damaged_text_has_no_gaps(text: str) -> None:
    assert untold_downtimes.decode(text) == {}


def outage(member: Member, cause: str) -> list[str]:
    member.sees(Sighting(Evidence.SEEN_DOWN, Why(Kind.FAILURE, cause)))
    told = member.tells(HealthSnapshot((replace(SHOP, state="down"),)), 3)
    member.sees(UP)
    return told + member.tells(GOOD, 3)


def test_each_new_cause_is_told_while_the_incident_is_open() -> None:
    dc = Member()
    assert outage(dc, "process 17 crashed") == ["shop is down, because process 17 crashed."]
    assert outage(dc, "process 23 crashed") == []
    assert outage(dc, "the disk is full") == ["shop went down again, because the disk is full."]
    assert outage(dc, "it hangs") == ["shop went down again, because it hangs."]
    assert outage(dc, "the disk is full") == []
    assert dc.tells(GOOD, 100) == ["shop runs again after 27 s, on n1. In that time it had 5 outages, of 15 s in all."]


def test_ever_new_causes_do_not_flood_the_chat() -> None:
    dc = Member()
    assert sum(len(outage(dc, f"error {letter}")) for letter in "abcdefghijklmn") == MAX_CAUSES


def test_no_return_is_told_while_the_disk_of_the_service_hangs() -> None:
    dc = Member()
    dc.sees(CRASHED)
    assert len(dc.tells(DOWN, 2)) == 1
    dc.sees(UP)
    assert dc.tells(HealthSnapshot((replace(SHOP, unfit=True),)), 60) == []
    assert dc.tells(GOOD, 10) == ["shop runs again after 2 s, on n1."]


def cluster(kind: str, first_node: str, second_has_it: bool = False, faults: str | None = None) -> etree._Element:
    """Return a CIB in which `r` runs on n1. `kind`: its class. `first_node`: the state of n1's crm."""
    started = f"""<lrm><lrm_resources><lrm_resource id="r" class="{kind}" type="x"><lrm_rsc_op id="r_last_0"
        operation="start" interval="0" call-id="1" rc-code="0" op-status="0" transition-key="1:1:0:x"/>
        </lrm_resource></lrm_resources></lrm>"""
    pair = f"<nvpair id='u' name='{node_faults.ATTRIBUTE}' value='{faults}'/>" if faults else ""
    return etree.fromstring(f"""<cib have-quorum="1"><configuration><crm_config/>
        <nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>
        <resources><primitive id="r" class="{kind}" type="x"/></resources><constraints/></configuration><status>
        <node_state id="1" uname="n1" in_ccm="true" crmd="{first_node}" join="member" expected="member">{started}
        <transient_attributes><instance_attributes id="a">{pair}</instance_attributes></transient_attributes></node_state>
        <node_state id="2" uname="n2" in_ccm="true" crmd="online" join="member" expected="member">
        {started * second_has_it}</node_state></status></cib>""")


HANGS = Fault(node_faults.Kind.DISK, "/srv", Phase.HANGS, "the disk of /srv does not answer", ("r",), ("r",))


@pytest.mark.parametrize(
    ("fault", "is_unfit"),
    [
        (HANGS, True),
        (replace(HANGS, holders=()), False),
        (replace(HANGS, inferred=True), False),
        (replace(HANGS, phase=Phase.RECOVERED), False),
    ],
)
def test_only_a_certain_fault_of_its_own_disk_makes_a_service_unfit(fault: Fault, is_unfit: bool) -> None:
    cib = cluster("systemd", "online", faults=node_faults.text_of([fault]))
    assert [each.unfit for each in picture_of(cib, None, 1).services] == [is_unfit]


@pytest.mark.parametrize(("kind", "runs_twice"), [("stonith", False), ("systemd", True)])
def test_a_fence_device_that_has_left_an_unclean_node_does_not_run_twice(kind: str, runs_twice: bool) -> None:
    problems = read(cluster(kind, "offline", second_has_it=True), None, 1).verdict.problems
    assert (Code.MULTIPLE_ACTIVE in {each.code for each in problems}) is runs_twice
