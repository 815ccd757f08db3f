"""Find things that several nodes may use at a time, although only one should.

These are file systems, volume groups, pools, arrays, addresses and virtual machines.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from lxml import etree

from agents.common.known_agents import Kind
from crm.cib import claims
from crm.cib.settings import Reader
from crm.forecast.review.advice import Advice, some
from crm.forecast.review.dependencies import GROUP, PLACE, Dependencies
from crm.forecast.review.values import is_stopped, values
lazy from crm.policy.hosts import Hosts

SHARED: Final = frozenset(
    {
        *(
            "gfs2",
            "gfs",
            "ocfs2",
            "glusterfs",
            "nfs",
            "nfs4",
            "cifs",
            "smbfs",
            "ceph",
            "lustre",
            "gpfs",
            "vxfs",
            "beegfs",
        ),
        *("tmpfs", "none", "bind", "overlay", "iso9660", "squashfs", "fuse", "s3fs", "virtiofs", "9p"),
    }
)
"""File systems that several nodes may mount at once."""
_ONE_OWNER: Final = {"address": "set", "machine": "run", "pool": "import", "array": "assemble"}
"""The kinds of things that two resources cannot share even on one node, with what a resource does to them."""
_READ_ONLY: Final = frozenset({"ro", "bind", "rbind"})
_BY: Final = {
    "-U": "UUID=",
    "-L": "LABEL=",
    "/dev/disk/by-uuid/": "UUID=",
    "/dev/disk/by-label/": "LABEL=",
    "/dev/disk/by-partuuid/": "PARTUUID=",
}
"""Spellings of a device that mount(8) accepts, with the usual spelling."""

LINKS: Final = {
    "UUID": "/dev/disk/by-uuid",
    "LABEL": "/dev/disk/by-label",
    "PARTUUID": "/dev/disk/by-partuuid",
    "PARTLABEL": "/dev/disk/by-partlabel",
}
"""Folders in which udev keeps links to the devices."""
_MAPPED: Final = re.compile(r"/dev/mapper/((?:[^-]|--)+)-((?:[^-]|--)+)")
"""Another name of a logical volume: /dev/mapper/GROUP-VOLUME."""


@dataclass(frozen=True, slots=True)
class Thing:
    """A thing that only one node may use. `name`: the usual name. `harm`: what happens if two nodes use it.

    `advice`: what helps, apart from keeping the resources on one node. `same`: the
    identity of the thing. It is equal for different names of one device, if this machine has the device's links.
    `is_vital`: it runs twice or loses data if two nodes use it. Otherwise that only disturbs the clients.
    """

    kind: str
    name: str = field(compare=False)
    harm: str = field(compare=False)
    advice: str = field(default="", compare=False)
    same: str = ""
    is_vital: bool = field(default=True, compare=False)


def used_twice(cib: etree._Element) -> Iterator[Advice]:
    """Yield the things that a clone, or two resources, may use on several nodes at once."""
    users: dict[Thing, list[str]] = {}
    active: dict[Thing, list[str]] = {}
    settings = Reader(cib)
    for primitive, thing in _things(settings):
        name = str(primitive.get("id"))
        users.setdefault(thing, []).append(name)
        # An address may wait in a stopped resource to take over. A command that starts that one is judged anew.
        if thing.is_vital and not (thing.kind == "address" and is_stopped(settings, primitive)):
            active.setdefault(thing, []).append(name)
        clone = next(primitive.iterancestors("clone", "master"), None)
        if clone is not None and _instances_collide(settings, primitive, clone):
            # The instances of a unique clone of an address share its clients among them.
            is_shared = thing.kind == "address" and settings.is_unique(clone)
            yield Advice(
                f"{thing.kind}-everywhere",
                f"primitive {name}",
                f"clone {clone.get('id')} uses {thing.name} on several nodes at once: {thing.harm}; "
                f"use it without a clone{thing.advice}",
                endangers=(thing.same,) if thing.is_vital and not is_shared and not _has_one_host(cib, [name]) else (),
            )
    if twice := {thing: names for thing, names in users.items() if len(names) > 1}:
        yield from _of_rivals(cib, twice, active)


def _of_rivals(cib: etree._Element, users: dict[Thing, list[str]], active: dict[Thing, list[str]]) -> Iterator[Advice]:
    """Yield the advice about things with several users. `active`: those of the users that can do harm."""
    together = Dependencies(cib)
    for thing, names in users.items():
        if not _always_together(together, names):
            other_way = "delete one of them" if thing.kind in _ONE_OWNER else "put them into one group"
            rivals = active.get(thing, [])
            is_safe = len(rivals) < 2 or _always_together(together, rivals) or _has_one_host(cib, rivals)
            yield Advice(
                f"{thing.kind}-twice",
                f"primitive {names[1]}",
                f"{some(names)} use {thing.name} and may run on different nodes: {thing.harm}; give each its own, "
                f"or {other_way}",
                endangers=() if is_safe else (thing.same,) * len(rivals),
            )
        elif verb := _ONE_OWNER.get(thing.kind):
            yield Advice(
                f"{thing.kind}-twice",
                f"primitive {names[1]}",
                f"{some(names)} both {verb} {thing.name}: when one stops, the other has lost it, too; "
                "delete one of them",
            )


def _has_one_host(cib: etree._Element, names: list[str]) -> bool:
    """Return whether location constraints keep these resources on the same one of several nodes."""
    nodes, hosts = [node.get("uname", "") for node in cib.iterfind("configuration/nodes/node")], Hosts(cib)
    return len(nodes) > 1 and len({node for name in names for node in hosts.of(name, nodes)}) < 2


def _instances_collide(settings: Reader, primitive: etree._Element, clone: etree._Element) -> bool:
    # IPaddr2 can add the number of each instance to its address.
    numbered = settings.is_unique(clone) and settings.parameter(primitive, "unique_clone_address").is_true
    single = values(settings.document, clone, "meta_attributes").get("clone-max") == "1"
    return not (numbered or single or claims.row_of(settings, primitive).anycast)


def _things(settings: Reader) -> Iterator[tuple[etree._Element, Thing]]:
    """Yield each thing that only one node may use at a time, with the primitive that uses it."""
    primitives = settings.document.iterfind("configuration/resources//primitive")
    # A list may have one link-local address on several interfaces.
    found = [(primitive, each) for primitive in primitives for each in dict.fromkeys(claims.of(settings, primitive))]
    machines = {each.value for _, each in found if each.kind is Kind.MACHINE}
    for primitive, each in found:
        is_anycast = claims.row_of(settings, primitive).anycast
        if thing := _thing(each, settings.parameters(primitive), machines, is_anycast=is_anycast):
            yield primitive, thing


def _thing(claim: claims.Claimed, given: dict[str, str], machines: set[str], *, is_anycast: bool) -> Thing | None:
    """Return a claim as a thing for one node. None if several nodes may have it. `machines`: all that are claimed."""
    match claim.kind:
        case Kind.DEVICE:
            return _file_system(claim.value, given) if given.keys() & {"directory", "fstype"} else _device(claim.value)
        case Kind.ADDRESS:
            return _address(claim.value, given, is_anycast=is_anycast)
        case Kind.MACHINE:
            # Files of one name in two folders are two machines, so the file's name only counts against a plain name.
            name = guessed if (guessed := claims.guest_name(claim.value)) in machines else claim.value
            return Thing("machine", f"the virtual machine {name}", "its disk is destroyed", same=name)
        case Kind.VOLUME_GROUP if given.get("activation_mode") != "shared":
            return Thing("volume-group", f"the volume group {claim.value}", "its data is destroyed", same=claim.value)
        # With `auto`, a file names the arrays. `force_clones` is for a clustered array.
        case Kind.ARRAY if claim.value != "auto" and "force_clones" not in given:
            return Thing("array", f"the array {claim.value}", "its data is destroyed", same=_resolved(claim.value))
        case Kind.DNS_NAME:
            harm = "it changes back and forth"
            return Thing("dns-name", f"the DNS name {claim.value}", harm, same=claim.value, is_vital=False)
        case Kind.POOL:
            return Thing("pool", f"the pool {claim.value}", "its data is destroyed", same=claim.value)
    return None


def _file_system(device: str, given: dict[str, str]) -> Thing | None:
    """Return the device of a file system that only one node may mount. None for other file systems."""
    kind = given.get("fstype", "")
    if kind.partition(".")[0] in SHARED or set(given.get("options", "").split(",")) & _READ_ONLY:
        return None
    return _device(device, ", or with a cluster file system (gfs2, ocfs2)")


def _device(device: str, advice: str = "") -> Thing | None:
    """Return a block device, whatever it is called: by its path, its UUID or its label."""
    for spelling, same in _BY.items():
        if device.startswith(spelling):
            device = same + device.removeprefix(spelling).strip()
    if volume := _MAPPED.fullmatch(device):
        # The device mapper doubles each hyphen of a name.
        device = f"/dev/{volume[1].replace('--', '-')}/{volume[2].replace('--', '-')}"
    if not (device.startswith("/") or device.partition("=")[0] in LINKS):
        return None
    device = device.rstrip("/")
    return Thing("device", f"the device {device}", "its file system is destroyed", advice, _resolved(device))


def _resolved(device: str) -> str:
    """Return the path to which this machine's links lead, or the name itself if there is no such link here."""
    kind, _, value = device.partition("=")
    link = Path(LINKS[kind], value) if kind in LINKS else Path(device)
    try:
        return str(link.resolve(strict=True))
    except OSError:
        return device


def _address(address: str, given: dict[str, str], *, is_anycast: bool) -> Thing | None:
    """Return an address that only one node may have. None for other addresses.

    Servers behind a load balancer share an address on their loopback device. `lvs_support` does not count: it
    puts the address there only while the resource is stopped.
    """
    if given.get("nic", "").startswith("lo") or given.get("clusterip_hash"):
        return None
    if re.match(r"fe[89ab].:", address) and given.get("nic"):  # Each link has link-local addresses of its own.
        address += f"%{given['nic']}"
    if space := given.get("network_namespace"):
        address += f" in {space}"
    # No neighbour asks for an address on a dummy device, so only a route leads to it.
    is_local = is_anycast or given.get("nic", "").startswith("dummy") or address.startswith("127.") or address == "::1"
    return Thing("address", f"the address {address}", "two machines answer for it", same=address, is_vital=not is_local)


def _always_together(found: Dependencies, names: list[str]) -> bool:
    """Return whether groups and mandatory colocations keep these resources on one node."""
    # Two resources beside one clone may be beside different instances. Those that need its promotion are not.
    spread = {name for name, each in found.resources.items() if each.xpath("ancestor-or-self::clone")}
    bonds = (need for need in found.needs if need.kind in (GROUP, PLACE) and need.firm)
    pairs = [
        (each.first, each.second) for each in bonds if each.kind == GROUP or each.promoted or each.first not in spread
    ]
    pairs += [
        (name, member)
        for name, each in found.resources.items()
        if each.tag == "group"
        for member in found.members(name)
    ]
    reached, grown = {names[0]}, True
    while grown:
        more = {name for pair in pairs if reached & set(pair) for name in pair} - reached
        reached, grown = reached | more, bool(more)
    return reached >= set(names)
