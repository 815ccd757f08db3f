"""The node attribute with which `ocf:vigil:DNSName` reports what the authoritative servers say."""

import re
from enum import StrEnum
from typing import Final, NamedTuple

NAME_ATTRIBUTE: Final = "dns-{}"
"""Transient node attribute, with the id of the resource."""
MAX_DETAIL: Final = 400


class Standing(StrEnum):
    """Whether a name leads to this node."""

    CONFIRMED = "confirmed"
    """All its servers say so."""
    STUCK = "stuck"
    """All its servers say so, but the last update has failed."""
    PARTLY = "partly"
    """The servers that answer say so, and others are silent."""
    MOVING = "moving"
    """The update was accepted a short time ago, and has not reached all servers."""
    WRONG = "wrong"
    UNKNOWN = "unknown"


class Verdict(NamedTuple):
    """`ttl_s`: the longest time for which a server lets others keep its answer. `detail`: words for people."""

    standing: Standing = Standing.UNKNOWN
    ttl_s: int = 0
    detail: str = "its servers have not been asked yet"

    @property
    def value(self) -> str:
        return f"{self.standing} {self.ttl_s} {self.detail[:MAX_DETAIL]}"

    @property
    def has_arrived(self) -> bool:
        """Whether a server has answered, and none leads elsewhere."""
        return self.standing in (Standing.CONFIRMED, Standing.STUCK, Standing.PARTLY)

    @classmethod
    def parse(cls, value: str) -> Verdict:
        """Return the verdict in an attribute. Any other text is unknown."""
        found = re.fullmatch(rf"({'|'.join(Standing)}) ([0-9]{{1,10}}) (.*)", value)
        return cls(Standing(found[1]), int(found[2]), found[3]) if found else cls()
