"""Decides whether a fencing answers a failure that another program has seen, such as DLM.

That program gives the locks of the failed node to others. So it may only learn of a fencing after which the node cannot
have used them:

- The fencing was confirmed after the failure. Or it was the failure: the cluster has fenced a member, and the program
  has noticed that together with messaging, some time after the confirmation.
- The node has not returned since. Or it was reset, and has returned only after the failure.

All times are on this node's monotonic clock.
"""

from typing import Final

from fencing.history import History
from fencing.types import Event, FenceAction, Outcome

PRECISION_MS: Final = 2_000
"""The age of a failure is the difference of two times in whole seconds. So it may have been this much later."""
SAME_LOSS_MS: Final = 5_000
"""How much later than the crm a program may notice the same loss. No machine boots and fails again in this time."""

Sighting = tuple[int, int]
"""An incarnation of a node, and a time."""


def answer(past: History, target: str, failed_ms: int, came: Sighting | None, left: Sighting | None) -> Event | None:
    """Return the fencing that answers the failure, or None.

    `came`: when the newest incarnation of the target was first seen. `left`: when the target last left the view.
    """
    newest, came_ms = came or (0, 0)
    departed, left_ms = left or (None, 0)
    for event in reversed(past.finished(target)):
        if event.outcome is not Outcome.DONE or event.action is FenceAction.ON:
            continue
        ended_ms, hit = past.when(event), event.life == departed
        in_time = ended_ms >= failed_ms or (hit and failed_ms <= left_ms + SAME_LOSS_MS)
        still_off = past.ended_since(target, event.action, ended_ms, newest) is not None
        rebooted = hit and event.final and came_ms >= failed_ms + PRECISION_MS
        if in_time and (still_off or rebooted):
            return event
    return None
