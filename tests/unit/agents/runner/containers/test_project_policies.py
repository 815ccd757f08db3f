"""Each restart policy of a protected Compose project means what it means in Docker."""

import random
from dataclasses import replace

import pytest

from agents.runner.containers import env_files
from agents.runner.containers.duties import Duty
from agents.runner.containers.engine import Container
from agents.runner.containers.excuses import Excuse
from agents.runner.repair.containers import REPLACE_S, RESTART_S, Watch
from agents.runner.repair.projects import JOB_S, STEADY_S, ProjectWatch, apply_excuse

APP = Container("docker", "1", "shop-app-1", running=True, started_s=100, service="app")


def play(duty, exit_code, runs_s=5, app=APP):
    """Let a container end after each start, for ten minutes. Return its restarts, and the last outcome."""
    watch, starts = ProjectWatch(), 0
    for now_s in range(100, 700, 2):
        if app.running and now_s >= app.started_s + runs_s:
            app = replace(app, running=False, exit_code=exit_code, ended_s=now_s)
        if (outcome := watch.judge([app], {"app": duty}, now_s)).fault:
            break
        if outcome.to_start:
            app, starts = replace(app, running=True, started_s=now_s), starts + 1
    return starts, outcome


@pytest.mark.parametrize("is_needed", [False, True])
@pytest.mark.parametrize(("policy", "starts"), [("no", 0), ("on-failure", 0), ("always", 9), ("unless-stopped", 9)])
def test_a_success_is_no_crash(policy, starts, is_needed):
    count, outcome = play(Duty(policy, 0, is_needed), 0, runs_s=60)
    assert (count, outcome.fault, outcome.troubles) == (starts, "", {})


@pytest.mark.parametrize(
    ("duty", "starts", "words"),
    [
        (Duty("no"), range(1), "leaves it down"),
        (Duty("on-failure", 4), [4], "leaves it down"),
        (Duty("always"), range(8, 20), "3 times"),
    ],
)
def test_a_side_container_that_fails_is_only_a_finding(duty, starts, words):
    count, outcome = play(duty, 1)
    assert count in starts and not outcome.fault and words in outcome.troubles[APP.name]


def test_a_needed_container_fails_the_project_at_its_third_crash():
    count, outcome = play(Duty("always", 0, True), 1)
    assert count == 2 and "has ended 3 times" in outcome.fault


@pytest.mark.parametrize(("runs_s", "starts"), [(5, range(8, 20)), (STEADY_S, range(30, 60))])
def test_among_neighbours_it_only_starts_again_and_at_once_after_a_steady_run(runs_s, starts):
    count, outcome = play(Duty("always", 0, True, has_neighbours=True), 1, runs_s)
    assert count in starts and outcome.is_failing and not outcome.fault and "3 times" in outcome.troubles[APP.name]


def test_among_neighbours_neither_bad_health_nor_a_removal_is_a_fault():
    watch, asked = ProjectWatch(), {"app": Duty("always", 0, True, has_neighbours=True)}
    states = [replace(APP, health="healthy")], [replace(APP, health="unhealthy")], [], []
    outcomes = [watch.judge(each, asked, count * REPLACE_S) for count, each in enumerate(states)]
    assert [(each.fault, each.is_failing) for each in outcomes] == [("", False), ("", True), ("", False), ("", True)]


def test_only_the_second_refusal_of_a_start_calls_for_a_trial():
    watch, later = ProjectWatch(), replace(APP, started_s=200)
    assert [watch.note_refusal(each, "no file") for each in (APP, APP, later)] == [False, True, False]
    outcomes = [
        watch.judge([replace(APP, running=False, exit_code=1)], {"app": Duty("always")}, at) for at in range(30)
    ]
    assert outcomes[-1].troubles[APP.name].endswith("cannot start again: no file")


@pytest.mark.parametrize("ended", [{"ports": (("", 80),)}, {"ended_s": 101 + JOB_S}])
def test_a_server_that_its_policy_leaves_down_is_a_finding(ended):
    outcome = ProjectWatch().judge([replace(APP, running=False, **ended)], {"app": Duty("on-failure", 0, True)}, 0)
    assert "exit code 0" in outcome.troubles[APP.name] and not (outcome.fault or outcome.to_start)


def test_what_a_person_has_stopped_stays_down_until_its_next_run():
    watch, asked, ended = ProjectWatch(), {"app": Duty("always", 0, True)}, replace(APP, running=False)
    (unexplained,) = watch.list_unexplained([ended], asked)
    watch.note_stop(unexplained)
    watch.judge([ended], asked, 0)
    outcome = watch.judge([ended], asked, RESTART_S)
    assert "stopped by hand" in outcome.troubles[APP.name] and not (outcome.fault or outcome.to_start)
    later = replace(ended, started_s=200)
    watch.judge([later], asked, 10)
    assert watch.judge([later], asked, 10 + RESTART_S).to_start == [later]


@pytest.mark.parametrize(
    ("duty", "fails", "is_told"),
    [(Duty("always", 0, True), True, False), (Duty("always"), False, True), (Duty("on-failure"), False, False)],
)
def test_a_removed_container_is_missed_unless_it_was_a_job(duty, fails, is_told):
    watch = ProjectWatch()
    assert not watch.judge([], {"app": duty}, 0).fault
    outcome = watch.judge([], {"app": duty}, REPLACE_S)
    assert (bool(outcome.fault), bool(outcome.troubles)) == (fails, is_told)


@pytest.mark.parametrize("is_needed", [False, True])
def test_only_a_needed_container_that_turns_unhealthy_fails_the_project(is_needed):
    watch, asked = ProjectWatch(), {"app": Duty("always", 0, is_needed)}
    watch.judge([replace(APP, health="healthy")], asked, 0)
    assert bool(watch.judge([replace(APP, health="unhealthy")], asked, 1).fault) == is_needed


@pytest.mark.parametrize(("failure", "started_s", "starts"), [("no image", 1, 0), ("unhealthy", 100, 1)])
def test_a_project_with_an_excuse_does_not_fail_and_starts_no_refused_container(failure, started_s, starts):
    watch, ended = ProjectWatch(), replace(APP, running=False, started_s=started_s, exit_code=1)
    found, asked = apply_excuse([ended], {"app": Duty("always", 0, True)}, Excuse(50, failure))
    outcomes = [watch.judge(found, asked, now_s) for now_s in range(0, 100, RESTART_S)]
    assert (len(outcomes[1].to_start), any(each.fault for each in outcomes)) == (starts, False)


@pytest.mark.parametrize(("on_failure", "starts"), [((), 5), ((APP.name,), 0)])
def test_in_a_unit_of_a_person_a_success_is_no_crash_either(on_failure, starts):
    watch, db, verdicts = Watch(100), replace(APP, id="2", name="db"), []
    for now_s in range(0, 50, 10):
        for app, later_s in ((APP, 0), (replace(APP, running=False), 1), (replace(APP, running=False), 1 + RESTART_S)):
            verdicts.append(watch.judge([db, app], [APP.name], now_s + later_s, on_failure))
    assert sum(len(each.to_start) for each in verdicts) == starts and not any(each.fault for each in verdicts)


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("NAME=shop # do not change", "shop"),
        ("NAME=shop#1", "shop#1"),
        ('export NAME = "shop # 1" # a "comment"', "shop # 1"),
        ("NAME: shop", "shop"),
        ("A=sh\nNAME=${A}op", "shop"),
        ("A=sh\nNAME='${A}op'", "${A}op"),
        ("NAME=${UNSET:-${OUTER}}", "outer"),
        ("NAME=shop\nKEY='first\nNAME=other\n'\n# NAME=old", "shop"),
    ],
)
def test_a_file_of_variables_is_read_as_compose_reads_it(text, value):
    assert env_files.read(text, {"OUTER": "outer"})["NAME"] == value


def test_no_other_line_changes_a_variable():
    chance = random.Random(1)
    for _ in range(500):
        noise = ("".join(chance.choices("ab #=:${}-\\ NAME", k=chance.randrange(12))) for _ in range(4))
        lines = [*(f"{chance.choice(['#', 'A=', 'B: x'])}{each}" for each in noise), "NAME=shop"]
        chance.shuffle(lines)
        assert env_files.read("\n".join(lines), {})["NAME"] == "shop"
