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
SAFEGUARDS = "Safeguards of the DC"
SAFEGUARDED = {
    "cases": """
1-a-then-bm-move-b 10-a-then-bm-b-move-a-clone 1360 2-am-then-b-move-a 3-am-then-bm-both-migrate
7-migrate-group-one-unmigratable a-demote-then-b-migrate a-promote-then-b-migrate anon-instance-pending asymmetric
bug-1572-1 bug-1685 bug-1765 bug-1820-1 bug-1820 bug-5059 bug-5143-ms-shuffle bug-cl-5168 bug-lf-1852 bug-lf-2106
bug-lf-2153 bug-lf-2160 bug-lf-2171 bug-lf-2317 bug-lf-2358 bug-lf-2422 bug-lf-2453 bug-lf-2508
bug-lf-2544 bug-lf-2619 bug-pm-11 bug-pm-12 bundle-interleave-start bundle-order-fencing bundle-order-partial-start-2
bundle-order-startup-clone-2 bundle-order-stop-clone bundle-order-stop-on-remote bundle-promoted-location-2
bundle-promoted-location-3 bundle-promoted-location-4 bundle-promoted-location-6 bundle-replicas-change
cancel-behind-moving-remote clone-anon-failcount clone-interleave-2 clone-interleave-3 clone-max-zero cloned-group
colo_unpromoted_w_native coloc-clone-stays-active complex_enforce_colo failcount force-anon-clone-max group-dependents
guest-node-cleanup inc12 inc6 interleave-pseudo-stop interleave-restart interleave-stop load-stopped-loop-2
load-stopped-loop migrate-5 migrate-begin migrate-both-vms migrate-fencing migrate-partial-2
migrate-partial-4 migrate-shutdown migrate-start-complex migrate-start migrate-stop-start-complex migrate-stop
migrate-stop_start notify-1 notify-2 notify-behind-stopping-remote novell-239082 novell-252693-2 novell-252693-3
novell-252693 one-or-more-unrunnable-instances order-clone order-serialize-set order-serialize
order_constraint_stops_promoted order_constraint_stops_unpromoted probe-0 probe-2
promoted-13 promoted-4 promoted-asymmetrical-order promoted-colocation
promoted-demote-2 promoted-demote-block promoted-demote promoted-dependent-ban promoted-move promoted-ordering
promoted-partially-demoted-group promoted-reattach promoted-role promoted-unmanaged-monitor
promoted_monitor_restart remote-fence-unclean2 remote-partial-migrate remote-recover-connection remote-recovery
route-remote-notify rsc-sets-promoted rsc_dep4 stonith-0 ticket-clone-14 ticket-clone-15 ticket-clone-17
ticket-clone-20 ticket-clone-23 ticket-clone-3 ticket-promoted-17 ticket-promoted-20 ticket-promoted-3
ticket-promoted-5 ticket-promoted-6 ticket-promoted-8 ticket-rsc-sets-13 ticket-rsc-sets-2 ticket-rsc-sets-6
ticket-rsc-sets-7 ticket-rsc-sets-9 unfence-definition unfence-parameters unrunnable-2 utilization-complex
utilization-order2 utilization-order3 utilization-order4 whitebox-migrate1 whitebox-ms-ordering whitebox-orphan-ms
""",
    "reduced": """
deliberate-clone-min-of-groups deliberate-guests-one-place deliberate-instances-exchange
deliberate-left-behind-monitor deliberate-optional-and-mandatory deliberate-pointless-restart deliberate-told-restart
offline-maintenance-node-fenced
""",
    "random": """
r0013 r0026 r0027 r0028 r0030 r0035 r0036 r0045 r0046 r0047 r0048 r0049 r0052 r0074 r0077
r0078 r0083 r0088 r0090 r0092 r0093 r0101 r0106 r0111 r0118 r0122 r0125 r0126 r0134 r0138
r0144 r0161 r0174 r0176 r0184 r0185 r0189 r0190 r0191 r0197 r0198 r0207 r0209 r0216 r0225 r0226 r0228
r0232 r0233 r0234 r0237 r0239 r0240 r0241 r0243 r0247 r0255 r0256 r0262 r0264 r0278 r0286 r0287 r0303 r0305
r0307 r0310 r0312 r0321 r0323 r0329 r0330 r0331 r0332 r0333 r0334 r0335 r0347 r0350 r0354
r0360 r0368 r0376 r0377 r0385 r0388 r0392 r0410 r0414 r0415 r0416 r0417 r0422 r0423 r0424
r0425 r0426 r0428 r0430 r0431 r0432 r0433 r0434 r0439 r0449 r0452 r0455 r0473 r0479 r0480 r0481 r0483 r0491
r0493 r0498 r0501 r0505 r0508 r0511 r0527 r0540 r0541 r0552 r0575 r0594 s1010 s1014 s1018 s1022
s1043 s1044 s1053 s1063 s1068 s1078 s1081 s1086 s1088 s1090 s1092 s1103 s1108 s1115 s1117 s1126 s1145 s1149 s1151
s1165 s1167 s1187 s1198 s1200 s1214 s1223 s1241 s1244 s1252 s1258 s1263 s1266 s1274 s1281 s1291 s1304 s1305
s1331 s1352 s1411 s1424 s1432 s1515 s1529 s1546
""",
}
DELIBERATE = {name: dict.fromkeys(SAFEGUARDED[name].split(), SAFEGUARDS) | each for name, each in DELIBERATE.items()}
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
