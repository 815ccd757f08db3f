"""Only the DC keeps a policy worker. Its successor has one before the DC is lost."""

from dataclasses import replace

from crm.core.controller.election import Facts, elect
from crm.daemon.scheduler.readiness import LEAST_WARNING_MS, may_decide_soon


def member(number, seniority):
    return Facts(number, f"n{number}", 1, "", "3.0.0", None, (0, 0, 0, 0), "", True, 4, False, seniority, True)


MEMBERS = {1: member(1, 9), 2: member(2, 2), 3: member(3, 5), 4: member(4, 2)}


def ready(late=(), warning_ms=LEAST_WARNING_MS, dc=1, facts=MEMBERS):
    return [each for each in facts if each not in late and may_decide_soon(each, dc, facts, late, warning_ms)]


def test_only_the_dc_needs_a_worker_while_it_is_heard():
    assert ready() == ready(late=[3]) == [1]


def test_only_the_member_that_will_be_elected_prepares_for_a_late_dc():
    assert ready(late=[1]) == [elect([MEMBERS[each] for each in (2, 3, 4)])] == [3]
    assert ready(late=[1, 3]) == [2]


def test_a_member_that_is_cut_off_prepares_for_its_own_decision():
    assert ready(late=[1, 2, 3]) == [4]


def test_what_the_members_were_before_this_view_does_not_count():
    assert ready(late=[1], facts={**MEMBERS, 4: replace(MEMBERS[4], was_dc=True, peers_before=9)}) == [3]


def test_the_successor_keeps_its_worker_if_the_warning_is_too_short():
    assert ready(warning_ms=LEAST_WARNING_MS - 1) == [1, 3]


def test_all_keep_their_workers_while_there_is_no_dc():
    assert ready(dc=None) == [1, 2, 3, 4]
