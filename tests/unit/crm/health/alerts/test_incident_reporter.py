"""Which messages about the health a person gets, with a clock that the test moves."""

import random
from dataclasses import replace

import pytest
from lxml import etree

from agents.services import alert_senders
from crm.health.alerts import alert_events, incidents
from crm.health.alerts.downtimes import Downtimes
from crm.health.alerts.health_snapshot import Fate, HealthSnapshot, Problem, Service
from crm.health.alerts.incident_reporter import IncidentReporter
from crm.health.alerts.incidents import Incident, Incidents
from crm.health.alerts.outages import UNWATCHED
from crm.health.alerts.selection import picture_of
from crm.health.availability.from_events import Kind, Why
from crm.health.availability.record import Evidence
from crm.health.availability.recorder import Loss, Sighting
from crm.health.finding import Identity

SHOP = Service("shop", "up", "app", "n1")
GOOD = HealthSnapshot((SHOP,))
DOWN = HealthSnapshot((replace(SHOP, state="down", reason="no node may run it"),))
UP = Sighting(Evidence.SEEN_UP)
CRASHED = Sighting(Evidence.SEEN_DOWN, Why(Kind.FAILURE, "it crashed"))


class Member:
    def __init__(self, now_ms: int = 10**12, deadtime_ms: int = 0) -> None:
        self.now_ms = now_ms
        self.incidents, self.gaps = Incidents(), Downtimes()
        self.narrator = IncidentReporter(self.incidents, self.gaps, deadtime_ms)
        self.narrator.work.was_shut_down = True
        self.sent: list[dict[str, str]] = []
        self.sees(UP)

    def sees(self, sighting: Sighting, seconds: int = 0) -> None:
        self.gaps.see("app", sighting, self.now_ms)
        self.now_ms += seconds * 1000

    def tells(self, picture: HealthSnapshot, seconds: int, *, muted: bool = False, observes: bool = True) -> list[str]:
        """Return the messages of some seconds. `observes`: every repair would be seen."""
        for _ in range(seconds):
            self.now_ms += 1000
            shown = replace(picture, fates=tuple(map(Fate, self.incidents.current()))) if observes else picture
            self.narrator.on_picture(HealthSnapshot.decode(shown.encode()), ["chat/1"], lambda _: muted, self.now_ms)
        before = len(self.sent)
        while batch := incidents.next_batch(self.incidents.owed().get("chat/1", [])):
            self.sent.append(incidents.variables(batch))
            self.incidents.settle("chat/1", batch)
        return [each["desc"] for each in self.sent[before:]]

    def hears(self, other: Member) -> None:
        self.narrator.take(incidents.decode(other.incidents.encode()))


@pytest.mark.parametrize(
    ("crashed", "text"),
    [
        ("runner", "wiki is partly down, because it crashed. app has kept running."),
        ("app", "wiki is down, because it crashed."),
        ("check", "wiki is down, because it crashed."),
    ],
)
def test_the_crash_of_a_later_unit_is_not_told_as_the_end_of_the_earlier_ones(crashed: str, text: str) -> None:
    dc, wiki = Member(), Service("wiki", "down", "app check runner", units="app runner")
    for part in wiki.parts.split():
        dc.gaps.see(part, UP, dc.now_ms)
    dc.gaps.see(crashed, CRASHED, dc.now_ms + 1)
    assert dc.tells(HealthSnapshot((wiki,), idle=False), 100)[0] == text


def test_a_short_crash_has_two_messages_and_a_new_dc_with_another_clock_adds_none() -> None:
    dc, other = Member(), Member(10**12 + 3_600_000)
    for each in (dc, other):
        each.sees(CRASHED, 4)
        each.sees(UP)
    after = replace(GOOD, problems=(Problem("operation-failed", "app", "warning", "The monitor failed."),))
    assert dc.tells(after, 100) == ["shop is down, because it crashed.", "shop runs again after 4 s, on n1."]
    other.hears(dc)
    assert other.tells(after, 100) == []


def test_a_member_that_was_away_does_not_end_an_outage_again() -> None:
    dc, away = Member(), Member()
    dc.sees(CRASHED)
    assert dc.tells(DOWN, 1) == ["shop is down, because no node may run it."]
    away.hears(dc)
    dc.sees(UP)
    assert len(dc.tells(GOOD, 10)) == 1
    dc.hears(away)
    away.hears(dc)
    assert dc.tells(GOOD, 60) == away.tells(GOOD, 60) == []


def test_a_service_that_keeps_crashing_does_not_flood_the_chat() -> None:
    dc, told = Member(), []
    for _ in range(30):
        dc.sees(CRASHED, 1)
        dc.sees(UP)
        told += dc.tells(GOOD, 60)
    assert len(told) == 5 and "is down" in told[-1]
    assert "when it has run for 90 s" in dc.incidents.current()[Identity("service-down", "shop")].remedy
    assert dc.tells(GOOD, 60) == [
        "shop runs again after 27 min, on n1. In that time it had 28 outages, of 28 s in all."
    ]


def test_planned_work_is_told_only_if_it_seems_forgotten() -> None:
    dc = Member()
    dc.sees(Sighting(Evidence.SEEN_DOWN, Why(Kind.CHANGE, "standby")))
    picture = replace(DOWN, problems=(Problem("node-offline", "n2", "warning", "n2 is offline.", expected=True),))
    assert dc.tells(picture, 890) == dc.tells(picture, 100, muted=True) == []
    assert len(dc.tells(picture, 1)) == 2


def test_a_start_that_fails_during_planned_work_is_told_at_once() -> None:
    dc = Member()
    dc.sees(Sighting(Evidence.SEEN_DOWN, Why(Kind.CHANGE, "standby")))
    failed = replace(DOWN.services[0], failure="it failed", failed_s=dc.now_ms // 1000)
    assert len(dc.tells(HealthSnapshot((failed,)), 1)) == 1


def test_neither_a_node_that_was_only_silent_nor_an_ignored_failure_is_an_outage() -> None:
    dc = Member()
    dc.sees(Sighting(Evidence.UNWATCHED, loss=Loss("n2", dc.now_ms)), 2)
    dc.sees(UP)
    assert dc.tells(GOOD, 60) == []
    dc.sees(CRASHED)
    assert dc.tells(GOOD, 60) == []
    dc.sees(UP)
    assert dc.tells(GOOD, 60) == []


def test_a_finding_has_to_last_and_is_told_once_for_all_its_subjects() -> None:
    dc = Member()
    picture = replace(GOOD, problems=tuple(Problem("node-not-fenceable", n, "warning", "No device.") for n in "ab"))
    assert dc.tells(picture, 20) == dc.tells(GOOD, 1) == []
    assert dc.tells(picture, 40) == ["No device."]
    assert dc.tells(HealthSnapshot(quorate=False), 20) == [], "without quorum, nothing is known to be over"
    assert dc.tells(GOOD, 10) == ["Resolved after 60 s: No device."]


def test_a_double_run_is_told_although_no_picture_shows_it() -> None:
    dc, text = Member(), "shop has run on n1 and n2 at the same time"
    dc.narrator.on_double_run("shop", text, dc.now_ms)
    assert dc.tells(GOOD, 1) == [f"{text}."]
    assert (dc.sent[0]["code"], dc.sent[0]["severity"]) == ("multiple-active", "error")
    assert dc.tells(GOOD, 60) == [f"Resolved after 2 s: {text}."]


def test_a_double_run_that_lasts_is_one_incident() -> None:
    dc, picture = Member(), replace(GOOD, problems=(Problem("multiple-active", "shop", "error", "It is active."),))
    for expected in (["twice."], []):
        dc.narrator.on_double_run("shop", "twice", dc.now_ms)
        assert dc.tells(picture, 100) == expected


def test_a_deleted_resource_that_has_yet_to_stop_is_no_service() -> None:
    cib = """<cib><configuration><crm_config/><nodes><node id="1" uname="n1"/></nodes><resources>
        <primitive id="shop" class="systemd" type="shop"/></resources><constraints/></configuration><status>
        <node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member"><lrm><lrm_resources>
        <lrm_resource id="old" class="systemd" type="old"><lrm_rsc_op id="old_last_0" operation="start" interval="0"
        call-id="1" rc-code="0" op-status="0" transition-key="1:1:0:x"/></lrm_resource>
        </lrm_resources></lrm></node_state></status></cib>"""
    assert [each.id for each in picture_of(etree.fromstring(cib), None, 1).services] == ["shop"]


def incident(subject: str, number: int = 1) -> Incident:
    return Incident(
        "code", subject, number, "error", f"{subject}\n☃", "", "", "", number, 0, "", ("a", "b"), ("a", "b")
    )


def test_many_messages_become_one() -> None:
    known = Incidents()
    known.merge(incident(f"s{each}") for each in range(200))
    told = incidents.variables(incidents.next_batch(known.owed()["a"]))
    assert told["desc"] == "New problems: 200. Resolved: 0." and "180 more" in told["remedy"]


@pytest.mark.parametrize("seed", range(20))
def test_stored_lists_merge_in_any_order_and_survive_damage(seed: int) -> None:
    dice, dc, texts = random.Random(seed), Incidents(), []
    for _ in range(40):
        last = dc.last(Identity("code", subject := dice.choice("xy"), subject.strip("x")))
        if last and not last.end_ms:
            dc.merge([replace(last, end_ms=last.number, closing="over")])
        else:
            dc.merge([replace(incident(subject, last.number + 1 if last else 1), node=subject.strip("x"))])
        name = dice.choice("ab")
        dc.settle(name, dc.owed().get(name, [])[: dice.randrange(5)])
        text = dc.encode()
        texts += [text, text[: dice.randrange(len(text))], "[1]\n{}\n\0"]
    dice.shuffle(texts)
    other = Incidents()
    for text in texts:
        other.merge(incidents.decode(text))
    assert other.encode() == dc.encode()


LAST_COPY = Problem("last-copy", "db", "warning", "One copy is left.")
BEHIND = Problem("replica-behind", "db", "warning", "n2 is behind.")
BANNED = Problem("replica-banned", "db", "warning", "n1 lacks writes.")
NO_SPARE = Problem("no-spare-node", "shop", "warning", "No spare.")


def having(*problems: Problem, away: bool = False) -> HealthSnapshot:
    return replace(GOOD, problems=tuple(replace(each, expected=away) for each in problems), some_away=away)


def test_planned_work_is_silent_until_the_copies_have_caught_up() -> None:
    dc = Member()
    assert dc.tells(having(LAST_COPY, NO_SPARE, away=True), 800) == []
    assert dc.tells(having(LAST_COPY, NO_SPARE), 200) == dc.tells(having(BEHIND, NO_SPARE), 200) == []
    assert dc.tells(GOOD, 1) == []
    assert dc.tells(having(BEHIND), 31) == ["n2 is behind."], "a later fault is not part of the work"


def test_a_ban_of_drbd_is_told_soon_unless_its_node_has_just_returned() -> None:
    dc = Member()
    assert dc.tells(having(BANNED), 31) == [BANNED.cause]
    dc = Member()
    dc.narrator.work.on_join("n1", dc.now_ms)
    assert dc.tells(having(BANNED), 900) == []
    assert dc.tells(having(BANNED), 1) == [BANNED.cause]


@pytest.mark.parametrize(("problem", "seconds"), [(LAST_COPY, 900), (NO_SPARE, 30)])
def test_what_outlasts_planned_work_is_told(problem: Problem, seconds: int) -> None:
    dc = Member()
    assert dc.tells(having(problem, away=True), 100) == dc.tells(having(problem), seconds) == []
    assert dc.tells(having(problem), 1) == [problem.cause]


def test_a_dc_that_has_just_returned_lets_its_copies_catch_up() -> None:
    dc = Member()
    dc.narrator.work.on_join("n1", dc.now_ms)
    assert dc.tells(replace(GOOD, idle=False), 100) == dc.tells(having(BEHIND), 900) == []
    assert dc.tells(having(BEHIND), 1) == [BEHIND.cause]


@pytest.mark.parametrize("before", [replace(SHOP, nodes="n2"), replace(SHOP, state="off")])
@pytest.mark.parametrize(("owner", "seconds"), [("shop", 900), ("another", 30)])
def test_a_switchover_or_a_start_excuses_the_copies_of_its_service(before: Service, owner: str, seconds: int) -> None:
    dc, behind = Member(), having(replace(BEHIND, service=owner))
    assert dc.tells(HealthSnapshot((before,)), 5) == dc.tells(behind, seconds) == []
    assert dc.tells(behind, 1) == [BEHIND.cause]


def with_quorum_again() -> Member:
    dc = Member()
    dc.narrator.work.lost["n2"] = dc.now_ms
    dc.sees(CRASHED)
    alone = HealthSnapshot(
        problems=(Problem("no-quorum", "", "error", "n1 has no quorum. shop is down."),), quorate=False
    )
    assert dc.tells(alone, 30) == ["n1 has no quorum. shop is down."]
    return dc


@pytest.mark.parametrize("start_s", [0, 2, 8])
def test_an_outage_is_not_told_again_while_it_ends_with_the_return_of_quorum(start_s: int) -> None:
    dc = with_quorum_again()
    told = dc.tells(replace(DOWN, idle=False), start_s)
    dc.sees(UP)
    told += dc.tells(GOOD, 60)
    assert sorted(each.partition(" after")[0] for each in told) == ["The cluster has quorum again", "shop runs again"]


@pytest.mark.parametrize(("idle", "seconds"), [(True, 1), (False, 11)])
def test_a_service_that_stays_down_with_quorum_has_its_own_message(idle: bool, seconds: int) -> None:
    assert with_quorum_again().tells(replace(DOWN, idle=idle), seconds)[0].startswith("shop is down, because")


REMOTE = Service("r1", "up", "app", "n2", is_connection=True)


def with_a_lost_connection() -> Member:
    dc = Member()
    dc.sees(Sighting(Evidence.SEEN_DOWN, Why(Kind.NODE, "n1 was fenced"), Loss("n1", dc.now_ms)))
    assert dc.tells(HealthSnapshot((replace(REMOTE, state="down"),), idle=False), 15) == []
    return dc


def test_a_remote_node_is_not_down_because_its_member_is_lost() -> None:
    dc = with_a_lost_connection()
    dc.sees(UP)
    assert dc.tells(HealthSnapshot((REMOTE,)), 20) == []
    dc.sees(CRASHED, 4)
    dc.sees(UP)
    assert dc.tells(HealthSnapshot((REMOTE,)), 20) == [
        "r1 is down, because it crashed.",
        "r1 runs again after 4 s, on n2.",
    ]


def test_a_remote_node_that_no_other_member_reaches_is_down() -> None:
    down = replace(REMOTE, state="down", reason="n2 cannot start it")
    assert with_a_lost_connection().tells(HealthSnapshot((down,)), 1) == ["r1 is down, because n2 cannot start it."]


def test_the_alert_about_an_operation_on_a_remote_node_names_that_node() -> None:
    result = {"event": "action_result", "node": "n1", "cause": "", "operation": "start", "resource": "web", "ok": True}
    result |= {"interval_ms": 0, "rc": 0, "target_rc": 0, "status": 0, "exec_ms": 1}
    events = [event for each in (result, result | {"on": "r1"}) for event in alert_events.of_record(each, {})]
    assert [dict(each.variables)["node"] for each in events] == ["n1", "r1"]


def test_a_node_that_dies_right_after_its_return_stays_missing() -> None:
    dc, away = Member(deadtime_ms=8000), having(Problem("node-offline", "n2", "warning", "n2 is offline."))
    dc.narrator.work.lost["n2"] = dc.now_ms
    assert dc.tells(away, 10) == ["n2 is offline."]
    assert dc.tells(GOOD, 1 + 8) == dc.tells(away, 10) == []
    assert dc.tells(GOOD, 14) == ["n2 is no longer missing, after 30 s."]


def test_a_service_whose_new_node_dies_at_once_has_one_outage() -> None:
    dc = Member(deadtime_ms=8000)
    dc.sees(CRASHED)
    assert len(dc.tells(DOWN, 2)) == 1
    dc.sees(UP)
    assert dc.tells(GOOD, 1 + 8) == []
    dc.sees(Sighting(Evidence.SEEN_DOWN, loss=Loss("n1", dc.now_ms - 8000)), 2)
    dc.sees(UP)
    assert dc.tells(GOOD, 14) == ["shop runs again after 13 s, on n1."]


def after_a_power_cut() -> Member:
    dc, loss = Member(), Loss("n2", 10**12)
    for name in "abc":
        dc.gaps.see(name, UP, dc.now_ms)
        dc.gaps.see(name, Sighting(Evidence.SEEN_DOWN, loss=loss), dc.now_ms)
    assert len(dc.tells(three("down", "down", "down", idle=False), 10)) == 3
    dc.gaps.see("a", UP, dc.now_ms)
    assert dc.tells(three("up", "busy", "busy", idle=False), 20) == []
    dc.gaps.see("b", UP, dc.now_ms)
    return dc


def three(*states: str, idle: bool = True) -> HealthSnapshot:
    services = (Service(name, state, name, "n1") for name, state in zip("abc", states, strict=True))
    return HealthSnapshot(tuple(services), idle=idle)


def test_one_power_cut_ends_with_one_message() -> None:
    dc = after_a_power_cut()
    assert dc.tells(three("up", "up", "busy", idle=False), 10) == []
    dc.gaps.see("c", UP, dc.now_ms)
    assert dc.tells(three("up", "up", "up"), 4) == []
    assert dc.tells(three("up", "up", "up"), 1) == [
        "a runs again after 10 s, on n1. b runs again after 30 s, on n1. c runs again after 40 s, on n1."
    ]
    assert (dc.sent[-1]["state"], len(dc.sent[-1]["findings"].split())) == ("resolved", 3)
    assert dc.sent[-1]["remedy"].count("runs again") == 3, "programs read a combined message there"
    assert "runs again" not in " ".join(alert_senders.details(dc.sent[-1] | {"kind": "health"}))


@pytest.mark.parametrize(("state", "idle", "seconds"), [("down", True, 5), ("busy", False, 70)])
def test_a_service_that_does_not_return_holds_up_the_others_only_for_a_while(
    state: str, idle: bool, seconds: int
) -> None:
    dc, picture = after_a_power_cut(), three("up", "up", state, idle=idle)
    assert dc.tells(picture, seconds - 1) == []
    assert dc.tells(picture, 1) == ["a runs again after 10 s, on n1. b runs again after 30 s, on n1."]


DIFFERENCE = Problem("nodes-differ", "app", "warning", "crl.pem differs.", expected=True, item="/etc/crl.pem")


def test_a_check_without_a_result_does_not_begin_the_long_wait_again() -> None:
    dc, differing = Member(), replace(GOOD, problems=(DIFFERENCE,))
    assert dc.tells(differing, 600) == dc.tells(GOOD, 5, observes=False) == dc.tells(differing, 290) == []
    assert dc.narrator.followed == [DIFFERENCE.identity]
    assert dc.tells(differing, 10) == ["crl.pem differs."]


def test_a_repair_that_was_seen_begins_the_long_wait_again() -> None:
    dc, differing = Member(), replace(GOOD, problems=(DIFFERENCE,))
    dc.tells(differing, 600)
    dc.tells(replace(GOOD, fates=(Fate(DIFFERENCE.identity),)), 1, observes=False)
    assert not dc.narrator.followed and dc.tells(differing, 890) == []


def test_a_dc_that_has_started_during_an_incident_does_not_call_all_of_it_an_outage() -> None:
    former = Member()
    former.sees(CRASHED)
    former.tells(DOWN, 200)
    dc = Member(former.now_ms)
    dc.hears(former)
    [text] = dc.tells(HealthSnapshot((SHOP,)), 100)
    assert text.endswith(UNWATCHED)
