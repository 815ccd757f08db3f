"""The probes of a member follow the kernel's present mounts and routes (mount(8), ip-route(8), packet(7))."""

import json
import shlex
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from namespace import Namespace

pytestmark = pytest.mark.needs("root", "namespaces")

DISK = """
import asyncio, subprocess, sys
from pathlib import Path
from crm.cib.records.node_faults import Kind
from crm.daemon.observers.node_tests import NodeTests
from crm.health.node_health.requirements import Requirement
from crm.health.node_health.tracker import Target
async def main(point):
    for writes in (True, False):
        machine, wanted = NodeTests(Path(point)), Requirement(Kind.DISK, "shop", point, writes=writes)
        await machine.locate(Kind.DISK, [wanted], ())
        for mode in ("rw", "ro", "rw"):
            subprocess.run(["mount", "-o", f"remount,{mode}", point], check=True)
            result = (await machine.probe(Target(Kind.DISK, point))).result
            print(result.name, bool((await machine.locate(Kind.DISK, [wanted], ()))[wanted]))
asyncio.run(main(sys.argv[1]))
"""
ROUTES = """
import subprocess, sys
from crm.daemon.observers import routing
before = routing.read(["d0"], ["192.0.2.2"])["d0"]
subprocess.run(sys.argv[1], shell=True, check=True)
later = routing.read(["d0"], ["192.0.2.2"])["d0"]
print(*sorted(map(str, before.own - later.own)), later.resets != before.resets or not later.is_up)
"""
NEWS = """
import subprocess, sys
from agents.checks import inputs
from agents.checks.check import Check, Result
from crm.daemon.observers import routing
time_s = 0
reader, question = routing.RouteReader(lambda: time_s), (frozenset(["d0"]), frozenset())
address = Check("address", "ip", {"active": False, "nic": "d0"})
first, before = reader.read(question), inputs.describe(address, Result())
print(reader.recall(question) == first, before is not None and inputs.describe(address, Result()) == before)
time_s = routing.VALID_S
print(reader.recall(question))
reader.read(question)
subprocess.run(sys.argv[1], shell=True, check=True)
print(reader.recall(question), reader.recall(question), inputs.describe(address, Result()) != before)
"""
WITNESS = """
import asyncio, subprocess, sys
from types import SimpleNamespace as Some
from messaging.links import witness_probe
witness_probe.DARK_REST_S = 0.01
witness_probe.has_carrier = lambda _: True  # /sys shows the host's interfaces.
async def main():
    node, words = Some(node_id=1, endpoints=[Some(host="192.0.2.1")]), asyncio.Queue()
    config = Some(timers=Some(deadtime_ms=4000), node_id=1, nodes=[node], node=lambda _: node)
    probe = witness_probe.WitnessProbe(config, words.put_nowait)
    probe.start()
    print(await words.get())
    subprocess.run(sys.argv[1], shell=True, check=True)
    probe.look()
    print(await words.get())
    subprocess.run(sys.argv[2], shell=True, check=True)
    print(await words.get())
asyncio.run(asyncio.wait_for(main(), 60))
"""
INTERFACE = """
import subprocess, sys
from messaging.links import arp, interface_probe
class Clock(interface_probe.Clock):
    time_s = 0.0
    def now_s(self):
        return self.time_s
    def wait(self, sockets, limit_s):
        self.time_s += 0 if limit_s and sockets.poll(50) else limit_s
clock = Clock()
asked, ask = [], arp.ArpAsker.ask
arp.ArpAsker.ask = lambda self, address: (asked.append(clock.now_s()), ask(self, address))
interface_probe.GATEWAY_CHECKS = 1
probe = interface_probe.InterfaceProbe("d0", clock)
for change in sys.argv[1:]:
    subprocess.run(change, shell=True, check=True)
    before = len(asked)
    reach, neighbours = probe.ask(["192.0.2.1", "192.0.2.2"], [])
    print(reach.name, neighbours, len(asked) - before)
assert all(later - earlier > interface_probe.SPACING_S - 1e-9 for earlier, later in zip(asked, asked[1:]))
"""


@pytest.fixture
def network(tmp_path: Path) -> Iterator[Namespace]:
    with Namespace(tmp_path) as made:
        yield made


@pytest.fixture
def far(network: Namespace, tmp_path: Path) -> Iterator[str]:
    """Provide the prefix of commands at the other end of the cable, which is a member and a router."""
    with Namespace(tmp_path) as other:
        network.run(f"ip link set d1 netns {other.enter()[2]} name far; ip address add 192.0.2.1/24 dev d0")
        other.run("ip address add 192.0.2.2/24 dev far; ip address add 192.0.2.254/24 dev far; ip link set far up")
        network.run("until ip link show d0 | grep -q 'state UP'; do :; done; ip route add default via 192.0.2.254")
        yield shlex.join(other.enter())


def python(network: Namespace, script: str, *arguments: str) -> list[str]:
    return network.run(shlex.join([sys.executable, "-c", script, *arguments])).splitlines()


def test_a_remount_by_a_person_is_a_fault_only_while_the_service_cannot_write_its_data(
    network: Namespace, tmp_path: Path
) -> None:
    network.run(f"mount -t tmpfs release {tmp_path}")
    found = python(network, DISK, str(tmp_path))
    assert found[:3] == ["PASSED True", "FAILED True", "PASSED True"]
    assert found[3:] == ["PASSED True", "PASSED False", "PASSED True"]


def test_a_silent_gateway_is_asked_until_its_route_is_gone(network: Namespace, far: str) -> None:
    changes = ("true", f"{far} ip address del 192.0.2.254/24 dev far", "true", "ip route del default")
    found = [each.rpartition(" ")[0] for each in python(network, INTERFACE, *changes)]
    assert found == ["ANSWERED None", "GATEWAY_LOST None", "GATEWAY_LOST True", "LINKED True"]


def test_a_member_forgets_a_silent_gateway_when_its_route_is_deleted(network: Namespace, far: str) -> None:
    neighbour = "ip neighbour replace 192.0.2.2 lladdr 02:00:00:00:00:02 dev d0 nud stale"
    changes = (f"{far} ip address del 192.0.2.254/24 dev far", f"{neighbour}; ip route del default")
    assert python(network, WITNESS, *changes) == ["sees", "blind", "sees"]


@pytest.mark.parametrize("change", ["true", "ip route del default"], ids=["gateway", "member"])
def test_no_question_makes_a_backup_send_from_its_virtual_hardware_address(
    network: Namespace, far: str, change: str
) -> None:
    network.run(f"{far} ip link add link far name vrrp.3 address 00:00:5e:00:02:03 type macvlan")
    network.run(f"{far} ip link set vrrp.3 addrgenmode none; {far} ip link set vrrp.3 up; {change}")
    network.run(f"{far} sysctl -qw net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.vrrp/3.rp_filter=0")
    real = json.loads(network.run(f"{far} ip -j link show far"))[0]["address"]

    def check_with(hardware: str) -> tuple[list[str], int]:
        """Return the questions of three checks, and all ARP replies of the virtual interface."""
        for host in (2, 254):
            network.run(f"ip neighbour replace 192.0.2.{host} lladdr {hardware} dev d0 nud permanent")
        questions = [each.split()[-1] for each in python(network, INTERFACE, "true", "true", "true")]
        sent = json.loads(network.run(f"{far} ip -s -j link show vrrp.3"))[0]["stats64"]["tx"]["packets"]
        return questions, sent

    assert check_with(real) == (["1", "1", "1"], 0)
    # After a change of the hardware, the second question is a broadcast and finds the machine.
    assert check_with("02:00:00:00:00:99") == (["2", "2", "2"], 3)


def test_neighbours_that_are_off_get_no_storm_of_broadcasts(network: Namespace, far: str) -> None:
    network.run("ip route del default")
    for number in range(10, 20):
        network.run(f"ip neighbour add 192.0.2.{number} lladdr 02:00:00:00:00:{number} dev d0 nud stale")
    found = python(network, INTERFACE, "true", f"{far} ip address flush dev far")
    assert found[0].startswith("LINKED True") and found[1] == "NOBODY False 5"


@pytest.mark.parametrize(
    ("change", "found"),
    [
        ("ip route del 10.0.0.0/8", "10.0.0.0/8 False"),
        (
            "ip link set d0 down; ip link set d0 up; until ip link show d0 | grep -q 'state UP'; do :; done",
            "0.0.0.0/0 10.0.0.0/8 True",
        ),
        ("ip address flush dev d0", "0.0.0.0/0 10.0.0.0/8 True"),
    ],
)
@pytest.mark.usefixtures("far")
def test_the_kernel_drops_routes_with_their_interface_and_shows_that(
    network: Namespace, change: str, found: str
) -> None:
    network.run("ip route add 10.0.0.0/8 via 192.0.2.254; ip route add 198.51.100.0/24 via 192.0.2.2")
    assert python(network, ROUTES, change) == [found]


@pytest.mark.parametrize(
    ("change", "advice"), [("ip link set d0 down", "(down: d0)"), ("ip address flush d0", "name one with nic")]
)
def test_an_address_without_a_network_names_an_interface_that_is_down(
    network: Namespace, change: str, advice: str
) -> None:
    network.run(f"ip address add 192.0.2.1/24 dev d0; {change}")
    assert network.operate("start", ip="192.0.2.9")["reason"].endswith(advice)


@pytest.mark.parametrize(
    ("change", "concerns_the_address"),
    [
        ("ip route del default", False),
        ("ip link set d0 down", True),
        ("ip address flush dev d0; ip address add 192.0.2.1/25 dev d0", True),
    ],
)
@pytest.mark.usefixtures("far")
def test_a_reading_of_the_network_is_reused_only_until_the_kernel_shows_a_change(
    network: Namespace, change: str, concerns_the_address: bool
) -> None:
    network.run("ip -6 address flush dev d0")  # The end of its test for duplicates would be news.
    assert python(network, NEWS, change) == ["True True", "None", f"None None {concerns_the_address}"]
