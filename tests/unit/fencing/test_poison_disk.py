"""Disks for poison pills: SBD's exact format, and the administration of such a disk."""

import random
import socket
import uuid
from pathlib import Path

import pytest

from fencing.poison import settings, times
from fencing.poison.disk import BEHIND_QUORUM, QUORUM_MAGIC, Disk, DiskError, create
from fencing.poison.layout import (
    FormatError,
    Header,
    Mail,
    Message,
    Sign,
    Slot,
    State,
    clean_name,
    pack_header,
    pack_mail,
    pack_slot,
    unpack_header,
    unpack_mail,
    unpack_slot,
)
from fencing.poison.times import Times, derive, problems
from messaging.tiebreak.qdisk_blocks import DISK_SIZE, Label, pack

QUICK = Times(watchdog_s=4, msgwait_s=8, loop_s=1, allocate_s=0)
SBD_HEADER = bytes.fromhex(
    "5342445f5342445f02ff0000000002000000000a00000002000000010000001401afc61e07bc6c4122b11b729038a58c66"
)
"""The output of `sbd -1 10 -4 20 create` (1.5.2) on the disk."""


def test_a_header_that_sbd_wrote_is_understood() -> None:
    header = unpack_header(SBD_HEADER)

    assert header.times == Times(watchdog_s=10, msgwait_s=20, loop_s=1, allocate_s=2)
    assert (header.sector, header.slots, header.version, header.minor) == (512, 255, 2, 1)
    assert header.identity == uuid.UUID("afc61e07-bc6c-4122-b11b-729038a58c66")
    assert pack_header(header) == SBD_HEADER.ljust(512, b"\0")


def test_slots_and_messages_that_sbd_wrote_are_understood() -> None:
    assert unpack_slot(b"\x01node2".ljust(512, b"\0")) == Slot("node2")
    assert unpack_slot(bytes(512)) is None
    assert unpack_mail(b"\x02vm".ljust(512, b"\0")) == Mail(Message.RESET, "vm")
    assert pack_mail(Mail(Message.RESET, "vm"), 512) == b"\x02vm".ljust(512, b"\0")


@pytest.mark.parametrize("seed", range(20))
def test_what_is_written_reads_back(seed: int) -> None:
    chance = random.Random(seed)
    sector = chance.choice((512, 1024, 4096))
    name = "".join(chance.choices("abcdefghijklmnopqrstuvwxyz0123456789.-_", k=chance.randint(1, 63)))
    mail = Mail(chance.choice(list(Message)), name, chance.getrandbits(63))
    sign = Sign(chance.choice((State.WATCHING, State.STOPPED)), *(chance.getrandbits(63) for _ in range(3)))
    header = Header(Times(*(chance.randint(1, 3600) for _ in range(4))), sector, chance.randint(1, 255))

    assert unpack_mail(pack_mail(mail, sector)) == mail
    assert unpack_slot(pack_slot(Slot(name, sign), sector)) == Slot(name, sign)
    assert unpack_header(pack_header(header)) == header


@pytest.mark.parametrize(
    ("data", "why"),
    [
        (bytes(512), "no SBD header"),
        (b"SBD_SBD_\x03".ljust(512, b"\1"), "version 3, expected 2"),
        (b"SBD_SBD_\x02\xff".ljust(512, b"\0"), "sectors of 0 bytes"),
    ],
)
def test_a_foreign_header_is_refused_and_identified(data: bytes, why: str) -> None:
    with pytest.raises(FormatError, match=why):
        unpack_header(data)


@pytest.mark.parametrize("name", ["", "  ", "x" * 64, "ü" * 32])
def test_a_name_that_does_not_fit_is_refused(name: str) -> None:
    with pytest.raises(FormatError, match="expected 1 to 63"):
        clean_name(name)


def test_each_node_has_one_slot_whatever_the_case_of_its_name(tmp_path: Path) -> None:
    with create(str(tmp_path / "disk"), QUICK) as disk:
        assert [disk.allocate(name) for name in ("n1", "Node2", "NODE2", "n1")] == [0, 1, 1, 0]
        disk.post("Node2", Message.OFF, "n1")

        found = disk.entries()

    assert [(entry.slot.name, entry.mail.message, entry.mail.sender) for entry in found] == [
        ("n1", Message.CLEAR, ""),
        ("node2", Message.OFF, "n1"),
    ]


def test_a_message_for_a_node_without_a_slot_names_those_that_have_one(tmp_path: Path) -> None:
    with create(str(tmp_path / "disk"), QUICK) as disk:
        disk.allocate("n1")
        with pytest.raises(DiskError, match="no slot for n3; it has: n1"):
            disk.post("n3", Message.RESET, "n1")


def test_a_disk_in_use_is_not_overwritten_by_mistake(tmp_path: Path) -> None:
    path = str(tmp_path / "disk")
    with create(path, QUICK) as disk:
        disk.allocate("n1")

    with pytest.raises(DiskError, match="carries poison pills already"):
        create(path, QUICK)
    with create(path, QUICK, force=True) as disk:
        assert disk.entries() == []


def test_a_disk_without_pills_says_how_to_make_one(tmp_path: Path) -> None:
    path = tmp_path / "disk"
    path.write_bytes(b"data" * 1000)

    with pytest.raises(DiskError, match=r"no SBD header; vigil-sbd -d .*disk create makes one"):
        Disk(str(path))
    with pytest.raises(DiskError, match="is not empty"):
        create(str(path), QUICK)


@pytest.mark.parametrize("offset", [512, 1024, 4096, 65_536])  # LVM, ext4, RAID, Btrfs
def test_data_behind_an_empty_first_sector_are_not_overwritten(tmp_path: Path, offset: int) -> None:
    path = tmp_path / "disk"
    path.write_bytes(bytes(offset) + b"superblock")
    with pytest.raises(DiskError, match="is not empty"):
        create(str(path), QUICK)
    assert path.read_bytes()[offset:].startswith(b"superblock")


def test_a_mistyped_device_does_not_become_a_file() -> None:
    with pytest.raises(DiskError, match="there is no device"):
        create("/dev/no-such-folder/wwn-0x5000", QUICK, force=True)


def test_a_quorum_disk_carries_pills_behind_its_own_blocks(tmp_path: Path) -> None:
    path = tmp_path / "disk"
    label = pack(Label("web", "uuid", "label"))
    path.write_bytes(label.ljust(DISK_SIZE, b"\xaa"))
    assert label.startswith(QUORUM_MAGIC)
    assert BEHIND_QUORUM >= DISK_SIZE

    with create(str(path), QUICK) as disk:
        disk.allocate("n1")
        disk.post("n1", Message.TEST, "n2")

    assert path.read_bytes()[:DISK_SIZE] == label.ljust(DISK_SIZE, b"\xaa")
    with Disk(str(path)) as disk:
        assert [entry.mail.message for entry in disk.entries()] == [Message.TEST]


def test_the_time_outs_follow_from_the_watchdog() -> None:
    assert derive(5) == Times(watchdog_s=5, msgwait_s=10, loop_s=1)
    assert problems(derive(5)) == []
    assert derive(5).needed_s == 13


@pytest.mark.parametrize(
    ("wrong", "why"),
    [
        (derive(10, 15), "msgwait is 15 s"),
        (derive(1), "the loop time-out is 1 s"),
        (derive(0), "the watchdog time-out is 0 s"),
        (derive(5, 99999), "the msgwait time-out is 99999 s"),
    ],
)
def test_time_outs_that_contradict_each_other_are_refused(wrong: Times, why: str, tmp_path: Path) -> None:
    assert any(why in line for line in problems(wrong))
    with pytest.raises(DiskError, match=why):
        create(str(tmp_path / "disk"), wrong)


def test_a_short_msgwait_of_an_old_disk_is_not_believed() -> None:
    assert Times(watchdog_s=10, msgwait_s=5).safe_msgwait_s == times.MSGWAIT_WATCHDOGS * 10


def test_the_configuration_of_sbd_counts(tmp_path: Path) -> None:
    file = tmp_path / "sbd"
    file.write_bytes(
        '\ufeff# SBD\r\nSBD_DEVICE="/dev/a;/dev/b"\r\n SBD_WATCHDOG_DEV=/dev/watchdog1 # second\r\nOTHER=x\r\n'.encode()
    )

    found = settings.read({"SBD_WATCHDOG_DEV": "/dev/watchdog2"}, ("/nowhere", str(file)))

    assert found == {"SBD_DEVICE": "/dev/a;/dev/b", "SBD_WATCHDOG_DEV": "/dev/watchdog2"}
    assert settings.disks(found["SBD_DEVICE"]) == ("/dev/a", "/dev/b")


def test_a_node_has_the_name_that_the_cluster_gives_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(socket, "gethostname", lambda: "bob.example.com")
    file = tmp_path / "vigil.toml"
    for text, name in (
        ('[node]\nname = "alice"\n[[nodes]]\nname = "alice"\n', "alice"),
        ('[[nodes]]\nname = "bob.example.com"\n', "bob.example.com"),
        ('[[nodes]]\nname = "bob"\n', "bob"),
        ("[node\n", "bob"),
    ):
        file.write_text(text)
        assert settings.node_name(str(file)) == name
    assert settings.node_name("/nowhere") == "bob"


def test_a_file_of_sbd_that_sets_nothing_does_not_hide_the_other_one(tmp_path: Path) -> None:
    debian, other = tmp_path / "default", tmp_path / "sysconfig"
    debian.write_text("# SBD_DEVICE=\nSBD_STARTMODE=clean\nSBD_DEVICE=\n")
    other.write_text('SBD_DEVICE="/dev/a;/dev/b"\nSBD_STARTMODE=always\n')
    found = settings.read({}, (str(debian), str(other)))
    assert found == {"SBD_DEVICE": "/dev/a;/dev/b", "SBD_STARTMODE": "clean"}
