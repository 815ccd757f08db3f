"""A spare has each embedded database as the source once had it. The nodes are those of `test_folder_transfers`."""

import shutil
import signal
import sqlite3
import subprocess
import sys
import time
from contextlib import closing, contextmanager
from functools import partial

import counting_databases
import pytest
from counting_databases import HEADS, LEVELDB, LMDB
from test_folder_transfers import caught_up, differences, locked, nodes, until  # noqa: F401

pytestmark = [pytest.mark.integration, pytest.mark.extended, pytest.mark.needs("root", "namespaces", "rsync")]
LIBRARIES = {"lmdb": LMDB, "mapped": LMDB, "leveldb": LEVELDB}
KINDS = [pytest.param(kind, marks=pytest.mark.needs(LIBRARIES.get(kind, "root"))) for kind in HEADS]


def tool(*words):
    return [sys.executable, counting_databases.__file__, *map(str, words)]


@contextmanager
def writing(node, kind, rate=0):
    """Yield a function that returns the number of the last commit."""
    with (log := node.disk / "commits").open("w") as output:
        application = subprocess.Popen(tool("write", kind, node.shop / "db", rate), stdout=output)
    with application:
        try:
            until(lambda: log.stat().st_size)
            node.do("stores", f"/mnt/shop/db/{HEADS[kind]}")
            yield lambda: int(log.read_text().splitlines()[-1].split()[0])
            assert application.poll() is None, "the application has failed"
        finally:
            application.kill()


def last_commit(node, kind, folder=None):
    """Check a copy of a node's database. Opening it would be an edit."""
    shutil.rmtree(copy := node.disk / "checked", ignore_errors=True)
    subprocess.run(["cp", "-a", folder or node.shop / "db", copy], check=True)
    return int(subprocess.check_output(tool("check", kind, copy)))


def kept(node, part):
    return sorted((node.disk / "state" / part).glob("*-d*"))


def rows(path, *statements):
    with closing(sqlite3.connect(path, isolation_level=None)) as database:
        return [database.execute(each).fetchall() for each in statements][-1]


@pytest.mark.parametrize("kind", KINDS)
def test_a_spare_that_is_killed_has_a_prefix_of_the_commits(nodes, kind):  # noqa: F811
    a, b = nodes.a, nodes.b
    with writing(a, kind) as committed:
        for _ in range(2):
            least = committed()
            until(partial(a.do, "has_moment_after", "b", time.monotonic()))
            b.crash()
            b.boot()
            assert b.do("health") in ("sound", "edited")
            assert least <= last_commit(b, kind) <= committed() + 1
            b.do("follow", "a", nodes.port)
    end = a.do("finish")
    until(lambda: a.do("has_reached", "b", end))
    assert last_commit(b, kind) == last_commit(a, kind)
    assert not kept(b, "aside")


def test_what_a_crashed_source_has_beyond_the_moment_is_set_aside_as_a_whole(nodes):  # noqa: F811
    a, b = nodes.a, nodes.b
    with writing(a, "wal", 100) as committed:
        until(lambda: not a.do("is_torn", "b"))
        a.crash()
        b.do("rest")
        then = committed()
        until(lambda: committed() > then + 5)
    a.boot()
    newest, served = last_commit(a, "wal"), last_commit(b, "wal")
    nodes.connect(b, a)
    (batch,) = kept(a, "aside")
    assert last_commit(a, "wal") == served < newest == last_commit(a, "wal", batch / "mnt/shop/db")
    assert set(a.shelved_names("aside")) == {"rows.db", "rows.db-wal"}


@pytest.mark.needs("chattr")
def test_a_moment_waits_for_the_files_that_it_may_refer_to_and_a_deletion_for_the_moment(nodes):  # noqa: F811
    a, b = nodes.a, nodes.b
    (a.shop / "uploads").mkdir()
    rows(a.shop / "rows.db", "create table files (name)", "insert into files values ('one')")
    a.do("stores", "/mnt/shop/rows.db")
    until(lambda: not a.do("is_torn", "b"))
    caught_up(a, b)
    with locked(b.shop / "uploads"):
        (a.shop / "uploads/new").write_text("new")
        rows(a.shop / "rows.db", "update files set name = 'uploads/new'")
        (a.shop / "one").unlink()
        (a.shop / "two").write_text("other files go on")
        until(lambda: a.do("store_lag_s", "b") > 2 and (b.shop / "two").read_text() != "two")
        assert rows(b.shop / "rows.db", "select * from files") == [("one",)]
        assert (b.shop / "one").exists()
    until(lambda: not (b.shop / "one").exists())
    assert rows(b.shop / "rows.db", "select * from files") == [("uploads/new",)] and (b.shop / "uploads/new").exists()


def test_a_renamed_file_keeps_its_former_name_until_the_next_moment(nodes):  # noqa: F811
    a, b = nodes.a, nodes.b
    for folder in ("inbox", "uploads"):
        (a.shop / folder).mkdir()
    for number in range(20):
        (a.shop / f"inbox/{number}").write_text(f"letter {number}")
    rows(a.shop / "rows.db", "create table folders (name)", "insert into folders values ('inbox')")
    a.do("stores", "/mnt/shop/rows.db")
    until(lambda: not a.do("is_torn", "b"))
    caught_up(a, b)
    inode = (b.shop / "inbox/0").stat().st_ino
    with (b.shop / "rows.db").open("r+b"):  # That holds the moments up.
        rows(a.shop / "rows.db", "insert into folders values ('uploads')")
        until(lambda: a.do("store_lag_s", "b"))
        for former, name in (("inbox", "sorted"), ("sorted", "archive")):
            (a.shop / former).rename(a.shop / name)
            until(lambda name=name: len(list(b.shop.glob(f"{name}/*"))) == 20)
        rows(a.shop / "rows.db", "update folders set name = 'archive' where name = 'inbox'")
        assert len(list(b.shop.glob("inbox/*"))) == 20
    caught_up(a, b)
    assert not differences(a, b) and (b.shop / "archive/0").stat().st_ino == inode
    assert not (b.shelved_names("deleted") or b.shelved_names("aside") or b.do("mass_deletions"))


def test_a_new_file_that_stays_open_arrives_before_its_row_and_an_old_one_stays_whole(nodes):  # noqa: F811
    a, b = nodes.a, nodes.b
    rows(a.shop / "rows.db", "create table files (size)")
    a.do("stores", "/mnt/shop/rows.db")
    until(lambda: not a.do("is_torn", "b"))
    a.process.send_signal(signal.SIGSTOP)  # The kernel reports nothing from a folder that is not watched yet.
    (a.shop / "uploads").mkdir()
    with (a.shop / "uploads/new").open("wb", buffering=0) as new, (a.shop / "one").open("wb"):
        a.process.send_signal(signal.SIGCONT)
        for size in (4, 8):
            new.write(b"part")
            rows(a.shop / "rows.db", f"insert into files values ({size})")
            until(lambda: (b.shop / "rows.db").read_bytes() == (a.shop / "rows.db").read_bytes())
            assert (b.shop / "uploads/new").stat().st_size == size
        assert (b.shop / "one").read_text() == "one"


def test_an_edited_database_of_a_spare_is_set_aside_and_repaired(nodes):  # noqa: F811
    a, b = nodes.a, nodes.b
    rows(a.shop / "rows.db", "create table t (n)", "insert into t values (1)")
    subprocess.run(["setfacl", "-m", "u:daemon:r", a.shop / "rows.db"], check=True)
    shutil.chown(a.shop / "rows.db", "www-data", "adm")
    a.do("stores", "/mnt/shop/rows.db")
    until(lambda: not a.do("is_torn", "b"))
    rows(b.shop / "rows.db", "insert into t values (2)")
    until(lambda: kept(b, "aside") and b.do("health") == "sound")
    assert not differences(a, b)
    assert rows(kept(b, "aside")[0] / "mnt/shop/rows.db", "select * from t") == [(1,), (2,)]


def test_a_spare_takes_the_later_moment_of_another_spare(nodes):  # noqa: F811
    a, b, c = nodes.a, nodes.b, nodes.add("c")
    c.do("follow", "a", nodes.port)
    with writing(a, "wal", 100) as committed:
        until(lambda: not a.do("is_torn", "b") and not a.do("is_torn", "c"))
        b.do("rest")
        older = last_commit(b, "wal")
        until(lambda: committed() > older + 1)
        until(partial(a.do, "has_moment_after", "c", time.monotonic()))
        a.crash()
    b.do("take", "c", c.do("give"))
    until(lambda: not b.do("says", "pending"), lambda: b.do("says", "errors"))
    assert older < last_commit(b, "wal") == last_commit(c, "wal")
    assert not kept(b, "aside")


@pytest.mark.needs("commit:ac50b573")
@pytest.mark.parametrize("older", ["a", "b"])
def test_a_keeper_of_the_last_release_gets_and_gives_all_rows(nodes, older, tmp_path):  # noqa: F811
    (release := tmp_path / "release").mkdir()
    subprocess.run(
        f"git archive ac50b573 agents crm fencing messaging tests/integration/support | tar -xC {release}",
        shell=True,
        check=True,
    )
    a, b = nodes.a, nodes.b
    getattr(nodes, older).crash()
    getattr(nodes, older).boot(release)
    nodes.connect(a, b)
    with writing(a, "wal", 100) as committed:
        until(lambda: committed() > 100)
        assert older == "a" or a.do("is_torn", "b")
    end = a.do("finish")
    until(lambda: a.do("has_reached", "b", end))
    assert last_commit(b, "wal") == last_commit(a, "wal")
    nodes.connect(b, a)
    assert last_commit(b, "wal") == last_commit(a, "wal") and not a.shelved_names("aside")
