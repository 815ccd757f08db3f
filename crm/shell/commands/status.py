"""Implement `crm status`: show the whole cluster, as a drawing on a terminal, or in crm_mon's format in a pipe."""

import os
import sys
from collections.abc import Sequence
from typing import Annotated, Final

import typer

from crm.shell import run_tool
from crm.shell.session import Session
from crm.shell.shell import shell_of
from crm.shell.status.text import WORDS
lazy from crm.admin.verbs.documents import FileTarget
lazy from crm.shell.status import show, text

app = typer.Typer(add_completion=False)
MISUSE: Final = 2
"""Exit code for words or options that a command does not know."""
_OPTIONS: Final = {
    "full": "-ncrft",
    "bynode": "-n",
    "inactive": "-r",
    "ops": "-o",
    "timing": "-t",
    "failcounts": "-f",
    "tickets": "-c",
    "detail": "-R",
    "brief": "-b",
    "xml": "--as-xml",
    "simple": "-s",
    "noheaders": "-D",
}
"""Words of `crm status`, with the options of crm_mon that have the same effect."""


@app.command(context_settings={"ignore_unknown_options": True})
def status(
    context: typer.Context,
    words: Annotated[
        list[str] | None,
        typer.Argument(metavar="[WORD]...", help=f"The text for programs, and what it says: {', '.join(WORDS)}."),
    ] = None,
    watch: Annotated[bool, typer.Option("--watch", "-w", help="Update the status after each event.")] = False,
    full: Annotated[bool, typer.Option("--full", help="Show each resource on its own line.")] = False,
    draw: Annotated[bool, typer.Option("--draw", help="Show the drawing even in a pipe.")] = False,
    json: Annotated[bool, typer.Option("--json", help="For programs: everything, as JSON.")] = False,
) -> None:
    """Show nodes, resources, failures and fencing. The exit code is 0 even if something is wrong with the cluster.

    Options of crm_mon work, too, as in: crm status -rf
    """
    session = shell_of(context).session
    if any(word.startswith("-") for word in words or ()):
        _as_crm_mon(session, words or ())
        return
    if json:
        show.as_json(session)
    elif watch:
        show.watch(session, full=full)
    elif words or not (draw or full or sys.stdout.isatty()):
        text.show(session, words or ())
    else:
        show.once(session, full=full)


def _as_crm_mon(session: Session, words: Sequence[str]) -> None:
    """Print what crm_mon prints with these options. Scripts pass them to `crm status`."""
    file = {"CIB_file": str(session.target.path)} if isinstance(session.target, FileTarget) else {}
    code = run_tool.run("crm_mon", ["-1", *(_OPTIONS.get(word, word) for word in words)], file)
    if code:
        raise typer.Exit(MISUSE if code == os.EX_USAGE else code)
