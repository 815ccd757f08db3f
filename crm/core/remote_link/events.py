"""The events of a connection to a remote machine (`crm.core.remote_link.connection`)."""

from collections.abc import Collection
from dataclasses import dataclass
from enum import StrEnum

from crm.core.controller.messages import Order
from crm.core.controller.types import OperationReport


class ConnectFailure(StrEnum):
    """Why an attempt to connect has failed."""

    SILENT = "the machine does not answer"
    NOT_SERVING = "vigil-remote does not run"
    REFUSED = "vigil-remote does not take this member"


@dataclass(frozen=True, slots=True)
class Start:
    """The executor starts the connection, or receives it from another member."""

    timeout_ms: int


@dataclass(frozen=True, slots=True)
class Stop:
    """The executor stops the connection. `reconnects`: a start follows, and the resources continue meanwhile."""

    reconnects: bool
    fencing_enabled: bool


@dataclass(frozen=True, slots=True)
class Monitor:
    """The executor runs a recurring monitor of the connection."""

    timeout_ms: int


@dataclass(frozen=True, slots=True)
class Probe:
    """The executor probes the connection."""


@dataclass(frozen=True, slots=True)
class StopOrdered:
    """A stop waits for the operation before it, which may try to connect for as long as a machine needs to boot."""


@dataclass(frozen=True, slots=True)
class Ordered:
    """The DC has ordered an operation on the machine."""

    order: Order


@dataclass(frozen=True, slots=True)
class Joined:
    """The wait of `AwaitJoin` has ended."""


@dataclass(frozen=True, slots=True)
class AttemptFailed:
    """An attempt to connect has failed."""

    obstacle: ConnectFailure
    problem: str
    configured: bool
    """Whether the configuration still has the remote node."""
    in_use: bool
    """Whether resources may run there, according to the status section."""


@dataclass(frozen=True, slots=True)
class Told:
    """The machine has told its history. The collections have the transition keys of orders."""

    history: str | None
    fresh: bool
    """Whether the machine has booted since a member was last connected."""
    received: Collection[str] = ()
    running: Collection[str] = ()
    interrupted: Collection[str] = ()


@dataclass(frozen=True, slots=True)
class Reported:
    """The machine has sent the result of an operation."""

    report: OperationReport


@dataclass(frozen=True, slots=True)
class TakenOver:
    """Another member holds the connection now."""

    taken: Collection[str]
    """The transition keys of the orders that the machine carries out."""


@dataclass(frozen=True, slots=True)
class Closed:
    """No more messages will arrive: the machine has sent its last one, or is `silent`."""

    problem: str
    silent: bool = False


Event = (
    Start
    | Stop
    | Monitor
    | Probe
    | StopOrdered
    | Ordered
    | Joined
    | AttemptFailed
    | Told
    | Reported
    | TakenOver
    | Closed
)
