"""Says which meta-attributes every service gets that Vigil writes, and gives them to the services of earlier releases.

`crm protect` and the wizards all take them from here. A value that the user has set, also in `rsc_defaults`, stays.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from lxml.etree import _Element

from agents.common import known_agents
from crm.admin.verbs.lifecycle import resource_in
from crm.cib import claims, nvpairs
from crm.cib.nvpairs import META
from crm.cib.records.node_faults import OPTION
from crm.cib.settings import Reader
from crm.policy import service_parts

RETRY: Final[Mapping[str, str]] = {"failure-timeout": "60s"}
"""Without this, one failed start bans a resource from its node for good. After one on each node, it stays down."""
SERVICE: Final[Mapping[str, str]] = {**RETRY, OPTION: "true"}
"""For all that serves clients. Monitors and other helpers get only `RETRY`."""


def give(root: _Element, top: _Element, wanted: Mapping[str, str] = SERVICE) -> list[str]:
    """Set those of the meta-attributes that none of a resource's primitives has. Return their names."""
    missing = [name for name in wanted if not _has(Reader(root), top, name)]
    for name in missing:
        nvpairs.put(root, top, META, name, wanted[name])
    return missing


def _has(settings: Reader, top: _Element, name: str) -> bool:
    """Return whether a resource has a value. That of one member decides whether the whole service leaves."""
    return bool(settings.meta(top, name).given) or (
        name == OPTION and any(settings.meta(each, name).given for each in top.iter("primitive"))
    )


def words(cib: _Element | None, wanted: Mapping[str, str]) -> str:
    """Return the meta-attributes for a new resource as NAME=VALUE, without those that `rsc_defaults` has."""
    preset = {} if cib is None else Reader(cib).defaults("rsc_defaults")
    return " ".join(f"{name}={value}" for name, value in wanted.items() if name not in preset)


def outdated(cib: _Element) -> list[str]:
    """Return the services that an earlier release has written, and for which nobody has set `leave-unfit-node`."""
    settings, tops = Reader(cib), {each.get("id", ""): each for each in cib.iterfind("configuration/resources/*")}
    locations = {each.get("id") for each in cib.iterfind("configuration/constraints/rsc_location")}
    own = [name for name, top in tops.items() if _is_generated(settings, top, locations)]
    lacking = [name for name in own if not _has(settings, tops[name], OPTION)]
    owners = service_parts.owners(cib) if lacking else {}
    chosen = {service for part, service in owners.items() if _has(settings, tops[part], OPTION)}
    return [name for name in lacking if name not in chosen]


def _is_generated(settings: Reader, top: _Element, locations: set[str | None]) -> bool:
    """Recognise the work of `crm protect` and of the wizards for databases. Earlier releases left no mark."""
    for each in top.iter("primitive"):
        if top.tag == "clone":
            if f"{each.get('id')}-servers" in locations and claims.row_of(settings, each).wizard:
                return True
        elif each.get("class") == "systemd":
            if claims.looks_protected(settings, each):
                return True
        elif each.get("provider") == "vigil" and each.get("type") in (
            known_agents.MACHINE.type,
            known_agents.CONTAINER.type,
        ):
            return True
    return False


def renew(cib: _Element, names: Iterable[str]) -> dict[str, list[str]]:
    """Give the meta-attributes to services and their parts. Return the new ones by resource. No names: `outdated`."""
    tops = service_parts.tops(cib)
    meant = [tops[resource_in(cib, name).get("id", "")].get("id", "") for name in names] or outdated(cib)
    owners, added = service_parts.owners(cib), {}
    services = list(dict.fromkeys(owners.get(name, name) for name in meant))
    for service in services:
        family = [tops[name] for name in (service, *service_parts.outside(cib, [service]))]
        is_decided = any(_has(Reader(cib), each, OPTION) for each in family)
        for top in family:
            is_helper = top.get("class") == "stonith" or (top.tag == "clone" and not Reader(cib).is_promotable(top))
            follows = top.get("id") in owners  # One switch on the service also counts for its mirror or address.
            added[top.get("id", "")] = give(cib, top, RETRY if is_decided or is_helper or follows else SERVICE)
    return {name: new for name, new in added.items() if new}
