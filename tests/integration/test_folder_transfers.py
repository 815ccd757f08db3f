"""Files travel between a source and its spares, and no version that only one node has is destroyed."""

from __future__ import annotations

import os
import random
import shutil
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from conftest import ANSWER_LIMIT_S
from folder_nodes import Node

from crm.verbs import catching_up
from messaging import keyring

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces", "rsync", "setfacl")]


class Nodes:
    def __init__(self, place: Path) -> None:
        self.place, self.serial, self.port = place, 0, 0
        self.all: list[Node] = []
        self.a, self.b = self.add("a"), self.add("b")

    def add(self, name: str, keys: str = "keys") -> Node:
        if not (file := self.place / keys).exists():
            file.touch(0o600)
            file.write_text(keyring.generate())
        self.all.append(Node(self.place, name, file))
        return self.all[-1]

    def connect(self, source: Node, *spares: Node) -> None:
        self.serial += 1
        self.port = source.do("lead", self.serial)
        for spare in spares:
            spare.do("follow", source.name, self.port)
            caught_up(source, spare)


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[Nodes]:
    made = Nodes(tmp_path)
    try:
        for name in ("one", "two"):
            (made.a.shop / name).write_text(name)
        made.connect(made.a, made.b)
        yield made
    finally:
        for each in made.all:
            each.crash()


def until(condition: Callable[[], object], why: Callable[[], str] = str) -> None:
    assert not catching_up.wait(lambda: "" if condition() else "not yet", ANSWER_LIMIT_S), why()


def caught_up(source: Node, spare: Node) -> None:
    until(lambda: source.do("has_reached", spare.name), lambda: spare.do("says", "error"))


def differences(one: Node, other: Node) -> bytes:
    words = ["rsync", "-naAXci", "--delete", f"{one.shop}/", f"{other.shop}/"]
    return subprocess.run(words, capture_output=True).stdout


def test_names_and_attributes_arrive_unchanged(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    for name in map(os.fsdecode, (b"a b ", b"line\nbreak", b"--delete", b"\xff\xfe", b"#*[?\\", b";'\"", b"x" * 255)):
        (a.shop / name).mkdir()
        (a.shop / name / name).write_bytes(os.fsencode(name))
        os.setxattr(a.shop / name / name, "user.note", b"\0\1")
    (a.shop / "link").symlink_to("/mnt/etc")
    (a.shop / "large").write_bytes(random.Random(1).randbytes(5_000_000))
    a.do("sh", "cd /mnt/shop; chown daemon:adm one; chmod 4750 one; setfacl -m u:bin:r two; setfacl -dm g:adm:rx .")
    a.do("sh", "cd /mnt; echo port > etc/shop.conf; mkdir shop/cache; touch etc/other shop/x.tmp shop/cache/x")
    caught_up(a, b)
    assert differences(a, b).split()[1::2] == [b"x.tmp", b"cache/", b"cache/x"]
    assert [each.name for each in (b.disk / "etc").iterdir()] == ["shop.conf"]
    assert not b.shelved("aside") and not b.do("says", "flaw")


@pytest.mark.parametrize("seed", range(3))
def test_random_changes_end_in_equal_folders(nodes: Nodes, seed: int) -> None:
    dice, source, spare = random.Random(seed), nodes.a, nodes.b
    changes: tuple[Callable[[Path, Path], object], ...] = (
        *[lambda one, _: one.is_symlink() or one.write_text(str(dice.random()))] * 3,
        *[lambda one, _: one.mkdir(parents=True)] * 2,
        *[Path.rename] * 3,
        lambda one, _: one.unlink(),
        lambda one, _: shutil.rmtree(one),
        lambda one, _: one.symlink_to("nowhere"),
        lambda one, _: one.chmod(dice.choice((0o700, 0o755))),
    )
    for turn in range(6):
        for _ in range(200):
            with suppress(OSError):
                dice.choice(changes)(*(source.shop.joinpath(*dice.choices("xyz", k=dice.randint(1, 3))) for _ in "12"))
            source.do("cpu_s")
        caught_up(source, spare)
        assert not differences(source, spare)
        if turn % 2:
            source.do("rest")
            source, spare = spare, source
            nodes.connect(source, spare)


def test_a_file_arrives_only_when_it_is_closed(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    with (a.shop / "one").open("wb", buffering=0) as file:
        file.write(b"half")
        (a.shop / "later").touch()
        until((b.shop / "later").exists)
        assert (b.shop / "one").read_text() == "one"
        file.write(b" and half")
    caught_up(a, b)
    assert (b.shop / "one").read_text() == "half and half"


def test_a_log_that_keeps_growing_does_not_hold_the_last_transfer_up(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    with subprocess.Popen(["sh", "-c", "while echo line; do /bin/true; done > log"], cwd=a.shop) as writer:
        try:
            until(lambda: (a.shop / "log").exists() and (a.shop / "log").stat().st_size)
            end = a.do("finish")
            until(lambda: a.do("has_reached", "b", end))
        finally:
            writer.kill()
    assert set((b.shop / "log").read_text().split()) == {"line"}


def test_edits_on_a_spare_are_set_aside_and_no_link_there_is_followed(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    (a.shop / "inner").mkdir()
    caught_up(a, b)
    b.process.send_signal(signal.SIGSTOP)
    script = "echo -n ONE > one; echo -n new > new; rm -r two inner; ln -s ../etc inner"
    subprocess.run(["sh", "-ec", script], cwd=b.shop, check=True)
    (a.shop / "inner/file").touch()
    b.process.send_signal(signal.SIGCONT)
    until(lambda: not differences(a, b))
    assert b.shelved("aside") == {"one": "ONE", "new": "new", "inner": "../etc"}
    assert not list((b.disk / "etc").iterdir())


def test_what_a_new_source_has_never_seen_is_set_aside_on_all_nodes(nodes: Nodes) -> None:
    a, b, c = nodes.a, nodes.b, nodes.add("c")
    nodes.connect(a, b, c)
    b.do("rest")
    (a.shop / "late").write_text("late")
    caught_up(a, c)
    a.crash()
    port = b.do("lead", 9)
    (b.shop / "one").unlink()
    (b.shop / "two").write_text("newer")
    a.boot()
    for each in (a, c):
        each.do("follow", "b", port)
        caught_up(b, each)
        assert (each.shelved("aside"), each.shelved("deleted")) == ({"late": "late"}, {"one": "one"})
        assert not differences(b, each)


def test_an_emptied_folder_is_not_mirrored(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    a.do("sh", "rm /mnt/shop/*")
    caught_up(a, b)
    assert "/mnt/shop" in b.do("says", "withheld_roots") and len(list(b.shop.iterdir())) == 2
    (a.shop / "upload").touch()
    until(lambda: not b.do("says", "withheld_roots"))
    assert b.shelved("aside") == {"one": "one", "two": "two"}


@pytest.mark.parametrize("restore", ["rm -r shop; mv backup shop", "rsync -a --delete-after backup/ shop"])
def test_a_restored_folder_destroys_no_newer_file(nodes: Nodes, restore: str) -> None:
    a, b = nodes.a, nodes.b
    a.do("sh", "cd /mnt; cp -a shop backup; echo -n newer > shop/one; echo -n 3 > shop/three")
    caught_up(a, b)
    a.do("sh", f"cd /mnt; {restore}")
    until(lambda: not differences(a, b), lambda: f"{differences(a, b)!r} {b.do('says', 'error')}")
    assert b.shelved("aside") == {"one": "newer", "three": "3"}


def test_a_missed_change_arrives_although_size_and_time_are_equal(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    b.do("rest")
    untouched = (b.shop / "two").stat().st_ino
    a.do("sh", "cd /mnt; cp -a shop/one model; echo -n ONE > shop/one; touch -r model shop/one")
    nodes.connect(a, b)
    assert (b.shop / "one").read_text() == "ONE" and (b.shop / "two").stat().st_ino == untouched


def test_a_copy_that_has_lost_a_file_while_it_was_off_knows_it(nodes: Nodes) -> None:
    nodes.a.do("rest")
    nodes.a.crash()
    (nodes.a.shop / "one").unlink()
    nodes.a.boot()
    assert [each.do("health") for each in nodes.all] == ["edited", "sound"]
    (nodes.a.shop / "two").unlink()
    assert nodes.a.do("health") == "old"


def test_an_overflow_of_the_kernels_queue_is_repaired(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    a.process.send_signal(signal.SIGSTOP)
    for number in range(int(Path("/proc/sys/fs/inotify/max_queued_events").read_text()) + 10):
        (a.shop / f"{number % 2}.tmp").touch()
    subprocess.run(["sh", "-ec", "rm *.tmp one; mkdir unseen; touch unseen/first"], cwd=a.shop, check=True)
    a.process.send_signal(signal.SIGCONT)
    caught_up(a, b)
    (a.shop / "unseen/second").touch()
    caught_up(a, b)
    assert not differences(a, b)


def test_a_full_disk_and_an_unmounted_one_stop_only_the_spare(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    b.do("sh", "mount -t tmpfs -o size=1m none /mnt/shop")
    (a.shop / "former").write_bytes(b"x" * 600_000)
    caught_up(a, b)
    (a.shop / "large").write_bytes(b"x" * 600_000)
    until(lambda: b.do("says", "is_full"))
    (a.shop / "former").unlink()
    caught_up(a, b)
    assert b.do("sh", "ls /mnt/shop; umount -l /mnt/shop").split() == ["large", "one", "two"]
    until(lambda: "/mnt/shop is not mounted" in b.do("says", "error"))
    assert not (b.shop / "large").exists()


def test_only_members_get_files_and_only_from_the_present_source(nodes: Nodes) -> None:
    for stranger in (nodes.add("c", keys="other keys"), nodes.add("removed")):
        stranger.do("follow", "a", nodes.port)
        until(lambda each=stranger: each.do("says", "error"))
        assert not list(stranger.shop.iterdir())
    nodes.b.do("lead", 2)
    nodes.b.do("follow", "a", nodes.port)
    until(lambda: "no longer the primary" in nodes.b.do("says", "error"))
