"""The files of a former Redis primary outlast their replacement, unless the next primary has all their data."""

import os
from pathlib import Path

import pytest

from agents.common.formats.replication_lag import ReplicationLag
from agents.databases.former_data import FormerData
from agents.keeper import set_aside

OLD, NEW = "a" * 40, "b" * 40
LOG = "appendonlydir/appendonly.aof.1.incr.aof"
WRITTEN_S = 1_700_000_000


def successor(fork: int) -> ReplicationLag:
    return ReplicationLag(0, True, NEW, 0, 9000, former=OLD, fork=fork)


@pytest.fixture
def place(tmp_path: Path) -> Path:
    (tmp_path / "redis/appendonlydir").mkdir(parents=True)
    (tmp_path / "redis" / LOG).write_text("first ")
    return tmp_path / "redis"


@pytest.fixture
def former(place: Path) -> FormerData:
    made = FormerData(place)
    made.hold(OLD, 500, made.stamps())
    return made


def write(place: Path) -> None:
    with (place / LOG).open("a") as file:
        file.write("last")
    os.utime(place / LOG, (WRITTEN_S, WRITTEN_S))


def replace(place: Path) -> None:
    (place / LOG).unlink()
    (place / LOG.replace("1", "2")).write_text("other")


def test_writes_after_the_last_monitor_are_kept(place: Path, former: FormerData) -> None:
    write(place)
    replace(place)
    kept = former.settle("", successor(501))
    assert former.kept() == [kept] and (kept / LOG).read_text() == "first last" and not former.is_held


@pytest.mark.parametrize(("fork", "is_kept"), [(500, True), (501, False)])
def test_an_idle_primary_is_compared_by_its_last_measurement(former: FormerData, fork: int, is_kept: bool) -> None:
    assert bool(former.settle("", successor(fork))) is is_kept and not former.is_held


def test_a_server_that_goes_on_without_a_new_copy_has_lost_nothing(place: Path, former: FormerData) -> None:
    write(place)
    assert former.settle(OLD, successor(700)) is None


@pytest.mark.parametrize(
    ("offset", "begun_s", "is_kept"),
    [
        (b"\xc1\xbc\x02", WRITTEN_S, False),
        (b"\xc1\xbd\x02", WRITTEN_S, True),
        (b"\x0a9000000000", WRITTEN_S, True),
        (b"\xc1\xbc\x02", WRITTEN_S - 1, True),
        (b"\xff", WRITTEN_S, True),
    ],
    ids=["all has arrived", "a byte is missing", "a long number", "older than the log", "damaged"],
)
def test_the_snapshot_of_a_shutdown_tells_the_end(
    place: Path, former: FormerData, offset: bytes, begun_s: int, is_kept: bool
) -> None:
    write(place)
    header = b"REDIS0010\xfa\x05ctime\xc2%b\xfa\x07repl-id\x28%b\xfa\x0brepl-offset%b\xfa"
    (place / "dump.rdb").write_bytes(header % (begun_s.to_bytes(4, "little"), OLD.encode(), offset))
    former.seal()
    replace(place)
    former.seal()
    assert bool(former.settle("", successor(701))) is is_kept


def test_a_log_that_was_replaced_before_the_server_stopped_is_kept(place: Path, former: FormerData) -> None:
    replace(place)
    former.seal()
    assert [(each / LOG).read_text() for each in former.kept()] == ["first "] and former.is_held


def test_a_primary_holds_only_its_present_files_and_follows_no_link(place: Path, former: FormerData) -> None:
    replace(place)
    (place / "foreign.rdb").symlink_to(place / LOG.replace("1", "2"))
    former.hold(OLD, 600, former.stamps())
    assert [each.name for each in Path(f"{place}.last-primary").rglob("*.[ar][od][fb]")] == [
        "appendonly.aof.2.incr.aof"
    ]


def test_the_data_of_a_mount_point_stay_inside_it(place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(set_aside, "is_same_mount", lambda *_: False)
    monkeypatch.setattr(set_aside, "free_bytes", lambda _: 0)
    former = FormerData(place)
    former.hold(OLD, 500, former.stamps())
    assert "a new copy needs" in former.lack_of_room()
    assert former.settle("", successor(400)).parent == place / set_aside.INSIDE
    assert len(former.kept()) == 1
