"""Tests what a failover needs from a promotable agent: its score, and the recovery of a crashed primary.

Each test begins and ends with a stopped service.
"""

from collections.abc import AsyncIterator

from agents.types import OcfCode
from crm.shell.agent_tester.consequences import FENCED
from crm.shell.agent_tester.report import Finding, Verdict
from crm.shell.agent_tester.sandbox import AS_CLONE, HARD_ERRORS, HEALTHY, MONITOR_MS, Sandbox
from crm.shell.agent_tester.wording import answer_of, skipped


async def scores(bench: Sandbox) -> AsyncIterator[Finding]:
    """Check that a new instance has a score, and that each role gets it back after a restart of the cluster."""
    bench.forget_attributes()
    had, lost = {}, []
    for action, role in (("start", "Unpromoted"), ("promote", "Promoted")):
        await bench.run(action, meta=AS_CLONE)
        await _monitors(bench, role)
        had[role] = bench.has_score()
        bench.forget_attributes()
        await _monitors(bench, role)
        if had[role] and not bench.has_score():
            lost.append(role.lower())
    for action in ("demote", "stop"):
        await bench.run(action, meta=AS_CLONE)
    mend = "let start and each monitor set the score: crm_master -l reboot -v 10"
    # An agent may wait for its peers, or leave the choice to a constraint. So these are only warnings.
    yield Finding(
        *("score", "it sets a promotion score", Verdict.HOLDS if had["Unpromoted"] else Verdict.WARNING),
        *("start, monitor", "a score", "" if had["Unpromoted"] else "none", mend),
    )
    if any(had.values()):
        yield Finding(
            *("score-renewed", "monitor renews the promotion score", Verdict.WARNING if lost else Verdict.HOLDS),
            *("in each role: remove the transient node attributes, then monitor", "a score"),
            *("; ".join(f"none while it is {role}" for role in lost), mend),
        )


async def _monitors(bench: Sandbox, role: str) -> None:
    await bench.run("monitor", meta=AS_CLONE)
    await bench.run("monitor", meta={**AS_CLONE, "role": role}, interval_ms=MONITOR_MS)


async def crash(bench: Sandbox) -> Finding:
    """Kill the primary, and recover it as the cluster does. The demote may fail, because a stop follows."""
    rule, title = "primary-crash", "a crashed primary is noticed and stopped"
    for action in ("start", "promote"):
        await bench.run(action, meta=AS_CLONE)
    victims = bench.service()
    bench.end_all()
    monitor = await bench.run("monitor", meta={**AS_CLONE, "role": "Promoted"}, interval_ms=MONITOR_MS)
    await bench.run("demote", meta=AS_CLONE)
    stop = await bench.run("stop", meta=AS_CLONE)
    probe = await bench.run("monitor", meta=AS_CLONE)
    if not victims:
        return skipped(rule, title, "it leaves no process that could be killed")
    problems = [
        *([f"monitor: {answer_of(monitor)}"] if monitor.rc in HEALTHY | HARD_ERRORS else []),
        *([] if stop.ok else [f"stop: {answer_of(stop)}"]),
        *([] if probe.rc == OcfCode.NOT_RUNNING else [f"the last monitor: {answer_of(probe)}"]),
    ]
    return Finding(
        *(rule, title, Verdict.BROKEN if problems else Verdict.HOLDS),
        *("start, promote, kill -9; then monitor, demote, stop, monitor", "1, 7 or 9; any answer; 0; 7"),
        "; ".join(problems),
        "look for the process before the role, and let stop succeed without a demote, whatever role is recorded",
        effect="" if stop.ok else FENCED,
    )
