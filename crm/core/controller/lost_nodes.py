"""Finds out whether a node that left the view has died.

It has died if it was silent for deadtime before it left. Otherwise its messaging was restarted. Messaging says so
in the view if its own detector has found it. The time since the warning counts, too, because another member's detector
may be a moment earlier. That time alone is not enough: a busy crm reads the warning late.
"""

from dataclasses import dataclass, field
from typing import Final

from messaging.types import View

DEADTIME_SLACK_MS: Final = 50
"""How much shorter than deadtime a silence may be. The failure detector and this class read the clock at different
moments."""


@dataclass(slots=True)
class LostNodes:
    """The silent nodes, and the absent ones that died."""

    since: dict[int, int] = field(default_factory=dict)
    """By node: the time of its last heartbeat."""
    died: set[int] = field(default_factory=set)

    def on_view(self, view: View, deadtime_ms: int, now_ms: int) -> None:
        """Record the absent nodes that have been silent for the deadtime. Members of the view are alive."""
        dead_ms = deadtime_ms - DEADTIME_SLACK_MS
        self.died |= view.dead | {node for node, since in self.since.items() if now_ms - since >= dead_ms}
        self.died -= view.member_ids
        for node_id in view.member_ids:
            self.since.pop(node_id, None)
