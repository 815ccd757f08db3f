"""Lets the nodes run the steps of `agents.services.compose`."""

from collections.abc import Iterable

from agents.services.compose.facts import Host, Order, find_project
from crm.admin.verbs import container_logs
from crm.admin.verbs.target import Target
from crm.workflows.protect.nodes import call
from crm.workflows.steps import orders


def inspect(target: Target, node: str, order: Order) -> Host:
    return Host.of(call(target, "compose.inspect", node, "inspect", orders.Compose(order)))


def describe_containers(target: Target, node: str, service: str, units: Iterable[str]) -> tuple[str, ...]:
    """Return the state and the last logged line of each container of those units that run a project."""
    found = (inspect(target, node, Order(project)).containers for project in map(find_project, units) if project)
    states = {name: state for each in found for name, state in each.items()}
    logs = container_logs.read(target, service, node, states) if states else {}
    ends = {name: f" Its log ends with: {lines[-1]}" for name, lines in logs.items() if lines}
    return tuple(f"{name} {state}.{ends.get(name, '')}" for name, state in states.items())


def change(target: Target, node: str, step: str, order: Order) -> None:
    call(target, "compose.prepare", node, step, orders.Compose(order))
