"""Repeat past decisions with the installed policy engine.

Theory of operation. The daemon keeps the input of each decision, and records the decision in words
(`crm.controller.plan`). The same engine makes the same decision from the same input. So a difference shows what an
upgrade changes. A record names the file of its input. Each node numbers these files, and uses the numbers again. So
the node and the time of the decision have to match, too.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from lxml.etree import _Element

from crm.controller.graph import parse
from crm.controller.plan import plan
from crm.controller.status import node_name
from crm.policy.schedule import schedule

LATE_S: Final = 120
"""Maximum time in seconds between the request for a decision and the record of the decision."""
OVERTAKEN_S: Final = 5
"""If a change makes a decision obsolete, the next decision follows within this time in seconds."""


@dataclass(frozen=True, slots=True)
class Decided:
    """Recorded decision, in words, with the time of the record.

    `input` is empty if the decision was not carried out at once.
    """

    input: str
    at_s: float
    plan: tuple[str, ...]
    node: str = ""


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
        self._decided = [
            Decided(
                str(each.get("input") or ""),
                float(each["time_ms"]) / 1000,
                tuple(map(str, each.get("plan") or ())),
                str(each.get("node", "")),
            )
            for each in events
            if each.get("event") in ("transition", "transition_held", "transition_dropped", "decision_failed")
        ]

    def of(self, name: str, asked_s: int, next_s: int | None, node: str = "") -> tuple[str, ...] | None:
        """Return the recorded decision for an input. Empty if there was nothing to do. None if it is unknown.

        A decision without actions leaves no record. Neither does a decision that a change has made obsolete. None means
        that both are possible. `node`: the DC that made the decision, if it is known.
        """
        own = [each for each in self._decided if not node or each.node == node]
        begin_s = min((each.at_s for each in own), default=float("inf"))
        near = [each for each in own if -1 <= each.at_s - asked_s <= LATE_S]
        named = [each for each in near if each.input == name]
        if named:
            return min(named, key=lambda each: abs(each.at_s - asked_s)).plan
        unclear = any(not each.input and each.at_s - asked_s < OVERTAKEN_S for each in near)
        if unclear or asked_s < begin_s or next_s is None or next_s - asked_s < OVERTAKEN_S:
            return None
        return ()


def dc_of(cib: _Element) -> str:
    """Return the name of the node that has decided about an input. Empty if the input does not say it."""
    return node_name(cib, identity) if (identity := cib.get("dc-uuid")) else ""


def decide(cib: _Element, at_s: int) -> tuple[str, ...]:
    """Return the plan that a DC with the installed engine makes, or the error that prevented one."""
    try:
        return tuple(plan(parse(schedule(cib, at_s, masked=False).to_xml())))
    except Exception as error:  # A replay must also report an engine that fails.
        return (f"no decision: {type(error).__name__}: {error}",)


def replay(name: str, cib: _Element, at_s: int, then: tuple[str, ...]) -> Difference | None:
    """Return the difference between the old and the new decision, or None if they are the same."""
    now = decide(cib, at_s)
    return None if now == then else Difference(name, at_s, then, now)
