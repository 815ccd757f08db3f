"""A file is replaced as a whole, and a file that is written again needs no new space."""

import os
from pathlib import Path

import pytest

from agents.common.linux.durable import write_atomically


@pytest.mark.parametrize("recycle", [False, True])
def test_the_content_is_replaced_and_private(tmp_path: Path, recycle: bool) -> None:
    path = tmp_path / "state"
    for data in (b"a long first text", b"short", b"", b"longer again " * 1000):
        write_atomically(path, data, recycle=recycle)
        assert path.read_bytes() == data
        assert path.stat().st_mode & 0o777 == 0o600


def test_two_files_take_turns_so_that_a_full_disk_is_no_obstacle(tmp_path: Path) -> None:
    path = tmp_path / "state"
    inodes = []
    for number in range(6):
        write_atomically(path, b"%d" % number, recycle=True)
        inodes.append(path.stat().st_ino)
    assert len(set(inodes)) == 2
    assert sorted(each.name for each in tmp_path.iterdir()) == [".state.new", "state"]


def test_a_secret_leaves_nothing_behind(tmp_path: Path) -> None:
    path = tmp_path / "keys"
    for data in (b"old", b"new"):
        write_atomically(path, data)
    assert [each.name for each in tmp_path.iterdir()] == ["keys"]


def test_the_present_content_is_never_written_over(tmp_path: Path) -> None:
    path = tmp_path / "state"
    write_atomically(path, b"present", recycle=True)
    os.link(path, tmp_path / ".state.new")  # A crash can leave this on a file system without ordered writes.
    kept = path.open("rb")
    write_atomically(path, b"next", recycle=True)
    with kept:
        assert kept.read() == b"present"
    assert path.read_bytes() == b"next"
