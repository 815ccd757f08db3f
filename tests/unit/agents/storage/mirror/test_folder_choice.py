"""The choice of a primary uses what each present node knows about its disk."""

import random

import pytest

from agents.common.formats.mirror_attributes import Condition
from agents.common.formats.replication_record import ReplicationRecord
from agents.storage.mirror import rules
from agents.storage.mirror.rules import Disk, Edit, Health, Kind, Notes, Report, Work

PAIR, ALONE = ReplicationRecord("x", 1, 5, "a", ("b",), False), ReplicationRecord("x", 1, 6, "a", (), False)
ENDED_S, BOOTED_S, LATER_S = 1000, 1100, 1200


def copy(role: str, *edits: Edit, tick: int = 100, started: bool = False, files: int = 500, **disk: object) -> Report:
    """`role`: primary, spare, or one of them that has crashed."""
    notes = Notes(
        scope="x",
        position=(1, 1, 1, tick),
        leading=role == "crashed primary",
        following=role == "crashed spare",
        led=role.endswith("primary"),
        changed_s=ENDED_S,
    )
    found = Disk({f"/srv/{number}": each for number, each in enumerate(edits)}, files, booted_s=BOOTED_S, **disk)
    return rules.report(notes, rules.judge(notes, found, lambda *_: started))._replace(informed=True)


def new(count: int, time_s: float = LATER_S) -> list[Edit]:
    return [Edit(Kind.GAINED, time_s)] * count


def deleted(count: int, time_s: float = LATER_S) -> list[Edit]:
    return [Edit(Kind.DELETED, time_s)] * count


def lost(*ticks: int) -> list[Edit]:
    return [Edit(Kind.LOST, tick=each) for each in ticks]


def in_standby(report: Report) -> Report:
    return report._replace(resting=True)


def may_serve(record: ReplicationRecord, **reports: Report) -> str:
    running = (node for node, each in reports.items() if each.runs)
    return "".join(node for node in running if rules.condition(node, record, reports, ()) is Condition.ENTITLED)


@pytest.mark.parametrize("role", ["primary", "crashed primary"])
@pytest.mark.parametrize("edits", [new(50) + deleted(1), new(1) + deleted(30), deleted(1), new(2) + lost(7)])
def test_work_by_hand_on_the_last_primary_is_not_rolled_back(role: str, edits: list[Edit]) -> None:
    assert may_serve(PAIR, a=copy(role, *edits), b=copy("spare")) == "a"
    assert may_serve(PAIR, a=in_standby(copy(role, *edits)), b=copy("spare")) == ""


@pytest.mark.parametrize("role", ["spare", "crashed spare"])
@pytest.mark.parametrize(("count", "started"), [(50, False), (1, True)])
def test_a_spare_that_has_served_by_hand_goes_on(role: str, count: int, started: bool) -> None:
    served = copy(role, *new(count), *deleted(1), started=started)
    assert may_serve(PAIR, a=copy("primary"), b=served) == "b"
    assert may_serve(PAIR, a=copy("primary"), b=in_standby(served)) == ""
    assert may_serve(PAIR, a=copy("primary", *new(1)), b=served) == ""
    assert may_serve(PAIR, a=copy("crashed primary", tick=120), b=served) == ""


@pytest.mark.parametrize("edits", [new(1), new(3) + deleted(2), lost(4)])
def test_a_stray_edit_on_a_spare_blocks_nothing(edits: list[Edit]) -> None:
    assert may_serve(PAIR, a=copy("primary"), b=copy("spare", *edits)) == "ab"
    assert may_serve(PAIR, b=copy("spare", *edits)) == "b"
    assert may_serve(ALONE, a=copy("primary"), b=in_standby(copy("spare", *edits))) == "a"


def test_what_was_put_on_a_spare_beside_a_running_primary_blocks_nothing() -> None:
    follower = copy("spare")._replace(served_s=LATER_S + 1)
    assert may_serve(PAIR, b=follower, c=in_standby(copy("spare", *new(50)))) == "b"


def test_a_returning_node_does_not_outrank_its_successor() -> None:
    successor = copy("primary")._replace(position=(1, 7, 2, 5), served_s=ENDED_S + 50)
    record = ReplicationRecord("x", 1, 8, "b", (), False)
    assert may_serve(record, a=copy("crashed primary", *new(50, ENDED_S)), b=successor) == "b"
    assert may_serve(record, a=copy("crashed primary", *new(50)), b=successor) == ""
    assert may_serve(record, a=copy("crashed primary", *new(50)), b=successor._replace(sending=True)) == "b"


def test_a_primary_from_a_snapshot_does_not_serve() -> None:
    whole = copy("crashed primary", tick=3)
    only_files = copy("crashed primary", *lost(*range(50, 100)), intact=range(50))
    for primary in (whole, only_files):
        assert may_serve(PAIR, a=primary, b=copy("spare")) == "b"
        assert may_serve(ALONE, a=primary, b=in_standby(copy("spare"))) == ""
    assert may_serve(ALONE, a=whole, b=Report(position=(1, 1, 1, 100))) == ""


def test_a_spare_from_a_snapshot_does_not_serve() -> None:
    primary = copy("primary")._replace(end=90)
    assert may_serve(PAIR, a=primary, b=copy("spare", tick=3)) == "a"
    assert may_serve(PAIR, a=in_standby(primary), b=copy("spare", tick=3)) == ""
    assert may_serve(PAIR, a=in_standby(primary), b=copy("spare", tick=90)) == "b"


def test_an_older_version_by_hand_is_work_and_a_backup_is_unclear() -> None:
    older = [Edit(Kind.REVERTED, LATER_S)]
    assert may_serve(PAIR, a=copy("primary", *older), b=copy("spare")) == "a"
    assert may_serve(PAIR, a=copy("primary", *older * 20), b=copy("spare")) == ""
    assert may_serve(PAIR, a=copy("primary", *older, *lost(99, 100)), b=copy("spare")) == ""


def test_most_jobs_that_the_service_has_done_by_hand_do_not_return() -> None:
    assert may_serve(PAIR, a=copy("primary", *deleted(400), started=True), b=copy("spare")) == ""


def test_a_package_on_a_spare_does_not_stop_an_idle_primary_after_its_crash() -> None:
    primary = copy("crashed primary")._replace(served_s=LATER_S + 10)
    assert may_serve(ALONE, a=primary, b=in_standby(copy("spare", *new(20)))) == "a"


def test_jobs_that_the_service_has_done_on_a_spare_do_not_return() -> None:
    assert may_serve(PAIR, a=copy("primary"), b=copy("spare", *deleted(5), started=True)) == "b"
    assert may_serve(PAIR, a=copy("primary"), b=copy("spare", *deleted(15), started=True)) == ""


def test_the_same_package_on_both_nodes_blocks_nothing() -> None:
    def package(inode: int, size: int) -> list[Edit]:
        return [Edit(Kind.GAINED, LATER_S, file=f"{inode} 77 {size}")] * 12

    assert may_serve(PAIR, a=copy("primary", *package(1, 5)), b=copy("spare", *package(2, 5))) == "ab"
    assert may_serve(PAIR, a=copy("primary", *package(1, 5)), b=copy("spare", *package(2, 6))) == ""


def test_a_prepared_folder_that_is_moved_in_is_work() -> None:
    notes = Notes(scope="x", led=True, changed_s=ENDED_S)
    edits = {
        "/srv/new": Edit(Kind.TOUCHED, LATER_S),
        "/srv/new/in": Edit(Kind.TOUCHED, 5),
        "/srv/new/in/a": new(1, 5)[0],
    }
    assert rules.judge(notes, Disk(edits, 500), lambda *_: False).work == Work.STRAY


def test_one_lost_file_does_not_make_a_copy_old() -> None:
    assert may_serve(ALONE, a=copy("primary", *lost(5)), b=in_standby(copy("spare"))) == "a"
    assert may_serve(PAIR, a=copy("crashed primary", *lost(5), intact=(99, 100)), b=copy("spare", tick=50)) == "a"


def test_an_emptied_copy_does_not_serve() -> None:
    assert may_serve(PAIR, a=copy("primary", *deleted(3), emptied=True), b=copy("spare")) == "b"
    assert may_serve(PAIR, a=copy("primary", *deleted(400)), b=copy("spare")) == "b"
    assert may_serve(PAIR, a=copy("primary", *deleted(400), *new(2)), b=copy("spare")) == ""


def test_after_a_power_cut_of_all_nodes_one_copy_serves() -> None:
    dice = random.Random(1)
    for _ in range(2000):
        unsynced = dice.randrange(80)
        edits = [*lost(*range(100 - unsynced, 100)), *new(dice.randrange(30), ENDED_S), *new(dice.randrange(2), 5)]
        primary = copy("crashed primary", *edits, intact=range(100 - unsynced), files=dice.choice((100, 500)))
        spare = copy("crashed spare", *new(dice.choice((0, 2000)), ENDED_S + 1), tick=dice.randrange(103))
        assert may_serve(PAIR, a=primary, b=spare), (primary, spare)


def test_the_floor_is_where_a_spare_begins_to_lack_less() -> None:
    dice = random.Random(2)
    for _ in range(500):
        gone, intact = ([dice.randrange(20) for _ in range(dice.randint(least, 8))] for least in (1, 0))
        unnoted = dice.randrange(4)
        floor = copy("crashed primary", *lost(*gone), *new(unnoted, ENDED_S), intact=intact).floor
        for tick in range(21):
            better = sum(each <= tick for each in gone) > sum(each > tick for each in intact) + unnoted
            assert better == (floor is not None and tick >= floor)


def test_a_shaken_node_that_has_not_begun_its_term_holds_no_spare_up() -> None:
    shaken = copy("spare", *deleted(1), tick=120)
    assert (shaken.health, shaken.lost) == (Health.SHAKEN, 0)
    assert "b" in may_serve(PAIR, a=shaken, b=copy("spare"))


def test_the_report_says_what_differs() -> None:
    found = copy("primary", *new(2), *deleted(1))
    assert found.work == Work.STRAY
    assert found.summary == "2 new or changed files, such as /srv/0, and the deleted file /srv/2"


THREE = PAIR._replace(standbys=("b", "c"))


def spare(tick: int, front: int = 0) -> Report:
    return copy("spare", tick=tick)._replace(front=(1, 1, 1, max(tick, front)), complete=(1, 1, 1, tick))


@pytest.mark.parametrize("newer", [spare(60), spare(50, front=60), spare(40, front=60)])
def test_an_older_spare_does_not_serve_until_it_has_fetched(newer: Report) -> None:
    assert may_serve(THREE, b=spare(50), c=newer) == "c"
    assert rules.givers("b", THREE, {"b": spare(50), "c": newer}) == ["c"]
    assert may_serve(THREE, b=newer, c=newer) == "bc"


def test_a_newer_spare_counts_although_it_gives_no_files() -> None:
    without_front = copy("spare", tick=60)
    assert may_serve(THREE, b=spare(50), c=without_front) == "c"
    assert not rules.givers("b", THREE, {"b": spare(50), "c": without_front})
    assert may_serve(PAIR, b=spare(50), c=in_standby(without_front)) == ""


@pytest.mark.parametrize("stop", [in_standby, lambda report: report._replace(health="")])
def test_a_stopped_spare_counts_with_the_files_that_it_has_beyond_its_position(stop) -> None:
    assert may_serve(PAIR, b=spare(50), c=stop(spare(50, front=60))) == ""
    assert may_serve(THREE, b=spare(50, front=70), c=stop(spare(60))) == ""
    assert may_serve(PAIR, b=spare(50, front=60), c=stop(spare(50, front=60))) == "b"
    assert not rules.givers("b", THREE, {"b": spare(50), "c": stop(spare(60))})


def test_a_spare_that_is_damaged_or_still_catches_up_holds_nobody_up() -> None:
    assert may_serve(THREE, b=spare(50), c=spare(60)._replace(health=Health.OLD)) == "b"
    assert may_serve(PAIR, b=spare(50), c=spare(3, front=60)) == "b"


@pytest.mark.parametrize("primary", [copy("primary")._replace(sending=True), Report(position=(1, 1, 1, 60), end=50)])
def test_a_planned_move_asks_no_other_spare(primary: Report) -> None:
    reports = {"a": primary, "b": spare(50), "c": spare(60)}
    assert "b" in may_serve(THREE, **reports) and not rules.givers("b", THREE, reports)


@pytest.mark.parametrize(("final", "awaited"), [(False, "c"), (True, "")])
def test_a_promotion_waits_for_reports_from_after_the_crash(final: bool, awaited: str) -> None:
    reports = {"b": spare(50), "c": spare(50)._replace(final=final)}
    assert rules.unheard("b", THREE, reports) == list(awaited)
    assert not rules.unheard("b", THREE, {**reports, "a": Report(sending=True)})


def test_of_any_sound_spares_one_serves() -> None:
    dice, record = random.Random(3), PAIR._replace(standbys=("b", "c", "d"))
    for _ in range(500):
        assert may_serve(record, **{node: spare(dice.randrange(4), dice.randrange(6)) for node in "bcd"})
