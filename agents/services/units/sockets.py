"""Lists the sockets that listen on this machine. A trial bind could take a port from a service that starts."""

import re
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from agents.runner.host import run


class Listener(NamedTuple):
    """`host`: "" for all addresses."""

    host: str
    port: int
    pids: tuple[str, ...]

    def read(self, name: str) -> list[str]:
        """Return a file of /proc for each of its processes."""
        found = []
        for pid in self.pids:
            try:
                found.append(Path("/proc", pid, name).read_text(encoding="utf-8", errors="replace"))
            except OSError:
                continue
        return found


def listeners(*, udp: bool = False) -> list[Listener]:
    lines = run("ss", "-Hlunp" if udp else "-Hltnp").splitlines()
    return [Listener(*place(line.split()[3]), tuple(re.findall(r"pid=(\d+)", line))) for line in lines]


def connections(ports: Iterable[str]) -> set[tuple[str, str]]:
    """Return the own address and the client's for the connections to these TCP ports, also for those that end."""
    wanted = set(map(int, ports))
    pairs = (map(place, line.split()[3:5]) for line in run("ss", "-Htn", "state", "connected").splitlines())
    return {(own, client) for (own, port), (client, _) in pairs if port in wanted}


def place(text: str) -> tuple[str, int]:
    host, _, port = text.rpartition(":")
    host = host.partition("%")[0].strip("[]").removeprefix("::ffff:")
    return "" if host in ("*", "0.0.0.0", "::") else host, int(port)
