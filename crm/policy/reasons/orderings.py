"""Finds the constraint that makes one action wait for another one.

Several constraints can name the same two resources, each for other actions. So the actions count first, and then the
direction. The resources alone are enough if an effect has passed through other actions, as in a restart.
"""

from collections.abc import Container, Iterable, Iterator
from itertools import combinations
from typing import Final

from lxml.etree import _Element

from crm.policy.model import ClusterState, Resource
from crm.policy.reasons.facts import names_of
from crm.policy.values import parse_boolean

_INVERSE: Final = {"start": "stop", "stop": "start", "promote": "demote", "demote": "promote"}
_Step = tuple[str, str]
"""A name in a constraint, and its task."""


def constraint_between(
    state: ClusterState, constraints: Iterable[_Element], first: tuple[Resource, str], then: tuple[Resource, str]
) -> str:
    """Return the id of the ordering that fits two resources and their tasks best; "" if none names both."""
    before, after = _names(state, first[0]), _names(state, then[0])
    shared = names_of(first[0]) & names_of(then[0])
    fits: list[tuple[tuple[bool, int, bool], str]] = []
    for order in constraints:
        if order.tag != "rsc_order" or any(name in shared for name, _ in _steps(order)):
            continue
        binds = order.get("kind", "Optional" if order.get("score") == "0" else "Mandatory").lower() == "mandatory"
        for (one, its_task), (other, others_task) in ordered_pairs(order, before | after):
            if one in before and other in after:
                fits.append(((binds, (its_task == first[1]) + (others_task == then[1]), True), order.get("id", "")))
            elif one in after and other in before:
                fits.append(((binds, 0, False), order.get("id", "")))
    return max(fits, key=lambda each: each[0])[1] if fits else ""


def _names(state: ClusterState, rsc: Resource) -> set[str]:
    """Return the names by which a constraint can mean a resource, with its tags and templates."""
    own = names_of(rsc)
    return own | {name for table in (state.tags, state.templates) for name in table if own.intersection(table[name])}


def _steps(order: _Element) -> list[_Step]:
    task = order.get("first-action", "start")
    return [
        (reference.get("id", ""), each.get("action", "start"))
        for each in order.iterchildren("resource_set")
        for reference in each.iterchildren("resource_ref")
    ] or [(order.get("first", ""), task), (order.get("then", ""), order.get("then-action", task))]


def ordered_pairs(order: _Element, among: Container[str]) -> Iterator[tuple[_Step, _Step]]:
    """Yield each pair of tasks that a constraint puts in order, among these names."""
    steps = [each for each in _steps(order) if each[0] in among]
    yield from combinations(steps, 2)
    if parse_boolean(order.get("symmetrical")) is not False:
        yield from combinations([(name, _INVERSE.get(task, task)) for name, task in reversed(steps)], 2)
