"""Defines the node attribute in which a keeper says for how long its failed server had hung.

A monitor only repeats the keeper's verdict, and the demotion often comes before it fails. So only the keeper can date
the outage. The value has lengths of time before its publication, because the clocks of the nodes may differ.
"""

import re
from typing import Final, NamedTuple

ATTRIBUTE: Final = "{}-silence"
"""Name of the transient attribute, with the id of the primitive."""


class ServerSilence(NamedTuple):
    """A question has had no answer for `down_ms`. The server's last answer came `doubt_ms` before that question."""

    down_ms: int
    doubt_ms: int

    def text(self) -> str:
        return f"down_ms={self.down_ms} doubt_ms={self.doubt_ms}"


def parse(text: str) -> ServerSilence | None:
    """Return the silence in the value of the attribute; None if it is none."""
    found = re.fullmatch(r"down_ms=([0-9]{1,15}) doubt_ms=([0-9]{1,15})", text)
    return ServerSilence(*map(int, found.groups())) if found else None
