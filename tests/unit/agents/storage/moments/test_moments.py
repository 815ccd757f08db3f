"""A moment has files as they were at one instant, whatever their writer does meanwhile."""

import random
import shutil
import signal
import sqlite3
import subprocess
import sys
from contextlib import closing, contextmanager, nullcontext
from pathlib import Path
from types import SimpleNamespace

import pytest

from agents.common.process.waiting import poll
from agents.storage.moments import places
from agents.storage.moments.camera import Camera
from agents.storage.moments.chunks import BLOCK, CHUNK
from agents.storage.moments.image import Image
from agents.storage.moments.taking import NoMoment

COUNTER = """
import itertools, mmap, os, sys, threading
first, second = (os.open(name, os.O_RDWR) for name in ("first", "second"))
maps = [mmap.mmap(each, 0) for each in (first, second)] if sys.argv[1] == "mapped" else []
threading.Thread(target=threading.Event().wait, daemon=True).start()
print(flush=True)
for number in itertools.count():
    for each in maps:
        memoryview(each).cast("Q")[-1] = number
    for each in () if maps else (first, second):
        os.pwrite(each, number.to_bytes(8, sys.byteorder), os.fstat(each).st_size - 8)
"""
CHECKPOINTING = """
import sqlite3, sys, time
database = sqlite3.connect(sys.argv[1], isolation_level=None, timeout=0)
database.execute("pragma wal_autocheckpoint=1")
database.execute("insert into rows values (null)")
print(flush=True)
while True:
    database.execute("insert into rows values (null)")
    time.sleep(0.01)
"""
PAUSING = """
import os, signal, sys
from agents.storage.moments.pause import Pause
with Pause([int(sys.argv[1])]).holding():
    signal.pause()
"""


@pytest.fixture
def folder(tmp_path):
    (made := tmp_path.resolve() / "db").mkdir()
    return made


@pytest.fixture
def camera(tmp_path):
    with closing(Camera(str(tmp_path / "copy"))) as made:
        yield made


def copy_of(camera, path):
    return Path(camera.top + str(path)).read_bytes()


@contextmanager
def counting(folder, how, size=CHUNK):
    """The application writes each number to the first file, and then to the second."""
    for name in ("first", "second"):
        (folder / name).write_bytes(bytes(size))
    with subprocess.Popen([sys.executable, "-c", COUNTER, how], cwd=folder, stdout=subprocess.PIPE) as application:
        try:
            application.stdout.readline()
            yield application
        finally:
            application.kill()


def take_soon(camera, wanted):
    """Try again, because a busy machine can spoil a pause."""
    for _ in poll(60, 0.05):
        try:
            return camera.take(wanted)
        except NoMoment as error:
            problem = error
    raise problem


@pytest.mark.parametrize(
    ("name", "place"),
    [
        ("/a/x.db", "/a/x.db"),
        ("/a/x.db-wal", "/a/x.db"),
        ("/a/x.db-journal", "/a/x.db"),
        ("/a/x.db.bak", ""),
        ("/b/000003.log", "/b/"),
        ("/b/LOCK", ""),
        ("/b/deeper/file", ""),
        ("/b", ""),
    ],
)
def test_a_place_has_its_files(name, place):
    assert places.holding({"/a/x.db", "/b/"}, name) == place


@pytest.mark.parametrize("seed", range(3))
def test_the_listed_blocks_turn_each_moment_into_the_next(folder, camera, seed):
    chance, spare = random.Random(seed), {}
    for _ in range(25):
        for _ in range(3):
            path = folder / chance.choice("abc")
            path.touch()
            with path.open("r+b") as file:
                file.seek(chance.randrange(3 * CHUNK))
                chance.choice((file.truncate, lambda: file.write(chance.randbytes(9000)), path.unlink))()
        parts = camera.take([f"{folder}/"]).parts
        for part in parts:
            whole, own = (
                copy_of(camera, part.name),
                bytearray(spare.get(part.name, b"")[: part.size].ljust(part.size, b"\0")),
            )
            for start in (number * BLOCK for number in part.blocks or ()):
                own[start : start + BLOCK] = whole[start : start + BLOCK]
            spare[part.name] = whole if part.blocks is None else bytes(own)
        assert {each.name: spare[each.name] for each in parts} == {
            str(each): each.read_bytes() for each in folder.iterdir()
        }


def test_links_excluded_files_and_shared_memory_are_left_out(folder, camera):
    for name in ("rows", "rows-shm", "half.tmp"):
        (folder / name).write_text(name)
    (folder / "link").symlink_to("rows")
    (folder.parent / "other").symlink_to(folder)
    parts = camera.take([f"{folder}/", f"{folder.parent}/other/"], ["*.tmp"]).parts
    assert [each.name for each in parts] == [f"{folder}/rows"]


def test_only_a_closed_file_is_lent(folder, camera):
    (folder / "closed").write_text("old")
    with (folder / "open").open("w"):
        parts = camera.take([f"{folder}/"], lend_after_s=0).parts
    assert [each.is_lent for each in parts] == [True, False]
    assert [each.name for each in Path(camera.top + str(folder)).iterdir()] == ["open"]


def test_a_lent_file_that_changes_is_copied_again(folder, camera):
    (path := folder / "rows").write_text("old")
    assert camera.take([str(path)], lend_after_s=0).parts[0].is_lent
    path.write_text("new")
    (part,) = camera.take([str(path)], lend_after_s=60).parts
    assert (part.is_lent, part.blocks, copy_of(camera, path)) == (False, None, b"new")


@pytest.mark.needs("root")
@pytest.mark.parametrize("how", ["written", "mapped"])
def test_files_that_never_rest_are_copied_at_one_instant(folder, camera, how):
    with counting(folder, how) as application:
        for _ in range(10):
            take_soon(camera, [f"{folder}/"])
            first, second = (
                int.from_bytes(copy_of(camera, folder / n)[-8:], sys.byteorder) for n in ("first", "second")
            )
            assert first - second in (0, 1)
        assert application.poll() is None


@pytest.mark.needs("root")
def test_a_pause_that_hangs_is_ended_by_the_kernel(folder):
    with counting(folder, "written") as application:
        assert subprocess.run([sys.executable, "-c", PAUSING, str(application.pid)]).returncode == -signal.SIGALRM
        before = (folder / "first").read_bytes()
        assert any((folder / "first").read_bytes() != before for _ in poll(60, 0.01))


@pytest.mark.extended
@pytest.mark.needs("root")
def test_a_busy_file_that_is_too_large_for_a_pause_gives_no_moment(folder, camera):
    with counting(folder, "written", 1 << 30), pytest.raises(NoMoment, match="is written all the time"):
        camera.take([f"{folder}/"])


@pytest.mark.extended
@pytest.mark.needs("root")
def test_a_reader_gives_a_moment_of_such_a_file_if_it_is_sqlite_with_a_wal(folder, camera):
    with closing(sqlite3.connect(path := folder / "rows.db", isolation_level=None)) as database:
        database.executescript("create table filler (data); create table rows (number integer primary key)")
        database.executemany("insert into filler values (randomblob(50e6))", [()] * 12)
        database.execute("pragma journal_mode=wal")
    shutil.chown(path, "nobody")
    with subprocess.Popen([sys.executable, "-c", CHECKPOINTING, path], stdout=subprocess.PIPE) as application:
        try:
            application.stdout.readline()
            take_soon(camera, [str(path)])
            assert application.poll() is None, "a commit has met a lock"
        finally:
            application.kill()
    with closing(sqlite3.connect(camera.top + str(path))) as copy:
        assert copy.execute("pragma integrity_check").fetchall() == [("ok",)]
        assert copy.execute("select count(*) = max(number) from rows").fetchall() == [(1,)]


@pytest.mark.parametrize(("free", "fits"), [(2 * CHUNK, True), (2 * CHUNK - 1, False)])
def test_a_small_database_is_copied_on_a_nearly_full_disk(folder, tmp_path, monkeypatch, free, fits):
    (path := folder / "rows").write_bytes(b"x" * CHUNK)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(total=1 << 40, free=free))
    with path.open("rb") as file, nullcontext() if fits else pytest.raises(OSError, match="no room"):
        Image(str(tmp_path)).update("/copy", file.fileno(), path.stat())
    assert (tmp_path / "copy").exists() == fits


def test_a_camera_goes_on_after_the_end_of_its_process(folder, camera):
    (folder / "rows").write_text("rows")
    camera.take([f"{folder}/rows"])
    camera.interrupt()
    with pytest.raises(NoMoment, match="has ended"):
        camera.take([f"{folder}/rows"])
    assert [each.blocks for each in camera.take([f"{folder}/rows"]).parts] == [None]
