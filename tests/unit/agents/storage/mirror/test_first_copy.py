"""The progress of a first copy, and the memory of a copy with many files."""

import random
from contextlib import closing

import pytest

from agents.common.formats import replication_lag
from agents.common.formats.replication_lag import FirstCopy, ReplicationLag
from agents.storage.mirror import journal, local_copy, tree
from agents.storage.mirror.rules import Health
from agents.storage.mirror.scope import Scope
from agents.storage.mirror.transfer import first_copy
from agents.storage.mirror.transfer.first_copy import Amount

NOTHING = Amount(0, 0)


@pytest.mark.parametrize(
    ("whole", "at_first", "placed", "received", "expected"),
    [
        (Amount(100, 1000), NOTHING, Amount(25, 250), 0, (25, 100, 250, 1000, 30)),
        (Amount(100, 1000), Amount(50, 500), Amount(75, 750), 0, (75, 100, 750, 1000, 10)),
        (Amount(1, 10**10), NOTHING, NOTHING, 5 * 10**9, (0, 1, 5 * 10**9, 10**10, 11)),
        (Amount(100, 1000), NOTHING, NOTHING, 0, (0, 100, 0, 1000, -1)),
        (Amount(1, 10), NOTHING, Amount(2, 20), 99, (1, 1, 10, 10, 0)),
    ],
    ids=["a quarter", "continued", "within one large file", "not begun", "the source has shrunk"],
)
def test_the_time_left_follows_from_the_speed_so_far(whole, at_first, placed, received, expected):
    assert first_copy.estimate(whole, at_first, placed, received, 10) == expected


def test_the_progress_travels_in_a_measurement_and_other_text_is_none():
    chance = random.Random(1)
    for _ in range(200):
        given = FirstCopy(*(chance.randrange(-1, 10**12) for _ in FirstCopy._fields))
        told = replication_lag.parse(ReplicationLag(1, first_copy=given.text()).text())
        assert replication_lag.first_copy_in(told.first_copy) == given
        assert replication_lag.first_copy_in("".join(chance.choices("1_-x ", k=chance.randrange(8)))) is None


def test_more_files_than_the_memory_takes_all_reach_the_ledger(tmp_path, monkeypatch):
    for module, limit in ((journal, "MAX_PENDING"), (local_copy, "MAX_MINOR_EDITS"), (local_copy, "BATCH")):
        monkeypatch.setattr(module, limit, 5)
    (root := tmp_path.resolve() / "shop").mkdir()
    for number in range(30):
        (root / f"old{number}").write_text("1")
    changed = []
    with closing(local_copy.LocalCopy(Scope((str(root),)), tmp_path / "state", 900, changed.append)) as copy:
        copy.settle()
        assert len(copy.edits) <= 5
        copy.lead((1, 1))
        copy.settle()
        assert copy.ledger.measure() == (30, 30) and not changed
        with copy.journal.feed() as feed:
            feed.gap = False
            for number in range(30):
                (root / f"new{number}").write_text("22")
            (root / "old0").unlink()
            copy.settle()
            assert feed.gap and len(feed.pending) == 5
        copy.settle()
        assert copy.ledger.measure() == (59, 89)


@pytest.mark.parametrize(
    ("edit", "remembered", "health"),
    [(lambda path: path.chmod(0o600), 4, Health.EDITED), (lambda path: path.write_text("22"), 8, Health.OLD)],
    ids=["rights", "content"],
)
def test_a_spare_with_more_edits_than_the_memory_takes_finds_them_all_in_turn(
    tmp_path, monkeypatch, edit, remembered, health
):
    monkeypatch.setattr(local_copy, "MAX_MINOR_EDITS", 4)
    monkeypatch.setattr(local_copy, "MAX_EDITS", 8)
    (root := tmp_path.resolve() / "shop").mkdir()
    files = [root / str(number) for number in range(30)]
    with closing(local_copy.LocalCopy(Scope((str(root),)), tmp_path / "state", 900, print)) as copy, copy.lock:

        def repair(names):
            copy.received({name: local_copy.row_for(tree.look(name), "term", 1) for name in names})

        for each in files:
            each.write_text("1")
        repair(map(str, (root, *files)))
        copy.note(scope=copy.scope.digest)
        copy.settle()
        for each in files:
            while copy.ledger.row(str(each)).stamp == tree.look(str(each)).stamp:  # The clock of files is coarse.
                edit(each)
        copy.settle()
        assert (len(copy.edits), copy.health) == (remembered, health)
        found = []
        while copy.edits:
            found += copy.edits
            repair(list(copy.edits))
            copy.settle()
        assert sorted(found) == sorted(map(str, files)) and copy.health is Health.SOUND
