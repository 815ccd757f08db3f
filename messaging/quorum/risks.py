"""Lists the problems that may cost the quorum at the next fault. Pure functions.

`crm status`, `crm cluster health`, `crm cluster doctor` and `crm cluster quorum` show these sentences. `crm cluster
quorum what-if` uses the same `forecast.Standing`. So all commands agree on whether the cluster is healthy.

There are two kinds of problems:

1. A tie-breaker that does not answer, if the quorum depends on it now or after the loss of some nodes.
2. A node that is heard but has no connection for messages: it counts as expected and cannot become a member.
"""

from collections.abc import Collection, Mapping
from itertools import combinations, islice

from messaging.quorum import votes
from messaging.quorum.forecast import Standing
from messaging.quorum.risk import Risk

MAX_TRIED = 256
"""Limit of combinations to try for each number of lost nodes. It is enough, as nearly all nodes have equal votes."""


def find(
    standing: Standing, names: Mapping[int, str], members: frozenset[int], trouble: str, unconnected: Collection[str]
) -> tuple[Risk, ...]:
    """Return a sentence for each problem that may cost the quorum at the next fault.

    `trouble`: why this node's tie-breaker does not answer. `unconnected`: nodes that are heard but have no stream.
    """
    found = []
    text = _tie_breaker(standing, names, members, trouble)
    if text:
        found.append(Risk(text, "tie-breaker", (names.get(n, str(n)) for n in sorted(standing.silent & members))))
    for name in unconnected:
        text = (
            f"{name} cannot join: it is heard, but there is no connection for messages. "
            f"A firewall drops TCP packets or the "
            "answers to them; crm cluster doctor names the port"
        )
        found.append(Risk(text, "no-connection", (name,)))
    return tuple(found)


def _tie_breaker(standing: Standing, names: Mapping[int, str], members: frozenset[int], trouble: str) -> str:
    kind, silent = standing.rules.tie_breaker, standing.silent & members
    if not kind or not silent:
        return ""
    losses = losses_that_need_it(standing, members, silent)
    if losses is None:
        return ""
    who = "" if silent == members else f" to {', '.join(names.get(each, str(each)) for each in sorted(silent))}"
    head = f"the tie-breaker ({kind}) does not answer{who}{': ' + trouble if trouble else ''}"
    if off := standing.off - members:
        other = ", ".join(names.get(each, str(each)) for each in sorted(off))
        return f"{head}; this node goes on without it while {other} is off"
    if standing.excused:
        return f"{head}; until it does, fencing alone decides which side of an even split goes on"
    if not losses:
        return f"{head}; this part of the cluster loses its quorum without it"
    lost = f"{losses} nodes are" if losses > 1 else "a node is"
    return f"{head}; if {lost} lost now, the rest has no quorum"


def losses_that_need_it(standing: Standing, members: frozenset[int], silent: frozenset[int]) -> int | None:
    """Return how many members must be lost until the others need the tie-breaker and cannot reach it.

    Return None if this cannot happen.
    """
    for count in range(len(members)):
        for lost in islice(combinations(sorted(members), count), MAX_TRIED):
            rest = members - set(lost)
            if rest <= silent and _needs_evidence(standing, rest):
                return count
    return None


def _needs_evidence(standing: Standing, members: frozenset[int]) -> bool:
    """Return whether these nodes have quorum only if the tie-breaker decides for them."""
    with_it, without = (
        votes.assess(
            standing.roll,
            members,
            standing.votes,
            standing.rules,
            seen_all=bool(members & standing.seen_all),
            evidence=evidence,
        ).quorate
        for evidence in (True, False)
    )
    return with_it and not without
