"""The states of a node's daemons: running, starting, ending or ended."""

import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from crm.shell.cluster import daemons
from crm.shell.session import LiveSession, ShellError


@pytest.fixture
def process() -> Iterator[subprocess.Popen[bytes]]:
    """Run a process that looks like vigild, and ends when its input closes."""
    command = [sys.executable, "-uc", "print(); input()", "vigild"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as started:
        started.stdout.readline()  # Right after the exec, the kernel shows no command line yet.
        yield started
        started.kill()


def test_daemons_that_are_still_starting_are_waited_for(
    process: subprocess.Popen[bytes], monkeypatch: pytest.MonkeyPatch
) -> None:
    """An administrator types `crm cluster start` or `stop` a second after the node was switched on."""
    said = iter([False, False, True])
    monkeypatch.setattr(daemons, "answers", lambda session: next(said))
    assert daemons.await_answer(LiveSession(None), [process.pid])
    assert process.poll() is None


def test_daemons_that_are_ending_are_waited_for(
    process: subprocess.Popen[bytes], monkeypatch: pytest.MonkeyPatch
) -> None:
    def answers(session: LiveSession) -> bool:
        process.communicate(b"\n")
        return False

    monkeypatch.setattr(daemons, "answers", answers)
    assert not daemons.await_answer(LiveSession(None), [process.pid])
    assert process.returncode == 0


def test_daemons_that_hang_are_reported_with_the_command_that_ends_them(
    process: subprocess.Popen[bytes], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(daemons, "answers", lambda session: False)
    monkeypatch.setattr(daemons, "START_LIMIT_S", 0)
    with pytest.raises(ShellError, match="systemctl stop vigild"):
        daemons.await_answer(LiveSession(None), [process.pid])


def test_daemons_that_have_outlived_vigild_are_noticed_and_ended(
    process: subprocess.Popen[bytes], tmp_path: Path
) -> None:
    assert not daemons.lack_vigild(str(tmp_path))
    for name in ("vigild", "messaging"):
        (tmp_path / f"{name}.pid").write_text(f"{process.pid} 1\n", encoding="ascii")
    assert not daemons.lack_vigild(str(tmp_path))
    (tmp_path / "vigild.pid").unlink()
    assert daemons.lack_vigild(str(tmp_path))
    daemons.end_without_vigild(str(tmp_path))
    assert process.wait() == -signal.SIGTERM
