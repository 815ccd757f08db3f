"""Implement `crm alert`: send messages about the health to a chat, a phone or a mailbox."""

from typing import Annotated

import typer

from crm.admin.verbs import alerts
from crm.shell.changes import change
from crm.shell.commandline.level import make_level
from crm.shell.shell import shell_of

app = make_level("alert", "Get a message when a service is down, and when it runs again.")


@app.command()
def add(
    context: typer.Context,
    recipient: Annotated[str, typer.Argument(metavar="URL|ADDRESS", help="The URL of a webhook, or a mail address.")],
    settings: Annotated[
        list[str] | None, typer.Argument(metavar="[NAME=VALUE]...", help="Such as smtp=HOST or token_file=FILE.")
    ] = None,
    form: Annotated[
        str, typer.Option("--format", help=f"One of {', '.join(alerts.FORMATS)}. Default: what the URL shows.")
    ] = "",
    name: Annotated[str, typer.Option("--name", help="The id of the alert. One with this id is replaced.")] = "",
) -> None:
    """Send outages and other problems to a chat, to ntfy, or by mail. To end that: crm configure delete NAME."""
    shell = shell_of(context)
    name, changed = change(
        shell, lambda edit: (alerts.add(edit.root, recipient, form, name, settings or ()), edit.changed)
    )
    shell.say(f"alert {name} is {'configured' if changed else 'unchanged'}. To try it:  crm alert test {name}")


@app.command()
def test(
    context: typer.Context, name: Annotated[str, typer.Argument(help="The id of an alert. Default: all.")] = ""
) -> None:
    """Send a test message from each node. The exit code is 1 if one was not delivered."""
    shell = shell_of(context)
    answer = shell.session.call("alerts.test", alert=name)
    results = answer["results"]
    for each in results:
        several = any(other["alert"] == each["alert"] and other["recipient"] != each["recipient"] for other in results)
        outcome = f"FAILED: {each['error']}" if each["error"] else "delivered"
        shell.say(f"{each['recipient' if several else 'alert']} from {each['node']}: {outcome}")
    for note in sorted({each["note"] for each in results if "note" in each}):
        shell.warn(f"warning: {note}")
    for node, reason in answer["missing"].items():
        shell.warn(f"warning: not tested from {node}: {reason}")
    if not results or any(each["error"] for each in results):
        raise typer.Exit(1)
