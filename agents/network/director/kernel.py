"""Applies the table of servers to the kernel: with IPVS if it is available, else with nftables."""

import json
import socket
import zlib
from collections.abc import Mapping
from contextlib import suppress
from ipaddress import ip_address
from pathlib import Path
from typing import Final, Protocol

from agents.common.net import garp
from agents.common.process import programs
from agents.network import flows
from agents.network.director import ipvs, nft, ruleset
from agents.network.director.model import Forward, Real, Service

SETTINGS: Final = Path("/proc/sys/net")
FORWARDING: Final = {4: "ipv4/ip_forward", 6: "ipv6/conf/all/forwarding"}
SILENCE_PRIORITY: Final = 79
"""Position of the routing rule of `_silence`. It comes before the rules that sites usually have."""
_EDITED: Final = "another program changes the table at the same time"


class Refused(Exception):
    """Raised when the kernel or its tool rejects the table. The message has the reason."""


class Backend(Protocol):
    name: str
    compare_s: float
    """Time between two comparisons of the fingerprint."""

    def begin(self, service: Service) -> None: ...
    def end(self, service: Service) -> None: ...

    def change(self, service: Service, before: tuple[Real, ...], after: tuple[Real, ...]) -> str:
        """Write the table, and return its fingerprint."""

    def repair(self, service: Service, before: tuple[Real, ...], after: tuple[Real, ...]) -> str:
        """Do the same with a table that another program has edited or deleted."""

    def fingerprint(self, service: Service) -> str:
        """Return a text that changes with the kernel's table, but not with the traffic. It is "" without a table."""

    def outdated(self, service: Service, table: tuple[Real, ...]) -> bool:
        """Return whether the network has changed, so that the same table must be applied again."""


def _run(words: tuple[str, ...], text: str = "", check: bool = True) -> str:
    try:
        ended = programs.run(words, text=text)
    except OSError as error:
        raise Refused(f"{words[0]}: {error.strerror}") from None
    if check and ended.returncode != 0:
        said = ended.stderr.strip().splitlines()
        raise Refused(f"{words[0]}: {said[0] if said else f'exit code {ended.returncode}'}")
    return ended.stdout if ended.returncode == 0 else ""


class Ipvs:
    name = "ipvs"
    compare_s = 2.0

    def begin(self, service: Service) -> None:
        first, second = ipvs.begin(service)
        _run(("ipvsadm", *first), check=False)
        self._define(second)

    def _define(self, command: ipvs.Command) -> None:
        _run(("ipvsadm", *command))
        for name in ipvs.SETTINGS:
            with suppress(OSError):  # Older kernels do not have the second setting.
                (SETTINGS / "ipv4/vs" / name).write_text("1\n", encoding="ascii")

    def change(self, service: Service, before: tuple[Real, ...], after: tuple[Real, ...]) -> str:
        # The kernel's table differs from `before` if a change failed in the middle, or if somebody used ipvsadm.
        return self._write(service, ipvs.weights(_run(("ipvsadm", *ipvs.listing(service)))), after)

    def repair(self, service: Service, before: tuple[Real, ...], after: tuple[Real, ...]) -> str:
        listed = _run(("ipvsadm", *ipvs.listing(service)), check=False)
        self._define(ipvs.define(service, exists=bool(listed)))
        return self._write(service, dict.fromkeys(ipvs.weights(listed)), after)

    def _write(self, service: Service, present: Mapping[str, int | None], table: tuple[Real, ...]) -> str:
        for command in ipvs.change(service, present, table):
            _run(("ipvsadm", *command))
        listed = _run(("ipvsadm", *ipvs.listing(service)))
        if any(ipvs.change(service, ipvs.weights(listed), table)):
            raise Refused(_EDITED)
        return ipvs.fingerprint(listed)

    def fingerprint(self, service: Service) -> str:
        return ipvs.fingerprint(_run(("ipvsadm", *ipvs.listing(service)), check=False))

    def end(self, service: Service) -> None:
        _run(("ipvsadm", *ipvs.end(service)), check=False)

    def outdated(self, service: Service, table: tuple[Real, ...]) -> bool:
        return False  # IPVS reads the neighbours' MAC addresses itself.


class Nft:
    name = "nft"
    compare_s = 0.25

    def __init__(self) -> None:
        self._macs: dict[str, dict[str, str]] = {}
        """MAC addresses in the rules of each service, by the servers' addresses."""

    def begin(self, service: Service) -> None:
        if service.forward is Forward.TUNNEL:
            raise Refused("tunnels need IPVS (the kernel module ip_vs), which this kernel does not have")
        _run(("nft", "-f", "-"), nft.end(service) + nft.rules(service, (), _neighbours(service, ())))

    def change(self, service: Service, before: tuple[Real, ...], after: tuple[Real, ...]) -> str:
        if service.forward is Forward.DIRECT:
            known = _neighbours(service, before)
            _speak_to(tuple(real for real in after if real.address not in known))
        macs = _neighbours(service, after)
        rules = nft.rules(service, after, macs, salt=_salt())
        _run(("nft", "-f", "-"), rules)
        written = _read(service)
        if not written.fingerprint or written.rule_count != rules.count("\nadd rule "):
            raise Refused(_EDITED)
        self._macs[service.name] = macs
        reached = [real for real in after if real.address in macs]
        serves_itself = any(macs[real.address] == macs[""] for real in reached)
        _silence(service, wanted=not serves_itself and any(real.weight for real in reached))
        if service.forward is Forward.NAT:
            if service.persistence_s:
                self._forget(service, after)
            gone = set(map(service.reach, before)) - set(map(service.reach, after))
            with suppress(OSError):  # Without conntrack's netlink interface, the connections expire by themselves.
                if gone:
                    flows.forget((service.address, service.port), gone)
        return written.fingerprint

    def repair(self, service: Service, before: tuple[Real, ...], after: tuple[Real, ...]) -> str:
        try:
            _run(("nft", "-f", "-"), nft.clear(service, _read(service).chains))
            return self.change(service, before, after)
        except Refused:  # For example, a saved ruleset has brought maps of another type.
            self.begin(service)
            return self.change(service, before, after)

    def end(self, service: Service) -> None:
        _silence(service, wanted=False)
        _run(("nft", "-f", "-"), nft.end(service))

    def fingerprint(self, service: Service) -> str:
        return _read(service).fingerprint

    def outdated(self, service: Service, table: tuple[Real, ...]) -> bool:
        """Return whether the MAC address of a server is new or has changed, for example with a new network card.

        With direct routing, the rules contain these addresses.
        """
        known = self._macs.get(service.name, {})
        found = _neighbours(service, table)
        return any(found.get(address, mac) != mac for address, mac in known.items()) or not found.keys() <= known.keys()

    def _forget(self, service: Service, table: tuple[Real, ...]) -> None:
        """Make the kernel forget which clients belong to removed servers, so that these clients get another server."""
        learnt = nft.learnt(_run(("nft", *words), check=False) for words in nft.listings(service))
        serving = {"{} . {}".format(*service.reach(real)) for real in table if real.weight}
        if gone := {client: server for client, server in learnt.items() if server not in serving}:
            _run(("nft", "-f", "-"), nft.forget(service, gone), check=False)


def _read(service: Service) -> ruleset.Table:
    try:
        return ruleset.read(*nft.table_of(service))
    except OSError as error:
        raise Refused(f"the rules of nftables cannot be read: {error.strerror}") from None


def _salt() -> int:
    """Return a number that clients do not know, and that a reload does not change."""
    return zlib.crc32(Path("/proc/sys/kernel/random/boot_id").read_bytes())


def _silence(service: Service, *, wanted: bool) -> None:
    """Keep this machine from answering in place of the real servers, or allow it again.

    Between a flush of the rules and their repair, the clients' packets reach this machine's TCP, which would reset each
    connection. A routing rule discards these resets, and no firewall removes it. The clients then just send again.
    """
    if service.forward is Forward.DIRECT and service.protocol == "tcp":
        rule = f"priority {SILENCE_PRIORITY} from {service.address} iif lo ipproto 6 sport {service.port} blackhole"
        # The kernel refuses to add the same rule twice.
        _run(("ip", f"-{service.version}", "rule", "add" if wanted else "delete", *rule.split()), check=False)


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
    here = {packed for _, packed in garp.ready_addresses(socket.AF_INET6 if service.version == 6 else socket.AF_INET)}
    return found | {
        real.address: found[""] for real in (*service.reals, *table) if ip_address(real.address).packed in here
    }
