"""Sending a poison pill: when the death of the target is certain, and when it is not."""

from collections.abc import Callable
from pathlib import Path

import pytest

from fencing.poison import pill
from fencing.poison.disk import Disk, create, update_slot
from fencing.poison.layout import Mail, Message, Sign, Slot, State
from fencing.poison.pill import PillError
from fencing.poison.times import Times

TIMES = Times(watchdog_s=10, msgwait_s=20, allocate_s=0)
WATCHED = Slot("n2", Sign(State.WATCHING, life=1))


def make(folder: Path, count: int = 1, slot: Slot = WATCHED) -> list[str]:
    """Create disks on which n2 has a slot."""
    paths = [str(folder / f"disk{number}") for number in range(count)]
    for path in paths:
        with create(path, TIMES) as disk:
            disk.write_slot(disk.allocate("n2"), slot)
    return paths


def kill(
    paths: list[str], during: Callable[[float], None], message: Message = Message.RESET, within_s: float = 60
) -> None:
    pill.kill(paths, "n2", message, "n1", within_s, sleep=during)


def put(path: str, mail: Mail) -> None:
    with Disk(path) as disk:
        disk.write_mail(0, mail)


def test_a_node_is_gone_when_msgwait_is_over(tmp_path: Path) -> None:
    paths = make(tmp_path)
    slept: list[float] = []

    kill(paths, slept.append)

    assert slept == [20]
    with Disk(paths[0]) as disk:
        assert disk.mail(0).message is Message.RESET
        assert disk.mail(0).sender == "n1"


@pytest.mark.parametrize("after", [Mail(), Mail(Message.OFF, "n3")])
def test_a_node_that_started_anew_or_got_another_pill_is_gone_too(tmp_path: Path, after: Mail) -> None:
    paths = make(tmp_path)

    def anew(_: float) -> None:
        with Disk(paths[0]) as disk:
            disk.write_slot(0, Slot("n2", Sign(State.STOPPED, life=2)))
        put(paths[0], after)

    kill(paths, anew)


def test_a_removed_pill_is_no_confirmation(tmp_path: Path) -> None:
    """A person may clear the mailbox, or another node may take the same slot at the same moment."""
    paths = make(tmp_path)

    with pytest.raises(PillError, match="is gone, and n2 has not started anew"):
        kill(paths, lambda _: put(paths[0], Mail()))


def test_a_pill_in_a_slot_that_the_node_has_left_is_no_confirmation(tmp_path: Path) -> None:
    """Two nodes took the same slot. The target found the other's name there, and now reads another mailbox."""
    paths = make(tmp_path)

    def move(_: float) -> None:
        with Disk(paths[0]) as disk:
            disk.write_slot(0, Slot("n3", Sign(State.WATCHING, life=3)))

    with pytest.raises(PillError, match=r"was n2's and is n3's now"):
        kill(paths, move)


def test_a_recreated_disk_with_shorter_times_does_not_shorten_running_watchdogs(tmp_path: Path) -> None:
    paths, slept = make(tmp_path), list[float]()
    with create(paths[0], Times(watchdog_s=2, msgwait_s=4, allocate_s=0), force=True) as disk:
        disk.write_slot(disk.allocate("n2"), Slot("n2", Sign(State.WATCHING, life=1, watchdog_s=10)))
        assert disk.needed_s == TIMES.needed_s

    kill(paths, slept.append)

    assert slept == [20]


def test_of_two_slots_of_a_node_the_watched_one_gets_the_pill(tmp_path: Path) -> None:
    """The node's watcher and an administrator each allocated a slot at the same moment."""
    paths = make(tmp_path, slot=Slot("n2"))
    with Disk(paths[0]) as disk:
        disk.write_slot(1, WATCHED)

    kill(paths, lambda _: None)

    with Disk(paths[0]) as disk:
        assert [disk.mail(index).message for index in (0, 1)] == [Message.CLEAR, Message.RESET]


@pytest.mark.parametrize("after", [Message.TEST, Message.EXIT, Message.UNKNOWN])
def test_a_pill_that_was_overwritten_is_no_confirmation(tmp_path: Path, after: Message) -> None:
    paths = make(tmp_path)

    with pytest.raises(PillError, match=f"overwritten by {after.name.lower()} from n3"):
        kill(paths, lambda _: put(paths[0], Mail(after, "n3")))


@pytest.mark.parametrize(("disks", "lost", "enough"), [(1, 1, False), (2, 1, False), (3, 1, True), (3, 2, False)])
def test_a_pill_must_be_on_enough_disks(tmp_path: Path, disks: int, lost: int, enough: bool) -> None:
    paths = make(tmp_path, disks)
    for path in paths[:lost]:
        Path(path).unlink()

    if enough:
        kill(paths, lambda _: None)
    else:
        with pytest.raises(PillError, match="cannot be opened"):
            kill(paths, lambda _: pytest.fail("nothing is to be waited for"))


def test_a_node_without_a_watcher_is_never_taken_for_dead_unless_sbd_runs_there(tmp_path: Path) -> None:
    paths = make(tmp_path, slot=Slot("n2"))

    with pytest.raises(PillError, match="no watcher has ever run on n2"):
        kill(paths, lambda _: None)
    pill.kill(paths, "n2", Message.RESET, "n1", 60, foreign=True, sleep=lambda _: None)


@pytest.mark.parametrize(("member", "state", "proof"), [
    (True, State.WATCHING, True),
    (True, State.STOPPED, False),
    (False, State.STOPPED, True),
])  # fmt: skip
def test_a_member_whose_watcher_has_stopped_is_not_taken_for_dead(
    tmp_path: Path, member: bool, state: State, proof: bool
) -> None:
    """An administrator has disabled vigil-sbd on the node, and started the cluster without it."""
    paths = make(tmp_path, slot=Slot("n2", Sign(state, 7, 1)))
    problem = ""
    try:
        pill.kill(paths, "n2", Message.RESET, "n1", 60, member=member, sleep=lambda _: None)
    except PillError as error:
        problem = str(error)
    assert ("the watcher on n2 has stopped" in problem) is not proof


def test_active_watchers_are_found_by_comparing_two_reads(tmp_path: Path) -> None:
    paths = make(tmp_path, 3)
    with Disk(paths[0]) as disk:
        disk.allocate("n1")

    def sign(_: float) -> None:
        for path in paths:
            with Disk(path) as disk:
                update_slot(disk, 0, WATCHED)

    assert pill.watched(paths, 10, sleep=sign) == {"n2"}
    assert pill.watched(paths, 10, sleep=lambda _: None) == frozenset()
