"""Accept `--reason TEXT` before or after every command. The text says why somebody changes something.

While the command runs, the reason is in an environment variable. So every client of the daemon can pass it on, also in
programs that the command starts.
"""

import os
from typing import Annotated, Any

import typer

from crm.api.client import ENV_REASON, MAX_REASON


def accepted_by(command: Any) -> Any:
    """Add the option `--reason` to a command, and return the command."""
    if not any("--reason" in param.opts for param in command.params):
        command.params.append(_option())
    return command


def _declared(
    reason: Annotated[str, typer.Option("--reason", hidden=True, metavar="TEXT", help="Why you do this.")] = "",
) -> None:
    """Declare the option: typer makes options for functions only."""


def _option() -> Any:
    application = typer.Typer(add_completion=False)
    application.command()(_declared)
    option: Any = next(param for param in typer.main.get_command(application).params if param.name == "reason")
    option.expose_value, option.callback = False, take
    return option


def take(context: Any, _: Any, given: str) -> None:
    """Put the reason into the environment until the command has ended. Raise BadParameter if the text is too long."""
    given = " ".join(given.split())  # It is part of one line.
    if not given:
        return
    if len(given) > MAX_REASON:
        raise typer.BadParameter(f"expected at most {MAX_REASON} characters, got {len(given)}")
    before = os.environ.get(ENV_REASON)
    os.environ[ENV_REASON] = given

    def restore() -> None:
        if before is None:
            del os.environ[ENV_REASON]
        else:
            os.environ[ENV_REASON] = before

    context.call_on_close(restore)
