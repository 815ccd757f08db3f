"""Finds out from the configuration whether the cluster leaves a database alone on a node (sans-I/O).

A keeper does not load the policy engine. So it cannot evaluate rules, and ignores the sets that have one.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final
from xml.etree.ElementTree import Element

XPATH: Final = (
    "/cib/configuration/crm_config | /cib/configuration/nodes | /cib/configuration/rsc_defaults"
    " | /cib/configuration/resources/*[.//primitive[@id='{}']]"
)
"""The parts that decide it, with the id of the primitive."""
_TRUE: Final = ("true", "yes", "y", "on", "1")
_FALSE: Final = ("false", "no", "n", "off", "0")


def is_set(parts: Element, resource: str, node: str) -> bool:
    """Return whether the cluster, the node or the resource is in maintenance, or the resource is not managed."""
    members = (each for each in parts.iter("node") if each.get("uname") == node)
    holders = [each for each in parts.iter() if each.tag in ("clone", "master", "group", "primitive")]
    lineage = [each for each in holders if any(leaf.get("id") == resource for leaf in each.iter("primitive"))]
    meta = [*reversed(lineage), *parts.iter("rsc_defaults")]
    return (
        _first(parts.iter("crm_config"), "cluster_property_set", "maintenance-mode") in _TRUE
        or _first(members, "instance_attributes", "maintenance") in _TRUE
        or _first(meta, "meta_attributes", "maintenance") in _TRUE
        or _first(meta, "meta_attributes", "is-managed") in _FALSE
    )


def _first(holders: Iterable[Element], kind: str, name: str) -> str:
    sets = (each for holder in holders for each in holder.findall(kind) if each.find("rule") is None)
    pairs = (pair for each in sets for pair in each.findall("nvpair") if pair.get("name") == name)
    return next((pair.get("value", "").lower() for pair in pairs), "")
