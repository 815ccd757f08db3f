"""Implement `crm drill`."""

import sys
from typing import Annotated, Final

import typer

from crm.shell import for_programs, named_risks
from crm.shell.for_programs import AsJson
from crm.shell.session import Done, ShellError
from crm.shell.shell import shell_of
lazy from crm.admin.commands import risks
lazy from crm.admin.commands.command import Author
lazy from crm.workflows.drill import plan, procedure

app = typer.Typer(add_completion=False)

NOT_TESTED: Final = 3
"""Exit code if nothing has failed, but nothing has shown that clients are served."""

_Service = Annotated[str, typer.Argument(metavar="RESOURCE", help="A service, a database, or one of its parts.")]
_Nodes = Annotated[list[str] | None, typer.Argument(metavar="[NODE]...", help="The spares to try. Default: all.")]
_Stay = Annotated[
    int | None, typer.Option("--stay", min=0, metavar="SECONDS", help="The time on each spare. Default: 5.")
]
_Timeout = Annotated[
    int | None,
    typer.Option("--timeout", min=0, metavar="SECONDS", help="The time from its start to an answer. Default: 20."),
]


@app.command()
def drill(
    context: typer.Context,
    resource: _Service,
    nodes: _Nodes = None,
    stay_s: _Stay = None,
    answer_s: _Timeout = None,
    as_json: AsJson = False,
) -> None:
    """Prove the failover of a service by doing it.

    Shows its plan, and asks. Moves the service to each spare, asks it from another node, and moves it back. After a
    failure it goes back at once. The exit code is 0 only if each spare has served, and 3 if that was not tested.

    Example: crm drill shop
    """
    from crm.admin.editing.move_leases import here

    shell = shell_of(context)
    if shell.pending is not None and shell.pending.changed:
        raise ShellError("this moves the service at once; first commit your edits")
    times = procedure.Times(
        procedure.STAY_S if stay_s is None else stay_s, procedure.ANSWER_S if answer_s is None else answer_s
    )
    with for_programs.only_json(as_json):
        made = plan.plan(shell.live, resource, nodes or ())
        skipped = [each.sentence(made.subject.name).replace(" was ", " is ", 1) for each in made.untried]
        for line in (
            (*made.steps, *skipped, *(f"warning: {each}" for each in made.warnings))
            if made.spares or shell.preview
            else ()
        ):
            shell.warn(line)
        named_risks.require(shell, made.risks, asks=True)
        if shell.preview and made.spares:
            shell.say(made.question)
        elif made.spares and not shell.sure(f"{made.question} Go on?", cost=made.question):
            raise ShellError("nothing was changed")
    about = {"preview": shell.preview, "steps": made.steps, "questions": [made.question] if made.spares else []}
    if shell.preview:
        if as_json:
            for_programs.answer(good=None, service=made.subject.name, home=made.home, **about)
        raise Done
    risks.record(shell.live, made.risks)
    result = procedure.perform(made, shell.live, Author("crm", here()), shell.warn, times)
    if as_json:
        for_programs.answer(**result.to_json(), **about)
    else:
        unproven = [f"  - {each}" for each in (*result.untested, *result.unproven)]
        for line in (*result.done, *(("Not proven:", *unproven) if unproven else ())):
            shell.say(line)
    sys.stdout.flush()  # In a log, the error comes last.
    if result.interrupted:
        shell.warn("\n".join(result.failures))
        raise KeyboardInterrupt
    if result.failures:
        raise ShellError(result.failures[0], tuple(result.failures[1:]))
    if result.untested:
        shell.warn(f"The failover of {result.service} is not proven, because the drill has not tested its clients.")
        raise typer.Exit(NOT_TESTED)
