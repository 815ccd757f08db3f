"""Implement `crm cibstatus`: say what the cluster would do if a node were lost, an operation failed, or a ticket were
granted.

The commands change a copy of the status that only this shell has. As a one-shot, a command prints the answer at once.
In the interactive shell the changes add up: `run` and `simulate` print the answer, `load live` starts again.
"""

import re
import time
from pathlib import Path
from typing import Annotated, Final

import typer
from lxml import etree

from crm.admin.editing.rollback import with_configuration
from crm.cib import xml
from crm.forecast.review import preview
from crm.policy import inject
from crm.shell import textfile
from crm.shell.commandline.level import make_level
from crm.shell.session import ShellError, shadow_session
from crm.shell.shell import Shell, shell_of
lazy from crm.cib.dates import parse_interval_ms

app = make_level("cibstatus", "Show what the cluster would do in assumed situations.")

_NODE: Final = {"online": inject.node_up, "offline": inject.node_down, "unclean": inject.node_fail}
_TICKET: Final = {
    "grant": ("granted", "true"),
    "revoke": ("granted", "false"),
    "standby": ("standby", "true"),
    "activate": ("standby", "false"),
}
_CODES: Final = {
    "success": 0,
    "generic": 1,
    "args": 2,
    "unimplemented": 3,
    "perm": 4,
    "installed": 5,
    "configured": 6,
    "not_running": 7,
    "master": 8,
    "failed_master": 9,
}
_SHADOW: Final = "shadow:"
Words = Annotated[list[str] | None, typer.Argument(metavar="[scores] [utilization]", help="What else to show.")]


def _scenario(shell: Shell) -> etree._Element:
    if shell.scenario is None:
        shell.scenario = shell.session.query_cib()
    return shell.scenario


def _answer(shell: Shell, text: str) -> None:
    shell.say(text)
    if not shell.interactive:
        _run(shell, [])


@app.command()
def load(
    context: typer.Context, source: Annotated[str, typer.Argument(metavar="FILE|shadow:NAME|live")] = "live"
) -> None:
    """Start with the status of a file, a shadow or the running cluster."""
    shell = shell_of(context)
    if source == "live":
        shell.scenario, shell.origin = shell.session.query_cib(), "live"
    elif source.startswith(_SHADOW):
        shell.scenario, shell.origin = shadow_session(source.removeprefix(_SHADOW)).query_cib(), source
    else:
        try:
            shell.scenario, shell.origin = xml.parse(textfile.read(source)), source
        except xml.CibSyntaxError as error:
            raise ShellError(f"{source} is not a CIB: {error}") from None
    shell.say(f"the status is that of {source}")


@app.command()
def origin(context: typer.Context) -> None:
    """Print where the status comes from."""
    shell_of(context).say(shell_of(context).origin)


@app.command()
def node(
    context: typer.Context,
    name: Annotated[str, typer.Argument(metavar="NODE")],
    state: Annotated[str, typer.Argument(metavar="online|offline|unclean")],
) -> None:
    """Assume that a node comes online, leaves, or is lost."""
    shell = shell_of(context)
    if state not in _NODE:
        raise ShellError(f"{state!r} is no state of a node; expected {', '.join(_NODE)}")
    known = [each.get("uname") for each in _scenario(shell).iterfind("configuration/nodes/node")]
    if name not in known:
        raise ShellError(f"there is no node {name!r}; there are {', '.join(filter(None, known)) or 'none'}")
    _answer(shell, _NODE[state](_scenario(shell), name))


@app.command()
def op(
    context: typer.Context,
    words: Annotated[list[str], typer.Argument(metavar="OPERATION RESOURCE [NODE] RESULT", help="monitor web n1 1")],
) -> None:
    """Assume that an operation ended with this result: a number, or success, generic, not_running..."""
    shell = shell_of(context)
    if len(words) < 3:
        raise ShellError("expected op OPERATION RESOURCE [NODE] RESULT, such as op monitor web n1 generic")
    operation, resource, *rest = words
    results = [word for word in rest if word in _CODES or word.isdigit()]
    nodes = [word for word in rest if word not in results and word not in ("done", "timeout", "error")]
    if not results:
        raise ShellError(f"{rest[-1]!r} is no result; expected a number or one of {', '.join(_CODES)}")
    task, interval = _operation(_scenario(shell), operation, resource)
    where = nodes[0] if nodes else next(iter(_active_nodes(_scenario(shell))), "")
    code = _CODES[results[0]] if results[0] in _CODES else int(results[0])
    text = f"{resource}_{task}_{interval}@{where}={code}"
    try:
        lines = inject.operation(_scenario(shell), text, inject.parse_spec(text), int(time.time()))
    except inject.InjectionError as error:
        raise ShellError(str(error)) from None
    _answer(shell, "\n".join(lines) or text)


def _operation(cib: etree._Element, text: str, resource: str) -> tuple[str, int]:
    """Return the name of an operation and its interval in milliseconds.

    `monitor` is the recurring one, `probe` the one without interval.
    """
    name, _, given = text.partition(":")
    if name == "probe":
        return "monitor", 0
    if name != "monitor":
        return name, 0
    if given:
        return name, int(given) * 1000 if re.fullmatch(r"\d+", given) else 0
    path = f"//primitive[@id={xml_quoted(resource)}]/operations/op[@name='monitor']/@interval"
    intervals = [parse_interval_ms(str(each)) or 0 for each in cib.xpath(path)]  # type: ignore[union-attr]
    return name, max(intervals, default=0)


def xml_quoted(text: str) -> str:
    return f"'{text}'" if "'" not in text else f'"{text}"'


def _active_nodes(cib: etree._Element) -> list[str]:
    return [each.get("uname", "") for each in cib.iterfind("status/node_state") if each.get("crmd") == "online"]


@app.command()
def quorum(context: typer.Context, value: Annotated[str, typer.Argument(metavar="true|false")]) -> None:
    """Assume that the cluster has quorum (true), or has lost it (false)."""
    shell = shell_of(context)
    if value.lower() not in ("true", "false", "yes", "no", "1", "0"):
        raise ShellError(f"{value!r} is not known; expected true or false")
    _answer(shell, inject.quorum(_scenario(shell), value))


@app.command()
def ticket(
    context: typer.Context,
    name: Annotated[str, typer.Argument(metavar="TICKET")],
    action: Annotated[str, typer.Argument(metavar="|".join(_TICKET))],
) -> None:
    """Assume that a ticket is granted, revoked, or on standby."""
    shell = shell_of(context)
    if action not in _TICKET:
        raise ShellError(f"{action!r} is not known; expected {', '.join(_TICKET)}")
    _answer(shell, inject.ticket(_scenario(shell), name, *_TICKET[action]))


@app.command()
def run(context: typer.Context, words: Words = None) -> None:
    """Show what the cluster would do now."""
    _run(shell_of(context), words or [])


def _run(shell: Shell, words: list[str]) -> None:
    root = _scenario(shell)
    if shell.pending is not None:
        root = with_configuration(root, shell.pending.root)
    for line in [*preview.details(root, words), *preview.report(root)]:
        shell.say(line)


app.command("simulate")(run)


@app.command()
def show(context: typer.Context, words: Annotated[str | None, typer.Argument(metavar="[changed]")] = None) -> None:
    """Print the assumed status as XML."""
    shell = shell_of(context)
    status = _scenario(shell).find("status")
    shell.say("" if status is None else xml.to_text(status).rstrip("\n"))


@app.command()
def save(context: typer.Context, place: Annotated[str, typer.Argument(metavar="FILE|shadow:NAME")]) -> None:
    """Write the configuration and the assumed status to a file or a shadow."""
    shell = shell_of(context)
    path = shadow_session(place.removeprefix(_SHADOW)).path if place.startswith(_SHADOW) else Path(place)
    try:
        path.write_text(xml.to_text(_scenario(shell)), encoding="utf-8")
    except OSError as error:
        raise ShellError(f"cannot write {path}: {error.strerror}") from None
    shell.say(f"written to {path}")
