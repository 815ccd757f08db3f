"""Parse the options that hold for every command, and build the tree of commands. Each level is imported when it is
used.

crm [options]                      interactive
crm [options] LEVEL COMMAND ...    one command; exit code 0, 1 (it failed) or 2 (it was not understood)
crm -f FILE                        the commands of a file, one a line, until one fails
"""

import re
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from typing import Annotated, Any, Final
lazy from importlib.metadata import version as version_of

import typer

from crm.shell import textfile
from crm.shell.commandline import preferences, replaced_commands
from crm.shell.commandline import reason as reasons
from crm.shell.commandline.help_page import GroupedHelp
from crm.shell.commandline.level import choose, load, standing_in
from crm.shell.commandline.levels import ABBREVIATIONS, LEVELS
from crm.shell.error_text import exit_code
from crm.shell.session import ShellError
from crm.shell.shell import Shell
lazy from crm.admin.commands.risks import read_codes

_PRINTABLE: Final = re.compile("[\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]*")
CONTEXT: Final = {"help_option_names": ["-h", "--help"], "max_content_width": 100}
_GUESSED: Final = {
    "failover": ("crm resource move", "crm resource switchover"),
    "log": ("crm events", "crm history log"),
    "logs": ("crm events", "journalctl -u vigild"),
    "setup": ("crm cluster init", "crm fencing setup"),
    "uninstall": ("crm help uninstall",),
    "version": ("crm --version",),
}
"""What people mean by words for which a command of that name, or of a similar one, would be the wrong advice."""


_UsageError: Final[Any] = typer.BadParameter.__base__
"""typer does not export this class."""


@contextmanager
def _usage_errors() -> Iterator[None]:
    """Print a mistake in the command line in the form of all other errors."""
    try:
        yield
    except _UsageError as error:
        context, message = error.ctx, error.format_message()
        if context is not None and context.command.no_args_is_help and message == context.get_help():
            raise
        print(f"crm: {message}", file=sys.stderr)
        if context is not None:
            print(f"{context.get_usage()}\nFor more:  {context.command_path} --help", file=sys.stderr)
        raise typer.Exit(error.exit_code) from None


class LazyGroup(GroupedHelp):
    """Imports the module of a level when it is needed. Suggestions need all of them."""

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        hint = replaced_commands.of("", cmd_name)
        if hint:
            return standing_in(cmd_name, hint)
        name = ABBREVIATIONS.get(cmd_name, cmd_name)
        name = name if name in LEVELS else choose(name, list(LEVELS))
        if name and name not in self.commands:
            self.add_command(load(name, LEVELS[name]), name)
        elif not name:
            # Suggestions need all levels.
            for level in LEVELS:
                self.get_command(ctx, level)
        return self.commands.get(name)

    def list_commands(self, ctx: Any) -> list[str]:
        return list(LEVELS)

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        """Return the command. If it only exists in a level, end with an error that names it: `crm resource cleanup`."""
        if self.get_command(ctx, args[0]) is None and (meant := self.elsewhere(args[0])):
            ctx.fail(f"There is no 'crm {args[0]}'. Use {' or '.join(meant)}")
        return super().resolve_command(ctx, args)

    def elsewhere(self, word: str) -> tuple[str, ...]:
        """Return the whole commands that a word may mean, which is no command at the top."""
        places = [(level, getattr(self.get_command(None, level), "commands", {}).get(word)) for level in LEVELS]
        return _GUESSED.get(word, tuple(f"crm {level} {word}" for level, found in places if found and not found.hidden))

    def make_context(self, *args: Any, **more: Any) -> Any:
        with _usage_errors():
            return super().make_context(*args, **more)

    def invoke(self, ctx: Any) -> Any:
        with _usage_errors():
            return super().invoke(ctx)


app = typer.Typer(
    cls=LazyGroup,
    rich_markup_mode=None,
    invoke_without_command=True,
    add_completion=False,
    pretty_exceptions_enable=False,
    context_settings=CONTEXT,
    help="Vigil: high availability for Linux services. Without a command: interactive.",
)


@app.callback()
def root(
    context: typer.Context,
    cib: Annotated[
        str | None, typer.Option("--cib", "-c", help="Work on this shadow, or this CIB file (also: CIB_file).")
    ] = None,
    run_dir: Annotated[
        str | None, typer.Option(help="The run folder of the daemon to use (also: VIGIL_RUN_DIR).")
    ] = None,
    host: Annotated[
        str,
        typer.Option(metavar="NODE[,NODE...]", help="Nodes of a remote cluster (also: VIGIL_HOST)."),
    ] = "",
    certificate: Annotated[
        str, typer.Option(metavar="FILE", help="Your certificate for --host. Default: ~/.config/vigil/certificate.pem.")
    ] = "",
    wait: Annotated[
        bool, typer.Option("--wait", "-w", help="Wait until the cluster has carried out the change.")
    ] = False,
    force: Annotated[bool, typer.Option("--force", "-F", help="Do it without asking.")] = False,
    accept: Annotated[
        list[str] | None,
        typer.Option("--accept", metavar="CODE", help="Accept this risk of lost data or of a second copy."),
    ] = None,
    reason: Annotated[
        str,
        typer.Option("--reason", metavar="TEXT", help="Why you do this: in the status, the history and the events."),
    ] = "",
    preview: Annotated[
        bool, typer.Option("--preview", help="Change nothing, but show what the cluster would do.")
    ] = False,
    file: Annotated[
        str | None, typer.Option("--file", "-f", help="Run the commands of this file ('-': input).")
    ] = None,
    display: Annotated[
        str, typer.Option("--display", "-D", help="plain, color, color-always or uppercase.", metavar="HOW")
    ] = "",
    option: Annotated[
        list[str] | None, typer.Option("--opt", "-o", metavar="NAME=VALUE", help="A preference, for this run.")
    ] = None,
    history: Annotated[
        str, typer.Option("--history", "-H", metavar="FILE", help="Events from a file, for crm history.")
    ] = "",
    scripts: Annotated[str, typer.Option("--scriptdir", metavar="DIR", help="More wizards for crm script.")] = "",
    debug: Annotated[bool, typer.Option("--debug", "-d", hidden=True)] = False,
    trace: Annotated[bool, typer.Option("--regression-tests", "-R", hidden=True)] = False,
    version: Annotated[bool, typer.Option("--version", help="Show the version and exit.")] = False,
) -> None:
    shell = context.obj if isinstance(context.obj, Shell) else Shell()
    reasons.take(context, None, reason)
    if not shell.interactive:
        shell.cib_file, shell.run_dir, shell.host, shell.certificate = cib, run_dir, host, certificate
        shell.history_file, shell.script_folders = history, tuple(filter(None, scripts.split(";")))
        preferences.apply(shell, option or [], display)
        wait, force = wait or shell.wait, force or shell.force
        shell.wait, shell.force, shell.preview = wait, force, preview
        shell.accepted = read_codes(accept) if accept else frozenset()
    elif cib not in (None, shell.cib_file) or run_dir not in (None, shell.run_dir) or host not in ("", shell.host):
        raise ShellError(f"this shell works on {shell.session.name}; for --cib, --host or --run-dir, start another one")
    else:
        context.with_resource(shell.waiting(wait))
        context.with_resource(shell.forcing(force))
        context.with_resource(shell.accepting(accept or ()))
        # The commands of other levels do not wait for a commit. The walker restores this value.
        level = context.invoked_subcommand
        shell.collecting &= level is not None and root_group().get_command(None, level).name == "configure"
    context.obj = shell
    if version:
        print(f"vigil {version_of('vigil')}")
        raise typer.Exit
    if not shell.interactive:
        shell.reach()
    if context.invoked_subcommand is None and not shell.interactive:
        shell.start, shell.script = (), file


@cache
def root_group() -> Any:
    """Return the tree of commands. The result is cached, because a script needs it several times for each line."""
    return typer.main.get_command(app)


def prepare() -> None:
    """Build the commands of each level whose module is loaded. Forks of this process then start with them."""
    for level, module in LEVELS.items():
        if module in sys.modules:
            root_group().get_command(None, level)


def run(arguments: list[str], shell: Shell | None = None) -> int:
    """Run one command line and print its errors. Return the exit code."""
    strange = next((word for word in arguments if not _PRINTABLE.fullmatch(word)), None)
    if strange is not None:
        print(f"crm: {strange!r} has characters in it that no configuration can hold", file=sys.stderr)
        return 2
    shell = shell or Shell()
    before, shell.typed = shell.typed, tuple(arguments)
    try:
        return exit_code(lambda: root_group().main(args=arguments, prog_name="crm", obj=shell))
    finally:
        shell.typed = before


def script(path: str) -> str:
    """Return the text of a file of commands. Raise ShellError if it cannot be read."""
    return textfile.read(path)
