"""Implement `crm verify`: check the configuration, and say what the cluster is about to do."""

from typing import Annotated

import typer

from crm.forecast.review import preview
from crm.shell import reading, verification
from crm.shell.for_programs import AsJson
from crm.shell.session import ShellError
from crm.shell.shell import shell_of

app = typer.Typer(add_completion=False)


@app.command()
def verify(
    context: typer.Context,
    words: Annotated[list[str] | None, typer.Argument(metavar="[scores]", help="Also every score.")] = None,
    as_json: AsJson = False,
) -> None:
    """Check the configuration, say what is wrong, and show what the cluster is about to do.

    Exit code 1: there are errors.
    """
    shell = shell_of(context)
    if set(words or ()) - {"scores"}:
        raise ShellError(f"{' '.join(words or ())!r} is not known; expected verify or verify scores")
    configuration = reading.current(shell)
    if as_json:
        plan = [line.strip(" *") for line in preview.of(configuration.root, earlier=configuration.base)]
        scores = [line.strip() for line in preview.details(configuration.root, words or ())[1:]]
        wrong = verification.print_json(shell, configuration, plan=plan, scores=scores)
    else:
        wrong = verification.print_report(shell, configuration)
        for line in [
            *preview.details(configuration.root, words or ()),
            *preview.report(configuration.root, earlier=configuration.base),
        ]:
            shell.say(line)
    if wrong:
        raise typer.Exit(1)
