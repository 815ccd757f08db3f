"""Says which resources serve the clients of an address.

Theory of operation. They are the other members of its group, and the service that it is tied to. An address without
such resources, as that of a router, is left out: its connections end on other machines, and outlive a move.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Final

lazy from lxml.etree import _Element

from agents.common.known_agents import CLOUD_ADDRESS, IPADDR
from crm.cib import addresses, claims
from crm.cib.settings import Reader
from crm.policy import service_parts
from crm.policy.replicas.folders import with_promoted

OPTION: Final = "hold-connections"


@dataclass(frozen=True, slots=True)
class ServedAddress:
    """An address, its resource, and the primitives behind it."""

    ip: str
    resource: str
    servers: frozenset[str]
    needs_promotion: bool
    """The servers serve this address only while they are promoted."""
    stopped: frozenset[str]
    """Those of its resource and its servers that somebody has stopped on purpose."""


def read(settings: Reader) -> Iterator[ServedAddress]:
    """Yield the addresses for whose clients the cluster cares."""
    cib = settings.document
    wanted = {ip: each for each in cib.iterfind("configuration/resources//primitive") if (ip := _own(settings, each))}
    if not wanted:
        return
    tops = service_parts.tops(cib)
    for_reading = service_parts.accessories(cib)
    behind: dict[str, list[_Element]] = {}
    for name, ips in addresses.of_services(cib).items():
        for ip in ips:
            behind.setdefault(ip, []).append(tops[for_reading.get(name, name)])
    clones = {top for found in behind.values() for top in found if settings.is_promotable(top)}
    followers = {tied for clone in clones for tied in with_promoted(cib, clone.get("id", ""))}
    stops_all = settings.option("stop-all-resources").is_true
    for ip, primitive in wanted.items():
        members = [each for top in behind.get(ip, ()) for each in top.iter("primitive")]
        servers = [each for each in members if claims.row_of(settings, each).holds_data]
        name = primitive.get("id", "")
        needs_promotion = not followers.isdisjoint((name, tops[name].get("id")))
        stopped = [each for each in (primitive, *servers) if stops_all or _is_stopped(settings, each, needs_promotion)]
        if servers:
            yield ServedAddress(ip, name, _ids(servers), needs_promotion, _ids(stopped))


def _own(settings: Reader, primitive: _Element) -> str:
    """Return the address that a resource sets, if its connections are to be held; "" otherwise."""
    if not (ip := addresses.set_by(settings, primitive)):
        return ""
    option = settings.meta(primitive, OPTION)
    is_vigils = any(claims.uses(settings, primitive, row) for row in (IPADDR, CLOUD_ADDRESS))
    try:
        # Each link has link-local addresses of its own, so the address alone does not say what to hold.
        is_usable = ip_address(ip).version == 4 or not (ip_address(ip).is_link_local or "%" in ip)
    except ValueError:  # The agent reports that.
        return ""
    return ip if is_usable and (option.is_true if option.is_valid else is_vigils) else ""


def _is_stopped(settings: Reader, primitive: _Element, needs_promotion: bool) -> bool:
    role = settings.meta(primitive, "target-role").word
    return role == "stopped" or (needs_promotion and role in ("unpromoted", "slave"))


def _ids(primitives: list[_Element]) -> frozenset[str]:
    return frozenset(each.get("id", "") for each in primitives)
