"""Reads what the availability record needs of the configuration. It costs far less than a decision."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from lxml import etree

from crm.cib import nvpairs
from crm.policy.settings import Settings
from crm.policy.values import truthy

_RESOURCES: Final = ("primitive", "group", "clone", "master", "bundle")


@dataclass(frozen=True, slots=True)
class Services:
    """The configured primitives and bundles. No monitor checks what is `unwatched`, because it is in maintenance."""

    primitives: frozenset[str] = frozenset()
    bundles: tuple[str, ...] = ()
    promotable: frozenset[str] = frozenset()
    all_unwatched: bool = False
    unwatched: frozenset[str] = frozenset()
    unwatched_nodes: frozenset[str] = frozenset()
    scheduled: bool = False
    """Whether a rule can begin or end a maintenance without a change of the CIB."""

    def configured(self, name: str) -> str:
        """Return a primitive's own id, or the bundle of a part such as `web-podman-0`. Empty for other names."""
        if name in self.primitives:
            return name
        return max((each for each in self.bundles if is_part(name, each)), key=len, default="")


def is_part(name: str, bundle: str) -> bool:
    """Return whether a bundle gives this name to a container, an address or a connection."""
    rest = name.removeprefix(f"{bundle}-")
    return rest != name and (rest.isdecimal() or rest.startswith(("docker-", "podman-", "rkt-", "ip-")))


def read(document: etree._Element, now_s: int) -> Services:
    """Return the services of a CIB."""
    settings = Settings(document, now_s)
    tops = list(document.iterfind("configuration/resources/*"))
    switches = [
        pair
        for section in ("configuration", "status/node_state/transient_attributes")
        for pair in _found(document, f"{section}//nvpair[starts-with(@name, 'maintenance')]")
    ]
    owners = {owner for pair in switches for owner in _found(pair, "../..")}
    return Services(
        primitives=frozenset(each.get("id", "") for top in tops for each in top.iter("primitive")),
        bundles=tuple(top.get("id", "") for top in tops if top.tag == "bundle"),
        promotable=frozenset(
            each.get("id", "") for top in tops if _is_promotable(top, settings) for each in top.iter("primitive")
        ),
        all_unwatched=truthy(settings.option("maintenance-mode")),
        unwatched=frozenset(_unwatched(tops, owners, settings)),
        unwatched_nodes=_unwatched_nodes(owners, settings),
        scheduled=not all(map(nvpairs.is_plain, switches)),
    )


def _found(document: etree._Element, path: str) -> list[etree._Element]:
    found = document.xpath(path)
    return [each for each in found if etree.iselement(each)] if isinstance(found, list) else []


def _is_promotable(top: etree._Element, settings: Settings) -> bool:
    if top.tag == "bundle":
        return any(each.get("promoted-max", each.get("masters", "0")) != "0" for each in top.iterchildren("*"))
    return top.tag == "master" or (top.tag == "clone" and truthy(settings.own(top, nvpairs.META, "promotable")))


def _unwatched(tops: list[etree._Element], owners: set[etree._Element], settings: Settings) -> Iterator[str]:
    """Yield the resources in maintenance. An own value goes before the template's, the parents' and the default."""
    values = {each: value for each in owners if (value := settings.own(each, nvpairs.META, "maintenance"))}
    default = next((value for each, value in values.items() if each.tag == "rsc_defaults"), None)
    templates = {each.get("id"): each for each in values if each.tag == "template"}
    for resource in (each for top in tops if values for each in top.iter("primitive", "bundle")):
        sources = (resource, templates.get(resource.get("template"), resource), *resource.iterancestors(*_RESOURCES))
        if truthy(next((values[each] for each in sources if each in values), default)):
            yield resource.get("id", "")


def _unwatched_nodes(owners: set[etree._Element], settings: Settings) -> frozenset[str]:
    values = {
        node.get("uname", ""): value
        for tag, path in (("node", "."), ("transient_attributes", ".."))
        for owner in owners
        if owner.tag == tag and (value := settings.own(owner, nvpairs.PARAMETERS, "maintenance"))
        for node in _found(owner, path)
    }
    return frozenset(name for name, value in values.items() if truthy(value))
