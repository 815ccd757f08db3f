"""When checks are due, and what follows from the answers of a service."""

from agents.checks.check import Check, Result, Topic
from agents.checks.problem import HostProblem, Unmet
from crm.health.checks.check_schedule import UNCHANGED_MS, CheckSchedule
from crm.health.checks.client_answers import FAILURES, ClientAnswers, askers

ROUND = 300_000
SHOP = Check(Topic.UNIT, "shop", {"unit": "shop.service"})
LACK = Result([HostProblem(Unmet.PATH_MISSING, "it lacks /a", path="/a")])
WEB, ADMIN = "http://192.0.2.9:80/health?token=abc", "tcp://192.0.2.9:81"


def rounds_of(*checks):
    rounds = CheckSchedule()
    rounds.use(checks, ROUND, 0)
    return rounds


def run(rounds, result, begin_s, end_s):
    """Return the seconds in which a check has run."""
    times = []
    for second in range(begin_s, end_s):
        for entry in rounds.take(tuple(Topic), second * 1000):
            rounds.on_result(entry, result, second * 1000)
            times.append(second)
    return times


def test_the_period_of_a_check_follows_from_its_cost():
    assert run(rounds_of(SHOP), Result(), 0, 700) == [0, 300, 600]
    assert run(rounds_of(Check(Topic.ROOM)), Result(), 0, 50) == [0, 20, 40]
    assert run(rounds_of(Check(Topic.FENCING)), Result(), 0, 2200) == [300, 2100]


def test_a_lasting_obstacle_is_checked_with_growing_pauses():
    assert run(rounds_of(SHOP), LACK, 0, 1000) == [0, 20, 60, 140, 300, 600, 900]


def test_a_timeout_neither_begins_nor_ends_an_obstacle():
    for last in (Result(), LACK):
        rounds = rounds_of(SHOP)
        run(rounds, last, 0, 1)
        run(rounds, None, 1, 700)
        assert (rounds.entries[SHOP.key].result, rounds.entries[SHOP.key].at_ms) == (last, 0)


def test_a_client_that_asks_again_gets_the_check_that_began_for_its_first_question():
    rounds = rounds_of(SHOP)
    (entry,) = rounds.begin(rounds.older_than([SHOP.key, (Topic.UNIT, "deleted")], since_ms=0), now_ms=1000)
    rounds.on_result(entry, Result(), 21_000)
    assert not rounds.older_than([SHOP.key], since_ms=1000)
    assert rounds.older_than([SHOP.key], since_ms=1001) == [entry]


def test_an_attempt_that_fails_or_meets_a_start_does_not_count_as_a_new_check():
    rounds = rounds_of(SHOP)
    run(rounds, Result(), 0, 1)
    (entry,) = rounds.begin(rounds.older_than([SHOP.key], since_ms=5000), now_ms=5000)
    rounds.on_result(entry, None, 6000)
    assert rounds.older_than([SHOP.key], since_ms=5000) == [entry]

    rounds.begin([entry], now_ms=6000)
    rounds.on_operation("shop", 6500)
    rounds.on_result(entry, Result(), 7000)
    rounds.on_operation("shop", 7500)
    assert rounds.older_than([SHOP.key], since_ms=5000) == [entry]


def test_a_check_that_hangs_does_not_begin_again():
    rounds = rounds_of(SHOP)
    assert rounds.take([Topic.UNIT], 0)
    rounds.use([SHOP], ROUND // 2, 1)
    assert not run(rounds, Result(), 1, 1000)


def test_a_result_from_the_time_of_a_start_is_dropped_and_asked_again():
    rounds = rounds_of(SHOP)
    [entry] = rounds.take([Topic.UNIT], 0)
    rounds.on_operation("shop", 0)
    rounds.on_result(entry, LACK, 0)
    assert not entry.is_checked
    assert run(rounds, Result(), 0, 100) == [20]


def test_a_fence_device_has_to_fail_twice():
    rounds = rounds_of(check := Check(Topic.FENCING))
    run(rounds, LACK, 0, 301)
    assert not rounds.entries[check.key].result.obstacles
    run(rounds, LACK, 301, 330)
    assert rounds.entries[check.key].result.obstacles


def test_only_a_change_of_its_own_resource_ends_a_result():
    rounds = rounds_of(SHOP)
    run(rounds, LACK, 0, 1)
    rounds.use([SHOP, Check(Topic.ROOM)], ROUND, 1000)
    assert rounds.entries[SHOP.key].result == LACK
    rounds.use([Check(Topic.UNIT, "shop", {"unit": "other.service"})], ROUND, 2000)
    assert not rounds.entries[SHOP.key].is_checked
    rounds.use([SHOP], 0, 3000)
    assert not rounds.entries


def asked(asking, answers, times=FAILURES, offered=None, home="n1"):
    return [asking.judge(home, answers if offered is None else offered, answers) for _ in range(times)][-1]


def test_a_service_that_has_never_answered_is_no_finding():
    assert not asked(ClientAnswers(), {WEB: "refused"}, 10).obstacles


def test_failures_in_a_row_are_a_finding_until_the_next_answer():
    asking = ClientAnswers()
    asked(asking, {WEB: ""})
    assert asked(asking, {WEB: "refused"}, FAILURES - 1) is None
    [found] = asked(asking, {WEB: "refused"}, 1).obstacles
    assert (found.cause, found.about) == ("http://192.0.2.9:80: refused", "n1")
    assert not asked(asking, {WEB: ""}, 1).obstacles


def test_a_slow_application_gives_no_result():
    assert asked(ClientAnswers([WEB]), {WEB: None}, 10) is None


def test_failures_before_a_move_do_not_count():
    asking = ClientAnswers([WEB])
    asked(asking, {WEB: "refused"}, FAILURES - 1)
    assert asked(asking, {WEB: "refused"}, 1, home="n3") is None


def test_a_closed_port_counts_until_another_one_answers():
    asking = ClientAnswers([WEB])
    assert asking.urls([]) == [WEB]
    assert asked(asking, {WEB: "refused"}, offered=[]).obstacles
    assert not asked(asking, {WEB: "refused", ADMIN: ""}, offered=[ADMIN]).obstacles


def test_a_port_that_has_moved_to_localhost_counts_although_another_one_answers():
    asking = ClientAnswers([WEB, ADMIN])
    assert asked(asking, {WEB: "refused", ADMIN: ""}, offered=[ADMIN, *asking.still_open({80})]).obstacles
    assert not asked(asking, {WEB: "refused", ADMIN: ""}, offered=[ADMIN, *asking.still_open(())]).obstacles


def test_one_blocked_port_of_two_is_a_finding():
    found = asked(ClientAnswers([WEB, ADMIN]), {WEB: "refused", ADMIN: ""})
    assert (len(found.obstacles), found.answered) == (1, [ADMIN])


def test_the_next_two_members_ask():
    assert askers(["n1", "n2", "n3", "n4"], "n3") == ["n4", "n1"]
    assert askers(["n1"], "n1") == []


def test_a_check_that_would_be_due_between_two_pulses_comes_at_the_earlier_one():
    rounds = rounds_of(Check(Topic.ROOM))
    run(rounds, Result(), 1, 2)
    assert not rounds.kinds_due(19_999) and not rounds.take([Topic.ROOM], 18_000, 1999)
    assert rounds.kinds_due(21_999) == {Topic.ROOM} and rounds.take([Topic.ROOM], 20_000, 1999)


def inspected(result, meanwhile=lambda rounds: None):
    """Return a schedule and its check, which has run with known inputs."""
    rounds = rounds_of(SHOP)
    [entry] = rounds.take([Topic.UNIT], 0)
    entry.inputs = "the same"
    meanwhile(rounds)
    rounds.on_result(entry, result, 0)
    return rounds, entry


def test_an_inspection_runs_again_when_its_inputs_differ_or_are_unknown_and_after_an_hour():
    _, entry = inspected(Result())
    assert entry.is_unchanged("the same", UNCHANGED_MS - 1)
    assert not entry.is_unchanged("the same", UNCHANGED_MS)
    assert not entry.is_unchanged("others", ROUND)
    entry.inputs = None
    assert not entry.is_unchanged(None, ROUND)


def test_only_a_sound_result_is_taken_for_granted():
    spoiled = inspected(Result(), lambda rounds: rounds.on_operation("shop", 0))
    for rounds, entry in (inspected(LACK), inspected(None), spoiled):
        assert rounds.take([Topic.UNIT], ROUND)
        assert not entry.is_unchanged("the same", ROUND)


def test_an_inspection_that_somebody_waits_for_always_runs():
    rounds, entry = inspected(Result())
    rounds.repeat_for("an update", 1000)
    assert rounds.take([Topic.UNIT], 1000)
    assert not entry.is_unchanged("the same", 1000)
