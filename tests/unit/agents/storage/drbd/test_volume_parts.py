"""The parts of `agents.storage.drbd` that need no DRBD: settings, ids, copies, jobs and the way back."""

import json
import os
import random
import struct
import subprocess
import sys
import threading
from dataclasses import replace
from pathlib import Path

import pytest

from agents.runner.host import StepError
from agents.storage.drbd import __main__ as steps
from agents.storage.drbd import (
    arrival,
    content,
    copying,
    disks,
    handler_proof,
    host,
    jobs,
    lost_file,
    mounts,
    owners,
    ports,
    records,
    settings,
)
from agents.storage.drbd.facts import MIB, Folder, Host, Link, Order, Room, Volume
from agents.storage.drbd.records import Record, Stage
from crm.health.self_check import drbd_handlers
from crm.workflows.protect.data import choices

VOLUME = Volume("shop", "0123abcd", 100, 7789, {"n1": "10.0.2.1", "n2": "10.0.2.2"}, Room.FILE, "", 64 * MIB)
SECRET = "ab" * 24
rsync = pytest.mark.needs("rsync")


def silent(*_):
    pass


@pytest.fixture(autouse=True)
def _own_folders(monkeypatch, tmp_path):
    for name in ("HOME", "SYSTEMD", "DRBD", "RUN"):
        (tmp_path / name).mkdir()
        monkeypatch.setattr(records, name, tmp_path / name)


@pytest.mark.parametrize("major", [8, 9])
def test_the_settings_authenticate_and_pass_the_check_of_handlers(tmp_path, major):
    text = settings.drbd(VOLUME, SECRET, major, "/run/vigil/commands")
    (tmp_path / "drbd.conf").write_text(text)
    assert not drbd_handlers.misfits(tmp_path / "drbd.conf", lambda: major)
    assert drbd_handlers.misfits(tmp_path / "drbd.conf", lambda: 17 - major)
    net = text.partition("net {")[2].partition("}")[0]
    assert "protocol C;" in net and f'shared-secret "{SECRET}";' in net and ("fencing" in net) == (major == 9)


def test_ipv6_addresses_and_percent_signs_are_written_as_their_readers_need():
    volume = replace(VOLUME, addresses={"n1": "fd00::1", "n2": "fd00::2"})
    assert "address ipv6 [fd00::2]:7789;" in settings.drbd(volume, SECRET, 8, "/run")
    assert settings.guard(["/srv/100% a"]).endswith("ConditionPathIsMountPoint=/srv/100%% a\n")


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ('"shop"', '"../shop"'),
        ('"0123abcd"', '"x y"'),
        ('"10.0.2.1"', '"10.0.2.2"'),
        ('"n1"', '"n1 }"'),
        ("100", '"100;"'),
        ('"place": ""', '"place": "/dev/sda"'),
        ('"/srv/shop"', '"/etc"'),
        ('"/srv/shop"', '"/srv/../etc"'),
        ('"/srv/shop"', '"/srv/a\\nb"'),
        ('"shop.service"', '"../a"'),
        ('"port"', '"other"'),
    ],
)
def test_a_wrong_order_is_refused(old, new):
    order = Order("shop", ["/srv/shop"], ["shop.service"], addresses=[], volume=VOLUME)
    assert Order.of(order.text()) == order
    with pytest.raises(ValueError, match=r"expected|needs"):
        Order.of(order.text().replace(old, new))


def test_ids_are_mapped_by_name_and_no_two_meet():
    chance = random.Random(1)
    for _ in range(300):
        stored, local = (dict(zip("abcd", chance.sample(range(8), 4), strict=True)) for _ in range(2))
        del local["d"]
        lines = [tuple(map(int, line.split())) for line in owners.id_map(owners.swaps(stored, local)).splitlines()]
        mapped = {old + step: new + step for old, new, count in lines for step in range(min(count, 10))}
        assert all(mapped[stored[name]] == local[name] for name in local)
        assert sorted(mapped[each] for each in range(9)) == list(range(9))
        assert sum(count for _, _, count in lines) == 2**32 - 1


def test_the_direct_link_comes_first_and_no_address_of_the_cluster_is_used():
    def node(n):
        own = [Link(f"10.0.0.{n}/24", routed=True, named=True), Link(f"10.0.1.{n}/24"), Link(f"10.0.2.{n}/30")]
        return Host(f"n{n}", links=[*own, Link("172.17.0.1/16"), *([Link("10.0.1.100/24")] if n == 1 else [])])

    found = choices.links({"n1": node(1), "n2": node(2)}, ["10.0.1.100"])
    assert [tuple(each.values()) for each in found] == [(f"10.0.{net}.1", f"10.0.{net}.2") for net in (2, 1, 0)]


def test_the_source_is_never_a_guess_and_owners_have_to_exist():
    full = Host("n", folders={"/a": Folder(True, 1, users=["app"])}, users={"app": 5})
    empty = Host("n", folders={"/a": Folder()})
    assert choices.source({"n1": empty, "n2": full}, [], "") == ("n2", "")
    assert "--source" in choices.source({"n1": full, "n2": full}, [], "")[1]
    assert "stop it" in choices.source({"n1": full, "n2": full}, ["n1", "n2"], "n1")[1]
    assert "lacks the user app" in "".join(choices.of_data({"n1": empty, "n2": full}, "n2"))
    old = replace(empty, users={"app": 6}, maps_ids=False)
    assert "Linux 5.12" in "".join(choices.of_data({"n1": old, "n2": full}, "n2"))


def test_the_newest_kernel_boots_next(monkeypatch, tmp_path):
    monkeypatch.setattr(host, "BOOT", tmp_path)
    for name in ("6.1.0-9-amd64", "6.1.0-28-amd64", "0-rescue-99"):
        (tmp_path / f"vmlinuz-{name}").touch()
    assert host.next_kernel() == "6.1.0-28-amd64"


def test_a_port_counts_as_open_only_while_the_listener_answers():
    port = next(each for each in range(47789, 47889) if not ports.is_taken(each))
    listen = f"from agents.storage.drbd import ports; ports.listen(['127.0.0.2'], {port})"
    subprocess.run((sys.executable, "-c", listen), check=True)
    assert ports.reached(["127.0.0.2", "127.0.0.3"], port) == ["127.0.0.2"]
    ports.hang_up(["127.0.0.2"], port)
    assert not ports.reached(["127.0.0.2"], port)


@pytest.fixture
def pair(tmp_path, monkeypatch):
    """A folder after its first pass, in which each file counts as old."""
    monkeypatch.setattr(copying, "COARSE_NS", -(10**12))
    source, target = tmp_path / "source", tmp_path / "target"
    (source / "sub").mkdir(parents=True)
    for name in ("a", "sub/b", "line\nbreak", os.fsdecode(b"\xff")):
        (source / name).write_bytes(b"old")
    (source / "hard").hardlink_to(source / "a")
    (source / "link").symlink_to("/etc")
    os.mkfifo(source / "pipe")
    return source, target, copying.first_pass(source, target, silent)


def rewrite_unseen(path):
    """Change a file so that rsync does not notice. Only its ctime shows it."""
    before = path.stat()
    while path.stat().st_ctime_ns == before.st_ctime_ns:
        path.write_bytes(b"new")
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


@rsync
def test_the_last_pass_reads_only_what_has_changed(pair):
    source, target, equal = pair
    rewrite_unseen(source / "sub/b")
    (source / "line\nbreak").unlink()
    told = []
    copying.last_pass(source, target, equal, lambda doing, _: told.append(doing))
    assert (target / "sub/b").read_bytes() == b"new" and not (target / "line\nbreak").exists()
    assert (target / "hard").samefile(target / "a") and (target / "link").is_symlink() and (target / "pipe").is_fifo()
    assert told.count("compared") == 1


@rsync
def test_a_damaged_copy_is_made_again(pair):
    source, target, equal = pair
    rewrite_unseen(target / "a")
    copying.last_pass(source, target, equal, silent)
    assert (target / "a").read_bytes() == (target / "hard").read_bytes() == b"old"


@rsync
def test_a_folder_that_still_changes_is_not_accepted(pair):
    source, target, _ = pair
    with pytest.raises(StepError, match="differs"):
        copying.last_pass(source, target, {}, lambda *_: (source / os.urandom(8).hex()).touch())


def test_other_writers_are_found_but_no_readers(tmp_path):
    for code, expected in (("file = open(path, 'ab')", 1), ("file = open(path)", 0)):
        program = (sys.executable, "-c", f"path = '{tmp_path}/file'; {code}; print(flush=True); input()")
        with subprocess.Popen(program, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
            child.stdout.readline()
            assert len(list(mounts.writers([tmp_path]))) == expected
            child.communicate(b"\n")


@pytest.mark.filterwarnings("ignore:.*multi-threaded.*:DeprecationWarning")
def test_a_job_tells_its_end_its_error_and_its_death(monkeypatch):
    def fail(_):
        raise StepError("the disk is full")

    monkeypatch.setattr(jobs, "PATIENCE_S", 200)
    assert (done := jobs.start("shop", silent)).ended and not done.error
    assert jobs.start("shop", fail).error == "the disk is full"
    quoted = jobs.start("shop", lambda _: int("drbdsetup connect --shared-secret=573fc2ed5fe9 --verify-alg=sha256"))
    assert "drbdsetup connect" in quoted.error and "573fc2ed5fe9" not in quoted.error
    monkeypatch.setattr(jobs, "PATIENCE_S", 0)
    assert not jobs.start("shop", lambda _: threading.Event().wait(200)).ended
    steps.perform("cancel", {"order": Order("shop").text()})
    assert jobs.progress("shop").error == "the work was interrupted"


def test_a_change_of_an_original_after_its_comparison_is_found(tmp_path):
    (late := tmp_path / "kept/a/upload").parent.mkdir(parents=True)
    late.touch()
    at_ns = late.stat().st_ctime_ns
    assert content.changed_since(str(tmp_path / "kept"), at_ns - 1).startswith(str(late.parent))
    assert not any(content.changed_since(str(tmp_path / "kept"), each) for each in (0, at_ns + 10**9))


def test_those_in_an_acl_keep_their_names_too(tmp_path, monkeypatch):
    acl = struct.pack("<I" + "HHI" * 3, 2, 1, 6, 2**32 - 1, 2, 6, 1701, 8, 4, 1801)
    monkeypatch.setattr(os, "listxattr", lambda *_, **__: ["user.x", "system.posix_acl_default"])
    monkeypatch.setattr(os, "getxattr", lambda *_, **__: acl)
    monkeypatch.setattr(owners, "names", lambda *ids: ids)
    found = tmp_path.stat()
    assert owners.of_files([(tmp_path, found)]) == ({found.st_uid, 1701}, {found.st_gid, 1801})


def test_what_lies_at_a_place_is_kept_and_the_copy_takes_it_once(tmp_path):
    folder, copy = tmp_path / "data", tmp_path / "data.from-vigil.0123abcd"
    for each in (folder, copy):
        each.mkdir()
        (each / "file").write_text(each.name)
    records.save(Record(VOLUME))
    with pytest.raises(StepError, match="no complete copy"):
        content.put_back("shop")
    records.save(Record(VOLUME, returned={str(folder): copy.stat().st_ino}))
    for _ in range(2):
        content.put_back("shop")
    (kept,) = tmp_path.glob("data.before-vigil.*")
    assert ((folder / "file").read_text(), (kept / "file").read_text()) == (copy.name, "data")
    assert content.kept_beside([str(folder)]) == [str(kept)]


def test_a_volume_does_without_a_folder_only_after_its_copy_and_a_mount_that_omits_it(tmp_path, monkeypatch):
    kept, gone = "/srv/shop", str(tmp_path / "wiki")
    monkeypatch.setattr(content, "enter", content.root_of)
    for each in (
        content.stored("shop", kept),
        content.stored("shop", gone),
        copy := Path(f"{gone}.from-vigil.0123abcd"),
    ):
        each.mkdir(parents=True)
    (content.root_of("shop") / content.SEAL).write_text(json.dumps({"folders": {kept: 1, gone: 1}}))
    records.save(Record(VOLUME))
    content.mark_used("shop", [kept, gone])
    with pytest.raises(StepError, match="no complete copy"):
        content.let_go(Order("shop", [gone]))
    content.forget_omitted("shop", [kept])
    records.save(Record(VOLUME, returned={gone: copy.stat().st_ino}))
    content.let_go(Order("shop", [gone]))
    content.forget_omitted("shop", [kept, gone])
    assert content.used_folders("shop") == {kept, gone}
    content.forget_omitted("shop", [kept])
    content.put_back_some(Order("shop"))
    assert content.used_folders("shop") == content.seal_of("shop")["folders"].keys() == {kept}
    assert [each.exists() for each in (Path(gone), content.stored("shop", kept), content.stored("shop", gone))] == [
        True,
        True,
        False,
    ]


def test_an_empty_folder_does_not_pass_for_a_lost_copy(tmp_path):
    (tmp_path / "data").mkdir()
    records.save(Record(VOLUME, returned={str(tmp_path / "data"): 1}))
    with pytest.raises(StepError, match="is gone"):
        content.put_back("shop")


@pytest.mark.parametrize("step", ["destroy", "unguard"])
def test_a_volume_that_has_served_is_not_given_up(step):
    records.save(Record(VOLUME, used=True))
    with pytest.raises(StepError, match="has the service's data"):
        steps.perform(step, {"order": Order("shop").text()})


@pytest.mark.parametrize(
    ("stage", "found", "expected"),
    [
        (Stage.BEGUN, [], "in use"),
        (Stage.ZEROED, [], "in use"),
        (Stage.ZEROED, ["ext4"], "has got a signature"),
        (Stage.ZEROED, ["drbd"], ""),
        (Stage.MADE, ["drbd", "ext4"], ""),
    ],
)
def test_a_repeated_step_never_formats_a_device_with_content(monkeypatch, tmp_path, stage, found, expected):
    volume, commands = replace(VOLUME, room=Room.DEVICE, place="/dev/no-such-disk"), []
    monkeypatch.setattr(disks, "run", lambda *words: commands.append(words[1]) or "8")
    monkeypatch.setattr(disks, "signatures", lambda _: found)
    monkeypatch.setattr(disks, "device_problem", lambda _: "in use")
    records.save(Record(volume, stage))
    if expected:
        with pytest.raises(StepError, match=expected):
            disks.create(volume, SECRET, "/run", silent)
    else:
        disks.create(volume, SECRET, "/run", silent)
    assert "create-md" not in commands and ("adjust" in commands) == (not expected)
    assert records.resource_file(volume).stat().st_mode & 0o777 == 0o600


def test_a_node_with_a_volume_repeats_its_checks(monkeypatch):
    monkeypatch.setattr(host, "has_systemd", lambda: True)
    monkeypatch.setattr(host.programs, "run", lambda words, **_: subprocess.CompletedProcess(words, 1, "", ""))
    monkeypatch.setattr(host, "next_kernel", lambda: "6.12.0")
    monkeypatch.setattr(disks, "module_version", lambda *other: None if other else 8)
    assert not list(host.lasting([VOLUME.resource]))
    records.save(Record(VOLUME, Stage.MADE, ["shop.service"]))
    said = "\n".join(map(str, host.lasting([VOLUME.resource])))
    for text in ("6.12.0, which boots next", "vigil-shop.res", "vigil-shop.loop", "can start without its data"):
        assert text in said


@pytest.mark.parametrize(
    ("exit_code", "helper", "expected"),
    [
        (4, "/usr/local/bin/wrapper", ""),
        (0, "/bin/true", "the kernel calls /bin/true"),
        (91, "drbdadm", "crm-fence-peer.9.sh"),
        (92, "drbdadm", "no answer from the cluster"),
        (255, "drbdadm", "has ended with 255"),
    ],
)
def test_the_exit_code_of_the_handler_decides(tmp_path, exit_code, helper, expected):
    (tmp_path / "drbdadm").touch(0o755)
    said = handler_proof.explain(exit_code, str(tmp_path / helper), 9)
    assert expected in said and bool(said) == bool(expected)


def test_handlers_that_cannot_be_tested_are_not_reported_as_good(monkeypatch, tmp_path):
    monkeypatch.setattr(host, "has_systemd", lambda: True)
    monkeypatch.setattr(host, "need", silent)
    monkeypatch.setattr(host, "run", lambda *_: "")
    monkeypatch.setattr(host, "next_kernel", str)
    monkeypatch.setattr(host.shutil, "which", silent)
    monkeypatch.setattr(host.programs, "run", lambda words, **_: subprocess.CompletedProcess(words, 1, "", ""))
    monkeypatch.setattr(disks, "module_version", lambda: 8)
    monkeypatch.setattr(handler_proof, "HELPER", tmp_path / "missing")
    records.save(Record(VOLUME))
    assert "not proven that DRBD's handlers reach" in str(list(host.lasting([VOLUME.resource])))


@pytest.mark.parametrize(
    ("loads", "lockdown", "coming", "expected"),
    [
        (False, "[none] integrity", {}, "does not load the module drbd"),
        (True, "[none] integrity", {}, ""),
        (True, "none [integrity]", {}, "no signature"),
        (True, "none [integrity]", {"sig_key": "0B"}, "another key"),
        (True, "none [integrity]", {"sig_key": "0A"}, ""),
        (True, "none [integrity]", {"sig_key": "0B", "intree": "Y"}, ""),
    ],
)
def test_a_module_has_to_load_now_and_after_a_reboot(monkeypatch, tmp_path, loads, lockdown, coming, expected):
    def run(program, *words):
        if program == "modprobe" and not loads:
            raise StepError("Key was rejected by service")
        return coming.get(words[-2], "") if "-k" in words else "0A"

    (tmp_path / "lockdown").write_text(lockdown)
    monkeypatch.setattr(host, "ENFORCING", [tmp_path / "lockdown"])
    monkeypatch.setattr(host, "run", run)
    monkeypatch.setattr(host, "has_systemd", lambda: True)
    monkeypatch.setattr(host, "next_kernel", lambda: "9.9.9")
    monkeypatch.setattr(host.programs, "run", lambda words, **_: subprocess.CompletedProcess(words, 1, "", ""))
    monkeypatch.setattr(disks, "module_version", lambda *_: 9)
    records.save(Record(VOLUME))
    about_module = [each.cause for each in host.lasting([VOLUME.resource]) if "module drbd" in each.cause]
    assert [expected in each for each in about_module] == [True] * bool(expected)


@pytest.mark.parametrize(("present", "is_lost"), [("{}", False), ("{} (deleted)", True), ("/etc/passwd", True)])
def test_a_file_is_lost_unless_its_loop_device_has_just_that_file(monkeypatch, tmp_path, present, is_lost):
    (store := tmp_path / "disk.img").touch()
    monkeypatch.setattr(Volume, "store", str(store))
    monkeypatch.setattr(lost_file, "BLOCK_DEVICES", tmp_path)
    assert not lost_file.is_lost(VOLUME)
    (tmp_path / "vigil-shop.loop/loop").mkdir(parents=True)
    (tmp_path / "vigil-shop.loop/loop/backing_file").write_text(present.format(store) + "\n")
    assert lost_file.is_lost(VOLUME) == is_lost


@pytest.mark.parametrize(("received", "expected"), [([5, 5, 5, 9], True), ([5, 5, 5, 5, None], False)])
def test_a_firewall_is_blamed_only_while_the_peer_still_sends(monkeypatch, received, expected):
    def time_out(*_):
        raise TimeoutError

    answers = (f"cubic bytes_received:{each} segs_out:3" if each else "" for each in received)
    monkeypatch.setattr(ports, "run", lambda *_: next(answers))
    monkeypatch.setattr(ports.socket, "create_connection", time_out)
    monkeypatch.setattr("time.sleep", silent)
    assert ports.is_filtered("192.0.2.2", 7789) == expected


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        (":1:1:1:0:0:0", True),
        (":1:0:0:0:0:1", True),
        (":1:0:1:0:1:0", False),
        (":1:0:1:0:0:0:0:0:0:0:0", True),
        (":1:0:0:1:0:0:1:0:0:0:1", False),
    ],
)
def test_the_flags_tell_a_former_primary_in_both_versions_of_drbd(flags, expected):
    assert arrival.was_primary(flags) == expected


def test_a_deleted_record_is_known_until_the_settings_go_too():
    records.save(Record(VOLUME, Stage.MADE))
    records.resource_file(VOLUME).write_text(settings.drbd(VOLUME, SECRET, 8, "/run"))
    records.file_of(VOLUME.name).unlink()
    assert [each.volume for each in records.every()] == [VOLUME]
    records.resource_file(VOLUME).rename(kept := records.RUN / "kept")
    assert not records.every()
    records.drop(VOLUME.name)
    kept.rename(records.resource_file(VOLUME))
    assert "record of DRBD's resource vigil-shop is missing" in str(list(host.lasting([VOLUME.resource])))


@pytest.mark.parametrize("major", [8, 9])
@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("", "", ""),
        ("crm-unfence", "gone", "is no program"),
        ("  fence-peer", "  # fence-peer", "no handler fence-peer"),
    ],
)
def test_the_volume_needs_both_its_handlers(major, old, new, expected):
    text = settings.drbd(VOLUME, SECRET, major, "/run").replace(old, new)
    said = settings.find_wrong_handler(text, VOLUME, lambda name: name.startswith("/usr/lib/drbd/crm-"))
    assert expected in said and bool(said) == bool(expected)


def test_a_volume_that_the_configuration_has_lost_is_reported():
    records.save(Record(VOLUME, Stage.MADE, guarded=True))
    assert "only current data" in str(list(host.lasting([])))
    assert "only current data" not in str(list(host.lasting([VOLUME.resource])))


@pytest.mark.parametrize("has_selinux", [True, False])
def test_a_file_gets_its_label_before_the_unit_attaches_it(monkeypatch, has_selinux):
    commands = []
    monkeypatch.setattr(disks.shutil, "which", lambda _: has_selinux)
    monkeypatch.setattr(disks.programs, "run", commands.append)
    monkeypatch.setattr(disks, "run", lambda *words: commands.append(words) or "1")
    disks.provide(VOLUME)
    before = commands[: commands.index(("systemctl", "restart", "vigil-volume-shop.service"))]
    assert (("restorecon", VOLUME.store) in before) == has_selinux
