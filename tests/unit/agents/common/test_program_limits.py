"""Each program has a time limit, and a late one never passes for an answer."""

import pytest

from agents.common.process import programs
from agents.runner import host
from crm.shell.error_text import exit_code

HANGS = ("sleep", 600)


@pytest.fixture(autouse=True)
def short_limit(monkeypatch):
    monkeypatch.setattr(programs, "LIMIT_S", 0.05)


@pytest.mark.parametrize(
    ("command", "limit"),
    [
        ("systemctl is-active vigild", "LIMIT_S"),
        ("/usr/bin/systemctl stop vigild", "JOB_S"),
        ("systemctl disable --now postgresql", "JOB_S"),
        ("e2fsck -f -p /dev/drbd0", "WORK_S"),
        ("sync --file-system /srv", "WORK_S"),
    ],
)
def test_the_limit_follows_from_the_program(command, limit):
    assert programs.usual_limit_s(command.split()) == getattr(programs, limit)


def test_a_late_program_of_a_step_is_not_taken_for_one_that_says_no():
    with pytest.raises(OSError, match=r"^sleep has not ended within 0\.05 s$"):
        host.run(*HANGS)


def test_a_late_program_can_be_a_failure_with_a_reason():
    ended = programs.try_run(HANGS)
    assert (ended.returncode, programs.last_words(ended)) == (programs.LATE, "sleep has not ended within 0.05 s")
    assert programs.try_output(HANGS) == ""


def test_the_shell_names_a_late_program(capsys):
    assert exit_code(lambda: programs.run(HANGS)) == 1
    assert capsys.readouterr().err == "crm: sleep: it has not ended within 0.05 s\n"
