"""Newer data never meet an older image: the record, the start and the keeper of a project, with a mock of Docker."""

import errno
import json
import os
import shutil
import socket
import struct
import time
from contextlib import closing, contextmanager, nullcontext
from dataclasses import replace
from functools import partial
from ipaddress import ip_interface
from pathlib import Path
from types import SimpleNamespace

import pytest
from mock_docker import MockDocker, image_id

from agents.checks.check import Result
from agents.runner.containers import duties, excuses
from agents.runner.containers.engine import Container, Engines
from agents.runner.host import StepError
from agents.runner.repair.containers import REPLACE_S
from agents.runner.repair.projects import ProjectWatch
from agents.services.compose import (
    checks,
    docker,
    facts,
    images,
    independence,
    keeper,
    late_volumes,
    leftovers,
    logs,
    mirrored,
    outlook,
    record,
    sources,
    starting,
)
from agents.services.compose.docker import Invocation
from agents.services.compose.images import Exchange, Settings
from agents.services.compose.keeper import RETRY_S, Keeper, Listener
from agents.services.compose.record import Record
from agents.storage.mirror import promoted

HERE = Settings("shop", "/srv/shop", "2", ["1"], 5479, "resolved.json")


def write_cluster(file, names=("n1", "n2"), own=2):
    """Write what the daemon of the node with this id provides."""
    nodes = [{"id": each, "name": name, "endpoints": [{"host": "127.0.0.1"}]} for each, name in enumerate(names, 1)]
    cluster = {"key_file": str(Path("keys").absolute())}
    Path(file).write_text(json.dumps({"cluster": cluster, "node": nodes[own - 1], "nodes": nodes}))


class Peer:
    """The other node, which has these versions of the image."""

    def __init__(self, engine, *versions, wanted=None):
        self.engine, self.images, self.wanted, self.fetches = engine, set(map(image_id, versions)), wanted, 0
        self.survey = facts.Survey()

    def ask_wanted(self):
        return self.wanted

    def fetch(self, wanted):
        self.fetches += 1
        self.engine.images |= self.images & wanted.keys()
        return dict.fromkeys(wanted.keys() - self.engine.images, "no connection")


@pytest.fixture
def engine(tmp_path, monkeypatch):
    made = MockDocker(tmp_path)
    (tmp_path / "home/shop").mkdir(parents=True)
    monkeypatch.setattr(docker, "RUN", tmp_path)
    monkeypatch.setattr(docker, "run_compose", made.compose)
    monkeypatch.setattr(sources, "list_files", lambda called, _: (called.files, []))
    made.flushes = []
    monkeypatch.setattr(docker, "run", lambda *words: made.flushes.append((words[0], set(made.images))))
    monkeypatch.setattr(facts, "RUN", tmp_path / "run")
    monkeypatch.setattr(duties, "FOLDER", tmp_path / "run")
    monkeypatch.setattr(facts, "HOME", tmp_path / "home")
    monkeypatch.setenv("VIGIL_RUN_DIR", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    write_cluster(HERE.resolved)
    yield made
    made.close()


def arrive(version, name="shop", node="1", **more):
    """Mount data on which a version has last run."""
    first = Record(Invocation("shop", "/srv/shop"), node, {"web": [name, image_id(version)], **more})
    record.change("shop", lambda _: first, first)


def recorded():
    return int(record.note_containers("shop", "2").images["web"][1][7:], 16)


def lacks():
    return list(json.loads(checks.locate_report("shop").read_bytes())["lacks"].values())


def test_a_start_refuses_an_older_image_of_the_same_name(engine):
    engine.pull("shop", 1)
    arrive(2)
    with pytest.raises(StepError, match=r"last run with the image shop .* Bring n1 back.* docker compose up -d"):
        starting.start(HERE, Peer(engine))
    assert (engine.started, record.read("shop").node) == ([], "1")


def test_a_person_can_choose_the_older_image(engine):
    engine.pull("shop", 1)
    arrive(2)
    engine.create("web", "shop")
    starting.start(HERE, Peer(engine))
    assert engine.started == [("web", 1)]


def test_a_start_fetches_the_image_and_gives_it_the_name(engine):
    engine.pull("shop", 1)
    arrive(2)
    starting.start(HERE, Peer(engine, 2))
    assert (engine.started, engine.names["shop"], recorded()) == ([("web", 2)], image_id(2), 2)


def test_a_pull_alone_updates_nothing_and_is_not_lost(engine):
    engine.pull("old", 1)
    engine.pull("shop", 2)
    arrive(1, node="2")
    starting.start(HERE, Peer(engine))
    assert (engine.started, engine.names["shop"], recorded()) == ([("web", 1)], image_id(2), 1)


@pytest.mark.parametrize(("ran", "written"), [("shop:2", "shop:latest"), ("shop@sha256:1", "shop@sha256:1")])
def test_an_edit_that_was_not_applied_and_a_digest_get_the_recorded_image(engine, ran, written):
    engine.pull("shop:latest", 1)
    engine.config["services"]["web"]["image"] = written
    arrive(2, ran)
    starting.start(HERE, Peer(engine, 2))
    assert engine.started == [("web", 2)]
    assert record.note_containers("shop", "2").images["web"] == [ran, image_id(2)]


def test_two_services_with_one_name_keep_their_own_versions(engine):
    engine.config["services"] |= {"worker": {"image": "shop"}, "new": {"image": "absent"}}
    arrive(2, worker=["shop", image_id(1)], removed=["gone", image_id(9)])
    starting.start(HERE, Peer(engine, 1, 2))
    assert (engine.started, engine.names["shop"]) == ([("web", 2), ("worker", 1)], image_id(2))
    assert record.read("shop").images.keys() == {"web", "worker"}


def test_a_container_from_before_the_boot_neither_counts_nor_starts(engine):
    engine.pull("shop", 1)
    left = engine.create("web", "shop", running=False, created_s=1)
    arrive(2)
    starting.start(HERE, Peer(engine, 2))
    assert engine.started == [("web", 2)] and left["Id"] not in engine.containers


def test_nor_does_a_second_copy_from_before_the_data_came(engine):
    engine.pull("shop", 1)
    engine.create("web", "shop", running=False, created_s=time.time() - 1)
    assert record.note_containers("shop", "2") is None
    arrive(2)
    assert recorded() == 2


def test_it_counts_if_no_other_node_has_had_the_data_since(engine):
    engine.pull("shop", 2)
    engine.create("web", "shop", running=False, created_s=1)
    arrive(1, node="2")
    assert recorded() == 2


def test_a_migration_by_compose_run_counts_and_outlasts_its_container(engine):
    engine.pull("shop", 1)
    arrive(1, node="2")
    engine.create("web", "shop")
    assert recorded() == 1
    engine.pull("shop", 2)
    job = engine.create("web", "shop", one_off=True)
    assert recorded() == 2
    del engine.containers[job["Id"]]
    assert recorded() == 2


def test_compose_run_with_an_older_image_does_not_take_the_data_back(engine):
    engine.pull("shop", 2)
    engine.pull("shop:old", 1)
    arrive(2, node="2")
    engine.create("web", "shop")
    engine.create("web", "shop:old", one_off=True)
    assert recorded() == 2


def test_nothing_starts_or_is_noted_without_the_data(engine):
    engine.pull("shop", 1)
    engine.create("web", "shop")
    with pytest.raises(StepError, match="the data of shop are not here"):
        starting.start(HERE, Peer(engine))
    assert not list((facts.HOME / "shop").iterdir())


def with_volume(engine):
    engine.config["volumes"]["rows"] = {"name": "shop_rows"}
    engine.config["services"]["web"]["volumes"] = [{"type": "volume", "source": "rows", "target": "/rows"}]
    arrive(1)
    return engine.root / "volumes/shop_rows/_data"


def test_a_volume_that_has_stayed_on_the_other_node_is_not_made_anew(engine):
    with_volume(engine)
    with pytest.raises(StepError, match="the volume shop_rows has its data only on n1"):
        starting.start(HERE, Peer(engine, 1))
    assert not engine.started and not engine.volumes


def test_nor_is_a_folder_that_an_update_has_added_outside_the_volume(engine):
    engine.config["services"]["web"]["volumes"] = [{"type": "bind", "source": "/srv/absent/scans", "target": "/in"}]
    arrive(1)
    with pytest.raises(StepError, match="/srv/absent/scans has its data only on n1"):
        starting.start(HERE, Peer(engine, 1))
    assert not engine.started


@pytest.fixture
def promote(engine, tmp_path, monkeypatch):
    """Mirror the project. The result makes this node the source of the record, and of further folders."""
    monkeypatch.setenv("HA_RSCTMP", str(tmp_path))
    mirrored.locate_mark("shop").touch()

    def run(*folders):
        promoted.note_roots(tmp_path / "Folders-shop-files.roots", list(map(str, (facts.HOME / "shop", *folders))))
        (tmp_path / "Folders-shop-files.promoted").touch()

    return run


def test_a_mirrors_copy_neither_starts_nor_notes_a_second_copy(engine, promote):
    engine.pull("shop", 1)
    arrive(2)
    engine.create("web", "shop", created_s=time.time() - 1)
    assert record.note_containers("shop", "2") is None is record.read("shop")
    with pytest.raises(StepError, match="n2 is not the source of the mirror"):
        starting.start(HERE, Peer(engine, 2))
    promote()
    starting.start(HERE, Peer(engine, 2))
    assert engine.started == [("web", 2)]


def test_an_old_volume_that_the_mirror_does_not_copy_is_not_used(engine, promote):
    (folder := with_volume(engine)).mkdir(parents=True)
    promote()
    with pytest.raises(StepError, match="the volume shop_rows has its data only on n1"):
        starting.start(HERE, Peer(engine, 1))
    promote(folder)
    starting.start(HERE, Peer(engine, 1))
    assert engine.started == [("web", 1)]


def test_a_job_of_a_profile_that_a_person_has_run_is_not_repeated(engine):
    later = {"restore": {}, "cache": {"restart": "always", "depends_on": {"warm": {}}}, "warm": {}, "worker": {}}
    engine.config["services"] |= {name: {"image": "shop", "profiles": ["more"], **each} for name, each in later.items()}
    arrive(1, **{name: ["shop", image_id(1)] for name in later})
    record.change("shop", lambda old: replace(old, chosen=["web", "worker"]))
    starting.start(HERE, Peer(engine, 1))
    assert [name for name, _ in engine.started] == ["cache", "warm", "web", "worker"]


def test_a_failed_start_leaves_the_logs_in_the_journal(engine, capsys):
    HERE.save()
    engine.create("web", "shop")
    engine.log = struct.pack("!4xI", 8) + b"no room\n"
    with pytest.raises(SystemExit, match="no record"):
        starting.main("shop")
    assert capsys.readouterr().err == "shop-web-1 | no room\n"


def test_a_volume_keeps_its_mode_also_if_its_first_start_breaks_off(engine):
    (folder := with_volume(engine)).mkdir(0o700, parents=True)
    engine.breaks_after_volume = True
    with pytest.raises(StepError):
        starting.start(HERE, Peer(engine, 1))
    starting.start(HERE, Peer(engine, 1))
    assert (folder.stat().st_mode & 0o777, record.read("shop").owners) == (0o700, {})


def test_a_start_needs_the_health_checks(engine):
    engine.config["services"]["web"] |= {"health": "starting", "ports": [{"published": "80", "target": 80}]}
    arrive(1)
    with pytest.raises(StepError, match="the health check of shop-web-1 has not passed"):
        starting.start(HERE, Peer(engine, 1), limit_s=0)


def test_a_spare_follows_an_update_and_a_prune(engine):
    peer = Peer(engine, 1, 2, wanted={image_id(1): "shop"})
    keeper = Keeper(HERE, peer)
    engine.create("web", "shop", running=False)
    keeper.do_round(0)
    assert (engine.images, engine.containers, lacks()) == ({image_id(1)}, {}, [])
    peer.wanted = {image_id(2): "shop"}
    keeper.do_round(1)
    assert engine.images == {image_id(2)}
    engine.images, engine.names = set(), {}
    keeper.do_round(2)
    assert (engine.images, lacks()) == ({image_id(2)}, [])


def test_a_spare_lets_the_cluster_probe_for_each_new_second_copy(engine, monkeypatch):
    calls = []

    def call(method, **params):
        calls.append((method, params.get("resource"), params.get("node")))
        return {"xml": '<primitive id="unit"/>'}

    monkeypatch.setattr(Settings, "connect", lambda _: SimpleNamespace(call=call, close=list))
    keeper, counts = Keeper(HERE, Peer(engine, 1, wanted={image_id(1): "shop"})), []
    for now_s, is_new in enumerate((False, True, False, True)):
        if is_new:
            engine.create("web", "shop")
        keeper.do_round(now_s)
        counts.append(calls.count(("resource.refresh", "unit", "n2")))
    assert counts == [0, 1, 1, 2]


def test_a_second_copy_is_a_finding_if_the_daemon_does_not_answer(engine, tmp_path):
    engine.create("web", "shop")
    settings = replace(HERE, resolved=str(tmp_path / "resolved.json"))
    Keeper(settings, Peer(engine, 1, wanted={image_id(1): "shop"})).do_round(0)
    assert "found containers of shop on the spare n2, and cannot tell the cluster" in lacks()[0]


def test_a_failed_copy_is_told_and_repeated_later(engine):
    keeper = Keeper(HERE, peer := Peer(engine, wanted={image_id(1): "shop"}))
    for now_s in (0, 1, RETRY_S):
        keeper.do_round(now_s)
    assert peer.fetches == 2
    assert lacks() == ["it lacks the image shop (000000000000), whose copy has failed: no connection"]


def test_a_stopped_docker_is_told_and_not_started(engine):
    (docker.RUN / "docker.pid").unlink()
    Keeper(HERE, Peer(engine, wanted={image_id(1): "shop"})).do_round(0)
    assert "Docker does not run" in lacks()[0]


@pytest.mark.parametrize(
    ("size", "blocks", "why"),
    [
        (100, [b"archive of ", image_id(1).encode()], ""),
        (100, [b"archive of ", image_id(2).encode()], "another id"),
        (2000, [], "too little room"),
        (100, [b"x" * 600] * 2, "too little room"),
    ],
)
def test_a_copy_is_bounded_and_has_the_right_id(engine, monkeypatch, size, blocks, why):
    frames = iter((*blocks, b""))
    link = SimpleNamespace(send=lambda **_: None, receive=lambda: {"size": size}, receive_bytes=lambda: next(frames))
    monkeypatch.setattr(images.Caller, "call", contextmanager(lambda *_: (yield link)))
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=images.RESERVE_BYTES + 2000))
    failed = Exchange(HERE).fetch({image_id(1): "shop"})
    assert why in failed[image_id(1)] if why else not failed
    assert (image_id(1) in engine.images) is not bool(why)
    assert engine.flushes == [("sync", engine.images)]
    assert bool(images.list_missing({image_id(1): "shop"})) is bool(why)


def test_an_image_whose_copy_a_power_cut_has_ended_does_not_start(engine, tmp_path):
    engine.pull("shop", 1)
    (facts.HOME / f"{1:064x}.loading").touch()
    arrive(1)
    (resolved := tmp_path / "resolved.json").write_text('{"nodes": []}')
    with pytest.raises(StepError, match="which is missing"):
        starting.start(HERE, Exchange(replace(HERE, resolved=str(resolved))))
    assert not engine.started and not engine.images
    engine.pull("shop", 1)
    starting.start(HERE, Peer(engine))
    assert engine.started == [("web", 1)]


def test_the_active_node_flushes_each_new_image_once(engine):
    arrive(1, node="2")
    keeper = Keeper(HERE, Peer(engine))
    for now_s, version in enumerate((1, 1, 2)):
        engine.pull("shop", version)
        engine.create("web", "shop")
        keeper.do_round(now_s)
    assert len(engine.flushes) == 2


def test_a_node_gives_only_the_images_of_the_project(engine):
    engine.pull("shop", 1)
    engine.pull("private", 2)
    arrive(1)
    sent = []
    for version in (1, 2):
        asking = SimpleNamespace(identify=lambda _: "n1", receive=lambda each=version: {"image": image_id(each)})
        asking.send, asking.send_bytes = lambda **message: sent.append(next(iter(message))), sent.append
        Exchange(HERE).serve(asking)
    assert sent == ["size", f"archive of {image_id(1)}".encode(), b"", "refused"]


def test_both_nodes_talk_to_each_other_after_each_rename(engine):
    Path("keys").write_text(f"1 {'ab' * 32}\n")
    Path("keys").chmod(0o600)
    arrive(1)
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    spare = Exchange(replace(HERE, port=port))
    active = Exchange(replace(HERE, node="1", peers=["2"], resolved="active.json"))
    with closing(Listener(port, active)) as listener:
        for names in (("n1", "n2"), ("alpha", "n2"), ("alpha", "n1")):
            write_cluster("active.json", names, own=1)
            write_cluster(HERE.resolved, names)
            listener.open()
            assert spare.ask_wanted() == {image_id(1): "shop"}


def test_a_node_that_has_got_the_name_of_the_other_one_is_not_taken_for_it(engine):
    arrive(1)
    write_cluster(HERE.resolved, ("alpha", "n1"))
    with pytest.raises(StepError, match="Bring alpha back"):
        starting.start(HERE, Peer(engine))
    assert record.read("shop").node != HERE.node


def test_a_node_is_named_by_its_id_before_the_daemon_starts():
    assert replace(HERE, resolved="/absent").describe("1") == "the node with the id 1"


def test_a_log_has_no_secret_of_its_container(engine):
    engine.create("web", "shop")["Config"]["Env"] = ["DB_PASSWORD=tiger-lily"]
    engine.log = b"".join(struct.pack("!4xI", len(each)) + each for each in (b"ready\nusing tiger", b"-lily\n"))
    first, second = logs.read("shop", 10)
    assert first == "shop-web-1 | ready" and "tiger" not in second


def told_to_the_spare(engine):
    """Return what a spare reports about the active node's last survey."""
    peer = Peer(engine, 1, wanted={image_id(1): "shop"})
    peer.survey = facts.Survey(**outlook.read("shop"))
    (facts.HOME / "shop").rename(facts.HOME / "elsewhere")
    Keeper(HERE, peer).do_round(0)
    assert outlook.read("shop") == {}
    (facts.HOME / "elsewhere").rename(facts.HOME / "shop")
    return lacks()


@pytest.mark.parametrize(
    ("added", "words"),
    [
        ({"volumes": [{"type": "volume", "source": "new", "target": "/new"}]}, "the volume shop_new does not follow"),
        ({"volumes": [{"type": "bind", "source": "/srv/none/a", "target": "/a"}]}, "crm protect --compose /srv/shop"),
        (
            {"volumes": [{"type": "bind", "source": "/srv/none/b", "target": "/b", "read_only": True}]},
            "lacks /srv/none/b",
        ),
        ({"volumes": [{"type": "volume", "source": "outer", "target": "/c"}]}, "the volume outer does not follow"),
        ({"ports": [{"host_ip": "192.0.2.1", "published": "80", "target": 80}]}, "only at 192.0.2.1"),
        ({"ports": [{"host_ip": "192.0.2.100", "published": "80", "target": 80}]}, ""),
    ],
)
def test_the_spare_says_when_an_update_has_spoiled_the_failover(engine, monkeypatch, added, words):
    own = [ip_interface(each) for each in ("192.0.2.1/24", "192.0.2.100/24")]
    monkeypatch.setattr(outlook.address, "own_addresses", lambda: dict.fromkeys(own, "eth0"))
    monkeypatch.setattr(outlook.address, "own_beside", lambda _: "192.0.2.1")
    engine.pull("shop", 1)
    arrive(1, node="2")
    active = Keeper(HERE, Peer(engine))
    active.do_round(0)
    assert told_to_the_spare(engine) == []
    engine.config["volumes"] = {"new": {"name": "shop_new"}, "outer": {"name": "outer", "external": True}}
    engine.config["services"]["web"] |= added
    engine.create("web", "shop")
    active.do_round(1)
    engine.containers.clear()
    told = told_to_the_spare(engine)
    assert words in " ".join(told) and bool(told) == bool(words)


UNNAMED = "ab" * 32


def with_anonymous(engine, text):
    """Let the active node note a container whose anonymous volume has a file with this text."""
    engine.pull("shop", 1)
    arrive(1, node="2")
    record.change("shop", lambda old: replace(old, takes_all_volumes=True))
    (folder := engine.root / f"volumes/{UNNAMED}/_data").mkdir(parents=True)
    made = engine.create("web", "shop", created_s=1)
    (folder / "rows").write_text(text)
    made["Mounts"] = [{"Type": "volume", "Name": UNNAMED, "Source": str(folder), "Destination": "/state", "RW": True}]
    return folder


def move_away(engine):
    engine.containers.clear()
    record.change("shop", lambda old: replace(old, node="1"))


def test_an_anonymous_volume_that_follows_is_given_to_the_new_container(engine):
    with_anonymous(engine, "")
    Keeper(HERE, Peer(engine)).do_round(0)
    move_away(engine)
    starting.start(HERE, Peer(engine))
    (made,) = engine.containers.values()
    assert (docker.list_anonymous(made), engine.started, engine.volumes) == (
        {UNNAMED: "/state"},
        [("web", 1)],
        {UNNAMED},
    )


@pytest.mark.parametrize("text", ["rows", ""])
@pytest.mark.parametrize("is_of_0_6", [False, True])
def test_an_anonymous_volume_that_stays_keeps_a_spare_from_starting_even_if_it_was_empty(
    engine, promote, text, is_of_0_6
):
    promote()
    with_anonymous(engine, text)
    record.change("shop", lambda old: replace(old, takes_all_volumes=not is_of_0_6))
    Keeper(HERE, Peer(engine)).do_round(0)
    told = ["anonymous volume of web at /state does not follow" in each for each in outlook.read("shop")["problems"]]
    assert told == [True] * (not is_of_0_6)
    move_away(engine)
    with nullcontext() if is_of_0_6 else pytest.raises(StepError, match="has its data only on n1"):
        starting.start(HERE, Peer(engine))
    assert bool(engine.started) == is_of_0_6


def test_the_start_by_hand_after_a_refusal_inherits_the_anonymous_volumes(engine):
    with_anonymous(engine, "rows")
    Keeper(HERE, Peer(engine)).do_round(0)
    move_away(engine)
    engine.images.clear()
    with pytest.raises(StepError, match="which is missing"):
        starting.start(HERE, Peer(engine))
    (stand_in,) = engine.containers.values()
    assert (docker.list_anonymous(stand_in), recorded()) == ({UNNAMED: "/state"}, 1)


@pytest.fixture
def late(engine, promote):
    """Return a container that `up` has just created after a `down`, and the folder of its new volume."""
    promote()
    folder = with_anonymous(engine, "of the image")
    engine.volumes.add(UNNAMED)
    (made,) = engine.containers.values()
    made["State"] = {"Running": False}
    return made, folder


def announce(container):
    keeper.note_creation(HERE, {"ID": container["Id"], "Attributes": {}})


def test_a_new_anonymous_volume_follows_from_its_first_write(engine, late):
    made, folder = late
    announce(made)
    (folder / "new").write_text("first")
    Keeper(HERE, Peer(engine)).do_round(0)
    assert outlook.read("shop")["problems"] == [] and list(folder.parent.iterdir()) == [folder]
    move_away(engine)
    shutil.rmtree(folder.parent)
    engine.volumes.clear()
    starting.start(HERE, Peer(engine))
    assert [(folder / each).read_text() for each in ("rows", "new")] == ["of the image", "first"]
    assert [docker.list_anonymous(each) for each in engine.containers.values()] == [{UNNAMED: "/state"}]


@pytest.mark.parametrize("is_running", [True, False])
def test_a_container_that_was_quicker_keeps_its_volume_and_that_is_told(engine, late, is_running):
    made, folder = late
    first = os.open(folder, os.O_RDONLY)
    if is_running:
        made["State"] = {"Running": True}
    late_volumes.take("shop", made["Id"])
    Path(f"/proc/self/fd/{first}/new").write_text("first")
    os.close(first)
    Keeper(HERE, Peer(engine)).do_round(0)
    assert (folder / "new").read_text() == "first" and list(folder.parent.iterdir()) == [folder]
    assert not late_volumes.list_all("shop") and "does not follow" in outlook.read("shop")["problems"][0]


@pytest.mark.parametrize("is_other_disk", [False, True])
def test_a_late_volume_that_is_no_longer_used_becomes_a_plain_one(engine, late, monkeypatch, is_other_disk):
    made, folder = late
    announce(made)
    (folder / "new").write_text("first")
    exchange = late_volumes.syscalls.exchange

    def across_disks(one, other):
        if Path(one).parent != Path(other).parent:
            raise OSError(errno.EXDEV, "another file system")
        exchange(one, other)

    monkeypatch.setattr(late_volumes.syscalls, "exchange", across_disks if is_other_disk else exchange)
    engine.containers.clear()
    Keeper(HERE, Peer(engine)).do_round(0)
    assert folder.is_symlink()
    engine.create("web", "shop")
    Keeper(HERE, Peer(engine)).do_round(1)
    assert not folder.is_symlink() and (folder / "new").read_text() == "first"
    assert (list(folder.parent.iterdir()), list((facts.HOME / "shop/volumes").iterdir())) == ([folder], [])


UNIT = facts.name_unit("shop")


@pytest.fixture
def site(monkeypatch):
    """The other node as the daemon describes it, and why this node refuses a trial container."""
    made = SimpleNamespace(other={"id": "1", "state": "online"}, refusal="")

    async def try_out(*_):
        return made.refusal

    client = SimpleNamespace(call=lambda _: {"nodes": [made.other, {"id": "2", "state": "online"}]}, close=lambda: None)
    monkeypatch.setattr(Settings, "connect", lambda _: client)
    monkeypatch.setattr(Engines, "try_out", try_out)
    return made


def start_among_others(peer):
    for name in ("shop", "wiki"):
        replace(HERE, name=name, keeper="shop").save()
    independence.start(HERE, partial(starting.start, HERE, peer), 35)


def told_failure(engine):
    Keeper(HERE, Peer(engine)).do_round(0)
    return json.loads(checks.locate_report("shop").read_bytes())["failure"]


@pytest.mark.usefixtures("site")
def test_a_project_that_cannot_start_after_a_move_fails_its_service_only_once(engine):
    arrive(1)
    engine.broken.add("web")
    with pytest.raises(StepError, match="web cannot start"):
        start_among_others(Peer(engine, 1))
    start_among_others(Peer(engine, 1))
    assert "web cannot start" in told_failure(engine)
    engine.create("web", "shop", created_s=time.time())
    assert (told_failure(engine), excuses.read(UNIT), record.read("shop").failed_on) == ("", None, [])


@pytest.mark.parametrize("other", [{"state": "offline"}, {"standby": True}, {"shutdown": True}])
def test_without_a_willing_spare_the_others_go_on_at_once(engine, site, other):
    arrive(1)
    site.other |= other
    start_among_others(Peer(engine))
    assert "which is missing" in told_failure(engine) and not engine.started


@pytest.mark.usefixtures("site")
def test_a_dead_engine_and_a_project_that_is_alone_have_no_excuse(engine):
    arrive(1)
    with pytest.raises(StepError, match="which is missing"):
        independence.start(HERE, partial(starting.start, HERE, Peer(engine)), 5)
    (docker.RUN / "docker.pid").unlink()
    with pytest.raises(StepError, match="Docker does not run"):
        start_among_others(Peer(engine))
    assert excuses.read(UNIT) is None


def test_a_restart_fails_the_service_only_if_the_node_is_at_fault_and_the_other_one_was_not(engine, site):
    arrive(1)
    start_among_others(Peer(engine, 1))
    assert duties.read(UNIT)["web"].has_neighbours
    engine.containers.clear()
    engine.broken.add("web")
    start_among_others(Peer(engine, 1))
    site.refusal = "no runtime"
    with pytest.raises(StepError, match="web cannot start"):
        start_among_others(Peer(engine, 1))
    record.change("shop", lambda old: replace(old, failed_on=["1", "2"]))
    start_among_others(Peer(engine, 1))
    assert "web cannot start" in told_failure(engine)


@pytest.mark.usefixtures("site")
def test_a_project_that_was_failing_before_a_move_does_not_send_the_others_back(engine):
    arrive(1, node="2")
    excuses.set_mark(UNIT, excuses.Mark.FAILING, is_set=True)
    told_failure(engine)
    assert record.read("shop").failed_on == ["2"]
    record.change("shop", lambda old: replace(old, node="1", failed_on=["1"]))
    engine.broken.add("web")
    start_among_others(Peer(engine, 1))
    assert "web cannot start" in told_failure(engine)


def leave_container(engine, files):
    engine.pull("shop", 1)
    made = engine.create("web", "shop", running=False, created_s=1)
    engine.files[made["Id"]] = files
    return made


@pytest.mark.parametrize(("files", "stays"), [({"/app/orders": 9}, True), ({"/tmp/a": 9, "/run/a.pid": 9}, False)])
def test_a_container_with_data_stays_on_the_spare_and_runs_again(engine, files, stays):
    made = leave_container(engine, files)
    Keeper(HERE, Peer(engine, wanted={image_id(1): "shop"})).do_round(0)
    assert (made["Id"] in engine.containers) == stays
    arrive(1)
    starting.start(HERE, Peer(engine))
    assert made["State"]["Running"] == stays and len(engine.containers) == 1


@pytest.mark.parametrize("last", ["1", "2"])
@pytest.mark.parametrize(("size", "kept"), [(9, ["shop-web-1.kept-c1"]), (0, [])])
def test_a_start_keeps_the_data_of_a_container_that_compose_would_replace(engine, last, size, kept):
    made = leave_container(engine, {"/app/orders": size})
    arrive(1, node=last)
    engine.config["services"]["web"]["user"] = "33"
    starting.start(HERE, Peer(engine))
    assert made["Id"] not in engine.containers and engine.started == [("web", 1)]
    assert (leftovers.list_kept("shop"), image_id(28) in engine.files) == (kept, bool(kept))


def test_an_edit_that_was_not_applied_is_told(engine):
    engine.pull("shop", 1)
    arrive(1, node="2")
    engine.create("web", "shop")
    engine.config["services"]["web"]["command"] = "other"
    Keeper(HERE, Peer(engine)).do_round(0)
    assert outlook.read("shop")["problems"] == ["web differs from its files. To apply the files:  docker compose up -d"]


def test_a_hook_does_not_replace_the_image_of_its_service_and_the_spare_gets_its_own(engine):
    engine.pull("init", 1)
    engine.pull("shop", 2)
    engine.config["services"]["web"]["pre_start"] = [{"image": "init"}, {"image": "shop"}]
    arrive(2, node="2")
    engine.create("web", "shop")
    del engine.create("web", "init")["Config"]["Labels"]["com.docker.compose.config-hash"]
    Keeper(HERE, Peer(engine)).do_round(0)
    assert record.read("shop").wanted == {image_id(1): "init", image_id(2): "shop"}
    move_away(engine)
    engine.images, engine.names = set(), {}
    starting.start(HERE, Peer(engine, 1, 2))
    assert (engine.started, engine.names["init"]) == ([("web", 2)], image_id(1))


def test_an_image_counts_only_when_a_container_can_be_created_from_it(engine):
    engine.pull("shop", 1)
    engine.hollow.add(image_id(1))
    assert images.list_missing({image_id(1): "shop"}) == [image_id(1)]
    engine.hollow.clear()
    assert (images.list_missing({image_id(1): "shop"}), engine.containers) == ([], {})


def test_a_network_is_made_as_it_was_and_replaces_one_that_was_made_by_hand(engine):
    engine.pull("shop", 1)
    engine.config |= {"networks": {"web": {"name": "web", "external": True}}}
    engine.config["services"]["web"]["networks"] = {"web": None}
    engine.networks["web"] = made = {"Name": "web", "Id": "web", "Driver": "bridge", "Labels": {"of": "proxy"}}
    arrive(1, node="2")
    Keeper(HERE, Peer(engine)).do_round(0)
    move_away(engine)
    engine.networks["web"] = made | {"Labels": {}}
    starting.start(HERE, Peer(engine))
    assert engine.networks == {"web": made}


@pytest.mark.parametrize(("broken", "started"), [("admin", {"web"}), ("web", None)])
def test_only_a_service_that_a_port_needs_fails_the_start(engine, broken, started):
    engine.config["services"] |= {
        "admin": {"image": "shop"},
        "web": {"image": "shop", "ports": [{"published": "80", "target": 80}]},
    }
    arrive(1, admin=["shop", image_id(1)])
    engine.broken.add(broken)
    with nullcontext() if started else pytest.raises(StepError, match="web cannot start"):
        starting.start(HERE, Peer(engine, 1))
    assert {name for name, _ in engine.started} == (started or {"admin"})


def test_one_keeper_answers_only_for_the_projects_of_its_service(engine):
    for name, first in (("wiki", "shop"), ("other", "")):
        replace(HERE, name=name, keeper=first).save()
    sent = []
    for name in ("wiki", "other", "../shop"):
        asking = SimpleNamespace(identify=lambda _: "n1", receive=lambda each=name: {"project": each})
        asking.send = lambda **message: sent.append(next(iter(message)))
        Exchange(HERE).serve(asking)
    assert sent == ["wanted", "refused", "refused"]


def test_a_record_of_0_6_opens(engine):
    old = {"invocation": {"name": "shop", "folder": "/srv/shop", "files": [], "env_files": []}, "node": "1"}
    old |= {"images": {"web": ["shop", image_id(1)]}, "seen": {}, "owners": {}, "chosen": ["web"], "accepted": []}
    (facts.HOME / "shop/record.json").write_text(json.dumps(old))
    engine.config["volumes"]["outer"] = {"name": "outer", "external": True}
    engine.config["services"]["web"]["volumes"] = [{"type": "volume", "source": "outer", "target": "/outer"}]
    starting.start(HERE, Peer(engine, 1))
    assert engine.started == [("web", 1)]


def test_files_that_compose_cannot_read_are_told_and_an_idle_project_starts_no_compose(engine, monkeypatch, tmp_path):
    (file := tmp_path / "compose.yml").write_text("good")
    first = Record(Invocation("shop", "/srv/shop", [str(file)]), "2", {"web": ["shop", image_id(1)]})
    record.change("shop", lambda _: first, first)
    engine.pull("shop", 1)
    active = Keeper(HERE, Peer(engine))
    active.do_round(0)

    def refuse(*_, **__):
        raise StepError("yaml: line 3")

    monkeypatch.setattr(docker, "run_compose", refuse)
    active.do_round(1)
    assert told_to_the_spare(engine) == []
    file.write_text("no longer good")
    active.do_round(2)
    assert told_to_the_spare(engine) == ["Compose cannot read the files of shop: yaml: line 3"]


@pytest.mark.parametrize(
    ("service", "is_still_written", "is_missed"),
    [
        ({"restart": "always"}, True, True),
        ({"restart": "always"}, False, False),
        ({"profiles": ["tools"], "restart": "always"}, True, False),
    ],
)
def test_a_service_that_a_person_has_removed_is_neither_missed_nor_started_again(
    engine, service, is_still_written, is_missed
):
    engine.pull("shop", 1)
    engine.config["services"]["admin"] = {"image": "shop", **service}
    arrive(1, node="2")
    keeper, watch = Keeper(HERE, Peer(engine)), ProjectWatch()

    def monitor(now_s):
        keeper.do_round(now_s)
        found = [Container.of("docker", each) for each in engine.containers.values()]
        return watch.judge(found, duties.read(facts.name_unit("shop")), now_s).troubles

    engine.create("web", "shop")
    admin = engine.create("admin", "shop")
    assert not monitor(0)
    del engine.containers[admin["Id"]]
    if not is_still_written:
        del engine.config["services"]["admin"]
    assert (monitor(1), bool(monitor(1 + REPLACE_S))) == ({}, is_missed)
    starting.start(HERE, Peer(engine))
    assert (("admin", 1) in engine.started) == is_missed


def test_a_container_that_never_becomes_healthy_is_a_finding(engine, monkeypatch):
    monkeypatch.setattr(checks, "show", lambda _: {"ActiveState": "active"})
    HERE.save()
    engine.pull("shop", 1)
    arrive(1, node="2")
    made, causes = engine.create("web", "shop", health="starting"), []
    for health in ("starting", "unhealthy", "healthy"):
        made["State"]["Health"]["Status"] = health
        Keeper(HERE, Peer(engine)).do_round(0)
        causes.append([each.item for each in checks.add_report(Result(), facts.name_unit("shop")).obstacles])
    assert causes == [[], ["shop-web-1"], []]
