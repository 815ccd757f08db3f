"""ocf:vigil:Addresses and ocf:vigil:VirtualMAC with the real kernel and iproute2."""

import os
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
from namespace import Namespace

import agents
from agents.checks import routes

pytestmark = pytest.mark.needs("root", "namespaces")

MANY = " ".join(f"192.0.2.{number}/24" for number in range(10, 210))
LOOK = "ip -o address show scope global; ip route show table all proto 18; ip rule; ip -6 rule"
HEAR = """
import socket, subprocess, sys
raw = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(0x806))
raw.setsockopt(socket.SOL_SOCKET, 33, 1 << 22)  # SO_RCVBUFFORCE
raw.bind(("d1", 0x806))
raw.settimeout(60)
subprocess.run(sys.argv[1:], check=True)
heard = set()
while len(heard) < 200:
    heard.add(raw.recv(99)[28:32])
print(socket.inet_ntoa(min(heard)), socket.inet_ntoa(max(heard)))
"""
SENDERS = """
import socket, sys
from messaging.links.arp import ArpAsker
raw = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
raw.bind(("d1", 0x806))
raw.settimeout(60)
for interface in sys.argv[1:]:
    ArpAsker(interface).ask("192.0.2.254")
    print(socket.inet_ntoa(raw.recv(99)[28:32]))
"""
WATCH = """
import asyncio, pathlib, subprocess, sys
from agents.runner.input_watch import InputWatch
from agents.types import AgentId
async def main():
    news, folder = asyncio.Queue(), pathlib.Path.cwd()
    inputs, notify = InputWatch(folder, news.put_nowait), AgentId("ocf", "vigil", "Notify")
    inputs.watch("address", notify, {"address": "fe80::9%d0"})
    inputs.watch("check", notify, {"address": "192.0.2.9", "checks": "web:0:fault"})
    inputs.watch("file", AgentId("ocf", "vigil", "TrackFile"), {"files": f"1 /missing/a; -2 {folder}/a b"})
    for line in sys.argv[1:]:
        subprocess.run(line, shell=True, check=True)
        print(await asyncio.wait_for(news.get(), 60))
asyncio.run(main())
"""


@pytest.fixture
def network(tmp_path):
    with Namespace(tmp_path) as made:
        yield made


@pytest.fixture
def act(network, tmp_path):
    def run(action, agent="Addresses", code=0, before=(), **parameters):
        given = {f"OCF_RESKEY_{name}": value for name, value in {"nic": "d0", **parameters}.items()}
        given |= {"PATH": os.environ["PATH"], "HA_RSCTMP": str(tmp_path), "VIGIL_PYTHON": sys.executable}
        command = [*network.enter(), *before, Path(agents.__file__).with_name("ocf") / agent, action]
        done = subprocess.run(command, env=given, capture_output=True, text=True, check=False)
        assert done.returncode == code, done
        return done.stdout + done.stderr

    return run


def test_addresses_routes_and_rules_come_and_go_together(network, act):
    network.run("ip address add 192.0.2.1/24 dev d0; ip route add default via 192.0.2.2")
    network.run("ip address add 192.0.2.10/32 dev lo")
    given = {
        "addresses": f"{MANY} 2001:DB8:0::01/128,preferred_lft=0 fe80::1/64 fe80::1/64,dev=d1",
        "routes": "0.0.0.0/0 via 192.0.2.3 src 192.0.2.209 proto 18; add ::/0 dev d1 table 7 proto 18",
        "rules": "from 192.0.2.10 table 7 priority 9; inet6 fwmark 3 table 7 priority 9",
    }
    before = network.run(LOOK)
    act("monitor", code=7, **given)
    assert act("start", **given) == act("start", **given) == ""
    started = network.run(LOOK)
    assert started.count("/24") == 201 and started.count("lookup 7") == 2 and "deprecated" in started
    assert "via 192.0.2.3" in network.run("ip route get 203.0.113.1")
    network.run("ip route flush proto 18; ip -6 rule delete priority 9")
    assert act("monitor", CRM_meta_interval="5000", **given) == "" and network.run(LOOK) == started
    network.run("ip address delete fe80::1/64 dev d1")
    assert "fe80::1/64 is not on" in act("monitor", code=1, **given)
    assert act("stop", **given) == act("stop", **given) == ""
    assert network.run(LOOK) == before and "via 192.0.2.2" in network.run("ip route")


def test_each_address_is_announced_at_the_start_and_at_a_refresh(act):
    given = {"addresses": MANY, "before": (sys.executable, "-c", HEAR), "announce_count": "1", "refresh": "1"}
    assert act("start", **given) == act("monitor", CRM_meta_interval="5000", **given) == "192.0.2.10 192.0.2.209\n"


def test_a_refused_route_is_told_once_and_holds_nothing_up(network, act):
    given = {"addresses": "192.0.2.9/24", "routes": "10.1.0.0/16 nonsense; 10.2.0.0/16 dev d1"}
    assert "WARNING: ip route prepend 10.1.0.0/16 nonsense" in act("start", **given)
    assert "10.2.0.0" in network.run("ip route") and act("monitor", CRM_meta_interval="5000", **given) == ""
    act("stop", **given)
    assert network.run("ip route") == ""


def test_a_refused_route_is_an_obstacle_until_the_kernel_takes_it(network, act, tmp_path):
    given = {"addresses": "192.0.2.9/24", "routes": "10.1.0.0/16 via 10.2.0.1"}
    act("start", **given)
    assert "10.1.0.0/16 via 10.2.0.1" in routes.refused(tmp_path, "")[0].cause
    network.run("ip address add 10.2.0.2/24 dev d1")
    act("monitor", CRM_meta_interval="5000", **given)
    assert routes.refused(tmp_path, "") == []


@pytest.mark.parametrize("setting", ["true", "mount --bind -o ro /proc/sys /proc/sys"])
def test_a_stop_leaves_the_other_addresses_of_the_network(network, act, setting):
    network.run(f"echo 0 > /proc/sys/net/ipv4/conf/d0/promote_secondaries; {setting}")
    act("start", addresses=MANY)
    network.run("ip address add 192.0.2.250/24 dev d0")
    act("stop", addresses=MANY)
    assert network.run("ip -4 -br address show dev d0").split()[2:] == ["192.0.2.250/24"]


@pytest.mark.parametrize(
    "word", ["192.0.2.9", "192.0.2.256/24", "1::2::3/64", "::1/129", "::2/64,up", "::2/64 0::2/64"]
)
def test_a_wrong_word_is_named(act, word):
    assert f"'{word.split()[-1]}', expected" in act("start", code=6, addresses=word)


def test_a_kept_interface_is_down_while_its_addresses_are_elsewhere(network, act):
    given = {"vmacs": "vrrp6.51,d0,00:00:5e:00:02:33", "addresses": "2001:db8::1/64,dev=vrrp6.51"}
    act("start", "VirtualMAC", **given)
    index = network.run("ip -o link show vrrp6.51").split()[0]
    act("start", **given)
    assert "2001:db8::1" in network.run("ip address show dev vrrp6.51 up")
    act("stop", **given)
    assert network.run("ip -o link show vrrp6.51").split()[0] == index and "vrrp" not in network.run("ip link show up")
    act("stop", "VirtualMAC", **given)
    assert "vrrp" not in network.run("ip link")


def test_a_neighbour_does_not_reach_the_node_through_an_adopted_interface(network, tmp_path):
    mac = "00:00:5e:00:02:33"
    adopt = (
        "from crm.workflows.migration.keepalived.process import adopt_interfaces; from ipaddress import ip_address; "
    )
    adopt += f"adopt_interfaces({{('d0', '{mac}'): [ip_address('2001:db8::9')]}})"
    with Namespace(tmp_path) as other:
        network.run(
            f"ip link add far netns {other.enter()[2]} link d1 type macvlan; ip address add 192.0.2.1/24 dev d0"
        )
        network.run(f"ip link add v up link d0 address {mac} type macvlan; ip address add 2001:db8::9/64 dev v nodad")
        other.run("ip link set far up; ip address add 192.0.2.2/24 dev far")
        other.run(f"ip neighbour add 192.0.2.1 lladdr {mac} dev far nud reachable")
        network.run(shlex.join([sys.executable, "-c", adopt]))
        assert network.run("cat /proc/sys/net/ipv4/conf/v/arp_ignore") == "1\n"
        real = network.run("ip -br link show d0").split()[2]
        assert any(real in other.run("ip neighbour show 192.0.2.1") for _ in range(100))


@pytest.mark.parametrize(("own", "sender"), [("2001:db8::9/64", "0.0.0.0"), ("192.0.2.9/24", "192.0.2.9")])
def test_a_witness_is_not_asked_in_the_name_of_another_interface(network, own, sender):
    network.run("ip address add 192.0.2.1/24 dev d0; ip link add v up link d0 type macvlan")
    network.run(f"ip address add {own} dev v")
    assert network.run(shlex.join([sys.executable, "-c", SENDERS, "d0", "v"])).split() == ["192.0.2.1", sender]


def test_a_deprecated_address_is_not_the_source(network, act):
    network.run("ip address add 2001:db8::1/64 dev d0 nodad")
    act("start", "IPaddr", ip="2001:db8::100", cidr_netmask="128", preferred_lft="0")
    assert "src 2001:db8::1 " in network.run("ip route get 2001:db8::101")


def test_the_inputs_of_agents_are_watched(network, tmp_path):
    changes = ["echo 0 > Check-web", "echo 1 > new; mv new 'a b'", "ip address add fe80::9/64 dev d0 nodad"]
    told = network.run(f"cd {tmp_path}; {shlex.join([sys.executable, '-c', WATCH, *changes])}")
    assert told.split() == ["check", "file", "address"]


@pytest.mark.parametrize("virtual", [False, True])
def test_another_holder_is_found_and_this_machine_is_none(network, act, tmp_path, virtual):
    ips, mac = ["192.0.2.9", "2001:db8::9", "fe80::9"], "00:00:5e:00:01:33"
    look = (
        "import sys; from agents.checks.duplicate_address import others; print([others([ip]) for ip in sys.argv[1:]])"
    )
    ask = shlex.join([sys.executable, "-c", look, *ips])
    network.run("ip address add fe80::1/64 dev d0 nodad")
    act(
        "start",
        addresses=" ".join(f"{ip}/24" for ip in ips),
        **({"nic": "v", "vmacs": f"v,d0,{mac}"} if virtual else {}),
    )
    assert network.run(ask) == "[[], [], []]\n"
    with Namespace(tmp_path) as other:
        network.run(f"ip link set d1 down; ip link set d1 name far; ip link set far netns {other.enter()[2]}")
        other.run(
            f"ip link set far address {mac} up; for ip in {' '.join(ips)}; do ip address add $ip/24 dev far nodad; done"
        )
        # The kernel needs a moment until it uses a link that has returned.
        assert any(network.run(ask).count(f"another machine ({mac})") == len(ips) for _ in range(10))
