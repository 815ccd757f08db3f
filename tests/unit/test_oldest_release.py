"""An installation refuses a node or a keeper before `OLDEST`, and changes nothing then.

The real script runs in a made-up root folder, whose `systemctl` only takes notes.
"""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from agents.common.version import OLDEST, VERSION
from crm.shell.installation import machine, placing

SCRIPT = Path(__file__).resolve().parents[2] / "install/scripts/before-upgrade"
SYSTEMCTL = """#!/bin/sh
case $* in
*is-active*) [ -e "$DPKG_ROOT/running" ] && { [ "$1" = --quiet ] || echo active; } ;;
*) echo "$*" >> "$DPKG_ROOT/orders" ;;
esac
"""
PYTHON = f'#!/bin/sh\nshift\ncd "$DPKG_ROOT/modules" && exec {sys.executable} "$@"\n'
CLIENT = "class Client:\n    def call(self, method):\n        return {}\n"
KEEPER = "python3\0-c\0import sys; sys.path.insert(0, sys.argv[1]); from agents.{}.keeper import main; main()\0db\0"
ALL_STOPPED = "run/vigil-cluster-is-stopped"


class Node:
    """A stopped node of a pair that has `OLDEST`."""

    def __init__(self, root):
        self.root = root
        (root / "run/systemd/system").mkdir(parents=True)
        self.write("bin/systemctl", SYSTEMCTL)
        self.write("usr/lib/vigil/bin/python3", PYTHON)
        self.write("etc/vigil/vigil.toml")
        self.set_members("n1", "n2")
        self.set_releases(n1=OLDEST, n2=OLDEST)

    def write(self, name, text=""):
        (file := self.root / name).parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        file.chmod(0o755)

    def set_members(self, *names):
        nodes = "".join(f'<node id="{number}" uname="{name}"/>' for number, name in enumerate(names))
        self.write("var/lib/vigil/cib/cib.xml", f'<nodes>{nodes}<node id="r" type="remote" uname="r"/></nodes>')

    def set_releases(self, **releases):
        self.write("var/lib/vigil/releases.json", json.dumps(releases))

    def start(self, **older_keepers):
        self.write("running")
        self.write("modules/crm/__init__.py")
        self.write("modules/crm/api/client.py", CLIENT.format({"older_keepers": older_keepers}))

    def upgrade(self, *words):
        """Return the refusal, or "" if the upgrade goes on."""
        environment = {"DPKG_ROOT": str(self.root), "PATH": f"{self.root}/bin:{os.defpath}"}
        ended = subprocess.run(["sh", SCRIPT, *words], env=environment, capture_output=True, text=True, check=False)
        self.said = ended.stdout
        assert bool(ended.returncode) == bool(ended.stderr), ended
        if ended.returncode:
            assert not (self.root / "orders").exists()
            assert "crm cluster renew-keepers" in ended.stderr and f"touch /{ALL_STOPPED}" in ended.stderr
        return ended.stderr


@pytest.fixture
def node(tmp_path):
    return Node(tmp_path)


def test_the_script_has_the_same_oldest_release_and_nothing_that_rpm_would_expand():
    assert f"\noldest={OLDEST} " in SCRIPT.read_text() and "%" not in SCRIPT.read_text()


@pytest.mark.parametrize("words", [(), ("check",), ("holds",)])
def test_an_upgrade_from_0_6_names_what_it_will_hold_back(node, words):
    def finding(code, subject, accepted=""):
        return {"code": code, "subject": subject, "item": "/srv/a", "id": f"{code}-1", "accepted": accepted}

    findings = [
        *(finding("state-left-behind", "notes"), finding("store-in-mirror", "wiki", "for good")),
        *(finding("state-left-behind", "thumbs", "for good"), finding("nodes-differ", "shop")),
    ]
    node.start()
    told = {"releases": {"n1": OLDEST, "n2": OLDEST}, "conditions": {"n1": [], "n2": []}}
    node.write("modules/crm/api/client.py", CLIENT.format(told))
    node.write("usr/bin/crm", f"#!/bin/sh\necho '{json.dumps({'findings': findings})}'; exit 1")
    assert not node.upgrade(*words)
    assert [each for each in ("notes", "wiki", "thumbs", "shop") if each in node.said] == ["notes", "wiki"]
    node.set_releases(n1=VERSION, n2=VERSION)
    assert not node.upgrade(*words) and not node.said


@pytest.mark.parametrize("release", [OLDEST, VERSION, "0.10.0"])
def test_a_node_of_a_recent_cluster_stops_for_its_upgrade(node, release):
    node.set_releases(n1=OLDEST, n2=release, removed="0.4.0")
    node.write("proc/7/cmdline", KEEPER.format("databases.postgresql"))
    node.start(db={"n2": OLDEST})
    assert not node.upgrade("check") and not node.upgrade("releases") and not (node.root / "orders").exists()
    assert not node.upgrade()
    assert (node.root / "orders").read_text() == "stop vigild\n" and (node.root / "run/vigil-was-running").exists()


@pytest.mark.parametrize("words", [(), ("check",), ("releases",), ("upgrade", "0.5.0"), ("2",)])
@pytest.mark.parametrize("is_running", [False, True])
@pytest.mark.parametrize("older", ["n1", "n2"])
def test_an_older_node_is_named(node, older, is_running, words):
    node.set_releases(**{"n1": OLDEST, "n2": OLDEST, older: "0.5.0"})
    if is_running:
        node.start()
    assert f"{older} had Vigil 0.5.0" in node.upgrade(*words)


@pytest.mark.parametrize("stored", [None, "", "\0\0", '{"n1": "0.6.0", "n2": ""}', '{"n1": "0.6.0", "an2": "0.6.0"}'])
def test_an_unknown_release_is_refused(node, stored):
    (file := node.root / "var/lib/vigil/releases.json").unlink()
    if stored is not None:
        file.write_text(stored)
    assert "The version of n2 is not known" in node.upgrade()


def test_the_state_may_be_in_another_folder(node):
    node.set_releases(n1=OLDEST, n2="0.4.0")
    (node.root / "var/lib/vigil").rename(node.root / "state")
    node.write("etc/vigil/vigil.toml", '[paths]\n# state_dir = "/other"\nstate_dir = "/state"  # the CIB\n')
    assert "n2 had Vigil 0.4.0" in node.upgrade()


@pytest.mark.parametrize("kind", ["postgresql", "mariadb", "folders"])
def test_an_older_keeper_of_a_stopped_node_is_refused(node, kind):
    node.write("proc/7/cmdline", KEEPER.format(kind))
    node.write(ALL_STOPPED)
    assert f"A keeper of {kind} on this node" in node.upgrade()


def test_a_running_node_is_asked_for_the_keepers_of_the_others(node):
    node.start(db={"n2": "0.5.0"})
    assert "The keeper of db on n2 runs Vigil 0.5.0" in node.upgrade()
    node.write("modules/crm/api/client.py", "raise OSError")
    assert "vigild does not answer" in node.upgrade()


def test_a_stopped_cluster_upgrades_from_any_release(node):
    (node.root / "var/lib/vigil/releases.json").unlink()
    node.write(ALL_STOPPED)
    assert not node.upgrade()


@pytest.mark.parametrize("sign", ["running", "run/vigil-was-running"])
def test_a_cluster_is_not_stopped_if_this_node_runs_or_dpkg_has_just_stopped_it(node, sign):
    node.set_releases(n1="0.5.0", n2="0.5.0")
    node.write(ALL_STOPPED)
    node.write(sign)
    assert "n2 had Vigil 0.5.0" in node.upgrade()


def test_a_single_node_and_a_new_machine_meet_no_older_node(node):
    node.set_releases(n1="0.4.0", n2="0.4.0")
    node.set_members("n1")
    assert not node.upgrade()
    for name in ("var/lib/vigil/cib/cib.xml", "etc/vigil/vigil.toml"):
        (node.root / name).unlink()
        assert not node.upgrade()


def test_after_pip_the_installation_refuses_before_it_places_a_file(node, monkeypatch):
    node.set_releases(n1=OLDEST, n2="0.5.0")
    monkeypatch.setenv("DPKG_ROOT", str(node.root))
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(machine, "SYSTEM_PATH", f"{node.root}/bin:{os.defpath}")
    monkeypatch.setattr(machine, "STAMP", node.root / "stamp")
    monkeypatch.setattr(machine, "is_packaged", lambda: False)
    monkeypatch.setattr(machine, "check", lambda _: None)
    monkeypatch.setattr(placing, "place", lambda *_: pytest.fail("the installation goes on"))
    with pytest.raises(placing.InstallationError, match=r"(?s)^a running cluster .*n2 had Vigil 0\.5\.0.*with pip"):
        machine.install(machine.this_installation())
