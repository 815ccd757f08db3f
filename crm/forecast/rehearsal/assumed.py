"""Add assumptions to a configuration that has no running cluster yet, so that it can be rehearsed."""

from collections.abc import Iterable, Iterator
from typing import Final

from lxml.etree import _Element

from crm.cib.settings import Reader
from crm.policy import inject
from crm.policy.agent_values import setters
from crm.policy.inject import OperationSpec
from crm.policy.model import Primitive
from crm.policy.state import unpack
from crm.policy.values import base_name

SCORE = "1"
"""Promotion score of an instance that may be promoted. In a running cluster, the agents set it."""
_NOT_INSTALLED: Final = 5


def has_status(cib: _Element) -> bool:
    return any(state.get("crmd") == "online" for state in cib.iterfind("status/node_state"))


def all_is_well(cib: _Element) -> None:
    """Mark every node as online, and the cluster as quorate. Changes the given CIB."""
    inject.quorum(cib, "true")
    for node in cib.iterfind("configuration/nodes/node"):
        if node.get("type", "member") == "member":
            inject.node_up(cib, node.get("uname", ""))


def agents_are_content(cib: _Element, now: int | None = None) -> tuple[str, ...]:
    """Assume the values that the agents of new resources will set: promotion scores, and attributes that rules ask for.

    Return the names of these attributes. Without a new resource, a missing attribute stays missing. Changes the CIB.
    `now`: the time of a forecast that follows. It sets the attributes of the agents that it knows by itself.
    """
    new_ones_can_be_promoted(cib)
    services = (each for each in cib.iterfind("configuration/resources//primitive") if each.get("class") != "stonith")
    if {each.get("id") for each in services} <= _with_history(cib):
        return ()
    awaited: set[str] = set()
    known = {pair.get("name") for pair in cib.iterfind("configuration/nodes/node/instance_attributes/nvpair")}
    known |= {pair.get("name") for pair in cib.iterfind("status/node_state/transient_attributes//nvpair")}
    if now is not None and cib.find("configuration/constraints//expression") is not None:
        known |= {setting.name for _, setting in setters.known(unpack(cib, now))}
    for constraint in cib.findall("configuration/constraints/rsc_location"):
        asked = {each.get("attribute") or "" for each in constraint.iter("expression")}
        parent = constraint.getparent()
        # The agent's future value is unknown. Assume that it finds no problem, so that the constraint keeps no resource
        # away.
        if parent is not None and (missing := {name for name in asked - known if not name.startswith("#")}):
            parent.remove(constraint)
            awaited |= missing
    return tuple(sorted(awaited))


def _with_history(cib: _Element) -> set[str]:
    histories = cib.iterfind("status/node_state/lrm/lrm_resources/lrm_resource")
    return {base_name(history.get("id", "")) for history in histories}


def agents_are_missing(cib: _Element, node: str, resources: Iterable[str], now: int) -> None:
    """Assume that a node cannot start these primitives, as a probe would find. Changes the given CIB.

    A resource that the node is running stays there.
    """
    running = {rsc.config_id for rsc in _active_on(cib, node, now)}
    for name in resources:
        if name not in running:
            inject.operation(cib, name, OperationSpec(name, "monitor", 0, node, _NOT_INSTALLED), now)


def _active_on(cib: _Element, node: str, now: int) -> Iterator[Primitive]:
    for rsc in unpack(cib, now).all_resources:
        if isinstance(rsc, Primitive) and any(place.name == node for place in rsc.active_nodes):
            yield rsc


def new_ones_can_be_promoted(cib: _Element) -> None:
    """Give a promotion score to every promotable clone that has never run. Changes the given CIB."""
    known = _with_history(cib)
    settings = Reader(cib)
    promotable = [
        name
        for clone in cib.iterfind("configuration/resources//*")
        if settings.is_promotable(clone)
        for name in _primitives(clone)
        if name not in known
    ]
    for state in cib.iterfind("status/node_state") if promotable else ():
        identity = str(state.get("id"))
        attributes = inject.child(state, "transient_attributes", id=identity)
        block = inject.child(attributes, "instance_attributes", id=f"status-{identity}")
        for primitive in promotable:
            _set(block, f"master-{primitive}")


def _set(block: _Element, name: str) -> None:
    pair = block.makeelement("nvpair", {"id": f"{block.get('id')}-{name}", "name": name, "value": SCORE})
    block.append(pair)


def _primitives(clone: _Element) -> list[str]:
    return [str(each.get("id")) for each in clone.iter("primitive")]
