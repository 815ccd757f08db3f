"""Implement `crm import`: convert the configuration of another cluster manager to Vigil's.

The command prints the result, and does not change the cluster.
"""

from pathlib import Path
from typing import Annotated

import typer

from crm import config as configuration
from crm.shell.commands.exporting import write as write_files
from crm.shell.session import ShellError
from crm.shell.shell import shell_of
from crm.workflows.migration.importing import detect, write
from crm.workflows.migration.importing.result import NotUnderstoodError
from crm.workflows.migration.importing.verified import verified
from crm.workflows.migration.keepalived.folder import CHANGE_OVER

app = typer.Typer(add_completion=False)


@app.command("import")
def import_files(
    context: typer.Context,
    files: Annotated[
        list[Path],
        typer.Argument(help="ha.cf, haresources, corosync.conf, cluster.conf, or the keepalived.conf of each node."),
    ],
    node: Annotated[
        list[str] | None, typer.Option("--node", help="NAME=ADDRESS[,ADDRESS], where no file says it.")
    ] = None,
    name: Annotated[str, typer.Option("--name", help="The cluster's name, where no file says it.")] = "",
    this: Annotated[str, typer.Option("--as", help="Which node vigil.toml is for; the first unless given.")] = "",
    to: Annotated[Path | None, typer.Option("--to", help="Write vigil.toml and site.crm into this folder.")] = None,
) -> None:
    """Convert a configuration of Heartbeat, corosync, CMAN and rgmanager, or keepalived to Vigil's. Applies nothing."""
    shell = shell_of(context)
    try:
        found = verified(write.with_addresses(write.joined(detect.read(files)), node or ()))
        config = write.vigil_toml(found, name, this)
    except NotUnderstoodError as error:
        first, *others = str(error).splitlines()
        raise ShellError(first, tuple(others)) from None
    if (unread := [str(note) for note in found.notes if note.unread]) and not shell.force:
        unread += [f"also: {note}" for note in found.notes if note.needed and note.place.line and not note.unread]
        raise ShellError(
            "a part of the input cannot be read; nothing was written (--force leaves it out)", tuple(unread)
        )
    texts = {"vigil.toml": configuration.render(config), "site.crm": write.site_crm(found)}
    if to is None:
        for title, text in texts.items():
            shell.say(f"# --- {title} ---\n{text}")
    else:
        more = {CHANGE_OVER: found.change_over.text()} if found.change_over else {}
        write_files(to, texts | more, force=shell.force)
        shell.say(f"wrote {' and '.join(str(to / title) for title in texts)}")
    if found.notes:
        shell.warn("To look at:")
        for note in found.notes:
            shell.warn(f"  {note}")
    if to is not None and found.change_over and not found.change_over.obstacles:
        shell.say(f"next, once:  crm cluster keygen --key-file {to}/keys")
        shell.say(f"then copy {to} to each node, and there, one after the other:  crm takeover keepalived {to}")
    elif to is not None:
        for obstacle in found.change_over.obstacles if found.change_over else ():
            shell.say(f"keepalived has to stop on all nodes first, because {obstacle}")
        shell.say(
            f"next, on each node:  crm cluster join --config {to}/vigil.toml --key KEYS --node NAME     (KEYS: "
            f"crm cluster keygen --key-file KEYS)"
        )
        if found.statements:
            shell.say(f"then, on one of them:  crm --preview configure load update {to}/site.crm")
