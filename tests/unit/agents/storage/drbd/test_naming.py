"""A volume follows the rename of a node: its settings, its record and the host name."""

import os
import socket
from types import SimpleNamespace

import pytest

from agents.runner.host import StepError
from agents.storage.drbd import disks, naming, records, settings
from agents.storage.drbd.facts import Order, Volume

VOLUME = Volume("shop", "0123abcd", 100, 7789, {"n1": "10.0.0.1", "n10": "10.0.0.2"}, "file", "", 1 << 30)
SECRET = "ab" * 24


@pytest.fixture
def host(tmp_path, monkeypatch):
    made = SimpleNamespace(nodename="n1")
    for name in ("HOME", "RUN", "DRBD"):
        monkeypatch.setattr(records, name, tmp_path / name)
    monkeypatch.setattr(naming, "HOSTNAME", tmp_path / "hostname")
    monkeypatch.setattr(naming, "HOSTS", tmp_path / "hosts")
    naming.HOSTS.write_text("127.0.1.1 n1.example n1 # zeta\n10.0.0.2 n10\n")
    monkeypatch.setattr(os, "uname", lambda: made)
    monkeypatch.setattr(socket, "sethostname", lambda name: setattr(made, "nodename", name))
    monkeypatch.setattr(disks, "is_version_9", lambda: False)
    records.save(records.Record(VOLUME))
    records.DRBD.mkdir()
    records.resource_file(VOLUME).write_text(settings.drbd(VOLUME, SECRET, 9, "/run"))
    return made


def assert_ids(**ids):
    volume = records.need("shop").volume
    assert (volume.node_ids, sorted(volume.inner_addresses.values())) == (ids, sorted(VOLUME.inner_addresses.values()))
    assert records.resource_file(volume).read_text() == settings.drbd(volume, SECRET, 9, "/run")


@pytest.mark.parametrize("before", ["n1", "zeta"])
def test_a_renamed_node_keeps_its_id_and_gets_the_host_name_after_each_boot(host, before):
    for booted in (before, "n1"):
        host.nodename = booted
        naming.follow(records.need("shop"), "zeta", ["zeta", "n10"])
        assert host.nodename == "zeta"
        assert_ids(zeta=0, n10=1)
    assert naming.HOSTNAME.read_text() == "zeta\n"
    assert naming.HOSTS.read_text() == "127.0.1.1 n1.example n1 zeta # zeta\n10.0.0.2 n10\n"


def test_the_peer_learns_the_name_also_from_a_repeated_command(host):
    for _ in range(2):
        naming.rename_peer(Order("shop", names=("n10", "alpha")))
        assert_ids(n1=0, alpha=1)
    assert host.nodename == "n1"


def test_a_host_name_that_a_person_has_changed_stays(host):
    host.nodename = "other"
    naming.follow(records.need("shop"), "n1", ["n1", "n10"])
    assert host.nodename == "other"


@pytest.mark.parametrize("members", [["n1", "n10", "n3"], ["n1", "n3"]])
def test_a_clone_of_a_member_does_not_take_a_name_of_the_volume(host, members):
    with pytest.raises(StepError, match="for n1 and n10, and this node is n3"):
        naming.follow(records.need("shop"), "n3", members)
    assert host.nodename == "n1"
    assert_ids(n1=0, n10=1)
