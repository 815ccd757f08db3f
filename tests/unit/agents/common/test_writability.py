"""Only a write shows that ext4 has stopped after an error, and a sound disk gets none."""

import errno
import os

import pytest

from agents.common.linux import writability


@pytest.fixture
def disk(tmp_path, monkeypatch):
    """Return a function that gives the folder's file system a count of errors, and an answer to writes."""
    number, system = tmp_path.stat().st_dev, tmp_path / "sys"
    (system / "dev/block").mkdir(parents=True)
    (system / f"dev/block/{os.major(number)}:{os.minor(number)}").symlink_to("../../devices/sda1")
    (system / "fs/ext4/sda1").mkdir(parents=True)
    monkeypatch.setattr(writability, "SYSTEM", system)

    def set_up(errors, refusal):
        def write_block(_):
            writes.append(refusal)
            if refusal:
                raise OSError(refusal, os.strerror(refusal))

        writes = []
        (system / "fs/ext4/sda1/errors_count").write_text(f"{errors}\n")
        monkeypatch.setattr(writability, "write_block", write_block)
        return writes

    return set_up


def test_a_disk_without_errors_gets_no_write(tmp_path, disk):
    writes = disk(0, errno.EROFS)
    assert not writability.is_read_only(tmp_path)
    assert writes == []


def test_after_an_error_each_answer_comes_from_a_write(tmp_path, disk):
    for refusal, expected in ((errno.EROFS, True), (0, False), (errno.EIO, True), (errno.ENOSPC, False)):
        disk(1, refusal)
        assert writability.is_read_only(tmp_path, patience_s=60) is expected


def test_a_write_leaves_no_file(tmp_path):
    writability.write_block(tmp_path)
    assert list(tmp_path.iterdir()) == []
