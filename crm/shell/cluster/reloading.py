"""Implement `crm cluster reload`: bring changed timers and links into force on all nodes while the services run."""

import sys
from typing import Annotated, Any

import typer

from crm.shell.cluster.level import app
from crm.shell.shell import shell_of


@app.command()
def reload(
    context: typer.Context,
    force: Annotated[
        bool, typer.Option("--force", "-F", help="Change the settings even if some nodes are absent.")
    ] = False,
) -> None:
    """Use the timers, links and addresses that you have changed in this node's vigil.toml, on all nodes.

    The services run on. If the nodes do not hear each other over the new links, nothing is changed.
    """
    shell = shell_of(context)
    answer: dict[str, Any] = shell.live.call_patiently("settings.reload", force=force or shell.force)
    timers, links = answer["timers"], answer["links"]
    shell.say(
        f"all nodes use them: a heartbeat every {timers['keepalive_ms']} ms, dead after {timers['deadtime_ms']} ms, "
        f"{len(links)} link{'' if len(links) == 1 else 's'}"
    )
    if not answer["changed"]:
        print("warning: this node's vigil.toml had no new timers, links or addresses", file=sys.stderr)
