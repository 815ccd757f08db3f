"""The effects that the controller returns to the daemon, and the interfaces that it needs. The daemon executes effects
in order.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from lxml import etree

from crm.cib.inventory import Inventory
from crm.cib.replication.lineage import Standing
from crm.cib.xml import Version
from crm.core.controller.messages import Message, Order
from crm.core.controller.status import Update
from crm.core.events.causes import Causes
from messaging.types import ConfirmedOff


@dataclass(frozen=True, slots=True)
class Multicast:
    """Send a payload to all members in total order, this one included. The result is reported with this `tag`."""

    message: Message
    tag: int


@dataclass(frozen=True, slots=True)
class Execute:
    """Give an order to this node's executor: start, stop, monitor, cancel, delete and so on. `on_operation` gets the
    result.
    """

    order: Order


@dataclass(frozen=True, slots=True)
class Expect:
    """Tell an executor with which definition a resource may arrive by live migration. Nothing runs."""

    order: Order


@dataclass(frozen=True, slots=True)
class Fence:
    """Send a request to the fencer. Its result goes to `on_fenced` with this `token`.

    `timeout_ms` 0: the configuration decides. A negative delay also disables the delays of the devices. `asked`: a
    person has requested it, so the cluster's limits do not apply.
    """

    token: int
    target: str
    action: str
    reason: str
    timeout_ms: int
    delay_ms: int = 0
    cause: str = ""
    asked: bool = False


@dataclass(frozen=True, slots=True)
class Decide:
    """Run the policy engine on the present document. `on_decision` gets the answer with this number."""

    number: int
    reason: str
    causes: Causes = ()
    panics: bool = False
    """Whether this part of the cluster has lost its quorum.

    With `no-quorum-policy=fence`, its nodes are then fenced.
    """
    never_quorate: tuple[str, ...] = ()
    """The members to which no service may move, because a part with quorum may take them for off."""
    lost_strangers: tuple[tuple[str, str], ...] = ()
    """Id and name of the lost members that have no `<node>` yet. The policy engine would not fence them without one."""
    may_run_elsewhere: tuple[str, ...] = ()
    """The resources that a part without quorum must not start again, because the interlock would refuse that."""


@dataclass(frozen=True, slots=True)
class AddNodes:
    """Add members that are missing in the configuration. `nodes` has the id and the name of each one."""

    nodes: tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class Joined:
    """Tell the daemon that the members of this view agree on the CIB. Orders and requests to fence can follow now."""


@dataclass(frozen=True, slots=True)
class ChangesAllowed:
    """Tell the daemon whether the CIB can be changed now.

    It cannot be changed while the members join a view, or if the group is too small a part of the view. `quorate`:
    the changes count as accepted with quorum.
    """

    now: bool
    quorate: bool = False


@dataclass(frozen=True, slots=True)
class Forget:
    """Delete the history of a resource from this node's executor, or one entry of it. A probe follows.

    `remote`: the remote node whose executor is meant. This node has its connection.
    """

    resource: str
    entry_id: str | None = None
    remote: str = ""


@dataclass(frozen=True, slots=True)
class LookAgain:
    """Check the state of a resource on this node now, and keep its history."""

    resource: str


@dataclass(frozen=True, slots=True)
class KeepAttributes:
    """Store this node's transient attributes (`Controller.own_attributes`), so that they survive a restart of crm, but
    no reboot.
    """


@dataclass(frozen=True, slots=True)
class KeepTable:
    """Store the part of this node's attribute table that the status section does not have. It survives a restart of
    crm, but no reboot.
    """

    own: Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class KeepOff:
    """Store which absent nodes are off, for a restarted crm (`crm.core.controller.last_member`).

    `data` has JSON values.
    """

    data: Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class KeepRemotes:
    """Store which remote machines may run resources (`crm.core.controller.remotes_in_use`). This survives a reboot."""

    names: frozenset[str]


@dataclass(frozen=True, slots=True)
class KeepOffOnPurpose:
    """Store which nodes no fencing may switch on (`crm.core.controller.off_on_purpose`). This survives a reboot."""

    names: frozenset[str]


@dataclass(frozen=True, slots=True)
class TellOff:
    """Tell messaging that the other of two nodes is off, so that this one needs no tie-breaker."""

    confirmation: ConfirmedOff


@dataclass(frozen=True, slots=True)
class KeepPlaces:
    """Store which resources were last active on this node, and whether they may still be active.

    This is done before later effects are executed. The data survive a restart of crm, but no reboot.
    """

    own: Mapping[str, bool]


@dataclass(frozen=True, slots=True)
class Acknowledge:
    """Confirm to a member that its messages up to this number have arrived. Only the last confirmation counts."""

    member: int
    number: int


@dataclass(frozen=True, slots=True)
class Answer:
    """Tell a client that every member has its change, or that this is unknown (`problem`)."""

    ticket: int
    problem: str = ""


@dataclass(frozen=True, slots=True)
class Leave:
    """Leave the cluster, and end this node's daemons. `released`: the cluster knows that no service depends on it."""

    reason: str
    released: bool = True


@dataclass(frozen=True, slots=True)
class Refused:
    """Leave the group, because the cluster does not accept this node. Do not join again while that is so."""

    reason: str


@dataclass(frozen=True, slots=True)
class Resign:
    """Leave the group and join it again, so that another member becomes the DC."""

    reason: str


@dataclass(frozen=True, slots=True)
class UseFeatures:
    """Write a newer feature set into the CIB, because every member now supports it."""

    feature_set: str


@dataclass(frozen=True, slots=True)
class Disable:
    """Set `target-role=Stopped` on a primitive in the configuration."""

    resource: str


@dataclass(frozen=True, slots=True)
class EndMove:
    """Remove the constraint of a move that is over, if this XPath still finds it."""

    path: str


@dataclass(frozen=True, slots=True)
class Record:
    """Write a line to the event log. `cause` is the id of the event that led to it (`crm.core.events.causes`)."""

    name: str
    fields: Mapping[str, Any] = frozendict()
    cause: str = ""


Effect = (
    Multicast
    | Execute
    | Expect
    | Fence
    | Decide
    | AddNodes
    | Joined
    | Resign
    | ChangesAllowed
    | Forget
    | LookAgain
    | KeepAttributes
    | KeepTable
    | KeepOff
    | TellOff
    | KeepRemotes
    | KeepOffOnPurpose
    | KeepPlaces
    | Acknowledge
    | Answer
    | Leave
    | Refused
    | UseFeatures
    | Disable
    | EndMove
    | Record
)


class CibPort(Protocol):
    """The CIB replica for the controller. All members of a synchronised view have the same document."""

    @property
    def document(self) -> etree._Element: ...

    @property
    def inventory(self) -> Inventory: ...

    @property
    def version(self) -> Version: ...

    def digest(self) -> str: ...

    def apply_status(self, updates: Iterable[Update]) -> Sequence[Update]:
        """Apply updates that were delivered in total order, and return those that changed something.

        `num_updates` rises if there are any.
        """
        ...

    def history(self, node_id: str, resource_id: str) -> etree._Element | None:
        """Return the history of a resource on a node. None if there is none."""
        ...

    @property
    def standing(self) -> Standing: ...

    def copy(self) -> bytes:
        """Return this replica's data. Another member passes them to its `adopt`."""
        ...

    def adopt(self, copy: Callable[[], bytes]) -> None:
        """Replace this replica's data with those of another member, which `copy()` returns."""
        ...


class ExecutorPort(Protocol):
    """The executor for the controller."""

    def history(self) -> str | None:
        """Return the known history of this node as an `<lrm>` element. None if there is none."""
        ...

    def active(self) -> bool:
        """Return whether a resource runs here, or may run here."""
        ...

    def active_resources(self) -> Sequence[str]:
        """Return the resources that run here, or may run here."""
        ...

    def owes_a_result(self) -> bool:
        """Return whether a resource may run here without any history, and an operation is about to report it."""
        ...
