"""Vigil's assumptions about the kernel's addresses, checked in a separate network namespace.

Sources: Documentation/networking/ip-sysctl.rst, ipv6(7), rtnetlink(7), RFC 4007 (scopes), RFC 4861 7.2.5 (router flag).
"""

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from namespace import Namespace

pytestmark = pytest.mark.needs("root", "namespaces")

ROOT = Path(__file__).resolve().parents[2]
GARP = f"{sys.executable} -c 'import sys; sys.path.insert(0, \"{ROOT}\"); from agents.common.net import garp; print(garp.{{}})'"


@pytest.fixture
def network(tmp_path: Path) -> Iterator[Namespace]:
    with Namespace(tmp_path) as made:
        yield made


def addresses(network: Namespace, nic: str = "d0") -> list[str]:
    return [line.split()[3] for line in network.run(f"ip -o addr show dev {nic} scope global").splitlines()]


@pytest.mark.parametrize("changeable", [True, False], ids=["setting can be changed", "read-only settings"])
def test_removing_an_address_leaves_the_others_of_its_network(network: Namespace, changeable: bool) -> None:
    """The kernel removes secondary addresses together with the first one, unless `promote_secondaries` is 1."""
    settings = "/proc/sys/net/ipv4/conf"
    network.run(f"echo 0 > {settings}/all/promote_secondaries; echo 0 > {settings}/d0/promote_secondaries")
    network.run("ip addr add 10.8.0.1/24 dev d0; ip addr add 10.8.0.2/24 dev d0; ip addr del 10.8.0.1/24 dev d0")
    assert addresses(network) == [], "the kernel's default has changed: the workaround can be removed"
    if not changeable:
        network.run("mount -o bind /proc/sys /proc/sys && mount -o remount,ro,bind /proc/sys")
    for number in (10, 11, 12):
        assert network.operate("start", ip=f"10.9.8.{number}", cidr_netmask="24", nic="d0")["rc"] == 0
    assert network.operate("stop", ip="10.9.8.10")["rc"] == 0
    assert sorted(addresses(network)) == ["10.9.8.11/24", "10.9.8.12/24"]
    assert "brd 10.9.8.255" in network.run("ip -o addr show dev d0 to 10.9.8.12")
    assert network.operate("monitor", ip="10.9.8.11")["rc"] == 0


def test_an_address_survives_the_removal_of_others_by_hand(network: Namespace) -> None:
    network.run("echo 0 > /proc/sys/net/ipv4/conf/all/promote_secondaries")
    network.run("echo 0 > /proc/sys/net/ipv4/conf/d0/promote_secondaries; ip addr add 10.8.0.1/24 dev d0")
    assert network.operate("start", ip="10.8.0.9")["rc"] == 0
    network.run("ip addr del 10.8.0.1/24 dev d0")
    assert addresses(network) == ["10.8.0.9/24"]


def test_other_addresses_are_restored_unchanged(network: Namespace) -> None:
    """Containers cannot change the kernel's setting, so our agent adds the lost addresses again."""
    network.run("echo 0 > /proc/sys/net/ipv4/conf/d0/promote_secondaries")
    network.run("mount -o bind /proc/sys /proc/sys && mount -o remount,ro,bind /proc/sys")
    assert network.operate("start", ip="10.8.0.9", cidr_netmask="24", nic="d0")["rc"] == 0
    network.run("ip addr add 10.8.0.1/24 dev d0 label d0:web noprefixroute valid_lft 5000 preferred_lft 0")
    assert network.operate("stop", ip="10.8.0.9")["rc"] == 0
    shown = network.run("ip -o addr show dev d0 to 10.8.0.1")
    assert "d0:web" in shown and "noprefixroute" in shown and "preferred_lft 0sec" in shown


@pytest.mark.parametrize("nic", [{}, {"nic": "d0"}], ids=["any interface", "d0"])
def test_an_address_on_loopback_does_not_belong_to_the_cluster(network: Namespace, nic: dict[str, str]) -> None:
    """The real servers of a director have its address on lo. A director may be a real server, too."""
    network.run("ip addr add 10.8.0.1/24 dev d0; ip addr add 10.8.0.9/32 dev lo")
    ours = {"ip": "10.8.0.9", **nic}
    assert network.operate("monitor", **ours)["rc"] == 7
    assert network.operate("start", **ours)["rc"] == 0
    assert addresses(network) == ["10.8.0.1/24", "10.8.0.9/24"]
    assert network.operate("monitor", **ours)["rc"] == 0
    assert network.operate("stop", **ours)["rc"] == 0
    assert (addresses(network), addresses(network, "lo")) == (["10.8.0.1/24"], ["10.8.0.9/32"])


def test_an_address_with_a_peer_can_be_removed(network: Namespace) -> None:
    """`ip address del` needs the peer, too (ip-address(8)). A failed stop would have the node fenced."""
    network.run("ip addr add 10.8.0.9 peer 10.1.1.1/32 dev d0")
    assert network.operate("monitor", ip="10.8.0.9")["rc"] == 0
    assert network.operate("stop", ip="10.8.0.9")["rc"] == 0
    assert addresses(network) == []


def test_the_start_of_a_duplicate_address_fails(network: Namespace) -> None:
    """The kernel shows an IPv6 address after a failed duplicate address detection, but does not use it (RFC
    4862 5.4).
    """
    network.run("ip addr add 2001:db8::9/64 dev d1 nodad; ip addr add 2001:db8::9/64 dev d0")
    network.run("until ip -o -6 addr show dev d0 | grep dadfailed; do sleep 0.1; done")
    found = network.operate("monitor", ip="2001:db8::9", nic="d0")
    assert found["rc"] == 1 and found["reason"] == "2001:db8::9 is in use by another machine"


def test_an_address_gets_the_prefix_of_its_network(network: Namespace) -> None:
    """Connected routes of IPv4 have `scope link`, those of IPv6 have none."""
    network.run("ip addr add 10.9.8.1/22 dev d0; ip addr add 2001:db8:1::1/56 dev d0 nodad")
    network.run("ip route add default via 10.9.8.2; ip -6 route add 2001:db8:1:1::/64 via 2001:db8:1::2")
    for ip, expected in (("10.9.9.9", "22"), ("2001:db8:1::9", "56"), ("2001:db8:1:1::9", "56")):
        assert network.operate("start", ip=ip, nic="d0")["rc"] == 0
        assert f"{ip}/{expected}" in addresses(network)
    assert network.operate("start", ip="192.0.2.1", nic="d0")["rc"] == 0
    assert "192.0.2.1/32" in addresses(network), "the address is in no local network"


def test_a_link_local_address_belongs_to_one_interface(network: Namespace) -> None:
    """`bind` needs the scope of such an address (ipv6(7)), and another interface may have the same one."""
    network.run("ip addr add fe80::10/64 dev d1 nodad")
    ours = {"ip": "fe80::10", "nic": "d0"}
    assert network.operate("monitor", **ours)["rc"] == 7
    assert network.operate("start", **ours)["rc"] == 0
    assert network.run(GARP.format('is_here("d0", "fe80::10")')) == "True\n"
    assert network.operate("stop", **ours)["rc"] == 0
    assert network.run(GARP.format('is_here("d0", "fe80::10")')) == "False\n"
    assert "fe80::10/64" in network.run("ip addr show dev d1")
    refused = network.operate("start", ip="fe80::10")
    assert refused["rc"] == 6 and "needs the parameter nic" in refused["reason"]


def test_an_address_is_active_only_if_an_interface_has_it(network: Namespace) -> None:
    """With `ip_nonlocal_bind`, usual on proxies, `bind` succeeds for every address."""
    network.run("echo 1 > /proc/sys/net/ipv4/ip_nonlocal_bind; echo 1 > /proc/sys/net/ipv6/ip_nonlocal_bind")
    for ip, prefix in (("10.9.8.1", 24), ("2001:db8::1", 64)):
        assert network.run(GARP.format(f'is_here("d0", "{ip}")')) == "False\n"
        network.run(f"ip addr add {ip}/{prefix} dev d0 {'nodad' if ':' in ip else ''}")
        assert network.run(GARP.format(f'is_here("d0", "{ip}")')) == "True\n"
        assert network.run(GARP.format(f'is_here("d1", "{ip}")')) == "False\n"


def test_a_router_announces_itself_with_the_router_flag(network: Namespace) -> None:
    """Neighbours drop a default router that announces itself without the router flag."""
    flags = 'advertisement(bytes(16), bytes(6), garp.forwards("d0"))[4]'
    network.run("echo 0 > /proc/sys/net/ipv6/conf/d0/forwarding")
    assert network.run(GARP.format(flags)) == f"{0x20}\n"
    network.run("echo 1 > /proc/sys/net/ipv6/conf/d0/forwarding")
    assert network.run(GARP.format(flags)) == f"{0xA0}\n"


HEARD = """
import socket, subprocess, sys
heard = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
heard.bind(("d1", 0))
heard.settimeout(20)
for program in sys.argv[2:]:
    subprocess.run([*program.split(), "d0", sys.argv[1], "1", "1"], check=True)
    found = []
    while len(found) < (1 if ":" in sys.argv[1] else 2):
        frame = heard.recv(2000)
        if frame[12:14] == bytes((8, 6)) or (frame[12:14] == bytes((0x86, 0xDD)) and frame[54] == 136):
            found.append(frame.hex())
    print(*found, sep=",")
"""


@pytest.mark.needs("cc")
@pytest.mark.parametrize("ip", ["10.9.8.1", "2001:db8::1"])
def test_both_programs_announce_an_address_alike(network: Namespace, tmp_path: Path, ip: str) -> None:
    """RFC 5227 3 and RFC 4861 7.2.6. One program is in C, because clients wait for its first packet."""
    script = tmp_path / "heard.py"
    script.write_text(HEARD)
    subprocess.run(["cc", "-o", tmp_path / "announce", ROOT / "agents/common/net/announce.c"], check=True)
    network.run(f"ip addr add {ip}/{'64' if ':' in ip else '24'} dev d0 {'nodad' if ':' in ip else ''}")
    programs = f'"{tmp_path}/announce" "{sys.executable} -I -S {ROOT}/agents/common/net/garp.py announce"'
    quick, plain = network.run(f"{sys.executable} {script} {ip} {programs}").split()
    assert quick == plain
