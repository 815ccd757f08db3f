"""Decides for how long an address lets new connections wait, while its service is about to come back.

Theory of operation. A client whose first packet gets no answer sends it again after a second. A client that is refused
reports an error. So an address has two stages during an interruption:

- It is closed. It ignores each new connection, also while a server listens that is about to stop or is not ready.
- It is patient. A server that listens gets the connection, and any other port does not refuse it.

A hold lasts while an operation of the service runs on this node, and for a moment after it. So the node needs no
knowledge of the cluster's plan: if no further operation comes, the service stays down, and the address refuses again.
"""

from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import Final

CLOSED_MS: Final = 10_000
"""An address is closed for so long at most. Clients that have waited longer arrive too late and all at once."""
PATIENT_MS: Final = 30_000
"""No hold lasts longer."""
NEXT_STEP_MS: Final = 3000
"""Time in which the next operation of an interruption begins."""
LISTEN_MS: Final = 5000
"""Time that a server may need to listen after its start has succeeded."""
DRAIN_MS: Final = 2000
"""Time for the requests in progress before a planned stop."""


class Stage(Enum):
    CLOSED = auto()
    PATIENT = auto()


@dataclass(frozen=True, slots=True)
class Hold:
    """The interruption of the service at one address."""

    began_ms: int
    closes: bool
    down: frozenset[str] = frozenset()
    """The resources that have to serve again."""
    busy: frozenset[str] = frozenset()
    """The resources with a running operation."""
    ends_ms: int = 0
    """The end, unless an operation runs."""
    has_left: bool = False
    """The address is removed. Clients still send to this node, whose firewall may reject what it would forward."""

    def stage(self, now_ms: int) -> Stage | None:
        """Return None if the hold is over."""
        if now_ms >= self.began_ms + PATIENT_MS or (not self.busy and now_ms >= self.ends_ms):
            return None
        return Stage.CLOSED if self.closes and now_ms < self.began_ms + CLOSED_MS else Stage.PATIENT

    def during(self, resource: str, *, is_server: bool) -> Hold:
        """Return the hold when an operation of a resource has begun."""
        return replace(self, busy=self.busy | {resource}, down=self.down | {resource} if is_server else self.down)

    def after_step(self, resource: str, now_ms: int) -> Hold:
        """Return the hold after an operation that another one has to follow."""
        return replace(self, busy=self.busy - {resource}, ends_ms=now_ms + NEXT_STEP_MS)

    def after_return(self, resource: str, now_ms: int) -> Hold:
        """Return the hold when a resource serves again."""
        hold = replace(self.after_step(resource, now_ms), down=self.down - {resource})
        return hold if hold.down else replace(hold, closes=False, ends_ms=now_ms + LISTEN_MS)


def after_leaving(now_ms: int) -> Hold:
    """Return the hold of a node that has removed the address. It ends early when another node has the address."""
    return Hold(now_ms, closes=True, ends_ms=now_ms + CLOSED_MS, has_left=True)
