"""Repeat past decisions with the installed policy engine.

Theory of operation. The daemon keeps the input of each decision, and records the decision in words
(`crm.core.controller.transitions.plan`). The same engine makes the same decision from the same input. So a difference
shows what an upgrade changes. A record names the file of its input. Each node numbers these files, and uses the numbers
again. So the node and the time of the decision have to match, too.

The DC does not carry out exactly what the engine has decided. It adds looks, which count as probes, and beside slow
operations it uses only a part. So the record has the engine's own plan in `decided`. Records before 0.5.0 lack that
field, and no version records a decision of which it uses nothing. If the DC's changes can explain what such a record
lacks, the result is unknown.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any, Final

from lxml.etree import _Element

from crm.cib.history import is_pending
from crm.core.controller.reprobes import without_looks
from crm.core.controller.status import node_name
from crm.core.controller.transitions.engine import State
from crm.core.controller.transitions.graph import Graph, parse
from crm.core.controller.transitions.plan import parts, plan
from crm.policy.reprobes import with_looks
from crm.policy.schedule import schedule

LATE_S: Final = 120
"""Maximum time in seconds between the request for a decision and the record of the decision."""
OVERTAKEN_S: Final = 5
"""If a change makes a decision obsolete, the next decision follows within this time in seconds."""
UNDER_WAY_S: Final = 600
"""Time for which an action may outlast its transition, if the input does not show it. Fencing is such an action."""
_COUNT: Final = re.compile(r"(\d+) (more|probe)s?")


class Verdict(Enum):
    SAME = auto()
    UNKNOWN = auto()


@dataclass(frozen=True, slots=True)
class Decided:
    """Recorded decision, in words, with the time of the record.

    `input` is empty if the decision was not carried out at once. `is_whole`: `plan` is that of the policy engine.
    """

    input: str
    at_s: float
    plan: tuple[str, ...]
    node: str = ""
    is_whole: bool = False


@dataclass(frozen=True, slots=True)
class Difference:
    """Decision that differs. `now`: what the installed engine would do, or why it cannot decide."""

    input: str
    at_s: int
    then: tuple[str, ...]
    now: tuple[str, ...]


class Records:
    """Records of past decisions, from the cluster's events."""

    def __init__(self, events: Iterable[Mapping[str, Any]]) -> None:
        events = list(events)
        self._ends = [
            (float(each["time_ms"]) / 1000, each.get("counts", {}).get(State.FLYING, 0) > 0)
            for each in events
            if each.get("event") == "transition_end"
        ]
        self._decided = [
            Decided(
                str(each.get("input") or ""),
                float(each["time_ms"]) / 1000,
                tuple(map(str, each.get("decided", each.get("plan")) or ())),
                str(each.get("node", "")),
                "decided" in each,
            )
            for each in events
            if each.get("event") in ("transition", "transition_held", "transition_dropped", "decision_failed")
        ]

    def of(self, name: str, asked_s: int, next_s: int | None, node: str = "") -> Decided | None:
        """Return the recorded decision for an input; None if it is unknown. Its plan is empty if nothing was done.

        A decision without actions leaves no record. Neither does a decision that a change has made obsolete. None means
        that both are possible. `node`: the DC that made the decision, if it is known.
        """
        own = [each for each in self._decided if not node or each.node == node]
        begin_s = min((each.at_s for each in own), default=float("inf"))
        near = [each for each in own if -1 <= each.at_s - asked_s <= LATE_S]
        named = [each for each in near if each.input == name]
        if named:
            return min(named, key=lambda each: abs(each.at_s - asked_s))
        unclear = any(not each.input and each.at_s - asked_s < OVERTAKEN_S for each in near)
        if unclear or asked_s < begin_s or next_s is None or next_s - asked_s < OVERTAKEN_S:
            return None
        return Decided(name, asked_s, ())

    def judge(self, name: str, cib: _Element, asked_s: int, next_s: int | None) -> Difference | Verdict:
        """Repeat the decision about an input, and compare it with its record. `next_s`: the time of the next input."""
        then = self.of(name, asked_s, next_s, dc_of(cib))
        if then is None:
            return Verdict.UNKNOWN
        beside_slow = self._has_leftover(asked_s) or any(map(is_pending, cib.iter("lrm_rsc_op")))
        try:
            graph = parse(with_looks(schedule(cib, asked_s, masked=False))[0].to_xml())
        except Exception as error:  # A replay must also report an engine that fails.
            return Difference(name, asked_s, then.plan, (f"no decision: {type(error).__name__}: {error}",))
        verdict = _compare(then, graph, beside_slow=beside_slow)
        return verdict or Difference(name, asked_s, then.plan, tuple(plan(without_looks(graph))))

    def _has_leftover(self, asked_s: int) -> bool:
        """Return whether the last transition has ended with actions in flight. An input's time has whole seconds."""
        before = max((each for each in self._ends if 0 < asked_s - each[0] < UNDER_WAY_S), default=(0, False))
        return before[1] or any(left for at_s, left in self._ends if int(at_s) == asked_s)


def dc_of(cib: _Element) -> str:
    """Return the name of the node that has decided about an input. Empty if the input does not say it."""
    return node_name(cib, identity) if (identity := cib.get("dc-uuid")) else ""


def _compare(then: Decided, graph: Graph, *, beside_slow: bool) -> Verdict | None:
    """Return None if no DC would have made this record from the graph."""
    counts = {found[2]: int(found[1]) for found in map(_COUNT.fullmatch, then.plan) if found}
    listed = [each for each in then.plan if not _COUNT.fullmatch(each)]
    total, probed = len(listed) + counts.get("more", 0), counts.get("probe", 0)
    lines, probes = parts(without_looks(graph))
    most_probes = probes if then.is_whole else parts(graph)[1]
    if not set(listed).issubset(lines) or total > len(lines) or probed > most_probes:
        return None
    if total == len(lines) and probed >= probes:
        return Verdict.SAME
    looks_first = bool(graph.keep_stopped) and most_probes > probes
    return Verdict.UNKNOWN if (beside_slow or looks_first) and not then.is_whole else None
