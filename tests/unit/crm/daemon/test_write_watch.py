"""The daemon's side of the observer of writes. A small program stands in for the observer."""

import asyncio
import json
import sys
from pathlib import Path

import pytest

from agents.checks.check import Check, Topic
from crm.daemon.base.tasks import Tasks
from crm.daemon.observers import write_watch

ECHO = """
import json, sys
for line in sys.stdin:
    print(json.dumps({"news": ["shop.service"], "whole_s": 7, "problem": line}), flush=True)
"""


def unit(name, *, cloned=False):
    return Check(Topic.UNIT, name, {"unit": name, "cloned": cloned, "mirrored": [r"/srv/geb\xfchr"], "mounted": []})


def looks(program, checks, times_ms):
    """Return what a check is given at each of these times, and the news."""

    async def run():
        tasks, clock, news, found = Tasks(pytest.fail), [0], [], []
        command = (sys.executable, "-c", program)
        watch = write_watch.WriteWatch(Path("/none"), dict, tasks, lambda: clock[0], news.append, command)
        watch.use(checks)
        for clock[0] in times_ms:
            found.append((await watch.look()).get("observer"))
        watch.close()
        await tasks.finish()
        return found, news

    return asyncio.run(run())


def test_the_observer_gets_the_units_that_move_and_the_real_names_of_their_folders(monkeypatch):
    monkeypatch.setattr(write_watch, "ANSWER_S", 600)
    (found,), news = looks(ECHO, [unit("shop.service"), unit("dns.service", cloned=True)], [0])
    assert json.loads(found["problem"]) == {
        "units": {"shop.service": []},
        "mirrored": ["/srv/geb\udcfchr"],
        "mounted": [],
    }
    assert (found["whole_s"], news) == (7, ["shop.service"])


def test_a_cluster_without_such_units_has_no_observer():
    assert looks(ECHO, [unit("dns.service", cloned=True)], [0]) == ([None], [])


def test_an_observer_that_keeps_ending_has_observed_nothing_and_becomes_a_problem(monkeypatch):
    monkeypatch.setattr(write_watch, "ANSWER_S", 600)
    monkeypatch.setattr(write_watch, "RESTART_S", (600, 600, 600))
    found, news = looks("", [unit("shop.service")], [0, 0, 0])
    assert [each["problem"] for each in found] == ["", "", "the observer of writes cannot start"]
    assert {each["whole_s"] for each in found} == {0} and news == ["shop.service"]


def test_an_observer_that_stays_silent_becomes_a_problem(monkeypatch):
    monkeypatch.setattr(write_watch, "ANSWER_S", 0.2)
    times_ms = [0, write_watch.SILENT_MS - 1, write_watch.SILENT_MS]
    found, _ = looks("import sys; sys.stdin.read()", [unit("shop.service")], times_ms)
    assert [(each["whole_s"], bool(each["problem"])) for each in found] == [(0, False), (0, False), (0, True)]
