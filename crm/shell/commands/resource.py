"""Implement `crm resource`: start, stop, move and watch resources."""

import sys
import time
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Annotated, Final

import typer

from agents.common.durations import milliseconds
from agents.common.ipc import errors
from crm.admin.commands import resources as commands
from crm.admin.commands.command import Edit
from crm.admin.commands.switchover import LIMIT_S, Switchover
from crm.admin.commands.values import DeleteValue, SetValue
from crm.admin.editing import tracing
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs import failures, generated_settings, values
from crm.admin.verbs import resources as resources_now
from crm.admin.verbs.constraints import moves
from crm.admin.verbs.problems import SEVERAL, VerbError
from crm.api.client import DEFAULT_RUN_DIR, socket_path
from crm.api.node_names import spelled
from crm.cib.connections import remote_nodes
from crm.health.status.model import State
from crm.health.status.services import pieces
from crm.policy.model import INFINITY, Group
from crm.policy.values import parse_score, show_score
from crm.shell import run_tool
from crm.shell.changes import carry_out, change
from crm.shell.commandline.level import make_level
from crm.shell.session import Done, ShellError
from crm.shell.shell import Shell, shell_of
from crm.shell.status import lookup
from crm.shell.value_commands import Values, run_attribute
lazy from crm.admin.verbs import overview
lazy from crm.admin.verbs.constraints import relations
lazy from crm.forecast.review import outcome
lazy from crm.policy import service_parts
lazy from crm.policy.schedule import schedule
lazy from crm.shell.status import show
lazy from crm.shell.status.render import render_resources

app = make_level("resource", "Start, stop, move and watch resources.")

Resource = Annotated[str, typer.Argument(help="The id of a resource.")]
Resources = Annotated[list[str], typer.Argument(metavar="RESOURCE...", help="Ids of resources.")]
Node = Annotated[str, typer.Argument(help="The name of a node.")]
SomeNode = Annotated[str | None, typer.Argument(metavar="[NODE]", help="The name of a node.")]
For = Annotated[str, typer.Option("--for", metavar="TIME", help="End the move or ban after this time: 30min, 2h, 1d.")]
Until = Annotated[str, typer.Option("--until", metavar="DATE", help="End the move or ban at this date and time.")]
Wait = Annotated[bool, typer.Option("--wait", "-w", help="Wait until the cluster has carried out the change.")]
Safe = Annotated[
    bool, typer.Option("--safe", help="Refuse the change if any other resource would stop, move or restart.")
]
Alone = Annotated[str | None, typer.Argument(metavar="[force]", help="Only this member, not its whole group or clone.")]
TracedOperation = Annotated[
    str | None,
    typer.Argument(metavar="[OP]", help="start, monitor, probe...; all that the resource has, unless named."),
]
TracedInterval = Annotated[str | None, typer.Argument(metavar="[INTERVAL]", help="Of a monitor: all, unless named.")]
FORGIVING: Final = {"ignore_unknown_options": True}
"""Parser settings that ignore unknown options, because guides for crmsh use some that have no effect."""
STOP_LIMIT_S: Final = 300.0
"""Seconds that `restart` waits for the resource to stop."""


# --- running ----------------------------------------------------------------------------------------------------------


def _set_roles(context: typer.Context, command: commands.SetMeta, verb: str, wait: bool, *, safe: bool = False) -> None:
    shell = shell_of(context)
    for name, done in carry_out(shell, command, safe=safe, wait=wait).items():
        whole = f" of {done.resource}, which it is cloned by" if done.resource != name else ""
        also = f"; removed the target-role of {', '.join(done.members)}" if done.members else ""
        shell.say(f"{verb} {name}: target-role={command.value}{whole}{also}")


@app.command()
def start(context: typer.Context, resources: Resources, wait: Wait = False) -> None:
    """Start resources, and keep them running."""
    _set_roles(context, commands.start(*resources), "start", wait)


@app.command()
def stop(context: typer.Context, resources: Resources, wait: Wait = False, safe: Safe = False) -> None:
    """Stop resources, and keep them stopped."""
    _set_roles(context, commands.stop(*resources), "stop", wait, safe=safe)


@app.command()
def promote(context: typer.Context, resource: Resource, wait: Wait = False) -> None:
    """Promote a promotable clone."""
    _set_roles(context, commands.promote(resource), "promote", wait)


@app.command()
def demote(context: typer.Context, resource: Resource, wait: Wait = False) -> None:
    """Demote a promotable clone, and keep it demoted."""
    _set_roles(context, commands.demote(resource), "demote", wait)


@app.command()
def restart(context: typer.Context, resources: Resources, wait: Wait = False) -> None:
    """Stop resources, wait until they are stopped, and start them again.

    A service stays on its node. The command returns when the cluster is idle, and fails if a member of the service
    does not run again.
    """
    shell = shell_of(context)
    shell.need_cluster()
    for name in resources:
        if not lookup.is_running(lookup.find(shell, name)):
            raise ShellError(f"{name} is not running; crm resource start {name} starts it")
        try:
            places = carry_out(shell, commands.Restart(name, limit_s=STOP_LIMIT_S), wait=wait)
        except Done:  # A preview goes on with the next resource.
            continue
        except VerbError as error:
            if error.code != errors.TIMEOUT:
                raise
            text = f"{name} has not stopped and started within {STOP_LIMIT_S:.0f} s; crm status says why"
            raise ShellError(text) from None
        shell.say(f"restarted {name} on {', '.join(places) or 'no node: crm why ' + name}")


@app.command()
def switchover(
    context: typer.Context,
    resource: Resource,
    node: SomeNode = None,
    timeout_s: Annotated[int, typer.Option("--timeout", min=0, help="Seconds for the standby to catch up.")] = LIMIT_S,
    wait: Wait = False,
) -> None:
    """Make a standby the primary, without a loss of data.

    Waits until the standby has caught up, swaps the roles, and waits until the old primary follows. Leaves no
    constraint. Without a node, it takes the standby with the most data.
    """
    shell = shell_of(context)
    if not shell.preview:
        shell.need_cluster()
    done = carry_out(shell, Switchover(resource, node, limit_s=timeout_s, tell=shell.warn), wait=wait)
    shell.say(f"{done.node} is the primary of {done.resource}")


@app.command()
def manage(context: typer.Context, resources: Resources) -> None:
    """Manage resources again: the cluster starts, stops and recovers them."""
    _leave(context, resources, "is-managed", "true", "managed")


@app.command()
def unmanage(context: typer.Context, resources: Resources) -> None:
    """Stop managing resources: the cluster only monitors them."""
    _leave(context, resources, "is-managed", "false", "unmanaged")


@app.command()
def maintenance(
    context: typer.Context,
    resource: Resource,
    switch: Annotated[str, typer.Argument(metavar="[on|off]", help="Default: on.")] = "on",
) -> None:
    """Put a resource into maintenance: no start, stop or monitor. With off: end it."""
    if switch not in ("on", "off", "true", "false"):
        raise ShellError(f"{switch!r} is not known; expected on or off")
    value = "true" if switch in ("on", "true") else "false"
    _leave(context, [resource], "maintenance", value, f"maintenance {switch}:")


@app.command("renew-defaults")
def renew_defaults(
    context: typer.Context,
    resources: Annotated[
        list[str] | None, typer.Argument(metavar="[RESOURCE...]", help="Default: what earlier releases have set up.")
    ] = None,
) -> None:
    """Let services leave a node that has lost its network or a disk, and be tried again after a failure.

    New services of crm protect and of the wizards do that already. Nothing restarts, and your own values stay.
    """
    shell = shell_of(context)
    added = carry_out(shell, commands.RenewDefaults(tuple(resources or ())), safe=True)
    for name, options in added.items():
        shell.say(f"{name}: {' '.join(f'{each}={generated_settings.SERVICE[each]}' for each in options)}")
    if not added:
        hint = "" if resources else ". For a service that you have written, name it:  crm resource renew-defaults NAME"
        shell.say(f"nothing was changed, because no such meta-attribute is missing{hint}")


def _leave(context: typer.Context, resources: list[str], name: str, value: str, words: str) -> None:
    shell = shell_of(context)
    done = carry_out(shell, commands.SetMeta(tuple(resources), name, value))
    shell.say(f"{words} {', '.join(resources)}")
    contrary = [each for one in done.values() for each in one.contrary]
    if contrary:
        other = "is-managed" if name == "maintenance" else "maintenance"
        shell.say(f"{other} of {', '.join(contrary)} is gone: only the last word counts")


# --- places -----------------------------------------------------------------------------------------------------------


@app.command(context_settings=FORGIVING)
def move(
    context: typer.Context,
    resource: Resource,
    words: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[NODE] [LIFETIME]", help="The target node, and how long the move lasts (5min, PT1H, forever...)."
        ),
    ] = None,
    promoted: Annotated[bool, typer.Option("--promoted", help="Move the promoted instance.")] = False,
    span: For = "",
    until_then: Until = "",
    wait: Wait = False,
) -> None:
    """Move a resource to a node, or away from its current node.

    The move leaves no constraint behind. With a lifetime or the property move-lifetime, it binds the resource for that
    time. With the lifetime forever, it does so until: crm resource clear.
    """
    shell = shell_of(context)
    node, lifetime, force = _node_and_lifetime(shell, [*(words or ()), *filter(None, (span, until_then))])
    moved = _placed(shell, commands.Move(resource, node or None, lifetime, promoted=promoted, force=force), wait=wait)
    if moved.passing:
        shell.say(f"{resource} is to {'run on' if node else 'leave'} {moved.node}")
        if moved.until:
            shell.warn(f"A node has an older Vigil. If that one is the DC, the move ends only at {moved.until}.")
        elif (wait or shell.wait) and shell.session.live:
            outcome.await_end_of_move(shell.session.target, moved.resource)
    elif node:
        shell.say(f"{resource} is to run on {moved.node} {_until(moved, resource)}")
    else:
        shell.say(f"{resource} must not run on {moved.node}, where it was, {_until(moved, resource)}")


@app.command(context_settings=FORGIVING)
def ban(
    context: typer.Context,
    resource: Resource,
    words: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[NODE] [LIFETIME]", help="The banned node, and how long the ban lasts (5min, PT1H, forever...)."
        ),
    ] = None,
    promoted: Annotated[bool, typer.Option("--promoted", help="Only the promoted role.")] = False,
    span: For = "",
    until_then: Until = "",
    wait: Wait = False,
) -> None:
    """Keep a resource off a node (default: its current node).

    The ban lasts for the given time, else for the property move-lifetime, else until: crm resource clear.
    """
    shell = shell_of(context)
    node, lifetime, _ = _node_and_lifetime(shell, [*(words or ()), *filter(None, (span, until_then))])
    moved = _placed(shell, commands.Ban(resource, node or None, lifetime, promoted=promoted), wait=wait)
    shell.say(f"{resource} must not run on {moved.node}{'' if node else ', where it was,'} {_until(moved, resource)}")


def _placed(shell: Shell, command: commands.Placement, *, wait: bool) -> moves.Moved:
    resource = command.resource
    try:
        return carry_out(shell, command, wait=wait)
    except VerbError as error:
        if error.code != SEVERAL:
            raise
        places = lookup.places(lookup.find(shell, resource))
        where = f"runs on {', '.join(places)}" if places else "does not run"
        raise ShellError(f"{resource} {where}; name the node that it must leave") from None


def _node_and_lifetime(shell: Shell, words: list[str]) -> tuple[str, str, bool]:
    """Return the node and the lifetime ("" if none is named), and whether `force` was given.

    The node and the lifetime are both optional, so the first word may be either.
    """
    forced = "force" in words
    options = [word for word in words if word.startswith("--")]
    words = [word for word in words if word != "force" and word not in options]
    words += _lifetimes(shell, options)
    configuration = Configuration(shell.session.query_cib())
    names = [item.element.get("uname", "") for item in configuration.objects() if item.keyword == "node"]
    names += [name for name in remote_nodes(configuration.root) if name not in names]
    first = spelled(words[0], names) if words else ""
    node = first if first in names else ""
    rest = " ".join(words[1:] if node else words)
    if node or rest in ("", commands.FOREVER):
        return node, rest, forced
    try:
        moves.end_of(rest)
    except VerbError:
        raise ShellError(
            f"{words[0]!r} is neither a node ({', '.join(names) or 'there are none'}) nor a lifetime such as 5min"
        ) from None
    return node, rest, forced


def _lifetimes(shell: Shell, options: Sequence[str]) -> list[str]:
    """Return the lifetime from an option that guides for crmsh use. Ignore other options, as crmsh does."""
    found = []
    for option in options:
        name, _, value = option.partition("=")
        if option == "--lifetime":  # the lifetime is the next word
            continue
        try:
            moves.end_of(value.lower() if name == "--lifetime" else "")
        except VerbError:
            shell.warn(f"warning: {option} is not known and ignored")
        else:
            found.append(value.lower())
    return found


def _until(moved: moves.Moved, resource: str) -> str:
    return f"until {moved.until}" if moved.until else f"until: crm resource clear {resource}"


@app.command()
def clear(
    context: typer.Context,
    resource: Resource,
    node: SomeNode = None,
    wait: Wait = False,
) -> None:
    """Take back the moves and bans of a resource. Its data stays as it is."""
    shell = shell_of(context)
    gone = carry_out(shell, commands.Clear(resource, node), wait=wait)
    if not gone:
        shell.say(f"there are no moves or bans of {resource}{' for ' + node if node else ''}")
        return
    shell.say(f"cleared {', '.join(gone)}")


for _old in ("unmove", "unmigrate", "unban"):
    app.command(_old, hidden=True)(clear)
app.command("migrate", hidden=True, context_settings=FORGIVING)(move)


@app.command()
def locate(context: typer.Context, resource: Resource) -> None:
    """Show where a resource runs. Exit code 1: it does not run."""
    shell = shell_of(context)
    found = lookup.find(shell, resource)
    if not lookup.is_running(found):
        shell.say(f"{resource} does not run")
        raise typer.Exit(1)
    lookup.warn_if_incomplete(shell, found)
    for read in lookup.leaves(found):
        for node in read.nodes:
            suffix = f" ({read.state.value})" if read.state in (State.PROMOTED, State.FAILED) else ""
            shell.say(f"{read.id if read.kind == 'primitive' else resource}: {node}{suffix}")


# --- looking ----------------------------------------------------------------------------------------------------------


@app.command()
def status(
    context: typer.Context, resources: Annotated[list[str] | None, typer.Argument(metavar="[RESOURCE]...")] = None
) -> None:
    """Show all resources, or the named ones. A pipe gets the format of crmsh."""
    shell = shell_of(context)
    if not sys.stdout.isatty():
        lines = [line for name in resources or () for line in _in_crmsh_words(shell, name)]
        shell.say("\n".join(lines if resources else _listed(shell)))
        return
    current = show.get(shell.session)
    if resources:
        current = replace(
            current, resources=tuple(each for name in resources for each in pieces(lookup.find(shell, name)))
        )
    console = show.make_console()
    for line in render_resources(current, show.style_for(console)):
        console.print(line)


def _in_crmsh_words(shell: Shell, name: str) -> list[str]:
    """Return the lines in the format that scripts expect: `resource web is running on: n1`, `resource web is NOT
    running`."""
    found = lookup.find(shell, name)
    lookup.warn_if_incomplete(shell, found)
    running = [(node, leaf) for leaf in lookup.leaves(found) for node in leaf.nodes if leaf.state is not State.STOPPED]
    if not running:
        return [f"resource {name} is NOT running"]
    promoted = (" Promoted" if leaf.state is State.PROMOTED else "" for _, leaf in running)
    lines = [f"resource {name} is running on: {node}{role}" for (node, _), role in zip(running, promoted, strict=True)]
    return list(dict.fromkeys(lines))


def _listed(shell: Shell) -> list[str]:
    """Return the resources in the format of crm_resource --list."""
    shown = overview.view(inactive=True)
    return overview.lines(shell.session.target, replace(shown, sections=frozenset({"resources"})))


app.command("show", hidden=True)(status)


@app.command("list")
def list_resources(
    context: typer.Context, resources: Annotated[list[str] | None, typer.Argument(metavar="[RESOURCE]...")] = None
) -> None:
    """List the ids of all resources, or show where the named ones run."""
    if resources:
        status(context, resources)
        return
    shell = shell_of(context)
    for item in Configuration(shell.session.query_cib()).objects():
        if item.keyword in ("primitive", "group", "clone", "ms", "bundle"):
            shell.say(f"{item.keyword:10} {item.identity}")


@app.command()
def scores(context: typer.Context) -> None:
    """Show the scores of all resources on all nodes."""
    shell = shell_of(context)
    transition = schedule(shell.session.query_cib(), int(time.time()), show_scores=True)
    for line in transition.assignment.score_lines:
        shell.say(line)


@app.command()
def operations(
    context: typer.Context,
    resource: Annotated[str | None, typer.Argument(metavar="[RESOURCE]", help="Default: all.")] = None,
    node: SomeNode = None,
) -> None:
    """List the recorded operations of resources on each node."""
    shell = shell_of(context)
    state = resources_now.state_of(shell.session.target)
    if resource is not None:
        resources_now.find(state, resource)
    node = node and spelled(node, (each.name for each in state.nodes))
    if node is not None and not any(node in (each.name, each.id) for each in state.nodes):
        raise ShellError(f"there is no node {node!r}; there are {', '.join(each.name for each in state.nodes)}")
    lines = [str(record) for record in resources_now.history(state, resource or "", node or "")]
    shell.say("\n".join(lines) or "no operation is known")


@app.command()
def constraints(
    context: typer.Context,
    resource: Resource,
    deep: Annotated[bool, typer.Option("--deep", help="Also show the constraints of colocated resources.")] = False,
) -> None:
    """Show the constraints that decide where a resource runs: locations, and colocations in both directions."""
    shell = shell_of(context)
    state = resources_now.state_of(shell.session.target)
    shell.say("\n".join(relations.lines(state, resource, deep=deep)) or f"there are no constraints of {resource}")


# --- failures ---------------------------------------------------------------------------------------------------------


@app.command()
def cleanup(
    context: typer.Context,
    resource: Annotated[str | None, typer.Argument(metavar="[RESOURCE]", help="Default: all.")] = None,
    node: SomeNode = None,
    force: Alone = None,
    wait: Wait = False,
) -> None:
    """Try resources again that have failed.

    Their data stays as it is; only the cluster's record of failures is cleared.
    """
    _clear_history(context, "failures", resource, node, wait, alone=_is_forced(force))


@app.command()
def refresh(
    context: typer.Context,
    resource: Annotated[str | None, typer.Argument(metavar="[RESOURCE]", help="Default: all.")] = None,
    node: SomeNode = None,
    force: Alone = None,
    wait: Wait = False,
) -> None:
    """Forget the history of resources, and check again where they run."""
    _clear_history(context, "history", resource, node, wait, alone=_is_forced(force))


def _is_forced(word: str | None) -> bool:
    if word not in (None, "force"):
        raise ShellError(f"{word!r} is not known; expected [RESOURCE] [NODE] [force]")
    return word is not None


def _clear_history(
    context: typer.Context,
    what: str,
    resource: str | None,
    node: str | None,
    wait: bool,
    *,
    alone: bool = False,
) -> None:
    shell = shell_of(context)
    shell.need_cluster()
    number = carry_out(shell, commands.Cleanup(resource, node, refresh=what == "history", alone=alone), wait=wait)
    where = f" on {node}" if node else ""
    shell.say(
        f"cleared the {what} of {resource or 'all resources'}{where}: {number} record{'' if number == 1 else 's'}"
    )
    if resource and what == "history" and not number:
        shell.warn(f"nothing was cleared; what holds {resource}:  crm why {resource}")


@app.command()
def failcount(
    context: typer.Context,
    resource: Resource,
    action: Annotated[str, typer.Argument(metavar="[show|set|delete]")] = "show",
    node: SomeNode = None,
    words: Annotated[
        list[str] | None,
        typer.Argument(metavar="[COUNT] [OP] [INTERVAL]", help="For set: the fail count, and the operation."),
    ] = None,
) -> None:
    """Show, set or delete the fail count of a resource on each node."""
    shell = shell_of(context)
    if action == "set" and node is not None and words:
        _set_failcount(shell, resource, node, *words[:3])
        return
    if action == "delete":
        _clear_history(context, "failures", resource, node, wait=False)
        return
    if action != "show":
        raise ShellError(
            f"{action!r} is not known; expected show [NODE], set NODE COUNT [OP [INTERVAL]] or delete [NODE]"
        )
    current = show.get(shell.session)
    lookup.find_in(current.resources, resource)
    meant, totals = service_parts.of(shell.session.query_cib(), resource), Counter[str]()
    for count in (each for each in current.fail_counts if each.resource in meant):
        totals[count.node] += parse_score(count.count) or 0
    counts = {name: show_score(min(total, INFINITY)) for name, total in totals.items()}
    node = node and spelled(node, (each.name for each in current.nodes))
    if node is not None and node not in [each.name for each in current.nodes]:
        raise ShellError(f"there is no node {node!r}; there are {', '.join(each.name for each in current.nodes)}")
    if node is not None and not sys.stdout.isatty():
        # Scripts look for the line of crm_failcount, which crmsh prints.
        shell.say(f"scope=status  name=fail-count-{resource} value={counts.get(node, '0')}")
        return
    for each in current.nodes:
        if node in (None, each.name):
            shell.say(f"{resource} on {each.name}: {counts.get(each.name, '0')}")


def _set_failcount(
    shell: Shell, resource: str, node: str, count: str, operation: str = "", interval: str = "0"
) -> None:
    interval_ms = milliseconds(interval)
    if interval_ms is None:
        raise ShellError(f"{interval!r} is no interval; expected 10s, 1min or 0")
    done = carry_out(
        shell, Edit(lambda target: failures.set_count(target, resource, node, count, operation, interval_ms))
    )
    shell.say(f"{resource} on {node}: {count} ({', '.join(done)})")


@app.command()
def fail(context: typer.Context, resource: Resource, node: SomeNode = None) -> None:
    """Mark a resource as failed. The cluster recovers it as after a failed monitor."""
    shell = shell_of(context)
    named = resources_now.state_of(shell.live).by_id.get(resource)
    if isinstance(named, Group) and named.children:  # The failure of its first member restarts all.
        resource = named.children[0].id
    answer = shell.live.call("resource.fail", resource=resource, node=node)
    shell.say(f"{resource} on {answer['node']} counts as failed; the cluster recovers it")
    shell.settle()


@app.command()
def trace(
    context: typer.Context,
    resource: Resource,
    operation: TracedOperation = None,
    interval: TracedInterval = None,
    folder: Annotated[
        str | None, typer.Argument(metavar="[DIR]", help="Folder for the traces. Default: /run/vigil/trace_ra.")
    ] = None,
    log_dir: Annotated[str, typer.Option("--dir", help="Folder for the traces, if no interval is given.")] = "",
) -> None:
    """Let the agent write a trace of each run to a file. The resource is not restarted."""
    shell = shell_of(context)
    log_dir = log_dir or folder or ""
    done = change(shell, lambda configuration: tracing.trace(configuration, resource, operation, interval, log_dir))
    # With --host, the socket is that of a tunnel on this machine.
    usual = Path(DEFAULT_RUN_DIR) if shell.host else Path(socket_path(shell.run_dir)).parent
    shell.say(f"{resource} is traced: {', '.join(done)}; the files are in {log_dir or usual / 'trace_ra'} of each node")


@app.command()
def untrace(
    context: typer.Context, resource: Resource, operation: TracedOperation = None, interval: TracedInterval = None
) -> None:
    """Stop tracing a resource."""
    shell = shell_of(context)
    done = change(shell, lambda configuration: tracing.untrace(configuration, resource, operation, interval))
    shell.say(f"{resource} is not traced any more: {', '.join(done)}" if done else f"{resource} is not traced")


# --- attributes -------------------------------------------------------------------------------------------------------


def _attribute_command(kind: str, what: str) -> Callable[..., None]:
    def command(
        context: typer.Context,
        resource: Resource,
        action: Annotated[str, typer.Argument(metavar="set|show|delete")],
        name: Annotated[str | None, typer.Argument(metavar="[NAME]")] = None,
        value: Annotated[str | None, typer.Argument(metavar="[VALUE]")] = None,
    ) -> None:
        held = Values(
            resource,
            lambda target: values.every(target, resource, kind),
            partial(SetValue, resource, kind),
            partial(DeleteValue, resource, kind),
        )
        run_attribute(shell_of(context), held, action, name, value)

    command.__doc__ = f"Set, show or delete {what} of a resource."
    return command


app.command("param")(_attribute_command("param", "parameters"))
app.command("meta")(_attribute_command("meta", "meta-attributes"))
app.command("utilization")(_attribute_command("utilization", "what is needed"))


@app.command()
def secret(
    context: typer.Context,
    resource: Resource,
    action: Annotated[str, typer.Argument(metavar="set|stash|unstash|delete|show|check")],
    name: Annotated[str, typer.Argument(metavar="PARAMETER")],
    value: Annotated[str | None, typer.Argument(metavar="[VALUE]", help="- reads it from standard input.")] = None,
) -> None:
    """Keep a password in a file on each node instead of in the configuration."""
    known = {"show": "get"}
    if action not in ("set", "stash", "unstash", "delete", "show", "check"):
        raise ShellError(f"{action!r} is not known; expected set, stash, unstash, delete, show or check")
    words = [known.get(action, action), resource, name, *([value] if value is not None else [])]
    code = run_tool.run("cibsecret", words)
    if code:
        raise typer.Exit(code)


app.command("reprobe", hidden=True)(refresh)
