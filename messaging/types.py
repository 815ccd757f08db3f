"""The interface of messaging to crm: views, ordered messages, and their results.

These types are everything that the messaging daemon and crm exchange. They only hold values.
`messaging.membership.views` has the rules for views, `messaging.membership.ordering` those for messages, and
`messaging.quorum.votes` those for the verdict.

These rules are true for every view, at every member that installs it:

- `view_id`, `members`, `group`, `quorate` and `reason` are the same at all members. View ids only grow.
- Members that come together from one view into the next have delivered the same messages in it, in the same order.
- `joined` and `left` are relative to the previous view of this node. Read `left` first: a node that restarted is in
  `left` with its old incarnation, and in `joined` with its new one. A present node that does *not* come from this
  node's previous view (it was in another partition, or missed a view) is in both with one incarnation. Its data may
  differ, so treat it as new.
- `graceful` names the nodes that said goodbye: to the members (then they are in `left`), or only to the group (then
  they are still in `members`). A node that is gone without a goodbye was lost, and may still run resources.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import IntEnum
from typing import Any

MAX_NODE_ID = 255
"""The highest id of a node. Messages store an id in one byte."""

MAX_PAYLOAD_BYTES = 60 * 1024
"""Limit of a message. With all headers, it still fits into one record of a stream."""


@dataclass(frozen=True, slots=True)
class Member:
    """One run of a node's messaging daemon. `incarnation` grows with every start."""

    node_id: int
    name: str
    incarnation: int


@dataclass(frozen=True, slots=True, order=True)
class ViewId:
    """The id of a view. Ids are ordered by sequence, then by the id of the node that led the agreement."""

    sequence: int
    leader: int

    def __str__(self) -> str:
        return f"{self.sequence}.{self.leader}"


NO_VIEW = ViewId(0, 0)
"""Number of the view that a node reports before it has installed one."""


class Shortfall(IntEnum):
    """What a view lacks for quorum, as far as the remedy depends on it. Members send the numbers in six bits."""

    UNTOLD = 0
    """No member sends it. This module is public, so the name stays."""
    OTHER = 1
    """The view lacks nothing, or none of the following."""
    UNSEEN_NODES = 2
    NETWORK = 3
    ONE_VOTE = 4

    @classmethod
    def _missing_(cls, value: object) -> Shortfall:
        return cls.OTHER  # a code of a later release


@dataclass(frozen=True, slots=True)
class View:
    """An agreed membership: all members of a view install the same one."""

    view_id: ViewId
    members: tuple[Member, ...]
    group: frozenset[int]
    quorate: bool
    reason: str
    joined: tuple[Member, ...] = ()
    left: tuple[Member, ...] = ()
    graceful: frozenset[int] = frozenset()
    fences_later: bool = False
    """True if another part of the cluster may also have quorum. That part may fence first."""
    unsaved: bool = False
    """True if this node's disk lacks the number of the view. After a restart, the node may join a lower one."""
    dead: frozenset[int] = frozenset()
    """The absent nodes that this node has found silent for deadtime since its previous view."""
    shortfall: Shortfall = Shortfall.OTHER

    def summary(self) -> dict[str, object]:
        """Return the view as JSON, for `query("status")`."""
        return {
            "id": str(self.view_id),
            "members": [
                {"id": each.node_id, "name": each.name, "incarnation": each.incarnation} for each in self.members
            ],
            "group": sorted(self.group),
            "quorate": self.quorate,
            "reason": self.reason,
        }

    def member(self, node_id: int) -> Member | None:
        """Return the member with this id, or None."""
        for member in self.members:
            if member.node_id == node_id:
                return member
        return None

    @property
    def member_ids(self) -> frozenset[int]:
        return frozenset(member.node_id for member in self.members)


@dataclass(frozen=True, slots=True)
class Delivered:
    """A multicast of the view `view_id`, in its place in the total order (`sequence` counts from 1 in each view).

    `token` is the sender's own number for it (what `multicast` returned there), so that a sender recognises its own.
    """

    view_id: ViewId
    sequence: int
    sender: int
    payload: bytes
    token: int = 0


@dataclass(frozen=True, slots=True)
class Undelivered:
    """A multicast of this node that no remaining member has delivered, or ever will.

    This event comes before the next view. A node on the other side of a partition may have delivered the message.
    """

    token: int


@dataclass(frozen=True, slots=True)
class Direct:
    """A message to this node alone. Reliable and in order while both nodes stay members."""

    sender: int
    payload: bytes


@dataclass(frozen=True, slots=True)
class PeerLate:
    """A member has been silent for longer than `warntime`, but is not dead yet."""

    node_id: int
    silent_ms: int


@dataclass(frozen=True, slots=True)
class PeerDeaf:
    """A node is heard, but goes on without this one.

    It has not heard this node for `deadtime`, or it has left the view and formed another one.
    """

    node_id: int


@dataclass(frozen=True, slots=True)
class PeerBack:
    """A late or deaf member has recovered, without having left the view."""

    node_id: int


@dataclass(frozen=True, slots=True)
class ConfirmedOff:
    """The crm confirms that a node was switched off or reset, or that an operator has found it off.

    `incarnation`: the one that has ended. None stands for the last one in the crm's views, up to `view_id`.
    """

    node_id: int
    incarnation: int | None
    view_id: ViewId

    def parameters(self) -> dict[str, Any]:
        """Return the parameters of the query `node.off`. `read` is the inverse."""
        view = [self.view_id.sequence, self.view_id.leader]
        return {"node_id": self.node_id, "incarnation": self.incarnation, "view": view}

    @staticmethod
    def read(parameters: Mapping[str, Any]) -> ConfirmedOff:
        """Read the parameters of the query `node.off`. Raise TypeError or ValueError if they are invalid."""
        sequence, leader = parameters.get("view", ())
        incarnation = parameters.get("incarnation")
        return ConfirmedOff(
            int(parameters.get("node_id", 0)),
            None if incarnation is None else int(incarnation),
            ViewId(int(sequence), int(leader)),
        )


READ_ONLY = "of this node is read-only"
"""Part of the sentence about a state folder that the kernel has made read-only, as it does after a disk error."""


@dataclass(frozen=True, slots=True)
class RisksChanged:
    """The risks that would cost the quorum at the next fault (`messaging.quorum.risks`), one sentence each. Empty when
    there are none.
    """

    texts: tuple[str, ...]
    read_only: bool = False
    """Whether one of them is that the state folder is read-only."""


MessagingEvent = View | Delivered | Undelivered | Direct | PeerLate | PeerDeaf | PeerBack | RisksChanged
