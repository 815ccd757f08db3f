"""A path is absent only if the kernel says so."""

import errno
import os

import pytest

from agents.common.linux import presence

QUESTIONS = (presence.exists, presence.is_dir, presence.is_file, presence.is_symlink)


@pytest.mark.parametrize(
    ("name", "answers"),
    [
        ("file", (True, False, True, False)),
        (".", (True, True, False, False)),
        ("link", (True, False, True, True)),
        ("loop", (False, False, False, True)),
        ("missing", (False, False, False, False)),
        ("file/below", (False, False, False, False)),
        pytest.param("n" * 300, (False, False, False, False), id="long"),
        ("nul\0", (False, False, False, False)),
    ],
)
def test_a_working_disk_gets_the_answers_of_pathlib(tmp_path, name, answers):
    (tmp_path / "file").touch()
    (tmp_path / "link").symlink_to("file")
    (tmp_path / "loop").symlink_to("loop")
    assert tuple(ask(tmp_path / name) for ask in QUESTIONS) == answers


@pytest.mark.parametrize("number", [errno.EIO, errno.EACCES, errno.ESTALE, errno.EUCLEAN])
@pytest.mark.parametrize("ask", QUESTIONS)
def test_an_error_of_the_disk_is_no_answer(tmp_path, monkeypatch, ask, number):
    def fail(*_, **__):
        raise OSError(number, os.strerror(number))

    with monkeypatch.context() as patch:
        patch.setattr(os, "stat", fail)
        with pytest.raises(OSError, match=os.strerror(number)):
            ask(tmp_path / "standby.signal")
