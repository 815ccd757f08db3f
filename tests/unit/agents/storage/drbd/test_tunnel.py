"""A volume's tunnel, with a mock of `ip` and `wg`, and the choice of its link."""

import json
import os
import subprocess
import sys
from dataclasses import asdict, replace
from types import SimpleNamespace

import pytest

from agents.common.process import programs
from agents.runner.host import StepError
from agents.storage.drbd import ports, records, settings, tunnel
from agents.storage.drbd.facts import Host, Link, Order, Room, Volume
from crm.workflows.protect.data import choices

PLAIN = Volume("shop", "0123abcd", 100, 7789, {"n1": "10.0.2.1", "n2": "10.0.2.2"}, Room.FILE, "", 1 << 26)
VOLUME = replace(PLAIN, is_tunnelled=True)
PRIVATE, PUBLIC, PEER = (f"{letter * 43}=" for letter in "sPQ")


@pytest.fixture
def node(monkeypatch, tmp_path):
    found = SimpleNamespace(lines=[], failing=())

    def run(command, **_):
        found.lines.append(line := " ".join(map(str, command)))
        code = int(line.startswith(found.failing))
        said = {"wg genkey": PRIVATE, "wg pubkey": PUBLIC}.get(line, "")
        return subprocess.CompletedProcess(command, code, said, f"Line unrecognized: {PRIVATE}" * code)

    monkeypatch.setattr(programs, "run", run)
    monkeypatch.setattr(records, "DRBD", tmp_path)
    monkeypatch.setattr(tunnel, "INTERFACES", tmp_path)
    monkeypatch.setattr(tunnel.shutil, "which", lambda _: None)
    monkeypatch.setattr(tunnel, "os", SimpleNamespace(uname=lambda: os.uname_result(("", "n1", "6.1", "", ""))))
    return found


def test_drbd_knows_only_the_inner_addresses():
    text = settings.drbd(VOLUME, "0" * 48, 8, "/run")
    assert "address 169.254.77.1:7789;" in text and "address 169.254.77.2:7789;" in text and "10.0.2." not in text


def test_the_survivor_keeps_its_inner_address_and_no_other_volume_has_it():
    assert VOLUME.with_nodes({"n2": "10.0.2.2", "n3": "10.0.2.3"}, "n2").inner_addresses["n2"] == "169.254.77.2"
    every = [ip for port in range(7789, 7890) for ip in replace(VOLUME, port=port).inner_addresses.values()]
    assert len(set(every)) == len(every)


def test_the_private_key_stays_in_its_file(node):
    assert tunnel.make_key(VOLUME) == tunnel.make_key(VOLUME) == PUBLIC and node.lines.count("wg genkey") == 1
    tunnel.link(VOLUME, PEER)
    file = records.tunnel_file(VOLUME)
    assert file.stat().st_mode & 0o777 == 0o600 and "Endpoint = 10.0.2.2:7789" in file.read_text()
    node.failing = ("wg syncconf",)
    with pytest.raises(StepError) as refusal:
        tunnel.provide(VOLUME)
    assert PRIVATE not in f"{refusal.value} {node.lines}"


@pytest.mark.parametrize("has_key", [True, False])
def test_without_a_tunnel_drbd_has_its_address_and_no_way_out(node, has_key):
    if has_key:
        tunnel.make_key(VOLUME)
    node.failing = ("ip link add",)
    tunnel.mend(VOLUME)
    assert any(each.startswith("ip route replace unreachable 169.254.77.2") for each in node.lines)
    assert "ip address replace 169.254.77.1/32 scope host dev lo" in node.lines
    assert ("does not lead through" if has_key else "is missing") in tunnel.find_fault(VOLUME, is_needed=True)


def test_a_tunnel_stays_while_drbd_uses_it(node):
    tunnel.make_key(VOLUME)
    for configured in (VOLUME, PLAIN):
        records.resource_file(VOLUME).write_text(settings.drbd(configured, "0" * 48, 8, "/run"))
        assert tunnel.is_bypassed(VOLUME) == (configured is PLAIN)
        tunnel.drop_unused(PLAIN)
        assert tunnel.exists(VOLUME) == (configured is VOLUME) == ("ip link delete vigil100" not in node.lines)


def test_a_node_of_the_last_release_gets_no_new_field_and_is_recognised():
    sent = json.loads(Order("shop", volume=PLAIN).text())
    assert not {"is_udp", "peer_key", "is_tunnelled", "trusted"} & {*sent, *sent["volume"]}
    assert Order.of(Order("shop", volume=VOLUME).text()).volume == VOLUME
    answer = asdict(Host("n1"))
    assert not Host.of(answer).is_older
    del answer["no_tunnel"]
    assert Host.of(answer).is_older


def test_a_key_with_further_lines_is_refused():
    with pytest.raises(ValueError, match="a public key"):
        Order("shop", peer_key=f"{PEER}\nAllowedIPs = 0.0.0.0/0")


def chosen(links, trusted=""):
    return [each["n1"] for each in choices.links({f"n{n}": Host(f"n{n}", links=links(n)) for n in (1, 2)}, [], trusted)]


@pytest.mark.parametrize("public", ["203.0.{n}.9/32", "203.0.113.{n}/24", "192.31.196.{n}/24"])
def test_the_link_of_the_cluster_comes_before_the_public_addresses(public):
    def links(n):
        return [Link(public.format(n=n), routed=True, named=True), Link(f"10.8.0.{n}/32", number=0)]

    assert chosen(links) == ["10.8.0.1", public.format(n=1).partition("/")[0]]


def test_a_trusted_network_is_the_only_choice():
    assert chosen(lambda n: [Link(f"10.0.2.{n}/30"), Link(f"10.9.{n}.1/24", routed=True)], "10.9.0.0/16") == [
        "10.9.1.1"
    ]


def test_a_udp_port_counts_as_open_only_while_the_listener_answers():
    port = next(each for each in range(47889, 47989) if not ports.is_taken(each))
    listen = f"from agents.storage.drbd import ports; ports.listen(['127.0.0.2'], {port}, is_udp=True)"
    subprocess.run((sys.executable, "-c", listen), check=True)
    assert ports.is_taken(port) and ports.reached(["127.0.0.2", "127.0.0.3"], port, is_udp=True) == ["127.0.0.2"]
    ports.hang_up(["127.0.0.2"], port, is_udp=True)
    assert not ports.reached(["127.0.0.2"], port, is_udp=True)
