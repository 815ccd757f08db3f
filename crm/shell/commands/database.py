"""Implement `crm database`: look after the copies of `ocf:vigil:PostgreSQL` and `ocf:vigil:MariaDB`."""

import json
from collections.abc import Iterator, Mapping
from dataclasses import asdict
from typing import Annotated, Final

import typer

from crm.admin.commands.values import DeleteValue, SetValue
from crm.admin.verbs.replicas import databases
from crm.admin.verbs.replicas.databases import SETTINGS, Row
from crm.admin.verbs.replicas.replication import size_text
from crm.admin.verbs.resources import state_of
from crm.policy.replicas.copies import Copies
from crm.shell import run_workflow
from crm.shell.changes import carry_out
from crm.shell.cluster.links import table
from crm.shell.commandline.level import make_level
from crm.shell.database_work import Dialog, Order
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of

app = make_level("database", "Look after the copies of a PostgreSQL or MariaDB database.")

Database = Annotated[str, typer.Argument(metavar="RESOURCE", help="The id of the database, or of its clone.")]
Timeout = Annotated[int, typer.Option("--timeout", min=0, help="Seconds to wait for each copy.")]
LIMIT_S: Final = 600
_HEADINGS: Final = ("NODE", "ROLE", "TIMELINE", "RECEIVE LAG", "REPLAY LAG", "STATE")


def _database(shell: Shell, resource: str) -> Copies:
    return databases.one(state_of(shell.session.target), resource)


@app.command()
def status(
    context: typer.Context,
    resource: Annotated[str, typer.Argument(metavar="[RESOURCE]", help="Default: all databases.")] = "",
    as_json: Annotated[bool, typer.Option("--json", help="Print JSON.")] = False,
) -> None:
    """Show role, timeline and lag of each copy, and the settings that differ."""
    shell = shell_of(context)
    shell.need_cluster()
    target = shell.session.target
    wanted = [_database(shell, resource)] if resource else databases.every(state_of(target))
    found = {}
    for data in wanted:
        seen = databases.sights(target, data)
        found[data.name] = databases.rows(data, seen), databases.differences(seen), databases.encryption(seen)
    if as_json:
        parts = {
            name: {"copies": [*map(asdict, rows)], "differences": other, "encrypted": encrypted}
            for name, (rows, other, encrypted) in found.items()
        }
        shell.say(json.dumps(parts, indent=2))
        return
    lines = [line for name, each in found.items() for line in describe(name, *each)]
    shell.say("\n".join(lines) or "there is no PostgreSQL database, and no ocf:vigil:MariaDB; see crm script list")


def describe(
    name: str, rows: list[Row], differences: Mapping[str, Mapping[str, str]], encrypted: bool | None = None
) -> Iterator[str]:
    yield f"{name}:"
    yield from table([_HEADINGS, *map(_cells, rows)])
    if encrypted is not None:
        yield "  replication is encrypted" if encrypted else "  replication is not encrypted"
    for row in rows:
        if row.pending_restart:
            yield f"  {row.node} needs a restart for {', '.join(row.pending_restart)}"
        if row.rejected:
            yield f"  {row.node} does not accept the name or the value of {', '.join(row.rejected)}"
    for setting, values in differences.items():
        yield f"  {setting} differs: {', '.join(f'{value} on {node}' for node, value in values.items())}"


def _cells(row: Row) -> tuple[str, ...]:
    amount = size_text if row.lag_unit == "bytes" else lambda count: f"{count} commit{'' if count == 1 else 's'}"
    lags = ("-" if lag is None else amount(lag) for lag in (row.receive_lag, row.replay_lag))
    state = f"{row.state} ({row.problem})" if row.problem else row.state
    return row.node, row.role, str(row.timeline or "-"), *lags, state


@app.command()
def copy(
    context: typer.Context,
    resource: Database,
    node: Annotated[str, typer.Argument(help="The node of the standby.")],
    timeout_s: Timeout = LIMIT_S,
) -> None:
    """Replace the data of a standby with a new copy, and wait until it follows."""
    shell = shell_of(context)
    run_workflow.carry_out(Dialog(shell), Order(shell, resource, timeout_s, node).copy)


@app.command()
def restore(
    context: typer.Context,
    resource: Database,
    node: Annotated[str, typer.Argument(metavar="[NODE]", help="The node whose data folder has the backup.")] = "",
    cancel: Annotated[bool, typer.Option("--cancel", help="Take back a restore that has not succeeded.")] = False,
    timeout_s: Timeout = LIMIT_S,
) -> None:
    """Make the data on one node the database, whatever they lack.

    Stop the resource and restore the files first. The other nodes keep their data in another folder, and get a copy.

    For Redis, or another database with ocf:vigil:Replication, this promotes a standby that is behind. A former primary
    of Redis then keeps its data in another folder.
    """
    shell = shell_of(context)
    if cancel == bool(node):
        raise ShellError("expected either a node or --cancel")
    order = Order(shell, resource, timeout_s, node)
    run_workflow.carry_out(Dialog(shell), order.cancel if cancel else order.restore)


@app.command("set")
def set_settings(
    context: typer.Context,
    resource: Database,
    words: Annotated[list[str], typer.Argument(metavar="NAME=VALUE...", help="Settings of PostgreSQL.")],
) -> None:
    """Change settings of PostgreSQL on all copies, also on those that start later."""
    shell = shell_of(context)
    data = _database(shell, resource)
    _write(shell, data, databases.changed_settings(data, words))


@app.command()
def reset(
    context: typer.Context,
    resource: Database,
    names: Annotated[list[str], typer.Argument(metavar="NAME...", help="Names of settings.")],
) -> None:
    """Take back what `set` has changed. Each node's own files count again."""
    shell = shell_of(context)
    data = _database(shell, resource)
    _write(shell, data, databases.changed_settings(data, (), names))


def _write(shell: Shell, data: Copies, text: str) -> None:
    carry_out(
        shell, SetValue(data.name, "param", SETTINGS, text) if text else DeleteValue(data.name, "param", SETTINGS)
    )
    shell.say(
        f"{data.name} has {text or 'no settings'} for all copies; "
        "crm database status says if PostgreSQL rejects one, or needs a restart"
    )


@app.command()
def restart(context: typer.Context, resource: Database, timeout_s: Timeout = LIMIT_S) -> None:
    """Restart the servers one after the other, with one switchover.

    A lower max_connections, or a similar limit, needs the primary first. One standby tries the settings, and then all
    servers restart at once.
    """
    shell = shell_of(context)
    run_workflow.carry_out(Dialog(shell), Order(shell, resource, timeout_s).restart)
