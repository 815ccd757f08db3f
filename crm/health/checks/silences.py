"""Follows the times in which one member gets no answer at a service's address.

A firewall can keep clients out while the node sends its heartbeats and the service passes its monitors. Then only this
silence tells when the outage began. Its times are milliseconds since the epoch, as in the availability record.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple


class Silence(NamedTuple):
    """The attempts that have failed in a row while the service ran on `node`.

    `worked_ms`: the last answer before them. `back_ms`: the first one after them; 0 if there was none. `lasts`: the
    last attempt was one of them.
    """

    node: str
    worked_ms: int
    first_ms: int
    last_ms: int
    back_ms: int = 0
    lasts: bool = True

    @classmethod
    def of(cls, sent: Mapping[str, Any]) -> Silence | None:
        return cls(*(sent[name] for name in cls._fields)) if sent else None


class SilenceWatch:
    """`last`: the present silence, or else the one before."""

    def __init__(self) -> None:
        self.last: Silence | None = None
        self._answered = "", 0
        """The node and the time of the last answer, if only silence has followed."""

    def on_answer(self, node: str, began_ms: int) -> None:
        self._answered = node, began_ms
        if self.last is not None:
            self.last = self.last._replace(back_ms=self.last.back_ms or began_ms, lasts=False)

    def on_silence(self, node: str, began_ms: int) -> None:
        if self.last is not None and self.last.lasts and self.last.node == node:
            self.last = self.last._replace(last_ms=began_ms)
        else:
            answered_on, answered_ms = self._answered
            self.last = Silence(node, answered_ms if answered_on == node else began_ms, began_ms, began_ms)

    def pause(self) -> None:
        """Note that the service was not asked, or that the attempt proves nothing."""
        self._answered = "", 0
        self.last = self.last and self.last._replace(lasts=False)
