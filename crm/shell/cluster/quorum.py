"""Describe votes and quorum for `crm cluster quorum`, now and in assumed situations.

Theory of operation. The standing (votes, rules, which nodes have been seen, whose votes count) comes from the daemon,
or from a vigil.toml. `messaging.quorum.forecast` computes the verdict for each side of an assumed split, with the
arithmetic of the daemons. The consequences of a verdict depend on two options of the CIB: `no-quorum-policy` and
fencing.
"""

import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from lxml import etree

from crm.admin.verbs.quorum import policy_of, without_quorum
from crm.admin.verbs.quorum import standing as votes_of
from crm.cib.settings import Reader
from crm.shell.session import ShellError
from messaging.quorum import forecast
from messaging.quorum.forecast import Side, Standing
from messaging.quorum.votes import CONFIGURED

_ON_THE_DISK: Final = {
    "none": "writes to the disk",
    "bid": "writes to the disk, and asks to become master",
    "master": "writes to the disk, and is the master",
    "silent": "does not write to the disk",
    "unknown": "has not been seen on the disk yet",
}


@dataclass(frozen=True, slots=True)
class Consequences:
    """Options of the CIB that decide what a part of the cluster does with and without quorum.

    Both are None if there is only a vigil.toml. `unfenced`: nodes that no device can switch off now.
    """

    no_quorum_policy: str | None = None
    fencing: bool | None = None
    unfenced: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class Question:
    """An assumed situation, for which `what_if` predicts the quorum.

    `down`: nodes that are off. `split`: groups of nodes that hear each other, as `n1,n2/n3`. All nodes that are not
    named form one more group. `seeing`: nodes that see the ping target, None if unknown. `cold`: all nodes have just
    been booted.
    """

    down: str = ""
    split: str = ""
    seeing: str | None = None
    cold: bool = False


def consequences(cib: etree._Element) -> Consequences:
    """Return `no-quorum-policy` and whether fencing is enabled, from the CIB or by default."""
    return Consequences(policy_of(cib), Reader(cib).option("fencing-enabled").is_true)


# --- the current state ----------------------------------------------------------------------------------------------


def report(answer: Mapping[str, Any]) -> list[str]:
    """Describe the state of quorum from the answer to `messaging.query quorum`."""
    standing, names = votes_of(answer)
    lines = [f"{'quorate' if answer.get('quorate') else 'NOT quorate'}: {answer.get('reason')}"]
    expected = f"votes present {answer.get('present_votes')}, expected {answer.get('expected_votes')}"
    if answer.get("configured_votes") != answer.get("expected_votes"):
        expected += f" (of {answer.get('configured_votes')} when all are counted)"
    lines.append(expected)
    members = set(answer.get("members", ()))
    counted = set(standing.roll.current.members)
    for node_id, votes in sorted(standing.votes.items()):
        there = "here" if node_id in members else "not here"
        until = "it joins" if standing.roll.since == CONFIGURED else "it is back"
        says = "" if node_id in counted else f", not counted until {until}"
        seen = "" if not answer.get("wait_for_all") or node_id not in members else _seen(node_id in standing.seen_all)
        off = ", known to be off" if node_id in standing.off else ""
        lines.append(f"  {names[node_id]}: {votes}, {there}{off}{says}{seen}")
    rules = [
        key.replace("_", "-")
        for key in ("two_node", "wait_for_all", "last_man_standing", "allow_downscale")
        if answer.get(key)
    ]
    if rules:
        lines.append(f"rules: {', '.join(rules)}")
    lines.extend(f"AT RISK: {text}" for text in answer.get("risks") or ())
    lines.extend(newest_state(answer))
    lines.extend(solo_start(answer))
    if answer.get("electorate_changes"):
        lines.append("whose votes count is being changed just now")
    lines.append(f"an even split is decided by {forecast.tie_rule(standing, names)}")
    if standing.rules.tie_breaker:
        lines.append(f"its evidence is now at: {', '.join(answer.get('evidence_at') or ()) or 'nobody'}")
    detail = answer.get("evidence_detail")
    if isinstance(detail, dict):
        lines.extend(tie_breaker_lines(detail))
    return lines


def tie_breaker_lines(detail: Mapping[str, Any]) -> list[str]:
    """Describe the tie-breaker's own report. A quorum disk gets a line for each other node."""
    shown = {
        key: value
        for key, value in detail.items()
        if key not in ("nodes", "lives") and (value or key not in ("evicted_by", "other_disk", "error"))
    }
    return [
        "tie-breaker: " + "; ".join(f"{key.replace('_', ' ')} {_words(value)}" for key, value in shown.items()),
        *(f"  {node} {_ON_THE_DISK.get(claim, claim)}" for node, claim in detail.get("nodes", {}).items()),
    ]


def fields(answer: Mapping[str, Any]) -> dict[str, Any]:
    """Return the same as `report`, for programs."""
    standing, names = votes_of(answer)
    members, counted = answer.get("members", ()), standing.roll.current.members
    tie_breaker = {
        "type": standing.rules.tie_breaker,
        "evidence_at": answer.get("evidence_at", []),
        "silent_at": [name for node_id, name in sorted(names.items()) if node_id in standing.silent],
    }
    return {
        **{key: answer.get(key) for key in ("quorate", "reason", "present_votes", "expected_votes")},
        "needed_votes": forecast.needed_votes(answer),
        "nodes": [
            {"name": names[node_id], "votes": votes, "here": node_id in members, "counted": node_id in counted}
            for node_id, votes in sorted(standing.votes.items())
        ],
        "tie_breaker": tie_breaker if standing.rules.tie_breaker else None,
        "risks": answer.get("risks", []),
    }


def danger_of(answer: Mapping[str, Any], votes: int) -> tuple[str, str]:
    """Return the danger of this number of expected votes, and the question about it. Both are empty if there is none.

    There is never more than one question, because --force answers only what the command has said. Fewer expected votes
    cannot cost the quorum, and more of them cannot let two parts go on.
    """
    absent, quorate, present = away(answer), answer.get("quorate"), int(answer.get("present_votes") or 0)
    if absent and (not quorate or votes < int(answer.get("expected_votes") or 0)):
        return (
            f"not here: {', '.join(absent)}. With fewer expected votes this part may go on without them. "
            f"Make sure that they are "
            "switched off. If not, both parts may start the same resources, and shared data is lost.",
            f"{'Is' if len(absent) == 1 else 'Are'} {', '.join(absent)} off?",
        )
    if quorate and present <= votes // 2:
        return (
            f"of {votes} expected votes only {present} are here: this part loses its quorum and stops its resources.",
            f"Set the expected votes to {votes} all the same?",
        )
    return "", ""


def newest_state(answer: Mapping[str, Any]) -> list[str]:
    """Return a line that says whether an absent node may have a newer state of the cluster.

    Empty if this node has quorum, or no record of the last quorum.
    """
    last = answer.get("last_quorum")
    if answer.get("quorate") or not isinstance(last, dict):
        return []
    since = time.strftime("%Y-%m-%d %H:%M", time.localtime(int(last["since_ms"]) / 1000))
    together, newer = ", ".join(last["together"]), ", ".join(last["may_be_newer"])
    if not newer:
        return [f"newest state: here. The last to have quorum, since {since}: {together}"]
    if last["went_on"]:
        return [f"newest state: with {newer}, when this node was stopped. They had quorum together since {since}"]
    return [f"newest state: perhaps with {newer}. The last known to have quorum, since {since}: {together}"]


def away(answer: Mapping[str, Any]) -> list[str]:
    """Return the names of the absent nodes, except those that have never joined."""
    here = set(answer.get("members", ()))
    roll = (answer.get("standing") or {}).get("roll") or {}
    joined = set(roll["current"]["members"]) if roll and tuple(roll["since"]) == (0, 0) else None
    return [
        str(name)
        for node_id, name in (answer.get("names") or {}).items()
        if int(node_id) not in here and (joined is None or int(node_id) in joined)
    ]


def solo_start(answer: Mapping[str, Any]) -> list[str]:
    """Return lines with the command that lets the members continue without the absent nodes, and a warning.

    Empty with quorum, and if no node is absent.
    """
    absent = ", ".join(away(answer))
    if answer.get("quorate") or not absent or not answer.get("members"):
        return []
    waits = answer.get("wait_for_all") and not answer.get("seen_all")
    if waits or (answer.get("network") or {}).get("cut_off"):
        command = "crm cluster quorum unblock"
    else:
        command = f"crm cluster expected-votes {answer.get('present_votes')}"
    newer = (answer.get("last_quorum") or {}).get("may_be_newer")
    first = f"Better start {', '.join(newer)} first, if you can. " if newer else ""
    return [f"to go on without {absent}: {command}", f"    {first}Use it only if {absent} cannot be running now"]


def _words(value: Any) -> str:
    """Return a value of the tie-breaker's report as text for people."""
    match value:
        case bool():
            return "yes" if value else "no"
        case dict():
            return ", ".join(f"{key} ({_words(each)})" for key, each in value.items()) or "none"
        case list():
            return ", ".join(_words(each) for each in value) or "none"
        case None | "":
            return "none"
        case _:
            return str(value)


def _seen(seen: bool) -> str:
    return ", has seen all nodes" if seen else ", waits until all nodes were seen"


# --- assumed situations ----------------------------------------------------------------------------------------------


def absent(answer: Mapping[str, Any], names: Mapping[int, str]) -> frozenset[int]:
    """Return the nodes that are not in this node's view. Empty if it has no view."""
    members = frozenset(int(node_id) for node_id in answer.get("members") or ())
    return frozenset(names) - members if members else frozenset()


def what_if(
    standing: Standing,
    names: Mapping[int, str],
    question: Question,
    then: Consequences,
    away: frozenset[int] = frozenset(),
) -> list[str]:
    """Describe whether each side of an assumed split has quorum, and what it does then.

    `away`: nodes that are absent now. They stay absent unless `question.split` names them. After a boot of all nodes,
    no node is absent. Raise ShellError if the question names a node twice, or an unknown node.
    """
    answers, away = _forecast(standing, names, question, away)
    winners = [answer for answer in answers if answer.quorate is not False]
    stays = away.difference(_ids(names, question.down, "--down"))
    lines = [f"not here now, and taken to stay away unless named in --split: {_called(names, stays)}"] if stays else []
    for answer in answers:
        everybody_else = [names[node_id] for node_id in sorted(names) if node_id not in answer.members | stays]
        lines.append(f"{_called(names, answer.members)}: {_verdict(answer, standing)}")
        lines.extend(f"    {text}" for text in _then(answer, winners, then, everybody_else, names))
    lines.append(f"an even split is decided by {forecast.tie_rule(standing, names)}")
    return lines


def sides_as_fields(
    standing: Standing, names: Mapping[int, str], question: Question, away: frozenset[int]
) -> list[dict[str, Any]]:
    """Return the verdicts of `what_if`, for programs."""
    return [
        {"nodes": [names[each] for each in sorted(side.members)], "quorate": side.quorate, "reason": side.reason}
        for side in _forecast(standing, names, question, away)[0]
    ]


def _forecast(
    standing: Standing, names: Mapping[int, str], question: Question, away: frozenset[int]
) -> tuple[Sequence[Side], frozenset[int]]:
    """Return the forecast for each side, and the nodes that stay absent."""
    away = frozenset() if question.cold else away.difference(_ids(names, question.split.replace("/", ","), "--split"))
    sides = _sides(names, question, away)
    seeing = None if question.seeing is None else frozenset(_ids(names, question.seeing, "--seeing"))
    if question.cold:
        standing = replace(standing, seen_all=frozenset(), off=frozenset())
    return forecast.forecast(standing, sides, seeing), away


def _verdict(answer: Side, standing: Standing) -> str:
    if answer.needs_evidence and not answer.quorate and answer.members <= standing.silent:
        votes = answer.reason.partition(";")[0]
        return f"NOT quorate as it is now: tie-breaker {standing.rules.tie_breaker} does not answer ({votes})"
    if answer.quorate is None:
        votes = answer.reason.partition(";")[0]
        return f"quorate if it sees what its tie-breaker {standing.rules.tie_breaker} looks at, else not ({votes})"
    return f"{'quorate' if answer.quorate else 'NOT quorate'}: {answer.reason}"


def _then(
    answer: Side, winners: Sequence[Side], then: Consequences, gone: Sequence[str], names: Mapping[int, str]
) -> Iterable[str]:
    """Yield sentences about what one side does, according to the options of the CIB."""
    if_so, if_not = ("if so, it ", "if not, it ") if answer.quorate is None else ("it ", "it ")
    if answer.quorate is not False:
        if gone:
            yield if_so + _recovery(then, gone)
        if len(winners) > 1:
            first = forecast.preferred([each.members for each in winners]) == answer.members
            when = "at once, before the others" if first else "a moment later, so that the preferred side is first"
            yield f"several sides may go on: {if_so}fences {when}"
        if answer.later is not None:
            counted = ", ".join(names[node_id] for node_id in answer.later.members)
            window = "once the window of last_man_standing is over"
            yield f"{window}, the votes of {counted} alone are counted (expected {answer.later.expected})"
    if answer.quorate is not True:
        policy = then.no_quorum_policy or "stop"
        text = without_quorum(policy)
        known = f"no-quorum-policy={policy}" + ("" if then.no_quorum_policy else ", unless the CIB says otherwise")
        yield f"{if_not}{text} ({known})"


def _recovery(then: Consequences, gone: Sequence[str]) -> str:
    who = ", ".join(gone)
    if then.fencing and (unfenced := [name for name in gone if name in then.unfenced]):
        return (
            f"goes on, but no fence device can switch {', '.join(unfenced)} off now: "
            f"what ran there starts nowhere else until somebody has "
            "made sure that it is off (crm node clearstate NODE)"
        )
    if then.fencing is None:
        return f"goes on, and fences {who} before it recovers what ran there, unless fencing is disabled in the CIB"
    if then.fencing:
        return f"goes on, and fences {who} before it recovers what ran there"
    return (
        f"goes on and recovers what ran on {who} at once: fencing is disabled, "
        f"so nobody knows whether it still runs there"
    )


def _sides(names: Mapping[int, str], question: Question, away: frozenset[int]) -> list[frozenset[int]]:
    down = _ids(names, question.down, "--down")
    sides = [frozenset(_ids(names, side, "--split")) for side in question.split.split("/")] if question.split else []
    said = [*down, *(node_id for side in sides for node_id in side)]
    twice = sorted({names[node_id] for node_id in said if said.count(node_id) > 1})
    if twice:
        raise ShellError(f"{', '.join(twice)}: said to be in two places")
    rest = frozenset(names) - frozenset(said) - away
    if rest:
        sides.append(rest)
    sides = [side for side in sides if side]
    if not sides:
        raise ShellError("nobody is left to have quorum")
    return sides


def _ids(names: Mapping[int, str], text: str, option: str) -> list[int]:
    by_name = {name: node_id for node_id, name in names.items()}
    wanted = [word.strip() for word in text.split(",") if word.strip()]
    unknown = [word for word in wanted if word not in by_name]
    if unknown:
        raise ShellError(f"{option}: no node {', '.join(unknown)}; there are {', '.join(sorted(by_name))}")
    return [by_name[word] for word in wanted]


def _called(names: Mapping[int, str], members: Iterable[int]) -> str:
    return ", ".join(names[node_id] for node_id in sorted(members))
