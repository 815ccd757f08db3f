"""The judge of a site's year finds what is wrong, and accepts what is right."""

import pytest
from data_faults import plans
from data_faults.checks import Check
from data_faults.year import judge
from data_faults.year.judge import Command, Look, Message, Occasion, Outage, Story
from recording import Write

SHOP_AWAY = Outage("shop", 100, 160)


def found(occasion=Occasion.ACCIDENT, **story):
    return [each.check for each in judge.wrongs(Story(occasion, began=90, **story))]


def down(subject, at=110, state="problem"):
    return Message(at, state, "service-down", subject, f"{subject} is down.")


def attempts(marks):
    """One attempt a second, from second 0. `+` is acknowledged."""
    return [Write("address", at, at, at + 0.5, "address" * (mark == "+")) for at, mark in enumerate(marks)]


def test_failed_and_hanging_attempts_are_outages():
    writes = [*attempts("+--+"), Write("address", 4, 4, 30, "address")]
    assert judge.outages("db", writes) == [Outage("db", 1, 2.5), Outage("db", 4, 30)]


@pytest.mark.parametrize(("marks", "state"), [("+", ""), ("+--", ""), ("+--+", "up"), ("+------+", "down")])
def test_only_an_answer_right_after_a_command_confirms_it(marks, state):
    assert judge.state_after(0.2, attempts(marks)) == state


def test_an_answer_that_hangs_does_not_confirm_a_command():
    assert judge.state_after(0, [Write("address", 1, 1, 40, "address")]) == "down"


@pytest.mark.parametrize("other", [{"shop": "down"}, {"shop node": "n2"}, {"shop release": "1"}])
def test_success_without_the_wanted_state_is_false(other):
    wanted = {"shop": "up", "shop node": "n1", "shop release": "2"}
    assert found(commands=[Command("restart", 0, wanted, wanted | other)]) == [Check.SUCCESS]
    assert found(commands=[Command("restart", 1, wanted, wanted | other), Command("restart", 0, wanted, wanted)]) == []


@pytest.mark.parametrize(
    "messages",
    [
        [],
        [down("shop", 10), down("shop", 20, "resolved")],
        [down("shop", 170, "resolved")],
        [Message(110, "problem", "last-copy", "shop", "Only one copy of shop is left.")],
        [Message(110, "problem", "node-offline", "n1", "n1 is offline.")],
    ],
)
def test_a_long_outage_needs_a_message_about_itself(messages):
    assert found(outages=[SHOP_AWAY], hit={"shop", "n1"}, messages=messages) == [Check.UNTOLD]


@pytest.mark.parametrize(
    "message", [down("shop"), down("shop", at=10), Message(110, "problem", "several", "", "n1 is lost.\nshop is down.")]
)
def test_a_new_message_an_open_incident_or_a_digest_tells_an_outage(message):
    assert found(outages=[SHOP_AWAY], hit={"shop"}, messages=[message]) == []


@pytest.mark.parametrize("occasion", Occasion)
def test_an_outage_may_be_silent_until_the_patience_ends(occasion):
    assert found(occasion, outages=[Outage("shop", 100, 100 + occasion.value)]) == []
    longer = [Outage("shop", 100, 101 + occasion.value)]
    assert found(occasion, outages=longer) == [Check.UNTOLD]
    assert found(occasion, outages=longer, messages=[down("shop")]) == []


def test_one_cause_has_one_message():
    both = {"outages": [SHOP_AWAY, Outage("db", 100, 160)], "hit": {"db"}}
    assert found(**both, messages=[down("db-copies")]) == []
    assert found(**both, messages=[down("db-copies"), down("shop")]) == [Check.NEEDLESS]
    assert found(**both, messages=[down("db-copies"), down("db-ip")]) == [Check.NEEDLESS]


def test_planned_work_may_only_end_earlier_incidents():
    alarm = Message(150, "problem", "last-copy", "db", "Only one copy is left.")
    assert found(Occasion.PLANNED, outages=[SHOP_AWAY], messages=[alarm]) == [Check.NEEDLESS]
    assert found(Occasion.PLANNED, messages=[down("shop", 10), down("shop", 100, "resolved")]) == []


def test_a_message_about_a_service_that_answered_is_needless():
    assert found(outages=[SHOP_AWAY], hit={"shop"}, messages=[down("shop"), down("wiki")]) == [Check.NEEDLESS]


@pytest.mark.parametrize(("at", "wrongs"), [(95, []), (115, []), (130, [Check.GOOD]), (158, []), (170, [])])
def test_good_health_is_false_once_the_cluster_had_time_to_notice(at, wrongs):
    assert found(Occasion.PLANNED, outages=[SHOP_AWAY], looks=[Look(at, at + 1, "good", 0)]) == wrongs


def test_health_may_be_good_without_a_stopped_service():
    assert found(Occasion.PLANNED, outages=[SHOP_AWAY], looks=[Look(130, 131, "good", 0)], stopped={"shop"}) == []


def test_the_exit_code_of_health_follows_its_word():
    assert found(looks=[Look(1, 2, "down", 0), Look(3, 4, "good", 1), Look(5, 6, "down", 1)]) == [Check.STATUS] * 2


def test_work_on_one_service_leaves_the_others_alone():
    assert found(Occasion.PLANNED, outages=[SHOP_AWAY, Outage("wiki", 100, 101)], spared={"wiki"}) == [Check.DISTURBED]


def test_an_incident_is_open_until_its_end_or_a_digest_names_it():
    ends = [down("db", state="resolved"), Message(120, "resolved", "several", "", "wiki runs again.")]
    assert judge.open_incidents([down("db"), down("shop"), down("wiki"), *ends]) == [down("shop")]


@pytest.mark.parametrize(
    ("occasion", "mirrored_until", "count"),
    [(Occasion.ACCIDENT, 0, 0), (Occasion.ACCIDENT, 1, 1), (Occasion.ACCIDENT, None, 1), (Occasion.PLANNED, 0, 1)],
)
def test_only_an_accident_may_lose_files_and_only_within_the_shown_lag(occasion, mirrored_until, count):
    assert len(list(judge.lost_files(attempts("++"), occasion, mirrored_until))) == count


def test_a_year_has_each_kind_of_step_and_one_in_each_trial():
    trials = [plans.parse(line, 2) for line in plans.at_random(1, 2, 75, plans.YEAR)]
    assert [plans.count_faults(each) for each in trials] == [1] * 75
    assert {each[0].form for each in trials} >= {*plans.SITE_ACCIDENTS, *plans.SITE_WORK}


def test_even_a_short_crash_needs_its_message():
    crash = {"outages": [Outage("db", 100, 103), Outage("shop", 100, 103)], "hit": frozenset({"db"})}
    assert found(**crash) == [Check.UNTOLD]
    assert found(**crash, messages=[down("db")]) == []


def test_a_full_disk_has_one_message():
    full = Message(130, "problem", "disk-full", "n1", "On n1, / is full. It has data of shop.")
    behind = Message(120, "problem", "replica-behind", "shop-folders", "n2 is behind.")
    assert found(outages=[SHOP_AWAY], messages=[full]) == []
    assert found(outages=[SHOP_AWAY], messages=[behind, full]) == [Check.NEEDLESS]


@pytest.mark.parametrize(
    ("length", "is_right"),
    [
        ("60 s", True),
        ("43 to 55 s", True),
        ("5 s to 3 min", True),
        ("8 s", False),
        ("75 to 90 s", False),
        ("3 min", False),
    ],
)
def test_the_length_in_an_alert_is_that_of_the_client(length, is_right):
    back = Message(170, "resolved", "service-down", "shop", f"shop runs again after {length}, on n2.")
    assert found(outages=[SHOP_AWAY], messages=[down("shop"), back]) == ([] if is_right else [Check.LENGTH])
