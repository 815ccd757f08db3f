"""Finds the fencing that explains why a node is away. Every display that says "was fenced" asks here.

Theory of operation. A request belongs to one absence of its target. The daemon marks it as `outdated` when the target
has been back since (`fencing.history`). Only a success that is not outdated explains an absence, and only while the
cluster counts the node as off. Any other claim could make a person confirm that a running node is off.
"""

from collections.abc import Iterable

from crm.api.status_answer import FenceRequest


def requests_for(history: Iterable[FenceRequest], node: str) -> list[FenceRequest]:
    """Return the requests to switch a node off that belong to its present absence, oldest first."""
    return [each for each in history if each.target == node and each.action != "on" and not each.outdated]


def explanation(history: Iterable[FenceRequest], node: str, *, is_off: bool) -> FenceRequest | None:
    """Return the success that explains a node's absence. One without a device is a person's confirmation.

    `is_off`: the cluster counts the node as off. A node that it has to fence again may be running.
    """
    successes = [each for each in requests_for(history, node) if each.outcome == "done"]
    return successes[-1] if successes and is_off else None
