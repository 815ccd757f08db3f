"""The faults for one process and for a disk's image. No test here boots a node."""

import os

import pytest

from crm.shell.lab import disk, disk_images, one_process
from crm.shell.lab.disk_images import ImageChange
from crm.shell.lab.layout import LabError
from crm.shell.lab.one_process import Process

PROCESSES = (
    Process(1010, 1001, 10, "vigil-crm", "python -m crm.daemon"),
    Process(1011, 1010, 11, "vigil-policy", "python -m crm.daemon"),
    Process(1020, 1001, 20, "postgres", "postgres -D /srv/11"),
    Process(1021, 1020, 21, "postgres", "postgres: checkpointer"),
    Process(1030, 1001, 30, "python", "python -m mirror.keeper"),
    Process(1031, 1001, 31, "python", "python -m names.keeper"),
)


@pytest.mark.parametrize(
    ("wanted", "own_pid"), [("vigil-policy", 11), ("11", 11), ("postgres", 20), ("checkpointer", 21), ("mirror.k", 30)]
)
def test_a_process_is_chosen_by_its_name_its_id_or_its_command(wanted, own_pid):
    assert one_process.choose(PROCESSES, wanted).own_pid == own_pid


@pytest.mark.parametrize(
    ("wanted", "says"),
    [("keeper", r"2 processes .* 30 \(python\), 31"), ("1010", "no processes"), ("", "no processes")],
)
def test_anything_but_one_process_is_refused(wanted, says):
    with pytest.raises(LabError, match=says):
        one_process.choose(PROCESSES, wanted)


def test_a_living_process_is_described():
    assert [each.parent for each in one_process.describe([os.getpid()])] == [os.getppid()]


@pytest.fixture
def image(tmp_path):
    (tmp_path / "disk").write_text("first")
    return tmp_path / "disk"


def test_a_disk_can_be_set_back_to_its_snapshot_again_and_again(image):
    disk_images.change(image, ImageChange.SNAPSHOT)
    for later in ("second", "third"):
        image.write_text(later)
        disk_images.change(image, ImageChange.ROLL_BACK)
        assert image.read_text() == "first"


@pytest.mark.parametrize(("how", "says"), [(ImageChange.ROLL_BACK, "no snapshot"), (ImageChange.EMPTY, "no room")])
def test_a_change_that_fails_leaves_the_image(image, monkeypatch, how, says):
    monkeypatch.setattr(disk, "make", lambda path, forgets: path.touch() or "no room")
    with pytest.raises(LabError, match=says):
        disk_images.change(image, how)
    assert [each.read_text() for each in image.parent.iterdir()] == ["first"]
