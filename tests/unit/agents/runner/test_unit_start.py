"""When a unit counts as started. tests/contracts/test_systemd.py has a real systemd."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from agents.runner.paths import AgentPaths
from agents.runner.process import Ended
from agents.runner.systemd import units
from agents.types import AgentId, Operation

ACTIVE_AT_100_S = b"LoadState=loaded\nActiveState=active\nType=exec\nActiveEnterTimestampMonotonic=100000000\n"


@pytest.mark.parametrize(
    ("now_s", "answer_ms", "code"), [(100.2, 10, None), (100.7, 10, 0), (100.7, 600, None), (103, 2000, 0)]
)
def test_a_slow_answer_does_not_make_a_unit_older(monkeypatch, now_s, answer_ms, code):
    monkeypatch.setattr(units, "time", SimpleNamespace(monotonic=lambda: now_s))
    asked = Operation(resource="shop", agent=AgentId.parse("systemd:shop"), action="after-start")
    answer = Ended(0, 0, ACTIVE_AT_100_S, b"", timed_out=False, undead=False, run_ms=answer_ms)
    result = units.SystemdConvention(AgentPaths(), {}).interpret(asked, answer)
    assert (result and result.rc) == code


@pytest.mark.parametrize(
    ("error", "is_repeated"),
    [
        (b"Failed to connect to bus: No such file or directory", True),
        (b"Failed to connect to system scope bus via local transport: No such file or directory", True),
        (b"Job for connect-to-bus.service failed.", False),
    ],
)
def test_a_missing_bus_is_no_failure_of_the_unit(monkeypatch, tmp_path, error, is_repeated):
    monkeypatch.setattr(units, "BOOTED", tmp_path)
    asked = Operation(resource="shop", agent=AgentId.parse("systemd:shop"), action="monitor")
    answer = Ended(0, 0, b"", error, timed_out=False, undead=False, run_ms=10)
    result = units.SystemdConvention(AgentPaths(), {}).interpret(asked, replace(answer, code=1))
    assert (result is None) == is_repeated
