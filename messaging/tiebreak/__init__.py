"""Tie-breakers: they decide which side continues after an even split. Read `ping` first.

A node has *evidence* if its tie-breaker would let its half continue. The tie-breaker checks this regularly. At the
first sign of a silent peer, the node calls `ask`. The tie-breaker then checks at once, because earlier results prove
nothing about the split. A callback gets each change, and the result of each requested check. `messaging.quorum.votes`
decides from it whether the half has quorum.

`Evidence` is the part without I/O: it gets the result of each round, and returns whether there is evidence.
"""

from dataclasses import dataclass
from typing import Any, Protocol

from messaging.config import MessagingConfig
from messaging.types import Member


class Tell(Protocol):
    """A function that receives the tie-breaker's evidence.

    The evidence ends at `until_ms` of the daemon's own clock, if this is set. Evidence for `members` counts only while
    all of them are in this node's part.
    """

    def __call__(self, holds: bool, until_ms: int | None = None, members: frozenset[int] = frozenset()) -> None: ...


@dataclass(frozen=True, slots=True)
class Surroundings:
    """The state of the cluster, for tie-breakers that need it.

    `may_win`: with evidence, this node's part would have quorum. `view`: the sequence of the installed view. `part`:
    the nodes that would continue together if the late ones are dead. `needs`: they have quorum only with evidence, or
    the installed view depends on it. `weight`: the priority of what runs here, see `messaging.quorum.preference`.
    `claimants`: other nodes of this part that report evidence. `refused`: the cluster continues without this node, and
    another node may have its id. `last`: this node needs no evidence, because it knows that the other of two is off.
    """

    may_win: bool
    quorate: bool = False
    view: int = 0
    members: tuple[Member, ...] = ()
    graceful: frozenset[int] = frozenset()
    part: frozenset[int] = frozenset()
    needs: bool = False
    weight: int = 0
    claimants: frozenset[int] = frozenset()
    refused: bool = False
    last: bool = False


class TieBreaker(Protocol):
    """The interface between the daemon and a tie-breaker."""

    async def settle(self, on_change: Tell) -> None:
        """Prepare for a new incarnation before any peer can hear it.

        If the others need the evidence of the earlier incarnation, they get it. Raise SetupError if the tie-breaker can
        never work here.
        """

    def start(self, on_change: Tell) -> None:
        """Begin to check, unless `settle` has done so. Raise SetupError if the tie-breaker can never work here."""

    async def hand_over(self) -> None:
        """Give the evidence to the other nodes, before this node says goodbye."""

    def ask(self) -> None:
        """Check now. Only results from now on count."""

    def relist(self, config: MessagingConfig) -> None:
        """Replace the list of the cluster's nodes."""

    def status(self) -> dict[str, Any]:
        """Return the state of the tie-breaker, for `query("quorum")`."""

    def trouble(self) -> str:
        """Return why the tie-breaker cannot give evidence now; empty while it answers."""

    def close(self) -> None:
        """Stop the tie-breaker."""


class Evidence:
    """Decides from several rounds of checks whether there is evidence.

    Evidence ends after `tko` failed rounds in a row. After `ask`, one failed round is enough.
    """

    def __init__(self, tko: int) -> None:
        self.holds = False
        self.judged = False
        """True when enough rounds have ended to know whether there is evidence."""
        self._tko = tko
        self._missed = 0

    def round(self, answered: bool, urgent: bool) -> bool:
        """Store the outcome of a round. Return whether `holds` has changed."""
        before = self.holds
        self._missed = 0 if answered else self._missed + 1
        self.judged = self.judged or answered or urgent or self._missed >= self._tko
        if answered:
            self.holds = True
        elif urgent or self._missed >= self._tko:
            self.holds = False
        return self.holds != before
