"""Remove unwanted elements from the XML status.

The options of `crm_mon` for sections, nodes and resources have the same meaning as for text. xmlform.py creates all
elements, and this module removes those that are not wanted. A group, clone or bundle stays if a part of it stays.
"""

from __future__ import annotations

from copy import deepcopy
from dataclasses import dataclass, replace
from typing import Final

from lxml import etree

_SUMMARY: Final = {
    "stack": "stack",
    "current_dc": "dc",
    "last_update": "times",
    "last_change": "times",
    "nodes_configured": "counts",
    "resources_configured": "counts",
    "cluster_options": "options",
}
_SECTIONS: Final = {"node_attributes": "attributes"}
"""Names of the XML elements that differ from the names of their sections."""


@dataclass(frozen=True, slots=True)
class Choice:
    """Selection of elements.

    `sections` has the names from the text format. `nodes` and `resources` are names, None for all. `by_node`: show
    resources inside their nodes.
    """

    sections: frozenset[str]
    nodes: frozenset[str] | None = None
    resources: frozenset[str] | None = None
    by_node: bool = False

    def of(self, parts: list[etree._Element]) -> list[etree._Element]:
        """Return the elements that belong to the selection. They are changed in place."""
        if self.resources is None:
            return [part for part in parts if self._keeps(part, parts)]
        named = [each for part in parts if part.tag == "resources" for each in part.iter() if self._wants(each)]
        inner = {str(below.get("id")) for each in named for below in each.iter("resource")}
        whole = replace(self, resources=self.resources | inner)
        return [part for part in parts if whole._keeps(part, parts)]

    def _keeps(self, part: etree._Element, parts: list[etree._Element]) -> bool:
        match part.tag:
            case "summary":
                _drop(part, [each for each in part if _SUMMARY[str(each.tag)] not in self.sections])
                return len(part) > 0
            case "node_history":
                known = self.nodes is None or any(map(self._names, part))
                self._thin_histories(part)
                return known and not self.sections.isdisjoint({"failcounts", "operations"})
            case "bans" if self.resources is not None:
                _drop(part, [each for each in part if each.get("resource") not in self.resources])
            case "nodes" | "node_attributes":
                _drop(part, [each for each in part if not self._names(each)])
                if part.tag == "nodes" and self.by_node:
                    self._fill(part, next((each for each in parts if each.tag == "resources"), None))
            case "resources":
                before = len(part)
                self._thin(part)
                if self.by_node and not len(part) and before and self.resources is None:
                    return False
        empty = part.tag in ("node_attributes", "bans") and not len(part)
        return not empty and _SECTIONS.get(str(part.tag), str(part.tag)) in self.sections

    def _names(self, node: etree._Element) -> bool:
        return self.nodes is None or node.get("name") in self.nodes

    def _wants(self, element: etree._Element) -> bool:
        return self.resources is None or element.get("id") in self.resources

    def _thin(self, parent: etree._Element) -> None:
        unwanted = []
        for each in parent:
            if each.tag == "resource":
                active = each.findall("node")
                elsewhere = bool(active) and (self.by_node or not any(map(self._names, active)))
                if elsewhere or not self._wants(each):
                    unwanted.append(each)
                continue
            self._thin(each)
            if not len(each):
                unwanted.append(each)
        _drop(parent, unwanted)

    def _fill(self, nodes: etree._Element, resources: etree._Element | None) -> None:
        """Add the running resources to the elements of their nodes."""
        for running in () if resources is None or "resources" not in self.sections else resources.iter("resource"):
            if self._wants(running):
                names = {each.get("name") for each in running.findall("node")}
                for node in nodes:
                    if node.get("name") in names:
                        node.append(deepcopy(running))

    def _thin_histories(self, histories: etree._Element) -> None:
        for node in list(histories):
            for each in list(node):
                if "operations" not in self.sections:
                    _drop(each, list(each))
                if not self._wants(each) or not (len(each) or each.get("fail-count")):
                    node.remove(each)
            if not len(node) or not self._names(node):
                histories.remove(node)


def _drop(parent: etree._Element, unwanted: list[etree._Element]) -> None:
    for each in unwanted:
        parent.remove(each)
