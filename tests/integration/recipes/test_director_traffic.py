"""Directors between a router and three servers, without a cluster. The test holds the sockets of both ends."""

import os
import select
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from routed_network import NETWORKS, RoutedNetwork
from test_director import LIMIT_S, until

from agents.network.director.model import join
from agents.network.director.report import Report

pytestmark = pytest.mark.needs("root", "namespaces", "nft")

ROOT = Path(__file__).resolve().parents[3]
SERVERS = (21, 22, 23)
BOTH_VERSIONS = pytest.mark.parametrize("farm", [4, pytest.param(6, marks=pytest.mark.extended)], indirect=True)


class Farm:
    def __init__(self, net, folder, version):
        self.net, self.folder = net, folder
        self.ip, self.family = (
            ("203.0.113.10", socket.AF_INET) if version == 4 else ("2001:db8:ff::10", socket.AF_INET6)
        )
        self.prefix = NETWORKS["net1"][version == 6]
        self.given = {"virtual": join(self.ip, 80), "method": "dr", "backend": "nft", "nic": "eth2", "check": "ping"}
        self.listeners, self.receivers = {}, {}
        net.build()
        for number in (11, 12, *SERVERS):
            net.connect(f"m{number}", "net1", number)
            net.on(f"m{number}", f"ip address add {self.ip} dev lo; sysctl -q net.ipv4.conf.all.arp_announce=2")
        for number in SERVERS:
            for kind, found in ((socket.SOCK_STREAM, self.listeners), (socket.SOCK_DGRAM, self.receivers)):
                own = self.socket(f"m{number}", kind)
                own.bind(("", 80))
                found[own] = number
        for each in self.listeners:
            each.listen()
        self.route_to(11)

    def socket(self, machine, kind=socket.SOCK_STREAM):
        with self.net.inside(machine):
            made = self.net.enter_context(socket.socket(self.family, kind))
        made.settimeout(LIMIT_S)
        return made

    def route_to(self, number):
        self.net.on("router", f"ip route replace {self.ip} via {self.prefix}{number}")

    def agent(self, action, *servers, on="m11", name="lb", code=ROOT, check=True, **more):
        if servers:
            self.given["real_servers"] = " ".join(f"{self.prefix}{each}" for each in servers)
        if action == "start":
            self.net.callback(self.agent, "stop", on=on, name=name, **more)
        (self.folder / on).mkdir(exist_ok=True)
        own = {"HA_RSCTMP": str(self.folder / on), "OCF_RESOURCE_INSTANCE": name, "VIGIL_PYTHON": sys.executable}
        own |= {f"OCF_RESKEY_{key}": value for key, value in (self.given | more).items()}
        with self.net.inside(on):
            ran = subprocess.run(
                [code / "agents/ocf/Director", action], env=os.environ | own, capture_output=True, text=True
            )
        assert ran.returncode == 0 or not check, ran.stderr
        return ran

    def report(self):
        return Report.read(self.folder / "m11/Director-lb.state")

    def connect(self, count=60):
        """Return the server's number and both ends of each new connection."""
        while waiting := select.select(self.listeners, (), (), 0)[0]:
            waiting[0].accept()[0].close()  # A Director connects to learn the MAC address.
        found = []
        for _ in range(count):
            client = self.socket("client")
            client.connect((self.ip, 80))
            (listener,) = select.select(self.listeners, (), (), LIMIT_S)[0]
            server = self.net.enter_context(listener.accept()[0])
            server.settimeout(LIMIT_S)
            found.append((self.listeners[listener], client, server))
        return found


def send(connections):
    for _, client, _ in connections:
        client.send(b"?")


def receivers(connections):
    """Return the servers that have got what was sent. Raise OSError if a connection is broken."""
    return {number for number, _, server in connections if server.recv(1) == b"?"}


def working(connections):
    send(connections)
    return receivers(connections)


@pytest.fixture
def farm(request, tmp_path):
    with RoutedNetwork(None, tmp_path) as net:
        yield Farm(net, tmp_path, getattr(request, "param", 4))


@pytest.mark.parametrize(("farm", "method"), [(4, "dr"), (6, "dr"), (4, "nat")], indirect=["farm"])
def test_a_reload_breaks_only_the_connections_of_a_removed_server(farm, method):
    farm.given["method"] = method
    farm.agent("start", 21, 22)
    old = farm.connect()
    farm.agent("reload-agent", 21, 22, 23)
    assert (working(old), working(farm.connect())) == ({21, 22}, {21, 22, 23})
    farm.agent("reload-agent", "21=0", 22, 23)
    assert (working(old), working(farm.connect())) == ({21, 22}, {22, 23})
    farm.agent("reload-agent", 22, 23)
    assert working([each for each in old if each[0] == 22]) == {22}
    orphan = next(client for number, client, _ in old if number == 21)
    orphan.send(b"?")
    with pytest.raises(ConnectionResetError):
        orphan.recv(1)
    assert farm.agent("monitor").stderr == ""


@pytest.mark.parametrize("farm", [4, 6], indirect=True)
def test_icmp_errors_and_fragments_reach_the_server_beside_another_service(farm):
    farm.agent("start", 21, 22)
    farm.agent("start", 21, 22, 23, name="udp", protocol="udp")
    farm.net.on("router", "ip link set far mtu 1400")
    for _, client, server in farm.connect(10):
        server.sendall(bytes(9000))
        with client.makefile("rb") as answer:
            assert len(answer.read(9000)) == 9000
    for _ in range(20):
        client, chosen = farm.socket("client", socket.SOCK_DGRAM), set()
        for size in (10, 5000):
            client.sendto(bytes(size), (farm.ip, 80))
            (server,) = select.select(farm.receivers, (), (), LIMIT_S)[0]
            assert len(server.recv(9000)) == size
            chosen.add(server)
        assert len(chosen) == 1
    for number in SERVERS:
        waiting = farm.net.on(f"m{number}", "grep -h FRAG /proc/net/sockstat /proc/net/sockstat6")
        assert waiting.count("inuse 0") == 2, "no server has got another's fragments"


@pytest.mark.extended
@pytest.mark.parametrize("farm", [4, 6], indirect=True)
def test_nat_with_persistence_keeps_a_client_until_its_server_is_removed(farm):
    farm.given |= {"method": "nat", "persistence": "600"}
    farm.agent("start", 22)
    assert working(farm.connect(6)) == {22}
    farm.agent("reload-agent", *SERVERS)
    assert working(farm.connect(6)) == {22}
    farm.agent("reload-agent", 21, 23)
    assert working(farm.connect(6)) in ({21}, {23})
    assert farm.agent("monitor").stderr == ""


@pytest.mark.extended
@pytest.mark.parametrize("farm", [4, 6], indirect=True)
def test_two_directors_are_their_own_real_servers(farm):
    for node in ("m21", "m22"):
        farm.agent("start", 21, 22, on=node)
    farm.route_to(21)
    old = farm.connect(30)
    assert working(old) == {21, 22}
    farm.route_to(22)
    assert working(old) == working(farm.connect(30)) == {21, 22}
    # Each Director now chooses the other one, and no frame may go back and forth.
    farm.agent("reload-agent", "21=0", 22, on="m21")
    farm.agent("reload-agent", 21, "22=0", on="m22")
    assert (working(old), working(farm.connect(10))) == ({21, 22}, {21})


@pytest.mark.extended
def test_a_stop_removes_what_a_killed_balancer_has_left(farm):
    before = farm.net.on("m11", "ip rule; nft list ruleset")
    farm.agent("start", 21, 22)
    assert "blackhole" in farm.net.on("m11", "ip rule")
    os.kill(farm.report().pid, signal.SIGKILL)
    farm.agent("stop")
    assert farm.net.on("m11", "ip rule; nft list ruleset") == before


@BOTH_VERSIONS
def test_a_monitor_sees_a_flush_and_the_connections_outlast_it(farm):
    before = farm.net.on("m11", "ip -4 rule; ip -6 rule; nft list ruleset")
    farm.agent("start", 21, 22)
    farm.agent("reload-agent", 21, 23)
    old = farm.connect()
    os.kill(farm.report().pid, signal.SIGSTOP)
    farm.net.on("m11", "nft flush ruleset")
    send(old)
    failed = farm.agent("monitor", check=False, CRM_meta_timeout="400")
    assert failed.returncode == 1 and "deleted the table" in failed.stderr
    os.kill(farm.report().pid, signal.SIGCONT)
    assert receivers(old) == {21, 23}
    farm.agent("stop")
    assert farm.net.on("m11", "ip -4 rule; ip -6 rule; nft list ruleset") == before


@pytest.mark.extended
@pytest.mark.parametrize(("method", "table"), [("dr", "netdev vigil_lb"), ("nat", "ip vigil_lb")])
def test_each_kind_of_edit_is_repaired_and_reported(farm, method, table):
    farm.given["method"] = method
    farm.agent("start", 23)
    farm.connect(1)
    farm.net.on("m11", f"(echo flush ruleset; nft list ruleset) > {farm.folder}/saved")
    farm.agent("reload-agent", 21, 22)
    for edit in (
        f"flush chain {table} incoming",
        f"insert rule {table} incoming tcp dport 80 drop",
        f"'add table {table} {{ flags dormant; }}'",
        f"-f {farm.folder}/saved",
    ):
        farm.net.on("m11", f"nft {edit}")
        assert "it is written again" in farm.agent("monitor").stderr, edit
        assert working(farm.connect(30)) == {21, 22}, edit
    farm.net.on("m11", "nft add table ip other")
    assert farm.agent("monitor").stderr == ""
    farm.net.on("m11", "sysctl -q net.ipv4.ip_forward=0")
    assert working(farm.connect(30)) == {21, 22}


@pytest.mark.extended
def test_a_director_serves_nobody_while_it_cannot_repair_its_table(farm):
    farm.agent("start", 21, 22)
    farm.net.on("m11", "ip link set eth2 down; ip link set eth2 name other; nft flush ruleset")
    until(lambda: "no interface eth2" in farm.report().problem)
    assert farm.report().serving == []
    farm.net.on("m11", "ip link set other name eth2; ip link set eth2 up")
    until(lambda: len(farm.report().serving) == 2)
    assert working(farm.connect()) == {21, 22}


@pytest.mark.extended
@pytest.mark.needs("commit:ac50b573")
@BOTH_VERSIONS
def test_connections_change_between_releases_and_an_old_balancer_is_adopted(farm, tmp_path):
    subprocess.run(f"git archive ac50b573 agents | tar -xC {tmp_path}", shell=True, cwd=ROOT, check=True)
    farm.agent("start", 21, "22=2", code=tmp_path)
    farm.agent("start", on="m12")
    old = farm.connect()
    farm.route_to(12)
    old += farm.connect()
    assert working(old) == {21, 22}
    farm.route_to(11)
    for action in ("monitor", "reload-agent", "monitor"):
        assert farm.agent(action).stderr == ""
        assert working(old) == {21, 22}
