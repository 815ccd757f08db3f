"""Copies a part of a CIB, so that a question about some resources of a large cluster has a quick answer."""

import re
from collections.abc import Callable, Collection, Container
from copy import deepcopy
from typing import Final

from lxml.etree import Element, _Element

from crm.policy.model import ClusterState, Primitive
from crm.policy.values import base_name

_RESOURCES: Final = ("primitive", "group", "clone", "master", "bundle")
_NAMING: Final = ("rsc", "with-rsc", "first", "then")
"""Attributes with which a constraint names a resource."""
_OF_A_RESOURCE: Final = re.compile(r"(?:fail-count|last-failure|master)-([^#:]+)")
_HOLDERS: Final = frozenset(
    ("cib", "configuration", "resources", "constraints", "status", "node_state", "lrm", "lrm_resources")
) | {"transient_attributes", "instance_attributes"}
"""Elements whose children are chosen one by one. All others are copied as a whole."""


def of_resources(state: ClusterState, tops: Collection[str]) -> _Element:
    """Return a copy of the CIB with only these top-level resources."""
    inside = ids_inside(state)
    return excerpt(state.cib, {name for top in tops for name in inside[top]})


def ids_inside(state: ClusterState) -> dict[str, set[str]]:
    """Return the ids of each top-level resource and of its parts, as the configuration has them."""
    found: dict[str, set[str]] = {}
    for rsc in state.all_resources:
        found.setdefault(rsc.outermost.id, set()).add(
            rsc.config_id if isinstance(rsc, Primitive) else base_name(rsc.id)
        )
    return found


def excerpt(cib: _Element, kept: Container[str]) -> _Element:
    """Return a copy of the CIB with the definitions and histories of these resources, and without those of others."""
    # Only what is kept is copied: the rest may be a hundred times as much.
    dropped: set[str | None] = set()
    for top in cib.iterfind("configuration/resources/*"):
        names = [each.get("id") for each in top.iter(*_RESOURCES)]
        if not any(name in kept for name in names):
            dropped.update(names)

    def is_needed(element: _Element) -> bool:
        if element.tag in _RESOURCES:
            return element.get("id") not in dropped
        if element.tag == "lrm_resource":
            return base_name(element.get("id", "")) in kept
        if element.tag == "nvpair":
            owner = _OF_A_RESOURCE.match(element.get("name", ""))
            return owner is None or owner[1] not in dropped
        return not any(element.get(key) in dropped for key in _NAMING)

    return _copy(cib, is_needed)


def _copy(element: _Element, is_needed: Callable[[_Element], bool]) -> _Element:
    if element.tag not in _HOLDERS:
        return deepcopy(element)
    copy = Element(element.tag, {str(name): str(value) for name, value in element.attrib.items()})
    copy.extend(_copy(each, is_needed) for each in element if isinstance(each.tag, str) and is_needed(each))
    return copy
