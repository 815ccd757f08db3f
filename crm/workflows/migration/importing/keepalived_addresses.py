"""Translates the addresses of instances that move together, with their routes and rules.

A few plain addresses become an ocf:vigil:IPaddr each, so that the status names them. Everything else becomes one
ocf:vigil:Addresses, whose time for a move hardly grows with their number. Neither is IPaddr2, which calls a missing
interface a wrong configuration. That would ban the address from all nodes.
"""

import ipaddress
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from crm.workflows.migration.importing import keepalived_routes
from crm.workflows.migration.importing.blocks import Block
from crm.workflows.migration.importing.keepalived_conf import (
    INTERFACE,
    Conf,
    Instance,
    Unit,
    address_lines,
    device,
    located,
    split_parameters,
)
from crm.workflows.migration.importing.keepalived_vmac import VirtualMac, VirtualMacs
from crm.workflows.migration.importing.result import Place, is_address, primitive

MAX_SINGLE: Final = 3
"""Most addresses that get a resource each. They start one after the other."""
MONITOR_S: Final = 5
MAX_LABEL: Final = 15
"""The kernel refuses an address with a longer label."""
ADDRESS_OPTIONS: Final = ("dev", "label", "brd", "scope", "peer", "preferred_lft", "track_group")
"""Words after an address that are followed by a value."""
OF_IPADDR: Final = frozenset(("label", "brd", "preferred_lft"))
OF_ADDRESSES: Final = OF_IPADDR | {"scope", "peer", "home", "mngtmpaddr", "noprefixroute", "autojoin"}
VALUE: Final = re.compile(r"[\w.:@/+-]+", re.ASCII)


@dataclass(frozen=True, slots=True)
class Address:
    """An address on one node. `located` has the interface of a repeated link-local one. A flag has the value ""."""

    ip: str
    prefix: int
    nic: str
    options: Mapping[str, str]
    vmac: VirtualMac | None
    located: str
    place: Place

    @property
    def device(self) -> str:
        return self.vmac.name if self.vmac else self.nic

    @property
    def is_plain(self) -> bool:
        """Whether ocf:vigil:IPaddr can set it."""
        label = self.options.get("label")
        return self.options.keys() <= OF_IPADDR and (not label or label.startswith(f"{self.device}:"))

    def parameters(self) -> dict[str, str]:
        """Return those of ocf:vigil:IPaddr."""
        return {
            "ip": self.ip,
            "cidr_netmask": str(self.prefix),
            "nic": self.nic,
            "broadcast": self.options.get("brd", "").strip("+-"),
            "iflabel": self.options.get("label", "").partition(":")[2],
            "preferred_lft": self.options.get("preferred_lft", ""),
            **({"vmac": self.vmac.mac, "vmac_name": self.vmac.name} if self.vmac else {}),
        }

    def word(self, usual: str) -> str:
        """Return its word for ocf:vigil:Addresses. `usual`: the parameter `nic`."""
        options = {**({"dev": self.device} if self.device != usual else {}), **self.options}
        return ",".join(
            (f"{self.ip}/{self.prefix}", *(f"{key}={value}" if value else key for key, value in options.items()))
        )


ByNode = Mapping[str, Address]


def first_of(address: ByNode) -> Address:
    return next(iter(address.values()))


def state_file(stand_in: str) -> str:
    """Return the file that exists on the master of instances without addresses."""
    return f"/run/vigil-{stand_in}.master"


class Addresses:
    """Reads the addresses of each unit, and makes their resources."""

    def __init__(self, conf: Conf, macs: Mapping[str, VirtualMacs]) -> None:
        self._conf, self._macs = conf, macs
        self._known: set[str] = set()

    def read(self, instance: Instance) -> Iterator[ByNode]:
        """Yield the addresses of an instance. A node whose file lacks one gets it, too."""
        for lines in _matched(instance):
            line = next(iter(lines.values()))
            about = f"{line.whole} of vrrp_instance {instance.name}"
            if not _is_address(line):
                self._conf.note(line.place, f"{about}: {line.name!r} is no address, left out", unread=True)
                continue
            found = {node: self._on(node, block, lines.get(node, line)) for node, block in instance.blocks.items()}
            identity = str(ipaddress.ip_address(first_of(found).located))
            if identity in self._known:  # Two resources with one address could run on two nodes.
                self._conf.note(line.place, f"{about}: {first_of(found).ip} is there already, left out here")
                continue
            self._known.add(identity)
            yield found

    def _on(self, node: str, instance: Block, line: Block) -> Address:
        ip, options = line.name.partition("/")[0], self._options(line)
        if "peer" in options:  # keepalived then ignores the prefix length and the broadcast address.
            options.pop("brd", None)
        prefix = ipaddress.ip_address(ip).max_prefixlen if "peer" in options else self._prefix(line)
        if ":" in ip and "." in ip:  # The kernel and the agents write 2001:db8::192.0.2.1 without dots.
            ip = str(ipaddress.ip_address(ip))
        # `eth0:1` is the label of an address on eth0.
        nic, _, alias = (device(line) or instance.first("interface")).partition(":")
        vmac = self._macs[node].of(line)
        lifetime = options.pop("preferred_lft", "0" if prefix == ipaddress.IPV6LENGTH else "forever")
        if ":" in ip:
            options = {key: value for key, value in options.items() if key not in ("label", "brd", "scope")}
            options |= {"preferred_lft": lifetime} if lifetime.isdecimal() else {}
        elif alias:
            options.setdefault("label", f"{vmac.name if vmac else nic}:{alias}")
        if len(options.get("label", "")) > MAX_LABEL:  # The failed start would take the other addresses down, too.
            label = options.pop("label")
            self._conf.note(line.place, f"label {label} of {ip}: expected at most {MAX_LABEL} characters, left out")
        place = located(self._conf.root(node), instance, line)
        return Address(ip, prefix, self._macs[node].link(nic), options, vmac, place, line.place)

    def _prefix(self, address: Block) -> int:
        """Return the prefix length that keepalived gives an address."""
        meant = ipaddress.ip_interface(address.name)
        if "." not in address.name.partition("/")[2]:
            return meant.network.prefixlen
        self._conf.note(
            address.place,
            f"{address.name}: keepalived ignores a netmask with dots, so the length is 32 here, too. "
            f"For the whole network, write {meant}",
        )
        return ipaddress.IPV4LENGTH

    def _options(self, address: Block) -> dict[str, str]:
        """Return the options after an address: `label NAME ...`. Report those that no agent has."""
        found, words = {}, list(address.words)
        while words:
            word = words.pop(0)
            value = words.pop(0) if word in ADDRESS_OPTIONS and words else ""
            if word in ADDRESS_OPTIONS and not VALUE.fullmatch(value):
                self._conf.note(address.place, f"{address.whole}: {word} has no value, left out")
            elif word == "peer" and not (is_address(value) and (":" in value) == (":" in address.name)):
                self._conf.note(
                    address.place,
                    f"peer {value} of {address.name}: keepalived ignores it, so it is left out here, too. "
                    f"A peer is an address of the same family, without a prefix length",
                )
            elif word in OF_ADDRESSES:
                found[word] = value
            elif word not in ("dev", "no_track", "use_vmac"):
                self._conf.remainder.add(address.place, "address", word, of=address.name)
        return {key: value for key, value in found.items() if (key, value) != ("scope", "global")}

    def resources(self, unit: Unit, addresses: Sequence[ByNode]) -> dict[str, str]:
        """Return the statement of each resource by its name."""
        extras = {node: self._extras(node, unit, refreshes=bool(addresses)) for node in unit.priorities}
        every = [each for address in addresses for each in address.values()]
        special = any(any(each.values()) for each in extras.values()) or not all(each.is_plain for each in every)
        if special or len(addresses) > MAX_SINGLE:
            if all(INTERFACE.fullmatch(each.nic) for each in every):
                return self._together(unit, addresses, extras)
            self._conf.note(
                unit.place,
                f"{unit.title}: an address has no interface, so the addresses move one by one, without routes, rules, "
                f"refresh or flags. Add `interface` or `dev`",
                unread=special,
            )
        found: dict[str, str] = {}
        for address in addresses:
            name = self._conf.names.new(f"ip-{first_of(address).located.replace('%', '-')}")
            values = {node: each.parameters() for node, each in address.items()}
            found[name] = self._statement(name, "IPaddr", values, first_of(address).place, MONITOR_S)
        return found

    def _extras(self, node: str, unit: Unit, *, refreshes: bool) -> dict[str, str]:
        """Return the parameters that only ocf:vigil:Addresses has."""
        blocks = [each.blocks[node] for each in unit.on(node)]

        def setting(keyword: str) -> list[int]:
            general = [each.first(f"vrrp_{keyword}") for each in self._conf.root(node).all("global_defs")]
            given = (block.first(keyword) or next(filter(None, general), "0") for block in blocks)
            return list(filter(None, map(int, given)))

        refresh = setting("garp_master_refresh") if refreshes else []
        return {
            "routes": keepalived_routes.routes(self._conf, blocks),
            "rules": keepalived_routes.rules(self._conf, node, blocks),
            "refresh": str(min(refresh, default="")),
            "refresh_count": str(max(setting("garp_master_refresh_repeat"), default="")) if refresh else "",
        }

    def _together(
        self, unit: Unit, addresses: Sequence[ByNode], extras: Mapping[str, dict[str, str]]
    ) -> dict[str, str]:
        name, values = self._conf.names.new(unit.title), {}
        for node in (each.node for each in self._conf.files):  # The probe of a banned node needs parameters, too.
            own = [each.get(node) or first_of(each) for each in addresses]
            nic = own[0].device if own else ""
            values[node] = {
                "addresses": " ".join(each.word(nic) for each in own),
                "nic": nic,
                "vmacs": " ".join(dict.fromkeys(str(each.vmac) for each in own if each.vmac)),
                "state": "" if own else state_file(name),
                **extras.get(node, next(iter(extras.values()))),
            }
        seconds = min(MONITOR_S, *(int(each["refresh"] or MONITOR_S) for each in extras.values()))
        return {name: self._statement(name, "Addresses", values, unit.place, seconds)}

    def _statement(
        self, name: str, agent: str, values: Mapping[str, Mapping[str, str]], place: Place, seconds: int
    ) -> str:
        shared, rules = split_parameters(values)
        self._conf.places[name] = place
        return (
            primitive(name, f"ocf:vigil:{agent}", shared, operations=(f"monitor interval={seconds}s timeout=20s",))
            + rules
        )


def _is_address(line: Block) -> bool:
    try:
        ipaddress.ip_interface(line.name)
    except ValueError:
        return False
    return True


def _matched(instance: Instance) -> list[dict[str, Block]]:
    """Return the lines of each address in the nodes' files."""
    lines: dict[tuple[str, int], dict[str, Block]] = {}
    for node, block in instance.blocks.items():
        seen: Counter[str] = Counter()
        # An address may be on several interfaces, whose names and order differ between the files.
        for line in address_lines(block):
            # Its spelling and its prefix may differ, too.
            ip = str(ipaddress.ip_interface(line.name).ip) if _is_address(line) else line.name
            same = (key for key, each in lines.items() if key[0] == ip and node not in each)
            alike = (key for key in same if any(device(line) == device(each) for each in lines[key].values()))
            while node in lines.get((ip, seen[ip]), ()):
                seen[ip] += 1
            lines.setdefault(next(alike, (ip, seen[ip])), {})[node] = line
    return list(lines.values())
