"""Files travel between a source and its spares, and no version that only one node has is destroyed."""

import os
import random
import shutil
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from conftest import ANSWER_LIMIT_S
from folder_nodes import Node

from crm.admin.verbs.replicas import catching_up
from messaging.wire import keyring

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


@contextmanager
def locked(path: Path) -> Iterator[None]:
    subprocess.run(["chattr", "+i", path], check=True)
    try:
        yield
    finally:
        subprocess.run(["chattr", "-i", path], check=True)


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
    assert not source.shelved("aside") and not spare.shelved("aside")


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
    with (a.shop / "two").open("a") as file:
        file.write(" and more")
    caught_up(a, b)
    assert b.shelved("replaced") == {"one": "one", "two": "two"}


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


def test_an_emptied_folder_is_mirrored_and_a_removed_one_is_not(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    a.do("sh", "mv /mnt/shop /mnt/former")
    until(lambda: b.do("says", "withheld_roots"))
    assert len(list(b.shop.iterdir())) == 2
    a.do("sh", "mv /mnt/former /mnt/shop; rm /mnt/shop/*")
    until(lambda: not differences(a, b) and not b.do("says", "withheld_roots"))
    assert (b.shelved("deleted"), b.shelved("aside")) == ({"one": "one", "two": "two"}, {})
    assert not b.do("mass_deletions")


@pytest.mark.parametrize("restore", ["rm -r shop; mv backup shop", "rsync -a --delete-after backup/ shop"])
def test_a_restored_folder_leaves_the_newer_files_in_the_bin(nodes: Nodes, restore: str) -> None:
    a, b = nodes.a, nodes.b
    a.do("sh", "cd /mnt; cp -a shop backup; echo -n newer > shop/one; echo -n 3 > shop/three")
    caught_up(a, b)
    a.do("sh", f"cd /mnt; {restore}")
    until(lambda: not differences(a, b), lambda: f"{differences(a, b)!r} {b.do('says', 'error')}")
    assert "newer" in {each.read_text() for each in (b.disk / "state/replaced").rglob("one")}
    assert (b.shelved("deleted"), b.shelved("aside")) == ({"three": "3"}, {})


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


@pytest.mark.extended
def test_a_mass_deletion_is_told_once_and_a_rename_is_none(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    for step in ("mkdir cached; for i in $(seq 40); do echo $i > cached/$i; done", "mv cached other"):
        a.do("sh", f"cd /mnt/shop; {step}")
        caught_up(a, b)
    assert not b.do("mass_deletions") and not b.shelved("deleted")
    a.do("sh", "rm -r /mnt/shop/other")
    caught_up(a, b)
    assert b.do("mass_deletions") == ["/mnt/shop"] and len(b.shelved("deleted")) == 40 and not b.shelved("aside")


@pytest.mark.parametrize("away", [False, True])
@pytest.mark.extended
def test_a_renamed_folder_needs_no_room_for_a_second_copy(nodes: Nodes, away: bool) -> None:
    a, b = nodes.a, nodes.b
    b.do("sh", "mount -t tmpfs -o size=5m none /mnt/shop")
    a.do("sh", "cd /mnt/shop; mkdir d; for i in 1 2 3; do head -c 1200k /dev/urandom > d/$i; done; touch -r d/1 d/*")
    caught_up(a, b)
    inodes = b.do("sh", "stat -c %i /mnt/shop/d/*")
    if away:
        b.do("rest")
    a.do("sh", "mv /mnt/shop/d /mnt/shop/z")
    if away:
        b.do("follow", "a", nodes.port)
    caught_up(a, b)
    assert b.do("sh", "test ! -e /mnt/shop/d; stat -c %i /mnt/shop/z/*") == inodes
    assert len({each.do("sh", "cksum /mnt/shop/z/*") for each in (a, b)}) == 1


@pytest.mark.parametrize("rename", ["mv logs old", "mv logs/app logs/app.1; touch logs/app"])
def test_the_content_of_a_renamed_open_file_is_never_missing(nodes: Nodes, rename: str) -> None:
    a, b = nodes.a, nodes.b
    a.do("sh", "cd /mnt/shop; mkdir logs; echo first > logs/app")
    caught_up(a, b)
    with (a.shop / "logs/app").open("ab", buffering=0) as file:
        file.write(b"later\n")
        a.do("sh", f"cd /mnt/shop; {rename}")
        until(lambda: not differences(a, b))
    assert not b.shelved("aside")


@pytest.mark.needs("chattr")
def test_an_old_name_stays_until_its_content_has_a_new_place(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    a.do("sh", "cd /mnt/shop; mkdir archive")
    caught_up(a, b)
    with locked(b.shop / "archive"):
        a.do("sh", "cd /mnt/shop; mv one two archive; echo -n new > two; touch other")
        until(lambda: len(b.do("lacking")) >= 3 and (b.shop / "other").exists())
        caught_up(a, b)
        assert [(b.shop / name).read_text() for name in ("one", "two")] == ["one", "two"]
    until(lambda: not differences(a, b) and not b.do("lacking"))
    assert not b.shelved("aside")


@pytest.mark.extended
def test_the_lag_includes_a_file_that_stays_open(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    with (a.shop / "log").open("wb", buffering=0) as file:
        file.write(b"line")
        until(lambda: (lags := b.do("lags"))[0] > lags[1] + 1)
    until(lambda: (lags := b.do("lags"))[0] - lags[1] < 0.1)
    assert (b.shop / "log").read_text() == "line"


@pytest.mark.extended
def test_a_file_that_is_rewritten_all_the_time_is_named(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    a.do("limit_lag", 2)
    with subprocess.Popen(["sh", "-c", "while :; do echo $((i += 1)) > busy; done"], cwd=a.shop) as writer:
        try:
            until(lambda: b.do("lacking") == {"/mnt/shop/busy": "it is rewritten all the time"})
        finally:
            writer.kill()
    until(lambda: not differences(a, b) and not b.do("lacking"))


@pytest.mark.needs("chattr")
def test_a_spare_with_an_old_store_is_unfit_until_it_arrives(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    a.do("limit_lag", 2)
    (a.shop / "one-wal").touch()
    caught_up(a, b)
    with locked(b.shop / "one-wal"):
        (a.shop / "one-wal").write_text("rows")
        until(lambda: b.do("lacking"))
        assert a.do("store_lag_s", "b") == 0
        a.do("stores", "/mnt/shop/one")
        until(lambda: a.do("store_lag_s", "b") > 2 and b.do("stores") == ["/mnt/shop/one"])
        assert not a.do("fit") and b.do("says", "lacks_store")
        nodes.connect(a, b)
        assert not a.do("fit")
    until(lambda: a.do("fit") == ["b"])
    assert not differences(a, b)


@pytest.mark.needs("chattr")
@pytest.mark.parametrize("change", ["echo -n changed > one", "rm one"])
def test_a_locked_file_is_named_and_the_others_go_on(nodes: Nodes, change: str) -> None:
    a, b = nodes.a, nodes.b
    with locked(b.shop / "one"):
        a.do("sh", f"cd /mnt/shop; {change}; echo -n later > two")
        until(lambda: "Operation not permitted" in b.do("lacking").get("/mnt/shop/one", ""))
        caught_up(a, b)
        assert (b.shop / "two").read_text() == "later"
    until(lambda: not differences(a, b) and not b.do("lacking"))
    assert not b.shelved("aside")


@pytest.mark.needs("chattr")
def test_a_version_that_a_promoted_spare_has_lacked_is_set_aside(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    with locked(b.shop / "one"):
        (a.shop / "one").write_text("only on a")
        until(lambda: b.do("lacking"))
        caught_up(a, b)
        a.do("rest")
        nodes.connect(b, a)
    assert a.shelved("aside") == {"one": "only on a"}


def test_room_is_counted_in_blocks_and_a_file_that_does_not_fit_is_left_out(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    b.do("sh", "mount -t tmpfs -o size=3m none /mnt/shop")
    caught_up(a, b)
    a.do("sh", "cd /mnt/shop; head -c 5m /dev/urandom > big; echo head > map; truncate -s 900G map; echo end >> map")
    a.do("sh", "cd /mnt/shop; chown daemon map; setfacl -m u:bin:r map; echo small > small")
    until(lambda: list(b.do("lacking")) == ["/mnt/shop/big"])
    caught_up(a, b)
    looking = "cd /mnt/shop; stat -c '%s %U %a %y' map; getfacl map; head -c 5 map; tail -c 4 map; cat small"
    assert b.do("sh", looking) == a.do("sh", looking) and not b.do("says", "is_full")
    b.do("sh", "mount -o remount,size=20m /mnt/shop")
    until(lambda: not b.do("lacking"))


@pytest.mark.extended
def test_a_read_only_disk_is_told_from_a_broken_link(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    b.do("sh", "mount -t tmpfs none /mnt/shop")
    until(lambda: b.do("sh", "ls /mnt/shop").split() == ["one", "two"])
    until(lambda: not b.do("sh", "mount -o remount,ro /mnt/shop 2>&1 || true"))
    (a.shop / "new").touch()
    until(lambda: b.do("says", "cannot_write"), lambda: b.do("says", "error"))


def test_missing_parents_get_the_rights_of_the_source(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    b.do("sh", "rmdir /mnt/etc")
    a.do("sh", "cd /mnt; chown daemon:adm etc; chmod 2710 etc; setfacl -m u:bin:x etc; touch etc/shop.conf")
    until((b.disk / "etc/shop.conf").exists)
    assert b.do("sh", "getfacl -p /mnt/etc") == a.do("sh", "getfacl -p /mnt/etc")


def test_a_folder_that_became_a_link_is_named_and_replaces_nothing(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    a.do("sh", "cd /mnt; mv shop big; ln -s big shop")
    until(lambda: "link" in b.do("lacking").get("/mnt/shop", ""))
    nodes.b.do("follow", "a", nodes.port)
    until(lambda: b.do("lacking"))
    assert not b.shop.is_symlink() and len(list(b.shop.iterdir())) == 2
    a.do("sh", "cd /mnt; rm shop big/one; mv big shop")
    until(lambda: not differences(a, b) and not b.do("lacking"))


@pytest.mark.extended
def test_files_behind_a_link_are_named_until_the_spare_has_some(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    a.do("sh", "cd /mnt; mkdir big; touch big/file; ln -s ../big shop/uploads; ln -s /usr/share shop/library")
    until(lambda: b.do("lacking") == {"/mnt/shop/uploads": "it leads to /mnt/big, which is not copied"})
    b.do("sh", "mkdir /mnt/big; touch /mnt/big/file")
    until(lambda: not b.do("lacking"))


def test_a_mount_is_needed_only_after_the_service_has_used_it(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    a.do("sh", "cd /mnt; mkdir shop/disk backup; touch backup/old")
    caught_up(a, b)
    a.do("sh", "mount --bind /mnt/backup /mnt/shop/disk")
    until((b.shop / "disk/old").exists)
    a.do("sh", "umount -l /mnt/shop/disk")
    until(lambda: not (b.shop / "disk/old").exists())
    a.do("sh", "mount -t tmpfs none /mnt/shop/disk; touch /mnt/shop/disk/upload")
    until((b.shop / "disk/upload").exists)
    assert not a.do("ground") and not b.shelved("aside")
    a.do("sh", "umount -l /mnt/shop/disk")
    assert a.do("ground") == "/mnt/shop/disk" and (b.shop / "disk/upload").exists()


def test_a_mount_that_hides_the_files_deletes_none(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    a.do("sh", "mount -t tmpfs none /mnt/shop")
    until(lambda: "hides" in b.do("lacking").get("/mnt/shop", ""))
    caught_up(a, b)
    assert len(list(b.shop.iterdir())) == 2
    a.do("sh", "umount -l /mnt/shop")
    until(lambda: not differences(a, b) and not b.do("lacking"))
    assert not a.do("ground") and not b.shelved("aside")


@pytest.mark.extended
@pytest.mark.needs("commit:ac50b573")
@pytest.mark.parametrize("order", ["ab", "ba"])
def test_earlier_nodes_upgrade_one_by_one_without_a_new_copy(tmp_path: Path, order: str) -> None:
    words = ["git", "archive", "ac50b573", "agents", "crm", "messaging", "tests/integration"]
    packed = subprocess.run(words, cwd=Path(__file__).parents[3], capture_output=True, check=True).stdout
    subprocess.run(["tar", "-xC", tmp_path], input=packed, check=True)
    nodes = Nodes(tmp_path)
    try:
        for each in nodes.all:
            each.crash()
            each.boot(release=tmp_path)
        (nodes.a.shop / "kept").write_text("kept")
        nodes.connect(nodes.a, nodes.b)
        inodes = [(each.shop / "kept").stat().st_ino for each in nodes.all]
        for upgraded in (getattr(nodes, name) for name in order):
            upgraded.do("rest")
            upgraded.crash()
            upgraded.boot()
            for source, spare in (nodes.all, nodes.all[::-1], nodes.all):
                nodes.connect(source, spare)
                for step in ("rm -rf old; mkdir new; echo $$ > new/file", "mv new old; echo $$ > last"):
                    source.do("sh", f"cd /mnt/shop; {step}")
                    caught_up(source, spare)
                    assert not differences(source, spare)
                source.do("rest")
        assert [(each.shop / "kept").stat().st_ino for each in nodes.all] == inodes
        assert not any(each.shelved("aside") for each in nodes.all)
    finally:
        for each in nodes.all:
            each.crash()


def test_only_members_get_files_and_only_from_the_present_source(nodes: Nodes) -> None:
    for stranger in (nodes.add("c", keys="other keys"), nodes.add("removed")):
        stranger.do("follow", "a", nodes.port)
        until(lambda each=stranger: each.do("says", "error"))
        assert not list(stranger.shop.iterdir())
    nodes.b.do("lead", 2)
    nodes.b.do("follow", "a", nodes.port)
    until(lambda: "no longer the primary" in nodes.b.do("says", "error"))
