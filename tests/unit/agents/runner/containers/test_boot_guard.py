"""What the guard of a starting unit does to Docker's files."""

import json

import pytest

from agents.runner.containers import boot_guard
from agents.runner.containers.container_names import COMPOSE, DOCKER, PODMAN, Named
from agents.runner.containers.engine import Container
from agents.runner.systemd.guard import Guards
from agents.services.units import containers
from agents.services.units.facts import Unit

GUARD = "vigil-disarm-shop:a.service"
LABELS = {
    "web": {"project": "shop", "service": "web"},
    "cache": {},
    "other-service": {"project": "shop", "service": "tools"},
    "other-project": {"project": "wiki", "service": "web"},
    "by-hand": {"project": "shop", "service": "web", "oneoff": "True"},
    "plain": {},
}


@pytest.fixture
def disk(tmp_path, monkeypatch):
    monkeypatch.setattr(boot_guard, "UNITS", tmp_path)
    monkeypatch.setattr(boot_guard, "SNAP", tmp_path / "snap")
    for name, text in {"BOOT_ID": "first", "SETTINGS": json.dumps({"data-root": str(tmp_path)})}.items():
        monkeypatch.setattr(boot_guard, name, tmp_path / name)
        (tmp_path / name).write_text(text)
    (tmp_path / "containers/torn").mkdir(parents=True)
    (tmp_path / "containers/torn/config.v2.json").touch()
    for name, labels in LABELS.items():
        (folder := tmp_path / "containers" / name).mkdir()
        config = {"Labels": {f"{COMPOSE}.{key}": value for key, value in labels.items()} or None}
        (folder / "config.v2.json").write_text(json.dumps({"Name": f"/{name}", "Config": config}))
        (folder / "hostconfig.json").write_text('{"Init": true, "RestartPolicy": {"Name": "always"}}')
    boot_guard.guard("shop@a.service", [Named(DOCKER, project="shop", services=("web",)), Named(DOCKER, "cache")], "")
    return tmp_path


def disarmed(disk):
    boot_guard.carry_out(GUARD)
    found = {file.parent.name: json.loads(file.read_text()) for file in disk.rglob("hostconfig.json")}
    assert all(each["Init"] for each in found.values())
    return {name for name, each in found.items() if each["RestartPolicy"]["Name"] == "no"}


def test_only_a_boot_switches_policies_off_and_only_those_of_the_unit(disk):
    assert not disarmed(disk)
    boot_guard.BOOT_ID.write_text("second")
    assert disarmed(disk) == {"web", "cache"}
    assert not list(disk.rglob("vigil-*"))


def test_a_released_guard_does_nothing(disk):
    boot_guard.release("shop@a.service")
    boot_guard.BOOT_ID.write_text("second")
    assert not list(disk.rglob("vigil-*")) and not disarmed(disk)


def starters(disk):
    """Return the units that pull the guard in, and wait for it."""
    before = (disk / GUARD).read_text().partition("Before=")[2].partition("\n")[0].split()
    return {each.parent.stem for each in disk.glob(f"*.wants/{GUARD}") if each.parent.stem in before}


def test_the_guard_runs_before_the_snap_and_finds_its_files(disk):
    (disk / "snap/current/config").mkdir(parents=True)
    (disk / "snap/current/config/daemon.json").write_text("{}")
    (root := disk / "snap/common/var-lib-docker").mkdir(parents=True)
    (disk / "containers").move_into(root)
    boot_guard.guard("shop@a.service", [Named(DOCKER, "cache")], "")
    assert "snap.docker.dockerd.service" in starters(disk)
    boot_guard.BOOT_ID.write_text("second")
    assert disarmed(disk) == {"cache"}
    assert not list(disk.rglob("vigil-*"))


PODMAN_MOCK = """#!/bin/sh
case "$*" in
ps*cache*) echo c1 ;;
"container inspect c1") echo '[{"Id":"c1","Name":"cache","State":{},"HostConfig":{"RestartPolicy":{"Name":"always"}}}]' ;;
"update --help") echo --restart ;;
update*) echo "$*" >> "$0.changes" ;;
esac
"""


def test_podman_is_asked_before_it_starts_containers_at_boot(disk, monkeypatch):
    (disk / "podman").write_text(PODMAN_MOCK)
    (disk / "podman").chmod(0o755)
    monkeypatch.setenv("PATH", str(disk))
    boot_guard.release("shop@a.service")
    assert not boot_guard.is_needed(PODMAN)
    (disk / "default.target.wants").mkdir()
    (disk / "default.target.wants/podman-restart.service").touch()
    assert boot_guard.is_needed(PODMAN)
    boot_guard.guard("shop@a.service", [Named(PODMAN, "cache")], "")
    assert starters(disk) == {"podman-restart.service"}
    boot_guard.BOOT_ID.write_text("second")
    assert not disarmed(disk)  # Docker's container of that name is another one.
    assert (disk / "podman.changes").read_text() == "update --restart=no c1\n"
    assert not list(disk.rglob("vigil-*"))


def test_an_old_podman_starts_only_the_containers_that_its_guard_does_not_name(disk, monkeypatch):
    (disk / "podman").write_text(
        PODMAN_MOCK.replace("ps*cache*)", "ps*restart-policy=always*) echo c1 c2 ;;\nps*cache*)")
    )
    (disk / "podman").chmod(0o755)
    monkeypatch.setenv("PATH", str(disk))
    monkeypatch.setattr(boot_guard.os, "execvp", lambda _, words: started.extend(words))
    started, texts = [], boot_guard.format_for_podman([Named(PODMAN, "cache")])
    Guards(disk).arrange({}, texts)
    boot_guard.start_others(*texts)
    assert started == ["podman", "start", "c2"]


def test_a_guard_that_0_5_0_has_written_runs_this_installation_after_the_upgrade(disk):
    file = boot_guard.UNITS / GUARD
    present = file.read_text()
    program = (
        "import sys; sys.path.insert(0, sys.argv[1]); import agents.engines.boot as boot; boot.carry_out(sys.argv[2])"
    )
    start = f'ExecStart="/opt/old/bin/python3" -I -S -c "{program}" "/opt/old/lib/python3.11/site-packages" %n\n'
    file.write_text(present.partition("ExecStart=")[0] + start)
    (foreign := file.with_name("vigil-disarm-by-hand.service")).write_text("[Unit]\n")
    boot_guard.BOOT_ID.write_text("second")
    boot_guard.migrate()
    assert (file.read_text(), foreign.read_text()) == (present, "[Unit]\n")
    assert disarmed(disk) == {"web", "cache"}


@pytest.mark.parametrize(
    ("name", "running", "engine", "reported"),
    [
        ("shop@a.service", True, DOCKER, []),
        ("shop@a.service", False, DOCKER, ["cache"]),
        ("shop@a.service", True, PODMAN, ["cache"]),
        ("shop@b.service", True, DOCKER, ["cache"]),
    ],
    ids=["starting", "spare", "podman", "no guard"],
)
def test_a_check_reports_only_the_policies_that_no_guard_covers(disk, monkeypatch, name, running, engine, reported):
    async def ask(_named):
        return [Container(engine, "1", "cache", policy="always")], []

    monkeypatch.setattr(containers, "_ask", ask)
    monkeypatch.setattr(containers.container_names, "of_unit", lambda *_: (Named(engine, "cache"),))
    found = containers.added_to(Unit(name, running=running), [{"Id": name}])
    assert found.restarting == ["cache"]  # `crm protect` switches these off.
    assert containers.without_guarded(found, [{"Id": name}]).restarting == reported
