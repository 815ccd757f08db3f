"""Asks the nodes how a service is reached now (`agents.databases.setup.exposure`)."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from agents.databases.setup.job import Reach
from crm.admin.verbs.target import Target
from crm.policy.reasons.words import listed
from crm.workflows.protect import nodes
from crm.workflows.steps import orders

NAMED_CLIENTS: Final = 20


def inspect(target: Target, servers: Sequence[str], order: orders.Access) -> dict[str, Reach]:
    return {node: Reach(**nodes.call(target, "access.inspect", node, "inspect", order)) for node in servers}


def problems(found: Mapping[str, Reach]) -> list[str]:
    return [f"{node}: {problem}" for node, each in found.items() for problem in each.problems]


def name_clients(clients: Iterable[str]) -> str:
    return listed(sorted(set(clients)), NAMED_CLIENTS)
