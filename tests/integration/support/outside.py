"""Machines on a lab's network that are not cluster nodes: real servers, API servers, clients.

with Outside(lab) as outside:
    outside.add("s1", 21, virtual=("10.77.0.100",))      # 10.77.0.21, with an address on lo as direct routing wants it
    outside.serve("s1", 80)
    outside.ask("http://10.77.0.100/")                   # what a client gets
"""

import os
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from crm.shell.lab.layout import PREFIX, SUBNET, Lab

SEPARATOR = "<end of an answer>"
PAGE = """
import http.server, ssl, sys
class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200); self.send_header("Connection", "close"); self.end_headers(); self.wfile.write(sys.argv[1].encode())
    def log_message(self, *_): pass
server = http.server.ThreadingHTTPServer(("", int(sys.argv[2])), Page)
if sys.argv[3]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER); context.load_cert_chain(sys.argv[3])
    server.socket = context.wrap_socket(server.socket, server_side=True)
print("ready", flush=True)
server.serve_forever()
"""


class Outside:
    def __init__(self, lab: Lab) -> None:
        self._keeper = ["nsenter", "--target", lab.keeper_pid.read_text().strip(), "--net", "--"]
        self._stack = ExitStack()
        self._machines: dict[str, int] = {}
        self._numbers: dict[int, tuple[str, subprocess.Popen[str]]] = {}
        self._servers: dict[tuple[str, int], subprocess.Popen[str]] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for name, port in list(self._servers):
            self.end(name, port)
        self._stack.close()

    def add(self, name: str, number: int, virtual: tuple[str, ...] = ()) -> None:
        """Add a machine. It replaces an earlier one with this number, because both would answer for the
        same address.
        """
        if number in self._numbers:
            self._remove(*self._numbers.pop(number))
        script = "echo ready; read -r _"
        machine = subprocess.Popen(
            ["unshare", "--net", "sh", "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        self._stack.callback(machine.communicate)
        assert machine.stdout is not None
        assert machine.stdout.readline() == "ready\n"
        self._machines[name] = machine.pid
        self._numbers[number] = name, machine
        self._run(
            *self._keeper, "ip", "link", "add", name, "type", "veth", "peer", "name", "eth0", "netns", str(machine.pid)
        )
        self._run(*self._keeper, "ip", "link", "set", name, "master", "lan0", "up")
        for command in (
            "ip link set lo up",
            "echo 1 > /proc/sys/net/ipv4/conf/all/arp_ignore",
            "echo 2 > /proc/sys/net/ipv4/conf/all/arp_announce",
            *(f"ip address add {address}/32 dev lo" for address in virtual),
            f"ip address add {SUBNET}.{number}/{PREFIX} dev eth0",
            "ip link set eth0 up",
        ):
            self._run(*self._on(name), "sh", "-c", command)

    def _remove(self, name: str, machine: subprocess.Popen[str]) -> None:
        for server in [server for server in self._servers if server[0] == name]:
            self.end(*server)
        self._run(*self._keeper, "ip", "link", "delete", name)
        machine.communicate()
        del self._machines[name]

    def run(self, name: str, command: list[str], hidden: Path, **options: Any) -> subprocess.CompletedProcess[str]:
        """Run a command on the machine. The command sees an empty folder at `hidden`."""
        alone = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs none "$0" && exec "$@"', str(hidden)]
        words = [*self._on(name), *alone, *command]
        # Pass Python's environment: readline writes the width of a terminal to the environment of C.
        return subprocess.run(words, env=dict(os.environ), capture_output=True, text=True, check=False, **options)

    def serve(self, name: str, port: int, certificate: Path | None = None) -> None:
        """Start a web server that answers with the machine's name."""
        words = [*self._on(name), sys.executable, "-c", PAGE, name, str(port), str(certificate or "")]
        server = subprocess.Popen(words, stdout=subprocess.PIPE, text=True)
        self._servers[name, port] = server
        assert server.stdout is not None
        assert server.stdout.readline() == "ready\n"

    def end(self, name: str, port: int) -> None:
        server = self._servers.pop((name, port))
        server.kill()
        server.communicate()

    def ask(self, address: str) -> str:
        return self.answers(address, 1).pop()

    def answers(self, address: str, times: int = 8) -> set[str]:
        """Return the answers to several requests, each with a new connection. A failure gives an empty text."""
        curl = ("curl", "-s", "-k", "-m", "3", "-H", "Connection: close", "-w", SEPARATOR, *[address] * times)
        said = subprocess.run([*self._keeper, *curl], capture_output=True, text=True, check=False).stdout
        return set(said.removesuffix(SEPARATOR).split(SEPARATOR))

    def _on(self, name: str) -> list[str]:
        return ["nsenter", "--target", str(self._machines[name]), "--net", "--"]

    @staticmethod
    def _run(*words: str) -> None:
        subprocess.run(words, check=True, capture_output=True)
