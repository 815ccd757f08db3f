"""The messages between CIB replicas, and their format.

- `Change`, multicast: an operation that every member applies at this place in the total order. By `session` and
  `number`, the member that requested the change recognises it.
- `Durable`, to the member that requested a change: the sender has applied all changes up to `mark`, and has them on
  disk. The version and digest of the written configuration show whether the copies differ.
- `Unsaved`, to every member: the sender has applied all changes up to `mark`, but cannot write them to its disk.
- `Differs`, to one member: its configuration of this version differs from the sender's.

Each message is one JSON object. `decode` raises `CibMessageError` for anything else, such as a message of another
version. The messaging layer authenticates the peers, so the checks protect from mistakes, not from attacks.
"""

import json
from dataclasses import dataclass
from typing import Any, Final

from crm.cib.operations import Kind, Operation
from crm.cib.xml import MAX_BYTES, Version

FORMAT: Final = 1
"""Version of the format. It increases when the meaning of a message changes. Messages in other formats are refused."""


class CibMessageError(ValueError):
    """Raised if a payload is no message of a CIB replica."""


@dataclass(frozen=True, slots=True, order=True)
class Mark:
    """A position in the total order of one view: the view's sequence and leader, and the message's sequence in it."""

    view_sequence: int
    view_leader: int
    sequence: int


@dataclass(frozen=True, slots=True)
class Change:
    """A requested change. `session` identifies the crm process of the sender, because request numbers restart with it.

    `automatic`: the cluster itself makes the change.
    """

    session: str
    number: int
    operation: Operation
    automatic: bool = False


@dataclass(frozen=True, slots=True)
class Durable:
    mark: Mark
    version: Version
    digest: str


@dataclass(frozen=True, slots=True)
class Unsaved:
    """A member has applied all changes up to `mark`, but cannot write them to its disk.

    `reason` names the node and the error. `hangs`: the disk does not answer at all.
    """

    mark: Mark
    reason: str
    hangs: bool = False


@dataclass(frozen=True, slots=True)
class Differs:
    version: Version
    digest: str


Message = Change | Durable | Unsaved | Differs


def encode(message: Message) -> bytes:
    match message:
        case Change(session, number, operation, automatic):
            body: dict[str, Any] = {"s": session, "n": number, "o": operation_to_json(operation)}
            if automatic:
                body["auto"] = True
            return _dump("change", body)
        case Durable(mark, version, digest):
            return _dump("durable", {"m": _place(mark), "v": str(version), "d": digest})
        case Unsaved(mark, reason, hangs):
            return _dump("unsaved", {"m": _place(mark), "why": reason, "hangs": hangs})
        case Differs(version, digest):
            return _dump("differs", {"v": str(version), "d": digest})


def decode(payload: bytes) -> Message:
    if len(payload) > MAX_BYTES:
        raise CibMessageError(f"a message of {len(payload)} bytes is larger than the limit of {MAX_BYTES}")
    try:
        data = json.loads(payload)
        if data["f"] != FORMAT:
            raise CibMessageError(f"a message of format {data['f']!r}, expected {FORMAT}")
        match data["t"]:
            case "change":
                operation = operation_from_json(data["o"])
                return Change(_text(data["s"]), _number(data["n"]), operation, bool(data.get("auto", False)))
            case "durable":
                return Durable(_mark(data["m"]), Version.parse(data["v"]), _text(data["d"]))
            case "unsaved":
                return Unsaved(_mark(data["m"]), _text(data["why"]), bool(data["hangs"]))
            case "differs":
                return Differs(Version.parse(data["v"]), _text(data["d"]))
            case other:
                raise CibMessageError(f"unknown kind of message: {other!r}")
    except CibMessageError:
        raise
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
        raise CibMessageError(f"not a message of a CIB replica: {error}") from None


def operation_to_json(operation: Operation) -> dict[str, Any]:
    """Return an operation as a JSON object, without defaults."""
    data: dict[str, Any] = {"kind": operation.kind.value}
    for name in ("xml", "scope", "xpath", "allow_create", "all_matches", "user", "feature_set", "if_configuration"):
        value = getattr(operation, name)
        if value:
            data[name] = value
    if operation.if_version is not None:
        data["if_version"] = str(operation.if_version)
    if operation.steps:
        data["steps"] = [operation_to_json(step) for step in operation.steps]
    if operation.stamp:
        data["stamp"] = [list(pair) for pair in operation.stamp]
    if operation.groups:
        data["groups"] = list(operation.groups)
    return data


def operation_from_json(data: dict[str, Any]) -> Operation:
    """Return the operation in a JSON object. Raise ValueError, KeyError or TypeError if it is invalid."""
    version = data.get("if_version")
    stamp = tuple((_text(name), _text(value)) for name, value in data.get("stamp", ()))
    return Operation(
        Kind(data["kind"]),
        xml=_text(data.get("xml", "")),
        scope=_text(data.get("scope", "")),
        xpath=_text(data.get("xpath", "")),
        if_version=None if version is None else Version.parse(version),
        allow_create=bool(data.get("allow_create", False)),
        all_matches=bool(data.get("all_matches", False)),
        steps=tuple(operation_from_json(step) for step in data.get("steps", ())),
        stamp=stamp,
        user=_text(data.get("user", "")),
        groups=tuple(_text(group) for group in data.get("groups", ())),
        feature_set=_text(data.get("feature_set", "")),
        if_configuration=_text(data.get("if_configuration", "")),
    )


def _dump(kind: str, body: dict[str, Any]) -> bytes:
    return json.dumps({"f": FORMAT, "t": kind, **body}, separators=(",", ":"), ensure_ascii=False).encode()


def _place(mark: Mark) -> list[int]:
    return [mark.view_sequence, mark.view_leader, mark.sequence]


def _mark(place: Any) -> Mark:
    first, second, third = (_number(part) for part in place)
    return Mark(first, second, third)


def _text(value: object) -> str:
    if not isinstance(value, str):
        raise ValueError(f"expected text, got {value!r}")
    return value


def _number(value: object) -> int:
    if not isinstance(value, int) or isinstance(value, bool):
        raise ValueError(f"expected a number, got {value!r}")
    return value
