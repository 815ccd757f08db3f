"""Causal ids: one id for an event and all its consequences.

Theory of operation. Some events have no cause in the cluster: a view, a change of the configuration, a failed operation
that no one ordered, a point in time. Such an event gets a new id at the node that notices it first. Every consequence
on any node carries the same id: the decision, the transition, each order and its result, the fencing. So one id leads
from the missed heartbeat to the service on another node.

If several events lead to one decision, it gets the id of the first one, and the others are listed in `after`. A tuple
of causes has this order: the id first. Its length is limited, because a busy cluster has many changes a second and one
decision for all of them.
"""

from collections.abc import Iterable
from typing import Final

Causes = tuple[str, ...]

MAX_CAUSES: Final = 8
"""Maximum number of causes of one decision."""


def joined(*groups: Iterable[str]) -> Causes:
    """Return all causes in their order, each once, at most `MAX_CAUSES`."""
    return tuple(dict.fromkeys(cause for group in groups for cause in group if cause))[:MAX_CAUSES]


def name_of(causes: Causes) -> str:
    """Return the id under which the consequences are recorded; empty when there is none."""
    return causes[0] if causes else ""


def of_view(view_id: object) -> str:
    return f"view-{view_id}"


def of_cib(version: object) -> str:
    return f"cib-{version}"


def of_silence(node: str, incarnation: int) -> str:
    """Return the id for the silence of one incarnation of a node.

    All nodes that miss its heartbeats use this id, before a new view exists.
    """
    return f"late-{node}.{incarnation}"
