"""A keeper rests only after its rounds have run under the alarms, and each kind of news ends the rest."""

import math
import os
import subprocess
import sys
from types import SimpleNamespace

import pytest

from agents.common.process.input_wait import readable
from agents.keeper.alarms import Alarms
from agents.keeper.loop import CALM_S
from agents.keeper.rest import GLANCE_S, POLL_S, QUIET_S, SETTLE_S, Rest

REQUESTS, QUESTION, ALARM = 1, 2, 3


class Surroundings:
    """The clock, the cluster and the lookout of a rest. `ready`: the descriptors with input."""

    glance_s, stamp, links_due_s = GLANCE_S, "first", math.inf

    def __init__(self):
        self.now_s, self.ready, self.glances, self.refusal = 0.0, set(), [], None
        self.has_changed = self.has_lost_link = self.is_asking = False
        self.alarms = SimpleNamespace(descriptors=[], clear=lambda: self.alarms.descriptors.clear())
        self.rest = Rest(self, self, self)

    def steady_s(self):
        return self.now_s

    def wait(self, descriptors, within_s):
        if not (ready := self.ready.intersection(descriptors)):
            self.now_s += within_s
        return ready

    def await_change(self):
        self.is_asking = True
        return SimpleNamespace(fileno=lambda: QUESTION, close=lambda: setattr(self, "is_asking", False))

    def has_other_links(self):
        return self.has_lost_link

    def set_alarms(self):
        if self.refusal:
            raise self.refusal
        self.alarms.descriptors.append(ALARM)

    def is_unchanged(self):
        self.glances.append(self.now_s)
        return not self.has_changed

    def rounds_until_rest(self, state="quiet", most_s=100):
        """Return the time that the rounds go on; None if they do not end."""
        began_s = self.now_s
        while not self.rest.is_due(state):
            self.now_s += CALM_S
            if self.now_s > began_s + most_s:
                return None
        return self.now_s - began_s


@pytest.fixture
def resting():
    found = Surroundings()
    assert found.rounds_until_rest() == QUIET_S + SETTLE_S
    return found


def test_without_news_only_glances_and_the_slow_poll_remain(resting):
    began_s = resting.now_s
    assert resting.rest.take([REQUESTS]) == set()
    assert resting.now_s == began_s + POLL_S
    assert len(resting.glances) == POLL_S / GLANCE_S - 1
    assert resting.rest.is_due("quiet")


@pytest.mark.parametrize("descriptor", [REQUESTS, QUESTION, ALARM])
def test_an_event_ends_the_rest_at_once_and_all_inspections_run_again(resting, descriptor):
    began_s, resting.ready = resting.now_s, {descriptor}
    assert resting.rest.take([REQUESTS]) == {descriptor}
    assert (resting.now_s, resting.is_asking, resting.alarms.descriptors) == (began_s, False, [])
    resting.ready = set()
    assert resting.rounds_until_rest() == QUIET_S + SETTLE_S


def test_a_cut_link_does_not_wait_for_a_glance(resting):
    resting.links_due_s, resting.has_lost_link = resting.now_s + 1, True
    resting.rest.take([REQUESTS])
    assert (resting.now_s, resting.glances, resting.is_asking) == (resting.links_due_s, [], False)


def test_a_glance_ends_the_rest(resting):
    began_s, resting.has_changed = resting.now_s, True
    resting.rest.take([REQUESTS])
    assert resting.now_s == began_s + GLANCE_S
    assert not resting.rest.is_due("quiet")


def test_the_slow_poll_finds_what_no_event_has_told(resting):
    resting.rest.take([REQUESTS])
    resting.stamp = "second"
    assert resting.rounds_until_rest() == QUIET_S + SETTLE_S


def test_an_alarm_before_the_rest_lets_the_rounds_go_on():
    found = Surroundings()
    found.ready = {ALARM}
    assert found.rounds_until_rest() is None


@pytest.mark.parametrize(("state", "stamp"), [(None, "first"), ("quiet", "")], ids=["work", "silent daemon"])
def test_there_is_no_rest_with(state, stamp):
    found = Surroundings()
    found.stamp = stamp
    assert found.rounds_until_rest(state) is None


def test_without_alarms_there_is_no_rest_but_a_reason_and_a_later_attempt():
    found = Surroundings()
    found.refusal = OSError("Too many open files")
    assert (found.rounds_until_rest(), found.rest.obstacle) == (None, "Too many open files")
    found.refusal = None
    assert found.rounds_until_rest() <= POLL_S + QUIET_S + SETTLE_S
    assert not found.rest.obstacle


CHANGES = {
    "write": lambda file: file.write_text("new"),
    "deletion": lambda file: file.unlink(),
    "replacement": lambda file: file.parent.with_name("other").replace(file),
    "move of the folder": lambda file: file.parent.rename(file.parent.with_name("moved")),
}


@pytest.mark.parametrize("change", CHANGES)
def test_a_change_in_a_folder_rings_until_the_alarms_are_cleared(tmp_path, change):
    (file := tmp_path / "data/file").parent.mkdir()
    file.touch()
    (tmp_path / "other").touch()
    alarms = Alarms()
    alarms.set([file.parent, tmp_path / "missing"], [os.getpid()])
    file.read_text()
    assert not readable(alarms.descriptors, 0)
    CHANGES[change](file)
    assert readable(alarms.descriptors, 0)
    alarms.clear()
    file.parent.mkdir(exist_ok=True)
    file.write_text("later")
    assert not readable(alarms.descriptors, 0)


def test_the_end_of_a_process_rings_and_one_that_has_ended_cannot_be_watched():
    alarms = Alarms()
    with subprocess.Popen([sys.executable, "-c", "open(0).read()"], stdin=subprocess.PIPE) as process:
        alarms.set([], [process.pid])
        assert not readable(alarms.descriptors, 0)
    assert readable(alarms.descriptors, 0)
    alarms.clear()
    with pytest.raises(ProcessLookupError):
        alarms.set([], [process.pid])
