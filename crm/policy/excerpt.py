"""Copies a part of a CIB, so that a question about some resources of a large cluster has a quick answer."""

from __future__ import annotations

from collections.abc import Collection, Container
from copy import deepcopy

from lxml.etree import Element, _Element

from crm.policy.model import ClusterState, Primitive


def of_resources(state: ClusterState, tops: Collection[str]) -> _Element:
    """Return a copy of the CIB with only these top-level resources."""
    parts = (rsc for rsc in state.all_resources if rsc.outermost.id in tops)
    return excerpt(state.cib, {rsc.config_id if isinstance(rsc, Primitive) else rsc.id for rsc in parts})


def excerpt(cib: _Element, kept: Container[str]) -> _Element:
    """Return a copy of the CIB with the definitions and histories of these resources, and without those of others."""
    # Only what is kept is copied: the rest may be a hundred times as much.
    copy = _without_content(cib)
    for section in cib:
        if section.tag == "configuration":
            copy.append(_configuration(section, kept))
        elif section.tag == "status":
            copy.append(_status(section, kept))
        else:
            copy.append(deepcopy(section))
    return copy


def _configuration(configuration: _Element, kept: Container[str]) -> _Element:
    copy = _without_content(configuration)
    for section in configuration:
        if section.tag != "resources":
            copy.append(deepcopy(section))
            continue
        resources = _without_content(section)
        resources.extend(
            deepcopy(each)
            for each in section
            if each.tag == "template" or any(part.get("id") in kept for part in (each, *each.iter("primitive")))
        )
        copy.append(resources)
    return copy


def _status(status: _Element, kept: Container[str]) -> _Element:
    """Copy the states of the nodes without the histories of other resources."""
    copy = _without_content(status)
    for state in status:
        if state.tag != "node_state":
            copy.append(deepcopy(state))
            continue
        node = _without_content(state)
        for part in state:
            if part.tag != "lrm":
                node.append(deepcopy(part))
                continue
            lrm = _without_content(part)
            for holder in part:
                histories = _without_content(holder)
                histories.extend(deepcopy(each) for each in holder if (each.get("id") or "").partition(":")[0] in kept)
                lrm.append(histories)
            node.append(lrm)
        copy.append(node)
    return copy


def _without_content(element: _Element) -> _Element:
    return Element(element.tag, {str(name): str(value) for name, value in element.attrib.items()})
