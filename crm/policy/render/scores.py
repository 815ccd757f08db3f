"""Writes score lines in the format of `crm_simulate -s` (spec: Scores as text)."""

from crm.policy.model import Node, Resource, Scores
from crm.policy.tableorder import slot_order
from crm.policy.values import show_score


def table_lines(
    rsc: Resource, label: str, nodes: list[Node], tables: list[Scores], children: list[list[Resource]]
) -> list[str]:
    """Return a line for each node score of a resource, in the order of node names, then the same for its children."""
    if rsc.removed:
        return []
    table = tables[rsc.index]
    head = f"{label}: {rsc.id} allocation score on "
    lines = [f"{head}{node.name}: {show_score(table[node])}" for node in nodes if node in table]
    for child in children[rsc.index]:
        lines += table_lines(child, label, nodes, tables, children)
    return lines


def promotion_line(rsc: Resource, node: Node | None, score: int) -> str:
    where = f"on {node.name}" if node is not None else "(inactive)"
    return f"{rsc.id} promotion score {where}: {show_score(score)}"


def capacity_lines(label: str, nodes: list[Node], capacity: list[dict[str, int]]) -> list[str]:
    """Return a line for each node, such as `Original: n1 capacity: cpu=2 memory=1024` (spec: Demotion
    without quorum).
    """
    return [f"{label}: {node.name} capacity:{_amounts(capacity[node.index])}" for node in nodes]


def utilization_line(rsc: Resource, node: Node, needs: dict[str, int]) -> str:
    """Return the line about the capacity that a primitive uses on the node to which it was assigned."""
    return f"pcmk__assign_resource: {rsc.id} utilization on {node.name}:{_amounts(needs)}"


def _amounts(values: dict[str, int]) -> str:
    return "".join(f" {name}={values[name]}" for name in slot_order(tuple(values)))
