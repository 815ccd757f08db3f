"""A new keeper that is killed before its first verdict is replaced, so that a healthy server runs on."""

from pathlib import Path

import pytest

from agents.keeper import actions
from agents.keeper.actions import ATTEMPTS, Actions
from agents.sdk import AgentFailure, Daemon

KEEPER = """
import os, signal, sys
from pathlib import Path
sys.path.insert(0, sys.argv[1])
from agents.common.formats import monitor_result
starts, verdict = Path({starts!r}), Path({verdict!r})
starts.write_text(starts.read_text() + "x")
if len(starts.read_text()) <= {bad}:
    {fault}
monitor_result.write(verdict, monitor_result.MonitorResult(8), 1000)
signal.pause()
"""
KILLED = "os.kill(os.getpid(), signal.SIGKILL)"


class Store(Actions):
    product = "Store"
    password = "secret"
    keeper_module = "unused"
    log_path = Path("/var/log/store.log")

    def check_values(self) -> None:
        """Each value is good."""


@pytest.fixture
def replace(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    """Return a function that replaces the keeper. The first `bad` new ones have a fault. It counts their starts."""
    monkeypatch.setenv("HA_RSCTMP", str(tmp_path))
    monkeypatch.setenv("OCF_RESKEY_CRM_meta_timeout", "600000")
    agent, starts = Store(), tmp_path / "starts"
    starts.touch()
    living = []

    def run(bad: int, fault: str) -> int:
        code = KEEPER.format(starts=str(starts), verdict=str(agent.file("verdict")), bad=bad, fault=fault)
        monkeypatch.setattr(actions, "_KEEPER", code)
        agent.reload()
        agent.check_begun()
        living.extend(process for _, process, _ in agent.begun)
        return len(starts.read_text())

    yield run
    Daemon(agent).stop()
    for process in living:
        process.wait()


def test_keepers_that_are_killed_at_their_start_fail_no_action(replace):
    assert replace(ATTEMPTS - 1, KILLED) == ATTEMPTS


def test_the_attempts_have_an_end_that_names_the_keeper(replace):
    with pytest.raises(AgentFailure, match="3 new keepers in a row have hung or were killed"):
        replace(ATTEMPTS, KILLED)


def test_a_keeper_that_cannot_start_is_a_failure_at_once(replace):
    with pytest.raises(AgentFailure, match="exit code 1: no disk"):
        replace(1, "sys.exit('no disk')")


def test_the_end_of_a_replaced_keeper_is_no_failure_of_the_next(replace):
    assert [replace(0, KILLED), replace(0, KILLED)] == [1, 2]
