"""Implement `crm report`: collect everything that support needs in one archive. `crm_report` does the work."""

from typing import Annotated

import typer

from crm.shell import run_tool

app = typer.Typer(add_completion=False)

_OF_SSH = "Accepted: the report needs no ssh."


@app.command()
def report(
    name: Annotated[str, typer.Argument(metavar="[NAME]", help="Of the archive.")] = "",
    begin: Annotated[str, typer.Option("--from", "-f", help="The beginning: 2h, 2pm, 14:30, a date and time.")] = "",
    end: Annotated[str, typer.Option("--to", "-t", help="The end; now, unless given.")] = "",
    logs: Annotated[list[str] | None, typer.Option("--logfile", "-l", "-E", help="A further log file.")] = None,
    masks: Annotated[list[str] | None, typer.Option("--mask", "-p", help="Further names of secret parameters.")] = None,
    folder: Annotated[bool, typer.Option("--as-directory", "-d", help="A folder instead of an archive.")] = False,
    single: Annotated[
        bool, typer.Option("--single-node", "-S", help="Only this node's logs, not those of the others.")
    ] = False,
    nodes: Annotated[list[str] | None, typer.Option("-n", hidden=True, help=_OF_SSH)] = None,
    user: Annotated[str, typer.Option("-u", hidden=True)] = "",
    ssh: Annotated[str, typer.Option("-X", hidden=True)] = "",
    patterns: Annotated[list[str] | None, typer.Option("-L", hidden=True)] = None,
    editor: Annotated[str, typer.Option("-e", hidden=True)] = "",
    flags: Annotated[
        bool, typer.Option("-M", "-D", "-Z", "-Q", "-s", "-v", "-V", hidden=True, help="Accepted.")
    ] = False,
) -> None:
    """Collect logs, configuration, decisions and the state of all nodes in one archive."""
    words = [*(["-f", begin] if begin else []), *(["-t", end] if end else [])]
    words += [word for each in logs or () for word in ("-l", each)]
    words += [word for each in masks or () for word in ("-p", each)]
    words += [*(["-d"] if folder else []), *(["-S"] if single else []), *([name] if name else [])]
    code = run_tool.run("crm_report", words)
    if code:
        raise typer.Exit(code)
