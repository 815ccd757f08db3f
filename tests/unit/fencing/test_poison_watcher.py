"""The watcher of a node feeds the watchdog only while it can read pills, and obeys their orders."""

import os
import random
import select
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from fencing.poison import watcher
from fencing.poison.disk import Disk, create
from fencing.poison.layout import Mail, Message, Sign, Slot, State
from fencing.poison.times import MSGWAIT_WATCHDOGS, derive
from fencing.poison.watcher_core import TO_READ, TO_WRITE, Effect, Feed, Obey, Say, WatcherCore

CLEAR = Mail()


def kinds(effects: list[Effect]) -> list[type]:
    return [type(effect) for effect in effects]


def test_the_disks_written_and_the_disks_read_always_overlap() -> None:
    for disks, needed in TO_READ.items():
        assert needed + TO_WRITE[disks] > disks


def test_a_reading_feeds_once_and_only_when_it_began_after_the_last_feeding() -> None:
    core = WatcherCore(["a"], {}, now_ms=0)

    assert core.read("a", 10, CLEAR, 20) == [Feed()]
    assert core.read("a", 15, CLEAR, 30) == []
    assert core.read("a", 25, CLEAR, 40) == [Feed()]


def test_of_three_disks_two_must_be_read() -> None:
    core = WatcherCore(["a", "b", "c"], {}, now_ms=0)

    assert core.read("a", 10, CLEAR, 20) == []
    assert core.read("a", 30, CLEAR, 40) == []
    assert core.read("c", 35, CLEAR, 50) == [Feed()]


@pytest.mark.parametrize("message", [Message.RESET, Message.OFF, Message.CRASHDUMP, Message.EXIT])
def test_an_order_on_any_disk_is_obeyed_once_and_nothing_is_fed_afterwards(message: Message) -> None:
    core = WatcherCore(["a", "b", "c"], {}, now_ms=0)
    core.read("a", 10, CLEAR, 20)

    effects = core.read("b", 30, Mail(message, "n2"), 40)

    assert kinds(effects) == [Say, Obey]
    assert effects[-1] == Obey(message, "n2")
    assert core.read("a", 50, CLEAR, 60) == core.read("c", 50, CLEAR, 60) == []


def test_a_test_message_is_reported_once_and_the_node_lives_on() -> None:
    core = WatcherCore(["a"], {}, now_ms=0)
    message = Mail(Message.TEST, "n2", number=7)

    assert kinds(core.read("a", 10, message, 20)) == [Say, Feed]
    assert core.read("a", 30, message, 40) == [Feed()]
    assert kinds(core.read("a", 50, Mail(Message.TEST, "n2", number=8), 60)) == [Say, Feed]


def test_loss_and_return_of_a_disk_are_reported_once_each() -> None:
    core = WatcherCore(["a", "b", "c"], {}, now_ms=0)

    first = core.failed("a", "a cannot be read")
    assert isinstance(first[0], Say)
    assert "2 of 3 disks are left, and 2 must be" in first[0].text
    assert core.failed("a", "a cannot be read") == []
    second = core.failed("b", "b cannot be read")
    assert isinstance(second[0], Say)
    assert "is reset unless" in second[0].text
    assert kinds(core.read("a", 10, CLEAR, 20)) == [Say]
    assert list(core.troubles) == ["b"]


@pytest.mark.parametrize("seed", range(300))
def test_a_node_is_gone_within_two_watchdogs_of_its_pill_whatever_hangs(seed: int) -> None:
    """This is the guarantee of `fencing.poison.times`.

    Disks fail, reads take long, and the process is stopped at any point.
    """
    chance = random.Random(seed)
    disks = ["a", "b", "c"][: chance.choice((1, 2, 3))]
    watchdog_ms = 1000
    core = WatcherCore(disks, {}, now_ms=0)
    written = set(chance.sample(disks, TO_WRITE[len(disks)]))
    pill_ms = chance.randint(500, 5000)
    lost_ms = {disk: chance.choice((10**9, chance.randint(0, 6000))) for disk in disks}
    now_ms, fed_ms, hang = 0, 0, chance.choice((0.0, 0.05, 0.3))
    while now_ms - fed_ms < watchdog_ms and now_ms < 20_000:
        disk = chance.choice(disks)
        began_ms = now_ms
        now_ms += chance.randint(1, 1200) if chance.random() < hang else chance.randint(1, 100)
        if began_ms >= lost_ms[disk]:
            core.failed(disk, "gone")
            continue
        seen = Mail(Message.RESET, "n2") if disk in written and began_ms >= pill_ms else CLEAR
        effects = core.read(disk, began_ms, seen, now_ms)
        now_ms += chance.randint(1, 1200) if chance.random() < hang else 0  # stopped between deciding and feeding
        if now_ms - fed_ms >= watchdog_ms:
            break
        if any(isinstance(effect, Obey) for effect in effects):
            assert now_ms <= pill_ms + MSGWAIT_WATCHDOGS * watchdog_ms
            return
        if Feed() in effects:
            fed_ms = now_ms
    assert fed_ms + watchdog_ms <= pill_ms + MSGWAIT_WATCHDOGS * watchdog_ms, f"seed {seed}"


def test_a_disk_that_is_slow_to_write_does_not_reset_the_node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A node that can read its pills feeds its watchdog."""
    pipe, hangs = tmp_path / "watchdog", threading.Event()

    def slow(_disk: Disk, _index: int, slot: Slot) -> Slot:
        hangs.wait()
        return slot

    os.mkfifo(pipe)
    create(str(tmp_path / "disk"), derive(5, allocate_s=0)).close()
    monkeypatch.setattr(watcher, "update_slot", slow)
    monkeypatch.setattr(watcher, "harden", lambda: ())  # the tests go on afterwards
    descriptor = os.open(pipe, os.O_RDWR | os.O_NONBLOCK)
    watching = watcher.Watcher(watcher.Settings("n1", (str(tmp_path / "disk"),), str(pipe)))
    thread = threading.Thread(target=watching.run)
    thread.start()
    try:
        fed = b""
        while fed.count(b"\n") < 3:
            assert select.select([descriptor], [], [], 30.0)[0], "the watchdog is not fed any more"
            fed += os.read(descriptor, 100)
    finally:
        hangs.set()
        watching.stop()
        thread.join()
        os.close(descriptor)


def test_two_nodes_that_took_the_same_slot_separate_before_a_pill_ends_both(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Both nodes start for the first time at the same moment, and see slot 0 free.

    The disk takes longer than `allocate_s` to show the conflict.
    """
    path, allocate, seen = str(tmp_path / "disk"), Disk.allocate, set[str]()

    def at_once(disk: Disk, name: str) -> int:
        if name in seen:
            return allocate(disk, name)
        seen.add(name)
        disk.write_slot(0, Slot(name))
        return 0

    monkeypatch.setattr(Disk, "allocate", at_once)
    monkeypatch.setattr(watcher, "harden", lambda: ())
    with create(path, derive(5, allocate_s=0)) as disk, ExitStack() as stack:
        for name in ("n1", "n2"):
            pipe = tmp_path / name
            os.mkfifo(pipe)
            stack.callback(os.close, os.open(pipe, os.O_RDWR | os.O_NONBLOCK))
            watching = watcher.Watcher(watcher.Settings(name, (path,), str(pipe)))
            thread = threading.Thread(target=watching.run)
            thread.start()
            stack.callback(thread.join)
            stack.callback(watching.stop)
        patience = time.monotonic() + 30
        while {entry.slot.name for entry in disk.entries() if entry.slot.sign.counter > 1} != {"n1", "n2"}:
            assert time.monotonic() < patience, f"the disk has {disk.entries()}"
            time.sleep(0.05)


@contextmanager
def watching(folder: Path, path: str, name: str = "n1") -> Iterator[Callable[[Callable[[], bool]], None]]:
    """Run a watcher whose watchdog is a pipe. Yield a function that waits until a condition is true."""
    pipe = folder / f"{name}.watchdog"
    os.mkfifo(pipe)
    descriptor = os.open(pipe, os.O_RDWR | os.O_NONBLOCK)
    run = watcher.Watcher(watcher.Settings(name, (path,), str(pipe)))
    thread = threading.Thread(target=run.run)
    thread.start()

    def until(true: Callable[[], bool]) -> None:
        patience = time.monotonic() + 30
        while not true():
            assert time.monotonic() < patience, "the condition has not become true"
            time.sleep(0.02)

    try:
        yield until
    finally:
        run.stop()
        thread.join()
        os.close(descriptor)


def sign_on(path: str, name: str = "n1") -> Sign:
    with Disk(path) as disk:
        entry = disk.find(name)
    return Sign() if entry is None else entry.slot.sign


def test_a_watcher_publishes_the_timeout_of_its_watchdog(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The published timeout stays the same when the disk is recreated with another one."""
    monkeypatch.setattr(watcher, "harden", lambda: ())
    path = str(tmp_path / "disk")
    create(path, derive(5, allocate_s=0)).close()
    with watching(tmp_path, path) as until:
        until(lambda: sign_on(path).watchdog_s == 5)
        create(path, derive(3, allocate_s=0), force=True).close()
        until(lambda: sign_on(path).watchdog_s == 5)


def test_a_watcher_follows_when_its_disk_is_replaced(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Pills go to the disk that the path points to. The node has a different slot on the new disk."""
    monkeypatch.setattr(watcher, "harden", lambda: ())
    path = tmp_path / "disk"
    old, new = str(tmp_path / "old"), str(tmp_path / "new")
    for made in (old, new):
        create(made, derive(5, allocate_s=0)).close()
    path.symlink_to(old)
    with watching(tmp_path, str(path)) as until:
        until(lambda: sign_on(old).state is State.WATCHING)
        path.unlink()
        path.symlink_to(new)
        before = sign_on(old).counter
        until(
            lambda: sign_on(old).counter > before + 1
        )  # the node has no slot on the new disk, which may belong to another cluster
        with Disk(new) as disk:
            assert [disk.allocate(name) for name in ("n2", "n1")] == [0, 1]
            until(lambda: sign_on(new).state is State.WATCHING)
            disk.post("n1", Message.TEST, "n2")
            number = disk.mail(1).number
        until(lambda: sign_on(new).seen == number)


def test_a_starting_watcher_clears_only_a_pill_from_its_mailbox(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watcher, "harden", lambda: ())
    path = str(tmp_path / "disk")
    with create(path, derive(5, allocate_s=0)) as disk:
        disk.allocate("n1")
        left = disk.post("n1", Message.EXIT, "n2").mail
        with watching(tmp_path, path) as until:
            until(lambda: sign_on(path).counter > 2)  # the watcher goes on: the message was for its predecessor
            assert disk.mail(0) == left
        disk.post("n1", Message.RESET, "n2")
        disk.write_slot(0, Slot("n1", Sign(State.WATCHING, life=1)))
        (tmp_path / "n1.watchdog").unlink()
        with watching(tmp_path, path) as until:
            until(lambda: disk.mail(0) == Mail())
            assert sign_on(path).life != 1, "the new incarnation shows the sender that the pill has worked"
