"""Take `--force` and `--accept` at the end of every command. People add them there when a refusal advises it.

A command that has its own option `--force` keeps it. For all others the option means the same as `crm --force COMMAND`,
for this one command.
"""

from typing import Annotated, Any

import typer
from typer.core import TyperGroup

from crm.shell.commandline import preview, reason
from crm.shell.shell import Shell


def accepted_by(command: Any) -> Any:
    """Add the options `--force`, `--preview`, `--accept` and `--reason` to a command, and return the command.

    Levels do not get them, because their commands have them.
    """
    if isinstance(command, TyperGroup) or "invoke" in vars(command):  # The guard shows that this has been done.
        return command
    preview.guard(command)
    own = {name for param in command.params for name in param.opts}
    for option in _options():
        if option.opts[0] not in own:
            option.opts = [name for name in option.opts if name not in own]
            command.params.append(option)
    return reason.accepted_by(command)


def _declared(
    force: Annotated[bool, typer.Option("--force", "-F", hidden=True, help="Do it without asking.")] = False,
    show: Annotated[bool, typer.Option("--preview", hidden=True, help="Change nothing.")] = False,
    accept: Annotated[list[str] | None, typer.Option("--accept", hidden=True, metavar="CODE")] = None,
) -> None:
    """Declare the options. typer makes options only from functions."""


def _options() -> list[Any]:
    """Return the declared options, new and such that they are not passed to the command's function."""
    application = typer.Typer(add_completion=False)
    application.command()(_declared)
    options: list[Any] = typer.main.get_command(application).params
    for option, take in zip(options, (_take, preview.take, _take_codes), strict=True):
        option.expose_value, option.callback = False, take
        option.name += "_by_option"  # A command may have an argument `force`, as crmsh's `resource cleanup` has.
    return options


def without_options(context: Any, words: list[str]) -> list[str]:
    """Apply the options of `accepted_by` at the end of a statement. Return the statement's other words.

    The parser does not look for options in statements, because some of their words begin with a minus.
    """
    while words:
        if words[-1] == "--force":
            _take(context, None, True)
            words = words[:-1]
        elif words[-1] == "--preview":
            preview.take(context, None, True)
            words = words[:-1]
        elif len(words) > 1 and words[-2] == "--reason":
            reason.take(context, None, words[-1])
            words = words[:-2]
        elif words[-1].startswith("--reason="):
            reason.take(context, None, words[-1].partition("=")[2])
            words = words[:-1]
        elif len(words) > 1 and words[-2] == "--accept":
            _take_codes(context, None, words[-1:])
            words = words[:-2]
        elif words[-1].startswith("--accept="):
            _take_codes(context, None, [words[-1].partition("=")[2]])
            words = words[:-1]
        else:
            break
    return words


def _take_codes(context: Any, _: Any, given: list[str] | None) -> None:
    if given and (shell := context.find_object(Shell)) is not None:
        context.with_resource(shell.accepting(given))


def _take(context: Any, _: Any, given: bool) -> None:
    shell = context.find_object(Shell)
    if not given or shell is None:
        return
    before, shell.force = shell.force, True

    def restore() -> None:
        shell.force = before

    context.call_on_close(restore)
