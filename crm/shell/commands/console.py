"""Implement `crm console`: print a link that logs the user in to the web console."""

from __future__ import annotations

from typing import Annotated

import typer

from crm.admin.verbs.logins import login_links
from crm.shell.session import ShellError
from crm.shell.shell import shell_of

app = typer.Typer(add_completion=False)


@app.command()
def console(
    context: typer.Context,
    authority: Annotated[
        bool, typer.Option("--authority", help="Print the certificate with which a browser trusts all consoles.")
    ] = False,
) -> None:
    """Print a link that logs you in to the web console. The link works once, within five minutes."""
    shell = shell_of(context)
    links = login_links(shell.live)
    if not links:
        raise ShellError("no node runs the web console; start it here: systemctl enable --now vigil-console")
    if authority:
        found = shell.live.call("console.authority")
        shell.say(found["certificate"].rstrip())
        if missing := ", ".join(found["missing"]):
            shell.warn(f"the certificate does not cover {missing}; repeat this when the console runs there")
        return
    shell.say(links[0])
    for link in links[1:]:
        shell.say(f"or, on another node: {link}")
