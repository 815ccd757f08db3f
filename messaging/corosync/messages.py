"""Messages between our daemons in corosync's process group, and their encoding. The first byte is the kind."""

import json
import struct
from dataclasses import dataclass
from typing import Final

from messaging.corosync.events import Process, Ring
from messaging.errors import Malformed
from messaging.types import ViewId

STATE: Final = b"s"
MULTICAST: Final = b"m"
DIRECT: Final = b"d"
_PLACE: Final = struct.Struct(">QBQ")
"""Header of a message from crm: the view id (two numbers), then the sender's token or the receiver's node id."""


@dataclass(frozen=True, slots=True)
class State:
    """The state of a daemon for the given `members` and `ring`. The last report of a daemon counts.

    `sequence`: no earlier view of this daemon had a higher number. `goodbye`: its crm left on purpose.
    """

    members: frozenset[Process]
    ring: Ring
    quorate: bool
    incarnation: int
    sequence: int
    attached: bool
    goodbye: bool


@dataclass(frozen=True, slots=True)
class Multicast:
    """A message from a crm to the whole group of a view."""

    view_id: ViewId
    token: int
    payload: bytes


@dataclass(frozen=True, slots=True)
class ToOne:
    """A message from a crm to the crm of one node. It goes through all nodes, because corosync has no other way."""

    view_id: ViewId
    target: int
    payload: bytes


Word = State | Multicast | ToOne


def encode(word: Word) -> bytes:
    match word:
        case State():
            document = {
                "members": sorted([each.node_id, each.pid] for each in word.members),
                "ring": [word.ring.sequence, word.ring.leader],
                "quorate": word.quorate,
                "incarnation": word.incarnation,
                "sequence": word.sequence,
                "attached": word.attached,
                "goodbye": word.goodbye,
            }
            return STATE + json.dumps(document, separators=(",", ":")).encode()
        case Multicast(view_id, number, payload):
            return MULTICAST + _PLACE.pack(view_id.sequence, view_id.leader, number) + payload
        case ToOne(view_id, number, payload):
            return DIRECT + _PLACE.pack(view_id.sequence, view_id.leader, number) + payload


def decode(data: bytes) -> Word:
    """Read a message. Raise Malformed if it is invalid."""
    kind, body = data[:1], data[1:]
    try:
        if kind == STATE:
            document = json.loads(body)
            return State(
                frozenset(Process(int(node), int(pid)) for node, pid in document["members"]),
                Ring(*map(int, document["ring"])),
                bool(document["quorate"]),
                int(document["incarnation"]),
                int(document["sequence"]),
                bool(document["attached"]),
                bool(document["goodbye"]),
            )
        sequence, leader, number = _PLACE.unpack_from(body)
    except (ValueError, TypeError, KeyError, AttributeError, struct.error) as error:
        raise Malformed(f"a message of the group that does not decode: {error}") from None
    view_id, payload = ViewId(sequence, leader), body[_PLACE.size :]
    if kind == MULTICAST:
        return Multicast(view_id, number, payload)
    if kind == DIRECT:
        return ToOne(view_id, number, payload)
    raise Malformed(f"a message of the group of unknown kind {kind!r}")
