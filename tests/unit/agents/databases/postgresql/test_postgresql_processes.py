"""Which processes count as the server of a data folder."""

import os
import pwd
import subprocess

import pytest

from agents.databases.postgresql.parameters import Parameters
from agents.databases.postgresql.server import Server


@pytest.mark.parametrize(("options", "counts"), [(["-s", "--"], True), (["-C", "-s", "--"], False)])
def test_a_question_for_a_setting_is_no_server(tmp_path, monkeypatch, options, counts):
    for name, value in {"pgdata": tmp_path, "bindir": tmp_path, "user": pwd.getpwuid(os.getuid()).pw_name}.items():
        monkeypatch.setenv(f"OCF_RESKEY_{name}", str(value))
    program = tmp_path / "postgres"
    program.symlink_to("/bin/sh")  # The shell accepts -C, too, and waits for its input.
    words = [program, *options, "-D", tmp_path]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as process:
        process.stdin.write(b"echo ready\n")
        assert process.stdout.readline() == b"ready\n"
        assert Server(Parameters()).processes() == [process.pid] * counts
