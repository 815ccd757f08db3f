"""Carry out `crm protect` and `crm unprotect`: check, show the plan, ask, and print the report."""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import TYPE_CHECKING

from crm.editing import difference
from crm.editing.configuration import Configuration
from crm.protect.work import SETTLED
from crm.shell import changes
from crm.shell.session import ShellError

if TYPE_CHECKING:
    from crm.protect.work import Work
    from crm.shell.shell import Shell
    from crm.verbs.target import Target


def carry_out(shell: Shell, plan: Callable[[Target, Configuration], Work], heading: str) -> None:
    """Raise ShellError if the service does not answer afterwards. `heading`: for what is left to the user."""
    session = shell.live
    if shell.pending is not None and shell.pending.changed:
        raise ShellError("this changes the nodes at once; first commit your edits")
    configuration = Configuration(session.query_cib())
    work = plan(session, configuration)
    problems = changes.problems_of(shell, configuration)
    changes.judge(shell, [each for each in problems if each.code not in SETTLED], force=shell.force)
    for step in work.steps:
        shell.warn(step)
    cost = " ".join(work.questions)
    if shell.preview:
        for line in (*work.questions, *difference.unified(configuration.base, configuration.root, ("now", "then"))[2:]):
            shell.say(line)
    elif cost and not shell.sure(f"{cost} Go on?", cost=cost):
        raise ShellError("nothing was changed")
    changes.tell_plan(shell, configuration, named=(work.name, *_ids(configuration, work.name)))
    if cost and not shell.force:
        # The nodes may have changed while the question was open.
        agreed, work = work, plan(session, Configuration(session.query_cib()))
        if not {*work.questions} <= {*agreed.questions}:
            raise ShellError("the nodes have changed meanwhile; nothing was changed here. Repeat the command")
    if not configuration.changed and not work.steps:
        shell.say(f"{work.name}: unchanged")
    try:
        report = work.perform(session, "crm")
    except KeyboardInterrupt:
        shell.warn(f"Interrupted. To go on:  {work.line}")
        raise
    for line in (*report.done, *([heading] if report.remaining else []), *(f"  - {each}" for each in report.remaining)):
        shell.say(line)
    if report.failures:
        sys.stdout.flush()  # In a log, the error comes last.
        raise ShellError(report.failures[0], report.failures[1:])


def _ids(configuration: Configuration, name: str) -> list[str]:
    """Return the present members of a service. One that is deleted belongs to no group in the plan."""
    tops = (each for each in configuration.base.iterfind("configuration/resources/*") if each.get("id") == name)
    return [member.get("id", "") for top in tops for member in top.iter("primitive")]
