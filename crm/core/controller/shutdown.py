"""Asks the cluster to let this node shut down. After a time limit, the node leaves anyway.

Theory of operation. To shut down, a node sets its transient attribute `shutdown`. The cluster moves all resources away,
and then orders the node to leave. The request may get lost when the view changes, so it is repeated. The time limit is
`shutdown-escalation`. A node that leaves then may still run services. It says no goodbye, so its watchdog goes on.

After the order, the node waits until every member has its last messages. Its goodbye could overtake them. The others
would then miss its last stops and the order itself, and would fence it.

Unmanaged resources run on after a shutdown. If some nodes have not heard of the shutdown, they may assume that the
watchdog has reset this node, and start these resources. So the watchdog goes on in that case, too.
"""

from collections.abc import Collection, Mapping
from typing import Protocol

from crm.core.controller.effects import Leave

SHUTDOWN = "shutdown"
"""Name of the transient attribute with the time of the shutdown request, in epoch seconds."""
LAST_MESSAGES_MS = 5000
"""Longest wait of a leaving node until every member has confirmed its last messages."""


class NeedsWatchdog(Protocol):
    def __call__(self, *, confirmed: bool) -> bool:
        """Return whether the watchdog must go on. `confirmed`: all members of this view know of the shutdown."""


class Shutdown:
    """The shutdown of this node. `leaving`: the node takes no part in the cluster any more, and only its daemons have
    to end.
    """

    def __init__(self, needs_watchdog: NeedsWatchdog) -> None:
        self._needs_watchdog = needs_watchdog
        self.leaving = False
        self.until_ms: int | None = None
        """When this node leaves even without an order of the cluster. None if no shutdown was requested."""
        self._asked_s = ""
        self._last_ticket: int | None = None
        """The ticket of this node's last message, while a member has not confirmed it."""

    @property
    def requested(self) -> bool:
        return self.until_ms is not None or self.leaving

    def request(self, epoch_s: int, until_ms: int) -> dict[str, str]:
        """Ask the cluster to let this node leave. Return the attributes to set."""
        self.until_ms, self._asked_s = until_ms, str(epoch_s)
        return {SHUTDOWN: self._asked_s}

    def repeated(self, own: Mapping[str, str]) -> dict[str, str]:
        """Return the attributes to set again because the shutdown request was lost. `own`: this node's present
        attributes.
        """
        if self.until_ms is None or self.leaving or SHUTDOWN in own:
            return {}
        return {SHUTDOWN: self._asked_s}

    def on_order(self, ticket: int, now_ms: int) -> None:
        """Note the order to leave. The node leaves when every member has the message with this ticket."""
        self.leaving, self._last_ticket, self.until_ms = True, ticket, now_ms + LAST_MESSAGES_MS

    def on_confirmed(self, tickets: Collection[int]) -> list[Leave]:
        """Leave if every member has this node's last message. `tickets`: the messages that all have confirmed."""
        if self._last_ticket not in tickets:
            return []
        self._last_ticket = self.until_ms = None
        return [self._leave("the cluster has moved everything off this node", confirmed=True)]

    def on_tick(self, now_ms: int) -> list[Leave]:
        """Leave if the time for a clean shutdown, or for the last confirmation, is over."""
        if self.until_ms is None or self.until_ms > now_ms:
            return []
        ordered, self.leaving = self.leaving, True
        self._last_ticket = self.until_ms = None
        if not ordered:
            return [Leave("shutdown-escalation is over", released=False)]
        return [self._leave("a member has not confirmed the last messages", confirmed=False)]

    def _leave(self, reason: str, *, confirmed: bool) -> Leave:
        if self._needs_watchdog(confirmed=confirmed):
            return Leave("resources run on here, and not all nodes know that this node stops", released=False)
        return Leave(reason)
