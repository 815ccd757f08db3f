"""Messages between members about node attributes with delays or private values. They are parts of the controllers'
`Changes`.

The effect of a message on the status section depends only on the message and the document, never on a member's table.
So a member that has just joined, and does not know the delayed values, writes exactly what the others write.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final


@dataclass(frozen=True, slots=True)
class Wish:
    """A client's request to change one attribute of one node.

    A `value` of None deletes the attribute; `value++` and `value+=N` are computed when the message is delivered.
    `hold`: delay the value until its `Release`. `private`: never write it to the status section. `delay_ms`: new delay
    for changes of the attribute (0: none; None: no change). `valued` False: change only the delay.
    """

    node_id: str
    uname: str
    name: str
    value: str | None = None
    hold: bool = False
    private: bool = False
    delay_ms: int | None = None
    valued: bool = True


@dataclass(frozen=True, slots=True)
class Release:
    """The order to write all delayed values of an attribute at once. `values` has (node id, node name, value)."""

    name: str
    values: tuple[tuple[str, str, str | None], ...]


@dataclass(frozen=True, slots=True)
class Told:
    """All delayed and private values that a member knows of one node, and the delays. Sent to members that have just
    joined.

    The node is the member itself; the DC also sends values of nodes without a daemon.
    """

    node_id: str
    uname: str
    delays: Mapping[str, int]
    private: Mapping[str, str]
    held: Mapping[str, str | None]


Word = Wish | Release | Told

_KINDS: Final[dict[str, type[Any]]] = {"wish": Wish, "release": Release, "told": Told}
_NAMES: Final = {kind: name for name, kind in _KINDS.items()}


def encode(word: Word) -> list[Any]:
    """Return a message as a JSON value: the kind, then the fields in order."""
    return [_NAMES[type(word)], *(getattr(word, name) for name in word.__slots__)]


def decode(data: list[Any]) -> Word:
    """Return the message in a JSON value. Raise ValueError if it is invalid."""
    try:
        kind, *fields = data
        if kind == "release":
            name, values = fields
            return Release(name, tuple((node_id, uname, value) for node_id, uname, value in values))
        word: Word = _KINDS[kind](*fields)
    except (KeyError, TypeError, ValueError) as error:
        raise ValueError(f"not about attributes: {str(data)[:200]} ({error})") from None
    return word
