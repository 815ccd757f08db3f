"""Implement `crm protect`."""

from __future__ import annotations

from functools import partial
from typing import Annotated

import typer

from crm.shell.session import ShellError
from crm.shell.shell import shell_of

app = typer.Typer(add_completion=False)


@app.command()
def protect(
    context: typer.Context,
    units: Annotated[list[str], typer.Argument(metavar="UNIT...", help="systemd units, in the order of their start.")],
    ip: Annotated[
        list[str] | None, typer.Option("--ip", metavar="ADDRESS", help="An unused address that moves with them.")
    ] = None,
    checks: Annotated[
        list[str] | None,
        typer.Option(
            "--check",
            metavar="CHECK",
            help="Finds a hang: http://localhost:8080/health, tcp://localhost:8080 or a command. Repeatable.",
        ),
    ] = None,
    no_check: Annotated[bool, typer.Option("--no-check", help="Remove the service's checks.")] = False,
    name: Annotated[
        str, typer.Option("--name", metavar="NAME", help="The service's name. Default: that of the first unit.")
    ] = "",
    nodes: Annotated[
        list[str] | None, typer.Option("--node", metavar="NODE", help="Use only this node. Repeatable. Default: all.")
    ] = None,
) -> None:
    """Keep systemd units running behind one address.

    Checks every node, takes running units over without a restart, and asks the address from another node. Repeat it to
    check or change the service. crm unprotect gives it back to systemd.

    Example: crm protect shop.service --ip 10.0.0.100 --check http://localhost:8080/health
    """
    from crm.protect import taking
    from crm.protect.wish import Wish
    from crm.shell.protecting import carry_out

    if checks and no_check:
        raise ShellError("--check and --no-check contradict each other")
    if ip and len(ip) > 1:
        raise ShellError(
            "--ip is given twice; expected one address. More can be added with:  crm script run virtual-ip"
        )
    wish = Wish.of(units, ip[0] if ip else "", () if no_check else checks or None, name, nodes or ())
    carry_out(shell_of(context), partial(taking.plan, wish=wish), "Still unprotected:")
