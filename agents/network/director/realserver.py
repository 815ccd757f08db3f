"""ocf:vigil:RealServer: a real server for direct routing.

A real server must accept packets for the virtual address without announcing it, because only the director may answer
ARP for it. The kernel's settings for this apply to the whole machine, and several resources may need them. So the first
resource saves the old values, and the last one restores them.
"""

import fcntl
import ipaddress
import json
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from agents.sdk import Agent, Misconfigured, State, parameter

SETTINGS: Final = {"arp_ignore": "1", "arp_announce": "2"}
"""Kernel settings: answer ARP only for addresses of the interface that received the request, and use only such
addresses in own requests."""
KERNEL: Final = Path("/proc/sys/net/ipv4/conf/all")


class RealServer(Agent):
    """Lets this machine serve a virtual address that a director sends to it (direct routing, tunnels).

    It puts the address on the loopback interface and keeps the machine from answering ARP for it. Run it as a clone on
    all real servers.
    """

    programs = ("ip",)
    address: str = parameter("The virtual address, or several, separated by blanks", unique=True)
    nic: str = parameter("The interface that gets the address", default="lo")

    def validate(self) -> None:
        self._addresses()

    def start(self) -> None:
        with self._shared() as users:
            if not users["names"]:
                users["before"] = {name: (KERNEL / name).read_text().strip() for name in SETTINGS}
            users["names"] = sorted({*users["names"], self.instance})
            for name, value in SETTINGS.items():
                if int(users["before"][name]) < int(value):
                    (KERNEL / name).write_text(value)
        for address in self._addresses():
            if not self._has(address):
                options = ("nodad",) if address.version == 6 else ()
                self.run("ip", "address", "add", f"{address}/{address.max_prefixlen}", "dev", self.nic, *options)

    def stop(self) -> None:
        for address in self._addresses():
            if self._has(address):
                self.run("ip", "address", "del", f"{address}/{address.max_prefixlen}", "dev", self.nic)
        with self._shared() as users:
            users["names"] = [name for name in users["names"] if name != self.instance]
            if not users["names"]:
                for name, value in users["before"].items():
                    (KERNEL / name).write_text(value)

    def monitor(self) -> State:
        there = [self._has(address) for address in self._addresses()]
        if not any(there):
            return State.STOPPED
        settings = all(int((KERNEL / name).read_text()) >= int(value) for name, value in SETTINGS.items())
        if all(there) and settings:
            return State.RUNNING
        self.log(
            "some of the addresses are gone" if settings else "somebody changed arp_ignore or arp_announce", "ERROR"
        )
        return State.FAILED

    def _addresses(self) -> list[ipaddress.IPv4Address | ipaddress.IPv6Address]:
        try:
            return [ipaddress.ip_address(word) for word in self.address.replace(",", " ").split()]
        except ValueError as error:
            raise Misconfigured(f"address: {error}") from None

    def _has(self, address: ipaddress.IPv4Address | ipaddress.IPv6Address) -> bool:
        shown = self.run("ip", "-o", f"-{address.version}", "address", "show", "dev", self.nic, "to", str(address))
        return bool(shown.strip())

    @contextmanager
    def _shared(self) -> Iterator[dict[str, Any]]:
        """Yield the shared record of the kernel settings, and save it at the end. A lock admits one process at a time.

        The record has the names of the resources that need the settings, and the old values.
        """
        path = self.file("x").with_name("RealServer.settings")
        path.parent.mkdir(parents=True, exist_ok=True)
        with os.fdopen(os.open(path, os.O_RDWR | os.O_CREAT, 0o600), "r+") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            try:
                users = json.loads(file.read() or "{}")
            except ValueError:
                users = {}
            users = {"names": [], "before": {}, **users}
            yield users
            file.seek(0)
            file.truncate()
            json.dump(users, file)
