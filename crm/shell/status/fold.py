"""Shorten the list of healthy resources, for clusters whose resources do not fit on a screen.

Theory of operation. A user who looks at two hundred resources wants to see the few that have a problem. So if there
would be more than `FOLD_FROM` lines of resources, all healthy primitives and groups of a node share one line, and only
the others keep their own. Nothing is left out. `--full` shows a line for each resource.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from crm.health.status.model import ResourceStatus, State
from crm.policy.values import name_key

FOLD_FROM: Final = 40
"""Maximum number of lines for resources. If there would be more, healthy resources share lines."""


@dataclass(frozen=True, slots=True)
class Folded:
    """Result of `fold`: resources with lines of their own (`rest`), and names of healthy resources by node."""

    rest: tuple[ResourceStatus, ...]
    by_node: dict[str, list[str]] = field(default_factory=dict)


def fold(resources: Sequence[ResourceStatus]) -> Folded:
    if _lines(resources) <= FOLD_FROM:
        return Folded(tuple(resources))
    by_node: dict[str, list[str]] = {}
    rest: list[ResourceStatus] = []
    for read in resources:
        node = _well_on(read)
        if node is None:
            rest.append(read)
        else:
            by_node.setdefault(node, []).append(f"{read.id} ({len(read.children)})" if read.children else read.id)
    return Folded(tuple(rest), {node: by_node[node] for node in sorted(by_node, key=name_key)})


def _lines(resources: Sequence[ResourceStatus]) -> int:
    return sum(1 + _lines(read.children) for read in resources)


def _well_on(read: ResourceStatus) -> str | None:
    """Return the node on which a resource and all its children are healthy; None if there is no single one."""
    if read.flags or read.reason:
        return None
    if read.kind == "group" and read.children:
        nodes = {_well_on(child) for child in read.children}
        return nodes.pop() if len(nodes) == 1 else None
    return read.nodes[0] if read.kind == "primitive" and read.state is State.STARTED and len(read.nodes) == 1 else None
