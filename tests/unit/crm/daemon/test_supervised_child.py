"""A process that vigild starts can always be found by the next vigild, and it restarts with priority."""

import os
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from agents.common.process.realtime import PRIORITY, RESTART_PRIORITY, end_restart_priority, raise_priority
from crm.daemon import supervisor
from crm.daemon.supervisor import Child


def test_the_pid_file_is_there_before_the_program_runs(tmp_path: Path) -> None:
    script = f'read pid _ < {tmp_path}/crm.pid && [ "$pid" = $$ ] && echo known >&2'
    child = Child("crm", ["/bin/sh", "-c", script], str(tmp_path), str(tmp_path / "log"))
    child.start()
    assert child.ended() == 0
    assert (tmp_path / "log").read_text() == "known\n"
    assert not (tmp_path / "crm.pid").exists()


@pytest.mark.parametrize(("program", "status"), [("/bin/true", 0), ("/nonexistent", 1)])
def test_a_program_is_tried_even_if_no_pid_file_can_be_written(tmp_path: Path, program: str, status: int) -> None:
    child = Child("crm", [program], str(tmp_path / "missing"), str(tmp_path / "log"))
    child.start()
    assert child.ended() == status
    assert ("cannot be started" in (tmp_path / "log").read_text()) == bool(status)


@pytest.mark.needs("root")
@pytest.mark.parametrize(
    ("name", "fate", "priority"),
    [("messaging", "killed", PRIORITY), ("crm", "killed", RESTART_PRIORITY), ("messaging", "", 0), ("crm", "", 0)],
)
def test_only_a_restarted_daemon_has_real_time_priority_from_its_beginning(
    tmp_path: Path, name: str, fate: str, priority: int
) -> None:
    child = Child(name, ["/bin/sleep", "1000"], str(tmp_path), None)
    child.fate = fate
    child.start()
    found = os.sched_getparam(child.pid).sched_priority
    child.kill(signal.SIGKILL)
    child.ended()
    assert found == priority


@pytest.mark.needs("root")
@pytest.mark.parametrize(("given", "left"), [(RESTART_PRIORITY, 0), (5, 5)])
def test_a_loaded_crm_keeps_only_a_priority_that_somebody_else_has_set(given: int, left: int) -> None:
    def load() -> int:
        raise_priority(0, given)
        end_restart_priority()
        return os.sched_getparam(0).sched_priority

    with ThreadPoolExecutor(1) as thread:  # the priority belongs to a thread
        assert thread.submit(load).result() == left


def test_messaging_restarts_where_real_time_priority_is_forbidden(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def forbidden(*_: int) -> None:
        raise PermissionError

    monkeypatch.setattr(supervisor, "raise_priority", forbidden)
    child = Child("messaging", ["/bin/true"], str(tmp_path), None)
    child.fate = "killed"
    child.start()
    assert child.ended() == 0
