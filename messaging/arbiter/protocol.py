"""Messages between nodes and the arbiter: JSON objects inside TLS. Four bytes before each object have its length.

A node first sends one `Hello`, and then `Report`s. The arbiter answers each report with one `Verdict`, in order.
"""

import json
import struct
from dataclasses import asdict, dataclass, fields
from typing import Any

from messaging.errors import Malformed
from messaging.quorum.preference import Prefer
from messaging.types import MAX_NODE_ID

VERSION = 1
DEFAULT_PORT = 5413
MAX_FRAME_BYTES = 16_384
MAX_TIME_MS = 3_600_000
_LENGTH = struct.Struct(">I")


@dataclass(frozen=True, slots=True)
class Hello:
    """A node's first message, with its identity and settings. `stale_ms`: how long a grant counts."""

    version: int
    cluster: str
    node_id: int
    name: str
    incarnation: int
    stale_ms: int
    deadtime_ms: int
    prefer: Prefer
    votes: tuple[tuple[int, int], ...]


@dataclass(frozen=True, slots=True)
class Report:
    """A node's report to the arbiter.

    `part`: the nodes that would continue together if the late ones are dead, this one included. `needs`: they have
    quorum only with the arbiter's vote, or the installed view depends on it. `view`: the members of the installed view.
    `leaving`: this node leaves, and the others may continue without it. `weight`: see `messaging.quorum.preference`.
    """

    sequence: int
    part: tuple[int, ...]
    needs: bool
    view: tuple[int, ...]
    leaving: bool = False
    weight: int = 0


@dataclass(frozen=True, slots=True)
class Verdict:
    """The answer to the report `sequence`.

    `grant`: the number of the vote that `part` has; 0 means none. `leaving`: the nodes that leave, so that the others
    can continue without them. `followed`: no other node depends on this leaving node any more. `weights`: the weights
    of the connected nodes, if weights decide.
    """

    sequence: int
    grant: int
    part: tuple[int, ...]
    reason: str
    leaving: tuple[int, ...] = ()
    followed: bool = False
    weights: tuple[tuple[int, int], ...] = ()


@dataclass(frozen=True, slots=True)
class Refused:
    """The last message to a client that is not accepted."""

    reason: str


Message = Hello | Report | Verdict | Refused
_KINDS: dict[str, type[Message]] = {"hello": Hello, "report": Report, "verdict": Verdict, "refused": Refused}
_NAMES = {kind: name for name, kind in _KINDS.items()}


def encode(message: Message) -> bytes:
    """Return a message as bytes, with its length in front."""
    text = json.dumps({"kind": _NAMES[type(message)], **asdict(message)}, separators=(",", ":")).encode()
    return _LENGTH.pack(len(text)) + text


class Decoder:
    """Converts the received bytes of one connection into messages."""

    def __init__(self) -> None:
        self._buffer = bytearray()

    def feed(self, data: bytes) -> list[Message]:
        """Add received bytes, and return the messages that are complete now. Raise Malformed if one is invalid."""
        self._buffer += data
        found: list[Message] = []
        while len(self._buffer) >= _LENGTH.size:
            (length,) = _LENGTH.unpack_from(self._buffer)
            if length > MAX_FRAME_BYTES:
                raise Malformed(f"a frame of {length} bytes")
            end = _LENGTH.size + length
            if len(self._buffer) < end:
                break
            found.append(decode(bytes(self._buffer[_LENGTH.size : end])))
            del self._buffer[:end]
        return found


def decode(text: bytes) -> Message:
    """Return the message. Raise Malformed if it cannot be read, or if a value is out of its bounds."""
    try:
        document = json.loads(text)
        kind = _KINDS[document.pop("kind")]
        if document.keys() != {field.name for field in fields(kind)}:
            raise Malformed("a message with other fields than ours")
        return kind(**{name: _read(kind, name, value) for name, value in document.items()})
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
        raise Malformed(f"not a message of this protocol ({type(error).__name__})") from None


def _read(kind: type[Message], name: str, value: Any) -> Any:
    """Return the value of a field. Raise ValueError if its type or size is not permitted."""
    match name:
        case "cluster" | "name" | "reason":
            good = isinstance(value, str) and len(value) <= 1000
        case "needs" | "leaving" | "followed" if not (name == "leaving" and kind is Verdict):
            good = isinstance(value, bool)
        case "part" | "view" | "leaving":
            value = tuple(value)
            good = len(value) <= MAX_NODE_ID and all(_number(each, 1, MAX_NODE_ID) for each in value)
        case "votes":
            value = tuple((node_id, votes) for node_id, votes in value)
            good = len(value) <= MAX_NODE_ID and all(
                _number(node_id, 1, MAX_NODE_ID) and _number(votes, 0, 255) for node_id, votes in value
            )
        case "weights":
            value = tuple((node_id, weight) for node_id, weight in value)
            good = len(value) <= MAX_NODE_ID and all(
                _number(node_id, 1, MAX_NODE_ID) and _number(weight, 0, 1 << 62) for node_id, weight in value
            )
        case "prefer":
            return Prefer(value)
        case "node_id":
            good = _number(value, 1, MAX_NODE_ID)
        case "stale_ms" | "deadtime_ms":
            good = _number(value, 1, MAX_TIME_MS)
        case _:
            good = _number(value, 0, 1 << 62)
    if not good:
        raise ValueError(name)
    return value


def _number(value: Any, least: int, most: int) -> bool:
    return type(value) is int and least <= value <= most
