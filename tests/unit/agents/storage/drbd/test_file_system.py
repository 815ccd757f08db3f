"""What a node reads from a volume's ext4, with the real tools on a file."""

import subprocess

import pytest

from agents.runner.host import StepError
from agents.storage.drbd import file_system

pytestmark = pytest.mark.needs("mkfs.ext4", "debugfs", "e2fsck")


@pytest.fixture
def image(tmp_path):
    subprocess.run(["mkfs.ext4", "-q", "-b", "4096", tmp_path / "disk", "16M"], check=True)
    return str(tmp_path / "disk")


def debugfs(image, *requests):
    subprocess.run(["debugfs", "-w", "-f", "-", image], input="\n".join(requests).encode(), check=True)


def test_each_commit_counts_before_and_after_its_replay(image):
    first = file_system.last_commit(image)
    debugfs(image, "journal_open", *["journal_write -b 3000 /dev/zero"] * 3, "journal_close")
    assert file_system.last_commit(image) == first + 3
    file_system.check(image)
    assert file_system.last_commit(image) >= first + 3


def test_a_disk_without_a_file_system_has_no_commit_and_no_errors(tmp_path):
    (tmp_path / "disk").write_bytes(bytes(1 << 20))
    assert file_system.last_commit(str(tmp_path / "disk")) is None
    assert not file_system.has_errors(str(tmp_path / "disk"))


def test_the_automatic_check_removes_the_mark_of_a_harmless_error(image):
    debugfs(image, "set_super_value state 3")
    assert file_system.has_errors(image)
    file_system.check(image)
    assert not file_system.has_errors(image)


def test_a_repair_that_loses_data_needs_a_consent(image):
    debugfs(image, "mkdir old", "zap_block -f old -p 85 0", "set_super_value state 3")
    with pytest.raises(StepError):
        file_system.check(image)
    assert file_system.has_errors(image)
    file_system.check(image, at_any_cost=True)
    assert not file_system.has_errors(image)
