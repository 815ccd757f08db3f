"""Says which resources make up a service.

Theory of operation. A service is a top-level resource with its members. Some parts cannot be members, because a
group holds no clone: the mirror of a service's folders, its volume with DRBD, and the address of a database's primary.
Their agents and colocations identify them, so users may rename them.

A database may also have accessories: a meter of its delay, and an address for reading. It takes writes without them.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from lxml.etree import _Element

from agents.common.formats.replication_record import CONDITION
from agents.common.known_agents import VOLUME, Kind, Replication
from crm.cib import claims
from crm.cib.settings import Reader
from crm.policy.related import meters
from crm.policy.replicas import folders

_RESOURCES: Final = ("primitive", "group", "clone", "master", "bundle")
_DATABASES: Final = (Replication.KEEPER, Replication.SCORED, Replication.MEASURED)


def tops(cib: _Element) -> dict[str, _Element]:
    """Return the top-level element of each resource, by the resource's id."""
    return {
        each.get("id", ""): top for top in cib.iterfind("configuration/resources/*") for each in top.iter(*_RESOURCES)
    }


def owners(cib: _Element) -> dict[str, str]:
    """Return the service of each top-level resource that is an essential part. No such service is a part itself."""
    settings, found = Reader(cib), {}
    replicated = {clone: kind for clone, _, kind in _replicated(cib, settings)}
    top_of = tops(cib) if replicated else {}
    for clone, kind in replicated.items():
        if kind is Replication.FOLDERS and (service := folders.service_of(cib, clone)):
            found[clone] = top_of[service].get("id", "")
        elif kind not in _DATABASES:
            found.update(_of_volume(cib, settings, clone, top_of))
        else:
            tied = (top_of[name] for name in folders.with_promoted(cib, clone) if name in top_of)
            found.update({each.get("id", ""): clone for each in tied if _is_address(settings, each)})
    return {part: service for part, service in found.items() if service not in found}


def accessories(cib: _Element) -> dict[str, str]:
    """Return the database's clone of each top-level resource that is only its meter, or its address for reading."""
    settings = Reader(cib)
    clones = {name: clone for clone, name, kind in _replicated(cib, settings) if kind in _DATABASES}
    if not clones:
        return {}
    top_of, essential = tops(cib), owners(cib)
    found = {
        top_of[meter].get("id", ""): clones[measured]
        for meter, measured in meters(cib)
        if measured in clones and len(list(top_of[meter].iter("primitive"))) == 1
    }
    by_attribute = {CONDITION.format(name): clone for name, clone in clones.items()}
    for location in cib.iterfind("configuration/constraints/rsc_location[rule]"):
        attributes = {each.get("attribute", "") for each in location.iter("expression")}.intersection(by_attribute)
        top = top_of.get(location.get("rsc", ""))
        if len(attributes) == 1 and top is not None and _is_address(settings, top):
            found[top.get("id", "")] = by_attribute[attributes.pop()]
    return {part: clone for part, clone in found.items() if part not in (*essential, *essential.values())}


def _replicated(cib: _Element, settings: Reader) -> Iterator[tuple[str, str, Replication]]:
    """Yield the ids of clone and primitive of all replicated data, and their kind."""
    for tag in ("clone", "master"):
        for clone in cib.iterfind(f"configuration/resources/{tag}"):
            for each in clone.iterchildren("primitive"):
                if kind := claims.row_of(settings, each).replication:
                    yield clone.get("id", ""), each.get("id", ""), kind


def _of_volume(cib: _Element, settings: Reader, clone: str, top_of: Mapping[str, _Element]) -> dict[str, str]:
    """Return the service of a volume's clone and mount. Others may follow the mount, too; the first one has made it."""
    tied = (top_of[name] for name in folders.with_promoted(cib, clone) if name in top_of)
    mounts = [each.get("id", "") for each in tied if each.tag == "primitive" and claims.uses(settings, each, VOLUME)]
    for each in cib.iterfind("configuration/constraints/rsc_colocation") if mounts else ():
        if each.get("with-rsc") in mounts and (service := top_of.get(each.get("rsc", ""))) is not None:
            return dict.fromkeys((clone, *mounts), service.get("id", ""))
    return {}


def _is_address(settings: Reader, top: _Element) -> bool:
    rows = (claims.row_of(settings, each) for each in top.iter("primitive"))
    return all((row.claim(Kind.ADDRESS) or row.leads_clients) and not row.holds_data for row in rows)


def outside(cib: _Element, names: Iterable[str]) -> list[str]:
    """Return the top-level parts of the named services. A cloned resource stands for its clone."""
    found = owners(cib) | accessories(cib)
    top_of = tops(cib) if found else {}
    meant = {top_of[name].get("id") if top_of[name].tag != "group" else name for name in names if name in top_of}
    return [part for part, service in found.items() if service in meant]


def of(cib: _Element, name: str) -> list[str]:
    """Return the ids of a resource, its members and its parts. An unknown name stands for itself."""
    meant = {name, *outside(cib, [name])}
    every = (each for top in cib.iterfind("configuration/resources/*") for each in top.iter(*_RESOURCES))
    inner = (part.get("id", "") for each in every if each.get("id") in meant for part in each.iter(*_RESOURCES))
    return list(dict.fromkeys((name, *inner)))
