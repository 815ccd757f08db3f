"""Say what the cluster would do if a CIB were the live one. Only the policy engine runs; nothing changes.

The lines have the format of `crm_simulate`'s summary. Below them is the number of recurring monitors that begin or end.
"""

import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from lxml import etree

from crm.forecast.review import power_cuts
from crm.forecast.review.plan import Later, course, depends_on
from crm.policy.actions.model import PSEUDO
from crm.policy.numbering import Numbering
from crm.policy.render.summary import Summary
from crm.policy.schedule import Transition, schedule

_ALSO: Final = {
    "monitor": ("begin", "recurring monitor"),
    "cancel": ("end", "recurring monitor"),
    "probe": ("run", "probe"),
}


def of(
    cib: etree._Element, *, masked: bool = True, later: Later = (), earlier: etree._Element | None = None
) -> list[str]:
    """Return a line for each affected resource and each node that would be fenced, until the cluster is idle.

    Actions of later transitions come after `Then:`. The first part ends with a line about the other actions.
    `earlier`: the CIB before the edit.
    """
    now = int(time.time())
    transition = schedule(cib, now, masked=masked)
    numbering = Numbering(transition.state)

    def lines_of(one: Transition) -> list[str]:
        changes = [each.with_role_on_its_node() for each in one.summary.changes]
        return replace(one.summary, changes=numbering.of(one.state, changes)).lines()

    lines = [*lines_of(transition), *_also(transition)]
    transitions = course(cib, transition, later, masked=masked, earlier=earlier)
    for each in transitions[1:]:
        more = [line for line in lines_of(each) if line not in lines]
        lines += ["Then:", *more] if more else []
    ended = Summary([], numbering.ended(power_cuts.stops(transitions))).lines()
    return [*lines, *ended, *depends_on(transitions)]


def _also(transition: Transition) -> list[str]:
    counted: Counter[str] = Counter()
    for action in transition.synapses:
        if action.flags & PSEUDO:
            continue
        recurring = (action.get_meta("interval") or "0") != "0"
        kind = "probe" if action.task == "monitor" and not recurring else action.task
        counted[kind] += 1
    parts = [
        f"{verb} {counted[kind]} {noun}{'' if counted[kind] == 1 else 's'}"
        for kind, (verb, noun) in _ALSO.items()
        if counted[kind]
    ]
    return [f"  also {', '.join(parts)}"] if parts else []


def report(
    cib: etree._Element, *, masked: bool = True, later: Later = (), earlier: etree._Element | None = None
) -> list[str]:
    """Return the lines with a heading. `masked`: see `schedule`. False for the cluster's own CIB."""
    lines = of(cib, masked=masked, later=later, earlier=earlier)
    return ["The cluster would:", *lines] if lines else ["The cluster would do nothing."]


def details(cib: etree._Element, words: Sequence[str]) -> list[str]:
    """Return the additional lines for `simulate scores`, `utilization` and `actions`."""
    if not {"scores", "utilization", "actions"} & set(words):
        return []
    transition = schedule(cib, int(time.time()), show_scores=True)
    lines: list[str] = []
    if "scores" in words:
        lines += ["Scores:", *(f"  {line}" for line in transition.assignment.score_lines)]
    if "actions" in words:
        lines += ["Actions:"]
        lines += [f"  {each.key}{' on ' + each.node.name if each.node else ''}" for each in transition.synapses]
    return lines
