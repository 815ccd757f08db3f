"""The bin and the files that are set aside, on a real file system."""

import os
import shutil
import stat
from pathlib import Path
from types import SimpleNamespace

import pytest

from agents.storage.mirror import trash
from agents.storage.mirror.clock_jumps import ClockJumps
from agents.storage.mirror.scope import Scope
from agents.storage.mirror.trash import ASIDE, BIN, DELETED, REPLACED, Deletions, MassDeletion, NoRoom, Trash

NOON, HOUR, DAY = 1_800_014_400, 3600, 24 * 3600
BLOCK = 1 << 16


class Disk:
    """A folder and its shelf. The file system seems to have `total` bytes, of which `other` are taken by others."""

    def __init__(self, top, monkeypatch):
        self.root, self.home = top / "shop", top / "state" / "shop-files"
        self.root.mkdir()
        self.home.mkdir(parents=True)
        self.shelf, self.total, self.other = str(self.home), 100 * BLOCK, 0
        monkeypatch.setattr(shutil, "disk_usage", self.usage)
        monkeypatch.setattr(os, "statvfs", lambda _: SimpleNamespace(f_files=1000, f_favail=self.inodes))
        self.inodes = 1000

    def usage(self, _):
        used = sum(each.lstat().st_blocks * 512 for each in self.home.rglob("*") if each.is_file())
        return SimpleNamespace(total=self.total, free=self.total - self.other - used)

    def at(self, now_s):
        return Trash(Scope((str(self.root),)), self.home, lambda: now_s)

    def put(self, name, part, now_s, content=b"x"):
        (path := self.root / name).parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
        self.at(now_s).keep(str(path), str(path), part)
        path.unlink()

    def kept(self, *parts):
        found = (path for each in trash.batches(self.shelf, *parts) for path in sorted(Path(each.path).rglob("*")))
        return [path for path in found if path.is_file()]

    def names(self, *parts):
        return [each.name for each in self.kept(*parts)]


@pytest.fixture
def disk(tmp_path, monkeypatch):
    return Disk(tmp_path.resolve(), monkeypatch)


def test_folders_keep_owner_and_mode_and_empty_ones_are_kept(disk):
    owner = 33 if os.geteuid() == 0 else os.geteuid()
    for name, mode in (("uploads", 0o2750), ("empty", 0o1777)):
        (disk.root / name).mkdir()
        os.chown(disk.root / name, owner, -1)
        (disk.root / name).chmod(mode)
    disk.put("uploads/one", DELETED, NOON)
    disk.at(NOON).keep(str(disk.root / "empty"), str(disk.root / "empty"), DELETED)
    (batch,) = trash.batches(disk.shelf, DELETED)
    found = {each.name: each.stat() for each in Path(f"{batch.path}{disk.root}").iterdir()}
    assert {name: (each.st_uid, stat.S_IMODE(each.st_mode)) for name, each in found.items()} == {
        "uploads": (owner, 0o2750),
        "empty": (owner, 0o1777),
    }
    assert batch.has_rights and stat.S_IMODE(disk.home.stat().st_mode) == 0o700


def test_each_version_is_set_aside_but_the_bin_keeps_the_first_and_last_of_a_minute(disk):
    for part in (ASIDE, REPLACED):
        for number in range(4):
            disk.put("lock", part, NOON + number, b"%d" % number)
    assert [each.read_text() for each in disk.kept(ASIDE)] == ["0", "1", "2", "3"]
    assert [each.read_text() for each in disk.kept(REPLACED)] == ["0", "3"]


def test_a_name_can_be_a_file_and_a_folder_in_one_minute(disk):
    disk.put("thing", DELETED, NOON)
    disk.put("thing/inner", DELETED, NOON)
    (disk.root / "thing").rmdir()
    disk.put("thing", DELETED, NOON)
    assert disk.names(DELETED) == ["thing", "inner", "thing"]


def test_the_bin_keeps_a_day_a_mass_deletion_a_week_and_the_rest_stays(disk):
    disk.put("unseen", ASIDE, NOON)
    disk.put("plain", DELETED, NOON)
    disk.put("mass", DELETED, NOON + HOUR + 5)
    mass = MassDeletion(str(disk.root), NOON + HOUR + 4, NOON + HOUR + 6, 20)
    assert disk.at(NOON).hold(mass) and not disk.at(NOON).hold(mass._replace(files=30))
    for age_s, left in ((DAY - 1, ["plain", "mass"]), (7 * DAY, ["mass"]), (8 * DAY, [])):
        trash.tidy(disk.shelf, now_s=NOON + age_s)
        assert disk.names(*BIN) == left
    assert disk.names(ASIDE) == ["unseen"] and not trash.mass_deletions(disk.shelf)


@pytest.mark.parametrize("restarts", [False, True])
def test_a_clock_that_jumps_empties_no_bin(disk, restarts):
    disk.put("plain", DELETED, NOON)
    disk.put("mass", DELETED, NOON - HOUR)
    disk.at(NOON).hold(MassDeletion(str(disk.root), NOON - HOUR, NOON - HOUR, 20))
    jumps = ClockJumps(disk.home / "clock", NOON, 0)
    assert jumps.skipped_s(NOON, 0) == 0
    for passed_s, left in ((0, ["mass", "plain"]), (DAY - 1, ["mass", "plain"]), (2 * DAY, ["mass"]), (8 * DAY, [])):
        now_s = NOON + 400 * DAY + passed_s
        if restarts and not passed_s:
            jumps = ClockJumps(disk.home / "clock", now_s, 0)
        trash.tidy(disk.shelf, now_s=now_s, skipped_s=jumps.skipped_s(now_s, passed_s))
        assert disk.names(*BIN) == left
    assert jumps.skipped_s(now_s, passed_s) == 0


def test_overruled_files_stay_without_a_warning(disk):
    (path := disk.root / "fresh").touch()
    disk.at(NOON).keep(str(path), str(path), ASIDE, overruled=True)
    trash.tidy(disk.shelf, now_s=NOON + 100 * DAY)
    assert disk.names(ASIDE) == ["fresh"] and not disk.at(NOON).with_files_aside()
    assert [(each.time_s, each.has_rights) for each in trash.batches(disk.shelf, ASIDE)] == [(NOON, True)]
    disk.put("later", ASIDE, NOON)
    assert disk.at(NOON).with_files_aside()


def test_replaced_files_give_way_first_and_mass_deletions_last_and_only_as_far_as_needed(disk):
    for name in ("mass1", "mass2"):
        disk.put(name, DELETED, NOON, bytes(2 * BLOCK))
    disk.at(NOON).hold(MassDeletion(str(disk.root), NOON, NOON, 20))
    disk.put("deleted", DELETED, NOON + HOUR, bytes(2 * BLOCK))
    disk.put("replaced", REPLACED, NOON + 2 * HOUR, bytes(2 * BLOCK))
    disk.put("unseen", ASIDE, NOON, bytes(2 * BLOCK))
    for other, left in ((71, ["mass1", "mass2", "deleted"]), (85, ["mass1", "mass2"]), (90, ["mass2"]), (99, [])):
        disk.other = other * BLOCK
        trash.tidy(disk.shelf, now_s=NOON + 3 * HOUR)
        assert disk.names(*BIN) == left
    assert disk.names(ASIDE) == ["unseen"]


def test_the_bin_takes_a_tenth_of_the_disk_and_yields_inodes(disk):
    for hour in range(4):
        disk.put(f"log{hour}", REPLACED, NOON + hour * HOUR, bytes(4 * BLOCK))
    trash.tidy(disk.shelf, now_s=NOON + 4 * HOUR)
    assert disk.names(*BIN) == ["log2", "log3"]
    disk.inodes = 100
    trash.tidy(disk.shelf, now_s=NOON + 4 * HOUR)
    assert disk.names(*BIN) == []


@pytest.mark.parametrize(
    ("total_gb", "free_gb", "stays"),
    [(250, 45, True), (8000, 1200, True), (50, 12, True), (250, 19, False), (50, 9, False)],
)
def test_the_bin_gives_way_only_if_both_the_free_share_and_the_free_bytes_are_few(disk, total_gb, free_gb, stays):
    disk.total, disk.other = total_gb << 30, (total_gb - free_gb) << 30
    for clear in (trash.tidy, trash.make_room):
        disk.put(clear.__name__, REPLACED, NOON * 2)
        clear(disk.shelf, BLOCK)
        assert (clear.__name__ in disk.names(*BIN)) == stays


def test_the_bin_of_a_large_disk_yields_inodes_only_if_few_are_left(disk, monkeypatch):
    monkeypatch.setattr(os, "statvfs", lambda _: SimpleNamespace(f_files=200_000_000, f_favail=disk.inodes))
    disk.put("mass", DELETED, NOON)
    disk.at(NOON).hold(MassDeletion(str(disk.root), NOON, NOON, 20))
    disk.put("replaced", REPLACED, NOON + HOUR)
    for inodes, left in ((8_000_000, ["mass", "replaced"]), (900_000, ["mass"]), (200_000, [])):
        disk.inodes = inodes
        trash.tidy(disk.shelf, now_s=NOON + 2 * HOUR)
        assert disk.names(*BIN) == left


def test_a_transfer_that_can_never_fit_does_not_empty_the_bin(disk):
    disk.put("precious", DELETED, NOON * 2, bytes(10 * BLOCK))
    disk.other = 80 * BLOCK
    with pytest.raises(NoRoom):
        trash.make_room(disk.shelf, 50 * BLOCK)
    assert disk.names(*BIN) == ["precious"]
    trash.make_room(disk.shelf, 15 * BLOCK)
    assert disk.names(*BIN) == []


def test_the_batches_of_an_earlier_version_are_found(disk):
    for name in ("2026-12-30-09h", "2026-12-30-09h-2"):
        (disk.home / ASIDE / name / "srv").mkdir(parents=True)
        (disk.home / ASIDE / name / "srv" / "late").write_text(name)
    assert [(each.number, each.has_rights) for each in trash.batches(disk.shelf, ASIDE)] == [(1, False), (2, False)]
    assert disk.at(NOON).with_files_aside() == [f"{disk.shelf}/{ASIDE}"]


@pytest.mark.parametrize(
    ("steps", "files"),
    [
        ([(30, 1)], 29),
        ([(9, 0)], None),
        ([(500, 400)], None),
        ([(100_000, 99_000)], 1000),
        ([(40, 35), (35, 28), (28, 19), (19, 0)], 40),
        ([(8, 2)] * 500, None),
    ],
)
def test_a_mass_deletion_is_one_that_shrinks_the_folder_also_in_many_rounds(steps, files):
    deletions = Deletions()
    found = [deletions.count("/srv", *step, NOON + at, NOON + at) for at, step in enumerate(steps)]
    assert found[-1] == (files and MassDeletion("/srv", NOON, NOON + len(steps) - 1, files))


def test_slow_deletions_are_no_mass_deletion_and_a_later_one_is_another():
    deletions = Deletions()
    assert not any(deletions.count("/srv", 40 - at, 39 - at, at * HOUR, at * HOUR) for at in range(40))
    first, second = (deletions.count("/srv", 50, 0, at, at) for at in (NOON, NOON + 5))
    assert (first.since_s, second.since_s) == (NOON, NOON + 5)


def test_an_ordinary_deletion_before_a_mass_deletion_is_no_part_of_it():
    deletions = Deletions()
    assert deletions.count("/srv", 23, 22, NOON, NOON) is None
    assert deletions.count("/srv", 22, 2, NOON + 30, NOON + 31) == MassDeletion("/srv", NOON + 30, NOON + 31, 20)
