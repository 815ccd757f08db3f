"""A node finds out what has happened to its files, with a keeper and without one."""

import ctypes
import os
import random
import shutil
import sqlite3
import threading
import time
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path

import pytest

from agents.keeper.clock import Clock
from agents.storage.mirror import external_links, offline_scan, scan, tree
from agents.storage.mirror.file_writer import Placer
from agents.storage.mirror.journal import Journal
from agents.storage.mirror.ledger import Ledger
from agents.storage.mirror.local_copy import LocalCopy, row_for
from agents.storage.mirror.rules import Health, Notes, Report, Row, Work
from agents.storage.mirror.scope import Scope
from agents.storage.mirror.stopped_peers import StoppedPeers
from crm.admin.verbs.replicas import catching_up


@pytest.fixture
def shop(tmp_path: Path) -> Path:
    (tmp_path / "shop").mkdir()
    for number in range(20):
        (tmp_path / f"shop/{number}").write_text("old")
    return tmp_path / "shop"


@pytest.fixture
def source(shop: Path) -> Iterator[LocalCopy]:
    with closing(LocalCopy(Scope((str(shop),)), shop.with_name("state"), 900, lambda _: None)) as made:
        made.lead((1, 1))
        made.settle()
        yield made


def examined(source: LocalCopy) -> Report:
    return offline_scan.examine(source.scope, source.home)


def test_a_deleted_file_is_told_from_one_that_a_snapshot_lacks(source: LocalCopy, shop: Path) -> None:
    source.resign()
    assert (examined(source).health, examined(source).work) == (Health.SOUND, Work.NONE)
    before_ns = (shop / "3").stat().st_ctime_ns
    (shop / "3").unlink()
    os.utime(shop, ns=(before_ns + 10**9, before_ns + 10**9))
    assert (examined(source).health, examined(source).work) == (Health.EDITED, Work.STRAY)
    os.utime(shop, ns=(before_ns, before_ns))
    assert (examined(source).health, examined(source).work) == (Health.SHAKEN, Work.NONE)


def test_a_stopped_spare_names_its_latest_file(source: LocalCopy, shop: Path) -> None:
    source.resign()
    source.note(terms={"next": (1, 2, 2)}, position=(1, 2, 2, 5))
    name = str(shop / "3")
    source.ledger.write([(name, source.ledger.row(name)._replace(term="next", tick=9))])
    assert examined(source).front == (1, 2, 2, 9)


@pytest.mark.parametrize("name", ["new", "old/inner"])
def test_two_folders_that_were_exchanged_are_still_watched(shop: Path, name: str) -> None:
    for each in ("new/inner", "old/inner"):
        (shop / each).mkdir(parents=True)
    with closing(Journal(Scope((str(shop),)), Clock())) as journal, journal.feed() as feed:
        journal.watch_all()
        here, exchange = -100, 2
        assert not ctypes.CDLL(None).renameat2(here, bytes(shop / "new"), here, bytes(shop / "old"), exchange)
        journal.take(feed)
        (shop / name / "upload").touch()
        assert str(shop / name / "upload") in journal.take(feed)[0]


def test_files_that_were_only_copied_to_another_disk_are_no_work(source: LocalCopy, shop: Path) -> None:
    source.resign()
    shutil.copytree(shop.rename(shop.with_name("former")), shop)
    assert (examined(source).health, examined(source).work) == (Health.EDITED, Work.NONE)


def test_a_renamed_folder_has_lost_nothing(source: LocalCopy, shop: Path) -> None:
    (shop / "up").mkdir()
    for number in range(20):
        (shop / str(number)).rename(shop / f"up/{number}")
    source.resign()
    (shop / "up").rename(shop / "media")
    os.utime(shop, (later_s := time.time() + 1, later_s))
    assert (examined(source).health, examined(source).work) == (Health.EDITED, Work.SERVED)


def test_a_file_that_a_person_has_set_back_is_work(source: LocalCopy, shop: Path) -> None:
    source.resign()
    noted_ns = (shop / "3").stat().st_ctime_ns
    while (shop / "3").stat().st_ctime_ns == noted_ns:
        os.utime(shop / "3", (1, 1))
    assert (examined(source).health, examined(source).summary) == (Health.EDITED, f"the restored file {shop}/3")


def test_all_names_of_a_hard_link_go_to_the_bin(source: LocalCopy, shop: Path) -> None:
    names = [shop / f"link{number}" for number in range(50)]
    for name in names:
        os.link(shop / "3", name)
    source.resign()
    Placer(source, "later", source.notes.history).remove([tree.look(str(name)) for name in names])
    assert len(list(source.home.glob("deleted/**/link*"))) == len(names) and not (source.home / "aside").exists()


@pytest.mark.parametrize(("rotated", "expected"), [("rotated", "newer"), ("new", "first")])
def test_a_rename_does_not_count_if_another_program_has_renamed_meanwhile(source, shop, monkeypatch, rotated, expected):
    old, new = shop / "log", shop / "new"
    old.write_text("first")
    source.resign()
    offered, received = tree.look(str(old))._replace(name=str(new)), source.received

    def rotate_once(rows):
        monkeypatch.undo()
        received(rows)
        old.rename(shop / rotated)
        old.write_text("newer")

    monkeypatch.setattr(source, "received", rotate_once)
    assert not Placer(source, "later", source.notes.history).move({str(old): offered}, 1)
    assert new.read_text() == expected and source.ledger.row(str(new)) is None


def test_links_that_lead_out_are_checked_on_the_spare(shop: Path) -> None:
    (shop.parent / "second").symlink_to("/")
    ends = {"file": "/etc/passwd", "twice": "../second/etc", "inner": "3", "none": "/no/such", "loop": "../loop"}
    (shop.parent / "loop").symlink_to("loop")
    for name, target in ends.items():
        (shop / name).symlink_to(target)
    found = external_links.targets(scope := Scope((str(shop),)), tree.walk(scope))
    assert found == {f"{shop}/file": "/etc/passwd", f"{shop}/twice": "/etc/"} and not external_links.unmatched(found)
    (shop.parent / "second").unlink()
    assert list(external_links.unmatched(found)) == [f"{shop}/twice"]


def test_a_node_without_a_ledger_is_incomplete_and_stays_untouched(shop: Path) -> None:
    assert offline_scan.examine(Scope((str(shop),)), shop.with_name("state")).health == Health.INCOMPLETE
    assert not shop.with_name("state").exists()


def test_the_last_check_finds_a_change_that_the_kernel_has_not_reported(source: LocalCopy, shop: Path) -> None:
    os.link(shop / "7", outside := shop.with_name("outside"))
    before = source.settle_all()
    assert source.settle_all() == before
    outside.write_text("changed")
    assert source.settle() == before < source.settle_all()
    assert source.ledger.row(f"{shop}/7").size == len("changed")


@pytest.mark.parametrize("seed", range(4))
def test_the_quick_scan_finds_what_a_full_comparison_finds(shop: Path, seed: int) -> None:
    dice, scope = random.Random(seed), Scope((str(shop),), ("*.tmp", "x/y") if seed % 2 else ())
    changes = (
        *[lambda one, _: one.is_symlink() or one.is_fifo() or one.write_text("x" * dice.randrange(99))] * 3,
        *[lambda one, _: one.mkdir(parents=True)] * 2,
        *[Path.rename] * 2,
        lambda one, _: one.unlink(),
        lambda one, _: one.is_dir() and shutil.rmtree(one),
        lambda one, _: one.symlink_to("nowhere"),
        lambda one, _: os.mkfifo(one),
    )
    parts = ("x", "y", "\udcff", "a.tmp", "lost+found")
    with closing(Ledger(shop.with_name("ledger"))) as ledger:
        for _ in range(30):
            for _ in range(20):
                with suppress(OSError):
                    dice.choice(changes)(*(shop.joinpath(*dice.choices(parts, k=dice.randint(1, 3))) for _ in "12"))
            rows = {each.name: row_for(each, "term", 1) for each in tree.walk(scope)}
            differing = {name for name in {*rows, *ledger.names()} if rows.get(name) != ledger.row(name)}
            assert set(scan.suspects(scope, ledger)) == {*differing, str(shop)}
            ledger.write((name, rows.get(name)) for name in differing)


def test_a_stopped_node_counts_as_checking_until_it_has_answered() -> None:
    answered, answers = threading.Event(), {"b": Report(health=Health.EDITED, resting=True), "c": None}
    witnesses = StoppedPeers(lambda node: answered.wait() and answers[node], Clock())
    reports = {"a": Report(health=Health.SOUND), "b": Report(), "c": Report(position=(1, 1, 1, 1))}
    assert [each.health for each in witnesses.heard(reports).values()] == ["sound", "checking", "checking"]
    answered.set()
    assert not catching_up.wait(lambda: "" if witnesses.heard(reports) == {**reports, "b": answers["b"]} else "no", 60)


def test_a_ledger_that_0_3_0_has_stored_opens(tmp_path: Path) -> None:
    notes = '{"scope": "x", "position": [1, 2, 3, 4], "history": {"t": 4}, "leading": false}'
    with closing(sqlite3.connect(tmp_path / "ledger")) as stored, stored:
        stored.executescript("""
            create table notes (id integer primary key, text);
            create table files (name blob primary key, stamp, size, mtime, term, tick, origin) without rowid;
        """)
        stored.execute("insert into notes values (1, ?)", (notes,))
        stored.execute("insert into files values (?, 'stamp', 5, 7.5, 't', 4, '')", (b"/srv/a",))
    with closing(Ledger(tmp_path / "ledger")) as ledger:
        assert ledger.notes() == Notes(scope="x", position=[1, 2, 3, 4], history={"t": 4})
        assert ledger.row("/srv/a") == Row("stamp", 5, 7.5, "t", 4)
        assert ledger.alike(5, 7.5) == ["/srv/a"]
        assert ledger.front(ledger.notes()) == ()
