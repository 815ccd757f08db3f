"""Sends real packets through IPVS, and prints what happened as JSON lines. `test_ipvs.py` runs this in an emulator.

The emulator is the director. A client and two real servers are network namespaces on its bridge. For `nat`, the client
has an address in another network, so that the answers return through the director.
"""

import ctypes
import json
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from agents.network.director import ipvs, kernel
from agents.network.director.model import Forward, Real, Service

NUMBERS = {"client": 10, "r1": 11, "r2": 12}
SCTP = {"type": socket.SOCK_STREAM, "proto": socket.IPPROTO_SCTP}
KINDS = {"tcp": {"type": socket.SOCK_STREAM}, "udp": {"type": socket.SOCK_DGRAM}, "sctp": SCTP}
ONE, TWO = Real("10.9.0.11", 80), Real("10.9.0.12", 80, 3)
WEB = Service("web", "10.9.0.100", 80, (ONE, TWO), scheduler="wrr")
LIMIT_S = 60
LIBC = ctypes.CDLL(None)
IPVS = kernel.Ipvs()


def tell(**facts: object) -> None:
    sys.stdout.write(json.dumps(facts) + "\n")


def ip(*commands: str) -> None:
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands) + "\n", text=True, check=True)


def ipvsadm(*words: str) -> str:
    return subprocess.run(["ipvsadm", *words], stdout=subprocess.PIPE, text=True, check=True).stdout


@contextmanager
def on(machine: str) -> Iterator[None]:
    """Enter the network namespace of a machine. A socket stays in the namespace in which it was made."""
    with Path("/proc/thread-self/ns/net").open() as home, Path("/run/netns", machine).open() as there:
        assert LIBC.setns(there.fileno(), 0) == 0
        try:
            yield
        finally:
            LIBC.setns(home.fileno(), 0)


def build() -> None:
    own = ("10.9.0.9/24", "10.9.0.100/32", "10.8.0.9/24", "fd09::9/64 nodad", "fd09::100/128 nodad", "fd08::9/64 nodad")
    ip("link set lo up", "link add br0 up type bridge", *(f"address add {each} dev br0" for each in own))
    for name, number in NUMBERS.items():
        ip(f"netns add {name}", f"link add v{name} up master br0 type veth peer name eth0 netns {name}")
        with on(name):
            ip(
                *("link set lo up", "link set eth0 up"),
                *(f"address add {each} dev eth0" for each in (f"10.9.0.{number}/24", f"fd09::{number}/64 nodad")),
                *(
                    ("address add 10.8.0.10/24 dev eth0", "address add fd08::10/64 nodad dev eth0")
                    if name == "client"
                    else ("route add default via 10.9.0.9", "route add default via fd09::9")
                ),
            )
            # The machines share one bridge, so the director's redirects would lead the answers around it.
            for switch in Path("/proc/sys/net").glob("ipv?/conf/*/accept_redirects"):
                switch.write_text("0")
            if name != "client":
                for protocol in KINDS:
                    serve(name, protocol, 80)
    serve("sorry", "tcp", 81)


def serve(name: str, protocol: str, port: int) -> None:
    """Answer every connection or datagram with this name."""
    own = socket.socket(socket.AF_INET6, **KINDS[protocol])
    own.bind(("::", port))

    def datagrams() -> None:
        while True:
            own.sendto(name.encode(), own.recvfrom(99)[1])

    def connections() -> None:
        while True:
            with own.accept()[0] as connection:
                connection.sendall(name.encode())

    if protocol != "udp":
        own.listen()
    threading.Thread(target=datagrams if protocol == "udp" else connections, daemon=True).start()


def connect(service: Service) -> socket.socket:
    with on("client"):
        own = socket.socket(socket.AF_INET6 if service.version == 6 else socket.AF_INET, **KINDS[service.protocol])
    own.settimeout(LIMIT_S)
    if service.forward is Forward.NAT:
        own.bind(("fd08::10" if service.version == 6 else "10.8.0.10", 0))
    own.connect((service.address, service.port))
    return own


def ask(service: Service, times: int = 4) -> list[str]:
    """Return the sorted answers to new connections. An error counts as an answer."""
    answers = []
    for _ in range(times):
        try:
            with connect(service) as own:
                if service.protocol == "udp":
                    own.send(b"?")
                answers.append(own.recv(99).decode())
        except OSError as error:
            answers.append(type(error).__name__)
    return sorted(answers)


@contextmanager
def balanced(service: Service) -> Iterator[Service]:
    kernel.let_through(service)
    IPVS.begin(service)
    IPVS.change(service, (), service.reals)
    yield service
    IPVS.end(service)


def changes_of_the_table() -> None:
    sorry = Real("127.0.0.1", 81)
    with balanced(WEB):
        tell(there=bool(IPVS.fingerprint(WEB)), tcp=ask(WEB))
        IPVS.change(WEB, WEB.reals, (ONE, replace(TWO, weight=0)))
        tell(drained=ask(WEB))
        IPVS.change(WEB, (ONE, replace(TWO, weight=0)), (sorry,))
        tell(sorry=ask(WEB, 1))
        IPVS.change(WEB, (sorry,), ())
        tell(empty=ask(WEB, 1))
        # An administrator, or a change that failed in the middle, has left another table than the balancer knows.
        ipvsadm("-a", "-t", "10.9.0.100:80", "-r", TWO.name, "-m")
        IPVS.change(WEB, (ONE,), (TWO,))
        tell(edited=ask(WEB))
    tell(there_after_the_end=bool(IPVS.fingerprint(WEB)))


def repairs() -> None:
    virtual = "-t 10.9.0.100:80"
    with balanced(WEB):
        written, found = IPVS.fingerprint(WEB), []
        for edit in (f"-E {virtual} -s sh -p 9", f"-e {virtual} -r {ONE.name} -g -w 1", "-C"):
            ipvsadm(*edit.split())
            found.append([IPVS.fingerprint(WEB) == written, IPVS.repair(WEB, WEB.reals, WEB.reals) == written])
        tell(edits=found, repaired=ask(WEB), same_after_traffic=IPVS.fingerprint(WEB) == written)


def clients_of_a_removed_server() -> None:
    with balanced(replace(WEB, persistence_s=600)) as sticky:
        before = ask(sticky)
        IPVS.change(sticky, sticky.reals, (ONE if before[0] == "r2" else TWO,))
        tell(sticky=[sorted(set(before)), sorted(set(ask(sticky)))])
    with balanced(replace(WEB, protocol="udp")) as datagrams, connect(datagrams) as own:
        own.send(b"?")
        first = own.recv(99).decode()
        IPVS.change(datagrams, datagrams.reals, (ONE if first == "r2" else TWO,))
        own.settimeout(1)
        for _ in range(LIMIT_S):  # The kernel drops the packet with which it notices the removal.
            own.send(b"?")
            try:
                tell(one_port=[first, own.recv(99).decode()])
                break
            except TimeoutError:
                continue


def protocols() -> None:
    for protocol in ("udp", "sctp"):
        with balanced(replace(WEB, protocol=protocol)) as service:
            tell(**{protocol: ask(service)})
    with balanced(replace(WEB, address="fd09::100", reals=(Real("fd09::11", 80), Real("fd09::12", 80, 3)))) as six:
        tell(ipv6=ask(six))
        IPVS.change(six, six.reals, six.reals[:1])
        tell(ipv6_changed=ask(six, 2))


def methods() -> None:
    subprocess.run(["modprobe", "ipip"], check=True)
    for forward, nic in ((Forward.DIRECT, "lo"), (Forward.TUNNEL, "tunl0")):
        for name in ("r1", "r2"):
            with on(name):
                Path("/proc/sys/net/ipv4/conf/all/arp_ignore").write_text("1")
                Path("/proc/sys/net/ipv4/conf/all/arp_announce").write_text("2")
                ip("address flush to 10.9.0.100", f"link set {nic} up", f"address add 10.9.0.100/32 dev {nic}")
        with balanced(replace(WEB, forward=forward)) as service:
            tell(**{forward.value: ask(service)})
        # A Director with two virtual ports has the same servers for both, with the first port.
        with balanced(replace(WEB, forward=forward, port=443)) as second:
            IPVS.change(second, second.reals, (TWO,))
            tell(**{f"second_port_{forward.value}": ipvs.weights(ipvsadm(*ipvs.listing(second)))})


def nftables() -> None:
    """Try the map of flows, which needs more of the kernel than the other rules do."""
    backend, service = kernel.Nft(), replace(WEB, forward=Forward.DIRECT, protocol="udp", nic="br0")
    with on("client"):
        clients = [socket.socket(type=socket.SOCK_DGRAM) for _ in range(20)]

    def answer(client: socket.socket) -> str:
        client.settimeout(LIMIT_S)
        client.sendto(bytes(3000), (service.address, service.port))
        return client.recv(99).decode()

    found = []
    for write, table in (
        (backend.change, (ONE,)),
        (backend.repair, (ONE, TWO)),
        (backend.change, (TWO,)),
        (backend.change, (ONE, TWO)),
    ):
        written = write(service, (), table)
        found.append([*set(map(answer, clients)), backend.fingerprint(service) == written])
    tell(nftables=found)


if __name__ == "__main__":
    tell(chosen=kernel.choose("auto").name)
    build()
    changes_of_the_table()
    clients_of_a_removed_server()
    repairs()
    protocols()
    methods()
    nftables()
