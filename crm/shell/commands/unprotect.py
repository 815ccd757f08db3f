"""Implement `crm unprotect`."""

from functools import partial
from typing import Annotated

import typer

from crm.shell.for_programs import AsJson
from crm.shell.shell import shell_of
lazy from crm.shell.run_workflow import Dialog, carry_out
lazy from crm.workflows.protect.compose import release

app = typer.Typer(add_completion=False)


@app.command()
def unprotect(
    context: typer.Context,
    name: Annotated[
        str, typer.Argument(metavar="NAME", help="A service, or one of its units, such as haproxy.service.")
    ],
    as_json: AsJson = False,
) -> None:
    """Give a service back to systemd, libvirt or podman, still running.

    Its units are enabled on the node where they run. That node keeps the address until its next boot.
    """
    carry_out(Dialog(shell_of(context)), partial(release.plan, name=name), as_json=as_json)
