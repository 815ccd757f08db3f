"""Reads what `ocf:vigil:Folders` has stored. A copy is good only if both the record and its own node say so."""

from __future__ import annotations

from typing import TYPE_CHECKING

from agents.folders.words import CONDITION, LACKING, MEANINGS, WITHHELD, Condition
from crm.policy.replicas.postgresql import record_of
from crm.policy.replicas.records import Progress, Reading

if TYPE_CHECKING:
    from lxml.etree import _Element

    from crm.policy.model import ClusterState, Node


def reading(state: ClusterState, name: str, node: Node) -> Reading:
    record, found = record_of(state, name), condition(name, node)
    if found in (None, Condition.CHECKING):
        return Reading(Progress.UNKNOWN, MEANINGS[Condition.CHECKING])
    if found is Condition.PARTIAL:  # Waiting does not help, so a planned move asks.
        return Reading(Progress.BEHIND, difference(name, node) or MEANINGS[found], unmeasured=True)
    if found is Condition.BEHIND and record is not None and not record.primary:
        return Reading(Progress.BEHIND, "waits until a source is chosen")
    if found is not Condition.ENTITLED:
        return Reading(Progress.BEHIND, MEANINGS[found])
    if record is None or node.name not in record.entitled:
        return Reading(Progress.BEHIND, MEANINGS[Condition.BEHIND])
    return Reading(Progress.FOLLOWS, "was the last primary" if node.name == record.primary else MEANINGS[found])


def condition(name: str, node: Node) -> Condition | None:
    word = node.attributes.get(CONDITION.format(name))
    return next((each for each in Condition if each == word), None)


def difference(name: str, node: Node) -> str:
    """Return how a spare differs from the primary beyond its lag. The text continues a sentence about the node."""
    lacking, withheld = (node.attributes.get(each.format(name)) for each in (LACKING, WITHHELD))
    texts = (lacking and f"lacks the present state of {lacking}", withheld and f"still has the files of {withheld}")
    return ", and ".join(filter(None, texts))


def service_of(cib: _Element, clone: str) -> str:
    """Return the resource that runs with the promoted instance of a clone; "" if there is none."""
    ties = cib.iterfind("configuration/constraints/rsc_colocation[@with-rsc-role]")
    return next((each.get("rsc", "") for each in ties if each.get("with-rsc") == clone), "")
