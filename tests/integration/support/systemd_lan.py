"""Servers with a real systemd on one network, and a router that is also their clients' machine.

with lan(folder, {"alpha": "10.0.0.1", "beta": "10.0.0.2"}) as (servers, router):
    servers["alpha"].type("ping -c1 10.0.0.254")
    router.run("curl", "http://10.0.0.1/")
"""

import os
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from systemd_machine import SystemdMachine

from agents.common.ipc.errors import ApiError
from crm.api.client import Client

ROUTER = "10.0.0.254"


class Server(SystemdMachine):
    def type(self, *lines: str) -> str:
        """Run a command line in root's home, as a person at the prompt does."""
        return "".join(self.run("sh", "-ec", f"cd /root && {line}").stdout for line in lines)

    def type_and_agree(self, line: str) -> str:
        """Run a command line at a terminal, and answer its question with yes."""
        keyboard, terminal = os.openpty()
        with os.fdopen(keyboard, "wb", 0) as keys, os.fdopen(terminal, "rb") as stdin:
            keys.write(b"y\n")
            return self.run("sh", "-ec", line, stdin=stdin).stdout

    def online(self) -> set[str]:
        """Return the online nodes of this server's cluster. Empty if it does not answer."""
        try:
            with Client(str(self.path("/run/vigil")), timeout_s=5) as client:
                return {node["name"] for node in client.call("status")["nodes"] if node["state"] == "online"}
        except ApiError:
            return set()


@dataclass(frozen=True)
class Router:
    """A network namespace of its own."""

    name: str

    def command(self, *words: str) -> list[str]:
        return ["ip", "netns", "exec", self.name, *words]

    def run(self, *words: str, **options: Any) -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.command(*words), capture_output=True, text=True, check=True, **options)

    def connect(self, server: Server, name: str, address: str) -> None:
        """Give a server that has just booted its name and its cable."""
        subprocess.run(self.command("ip", "link", "delete", name), capture_output=True, check=False)
        self.run("ip", "link", "add", name, "type", "veth", "peer", "name", "eth0", "netns", str(server.pid))
        self.run("ip", "link", "set", name, "master", "lan", "up")
        server.type(
            f"hostname {name}", "ip link set lo up", f"ip addr add {address}/24 dev eth0", "ip link set eth0 up"
        )


@contextmanager
def lan(
    folder: Path, addresses: Mapping[str, str], system: Path = Path("/"), *, lasting: bool = False
) -> Iterator[tuple[dict[str, Server], Router]]:
    router = Router(f"vigil-{folder.parent.name}-{folder.name}")
    subprocess.run(["ip", "netns", "add", router.name], check=True)
    try:
        with ExitStack() as stack:
            # Without a fixed address, the router's would change when a server loses power, and the others would not
            # reach it.
            router.run("ip", "link", "add", "lan", "address", "02:77:00:00:00:fe", "type", "bridge")
            router.run("ip", "addr", "add", f"{ROUTER}/24", "dev", "lan")
            router.run("ip", "link", "set", "lan", "up")
            router.run("ip", "link", "set", "lo", "up")
            servers = {}
            for name, address in addresses.items():
                (folder / name).mkdir(parents=True)
                server = servers[name] = stack.enter_context(Server(folder / name, system=system, lasting=lasting))
                router.connect(server, name, address)
            yield servers, router
    finally:
        subprocess.run(["ip", "netns", "delete", router.name], check=True)
