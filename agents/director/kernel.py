"""Applies the table of servers to the kernel: with IPVS if it is available, else with nftables."""

from __future__ import annotations

import json
import socket
import subprocess
from contextlib import suppress
from pathlib import Path
from typing import Final, Protocol

from agents.director import flows, ipvs, nft
from agents.director.model import Forward, Real, Service

SETTINGS: Final = Path("/proc/sys/net")
FORWARDING: Final = {4: "ipv4/ip_forward", 6: "ipv6/conf/all/forwarding"}


class Refused(Exception):
    """Raised when the kernel or its tool rejects the table. The message has the reason."""


class Backend(Protocol):
    name: str

    def begin(self, service: Service) -> None: ...
    def change(self, service: Service, before: tuple[Real, ...], after: tuple[Real, ...]) -> None: ...
    def end(self, service: Service) -> None: ...

    def there(self, service: Service) -> bool:
        """Return whether the kernel has a table for this service."""

    def outdated(self, service: Service, table: tuple[Real, ...]) -> bool:
        """Return whether the network has changed, so that the same table must be applied again."""


def _run(words: tuple[str, ...], text: str = "", check: bool = True) -> str:
    try:
        ended = subprocess.run(words, input=text, capture_output=True, text=True, errors="replace")
    except OSError as error:
        raise Refused(f"{words[0]}: {error.strerror}") from None
    if check and ended.returncode != 0:
        said = ended.stderr.strip().splitlines()
        raise Refused(f"{words[0]}: {said[0] if said else f'exit code {ended.returncode}'}")
    return ended.stdout if ended.returncode == 0 else ""


class Ipvs:
    name = "ipvs"

    def begin(self, service: Service) -> None:
        first, second = ipvs.begin(service)
        _run(("ipvsadm", *first), check=False)
        _run(("ipvsadm", *second))
        for name in ipvs.SETTINGS:
            with suppress(OSError):  # Older kernels do not have the second setting.
                (SETTINGS / "ipv4/vs" / name).write_text("1\n", encoding="ascii")

    def change(self, service: Service, before: tuple[Real, ...], after: tuple[Real, ...]) -> None:
        # The kernel's table differs from `before` if a change failed in the middle, or if somebody used ipvsadm.
        present = ipvs.weights(_run(("ipvsadm", *ipvs.listing(service))))
        for command in ipvs.change(service, present, after):
            _run(("ipvsadm", *command))

    def end(self, service: Service) -> None:
        _run(("ipvsadm", *ipvs.end(service)), check=False)

    def there(self, service: Service) -> bool:
        return bool(_run(("ipvsadm", *ipvs.listing(service)), check=False))

    def outdated(self, service: Service, table: tuple[Real, ...]) -> bool:
        return False  # IPVS reads the neighbours' MAC addresses itself.


class Nft:
    name = "nft"

    def __init__(self) -> None:
        self._macs: dict[str, dict[str, str]] = {}
        """MAC addresses in the rules of each service, by the servers' addresses."""

    def begin(self, service: Service) -> None:
        if service.forward is Forward.TUNNEL:
            raise Refused("tunnels need IPVS (the kernel module ip_vs), which this kernel does not have")
        _run(("nft", "-f", "-"), nft.end(service) + nft.rules(service, (), _neighbours(service, ())))

    def change(self, service: Service, before: tuple[Real, ...], after: tuple[Real, ...]) -> None:
        if service.forward is Forward.DIRECT:
            _speak_to(after)
        macs = _neighbours(service, after)
        _run(("nft", "-f", "-"), nft.rules(service, after, macs))
        self._macs[service.name] = macs
        if service.forward is Forward.NAT:
            if service.persistence_s:
                self._forget(service, after)
            gone = set(map(service.reach, before)) - set(map(service.reach, after))
            with suppress(OSError):  # Without conntrack's netlink interface, the connections expire by themselves.
                if gone:
                    flows.forget((service.address, service.port), gone)

    def end(self, service: Service) -> None:
        _run(("nft", "-f", "-"), nft.end(service))

    def there(self, service: Service) -> bool:
        return bool(_run(("nft", "list", "table", *nft.end(service).split()[2:4]), check=False))

    def outdated(self, service: Service, table: tuple[Real, ...]) -> bool:
        """Return whether the MAC address of a server is new or has changed, for example with a new network card.

        With direct routing, the rules contain these addresses.
        """
        known = self._macs.get(service.name, {})
        found = _neighbours(service, table)
        return any(found.get(address, mac) != mac for address, mac in known.items()) or not found.keys() <= known.keys()

    def _forget(self, service: Service, table: tuple[Real, ...]) -> None:
        """Make the kernel forget which clients belong to removed servers, so that these clients get another server."""
        shown = json.loads(_run(("nft", *nft.list_learnt(service)), check=False) or '{"nftables": []}')
        serving, gone = {"{} . {}".format(*service.reach(real)) for real in table if real.weight}, {}
        for entry in shown["nftables"]:
            for client, server in entry.get("map", {}).get("elem", ()):
                where = " . ".join(map(str, server["concat"]))
                if where not in serving:
                    gone[client["elem"]["val"] if isinstance(client, dict) else client] = where
        if gone:
            _run(("nft", "-f", "-"), nft.forget(service, gone), check=False)


def let_through(service: Service) -> str:
    """Enable packet forwarding on this machine if the service uses `nat`, which needs it.

    Return the changed setting, or "" if nothing was changed. Raise Refused if the setting cannot be changed.
    """
    switch = SETTINGS / FORWARDING[service.version]
    try:
        if service.forward is not Forward.NAT or switch.read_text(encoding="ascii").strip() != "0":
            return ""
        # A machine that forwards IPv6 ignores its router's advertisements and would lose its default route, unless this
        # setting is 2.
        for listens in (SETTINGS / "ipv6/conf").glob("*/accept_ra") if service.version == 6 else ():
            if listens.read_text(encoding="ascii").strip() == "1":
                listens.write_text("2\n", encoding="ascii")
        switch.write_text("1\n", encoding="ascii")
    except OSError as error:
        raise Refused(f"packets are not forwarded, and {switch} cannot be set to 1: {error.strerror}") from None
    return f"net.{FORWARDING[service.version].replace('/', '.')}=1"


def choose(wanted: str) -> Backend:
    """Return the backend `ipvs` or `nft`.

    With `auto`, it is IPVS if the kernel and ipvsadm support it, else nftables.
    """
    if wanted == "nft" or (wanted == "auto" and not _has_ipvs()):
        return Nft()
    return Ipvs()


def _has_ipvs() -> bool:
    """Return whether IPVS works. The call makes the kernel load the module, if there is one."""
    with suppress(Refused):
        _run(("ipvsadm", "-ln"))
        return True
    return False


def _speak_to(table: tuple[Real, ...]) -> None:
    """Connect to the servers, so that the kernel learns their MAC addresses."""
    for real in table:
        with suppress(OSError):  # The result of the connection does not matter.
            socket.create_connection((real.address, real.port), 1.0).close()


def _neighbours(service: Service, table: tuple[Real, ...]) -> dict[str, str]:
    """Return the servers' MAC addresses by their IP addresses, and our own under "". Only direct routing needs them."""
    if service.forward is not Forward.DIRECT:
        return {}
    try:
        # /sys shows the network namespace in which it was mounted, which may be another one.
        found = {"": json.loads(_run(("ip", "-json", "link", "show", "dev", service.nic)))[0].get("address", "")}
    except Refused:
        raise Refused(f"there is no interface {service.nic} on this node") from None
    shown = _run(("ip", f"-{service.version}", "neigh", "show", "dev", service.nic), check=False)
    for address, *words in (line.split() for line in shown.splitlines() if line.strip()):
        if "lladdr" in words and any(real.address == address for real in table):
            found[address] = words[words.index("lladdr") + 1]
    return found
