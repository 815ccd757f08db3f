"""Decides which side of a split wins if a tie-breaker could choose several. These rules apply in order:

    1. The side with more votes.
    2. With `resources`: the side whose nodes run more, by the sum of the priorities of what is active there.
    3. The side with the lowest node id (with `highest`: the highest) of all that contend.

The network arbiter and `crm cluster quorum what-if` use these rules. A quorum disk has a rule of its own: the present
master stays master. If there is none, the node with the lowest id among those that could win bids first.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum


class Prefer(StrEnum):
    """Values of the setting `quorum.tie_breaker.prefer`."""

    LOWEST = "lowest"
    HIGHEST = "highest"
    RESOURCES = "resources"


@dataclass(frozen=True, slots=True)
class Contender:
    """A side of a split: nodes that hear each other.

    `weight` is the sum of the priorities of their active resources.
    """

    members: frozenset[int]
    votes: int
    weight: int = 0


def preferred(contenders: Iterable[Contender], prefer: Prefer) -> Contender | None:
    """Return the side that wins. None when there are no sides."""

    def rank(side: Contender) -> tuple[int, int, int]:
        weight = side.weight if prefer is Prefer.RESOURCES else 0
        place = max(side.members) if prefer is Prefer.HIGHEST else -min(side.members)
        return side.votes, weight, place

    return max((side for side in contenders if side.members), key=rank, default=None)
