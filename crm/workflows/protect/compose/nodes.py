"""Lets the nodes run the steps of `agents.services.compose`."""

from collections.abc import Iterable, Sequence
from collections.abc import Set as AbstractSet
from itertools import batched
from typing import Final

from agents.services.compose.facts import Host, Order, find_project
from crm.admin.verbs import container_logs
from crm.admin.verbs.target import Target
from crm.workflows.protect.nodes import call
from crm.workflows.steps import orders

AT_ONCE: Final = 10
"""The surveys of so many projects fit into the time of one step."""


def inspect(target: Target, node: str, order: Order) -> Host:
    return inspect_all(target, node, [order])[0]


def inspect_all(target: Target, node: str, asked: Iterable[Order]) -> list[Host]:
    """Return an answer for each order. Only the first one is sure to have the node's projects and accounts."""
    found: list[Host] = []
    for part in batched(asked, AT_ONCE, strict=False):
        answer = call(target, "compose.inspect", node, "inspect", orders.Compose(Order.of_all(part)))
        found += map(Host.of, (answer, *answer.get("more", ())))
    return found


def describe_containers(target: Target, node: str, service: str, units: Iterable[str]) -> tuple[str, ...]:
    """Return the state and the last logged line of each container of those units that run a project."""
    found = _inspect_units(target, node, units)
    states = {name: state for each in found for name, state in each.containers.items()}
    logs = container_logs.read(target, service, node, states) if states else {}
    ends = {name: f" Its log ends with: {lines[-1]}" for name, lines in logs.items() if lines}
    return tuple(f"{name} {state}.{ends.get(name, '')}" for name, state in states.items())


def list_working(target: Target, node: str, units: Iterable[str]) -> set[str]:
    return {name for each in _inspect_units(target, node, units) for name in each.working}


def find_failing(target: Target, node: str, units: Iterable[str], expected: AbstractSet[str]) -> str:
    """Return a sentence about the first of some containers that does not work on a node, or ""."""
    found = _inspect_units(target, node, units) if expected else []
    if any(each.is_older for each in found):  # It does not tell.
        return ""
    states = {name: state for each in found for name, state in each.containers.items()}
    for name in sorted(expected - {name for each in found for name in each.working}):
        return f"its container {name} does not work there. At the last look: it {states.get(name, 'is missing')}"
    return ""


def _inspect_units(target: Target, node: str, units: Iterable[str]) -> list[Host]:
    return inspect_all(target, node, (Order(project) for project in map(find_project, units) if project))


def change(target: Target, node: str, step: str, asked: Sequence[Order]) -> None:
    call(target, "compose.prepare", node, step, orders.Compose(Order.of_all(asked)))
