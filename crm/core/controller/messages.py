"""The messages between controllers, and their format.

Theory of operation. Every message is a multicast in the total order of the view. There are no messages to single
members, so each member knows everything and can take over at any time. A message is one JSON object. In a `CibCopy`, a
newline and the compressed document follow. `decode` raises `MessageError` for anything else, such as messages of
another version.

- `Announcement`: the sender's facts, its first message in every view.
- `CibCopy`: the agreed document, from the member whose copy was chosen.
- `MyHistory`: what the sender's executor knows, and its transient attributes. It completes the agreed document.
- `Changes`: updates of the status section. `results` has the transition keys of the actions that ended with them, and
  whether they succeeded.
- `Orders`: actions to carry out, each on its node. The same event records them as pending and passes them to the
  executor.
"""

import json
import zlib
from collections.abc import Mapping
from dataclasses import MISSING, dataclass, fields
from typing import Any, Final

from crm.cib.xml import Version
from crm.core.attributes.messages import Word
from crm.core.attributes.messages import decode as decode_word
from crm.core.attributes.messages import encode as encode_word
from crm.core.controller import status
from crm.core.controller.election import Facts
from crm.core.controller.status import Update, decode_resource, encode_resource
from crm.core.controller.transitions.graph import Action, ActionKind
from crm.core.events.causes import Causes

MAX_CIB_BYTES: Final = 128 * 1024 * 1024
"""Largest document that a copy may unpack to."""


_FACTS: Final = fields(Facts)


class MessageError(ValueError):
    """A payload is not a valid controller message."""


@dataclass(frozen=True, slots=True)
class Announcement:
    facts: Facts


@dataclass(frozen=True, slots=True)
class CibCopy:
    """The agreed CIB. It stays compressed, because only the members that lack it read it."""

    digest: str
    packed: bytes

    @classmethod
    def of(cls, digest: str, copy: bytes) -> CibCopy:
        return cls(digest, zlib.compress(copy, 1))

    def copy(self) -> bytes:
        """Return the CIB. Raise MessageError if it is damaged or too large."""
        machine = zlib.decompressobj()
        try:
            document = machine.decompress(self.packed, MAX_CIB_BYTES)
        except zlib.error as error:
            raise MessageError(f"a copy of the CIB is damaged: {error}") from None
        if machine.unconsumed_tail or not machine.eof:
            raise MessageError("a copy of the CIB is cut short or larger than allowed")
        return document


@dataclass(frozen=True, slots=True)
class MyHistory:
    updates: tuple[Update, ...]


@dataclass(frozen=True, slots=True)
class Result:
    """The result of an action. `ok`: whether it is the result that the transition expected."""

    transition_key: str
    ok: bool
    text: str = ""


@dataclass(frozen=True, slots=True)
class Refusal:
    """The interlock refused to start `what` on `node`, because it may already be active on `places`."""

    what: str
    node: str
    places: tuple[str, ...]

    def __str__(self) -> str:
        return f"{self.what} may be active on {', '.join(self.places)} already"


@dataclass(frozen=True, slots=True)
class Changes:
    """Updates of the status section. `reason` is a text for people. `expected`: they need no new decision.

    `opens`: from now on, the configuration can be changed in this view. `causes`: the events that led to them, for the
    event log. `words`: changes of delayed and private node attributes (`crm.core.attributes`).
    """

    updates: tuple[Update, ...] = ()
    results: tuple[Result, ...] = ()
    reason: str = ""
    expected: bool = False
    opens: bool = False
    causes: Causes = ()
    words: tuple[Word, ...] = ()
    load_percent: int = 0
    """How busy the sender's processor cores are, in percent. Only sent with results."""
    promises: tuple[int, ...] = ()
    """Tickets of clients that wait for these changes (`crm.core.controller.pending_changes`).

    Only the sender knows them.
    """
    number: int = 0
    """The number of a message with tickets. Every member confirms the message to the sender with this number."""
    refused: tuple[Refusal, ...] = ()
    """Orders among `results` that the sender did not carry out."""
    withdrawn: tuple[str, ...] = ()
    """Transition keys of orders among `results` that never reached their executor."""
    again: bool = False
    """Whether the changes were already sent in an earlier view. No member has received them there, but a node that is
    lost now may have."""


@dataclass(frozen=True, slots=True)
class Order:
    """One action for a node's executor or controller. All orders of a message have the same `cause`."""

    transition_key: str
    action: Action
    cause: str = ""


@dataclass(frozen=True, slots=True)
class Orders:
    transition: int
    orders: tuple[Order, ...]
    updates: tuple[Update, ...] = ()
    cause: str = ""
    arrivals: tuple[Action, ...] = ()
    """The `migrate_from` of each live migration that these orders begin. It may never be ordered."""


Message = Announcement | CibCopy | MyHistory | Changes | Orders


def encode(message: Message) -> bytes:
    match message:
        case Announcement(facts):
            return _dump({"t": "facts", **_facts(facts)})
        case CibCopy(digest, packed):
            return _dump({"t": "cib", "digest": digest}) + b"\n" + packed
        case MyHistory(updates):
            return _dump({"t": "history", "u": status.encode_all(updates)})
        case Changes():
            return _dump(
                {
                    "t": "changes",
                    "u": status.encode_all(message.updates),
                    "r": [[result.transition_key, result.ok, result.text] for result in message.results],
                    "why": message.reason,
                    "expected": message.expected,
                    "opens": message.opens,
                    "causes": message.causes,
                    **({"a": [encode_word(word) for word in message.words]} if message.words else {}),
                    **({"load": message.load_percent} if message.load_percent else {}),
                    **({"number": message.number} if message.number else {}),
                    **({"again": True} if message.again else {}),
                    **({"withdrawn": message.withdrawn} if message.withdrawn else {}),
                    **({"refused": [[r.what, r.node, r.places] for r in message.refused]} if message.refused else {}),
                }
            )
        case Orders():
            return _dump(
                {
                    "t": "orders",
                    "n": message.transition,
                    "o": [[order.transition_key, encode_action(order.action)] for order in message.orders],
                    "u": status.encode_all(message.updates),
                    "cause": message.cause,
                    **({"arrivals": list(map(encode_action, message.arrivals))} if message.arrivals else {}),
                }
            )


def decode(payload: bytes) -> Message:
    head, _, body = payload.partition(b"\n")
    try:
        data = json.loads(head)
        match data["t"]:
            case "facts":
                return Announcement(_read_facts(data))
            case "cib":
                return CibCopy(data["digest"], body)
            case "history":
                return MyHistory(status.decode_all(data["u"]))
            case "changes":
                return Changes(
                    status.decode_all(data["u"]),
                    tuple(Result(*item) for item in data["r"]),
                    data["why"],
                    data["expected"],
                    data["opens"],
                    tuple(str(cause) for cause in data["causes"]),
                    tuple(decode_word(word) for word in data.get("a", ())),
                    load_percent=int(data.get("load", 0)),
                    number=int(data.get("number", 0)),
                    refused=tuple(Refusal(what, node, tuple(on)) for what, node, on in data.get("refused", ())),
                    withdrawn=tuple(str(key) for key in data.get("withdrawn", ())),
                    again=bool(data.get("again", False)),
                )
            case "orders":
                cause = str(data["cause"])
                return Orders(
                    data["n"],
                    tuple(Order(key, decode_action(action), cause) for key, action in data["o"]),
                    status.decode_all(data["u"]),
                    cause,
                    tuple(map(decode_action, data.get("arrivals", ()))),
                )
            case other:
                raise MessageError(f"unknown kind of controller message: {other!r}")
    except (ValueError, KeyError, TypeError) as error:
        raise MessageError(f"not a controller message: {error}") from None


def encode_action(action: Action) -> list[Any]:
    """Return the fields of an action in order, without the parts that only the DC needs."""
    return [
        action.id,
        action.kind.value,
        action.task,
        action.key,
        action.node,
        action.node_id,
        action.router,
        dict(action.parameters),
        None if action.resource is None else encode_resource(action.resource),
        action.timeout_ms,
        action.interval_ms,
        action.target_rc,
    ]


def decode_action(data: list[Any]) -> Action:
    identity, kind, task, key, node, node_id, router, parameters, resource, timeout_ms, interval_ms, target_rc = data
    return Action(
        identity,
        ActionKind(kind),
        task,
        key,
        node,
        node_id,
        router,
        parameters,
        None if resource is None else decode_resource(resource),
        timeout_ms,
        interval_ms,
        target_rc,
    )


def _dump(data: Mapping[str, Any]) -> bytes:
    return json.dumps(data, separators=(",", ":"), ensure_ascii=False).encode()


def _facts(facts: Facts) -> dict[str, Any]:
    data = {name: getattr(facts, name) for name in Facts.__slots__}
    data["version"] = str(facts.version)
    return data


def _read_facts(data: dict[str, Any]) -> Facts:
    # A member of another version may send fewer or more fields.
    values = {field.name: data[field.name] for field in _FACTS if field.name in data or field.default is MISSING}
    values["version"] = Version.parse(values["version"])
    values["standing"] = tuple(values["standing"])
    values["off_on_purpose"] = tuple(values.get("off_on_purpose", ()))
    return Facts(**values)
