"""Derives what the resources require of a member, from the configuration alone.

A file system that the cluster mounts is no requirement. A spare cannot prove it, and a probe would hinder its unmount.
But a volume of `crm protect --data` lies on a disk of each node, and that disk is a requirement.
"""

import ipaddress
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Network
from typing import Final, NamedTuple

from lxml.etree import _Element

from agents.common import known_agents
from agents.common.formats import address_list
from agents.common.known_agents import Kind as Claim
from crm.cib import claims
from crm.cib.records.node_faults import OPTION, Kind
from crm.cib.settings import Reader
from crm.policy import service_parts
from crm.policy.related import related

_DEFAULTS: Final = {"default": ("0.0.0.0/0", "::/0")}


class Requirement(NamedTuple):
    """What one top-level resource needs. `place`: an address, a network or a path.

    `nic`: the interface, if a person has named it. `holds`: the resource has its data or its address there. `volume`:
    it needs the disk below that volume. `writes`: it cannot work if that disk is read-only.
    """

    kind: Kind
    resource: str
    place: str = ""
    nic: str = ""
    holds: bool = True
    volume: str = ""
    writes: bool = True


@dataclass(frozen=True, slots=True)
class Requirements:
    """`inspected`: the top-level resource of each primitive whose inspection may find further folders.

    `leaving`: the top-level resources that leave an unfit node. `mounted`: the mount points of the cluster's resources.
    `programs`: the top-level resources that cannot work without the disk of the operating system.
    `routed`: the networks whose routes are resources, so that they come and go.
    """

    stated: tuple[Requirement, ...] = ()
    inspected: tuple[tuple[str, str], ...] = ()
    leaving: frozenset[str] = frozenset()
    mounted: frozenset[str] = frozenset()
    programs: frozenset[str] = frozenset()
    routed: frozenset[IPv4Network | IPv6Network] = frozenset()


class _Primitive(NamedTuple):
    id: str
    top: str
    row: known_agents.Row
    parameters: dict[str, str]
    standard: str
    type: str
    leaves: bool

    def claimed(self, *kinds: Claim) -> list[str]:
        return [each.value for each in claims.claimed(self.row, self.parameters) if each.kind in kinds]

    @property
    def may_mount(self) -> bool:
        """Whether it may bring a file system whose mount point the configuration does not name."""
        if self.standard == "systemd":
            return self.type.endswith("mount")
        return self.row is known_agents.UNKNOWN or self.row.claim(Claim.POOL) is not None


def of(document: _Element, node: str, system_folder: str) -> Requirements:
    """Return the requirements on one member. `system_folder`: a folder on the disk of the operating system."""
    primitives = list(_primitives(document, node))
    owners, together = service_parts.owners(document), related(document, ("rsc_colocation",))
    services = {owners.get(each.top, each.top) for each in primitives if each.leaves}
    leaving = frozenset(each.top for each in primitives if owners.get(each.top, each.top) in services)
    mounting: dict[int, set[str]] = {}
    for each in primitives:
        mounting.setdefault(together[each.top], set()).update([each.id] if each.may_mount else ())
    settled = [each for each in primitives if mounting[together[each.top]] <= {each.id}]
    found = [requirement for each in primitives for requirement in _networks(each)]
    for each in settled:
        folders = each.claimed(Claim.DATA_FOLDER, Claim.MIRRORED_FOLDER)
        found += (Requirement(Kind.DISK, each.top, path) for path in folders if path.startswith("/"))
    for each in (each for each in primitives if each.row is known_agents.VOLUME):
        found.append(Requirement(Kind.DISK, each.top, volume=each.parameters.get("volume", "")))
    found += (Requirement(Kind.PROCESS, each.top, holds=False) for each in primitives)
    programs = frozenset(each.top for each in primitives if each.row.holds_data)
    found += (Requirement(Kind.DISK, each, system_folder, holds=False) for each in sorted(programs & leaving))
    mounted = frozenset(path for each in primitives for path in each.claimed(Claim.MOUNT_POINT))
    inspected = tuple((each.id, each.top) for each in settled)
    return Requirements(tuple(dict.fromkeys(found)), inspected, leaving, mounted, programs, _routed(primitives))


def _primitives(document: _Element, node: str) -> Iterator[_Primitive]:
    settings = Reader.agreed(document)
    for top in document.iterfind("configuration/resources/*"):
        for each in top.iter("primitive") if top.tag != "bundle" else ():
            agent = settings.definition(each)
            if (standard := agent.get("class", "")) != "stonith":
                row, given = claims.row_of(settings, each), settings.parameters(each, node)
                leaves = settings.meta(each, OPTION).is_true
                yield _Primitive(
                    each.get("id", ""), top.get("id", ""), row, given, standard, agent.get("type", ""), leaves
                )


def _routed(primitives: Iterable[_Primitive]) -> frozenset[IPv4Network | IPv6Network]:
    found: set[IPv4Network | IPv6Network] = set()
    for text in (each.parameters.get("destination", "") for each in primitives if each.row is known_agents.ROUTE):
        with suppress(ValueError):  # The agent reports a wrong destination.
            found.update(ipaddress.ip_network(each, strict=False) for each in _DEFAULTS.get(text, (text,)))
    return frozenset(found)


def _networks(primitive: _Primitive) -> Iterator[Requirement]:
    """Yield the addresses that clients reach on a local network. A routed address has its session with the routers."""
    given = primitive.parameters
    named = {claims.spell_address(each.ip): each.nic for each in address_list.read(given)}
    for word in () if primitive.row.anycast else primitive.claimed(Claim.ADDRESS):
        text = claims.spell_address(word.partition(",")[0])
        with suppress(ValueError):  # The agent reports a wrong address.
            if not ipaddress.ip_address(text).is_loopback:
                nic = named.get(text, given.get("nic", ""))
                yield Requirement(Kind.NETWORK, primitive.top, text, nic.partition(":")[0])
