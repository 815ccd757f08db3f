"""Forecasts the quorum of each side of a possible split. Pure functions.

The forecast uses the daemon's own arithmetic (`messaging.quorum.votes`). `Standing` is the present state of the
cluster. For a configuration file, it is the state of a healthy cluster. `sides` are the groups of nodes that would
still hear each other. A node in no side is down. `forecast` answers for each side separately, as the nodes there would
judge when their view is installed. With `last_man_standing`, it also answers for the time after the window.

The answer of an external tie-breaker cannot be computed. A quorum disk or a network arbiter has at most one winner, so
its rule names the side. Ping targets, and a disk without `master_wins`, may be visible to each side or to none.
`evidence` says which nodes see them. If this is unknown, the answer for a side that depends on it is None.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from typing import Any

from messaging.quorum import preference
from messaging.quorum import votes as quorum
from messaging.quorum.preference import Contender, Prefer
from messaging.quorum.votes import Circumstances, Roll, Rules, Verdict
from messaging.types import ViewId

PING = "ping"
QDISK = "qdisk"
_NEXT = ViewId(1 << 62, 0)


@dataclass(frozen=True, slots=True)
class Standing:
    """The state from which a forecast begins.

    `seen_all`: nodes that no longer wait for the others. `holder`: the master of a quorum disk. `vote`: the nodes with
    the arbiter's vote. `weights`: the priorities of what the nodes run, if they decide. `silent`: nodes whose
    tie-breaker does not answer now. `excused`: no node reaches the ping target although all are together, so each side
    continues without it. `off`: nodes that are known to be off. `would_wait`: nodes that would be known to be off after
    a goodbye or a fencing (`messaging.membership.last_node`).
    """

    votes: Mapping[int, int]
    expected: int
    rules: Rules
    roll: Roll
    seen_all: frozenset[int]
    holder: int | None = None
    weights: Mapping[int, int] = frozendict()
    vote: frozenset[int] = frozenset()
    silent: frozenset[int] = frozenset()
    excused: bool = False
    off: frozenset[int] = frozenset()
    would_wait: frozenset[int] = frozenset()

    def after_departure(self, gone: Iterable[int]) -> Standing:
        """Return the state after these nodes have said goodbye, or were switched off by the others."""
        return replace(self, off=self.off | self.would_wait.intersection(gone))


@dataclass(frozen=True, slots=True)
class Side:
    """The forecast for one side. `quorate` is None if it depends on evidence that cannot be known before.

    `later`: the electorate after the window of `last_man_standing`, if it changes.
    """

    members: frozenset[int]
    quorate: bool | None
    reason: str
    needs_evidence: bool
    later: quorum.Electorate | None


def whole(votes: Mapping[int, int], expected: int, rules: Rules) -> Standing:
    """Return the state of a healthy cluster: all nodes have seen each other, and nobody has changed the electorate."""
    would_wait = frozenset(votes if quorum.is_waiting_pair(votes, rules) else ())
    return Standing(votes, expected, rules, quorum.configured(votes, expected), frozenset(votes), would_wait=would_wait)


def forecast(
    standing: Standing, sides: Sequence[frozenset[int]], evidence: frozenset[int] | None = None
) -> tuple[Side, ...]:
    """Return the forecast for each side. `evidence`: the nodes that see the ping target; None if that is unknown."""
    standing = replace(standing, off=standing.off.difference(*sides))  # a node in a side has come back
    blind = [_verdict(standing, members, evidence=False) for members in sides]
    seeing = [_verdict(standing, members, evidence=True) for members in sides]
    asks = [not without.quorate and with_it.quorate for without, with_it in zip(blind, seeing, strict=True)]
    able = [members for members, needs in zip(sides, asks, strict=True) if needs and not members <= standing.silent]
    winner = _winner(standing, able)
    answers = []
    for members, needs, without, with_it in zip(sides, asks, blind, seeing, strict=True):
        quorate: bool | None = without.quorate
        if needs and standing.rules.tie_shared:
            seen = standing.excused or (members <= standing.silent and evidence is None)
            quorate = standing.excused if seen else None if evidence is None else bool(evidence & members)
        elif needs:
            quorate = members == winner
        verdict = with_it if quorate else without
        answers.append(Side(members, quorate, verdict.reason, needs, _later(standing, members, quorate=bool(quorate))))
    return tuple(answers)


def keeps_quorum(standing: Standing, staying: frozenset[int]) -> Verdict:
    """Return whether the members that stay keep their quorum when others leave cleanly, and why.

    The forecast assumes that the tie-breaker gives evidence, unless no remaining node reaches it.
    """
    after = standing.after_departure(standing.seen_all - staying)
    return _verdict(after, staying, evidence=standing.excused or not staying <= standing.silent)


def keeps_quorum_without(standing: Standing, staying: frozenset[int], removed: int, *, evidence: bool) -> Verdict:
    """Return whether the members that stay keep their quorum when another one is removed, and why.

    The members change the electorate while the removed node is still there. So only evidence that a member has now
    (`evidence`) counts. An exclusive tie-breaker gives none before a split.
    """
    counted = tuple(each for each in standing.roll.current.members if each != removed)
    electorate = quorum.Electorate(counted, sum(standing.votes.get(each, 0) for each in counted))
    return _verdict(replace(standing, roll=Roll(current=electorate)), staying, evidence=evidence or standing.excused)


def _verdict(standing: Standing, members: frozenset[int], *, evidence: bool) -> Verdict:
    return quorum.assess(
        standing.roll,
        members,
        standing.votes,
        standing.rules,
        seen_all=bool(members & standing.seen_all),
        evidence=evidence,
        off=standing.off,
    )


def _winner(standing: Standing, asking: Sequence[frozenset[int]]) -> frozenset[int] | None:
    """Return the side that gets an exclusive tie-breaker: the side of its present holder, else the side that its
    rule prefers.
    """
    for members in asking:
        if standing.holder in members:
            return members
    if standing.rules.tie_breaker == QDISK:
        return min(asking, key=min, default=None)  # the candidate with the lowest id bids first
    heirs = [members for members in asking if members & standing.vote] or asking
    sides = [
        Contender(
            members,
            sum(standing.votes.get(each, 0) for each in members),
            sum(standing.weights.get(each, 0) for each in members),
        )
        for members in heirs
    ]
    winner = preference.preferred(sides, Prefer(standing.rules.tie_prefer))
    return winner.members if winner else None


def _later(standing: Standing, members: frozenset[int], *, quorate: bool) -> quorum.Electorate | None:
    circumstances = Circumstances(members, quorate, on_disk=True, window_over=True)
    following = quorum.successor(standing.roll, _NEXT, circumstances, standing.votes, standing.expected, standing.rules)
    wanted = following.pending or following.current
    return None if wanted == standing.roll.current else wanted


def preferred(sides: Sequence[frozenset[int]]) -> frozenset[int]:
    """Return the side that fences first if several sides are quorate. The others wait for a moment."""
    return min(sides, key=min)


def tie_rule(standing: Standing, names: Mapping[int, str]) -> str:
    """Describe in a sentence what decides an even split."""
    rules = standing.rules
    if rules.ignore:
        return "quorum is ignored: every side goes on"
    if rules.two_node:
        return (
            "two_node: both sides go on and fencing decides; the one with the lowest node id fences first, "
            "and one that has lost "
            "its network waits"
        )
    if rules.auto_tie_breaker:
        node_id = quorum.deciding_node(standing.roll.current, standing.votes, rules)
        who = names.get(node_id, str(node_id)) if node_id is not None else "nobody: no such node has a vote"
        return f"auto_tie_breaker {rules.auto_tie_breaker}: the side with {who}"
    if rules.tie_shared:
        return (
            f"{rules.tie_breaker}: each side that sees it; where both do, both go on and fencing decides, "
            f"the side with the "
            "lowest node id first"
        )
    if rules.tie_breaker:
        known = standing.vote or ({standing.holder} if standing.holder is not None else ())
        holder = f" (now {' '.join(names.get(each, '?') for each in sorted(known))})" if known else ""
        by = {
            "highest": "the highest node id",
            "resources": "the most running resources by priority, then the lowest node id",
        }
        size = "the most votes, then with " if rules.tie_breaker_votes and rules.tie_breaker != QDISK else ""
        return (
            f"{rules.tie_breaker}: one side only, the one with its present holder{holder}, else with "
            f"{size}{by.get(rules.tie_prefer, 'the lowest node id')}"
        )
    return "nothing: no side of an even split has quorum"


# --- as JSON, since who asks is not the process that knows ------------------------------------------------------------


def standing_document(standing: Standing) -> dict[str, Any]:
    """Return a `Standing` as a JSON document. `read_standing` is the inverse."""
    return {
        "votes": {str(node_id): count for node_id, count in standing.votes.items()},
        "expected": standing.expected,
        "rules": {each.name: getattr(standing.rules, each.name) for each in fields(standing.rules)},
        "roll": quorum.roll_document(standing.roll),
        "seen_all": sorted(standing.seen_all),
        "holder": standing.holder,
        "vote": sorted(standing.vote),
        "weights": {str(node_id): weight for node_id, weight in standing.weights.items()},
        "silent": sorted(standing.silent),
        "excused": standing.excused,
        "off": sorted(standing.off),
        "would_wait": sorted(standing.would_wait),
    }


def read_standing(document: dict[str, Any]) -> Standing:
    """Build a `Standing` from a document that `standing_document` has made.

    Raise KeyError, TypeError or ValueError if the document is invalid.
    """
    rules = {**document["rules"], "tie_nodes": tuple(document["rules"]["tie_nodes"])}
    return Standing(
        {int(node_id): int(count) for node_id, count in document["votes"].items()},
        int(document["expected"]),
        Rules(**rules),
        quorum.read_roll(document["roll"]),
        frozenset(document["seen_all"]),
        document["holder"],
        {int(node_id): int(weight) for node_id, weight in document["weights"].items()},
        frozenset(document["vote"]),
        frozenset(document.get("silent", ())),
        bool(document.get("excused", False)),
        frozenset(document.get("off", ())),
        frozenset(document.get("would_wait", ())),
    )


def needed_votes(answer: Mapping[str, Any]) -> int:
    """Return the fewest votes of nodes with which a side has quorum, if it wins the tie-breaker.

    `answer`: that of `query("quorum")`. `auto_tie_breaker` does not lower the number.
    """
    expected = int(answer.get("expected_votes") or 0)
    if theirs := answer.get("standing", {}).get("rules", {}).get("tie_breaker_votes"):
        return max(1, quorum.majority(expected + theirs) - int(theirs))
    half_is_enough = answer.get("two_node") or answer.get("tie_breaker", "none") != "none"
    return (expected + 1) // 2 if half_is_enough else quorum.majority(expected)
