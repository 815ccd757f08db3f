"""Start the `crm` command.

    crm [options]                      interactive
    crm [options] LEVEL COMMAND ...    one command; exit code 0, 1 (it failed) or 2 (it was not understood)
    crm -f FILE                        the commands of a file, one a line, until one fails

`crm status`, `crm configure show` and the prompt must start quickly. So they use the tree of commands only for options:
typer and the other commands of a level would take longer than everything else.
"""

import sys
from collections.abc import Callable
from functools import partial
from typing import Final

from agents.common.ipc.errors import ApiError
from agents.common.process.output import accept_every_character
from crm.shell.commandline.levels import ABBREVIATIONS, COMMANDS, LEVELS
from crm.shell.error_text import exit_code
from crm.shell.shell import Shell
lazy from crm.shell import reading
lazy from crm.shell.commandline.tree import run
lazy from crm.shell.prompt import interactive
lazy from crm.shell.status import show, text

_PLAIN: Final = {
    "--cib": "cib_file",
    "-c": "cib_file",
    "--run-dir": "run_dir",
    "--host": "host",
    "--certificate": "certificate",
}
"""Options that choose the cluster or the CIB, and the attribute of the shell that each sets."""


def main() -> None:
    accept_every_character()
    sys.exit(start(sys.argv[1:]))


def start(arguments: list[str]) -> int:
    """Run a command line, and then the interactive shell or the script that it asks for. Return the exit code."""
    shell, words = _plain_options(arguments)
    if words is None:
        shell = Shell()
    try:
        if words and all(map(str.isprintable, arguments)) and (command := _direct(shell, words)):
            return exit_code(shell.reach) or exit_code(command)
        if words == [] or (words is not None and len(words) == 1 and words[0] in LEVELS and words[0] not in COMMANDS):
            shell.start = tuple(words)
            try:
                shell.reach()
            except ApiError as error:
                print(f"crm: {error}", file=sys.stderr)
                return 1
            return _begin(shell)
        return _command(arguments, Shell())
    finally:
        shell.close()


def _begin(shell: Shell) -> int:
    return interactive.begin(shell)


def _command(arguments: list[str], shell: Shell) -> int:
    try:
        code = run(arguments, shell)
        if code == 0 and shell.start is not None:
            return _begin(shell)
        return code or int(shell.unsaved)
    finally:
        shell.close()


def _plain_options(arguments: list[str]) -> tuple[Shell, list[str] | None]:
    """Apply the options of `_PLAIN` to a new shell.

    Return the shell and the remaining words, or None if other options come first.
    """
    shell = Shell()
    words = list(arguments)
    while len(words) > 1 and words[0] in _PLAIN:
        setattr(shell, _PLAIN[words[0]], words[1])
        del words[:2]
    return shell, None if words[:1] and words[0].startswith("-") else words


def _direct(shell: Shell, words: list[str]) -> Callable[[], None] | None:
    """Return the command if it can run without the tree of commands."""
    has_options = any(word.startswith("-") for word in words)
    match [ABBREVIATIONS.get(words[0], words[0]), *words[1:]]:
        case ["status", *rest] if rest == ["--json"] or not has_options:
            return partial(_status, shell, rest)
        case ["configure", "show", *rest] if not has_options:
            return partial(reading.show, shell, rest)
    return None


def _status(shell: Shell, words: list[str]) -> None:
    if words == ["--json"] or (not words and sys.stdout.isatty()):
        (show.as_json if words else show.once)(shell.session)
    else:
        text.show(shell.session, words)


if __name__ == "__main__":
    main()
