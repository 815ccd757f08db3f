"""Print the problems of a configuration, and advice if it has no errors."""

from crm.admin.commands.costs import Problem
from crm.admin.editing.configuration import Configuration
from crm.cib.report import Severity
from crm.forecast.review.problems import Use, of_configuration
from crm.shell import for_programs
from crm.shell.changes import MAX_SHOWN, counted, lines_of
from crm.shell.shell import Shell


def print_report(shell: Shell, configuration: Configuration) -> int:
    """Print all problems and a summary. Return the number of errors."""
    items = _found(shell, configuration, Use.VERIFY)
    for line in lines_of(items):
        shell.say(line)
    wrong = [item for item in items if item.severity is Severity.ERROR]
    if not wrong:
        for advice in _found(shell, configuration, Use.ADVICE)[:MAX_SHOWN]:
            shell.say("\n".join(as_advice(advice)))
    warnings = [item for item in items if item.severity is Severity.WARNING]
    verdict = f"{counted(len(wrong), 'error')}, {counted(len(warnings), 'warning')}" if items else "good"
    shell.say(f"{counted(len(configuration.objects()), 'object')}: {verdict}")
    return len(wrong)


def print_json(shell: Shell, configuration: Configuration, **more: object) -> int:
    """Print the same for programs, with `more` fields. Return the number of errors."""
    items = _found(shell, configuration, Use.VERIFY)
    wrong = [item for item in items if item.severity is Severity.ERROR]
    advice = [
        {"code": each.code, "element": each.element, "message": each.message, "better": each.better}
        for each in (() if wrong else _found(shell, configuration, Use.ADVICE))
    ]
    problems = [
        {"severity": each.severity, "code": each.code, "element": each.element, "message": each.message}
        for each in items
    ]
    for_programs.answer(good=not wrong, problems=problems, advice=advice, **more)
    return len(wrong)


def as_advice(risk: Problem) -> list[str]:
    """Return the lines about a risk, with the statement or command that avoids it."""
    way = "run" if risk.better.startswith("crm ") else f"crm configure edit {risk.element.partition(' ')[2]}"
    return [f"advice: {risk.text}", *([f"  better ({way}): {risk.better}"] if risk.better else [])]


def _found(shell: Shell, configuration: Configuration, use: Use) -> tuple[Problem, ...]:
    live = shell.session.live and configuration.root.find("configuration/nodes/node") is not None
    return of_configuration(configuration.root, use, shell.live if live else None)
