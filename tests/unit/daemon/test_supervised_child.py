"""A process that vigild starts can always be found by the next vigild, and messaging restarts with priority."""

from __future__ import annotations

import os
import signal
from pathlib import Path

import pytest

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


@pytest.mark.skipif(os.geteuid() != 0, reason="real-time priority needs root")
@pytest.mark.parametrize(
    ("name", "fate", "policy"),
    [("messaging", "killed", os.SCHED_RR), ("messaging", "", os.SCHED_OTHER), ("crm", "killed", os.SCHED_OTHER)],
)
def test_only_restarted_messaging_has_real_time_priority_from_its_beginning(
    tmp_path: Path, name: str, fate: str, policy: int
) -> None:
    child = Child(name, ["/bin/sleep", "1000"], str(tmp_path), None)
    child.fate = fate
    child.start()
    found = os.sched_getscheduler(child.pid) & ~os.SCHED_RESET_ON_FORK
    child.kill(signal.SIGKILL)
    child.ended()
    assert found == policy


def test_messaging_restarts_where_real_time_priority_is_forbidden(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def forbidden(_: int) -> None:
        raise PermissionError

    monkeypatch.setattr(supervisor, "raise_priority", forbidden)
    child = Child("messaging", ["/bin/true"], str(tmp_path), None)
    child.fate = "killed"
    child.start()
    assert child.ended() == 0
