"""Implement `crm help [LEVEL] [COMMAND]`, `crm help CODE` and `crm help PAGE`.

For a command of crmsh that Vigil does not have, it says what to use instead.
"""

from __future__ import annotations

import shutil
from typing import Annotated, Final

import typer

from crm.manual import terminal, topics
from crm.shell.commandline import replaced_commands, shorthand, tree
from crm.shell.commandline.levels import LEVELS
from crm.shell.shell import shell_of

MAX_COLUMNS: Final = 100

app = typer.Typer(add_completion=False)


@app.command("help")
def explain(
    context: typer.Context,
    words: Annotated[
        list[str] | None, typer.Argument(metavar="[LEVEL] [COMMAND] | CODE | PAGE", help="All levels without.")
    ] = None,
) -> None:
    """Explain a command or the code of a finding. `crm help manual` lists the manual's pages."""
    if words and len(words) == 1 and not _is_level(words[0]):
        if topic := topics.find(words[0]):
            print(terminal.render(topic, min(shutil.get_terminal_size().columns, MAX_COLUMNS)))
            return
        if similar := topics.similar(words[0]):
            raise typer.BadParameter(f"there is no topic {words[0]!r}. Did you mean {' or '.join(similar)}?")
    code = tree.run([*(words or ()), "--help"], shell_of(context))
    if code:
        raise typer.Exit(code)


def _is_level(word: str) -> bool:
    return bool(replaced_commands.of("", word) or shorthand.matches(word, list(LEVELS)))
