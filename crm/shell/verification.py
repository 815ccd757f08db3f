"""Print the problems of a configuration, and advice if it has no errors."""

from __future__ import annotations

from dataclasses import asdict
from typing import TYPE_CHECKING

from crm.cib.report import Severity, errors
from crm.editing.configuration import Configuration
from crm.shell import for_programs
from crm.shell.changes import MAX_SHOWN, catalogue, counted
from crm.shell.shell import Shell

if TYPE_CHECKING:
    from crm.editing.review.advice import Advice


def print_report(shell: Shell, configuration: Configuration) -> int:
    """Print all problems and a summary. Return the number of errors."""
    from crm.editing.review import checks

    items = checks.check(configuration, catalogue())
    for item in items[:MAX_SHOWN]:
        shell.say(f"{item.severity}: {item.element}: {item.message}")
    if len(items) > MAX_SHOWN:
        shell.say(f"... and {len(items) - MAX_SHOWN} more")
    wrong = errors(items)
    if not wrong:
        for advice in _advice(shell, configuration, MAX_SHOWN):
            shell.say("\n".join(advice.lines()))
    warnings = [item for item in items if item.severity is Severity.WARNING]
    verdict = f"{counted(len(wrong), 'error')}, {counted(len(warnings), 'warning')}" if items else "good"
    shell.say(f"{counted(len(configuration.objects()), 'object')}: {verdict}")
    return len(wrong)


def print_json(shell: Shell, configuration: Configuration, **more: object) -> int:
    """Print the same for programs, with `more` fields. Return the number of errors."""
    from crm.editing.review import checks

    items = checks.check(configuration, catalogue())
    wrong = errors(items)
    advice = [] if wrong else [asdict(each) for each in _advice(shell, configuration)]
    problems = [
        {"severity": each.severity, "code": each.code, "element": each.element, "message": each.message}
        for each in items
    ]
    for_programs.answer(good=not wrong, problems=problems, advice=advice, **more)
    return len(wrong)


def _advice(shell: Shell, configuration: Configuration, limit: int | None = None) -> list[Advice]:
    from crm.editing.review import traps
    from crm.editing.review.advice import Advice

    live = shell.session.live and configuration.root.find("configuration/nodes/node") is not None
    tie_breaker = live and _has_tie_breaker(shell)
    found = list(traps.advise(configuration.root, tie_breaker=tie_breaker)[:limit])
    if live:
        from crm.verbs import fencing

        found += [Advice("fencing-duel", "cluster", text) for text in fencing.duels(shell.live, configuration.root)]
    return found


def _has_tie_breaker(shell: Shell) -> bool:
    from crm.verbs import quorum

    return bool(quorum.standing(shell.live.call("messaging.query", name="quorum"))[0].rules.tie_breaker)
