"""Make the levels of the shell. A level is a group of commands that can also be entered (`crm node`, then its commands
one by one).

Commands have short forms (`crm.shell.commandline.shorthand`) and older names. Commands of crmsh that Vigil does not
have say what to use instead (`crm.shell.commandline.replaced_commands`).
"""

import importlib
from typing import Annotated, Any, Final

import typer

from crm.shell.commandline import force, preview, replaced_commands, shorthand
from crm.shell.commandline.help_page import GroupedHelp, make_plain
from crm.shell.session import ShellError
from crm.shell.shell import shell_of

SHARED: Final = {
    "configure": {
        "cib": "crm.shell.commands.cib",
        "ra": "crm.shell.commands.ra",
        "template": "crm.shell.commands.template",
        "assist": "crm.shell.commands.assist",
        "cibstatus": "crm.shell.commands.cibstatus",
    },
    "cib": {"cibstatus": "crm.shell.commands.cibstatus"},
}
"""Levels that also exist within another level."""


class Level(GroupedHelp):
    """Finds commands by their names, by older names (which are hidden), and by short forms."""

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        shared = SHARED.get(self.name or "", {})
        if cmd_name not in self.commands and cmd_name in shared:
            self.add_command(load(cmd_name, shared[cmd_name]), cmd_name)
        if cmd_name in self.commands:
            return force.accepted_by(self.commands[cmd_name])
        if cmd_name == "help":
            return _help_of(self)
        hint = replaced_commands.of(self.name or "", cmd_name)
        if hint:
            return standing_in(cmd_name, hint)
        listed = [each for each, command in self.commands.items() if not command.hidden]
        name = choose(cmd_name, [*listed, *shared]) or choose(cmd_name, [*self.commands])
        return self.get_command(ctx, name) if name else None

    def list_commands(self, ctx: Any) -> list[str]:
        return [*self.commands, *(name for name in SHARED.get(self.name or "", {}) if name not in self.commands)]


def choose(word: str, names: list[str]) -> str:
    """Return the command that a short form stands for; "" if there is none. Raise ShellError if it can be several."""
    chosen = shorthand.matches(word, names)
    if len(chosen) > 1:
        raise ShellError(f"{word!r} can be {', '.join(sorted(chosen))}; please write more of it")
    return chosen[0] if chosen else ""


def load(name: str, module: str) -> Any:
    """Return the level, or the single command, that a module has as `app`."""
    application: typer.Typer = importlib.import_module(module).app
    if application.registered_callback is None and len(application.registered_commands) == 1:
        command: Any = force.accepted_by(typer.main.get_command(application))
    else:
        # The level is loaded through a parent, so that it does not get options for installing completion.
        parent = typer.Typer(add_completion=False)
        parent.add_typer(application, name=name)
        above: Any = typer.main.get_command(parent)
        command = above.commands[name]
        # A Level guards each command when it finds it.
        for each in () if isinstance(command, Level) else command.commands.values():
            preview.guard(each)
    command.name = name
    make_plain(command)
    return command


def _help_of(level: Any) -> Any:
    """Return the command `crm LEVEL help [COMMAND]`, which crmsh has beside `--help`."""
    application = typer.Typer(add_completion=False, rich_markup_mode=None)

    @application.command("help")
    def explain(context: typer.Context, words: Annotated[list[str] | None, typer.Argument()] = None) -> None:
        """Explain a command of this level."""
        level.main(args=[*(words or ()), "--help"], prog_name=f"crm {level.name}", obj=context.obj)

    return typer.main.get_command(application)


def standing_in(name: str, hint: str) -> Any:
    """Return a command that only says what to use instead. Its help says the same."""
    application = typer.Typer(add_completion=False, rich_markup_mode=None)

    @application.command(name, help=hint, context_settings={"ignore_unknown_options": True})
    def refuse(words: Annotated[list[str] | None, typer.Argument(hidden=True)] = None) -> None:
        raise ShellError(hint)

    return typer.main.get_command(application)


def make_level(name: str, about: str, on_a_node: frozenset[str] = frozenset()) -> typer.Typer:
    """Return the application of a level. Without a command, the interactive shell starts in this level.

    `on_a_node`: commands that act on the machine where they run, and so do not work with --host.
    """
    app = typer.Typer(cls=Level, help=about, invoke_without_command=True, add_completion=False)

    @app.callback()
    def level(context: typer.Context) -> None:
        shell = shell_of(context)
        if context.invoked_subcommand in on_a_node:
            shell.need_node(f"{name} {context.invoked_subcommand}")
        if context.invoked_subcommand is None and not shell.interactive:
            shell.start = (name,)

    return app
