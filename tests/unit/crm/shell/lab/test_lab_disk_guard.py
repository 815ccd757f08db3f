"""The lab shuts only a node's own file system down. These tests ask the decision, and never come near the call."""

import os
import stat

import pytest

from crm.shell.lab import cluster, volatile_disk
from crm.shell.lab.layout import LabError
from crm.shell.lab.volatile_disk import FileId, objection

FOLDER, LOOP, IMAGE = stat.S_IFDIR | 0o755, os.makedev(7, 3), FileId(os.makedev(254, 0), 4711)


def test_a_folder_on_the_loop_device_of_the_image_passes():
    assert objection(FOLDER, LOOP, IMAGE, IMAGE) == ""


@pytest.mark.parametrize("major", [0, 8, 9, 253, 254, 259])  # overlay, disk, RAID, mapper, virtio, partition
def test_no_other_kind_of_device_passes_whatever_it_is_said_to_show(major):
    assert objection(FOLDER, os.makedev(major, 3), IMAGE, IMAGE) == f"device {major}:3 is no loop device"
    assert volatile_disk.backing_file(os.makedev(major, 3)) is None


@pytest.mark.parametrize("backing", [None, FileId(IMAGE.device, 4712), FileId(IMAGE.device + 1, IMAGE.inode)])
def test_a_loop_device_of_another_or_an_unknown_file_is_refused(backing):
    assert objection(FOLDER, LOOP, backing, IMAGE) == "device 7:3 does not show the image"


def test_two_unknown_files_are_not_the_same():
    assert "missing" in objection(FOLDER, LOOP, None, None)


@pytest.mark.parametrize("kind", [stat.S_IFREG, stat.S_IFBLK, stat.S_IFLNK])
def test_only_a_folder_passes(kind):
    assert objection(kind, LOOP, IMAGE, IMAGE) == "it is no folder"


def test_only_a_regular_file_is_an_image(tmp_path):
    (image := tmp_path / "disk").touch()
    (tmp_path / "link").symlink_to(image)
    assert volatile_disk.image_id(image) == FileId(image.stat().st_dev, image.stat().st_ino)
    assert [volatile_disk.image_id(tmp_path / name) for name in ("link", "missing", ".")] == [None] * 3


def test_a_lab_of_processes_cannot_have_such_disks(tmp_path, monkeypatch):
    monkeypatch.setenv("VIGIL_LAB_HOME", str(tmp_path))
    with pytest.raises(LabError, match="need root and machine isolation; this lab would have process isolation"):
        cluster.plan("t", isolation_wanted="process", forgetting_disks=True)
