"""Implement `crm history`: show past events with the commands of crmsh. The records are those of `crm events`."""

import re
import time
from dataclasses import replace
from datetime import datetime
from typing import Annotated, Any, Final

import typer

from crm.admin.editing import difference
from crm.admin.editing.configuration import Configuration
from crm.shell.commandline.level import make_level
from crm.shell.commands import events
from crm.shell.records import event_files, policy_inputs
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of
lazy from crm.admin.verbs import overview
lazy from crm.admin.verbs.documents import DocumentTarget
lazy from crm.policy.render.dot import dot_text
lazy from crm.policy.schedule import schedule

app = make_level("history", "Show past transitions and events of resources and nodes.")

TRANSITIONS: Final = 20
"""Default number of transitions in the list."""

Since = Annotated[str, typer.Option("--since", help="10m, 2h, 3d, 14:30, or a date and time.")]
Limit = Annotated[int, typer.Option("--limit", "-n", help="Maximum number of records, from the end.")]
Everything = Annotated[bool, typer.Option("--all", "-a", help="Show details, too.")]


@app.command()
def latest(context: typer.Context, everything: Everything = False) -> None:
    """Show the last transition that had something to do: its causes and effects."""
    shell = shell_of(context)
    _tell(shell, _transitions(shell)[-1], everything)


@app.command()
def transitions(context: typer.Context, since: Since = "", limit: Limit = TRANSITIONS) -> None:
    """List the last transitions: the decision, the file with its input, and the id of the cause."""
    events.show(
        shell_of(context), _asked(shell_of(context), kinds=("transition",), since=since, limit=limit, everything=True)
    )


@app.command()
def transition(
    context: typer.Context,
    number: Annotated[int | None, typer.Argument(help="The transition's number. Default: the last one.")] = None,
    everything: Everything = False,
) -> None:
    """Show one transition: its causes and effects. If several have this number, the last one."""
    shell = shell_of(context)
    found = [each for each in _transitions(shell) if number is None or each["number"] == number]
    if not found:
        raise ShellError(f"nothing is known of transition {number} (crm history transitions lists them)")
    _tell(shell, found[-1], everything)


@app.command()
def resource(
    context: typer.Context,
    names: Annotated[list[str], typer.Argument(metavar="RESOURCE...", help="Resources.")],
    since: Since = "",
    limit: Limit = 0,
    everything: Everything = False,
) -> None:
    """Show what happened to these resources."""
    for name in names:
        events.show(
            shell_of(context), _asked(shell_of(context), about=name, since=since, limit=limit, everything=everything)
        )


@app.command()
def node(
    context: typer.Context,
    names: Annotated[list[str], typer.Argument(metavar="NODE...", help="Nodes.")],
    since: Since = "",
    limit: Limit = 0,
    everything: Everything = False,
) -> None:
    """Show what happened to these nodes."""
    for name in names:
        events.show(
            shell_of(context),
            _asked(
                shell_of(context),
                about=name,
                kinds=("node", "fencing"),
                since=since,
                limit=limit,
                everything=everything,
            ),
        )


@app.command()
def log(
    context: typer.Context,
    names: Annotated[list[str] | None, typer.Argument(metavar="[NODE]...", help="The nodes. Default: all.")] = None,
    since: Since = "",
    limit: Limit = 0,
) -> None:
    """Show all records of these nodes, with details."""
    events.show(
        shell_of(context),
        _asked(shell_of(context), nodes=tuple(names or ()), since=since, limit=limit, everything=True),
    )


@app.command()
def info(context: typer.Context) -> None:
    """Show where the records come from, their time, and the known transitions."""
    shell = shell_of(context)
    settings = shell.history
    found = _transitions(shell)
    shell.say(f"source: {shell.history_file or 'live'}")
    shell.say(f"time: {settings.since or 'the beginning'} to {settings.until or 'now'}")
    shell.say(f"transitions: {found[0]['number']} to {found[-1]['number']}")


@app.command("events")
def all_events(context: typer.Context, since: Since = "", limit: Limit = 0) -> None:
    """Show what happened to resources and nodes, in order."""
    events.show(shell_of(context), _asked(shell_of(context), since=since, limit=limit))


@app.command()
def limit(
    context: typer.Context,
    words: Annotated[
        list[str] | None, typer.Argument(metavar="[FROM] [TO]", help="14:30, 2h, or a date and time.")
    ] = None,
) -> None:
    """Show only records of this time from now on (interactive). Without arguments: all records."""
    shell = shell_of(context)
    given = [*(words or ()), "", ""]
    for text in filter(None, given[:2]):
        events.moment_ms(text, time.time())
    shell.history = replace(shell.history, since=given[0], until=given[1])


app.command("timeframe", hidden=True)(limit)


@app.command()
def source(context: typer.Context, place: Annotated[str | None, typer.Argument(metavar="[FILE|live]")] = None) -> None:
    """Read the records from a file or from the cluster from now on (interactive).

    Without an argument: show the current source.
    """
    shell = shell_of(context)
    if place is None:
        shell.say(shell.history_file or "live")
    else:
        shell.history_file = "" if place == "live" else place


@app.command()
def detail(context: typer.Context, level: Annotated[int, typer.Argument(metavar="0|1", min=0)]) -> None:
    """Turn details on (1) or off (0) from now on (interactive)."""
    shell = shell_of(context)
    shell.history = replace(shell.history, everything=level > 0)


@app.command()
def exclude(
    context: typer.Context, pattern: Annotated[str | None, typer.Argument(metavar="[REGEX|clear]")] = None
) -> None:
    """Hide lines that match a pattern from now on (interactive)."""
    shell = shell_of(context)
    if pattern is None:
        shell.say(shell.history.excluded or "nothing is left out")
        return
    try:
        re.compile(pattern)
    except re.error as error:
        raise ShellError(f"{pattern!r} is no regular expression: {error}") from None
    shell.history = replace(shell.history, excluded="" if pattern == "clear" else pattern)


@app.command()
def setnodes(context: typer.Context, names: Annotated[list[str], typer.Argument(metavar="NODE...")]) -> None:
    """Show only the records of these nodes from now on (interactive)."""
    shell = shell_of(context)
    shell.history = replace(shell.history, nodes=tuple(names))


@app.command()
def refresh(context: typer.Context, force: Annotated[str, typer.Argument(hidden=True)] = "") -> None:
    """Do nothing: the records are always current. For scripts that use this command of crmsh."""
    shell_of(context).say("the records are always those of now")


@app.command()
def session(
    context: typer.Context,
    words: Annotated[list[str] | None, typer.Argument(metavar="[save|load|delete NAME | list | pack]")] = None,
) -> None:
    """Save the records of a time under a name, and load them again later."""
    shell = shell_of(context)
    match list(words or ()):
        case []:
            shell.say(shell.history_file or "live")
        case ["list"]:
            shell.say("\n".join(event_files.names()) or "none is kept")
        case ["save", name]:
            params = _asked(shell, everything=True, limit=events.SEARCH_LIMIT).params()
            shell.say(f"kept in {event_files.save(name, events.found(shell, params)['events'])}")
        case ["load", name]:
            shell.history_file = str(event_files.path_of(name, there=True))
        case ["delete", name]:
            event_files.path_of(name, there=True).unlink()
        case ["pack", *_]:
            raise ShellError("crm report packs the logs and decisions for support")
        case _:
            raise ShellError("expected session save, load or delete NAME, or session list")


# --- inputs of decisions


Input = Annotated[str, typer.Argument(metavar="NUMBER|FILE|live", help="The input of a transition.")]


@app.command()
def peinputs(
    context: typer.Context,
    words: Annotated[list[str] | None, typer.Argument(metavar="[NUMBER|FROM:TO]... [v]")] = None,
) -> None:
    """List the files with the inputs of decisions. With v: also their time."""
    shell = shell_of(context)
    wanted = [word for word in words or () if word != "v"]
    for path in policy_inputs.files(shell):
        if not wanted or any(policy_inputs.is_meant(path, word) for word in wanted):
            when = f"{datetime.fromtimestamp(path.stat().st_mtime).astimezone():%Y-%m-%d %H:%M:%S} "
            shell.say(f"{when if 'v' in (words or ()) else ''}{path}")


@app.command()
def show(context: typer.Context, which: Input, what: Annotated[str, typer.Argument(metavar="[status]")] = "") -> None:
    """Print the configuration that a decision was based on, or its status."""
    shell = shell_of(context)
    cib = policy_inputs.read(shell, which)
    if what == "status":
        shell.say("\n".join(overview.lines(DocumentTarget(cib, check=False))))
    else:
        shell.say(Configuration(cib).text(hide_secrets=True).rstrip("\n"))


@app.command()
def graph(context: typer.Context, which: Input) -> None:
    """Print the actions of a decision as a graph for Graphviz."""
    cib = policy_inputs.read(shell_of(context), which)
    recorded = cib.get("execution-date", "")
    transition = schedule(cib, int(recorded) if recorded.isdigit() else int(time.time()))
    shell_of(context).say(dot_text(transition).rstrip("\n"))


@app.command()
def diff(
    context: typer.Context,
    one: Input,
    two: Input = "live",
    words: Annotated[list[str] | None, typer.Argument(metavar="[status] [html]", hidden=True)] = None,
) -> None:
    """Show what changed in the configuration between two decisions."""
    shell = shell_of(context)
    lines = difference.unified(policy_inputs.read(shell, one), policy_inputs.read(shell, two), (one, two))
    shell.say("\n".join(lines) or "no difference")


app.command("wdiff", hidden=True)(diff)


def _asked(shell: Shell, **given: Any) -> events.Asked:
    """Return the query for the given options, limited by the settings of this session."""
    chosen = shell.history
    given["since"] = given.get("since") or chosen.since
    given["until"] = given.get("until") or chosen.until
    given["nodes"] = given.get("nodes") or chosen.nodes
    given["everything"] = given.get("everything") or chosen.everything
    return events.Asked(excluded=chosen.excluded, **given)


def _transitions(shell: Shell) -> list[dict[str, Any]]:
    params = _asked(shell, kinds=("transition",), limit=events.SEARCH_LIMIT, everything=True).params()
    found = [each for each in events.found(shell, params)["events"] if each["event"] == "transition"]
    if not found:
        raise ShellError("no transition is known")
    return found


def _tell(shell: Shell, record: dict[str, Any], everything: bool) -> None:
    events.show(shell, events.Asked(cause=str(record["cause"]), everything=everything))
