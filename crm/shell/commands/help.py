"""Implement `crm help`. Its words are a command, else the code of a finding or a page, else a question.

One word such as `fencing` is a subject as well as a command, and a question can begin with a command such as `why`.
Both get the command's help, and then the manual's hits. For a command of crmsh that Vigil does not have, the help says
what to use instead.
"""

import shutil
from typing import Annotated, Final

import typer

from crm.admin.manual import terminal, topics
from crm.admin.manual.sections import Section
from crm.shell.commandline import replaced_commands, shorthand, tree
from crm.shell.commandline.levels import ABBREVIATIONS, LEVELS
from crm.shell.commandline.statement_help import OLDER
from crm.shell.session import ShellError
from crm.shell.shell import shell_of
lazy from crm.admin.editing.grammar.lexer import XML
lazy from crm.admin.editing.grammar.statements import READERS
lazy from crm.admin.manual import index, search  # The help of a command needs no stemmer.

MAX_COLUMNS: Final = 100
MAX_HITS: Final = 5
MAX_HITS_AFTER_COMMAND: Final = 3

app = typer.Typer(add_completion=False)


@app.command("help", context_settings={"ignore_unknown_options": True})
def explain(
    context: typer.Context,
    words: Annotated[
        list[str] | None,
        typer.Argument(metavar="WORDS | [LEVEL] [COMMAND] | CODE | PAGE", help="Without any, it lists the commands."),
    ] = None,
) -> None:
    """Search the manual, or explain a command or a finding.

    `crm help manual` lists the manual's pages.
    """
    words = " ".join(words or ()).split()
    width = min(shutil.get_terminal_size().columns, MAX_COLUMNS)
    command = _statement_in(words) or _command_in(words)
    if words and not command:
        print(_from_the_manual(" ".join(words), width))
        return
    if code := tree.run([*command, "--help"], shell_of(context)):
        raise typer.Exit(code)
    if (len(words) == 1 or words != command) and (hits := _search(" ".join(words))):
        print(f"\nIn the manual:\n\n{terminal.list_hits(hits[:MAX_HITS_AFTER_COMMAND], width)}")


def _statement_in(words: list[str]) -> list[str]:
    """Return the command for a statement's keyword alone. `node` and `alert` mean the levels of these names."""
    if len(words) != 1 or words[0] in LEVELS or words[0] in OLDER:
        return []
    return ["configure", *words] if words[0] in (*READERS, XML) else []


def _command_in(words: list[str]) -> list[str]:
    """Return the first words if they name a command, or all words if they name a level."""
    if not words or not _is_level(words[0]):
        return []
    command = tree.root_group()
    for count, word in enumerate(words):
        if not hasattr(command, "commands"):
            return words[:count] if count > 1 or words[0] in LEVELS else []
        try:
            command = command.get_command(None, word)
        except ShellError:  # The word is short for several commands.
            return []
        if command is None:
            return []
    return words


def _is_level(word: str) -> bool:
    """Return whether the word names a level. Two picked letters are rather a word: `ip` does not mean `import`."""
    if word in ABBREVIATIONS or replaced_commands.of("", word):
        return True
    return any(len(word) > 2 or level.startswith(word) for level in shorthand.matches(word, list(LEVELS)))


def _from_the_manual(question: str, width: int) -> str:
    if topic := topics.find(question):
        return terminal.render(topic, width)
    if similar := topics.similar(question):
        raise typer.BadParameter(f"there is no topic {question!r}. Did you mean {' or '.join(similar)}?")
    if hits := _search(question):
        return terminal.list_hits(hits[:MAX_HITS], width)
    raise typer.BadParameter(f"No such command, and the manual lacks {question!r}. Its pages:  crm help manual")


def _search(question: str) -> list[Section]:
    return search.search(index.of_the_manual(), question)
