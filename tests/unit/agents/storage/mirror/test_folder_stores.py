"""A store is told from a log, a lock and an upload by its use. The files and their writers are real."""

import mmap
import os
import random
import sqlite3
import subprocess
import zipfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import IO

import pytest

from agents.common.formats.mirror_attributes import Loss
from agents.storage.mirror import embedded_databases
from agents.storage.mirror.databases import database_watch
from agents.storage.mirror.local_copy import LocalCopy
from agents.storage.mirror.scope import Scope


class Shop:
    def __init__(self, top: Path, stack: ExitStack) -> None:
        self.root, self.stack, self.now = top / "shop", stack, 0.0
        self.root.mkdir()
        self.copy = stack.enter_context(
            closing(LocalCopy(Scope((str(self.root),)), top / "state", 900, lambda _: None))
        )
        self.copy.settle()
        self.copy.lead((1, 1))
        self.watch = database_watch.DatabaseWatch(self.copy, stack.enter_context(self.copy.journal.feed()))

    def open(self, name: str, mode: str, content: bytes = b"") -> IO[bytes]:
        (self.root / name).write_bytes(content)
        os.utime(self.root / name, (0, 0))
        return self.stack.enter_context((self.root / name).open(mode, buffering=0))

    def look(self, after_s: float = database_watch.OPEN_S) -> list[str]:
        self.now += after_s
        for each in self.root.iterdir():  # The kernel's clock may not have moved since the last write.
            if each.stat().st_mtime > self.now:
                os.utime(each, (self.now, self.now))
        self.watch.look(self.now)
        return [Path(each).name for each in self.copy.notes.stores]

    def presumed(self, meanwhile: Callable[[float], object] = lambda _: None) -> list[str]:
        return [Path(each).name for each in embedded_databases.presumed(map(str, self.root.iterdir()), meanwhile)]


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Shop]:
    with ExitStack() as stack:
        yield Shop(tmp_path.resolve(), stack)


def test_one_write_shows_a_store_of_any_format_and_it_counts_until_it_is_moved(shop: Shop) -> None:
    file = shop.open("index", "r+b", b"00000001")
    assert shop.presumed() == ["index"] and shop.look() == shop.look() == []
    file.write(b"00000002")
    assert shop.look() == shop.look(10 * database_watch.UNUSED_S) == ["index"]
    file.close()
    assert shop.look() == ["index"]
    (shop.root / "index").rename(shop.root.parent / "index")
    assert shop.look() == []


def test_beyond_the_limit_each_store_without_moments_gets_its_turn(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(database_watch, "MAX_STORES", 2)
    files = [shop.open(f"tenant-{each}", "r+b", bytes(range(8))) for each in "abcde"]

    def use() -> None:
        for number in range(4):
            for file in files:
                os.pwrite(file.fileno(), bytes([number + 1]) + os.urandom(3), 0)
            shop.look()

    for _ in range(2):
        use()
        shop.copy.note(databases=sorted({*shop.copy.notes.databases, *shop.copy.notes.stores}))
    use()
    (left,) = {str(each) for each in shop.root.iterdir()}.difference(shop.copy.notes.databases)
    assert left in shop.copy.notes.written


def test_a_large_store_needs_no_header_and_an_unused_one_is_forgotten(shop: Shop) -> None:
    file = shop.open("pages", "r+b", b"x" * 4 * embedded_databases.BLOCK * embedded_databases.MAX_BLOCKS)
    for number in range(database_watch.BLIND_WRITES):
        assert shop.look() == []
        os.pwrite(file.fileno(), b"%d" % number, 100 * embedded_databases.BLOCK)
    assert shop.look() == ["pages"]
    file.close()
    assert shop.look() and not shop.look(database_watch.UNUSED_S)


def test_a_mapped_file_is_a_store_while_it_has_data(shop: Shop) -> None:
    with mmap.mmap(shop.open("table", "r+b", b"[" + bytes(20_000)).fileno(), 0) as table:
        shop.look()
        assert shop.look() == shop.presumed() == []
        table[1:101] = b"x" * 100
        assert shop.look() == shop.presumed() == ["table"]
        table[1:101] = bytes(100)
        assert shop.look() == shop.presumed() == []


@pytest.mark.parametrize("name", ["sort.tmp", "index.swp", ".cache"])
def test_a_temporary_file_is_none_although_it_is_rewritten(shop: Shop, name: str) -> None:
    file = shop.open(name, "r+b", b"00000001")
    shop.look()
    file.write(b"00000002")
    assert shop.look() == shop.presumed() == []


@pytest.mark.parametrize("mode", ["ab", "a+b", "wb", "r+b"])
@pytest.mark.parametrize("name", ["leases4.csv", "00000007", "000003.log"])
def test_a_file_that_stays_open_and_gets_records_is_a_store(shop: Shop, name: str, mode: str) -> None:
    file = shop.open(name, mode)
    assert shop.look() == shop.look() == shop.presumed() == []
    file.write(b"192.0.2.7,3600\n")
    assert shop.look(database_watch.GROWING_S) == shop.presumed() == [name]


@pytest.mark.parametrize("written", [4, 300_000])
def test_records_in_reserved_room_show_a_store(shop: Shop, written: int) -> None:
    file = shop.open("binlog.1", "wb")
    os.posix_fallocate(file.fileno(), 0, 10 << 20)
    file.write(b"x" * written)
    assert shop.look() == shop.look() == []
    file.write(b"job 1\0\0")
    assert shop.look(database_watch.GROWING_S) == shop.presumed() == ["binlog.1"]


def test_the_journal_beside_a_store_is_not_named_too(shop: Shop) -> None:
    table, journal = shop.open("table", "r+b", b"00000001"), shop.open("journal", "ab")
    shop.look()
    for file in (table, journal):
        file.write(b"00000002")
    table.seek(0)
    assert shop.look(database_watch.GROWING_S) == shop.presumed() == ["table"]


def test_the_output_of_a_program_is_none(shop: Shop) -> None:
    file = shop.open("messages", "ab")
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=file):
        shop.look()
        file.write(b"started\n")
        assert shop.look(database_watch.GROWING_S) == shop.presumed() == []


@pytest.mark.parametrize("journal", ["wal", "delete"])
def test_an_open_database_is_named_once_before_its_next_write(shop: Shop, journal: str) -> None:
    with closing(sqlite3.connect(shop.root / "rows")) as database:
        database.executescript(f"pragma journal_mode={journal}; create table t (x)")
        shop.look()
        assert shop.look() == shop.presumed() == ["rows"]


@pytest.mark.parametrize(("pause_s", "expected"), [(5, ["rows"]), (3600, [])], ids=["requests", "backups"])
def test_a_database_that_is_closed_in_between_counts_if_it_is_busy(
    shop: Shop, pause_s: int, expected: list[str]
) -> None:
    for number in range(database_watch.TRANSACTIONS):
        with closing(sqlite3.connect(shop.root / "rows")) as database:
            database.execute(f"create table t{number} (x)")
        found = shop.look(pause_s)
    assert found == expected and len(shop.copy.notes.written) == len(expected)


def test_mnesia_counts_although_its_journal_is_named_like_a_log_and_never_gets_old(shop: Shop) -> None:
    (shop.root / "schema.DAT").write_bytes(bytes.fromhex("00001903 00abcdef 00000001"))
    for number in range(database_watch.TRANSACTIONS):
        with suppress(FileNotFoundError):
            (shop.root / "LATEST.LOG").rename(shop.root / "PREVIOUS.LOG")
        shop.open("LATEST.LOG", "r+b").write(b"\1\2\3\4" * (number + 1))
        found = shop.look(database_watch.LOOK_S)
    assert found == shop.presumed() == ["schema.DAT"]
    assert list(map(embedded_databases.place_of, shop.copy.notes.written)) == [f"{shop.root}/"]


@pytest.mark.parametrize("journal", ["wal", "delete", "off"])
def test_a_database_is_written_only_from_its_first_new_row_on(shop, journal):
    with closing(sqlite3.connect(shop.root / "rows")) as database:
        database.executescript(f"pragma journal_mode={journal}; create table t (x)")
    shop.look()
    with closing(sqlite3.connect(shop.root / "rows")) as database:
        database.executescript(f"pragma journal_mode={journal}; select * from t")
        for _ in range(3):
            shop.look()
            shop.copy.settle_all()
        assert shop.copy.notes.stores and not shop.copy.notes.written
        database.executescript("insert into t values (1)")
        shop.look()
        assert list(shop.copy.notes.written) == [str(shop.root / "rows")]
    shop.look()
    assert shop.copy.notes.written
    (shop.root / "rows").unlink()
    shop.look()
    assert not shop.copy.notes.written


@pytest.mark.parametrize("journal", ["wal", "delete"])
@pytest.mark.parametrize(("name", "counts"), [("rows", True), ("cache/rows", False)])
def test_the_writes_before_a_database_is_found_count_unless_it_is_a_cache(shop, journal, name, counts):
    (shop.root / "cache").mkdir()
    shop.look()
    with closing(sqlite3.connect(shop.root / name)) as database:
        database.executescript(f"pragma journal_mode={journal}; create table t (x)")
        shop.look()
        assert shop.look() == ["rows"] and bool(shop.copy.notes.written) == counts


@pytest.mark.parametrize(
    ("content", "counts"),
    [
        (b"\0\0\0\1\x0a\xbc\xde\xf0", True),
        (b"H:2,block:2\n".ljust(4096, b"\0") * 2 + b"chunk:1", True),
        ("1800000000 192.0.2.7 büro\r\n".encode("latin-1"), False),
        (b"\x1b[1m1800000000\t192.0.2.7\n".ljust(4000, b"\0"), False),
    ],
    ids=["binary", "header of text", "text", "text with reserved room"],
)
def test_a_rewritten_store_of_any_format_but_text_holds_the_spares_back(shop, content, counts):
    file = shop.open("index", "r+b", content)
    shop.look()
    os.pwrite(file.fileno(), b"77", 4)
    assert shop.look() == ["index"] and bool(shop.copy.notes.written) == counts


@pytest.mark.parametrize(("record", "counts"), [(b"\1\0\0\0\5point", True), (b"192.0.2.7,3600\n", False)])
def test_an_appended_store_of_any_format_but_text_holds_the_spares_back(shop, record, counts):
    file = shop.open("points", "ab", record)
    for _ in range(3):
        file.write(record)
        found = shop.look(database_watch.GROWING_S)
    assert found == ["points"] and bool(shop.copy.notes.written) == counts


@pytest.mark.parametrize("mode", ["ab", "a+b", "wb", "w+b"])
def test_a_log_is_none_although_it_is_emptied(shop: Shop, mode: str) -> None:
    file = shop.open("shop.log", mode)
    for number in range(1, 5):
        file.write(b"line %d\n" % number * 3**number)
        assert shop.look(database_watch.GROWING_S) == shop.presumed() == []
        if number % 2:
            os.truncate(shop.root / "shop.log", 0)


@pytest.mark.parametrize("name", ["app.lock", "LOCK", "app.pid", "owner"])
def test_a_lock_is_none(shop: Shop, name: str) -> None:
    file = shop.open(name, "r+b")
    for number in range(3):
        os.pwrite(file.fileno(), b"%d %d" % (os.getpid() if name == "owner" else 0, number), 0)
        assert shop.look() == shop.presumed() == []


@pytest.mark.parametrize("reserved", [False, True])
def test_an_upload_is_none(shop: Shop, reserved: bool) -> None:
    file, dice = shop.open("upload", "w+b"), random.Random(1)
    file.truncate(4_000_000 * reserved)
    file.write(b"" if reserved else b"SQLite format 3\0")
    for _ in range(6):
        file.write(dice.randbytes(250_001))
        assert shop.presumed(lambda _: file.write(dice.randbytes(250_000))) == []
        assert shop.look(database_watch.GROWING_S) == []


def test_a_new_archive_and_a_file_that_is_saved_again_are_none(shop: Shop) -> None:
    with zipfile.ZipFile(shop.open("export", "w+b"), "w") as archive:
        for name in "abc":
            (shop.root / "settings").write_text(name)
            with archive.open(name, "w") as member:
                member.write(b"x" * 5000)
                assert shop.look() == []


def test_any_value_is_a_loss_or_none() -> None:
    dice = random.Random(1)
    found = {Loss.parse(" ".join(dice.choices(("n1", "7", "", "1.5", "\0"), k=dice.randrange(5)))) for _ in range(2000)}
    assert {None, Loss("n1", 7, 7)} <= found
    assert all(Loss.parse(each.value) == each for each in found if each)
