"""Events from corosync: the input of `messaging.corosync.core`, together with that from crm."""

from dataclasses import dataclass
from enum import IntEnum


class Reason(IntEnum):
    """Why a process joined or left the group."""

    UNDEFINED = 0
    JOIN = 1
    LEAVE = 2
    NODE_DOWN = 3
    NODE_UP = 4
    PROCESS_DOWN = 5


@dataclass(frozen=True, slots=True, order=True)
class Ring:
    """The id of one membership of corosync. Each change of the membership makes a ring with a higher number."""

    sequence: int
    leader: int


@dataclass(frozen=True, slots=True, order=True)
class Process:
    """A member of the group: the daemon on a node. A restarted daemon is another member."""

    node_id: int
    pid: int


@dataclass(frozen=True, slots=True)
class Change:
    node_id: int
    reason: Reason


@dataclass(frozen=True, slots=True)
class GroupChanged:
    """The new members of the group. All members get this event between the same two messages."""

    members: frozenset[Process]
    left: tuple[Change, ...] = ()
    joined: tuple[Change, ...] = ()


@dataclass(frozen=True, slots=True)
class RingChanged:
    """The new ring, with the nodes that run corosync and hear each other."""

    ring: Ring
    nodes: frozenset[int]


@dataclass(frozen=True, slots=True)
class QuorumChanged:
    """The state of quorum that the provider reports for a ring."""

    ring: Ring
    quorate: bool
    nodes: frozenset[int]


@dataclass(frozen=True, slots=True)
class Arrived:
    """A message from a member of the group. All members get the messages in the same order."""

    sender: int
    payload: bytes
