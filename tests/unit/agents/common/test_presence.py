"""A path is absent only if the kernel says so."""

import errno
import os
import re

import pytest

from agents.common.code_root import CODE_ROOT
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


@pytest.mark.parametrize("pattern", ["*", "[!.]*/", "*/*.history", "wal/*", "*/*/*_init", "missing/*", "file/*"])
def test_a_pattern_finds_what_pathlib_finds(tmp_path, pattern):
    for name in ("file", ".hidden/x", "wal/1.history", "wal/2.ready", "base/5/7_init"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    (tmp_path / "link").symlink_to("wal")
    (tmp_path / "broken").symlink_to("missing")
    assert sorted(presence.glob(tmp_path, pattern)) == sorted(tmp_path.glob(pattern))


def test_a_folder_that_cannot_be_listed_is_not_empty(tmp_path, monkeypatch):
    def fail(*_):
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    with monkeypatch.context() as patch:
        patch.setattr(os, "scandir", fail)
        with pytest.raises(OSError, match="Input/output"):
            presence.glob(tmp_path, "*")


def test_agents_and_daemons_do_not_ask_pathlib():
    """The SDK has to run on an older Python. The mirror's walks ask `os.DirEntry`, which hides no error."""
    folders = ("agents", "messaging", "fencing", "crm/cib", "crm/core", "crm/daemon", "crm/health")
    files = (file for folder in folders for file in (CODE_ROOT / folder).rglob("*.py") if "sdk" not in file.parts)
    asking = [file for file in files if re.search(r"\.(exists|is_file)\(\)", file.read_text(encoding="utf-8"))]
    assert asking == []
