"""Each fault has its own incident, and "planned" needs evidence."""

import json
from dataclasses import replace

import pytest
from test_incident_reporter import CRASHED, DOWN, GOOD, SHOP, UP, Member, having

from crm.health.alerts import incidents
from crm.health.alerts.health_snapshot import Fate, HealthSnapshot, Problem
from crm.health.availability.record import Evidence
from crm.health.availability.recorder import Sighting
from crm.health.codes import ROWS, Code
from crm.health.row import Patience

# A cluster has one quorum.
SEVERAL = [code for code, row in ROWS.items() if row.patience is not Patience.NEVER and code != Code.NO_QUORUM]
ON_N2, ON_N3 = (
    Problem("spare-unable", "db", "warning", f"{n} lacks it (checked 3 s ago).", node=n) for n in ("n2", "n3")
)
STOPPED = Sighting(Evidence.SEEN_DOWN)


@pytest.mark.parametrize("field", ["node", "condition", "item"])
@pytest.mark.parametrize("code", SEVERAL)
def test_a_second_fault_is_told_and_each_has_its_own_end(code, field):
    dc = Member()
    one, two = (Problem(code, "db", "warning", f"Fault {each}.", **{field: each}) for each in "ab")
    assert dc.tells(having(one), 31) == ["Fault a."]
    assert dc.tells(having(one, two), 31) == ["Fault b."]
    dc.tells(having(two), 6)
    assert [(each["state"], each["findings"]) for each in dc.sent[2:]] == [("resolved", one.identity.id)]
    assert list(dc.incidents.current()) == [two.identity]


def test_faults_that_begin_together_share_a_message():
    dc = Member()
    assert dc.tells(having(ON_N2), 10) == []
    assert dc.tells(having(ON_N2, ON_N3), 21) == [f"{ON_N2.cause} {ON_N3.cause}"]
    assert dc.sent[0]["findings"].split() == [ON_N2.identity.id, ON_N3.identity.id]


def test_the_repair_of_one_fault_does_not_resolve_a_shared_sentence():
    dc, same = Member(), replace(ON_N3, cause=ON_N2.cause)
    assert len(dc.tells(having(ON_N2, same), 31)) == 1
    assert dc.tells(having(same), 6)[0].startswith("Resolved only for db, n2 after 31 s")


def test_a_worse_severity_is_told_and_neither_a_milder_one_nor_another_wording():
    dc = Member()
    phases = ON_N2, replace(ON_N2, cause="Other words."), replace(ON_N2, severity="error"), ON_N2
    assert [len(dc.tells(having(each), 40)) for each in phases] == [1, 0, 1, 0]
    assert dc.tells(GOOD, 6) == [f"Resolved after 3 min: {ON_N2.cause}"]


def test_an_acceptance_is_silent_and_its_end_is_told():
    dc, accepted = Member(), replace(ON_N2, severity="notice")
    assert [len(dc.tells(having(each), 40)) for each in (accepted, ON_N2, accepted, ON_N2, accepted)] == [0, 1, 0, 1, 0]
    assert dc.tells(having(accepted, ON_N3), 40) == [ON_N3.cause]
    assert dc.tells(having(ON_N3), 6)[0].startswith("Resolved")


def test_without_evidence_nothing_is_resolved():
    dc = Member()
    dc.tells(having(ON_N2), 31)
    assert dc.tells(GOOD, 2000, observes=False) == []
    (text,) = dc.tells(replace(GOOD, fates=(Fate(ON_N2.identity, "n2 is gone"),)), 6, observes=False)
    assert text.startswith("Closed without a repair") and dc.sent[-1]["state"] == "closed"


def test_an_agent_that_has_just_returned_gets_time_to_report():
    dc, kept = Member(), replace(ON_N2, code="data-kept-aside")
    dc.tells(having(kept), 31)
    dc.narrator.work.on_join("n2", dc.now_ms)
    assert dc.tells(GOOD, 20) == dc.tells(having(kept), 60) == []


def upgraded(opening):
    dc = Member()
    stored = ["spare-unable", "db", 4, "warning", opening, "", "", "", dc.now_ms, 0, "", [], ["chat/1"]]
    dc.narrator.take(incidents.decode(json.dumps(stored)))
    return dc


def test_an_upgrade_repeats_no_message_and_tells_what_was_hidden():
    dc = upgraded("n2 lacks it (checked 4 min ago).")
    assert dc.tells(having(ON_N2), 100) == []
    assert dc.tells(having(ON_N2, ON_N3), 100) == [ON_N3.cause]
    assert dc.tells(having(ON_N3), 6) == [f"Resolved after 3 min: {ON_N2.cause}"]


def test_an_older_incident_with_other_words_waits_for_all_nodes():
    dc = upgraded("Former words.")
    assert dc.tells(having(ON_N3), 100, observes=False) == dc.tells(having(ON_N2, ON_N3), 100) == []
    assert set(dc.incidents.current()) == {ON_N2.identity, ON_N3.identity}


def test_a_failure_that_expires_during_the_recovery_ends_no_outage():
    dc = Member()
    dc.sees(CRASHED)
    dc.tells(DOWN, 1)
    assert dc.tells(replace(GOOD, idle=False), 100) == []
    dc.sees(UP)  # The cluster has cleared the failure, and repeats the monitor.
    assert dc.tells(HealthSnapshot((replace(SHOP, awaited=True),), idle=False), 100) == []
    assert "runs again" in dc.tells(GOOD, 6)[0]


def booted(*, cleanly):
    dc = Member()
    dc.narrator.work.was_shut_down = cleanly
    dc.gaps.see("cold", STOPPED, dc.now_ms)
    return dc


@pytest.mark.parametrize(("cleanly", "fenced", "seconds"), [(False, False, 30), (True, True, 30), (True, False, 900)])
def test_an_outage_after_a_boot_is_planned_only_after_a_clean_shutdown(cleanly, fenced, seconds):
    dc, absent = booted(cleanly=cleanly), Problem("node-offline", "n3", "warning", "n3 is offline.", expected=True)
    if fenced:
        dc.narrator.work.on_fenced("n3", dc.now_ms)
    picture = HealthSnapshot((replace(DOWN.services[0], parts="cold"),), (absent,))
    assert dc.tells(picture, seconds) == [absent.cause] * fenced
    dc.tells(picture, 1)
    assert {each["code"] for each in dc.sent} == {"node-offline", "service-down"}


@pytest.mark.parametrize(("cleanly", "seconds"), [(False, 30), (True, 300)])
def test_a_node_that_returns_alone_from_a_power_cut_says_so_soon(cleanly, seconds):
    dc, alone = booted(cleanly=cleanly), Problem("no-quorum", "n1", "error", "No quorum.", absent="n2")
    picture = HealthSnapshot(problems=(alone,), quorate=False)
    assert (dc.tells(picture, seconds), dc.tells(picture, 1)) == ([], [alone.cause])


@pytest.mark.parametrize(("ordered", "seconds"), [(False, 30), (True, 900)])
def test_a_long_transition_is_planned_only_after_an_order(ordered, seconds):
    dc = Member()
    if ordered:
        dc.gaps.on_change(dc.now_ms)
    dc.tells(replace(GOOD, idle=False), 200)
    dc.sees(STOPPED)
    assert [len(dc.tells(replace(DOWN, idle=False), each)) for each in (seconds, 1)] == [0, 1]


def test_the_deletion_of_a_service_is_no_end_of_its_outage():
    dc = Member()
    dc.sees(CRASHED)
    dc.tells(DOWN, 1)
    assert dc.tells(HealthSnapshot(), 1) == ["shop is no longer a service of the cluster."]
    assert dc.sent[-1]["state"] == "closed"
