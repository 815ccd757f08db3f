"""A router with BIRD, and its networks, beside a lab. Each machine is a network namespace.

The router has the first address of each network in `NETWORKS`. The client is in `far`. A node gets eth2 in
one of the others, and keeps the lab's network for the cluster itself.
"""

import ctypes
import json
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from crm.shell.lab import cluster
from crm.shell.lab.layout import Lab

NETWORKS = {
    "net1": ("192.0.2.", "2001:db8:1::"),
    "net2": ("198.51.100.", "2001:db8:2::"),
    "far": ("198.18.0.", "2001:db8:3::"),
}
SERVER = """
import asyncio, sys
class Answer(asyncio.Protocol):
    def connection_made(self, transport): self.transport = transport
    def data_received(self, data): self.transport.write(sys.argv[1].encode())
async def main():
    server = await asyncio.get_running_loop().create_server(Answer, port=80)
    print("ready", flush=True)
    await server.serve_forever()
asyncio.run(main())
"""
CLIENT = """
import json, socket, sys, threading, time
servers, broken, slowest, rounds = set(), [], [0.0], threading.Condition()
def ask(each):
    began = time.monotonic()
    try:
        each = each or socket.create_connection((sys.argv[1], 80), 120)
        each.send(b"?"); servers.add(each.recv(9).decode())
        return each
    except OSError as error: broken.append(repr(error))
    finally: slowest[0] = max(slowest[0], time.monotonic() - began)
def work(kept):
    while True:
        kept = [ask(each) for each in kept]
        ask(None)
        with rounds: rounds.notify()
        time.sleep(0.1)
threading.Thread(target=work, args=([None] * int(sys.argv[2]),), daemon=True).start()
print("ready", flush=True)
for _ in sys.stdin:
    with rounds: rounds.wait(); rounds.wait()
    print(json.dumps({"servers": sorted(servers), "broken": broken, "slowest_s": slowest[0]}), flush=True)
    slowest[0] = 0.0
"""
"""Uses each of its open connections, and a new one, in each round. A line of input gets a report after a round."""


class RoutedNetwork(ExitStack):
    def __init__(self, lab: Lab | None, folder: Path) -> None:
        super().__init__()
        self._lab, self._folder = lab, folder
        self._machines: dict[str, int] = {}
        self._has_bird = False

    def build(self) -> None:
        self._machine("router")
        switches = ("ipv4.ip_forward", "ipv6.conf.all.forwarding", *(f"ipv{v}.fib_multipath_hash_policy" for v in "46"))
        self.on("router", "sysctl -q net.ipv6.conf.default.accept_dad=0 " + " ".join(f"net.{s}=1" for s in switches))
        for number, name in enumerate(NETWORKS):
            bridge = f"ip link add {name} address 02:79:00:00:00:0{number} up type bridge mcast_snooping 0"
            self.on("router", f"{bridge}; {_addresses(name, 1, name)}")
        self.connect("client", "far", 2)

    def connect(self, name: str, network: str, number: int) -> None:
        """Connect a node, or a new machine, to a network."""
        if self._lab and name in self._lab.nodes:
            words = cluster.enter(self._lab, name)[0]
            pid = int(words[words.index("--target") + 1])
        else:
            pid = self._machine(name)
        peer = f"name eth2 address 02:79:00:00:01:{number:02x} netns {pid}"
        self.on("router", f"ip link add to{pid} up master {network} type veth peer {peer}")
        # Like a network card, a machine must not get the frames for one that has died.
        self.on("router", f"bridge link set dev to{pid} flood off")
        routes = "; ".join(f"ip route replace default via {prefix}1" for prefix in NETWORKS[network])
        self.on(name, f"ip link set eth2 up; {_addresses(network, number, 'eth2')}; {routes}")

    def on(self, name: str, script: str) -> str:
        words, options = ["sh", "-ec", script], {"text": True, "capture_output": True, "cwd": "/"}
        if self._lab and name in self._lab.nodes:
            ran = cluster.run(self._lab, name, words, **options)
        else:
            ran = subprocess.run([*self._enter(name), *words], check=False, **options)
        assert ran.returncode == 0, f"{name}: {script}: {ran.stdout}{ran.stderr}"
        return str(ran.stdout)

    @contextmanager
    def inside(self, name: str) -> Iterator[None]:
        """Enter a machine's network with this thread. A socket stays in the network in which it was made."""
        setns = ctypes.CDLL(None).setns
        with (
            Path("/proc/thread-self/ns/net").open() as home,
            Path(f"/proc/{self._machines[name]}/ns/net").open() as there,
        ):
            assert setns(there.fileno(), 0) == 0
            try:
                yield
            finally:
                setns(home.fileno(), 0)

    def configure_router(self, text: str) -> None:
        file, socket = self._folder / "router.conf", self._folder / "router.ctl"
        file.write_text(f"router id 192.0.2.1;\n{text}")
        self.on("router", f"bird -p -c {file}")
        if self._has_bird:
            self.on("router", f"birdc -s {socket} configure")
        else:
            self._start(*self._enter("router"), "sh", "-c", f"echo ready; exec bird -f -c {file} -s {socket}")
        self._has_bird = True

    def next_hops(self, address: str) -> set[str]:
        """Return the gateways to an address in the router's kernel."""
        return set(
            re.findall(r"via (\S+)", self.on("router", f"ip -{6 if ':' in address else 4} route show {address}"))
        )

    def serve(self, name: str) -> subprocess.Popen[str]:
        return self._start(*self._enter(name), sys.executable, "-c", SERVER, name)

    def client(self, address: str, connections: int) -> subprocess.Popen[str]:
        return self._start(*self._enter("client"), sys.executable, "-c", CLIENT, address, str(connections))

    def _machine(self, name: str) -> int:
        self._machines[name] = self._start("unshare", "--net", "sh", "-c", "ip link set lo up; echo ready; read _").pid
        return self._machines[name]

    def _enter(self, name: str) -> list[str]:
        return ["nsenter", "--target", str(self._machines[name]), "--net", "--"]

    def _start(self, *words: str) -> subprocess.Popen[str]:
        process = self.enter_context(subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.callback(process.kill)
        assert process.stdout is not None
        assert process.stdout.readline() == "ready\n"
        return process


def report(client: subprocess.Popen[str]) -> dict[str, Any]:
    assert client.stdin is not None
    assert client.stdout is not None
    client.stdin.write("\n")
    client.stdin.flush()
    return dict(json.loads(client.stdout.readline()))


def _addresses(network: str, number: int, nic: str) -> str:
    four, six = NETWORKS[network]
    return f"ip address add {four}{number}/24 dev {nic}; ip address add {six}{number}/64 dev {nic} nodad"
