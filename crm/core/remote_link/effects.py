"""The effects of a connection to a remote machine (`crm.core.remote_link.connection`)."""

from dataclasses import dataclass

from agents.types import OperationResult
from crm.core.controller.messages import Order
from crm.core.controller.types import OperationReport


@dataclass(frozen=True, slots=True)
class Connect:
    """Do what `Close` does, and make one attempt to connect. `Told` or `AttemptFailed` follows."""

    resume: bool
    after_ms: int = 0


@dataclass(frozen=True, slots=True)
class Close:
    """End the stream or the attempt. It causes no more events."""


@dataclass(frozen=True, slots=True)
class AwaitJoin:
    """Wait until this node is synchronised. `Joined` follows, at the latest after the limit."""

    limit_ms: int


@dataclass(frozen=True, slots=True)
class Send:
    """Pass an order to the machine."""

    order: Order


@dataclass(frozen=True, slots=True)
class Leave:
    """Release the machine. `Closed` or `TakenOver` follows, even if it does not answer."""


@dataclass(frozen=True, slots=True)
class Finish:
    """End the running operation of the connection."""

    result: OperationResult


@dataclass(frozen=True, slots=True)
class Up:
    """Publish the history of the machine. `on_their_way`: the orders that it will receive later."""

    history: str | None
    fresh: bool
    on_their_way: tuple[Order, ...]


@dataclass(frozen=True, slots=True)
class Publish:
    """Publish the end of an order."""

    report: OperationReport


@dataclass(frozen=True, slots=True)
class Gone:
    """Stop speaking for the machine. `left`: it counts as a machine that runs nothing."""

    left: bool
    taken_over: bool = False


@dataclass(frozen=True, slots=True)
class Interrupted:
    """Record that the connection has broken."""

    problem: str


@dataclass(frozen=True, slots=True)
class Lost:
    """Run the monitor of the connection now, so that the cluster learns of the loss."""

    problem: str


Effect = Connect | Close | AwaitJoin | Send | Leave | Finish | Up | Publish | Gone | Interrupted | Lost
