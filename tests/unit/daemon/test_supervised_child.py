"""A process that vigild starts can always be found by the next vigild."""

from __future__ import annotations

from pathlib import Path

import pytest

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
