"""Defines the cluster properties in which `ocf:vigil:Replication` keeps its verdict about each copy.

A node attribute ends with its node, and the next measurement of a standby without a primary says nothing. So the
verdict is a property, in the set `replication_record.PROPERTY_SET`. Each node has its own, because two nodes write.
"""

from enum import StrEnum
from typing import Final, NamedTuple

PREFIX: Final = "{}-copy-on-"
"""Beginning of a property's name, with the id of the database's primitive. The name of the node follows."""
DISPOSABLE: Final = "disposable"
"""The meter's parameter with which a person gives the data up."""


class Standing(StrEnum):
    CURRENT = "current"
    """It is the primary, or it followed at the last measurement beside one."""
    BEHIND = "behind"
    CHOSEN = "chosen"
    """A person has named it as the next primary, whatever it lacks."""


class Verdict(NamedTuple):
    """`since_s`: when the copy was found to be behind, in epoch seconds; 0 if it was not.

    `needs`: the `replication_lag.Place` at which a demoted primary has ended. A copy that reaches it lacks nothing.
    """

    standing: Standing
    since_s: int = 0
    needs: str = ""

    def text(self) -> str:
        since = f" since={self.since_s}" if self.since_s else ""
        return f"{self.standing}{since}{f' needs={self.needs}' if self.needs else ''}"


def parse(text: str) -> Verdict:
    """Return the verdict in the value of a property. An unknown value is no proof that the copy is current."""
    text, _, needs = text.partition(" needs=")
    word, _, since = text.partition(" since=")
    is_time = since.isascii() and since.isdecimal() and len(since) <= 10
    return Verdict(Standing(word) if word in Standing else Standing.BEHIND, int(since) if is_time else 0, needs)
