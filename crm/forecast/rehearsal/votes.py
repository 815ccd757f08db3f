"""Compute which nodes continue when others are lost or out of contact.

This wraps `messaging.quorum.forecast` for names of nodes.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from messaging.quorum import forecast
from messaging.quorum.forecast import Standing

Names = frozenset[str]


@dataclass(frozen=True, slots=True)
class Votes:
    """Votes of the nodes. `ids`: node ids by name.

    `standing` is None for a CIB file without a cluster. Then more than half of the nodes have quorum. In a cluster of
    two nodes, each node alone has quorum, too. `resets`: a watchdog resets a node that loses quorum.
    """

    ids: Mapping[str, int]
    standing: Standing | None = None
    resets: bool = False

    def knowing(self, off: Iterable[str], *, silent_for_all: bool) -> Votes:
        """Return the votes after earlier faults.

        `off`: members that the others have switched off. `silent_for_all`: the tie-breaker was lost while all nodes
        were together. A ping target then proves nothing, and each side goes on without it.
        """
        if self.standing is None:
            return self
        after = self.standing.after_departure(self.ids[name] for name in off)
        excused = after.excused or (silent_for_all and after.rules.tie_breaker == forecast.PING)
        return replace(self, standing=replace(after, excused=excused))

    def goes_on(self, members: Names, *, tie_breaker: bool = True) -> bool:
        """Return whether these nodes have quorum when all others are dead."""
        return bool(self.winners([members], tie_breaker=tie_breaker))

    def winners(self, sides: Sequence[Names], *, tie_breaker: bool = True) -> list[Names]:
        """Return the sides that continue.

        There are several if only fencing decides between them. The first one fences first.
        """
        if self.standing is None:
            found = [side for side in sides if 2 * len(side) > len(self.ids) or (len(self.ids) == 2 and side)]
        else:
            by_id = {frozenset(self.ids[name] for name in side): side for side in sides}
            # Several sides may see the evidence. Assume the worst case, in which each does that sees it now.
            evidence = frozenset(self.ids.values()) - self.standing.silent if tie_breaker else frozenset()
            found = [
                by_id[side.members]
                for side in forecast.forecast(self.standing, list(by_id), evidence)
                if side.quorate and (tie_breaker or self.standing.excused or not side.needs_evidence)
            ]
        return sorted(found, key=lambda side: min(self.ids[name] for name in side))
