"""Recorded situations with the decision of Pacemaker 3.0.2 for each: graph, scores and the text of a simulation.

These 94 run every line and branch of `crm/policy` that the 702 situations of the whole collection run. They were chosen
greedily by coverage; the whole collection is tested by test_scheduler_conformance.py where it is at hand.
"""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from test_scheduler_conformance import DELIBERATE

from crm.policy.conformance import run

RECORDED = Path(__file__).parent / "recorded"
DIFFERENT = {name: reason for cases in DELIBERATE.values() for name, reason in cases.items()}
# These attributes depend on the build, not on the decision.
VOLATILE = re.compile(r' (?:crm_feature_set|batch-limit)="[^"]*"')


def comparable(graph: str, scores: str, summary: str) -> tuple[list[str], list[str], list[str]]:
    """Return the three texts without blank lines, indentation and attributes of the build.

    The order of scores has no meaning.
    """

    def lines(text: str) -> list[str]:
        return [line.strip() for line in text.splitlines() if line.strip()]

    return re.sub(r">\s*<", ">\n<", VOLATILE.sub("", graph)).split("\n"), sorted(lines(scores)), lines(summary)


@pytest.mark.parametrize("name", sorted(path.stem for path in RECORDED.glob("*.xml")))
def test_a_recorded_situation_is_decided_as_by_pacemaker(name: str) -> None:
    wanted = comparable(*((RECORDED / f"{name}.{kind}").read_text("utf-8") for kind in ("exp", "scores", "summary")))
    decided = comparable(*run(str(RECORDED / f"{name}.xml"), None))
    if name in DIFFERENT:
        assert decided != wanted, (
            f"decided as by Pacemaker, so it is no difference on purpose any more: {DIFFERENT[name]}"
        )
    else:
        assert decided == wanted
