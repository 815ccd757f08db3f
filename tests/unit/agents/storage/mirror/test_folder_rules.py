"""Which copy of some folders may serve, and which names belong to them."""

import os
import random
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from agents.common.foreign_text import printable
from agents.common.formats import mirror_attributes
from agents.common.formats.replication_record import ReplicationRecord
from agents.storage.mirror import inventory, log_rotations, rules, tree
from agents.storage.mirror.rules import Progress, Report
from agents.storage.mirror.scope import Scope, order_of

RECORD = ReplicationRecord("x", 1, 5, "a", ("b", "c"), synchronous=False)


def report(health: str = "sound", tick: int = 9, serial: int = 1, informed: bool = True) -> Report:
    return Report(informed, health, (1, serial, 1, tick))


@pytest.mark.parametrize(
    ("reports", "ranking"),
    [
        ({"a": report(), "b": report()}, "ab"),
        ({"a": report("crashed"), "b": report(tick=3)}, "a"),
        ({"b": report(tick=3), "c": report()}, "c"),
        ({"b": report("edited"), "c": report()}, "cb"),
        ({"a": report(tick=3), "b": report()}, "b"),
        ({"a": report("crashed"), "d": report(serial=2)}, ""),
        ({"a": report("old"), "b": report(tick=3)}, "b"),
        ({"a": report("unmounted"), "b": report("incomplete")}, ""),
        ({"a": report("shaken")._replace(floor=3), "b": report(tick=3)}, "b"),
        ({"a": report("shaken"), "d": report()}, "a"),
        ({"a": report("checking"), "b": report()}, ""),
        ({"b": report(informed=False)}, ""),
    ],
)
def test_the_newest_sound_copy_serves(reports: dict[str, Report], ranking: str) -> None:
    scores = {node: float(rules.score(node, RECORD, reports, ())) for node in reports}
    assert "".join(sorted((node for node in scores if scores[node] > 0), key=lambda node: -scores[node])) == ranking


def test_a_chosen_copy_outranks_all_others_and_begins_an_era() -> None:
    reports = {"a": report(), "d": report("incomplete")}
    assert [rules.condition(node, RECORD, reports, {"d"}) for node in reports] == ["outranked", "entitled"]
    assert rules.promoted("d", RECORD, "x", chosen=True, now_s=0).version == (2, 1)


def test_the_record_has_complete_spares_within_the_lag_and_after_a_demotion_only_exact_ones() -> None:
    spares = {"b": Progress(1, 9), "c": Progress(61, 3), "d": Progress(1, None), "e": Progress(5, 8)}
    assert rules.standbys("bc", spares, "bcde", 60, None) == ("b", "e")
    assert rules.standbys("bce", spares, "bcde", 60, 9) == ("b",)


def test_no_received_name_leaves_the_folder() -> None:
    dice, scope = random.Random(1), Scope(("/srv/shop",), ("*.tmp", "a/a"))
    parts = ("/", "/", "..", ".", "a", "\0", "\n", "\udcff", ".tmp", ".vigil-folders")
    names = ["/srv/shop" + "".join(dice.choices(parts, k=dice.randrange(7))) for _ in range(5000)]
    accepted = set(filter(scope.has, names))
    assert len(accepted) > 50
    for name in accepted:
        assert os.path.normpath(name) == name and Path(name).is_relative_to("/srv/shop")
        assert not any(each in f"{name}/" for each in (".tmp/", "/a/a/", "/.vigil-folders/", "\0"))
        assert printable(name).isprintable()


def test_a_walk_is_sorted_and_follows_no_link(tmp_path: Path) -> None:
    for name in ("a/b", "a.b", "a b/c"):
        (tmp_path / name).mkdir(parents=True)
    (tmp_path / "link").symlink_to("a")
    names = [each.name for each in tree.walk(Scope((str(tmp_path),)))]
    assert names == sorted(names, key=order_of) and len(names) == 7
    assert tree.look(f"{tmp_path}/link/b") is None


def test_each_generation_names_its_log() -> None:
    dice = random.Random(1)
    for _ in range(500):
        stem, extension = dice.choice((("access", ".log"), ("php8.2-fpm", ".log"), ("log", ".smbd"), ("messages", "")))
        mark = dice.choice((f".{dice.randrange(99)}", "-20270102", "_2027-01-02"))
        name = dice.choice((stem + extension + mark, stem + mark + extension)) + dice.choice(("", ".gz", ".xz"))
        assert log_rotations.log_of(f"/srv/{name}") == stem + extension and not log_rotations.log_of(stem + extension)


def test_any_value_is_an_order_or_none() -> None:
    dice, parts = random.Random(1), ("7", '"x"', '["/srv"]', "null", "{}", "1e999", "")
    texts = (dice.choice(("[%s]", "%s")) % ",".join(dice.choices(parts, k=dice.randrange(5))) for _ in range(20000))
    assert {None, mirror_attributes.Overruled(7, "x", ("/srv",))} <= set(map(mirror_attributes.Overruled.parse, texts))


def test_databases_are_recognised(tmp_path: Path) -> None:
    for name in ("PG_VERSION", "ibdata1", "dump.rdb"):
        (tmp_path / name).touch()
    with closing(sqlite3.connect(tmp_path / "shop.db")) as database:
        database.execute("create table t (x)")
        stock = inventory.take_stock(Scope((str(tmp_path),)), ["no-such-user:0"])
    assert stock.stores == [f"{tmp_path}/shop.db"]
    for text in ("run postgresql", "run mariadb", "run redis", "the user no-such-user"):
        assert any(text in each for each in stock.problems)


@pytest.mark.parametrize(
    ("notes", "expected"),
    [
        (rules.Notes(leading=True, changed_s=900, served_s=990), 990 - rules.WRITEBACK_S),
        (rules.Notes(led=True, changed_s=995), 995 - rules.WRITEBACK_S),
        (rules.Notes(leading=True, changed_s=900, served_s=1100), float("inf")),
        (rules.Notes(following=True, changed_s=990), float("inf")),
    ],
    ids=["crashed source", "demoted just before the cut", "no boot since", "spare, which flushes its files"],
)
def test_only_a_source_from_before_the_boot_distrusts_its_last_files(notes, expected):
    assert rules.unflushed_since(notes, booted_s=1000) == expected


@pytest.mark.parametrize(
    ("other", "spare", "follows"),
    [
        (rules.Report(health="sound"), rules.Progress(0.5, 3), True),
        (rules.Report(), rules.Progress(500, None), True),
        (rules.Report(health="sound"), rules.Progress(5, 3), False),
        (rules.Report(health="sound"), rules.Progress(0.5, None), False),
        (rules.Report(health="edited", work="stray"), rules.Progress(0.5, 3), False),
        (rules.Report(position=(1, 2, 1, 3)), rules.Progress(500, 3), False),
        (None, rules.Progress(500, 3), False),
    ],
)
def test_a_source_may_stop_noting_its_time_only_if_nobody_can_work_on_a_spare(
    other: rules.Report | None, spare: rules.Progress, follows: bool
) -> None:
    assert rules.are_followers({"b": spare}, {"b": other} if other else {}) is follows
