"""Builds the table of the overview: one row for each service, and below it the rows of its parts."""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import lru_cache
from typing import Final

from crm.health.finding import Finding
from crm.health.status.headline import FENCING, Health, health, leaves
from crm.health.status.model import ON_LOST_NODE, ClusterStatus, NodeStatus, ResourceStatus, State
from crm.health.status.services import owners, pieces, wholes
from crm.policy.values import name_key

MAX_REMEMBERED: Final = 1500
"""Number of services whose rows are kept for the next update, in which most are the same."""
WORDS: Final = {State.MIXED: "", State.FAILED: "Failed"}
ORDINARY: Final = frozenset(("disabled", "promotable", "unique", ON_LOST_NODE))
"""Flags that are not shown, because the state already shows them or they are not important."""
FLAGS: Final = {
    "blocked": "waits for your repair",
    "unmanaged": "no automatic start or stop",
    "maintenance": "no automatic start or stop",
}
"""Descriptions of flags that say who has to act."""
_RUNNING: Final = (State.PROMOTED, State.STARTED, State.UNPROMOTED)
_ALIVE: Final = frozenset(("online", "standby", "maintenance"))


@dataclass(frozen=True, slots=True)
class Row:
    """A row of the grid: a resource, or a part of one."""

    id: str
    name: str
    kind: str
    agent: str
    depth: int
    health: Health
    text: str
    notes: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Service:
    """A top-level resource with its parts.

    `key` is a valid id for an HTML element. `search` has the words for the filter.
    """

    key: str
    rows: tuple[Row, ...]
    health: Health
    search: str


def columns(status: ClusterStatus) -> tuple[NodeStatus, ...]:
    """Return the nodes in the order in which pages list them."""
    return tuple(sorted(status.nodes, key=lambda node: (node.kind not in ("", "member"), name_key(node.name))))


def grid(status: ClusterStatus) -> tuple[list[Service], list[Service]]:
    """Return the services and the fence devices for the grid."""
    services: list[Service] = []
    fencing: list[Service] = []
    for number, read in enumerate(wholes(status.resources)):
        found = _service(f"s{number}", read)
        (fencing if all(leaf.agent.startswith(FENCING) for leaf in leaves(read)) else services).append(found)
    return services, fencing


def findings_by_service(status: ClusterStatus) -> dict[str, list[Finding]]:
    """Return the findings about each service and its parts, the worst first, and one for each cause."""
    owner, found = owners(status), dict[str, dict[str, Finding]]()
    for each in status.verdict.findings:
        for name in {owner[one] for one in (each.subject, each.item) if one in owner}:
            found.setdefault(name, {}).setdefault(each.cause, each)
    return {name: list(own.values()) for name, own in found.items()}


@lru_cache(MAX_REMEMBERED)
def _service(key: str, read: ResourceStatus) -> Service:
    rows = (*_rows(read, 0), *(row for part in pieces(read)[1:] for row in _rows(part, 1)))
    nodes = (
        node for part in pieces(read) for leaf in leaves(part) if leaf.state is not State.STOPPED for node in leaf.nodes
    )
    words = (*(word for row in rows for word in (row.name, row.agent)), *nodes)
    return Service(key, rows, health(read), " ".join(dict.fromkeys(words)).lower())


def _rows(read: ResourceStatus, depth: int, *, off: bool = False) -> Iterator[Row]:
    """Yield the rows of a resource and its parts. `off`: it is part of a resource that was stopped on purpose."""
    name = read.id
    kind = "" if read.kind in ("primitive", "instances", "replica") else read.kind
    shown = tuple(dict.fromkeys(FLAGS.get(flag, flag) for flag in read.flags if flag not in ORDINARY))
    off = (off or "disabled" in read.flags) and all(leaf.state is State.STOPPED for leaf in leaves(read))
    how, text = (Health.OFF, "Stopped on purpose") if off else (health(read), describe(read))
    yield Row(read.id, name, kind, read.agent, depth, how, text, shown)
    if read.kind == "clone" and all(child.kind == "instances" for child in read.children):
        return  # its own row says where the instances are
    for child in read.children:
        yield from _rows(child, depth + 1, off=off)


def describe(read: ResourceStatus) -> str:
    """Return state and place in words: "Promoted on n1, unpromoted on n2"."""
    by_state: dict[State, dict[str, None]] = {}
    for leaf in leaves(read):
        by_state.setdefault(leaf.state, {}).update(dict.fromkeys(leaf.nodes))
    states = [state for state in (*_RUNNING, *by_state) if state in by_state]
    states = list(dict.fromkeys(states))
    if "disabled" in read.flags and set(states) <= {State.STOPPED, State.MIXED}:
        return "Stopped on purpose"
    lost = dict.fromkeys(node for leaf in leaves(read) if ON_LOST_NODE in leaf.flags for node in leaf.nodes)
    if lost and health(read) is Health.DOWN:
        return f"Was{_places(list(lost))}, which {'is' if len(lost) == 1 else 'are'} lost"
    if culprit := _culprit(read):
        places = dict.fromkeys(node for leaf in leaves(read) if leaf.state in _RUNNING for node in leaf.nodes)
        return (
            f"Incomplete{_places(list(places))}: {culprit.id} "
            f"{'failed' if culprit.state is State.FAILED else 'is stopped'}"
        )
    parts = []
    for state in states:
        if state is State.STOPPED and len(states) > 1:
            count = sum(leaf.state is State.STOPPED for leaf in leaves(read))
            if read.kind in ("group", "bundle"):
                parts.append(f"{count} of {len(leaves(read))} stopped")
            continue
        where = _places(list(by_state[state])) if state is not State.STOPPED else ""
        word = WORDS.get(state, state.value) or state.value
        parts.append(f"{word}{where}" if not parts else f"{word[0].lower()}{word[1:]}{where}")
    return ", ".join(parts)


def _culprit(read: ResourceStatus) -> ResourceStatus | None:
    """Return the part that keeps a group from working while other parts run; None if there is none."""
    parts = leaves(read)
    if read.kind != "group" or health(read) is not Health.DOWN or not any(leaf.state in _RUNNING for leaf in parts):
        return None
    away = [leaf for leaf in parts if leaf.state in (State.FAILED, State.STOPPED) and "disabled" not in leaf.flags]
    return next((leaf for leaf in away if leaf.state is State.FAILED), away[0] if away else None)


def _places(nodes: list[str]) -> str:
    if not nodes:
        return ""
    return (
        f" on {nodes[0]}"
        if len(nodes) == 1
        else f" on {', '.join(nodes)}"
        if len(nodes) < 4
        else f" on {len(nodes)} nodes"
    )


def node_look(node: NodeStatus) -> str:
    """Return the name of the style for the state of a node."""
    if node.state == "online":
        return "good"
    return "warning" if node.state in _ALIVE or node.state == "pending" else "down"
