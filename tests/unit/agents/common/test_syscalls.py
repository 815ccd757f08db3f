"""System calls as conda-forge's Python needs them; each is also tried through the C library."""

import os
import select
import signal
import subprocess
from pathlib import Path

import pytest

from agents.common.linux import syscalls


@pytest.fixture(params=["Python's own", "the C library's"])
def _way(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if request.param == "the C library's":
        for module, name in ((os, "pidfd_open"), (os, "memfd_create"), (signal, "pidfd_send_signal")):
            monkeypatch.delattr(module, name, raising=False)


@pytest.mark.usefixtures("_way")
def test_a_process_is_watched_and_ended_by_its_descriptor() -> None:
    with subprocess.Popen(["sleep", "1000"]) as process:
        watched = syscalls.pidfd_open(process.pid)
        try:
            assert select.select([watched], [], [], 0)[0] == []
            syscalls.pidfd_send_signal(watched, signal.SIGKILL)
            assert select.select([watched], [], [], 30)[0] == [watched]
            assert process.wait() == -signal.SIGKILL
            with pytest.raises(ProcessLookupError):
                syscalls.pidfd_send_signal(watched, signal.SIGKILL)
        finally:
            os.close(watched)
    with pytest.raises(ProcessLookupError):
        syscalls.pidfd_open(process.pid)


@pytest.mark.usefixtures("_way")
def test_a_memory_file_holds_what_was_written_and_is_not_inherited() -> None:
    made = syscalls.memory_file("options")
    try:
        os.write(made, b"plug=n1")
        assert os.pread(made, 100, 0) == b"plug=n1"
        assert not os.get_inheritable(made)
    finally:
        os.close(made)


def test_two_files_swap_their_names_and_a_missing_one_changes_nothing(tmp_path: Path) -> None:
    one, other = tmp_path / "öne", tmp_path / "other"
    one.write_text("1")
    with pytest.raises(FileNotFoundError):
        syscalls.exchange(str(one), str(other))
    other.write_text("2")
    syscalls.exchange(str(one), str(other))
    assert (one.read_text(), other.read_text()) == ("2", "1")


def test_a_function_that_the_library_lacks_is_an_error_of_the_system() -> None:
    with pytest.raises(OSError, match="the C library has no rename_at_dawn"):
        syscalls.by_library("rename_at_dawn")
