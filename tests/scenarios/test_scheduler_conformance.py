"""The policy engine against what Pacemaker 3.0.2 decides, case by case (docs/conformance.md).

The cases lie beside the checkout (../shared/conformance) and are not part of it; without them these tests say so. There
are three sets: `cases`, `reduced` (a small cluster for each rule) and `random` (situations from random histories of
clusters).

Where our engine decides otherwise on purpose, the case is named below with the reason; the reasons are explained in
docs/conformance.md. A case that is named and agrees fails the test, too. All other cases must agree, except for the few
that `SHORT` allows. Their number must not grow.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
CONFORMANCE = ROOT.parent / "shared" / "conformance"
CHECK = CONFORMANCE / "check.py"

EXCHANGE = "Instances exchange places"
POINTLESS = "No pointless restarts"
MINIMUM = "`clone-min` and `require-all=false` count what runs"
BOTH_HOLD = "An optional and a mandatory ordering both hold"
GUESTS = "Guests are places of their own"
LEFT_BEHIND = "The monitor of what leaves a guest is not resumed"
NOT_OVER = "Nothing is started over an instance that is left alone"
HELD = "An instance that cannot be demoted counts as promoted"
INSIDE = "A constraint on the primitive of a clone always holds"
CLEANLY_DOWN = "A node in maintenance that is cleanly down is not fenced"
SPARED = "A deleted clone stops beside a node in maintenance"

DELIBERATE = {
    "cases": {"promoted-ordering": INSIDE},
    "reduced": {
        "deliberate-clone-min-of-groups": MINIMUM,
        "deliberate-guests-one-place": GUESTS,
        "deliberate-instances-exchange": EXCHANGE,
        "deliberate-left-behind-monitor": LEFT_BEHIND,
        "deliberate-optional-and-mandatory": BOTH_HOLD,
        "deliberate-pointless-restart": POINTLESS,
        "offline-maintenance-node-fenced": CLEANLY_DOWN,
    },
    "random": {
        "r0013": LEFT_BEHIND,
        "r0101": HELD,
        "r0125": GUESTS,
        "r0388": EXCHANGE,
        "r0414": MINIMUM,
        "r0415": MINIMUM,
        "r0416": MINIMUM,
        "r0417": MINIMUM,
        "r0422": POINTLESS,
        "r0424": POINTLESS,
        "r0483": EXCHANGE,
        "r0491": BOTH_HOLD,
        "r0493": BOTH_HOLD,
        "r0505": EXCHANGE,
        "r0511": NOT_OVER,
        "s1014": SPARED,
        "s1018": SPARED,
        "s1044": EXCHANGE,
        "s1053": EXCHANGE,
        "s1068": MINIMUM,
        "s1078": BOTH_HOLD,
        "s1081": MINIMUM,
        "s1088": SPARED,
        "s1092": EXCHANGE,
        "s1145": EXCHANGE,
        "s1165": EXCHANGE,
        "s1223": CLEANLY_DOWN,
        "s1252": SPARED,
        "s1515": CLEANLY_DOWN,
    },
}
# How many other cases may fall short of a level: a pseudo-action too many (s1331), ids and attributes of the graph
# file.
SHORT = {
    "cases": {"graph": 1},
    "reduced": {},
    "random": {"actions": 1, "edges": 1, "graph": 2, "summary": 1},
}


def _differing(name: str) -> dict[str, list[str]]:
    """Return the cases of a set that fall short, by level."""
    result = subprocess.run(
        [
            sys.executable,
            str(CHECK),
            "--engine",
            "crm.policy.conformance:run",
            "--cases",
            str(CONFORMANCE / name),
            "--list",
        ],
        cwd=ROOT,
        env=os.environ | {"PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stdout + result.stderr
    levels: dict[str, list[str]] = {}
    for line in result.stdout.splitlines():
        level = re.match(r"(\w+) +\d+ of [1-9]", line)
        if level:
            current = levels.setdefault(level[1], [])
        elif line.startswith("    "):
            current.append(line.strip())
    assert len(levels) == 10, result.stdout
    return levels


@pytest.mark.parametrize("name", DELIBERATE)
def test_decisions_match_the_cases_except_for_intended_differences(name: str) -> None:
    if not CHECK.exists():
        pytest.skip(f"the scheduler cases are not beside this checkout ({CHECK} is missing)")
    levels = _differing(name)
    deliberate, allowed = DELIBERATE[name], SHORT[name]
    seen = {case for cases in levels.values() for case in cases}
    agreeing = sorted(set(deliberate) - seen)
    assert not agreeing, "these agree now and must not be named any more"
    short = {level: [case for case in cases if case not in deliberate] for level, cases in levels.items()}
    worse = {level: cases for level, cases in short.items() if len(cases) > allowed.get(level, 0)}
    assert not worse


def test_every_intended_difference_is_explained() -> None:
    text = (ROOT / "docs" / "conformance.md").read_text(encoding="utf-8")
    reasons = {reason for cases in DELIBERATE.values() for reason in cases.values()}
    assert sorted(reason for reason in reasons if f"| {reason} |" not in text) == []
