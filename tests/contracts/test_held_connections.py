"""What the care for clients assumes of nftables, sock_diag and conntrack, with a client, a node and its container."""

import socket
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest

from agents.common.linux.syscalls import by_library
from agents.network import flows
from agents.network.clients import connections, tickle
from agents.network.clients.hold_rules import format_rules
from agents.network.clients.holds import Stage

pytestmark = pytest.mark.needs("root", "namespaces", "nft")
CLONE_NEWNET, TCP_REPAIR = 0x40000000, 19
OWN, PUBLISHED = 80, 8080
ADDRESSES = ("10.9.8.100", "2001:db8:1::100")
NO_ANSWER_S = 0.2
NAT = f"""table inet engine {{ chain in {{ type nat hook prerouting priority -100;
    meta nfproto ipv4 tcp dport {PUBLISHED} dnat ip to 10.9.9.2:{OWN};
    meta nfproto ipv6 tcp dport {PUBLISHED} dnat ip6 to [2001:db8:2::2]:{OWN}; }}; }}"""


class Network:
    """A network namespace that is one thread."""

    def __init__(self, stack: ExitStack) -> None:
        self._stack = stack
        self._thread = stack.enter_context(ThreadPoolExecutor(1))
        self.call(by_library, "unshare", CLONE_NEWNET)
        self.path = f"/proc/{self.call(lambda: Path('/proc/thread-self').readlink())}/ns/net"
        self.run("ip link set lo up; sysctl -qw net.ipv6.conf.default.accept_dad=0")

    def call[T](self, work: Callable[..., T], *arguments: object) -> T:
        return self._thread.submit(work, *arguments).result()

    def run(self, script: str, text: str = "") -> None:
        self.call(lambda: subprocess.run(["sh", "-ec", script], input=text, text=True, check=True))

    def link(self, name: str, four: str, six: str, router: str = "") -> None:
        self.run(f"ip address add {four}/24 dev {name}; ip address add {six}/64 dev {name}; ip link set {name} up")
        for each in router.split():
            self.run(f"ip route add default via {each}")

    def listen(self) -> socket.socket:
        server = self.call(lambda: socket.create_server(("", OWN), family=socket.AF_INET6, dualstack_ipv6=True))
        return self._stack.enter_context(server)

    def dial(self, address: str, port: int, limit_s: float = 20) -> socket.socket:
        return self._stack.enter_context(self.call(socket.create_connection, (address, port), limit_s))


@pytest.fixture
def world() -> Iterator[tuple[Network, Network, Network]]:
    with ExitStack() as stack:
        client, node, container = (Network(stack) for _ in range(3))
        for name, other in (("lan", client), ("inner", container)):
            node.run(f"ip link add {name} type veth peer name eth0 netns {other.path}")
        node.link("lan", *ADDRESSES)
        node.link("inner", "10.9.9.1", "2001:db8:2::1")
        client.link("eth0", "10.9.8.2", "2001:db8:1::2")
        container.link("eth0", "10.9.9.2", "2001:db8:2::2", "10.9.9.1 2001:db8:2::1")
        node.run("sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1; nft -f -", NAT)
        yield client, node, container


everywhere = pytest.mark.parametrize(("address", "port"), [(one, two) for one in ADDRESSES for two in (OWN, PUBLISHED)])


@everywhere
def test_a_patient_address_does_not_refuse_and_a_closed_one_does_not_accept(world, address, port):
    client, node, container = world
    with pytest.raises(ConnectionRefusedError):
        client.dial(address, port)
    node.run("nft -f -", format_rules({address: Stage.PATIENT}))
    with pytest.raises(TimeoutError):
        client.dial(address, port, NO_ANSWER_S)
    with pytest.raises(ConnectionRefusedError):
        node.dial(address, OWN)

    server = (node if port == OWN else container).listen()
    earlier = client.dial(address, port)
    node.run("nft -f -", format_rules({address: Stage.CLOSED}))
    with pytest.raises(TimeoutError):
        client.dial(address, port, NO_ANSWER_S)
    with server.accept()[0] as accepted:
        earlier.send(b"?")
        assert accepted.recv(1) == b"?"
    node.run("nft -f -", format_rules({}))
    assert client.dial(address, port).getpeername()[1] == port


def test_the_kernel_ends_a_hold_after_its_lease(world):
    client, node, _ = world
    node.listen()
    node.run("nft -f -", format_rules({ADDRESSES[0]: Stage.CLOSED}))
    assert client.dial(ADDRESSES[0], OWN).getpeername()[1] == OWN


@everywhere
def test_a_connection_is_listed_and_a_tickle_resets_it_once_the_node_has_forgotten_it(world, address, port):
    client, node, container = world
    server = (node if port == OWN else container).listen()
    idle = client.dial(address, port)
    accepted = server.accept()[0]
    idle.send(b"?")
    read = connections.read_own if port == OWN else connections.read_forwarded
    listing = node.call(read, (address, "10.9.9.1"))
    [found] = listing[address]
    assert found == ((port, *idle.getsockname()[:2]), True)
    assert listing["10.9.9.1"] == []

    # In repair mode, a socket closes without a word, as after a power cut.
    accepted.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)
    accepted.close()
    node.call(flows.forget, (address, PUBLISHED), {("10.9.9.2", OWN), ("2001:db8:2::2", OWN)})
    node.call(tickle.send, address, [found.connection])
    with pytest.raises(ConnectionResetError):
        idle.recv(1)


def test_a_tickle_does_not_harm_a_living_connection(world):
    client, node, _ = world
    server = node.listen()
    living = client.dial(ADDRESSES[0], OWN)
    [found] = node.call(connections.read_own, ADDRESSES)[ADDRESSES[0]]
    node.call(tickle.send, ADDRESSES[0], [found.connection])
    with server.accept()[0] as accepted:
        accepted.send(b"!")
        assert living.recv(1) == b"!"
