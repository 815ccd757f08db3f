"""The attributes in which the entry of a failed monitor says when its service was last known to work.

They are lengths of time before the failure, because the clocks of the nodes may differ. Stored entries may lack them.
"""

from typing import Final

lazy from lxml.etree import _Element

from agents.types import Lapse

_DOWN: Final = "down-time"
_DOUBT: Final = "doubt-time"


def attributes(lapse: Lapse | None) -> dict[str, str]:
    return {} if lapse is None else {_DOWN: str(lapse.down_ms), _DOUBT: str(lapse.doubt_ms)}


def read(entry: _Element) -> Lapse:
    """Return the lapse of an entry. A missing or damaged time counts as 0."""
    texts = (entry.get(name, "") for name in (_DOWN, _DOUBT))
    return Lapse(*(int(each) if each.isascii() and each.isdigit() else 0 for each in texts))
