"""Finds the fencing that explains why a node is away. Every display that says "was fenced" asks here.

Theory of operation. A request belongs to one absence of its target. The daemon marks it as `outdated` when the target
has been back since (`fencing.history`). Only a success that is not outdated explains an absence, and only while the
cluster counts the node as off. Any other claim could make a person confirm that a running node is off.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class Fencing:
    """An entry of the fencing history. Times are in seconds since 1970."""

    target: str
    action: str
    outcome: str
    reason: str
    device: str
    text: str
    began: int
    ended: int
    outdated: bool = False
    """Whether the target has been back since."""


def read_history(entries: Iterable[Any]) -> list[Fencing]:
    """Return the entries of the API's fencing history."""
    return [
        Fencing(
            str(item.get("target", "")),
            str(item.get("action", "")),
            str(item.get("outcome", "")),
            str(item.get("reason", "")),
            str(item.get("device", "")),
            str(item.get("text", "")),
            int(item.get("began") or 0),
            int(item.get("ended") or 0),
            bool(item.get("outdated")),
        )
        for item in entries
        if isinstance(item, Mapping)
    ]


def history_in(about: Mapping[str, Any]) -> list[Fencing]:
    """Return the fencing history in the answer of the API's `status`."""
    return read_history((about.get("fencing") or {}).get("history") or ())


def requests_for(history: Iterable[Fencing], node: str) -> list[Fencing]:
    """Return the requests to switch a node off that belong to its present absence, oldest first."""
    return [each for each in history if each.target == node and each.action != "on" and not each.outdated]


def explanation(history: Iterable[Fencing], node: str, *, is_off: bool) -> Fencing | None:
    """Return the success that explains a node's absence. One without a device is a person's confirmation.

    `is_off`: the cluster counts the node as off. A node that it has to fence again may be running.
    """
    successes = [each for each in requests_for(history, node) if each.outcome == "done"]
    return successes[-1] if successes and is_off else None
