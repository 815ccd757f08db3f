"""Implement `crm assist`: create configurations that need several objects in one step."""

from typing import Annotated

import typer

from crm.admin.editing import assistance
from crm.shell import changes
from crm.shell.commandline.level import make_level
from crm.shell.shell import shell_of

app = make_level(
    "assist", "Make a template of primitives, or keep resources together without making them depend on each other."
)

Resources = Annotated[list[str], typer.Argument(metavar="RESOURCE...", help="Ids of primitives.")]


@app.command()
def template(context: typer.Context, resources: Resources) -> None:
    """Make a template for primitives with the same agent. Their common settings move into the template."""
    shell = shell_of(context)
    name = changes.change(shell, lambda configuration: assistance.template(configuration, resources))
    shell.say(f"{', '.join(resources)} now use the template {name}")


@app.command("weak-bond")
def weak_bond(context: typer.Context, resources: Resources) -> None:
    """Keep resources on the same node. Each can still be restarted without the others."""
    shell = shell_of(context)
    name = changes.change(shell, lambda configuration: assistance.weak_bond(configuration, resources))
    shell.say(f"{', '.join(resources)} stay together by {name}")
