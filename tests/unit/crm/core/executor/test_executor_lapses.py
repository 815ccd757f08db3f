"""The entry of a failed monitor says when its service was last known to work."""

from dataclasses import replace

import pytest
from lxml import etree
from test_executor_core import STOPPED, TIMED_OUT, World

from agents.types import Lapse
from crm.cib.records import lapses

TIMER = "web|monitor|10000"


@pytest.fixture
def world() -> World:
    made = World()
    made.order("start")
    made.done()
    made.order("monitor", interval_ms=10_000)
    made.done()
    made.fire(TIMER)
    made.done()
    return made


def lapse_of(world: World) -> Lapse:
    return lapses.read(etree.Element("lrm_rsc_op", world.entries()["web_last_failure_0"]))


def test_a_failure_may_have_begun_right_after_the_last_good_run(world: World) -> None:
    world.fire(TIMER)
    world.done(STOPPED)
    assert lapse_of(world) == Lapse(0, 10_020)


def test_a_run_that_times_out_has_had_no_answer_since_its_beginning(world: World) -> None:
    world.fire(TIMER)
    world.now += 20_000
    world.done(TIMED_OUT)
    assert lapse_of(world) == Lapse(20_010, 10_010)


def test_the_end_of_a_watched_process_is_known_exactly(world: World) -> None:
    world.now += 7000
    world.take(world.executor.on_exit("web", world.now, 100))
    world.done(STOPPED)
    assert lapse_of(world) == Lapse(0, 10)


def test_a_shallow_monitor_does_not_vouch_for_a_deep_one(world: World) -> None:
    world.order("monitor", interval_ms=15_000)
    world.done()
    world.fire(TIMER)
    world.done()
    world.fire("web|monitor|15000")
    world.done(STOPPED)
    assert lapse_of(world) == Lapse(0, 15_020)


def test_a_check_that_knows_better_keeps_its_own_times(world: World) -> None:
    world.fire(TIMER)
    world.done(replace(STOPPED, lapse=Lapse(25_000, 5000)))
    assert lapse_of(world) == Lapse(25_000, 5000)


@pytest.mark.parametrize("entry", [{}, {"down-time": "-5", "doubt-time": "soon"}])
def test_an_entry_of_an_earlier_version_or_a_damaged_one_has_no_lapse(entry: dict[str, str]) -> None:
    assert lapses.read(etree.Element("lrm_rsc_op", entry)) == Lapse()
