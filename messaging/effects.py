"""Inputs and effects of a node's core: the whole interface between `messaging.membership.node.Node` and the world.

The daemon performs the effects with sockets and files, the simulator in its own world. The order of effects in the
returned list matters: a write to disk comes before everything that relies on it.
"""

from dataclasses import dataclass
from typing import Final

from messaging.config import MessagingConfig
from messaging.quorum.network_state import Finding
from messaging.quorum.votes import Roll, Wish
from messaging.types import ConfirmedOff, MessagingEvent, View, ViewId

# --- events ---------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Started:
    """The first event of each incarnation."""


@dataclass(frozen=True, slots=True)
class TimerFired:
    """The time `Node.due_ms` has come."""


@dataclass(frozen=True, slots=True)
class DatagramReceived:
    """An authenticated datagram has arrived."""

    link: int
    sender: int
    incarnation: int
    payload: bytes


@dataclass(frozen=True, slots=True)
class StreamOpened:
    """An authenticated stream to this incarnation of the peer is ready."""

    peer: int
    incarnation: int


@dataclass(frozen=True, slots=True)
class StreamClosed:
    peer: int


@dataclass(frozen=True, slots=True)
class StreamReceived:
    peer: int
    payload: bytes


@dataclass(frozen=True, slots=True)
class CrmAttached:
    pass


@dataclass(frozen=True, slots=True)
class CrmVouched:
    pass


@dataclass(frozen=True, slots=True)
class CrmDetached:
    """The crm has gone. `graceful`: it left on purpose. Otherwise its connection broke."""

    graceful: bool


@dataclass(frozen=True, slots=True)
class CrmMulticast:
    """A message from the crm to the group. `view_id` is the last view that the crm has seen."""

    token: int
    view_id: ViewId
    payload: bytes


@dataclass(frozen=True, slots=True)
class CrmSend:
    target: int
    payload: bytes


@dataclass(frozen=True, slots=True)
class EvidenceChanged:
    """Whether the tie-breaker would let this node's half continue after a split (*evidence*).

    This event comes after each change, and as the answer to `AskTieBreaker`. `until_ms`: the evidence ends then without
    another event. It only counts while all of `members` are in this node's part.
    """

    holds: bool
    until_ms: int | None = None
    members: frozenset[int] = frozenset()


@dataclass(frozen=True, slots=True)
class LookedAround:
    """Whether this node reaches its witnesses (`messaging.quorum.network_state`).

    This event is the answer to `LookAround`. It also comes without a request after each change.
    """

    word: Finding


@dataclass(frozen=True, slots=True)
class Evicted:
    """The winning half has written to the quorum disk that it continues without this node. `by` is the name of one of
    its nodes.
    """

    by: str


@dataclass(frozen=True, slots=True)
class Refused:
    """The listed node `by` reports repeatedly that this node is not in its own list."""

    by: int


@dataclass(frozen=True, slots=True)
class WishMade:
    """An operator requests to change whose votes count.

    `messaging.daemon.electorate_requests` has checked the request.
    """

    wish: Wish


@dataclass(frozen=True, slots=True)
class Relisted:
    """The operator has added, removed or renamed nodes, or has changed the timers.

    This does not change whose votes count. `WishMade` does that.
    """

    config: MessagingConfig


@dataclass(frozen=True, slots=True)
class WaitingEnded:
    """An operator confirms that the nodes for which `wait_for_all` waits are off."""


@dataclass(frozen=True, slots=True)
class LeaveRequested:
    """A request to leave the cluster cleanly, and then end the daemon."""


Event = (
    Started
    | TimerFired
    | DatagramReceived
    | StreamOpened
    | StreamClosed
    | StreamReceived
    | CrmAttached
    | CrmVouched
    | CrmDetached
    | CrmMulticast
    | CrmSend
    | EvidenceChanged
    | LookedAround
    | Evicted
    | Refused
    | WishMade
    | Relisted
    | WaitingEnded
    | ConfirmedOff
    | LeaveRequested
)

# --- effects --------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Durable:
    """The state that survives a restart of the daemon. A reboot only resets `seen_all` and `other_off`.

    `sequence_ceiling`: an upper limit of the view numbers so far.
    `roll` is the electorate on which the members of a view agreed; None while it is that of the configuration.
    `electors` has the ids, votes and expected votes of the configuration at that time. If an operator changes them, the
    new ones count.
    `other_off`: the id of the other of two nodes if it is known to be off (`messaging.membership.last_node`), or 0.
    """

    sequence_ceiling: int
    seen_all: bool
    roll: Roll | None = None
    electors: tuple[int, ...] = ()
    other_off: int = 0


@dataclass(frozen=True, slots=True)
class Persist:
    """Write state to stable storage before the next effect. If that fails or takes too long, call `Node.disk_has`."""

    durable: Durable


@dataclass(frozen=True, slots=True)
class SendDatagram:
    """Send a datagram to all nodes, on all links."""

    payload: bytes


@dataclass(frozen=True, slots=True)
class OpenStream:
    """Connect to the peer. Try again until the stream is ready, or until `CloseStream` comes."""

    peer: int


@dataclass(frozen=True, slots=True)
class CloseStream:
    """Close the stream to the peer. No `StreamClosed` follows."""

    peer: int


@dataclass(frozen=True, slots=True)
class SendStream:
    peer: int
    payload: bytes


@dataclass(frozen=True, slots=True)
class Notify:
    """Send an event to crm."""

    event: MessagingEvent


@dataclass(frozen=True, slots=True)
class DropCrm:
    """Close the connection to crm. No `CrmDetached` follows."""

    reason: str


@dataclass(frozen=True, slots=True)
class HoldCrm:
    """Stop or resume reading multicasts from crm. Reading stops while too many are on their way."""

    hold: bool


@dataclass(frozen=True, slots=True)
class AskTieBreaker:
    """Ask the tie-breaker now, because evidence may be needed soon.

    The answer is `EvidenceChanged`. Until then there is no evidence.
    """


@dataclass(frozen=True, slots=True)
class LookAround:
    """Ask the witnesses now whether this node still has its network, and answer with `LookedAround`."""


class Level:
    """Severity of a report, in the words of `logging`."""

    DEBUG: Final = 10
    INFO: Final = 20
    WARNING: Final = 30
    ERROR: Final = 40


@dataclass(frozen=True, slots=True)
class Installed:
    """This node has a new view. One event can cause two such effects."""

    view: View


@dataclass(frozen=True, slots=True)
class Report:
    """Write a line to the log."""

    level: int
    text: str


@dataclass(frozen=True, slots=True)
class Finished:
    """The goodbye is complete, so the daemon may end."""


Effect = (
    Persist
    | Installed
    | SendDatagram
    | OpenStream
    | CloseStream
    | SendStream
    | Notify
    | DropCrm
    | HoldCrm
    | AskTieBreaker
    | LookAround
    | Report
    | Finished
)
