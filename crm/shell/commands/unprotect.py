"""Implement `crm unprotect`."""

from __future__ import annotations

from functools import partial
from typing import Annotated

import typer

from crm.shell.shell import shell_of

app = typer.Typer(add_completion=False)


@app.command()
def unprotect(
    context: typer.Context,
    name: Annotated[
        str, typer.Argument(metavar="NAME", help="A service, or one of its units, such as haproxy.service.")
    ],
) -> None:
    """Give a service back to systemd, libvirt or podman, still running.

    Its units are enabled on the node where they run. That node keeps the address until its next boot.
    """
    from crm.protect.guests import giving
    from crm.shell.protecting import carry_out

    carry_out(shell_of(context), partial(giving.plan, name=name), "Left to you:")
