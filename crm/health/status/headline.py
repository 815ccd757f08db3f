"""Words the verdict for people: one sentence for the console, and the notices of `crm status`.

A service that is down comes first. Then come problems that have not stopped a service yet. This module judges nothing.
"""

import time
from collections.abc import Sequence
from dataclasses import replace

from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Remedy
from crm.health.row import After, Effect, Health, Impact, Level
from crm.health.status.assessment import without_effects
from crm.health.status.model import ON_LOST_NODE, SINCE, ClusterStatus, Notice, ResourceStatus, State, as_notices
from crm.health.status.outages import (
    Headline,
    causes_first,
    failed_before,
    failures_of,
    obstacle,
    outage,
    steps_of,
    waits_for,
)
from crm.health.status.services import FENCING, MAX_NAMED, doing, first_down, health, leaves, names_of, services
from crm.health.status.steps import why
from crm.health.status.verdict import absent, bring_back, judge, switched_off, why_absent
from crm.health.status.words import ended
from crm.policy.reasons.words import listed

__all__ = [
    "FENCING",
    "Headline",
    "Health",
    "headline",
    "health",
    "leaves",
    "services",
    "shown_notices",
    "stopped_service",
]


def headline(status: ClusterStatus) -> Headline:
    """Return the most important fact about the cluster."""
    verdict, found = judge(status), services(status)
    if down := [each for each in found if health(each) is Health.DOWN]:
        return outage(status, down)
    busy = [each for each in found if health(each) is Health.BUSY]
    head = Headline(verdict.health, doing(busy) if busy else _sentence(found))
    problems = verdict.problems
    if (error := obstacle(status)) is not None:
        return replace(head, reason=error.cause.rstrip("."), steps=steps_of(error))
    if verdict.health is Health.UNKNOWN:
        head = replace(head, text=f"{head.text}, as far as is known" if found else "The state is not known")
        problems = tuple(each for each in problems if each.health is Health.UNKNOWN)
    elif busy:
        return replace(head, reason=failed_before(status, busy))
    elif worse := tuple(each for each in problems if _outranks_an_absence(each)):
        problems = worse
    elif (away := absent(status)) and any(each.row.told_as == Code.NODE_OFFLINE for each in problems):
        reason = "; ".join(why_absent(status, node) for node in away)
        return replace(head, reason=reason, about=away[0].name, steps=bring_back(status, away))
    if not problems:
        return head
    return replace(head, reason=problems[0].cause.rstrip("."), steps=tuple(problems[0].remedy.splitlines()))


def _outranks_an_absence(finding: Finding) -> bool:
    is_its_effect = After.ABSENCE in finding.row.after or finding.effect is Effect.WAITS
    return finding.impact in (Impact.CLIENTS, Impact.DATA) and not is_its_effect


def stopped_service(status: ClusterStatus) -> Finding | None:
    """Return the first notice of `crm status` if a service is down, or is starting after a failure; else None.

    The notice has the service's name, the time, the reason, and the command that explains it.
    """
    found = services(status)
    lost = [each for each in found if any(ON_LOST_NODE in leaf.flags for leaf in leaves(each))]
    down = causes_first(status, [each for each in found if health(each) is Health.DOWN and each not in lost])
    if not down and not lost:
        return _starting(status, found)
    texts, hint = [], []
    if lost:
        nodes = dict.fromkeys(node for each in lost for leaf in leaves(each) for node in leaf.nodes)
        gone = [node.name for node in status.nodes if node.name in nodes and (node.state == "UNCLEAN" or node.kind)]
        texts.append(f"{names_of(lost)} ran on {' and '.join(gone)}, and the connection to it is lost.")
    if down:
        worst = outage(replace(status, quorate=True, found=()), down)  # `crm status` prints the notices itself
        since = f" since {time.strftime('%Y-%m-%d %H:%M', time.localtime(worst.since))}" if worst.since else ""
        # With several services, the reason needs the name of the one that it is about.
        between = ": " if len(down) == 1 else f". {worst.about}: "
        # An obstacle that stops all services has a notice of its own.
        general = obstacle(status) is not None and not failures_of(status, down)
        reason = f"{between}{worst.reason}" if worst.reason and not general else ""
        texts.append(ended(f"{worst.text}{since}{reason}"))
        # Different faults need different repairs, which `crm why` gives for each node.
        hints = {each.hint for each in failures_of(status, down[:1])}
        waiting = waits_for(status, {down[0].id, *(leaf.id for leaf in leaves(down[0]))})
        if waiting is not None and waiting.effect is Effect.WAITS:
            hint = list(steps_of(waiting))
        elif worst.to_start or len(hints) == len(down) == 1:
            hint = list(worst.steps)
    commands = [why(first_down(each)) for each in (down or lost)[:MAX_NAMED]]
    return Finding(Code.SERVICE_DOWN, Level.ERROR, "", " ".join(texts), Remedy(*hint, *commands))


def _starting(status: ClusterStatus, found: Sequence[ResourceStatus]) -> Finding | None:
    """Return a notice about a service that starts again after a failure; None if there is none."""
    for each in found:
        starting = [leaf for leaf in leaves(each) if leaf.state is State.STARTING]
        reason = failed_before(status, [each])
        if starting and reason:
            nodes = listed(sorted({node for leaf in starting for node in leaf.nodes}))
            began = next((flag for leaf in starting for flag in leaf.flags if flag.startswith(SINCE)), "")
            text = f"{each.id} is starting{f' on {nodes}' if nodes else ''}{f' {began}' if began else ''}"
            text = ended(f"{text}: {reason}")
            return Finding(Code.SERVICE_CHANGING, Level.WARNING, "", text, why(starting[0].id))
    return None


def shown_notices(status: ClusterStatus) -> tuple[Notice, ...]:
    """Return the notices of `crm status`. A service that is down comes first.

    If that notice already tells how to end a wait, the notice about the wait is left out.
    """
    first = stopped_service(status)
    steps = first.remedy.splitlines() if first else ()
    found = without_effects(status.found)
    others = (each for each in found if not (each.effect is Effect.WAITS and each.remedy in steps))
    accepted = (each for each in status.verdict.findings if each.accepted)
    return as_notices((*filter(None, [first]), *others, *switched_off(status), *accepted))


def _sentence(found: Sequence[ResourceStatus]) -> str:
    """Return a sentence about how many services run, and which are stopped on purpose."""
    off = [each for each in found if health(each) is Health.OFF]
    running = [each for each in found if each not in off]
    parts = []
    if len(running) == 1:
        parts.append(f"{running[0].id} runs")
    elif running:
        parts.append(f"All {len(running)} services run")
    if off:
        parts.append(f"{names_of(off)} {'is' if len(off) == 1 else 'are'} stopped on purpose")
    return "; ".join(parts) or "No service is configured yet"
