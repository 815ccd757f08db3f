"""Implement `crm console`: print a link that logs the user in to the web console."""

from pathlib import Path
from typing import Annotated, Final

import typer

from crm.admin.verbs.logins import login_links
from crm.admin.verbs.replicas import catching_up
from crm.shell.session import ShellError
from crm.shell.shell import shell_of

RUN_FOLDER: Final = Path("/run/vigil-console")
"""systemd has this folder while the unit runs. The console reports to the daemon a moment after its start."""
START_S: Final = 20
_START: Final = "start it here: systemctl enable --now vigil-console"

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
    links: list[str] = []

    def obstacle() -> str:
        links.extend(login_links(shell.live))
        return "" if links else "the web console has not started"

    is_starting = RUN_FOLDER.exists()
    if catching_up.wait(obstacle, START_S if is_starting else 0):
        remedy = "journalctl -u vigil-console says why" if is_starting else _START
        raise ShellError(f"no node runs the web console; {remedy}")
    if authority:
        found = shell.live.call("console.authority")
        shell.say(found["certificate"].rstrip())
        if missing := ", ".join(found["missing"]):
            shell.warn(f"the certificate does not cover {missing}; repeat this when the console runs there")
        return
    shell.say(links[0])
    for link in links[1:]:
        shell.say(f"or, on another node: {link}")
