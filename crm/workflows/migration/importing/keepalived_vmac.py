"""Finds the interfaces that keepalived makes for `use_vmac`, with the names that it gives them.

Black-box runs of keepalived 2.2.7 show the names. In the order of the file, each interface gets the first free one of
vrrp.ID, vrrp6.ID (only for IPv6), vrrp1.ID, vrrp2.ID and so on. An address of the other family stays on the parent.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import chain, count
from typing import Final

from crm.workflows.migration.importing.blocks import Block
from crm.workflows.migration.importing.keepalived_conf import Conf, address_lines, device, speaks_ipv6, split_parameters
from crm.workflows.migration.importing.result import Place, primitive

HARDWARE_ADDRESS: Final = re.compile(r"[0-9a-fA-F]{1,2}(:[0-9a-fA-F]{1,2}){4,5}:?")


@dataclass(frozen=True, slots=True)
class VirtualMac:
    name: str
    parent: str
    mac: str

    def __str__(self) -> str:
        """Return a word of the parameter `vmacs`."""
        return f"{self.name},{self.parent},{self.mac}"


class VirtualMacs:
    """The virtual interfaces of one node."""

    def __init__(self, conf: Conf, node: str) -> None:
        self._conf, self._root = conf, conf.root(node)
        self.named: dict[str, VirtualMac] = {}
        self._of_line: dict[int, VirtualMac] = {}
        for instance in self._root.all("vrrp_instance"):
            self._read(instance)

    def of(self, address: Block) -> VirtualMac | None:
        """Return the virtual interface for the line of an address."""
        return self._of_line.get(id(address)) or self.named.get(device(address))

    def link(self, nic: str) -> str:
        """Return the interface that shows the link of `nic`. A virtual one is down on a backup."""
        return self.named[nic].parent if nic in self.named else nic

    def _read(self, instance: Block) -> None:
        own, for_all = instance.one("use_vmac"), instance.one("use_vmac_addr")
        lines, nic = address_lines(instance), instance.first("interface").partition(":")[0]
        ipv6 = speaks_ipv6(instance)
        made = {(nic, ipv6): self._make(instance, nic, ipv6, own)} if own else {}
        for line in lines:
            key = device(line).partition(":")[0] or nic, ":" in line.name
            asked = for_all is not None or "use_vmac" in line.words
            if asked and key not in made:
                made[key] = self._make(instance, *key, None)
            if (asked or key == (nic, ipv6)) and (found := made.get(key)):
                self._of_line[id(line)] = found

    def _make(self, instance: Block, parent: str, ipv6: bool, line: Block | None) -> VirtualMac | None:
        """Add an interface. `line`: the instance's `use_vmac`. The usual hardware address is that of RFC 9568 7.3."""
        keyword = "use_vmac_addr" if line is None and instance.one("use_vmac_addr") else "use_vmac"
        numbers = [int(each.words[0]) for each in instance.inside if each.name == "virtual_router_id"]
        place, words = instance.place_of(keyword), line.words if line else ()
        if not numbers or not parent:
            missing = "interface" if numbers else "virtual_router_id"
            self._conf.note(place, f"{keyword} of {instance.whole}: there is no {missing}, left out")
            return None
        given = next(filter(HARDWARE_ADDRESS.fullmatch, words), f"00:00:5e:00:0{1 + ipv6}")
        octets = [*(int(each, 16) for each in given.split(":") if each), numbers[-1]][:6]
        keywords = ("vmac_prefix",) if line else ("vmac_addr_prefix", "vmac_prefix")
        prefix = next(
            filter(None, (each.first(key) for key in keywords for each in self._root.all("global_defs"))), "vrrp"
        )
        usual = (f"{prefix}{each}.{numbers[-1]}" for each in chain(("", "6") if ipv6 else ("",), count(1)))
        name = next(each for each in chain(_names(words), usual) if each not in self.named)
        if "group" in words and name != "group":
            self._conf.note(place, f"{keyword} of {instance.whole}: {name} is not put into a group of links")
        made = self.named[name] = VirtualMac(name, parent, ":".join(f"{each:02x}" for each in octets))
        self._conf.note(
            place,
            f"{keyword} of {instance.text}: {made.mac} moves with the addresses. {name} is down on a backup. "
            f"For IPv4, their interface gets arp_ignore=1 and arp_announce=2",
        )
        return made


def _names(words: Sequence[str]) -> Iterator[str]:
    """Yield the name in `use_vmac [[name] NAME] [ADDRESS] [netlink_notify_msg] [group GROUP]`."""
    rest = iter(words)
    for word in rest:
        if word == "name":
            yield next(rest, word)
        elif word == "group":
            next(rest, None)
        elif word != "netlink_notify_msg" and not HARDWARE_ADDRESS.fullmatch(word):
            yield word


def keep_interfaces(conf: Conf, macs: dict[str, VirtualMacs]) -> None:
    """Add the clone that keeps the virtual interfaces on all nodes."""
    given = {node: {"vmacs": " ".join(map(str, each.named.values()))} for node, each in macs.items() if each.named}
    if not given:
        return
    shared, rules = split_parameters(given)
    name, clone, place = conf.names.new("vmac"), conf.names.new("vmacs"), Place(conf.files[0].source.name)
    monitor = ("monitor interval=5s timeout=20s",)
    conf.say(name, place, primitive(name, "ocf:vigil:VirtualMAC", shared, operations=monitor) + rules)
    conf.say(clone, place, f"clone {clone} {name}")
    for node in (each for each in macs if each not in given):
        ban = conf.names.new(f"{clone}-not-on-{node}")
        conf.say(ban, place, f"location {ban} {clone} -inf: {node}")
