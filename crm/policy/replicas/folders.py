"""Reads what `ocf:vigil:Folders` has stored. A copy is good only if both the record and its own node say so."""

import json
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import pairwise
from typing import Final

from lxml.etree import _Element

from agents.common.formats.mirror_attributes import (
    CONDITION,
    LACKING,
    LOSS,
    MEANINGS,
    MOVABLE,
    SILENT,
    STORES,
    WITHHELD,
    Condition,
    Loss,
    name_store,
)
from crm.cib.records import acceptances
from crm.cib.settings import Reader
from crm.policy.model import INFINITY, ClusterState, Node
from crm.policy.replicas.keepers import record_of
from crm.policy.replicas.records import Progress, Reading
from crm.policy.values import parse_score

STORE_CODE: Final = "store-in-mirror"
MAY_BE_DAMAGED: Final = "may have an old or corrupt copy of an embedded database"
"""It continues a sentence that begins with the name of a spare."""


def reading(state: ClusterState, name: str, node: Node) -> Reading:
    record, found = record_of(state, name), condition(name, node)
    if found in (None, Condition.CHECKING):
        return Reading(Progress.UNKNOWN, MEANINGS[Condition.CHECKING])
    if found is Condition.PARTIAL:  # Waiting does not help.
        barred = "" if record and node.name in record.entitled else ", and would not take over after a crash"
        text = (difference(name, node) or MEANINGS[found]) + barred
        return Reading(Progress.BEHIND, text, unmeasured=True, movable=bool(node.attributes.get(MOVABLE.format(name))))
    if found is Condition.BEHIND and record is not None and not record.primary:
        return Reading(Progress.BEHIND, "waits until a source is chosen")
    if found is not Condition.ENTITLED:
        return Reading(Progress.BEHIND, MEANINGS[found])
    if record is None or node.name not in record.entitled:
        return Reading(Progress.BEHIND, MEANINGS[Condition.BEHIND])
    sources = (each for each in state.nodes if each.name == record.primary and each.online and not each.unclean)
    if any(node.name in each.attributes.get(SILENT.format(name), "").split() for each in sources):
        return Reading(Progress.BEHIND, MEANINGS[Condition.LAGGING])
    return Reading(Progress.FOLLOWS, "was the last primary" if node.name == record.primary else MEANINGS[found])


def condition(name: str, node: Node) -> Condition | None:
    word = node.attributes.get(CONDITION.format(name))
    return next((each for each in Condition if each == word), None)


def difference(name: str, node: Node) -> str:
    """Return how a spare differs from the primary beyond its lag. The text continues a sentence about the node."""
    lacking, withheld = (node.attributes.get(each.format(name)) for each in (LACKING, WITHHELD))
    texts = (lacking and f"lacks the present state of {lacking}", withheld and f"still has the files of {withheld}")
    return ", and ".join(filter(None, texts))


def stores(name: str, nodes: Iterable[Node]) -> list[str]:
    """Return the files that the application rewrites in place. The spares know them, too."""
    found: set[str] = set()
    for node in nodes:
        with suppress(ValueError, TypeError):
            found.update(map(str, json.loads(node.attributes.get(STORES.format(name), "[]"))))
    return sorted(found)


def store_finding(clone: str) -> str:
    """Return the id of the one finding about the stores of a mirror."""
    return acceptances.id_of(STORE_CODE, clone)


def former_store_findings(clone: str, name: str, nodes: Iterable[Node]) -> list[str]:
    """Return the ids that 0.6.0 had instead, one for each store."""
    return [acceptances.id_of(STORE_CODE, clone, item=name_store(each)) for each in stores(name, nodes)]


def loss(name: str, primary: Node) -> Loss | None:
    """Return how old the files may have been with which a node has replaced a failed primary."""
    return Loss.parse(primary.attributes.get(LOSS.format(name), ""))


def service_of(cib: _Element, clone: str) -> str:
    """Return the service that must run with the promoted instance of a clone; "" if there is none.

    Other resources may run there too, such as a backup. The parameter `service` tells them apart. After a rename by an
    earlier version, it names no resource. Then a resource that waits for the promotion comes first, and then a group.
    """
    settings, tops = Reader(cib), cib.iterfind("configuration/resources/*")
    top_of = {each.get("id"): top for top in tops for each in (top, *top.iter("primitive", "group"))}
    tied = sorted(name for name in with_promoted(cib, clone) if name in top_of)
    for primitive in top_of[clone].iter("primitive") if clone in top_of else ():
        if (named := settings.parameter(primitive, "service").text) in top_of:
            return named if named in tied else next((each for each in tied if top_of[each] is top_of[named]), "")
    orders = cib.iterfind("configuration/constraints/rsc_order")
    waiting = {each.get("then") for each in orders if each.get("first") == clone}
    return min(tied, key=lambda name: (name not in waiting, top_of[name].tag != "group"), default="")


def with_promoted(cib: _Element, clone: str) -> Iterator[str]:
    """Yield the resources that a mandatory colocation keeps with the promoted instance of a clone."""
    for each in cib.iterfind("configuration/constraints/rsc_colocation"):
        ties = [(each.get("rsc", ""), each.get("with-rsc"), each.get("with-rsc-role", ""))]
        for dependents, primaries in pairwise(each.iterchildren("resource_set")):
            ties += [
                (one.get("id", ""), two.get("id"), primaries.get("role", "")) for one in dependents for two in primaries
            ]
        if (parse_score(each.get("score")) or 0) >= INFINITY:
            yield from (name for name, other, role in ties if other == clone and role.lower() in ("promoted", "master"))
