"""The outage of a database has one message, however the applications take it."""

from dataclasses import replace

from test_incident_reporter import CRASHED, SHOP, UP, Member

from crm.health.alerts.health_snapshot import HealthSnapshot, Problem, Service

SILENT = Problem("service-unreachable", "shop", "warning", "shop gives no answer.")


def site(database, shop, met_ms=None):
    own = replace(SHOP, state=shop, needs="db", needs_met_s=met_ms and met_ms // 1000)
    return HealthSnapshot((own, Service("db", database, "sql", "n2")), (SILENT,) if met_ms is None else ())


def test_a_failover_has_the_messages_of_the_database_alone():
    dc = Member()
    dc.gaps.see("sql", CRASHED, dc.now_ms)
    dc.sees(CRASHED)
    assert dc.tells(site("down", "down"), 1000) == ["db is down, because it crashed. It is needed by shop."]
    dc.gaps.see("sql", UP, met_ms := dc.now_ms)
    assert dc.tells(site("up", "down", met_ms), 35) == ["db runs again after 17 min, on n2."]
    dc.sees(UP)
    assert dc.tells(site("up", "up", met_ms), 100) == []


def test_a_crash_during_a_switchover_is_silent_and_the_next_one_is_not():
    dc = Member()
    dc.sees(CRASHED, 4)
    dc.sees(UP)
    after = site("up", "up", dc.now_ms - 1000)
    assert dc.tells(after, 20) == []
    dc.sees(CRASHED, 2)
    dc.sees(UP)
    assert dc.tells(after, 20) == ["shop is down, because it crashed.", "shop runs again after 2 s, on n1."]


def test_a_service_that_does_not_come_back_with_its_database_is_told():
    dc = Member()
    dc.sees(CRASHED, 4)
    assert dc.tells(site("up", "down", dc.now_ms), 61) == ["shop is down, because it crashed."]


def test_a_database_that_stays_stopped_is_told_through_its_application():
    dc = Member()
    dc.sees(CRASHED)
    assert dc.tells(site("off", "down"), 890) == []
    assert len(dc.tells(site("off", "down"), 20)) == 1
