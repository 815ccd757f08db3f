"""Implement `crm maintenance`: let the cluster leave everything, one resource or one node alone, and preview what
happens when that ends."""

import json
from dataclasses import asdict
from typing import Annotated

import typer

from agents.common.ipc.errors import ApiError
from crm.admin.commands.cluster import BeginMaintenance, EndMaintenance
from crm.admin.verbs import lifecycle, maintenance_check, values
from crm.forecast.review import preview
from crm.forecast.review.command import review
from crm.shell import run_by_hand
from crm.shell.changes import carry_out
from crm.shell.commandline.level import make_level
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of

app = make_level("maintenance", "Stop managing the cluster, a resource or a node for a time.")

What = Annotated[
    str | None, typer.Argument(metavar="[RESOURCE|NODE]", help="The resource or node. Default: the whole cluster.")
]
Preview = Annotated[bool, typer.Option("--preview", help="Change nothing, but show what the cluster would do.")]


@app.command()
def on(
    context: typer.Context,
    what: What = None,
    lasting: Annotated[
        str,
        typer.Option("--for", metavar="TIME", help="End it after this time (30min, 2h), and mute alerts until then."),
    ] = "",
) -> None:
    """Stop managing the cluster, a resource or a node: no start, stop or monitor. Running services continue."""
    shell = shell_of(context)
    until = carry_out(shell, BeginMaintenance(what, lasting))
    shell.say(f"{what or 'the cluster'} is in maintenance{f' until {until}' if until else ''}")


@app.command()
def check(
    context: typer.Context, as_json: Annotated[bool, typer.Option("--json", help="For programs.")] = False
) -> None:
    """Check what is in maintenance on this node; exit code 1 when something is not as the cluster left it."""
    shell = shell_of(context)
    shell.need_node("maintenance check")
    checked = maintenance_check.check(shell.live)
    changed = [each for each in checked if each.changed]
    if as_json:
        print(json.dumps({"checked": len(checked), "changes": [asdict(each) for each in changed]}))
    else:
        for each in changed:
            shell.say(each.text)
        shell.say(f"{len(checked)} checked, {len(changed)} changed")
    if changed:
        raise typer.Exit(1)


@app.command()
def off(context: typer.Context, what: What = None, show_only: Preview = False) -> None:
    """Manage the cluster, resource or node again. Prints what the cluster is going to do."""
    shell = shell_of(context)
    tell_changes(shell, what)
    command = EndMaintenance(what)
    with shell.previewing(show_only):
        # All that has piled up happens now, so this command prints the full preview in any case.
        for line in () if shell.preview else preview.report(review(command, shell.session.target).after):
            shell.say(line)
        carry_out(shell, command)
    shell.say(f"{what or 'the cluster'} is not in maintenance any more")


def tell_changes(shell: Shell, what: str | None) -> None:
    """Print which resources have changed on any node during maintenance.

    The cluster itself only notices these changes at the end of maintenance.
    """
    if not shell.session.live:
        return
    try:
        found = shell.live.call("maintenance.check")
    except ApiError as error:
        shell.warn(f"warning: the resources were not checked: {error.message}")
        return
    for each in found["changes"]:
        if what is None or what in (each["node"], *_within(shell, each["resource"])):
            shell.warn(f"{each['text']}. The cluster will repair that.")
    if found["missing"]:
        shell.warn(f"warning: not checked on {', '.join(found['missing'])}")
    if absent := maintenance_check.absent(shell.live):
        shell.warn(
            f"warning: not in the cluster, so not checked: {', '.join(absent)}. "
            f"A service that was started there by hand in the meantime would run twice."
        )


def _within(shell: Shell, resource: str) -> list[str]:
    """Return the ids of a resource and of the groups and clones that it belongs to."""
    element = lifecycle.resource_in(shell.session.query_cib(), resource)
    return [each.get("id", "") for each in (element, *element.iterancestors(*values.TAGS))]


@app.command()
def action(
    context: typer.Context,
    resource: Annotated[str, typer.Argument(help="The id of a resource that is in maintenance.")],
    name: Annotated[str, typer.Argument(metavar="ACTION", help="start, stop, monitor, promote, demote, validate-all.")],
) -> None:
    """Run an action of a resource's agent on this node by hand. The resource must be in maintenance."""
    shell = shell_of(context)
    shell.need_node("maintenance action")
    done, text = run_by_hand.run(shell.live, resource, name, unmanaged=True)
    shell.say(text)
    if not done:
        raise ShellError(f"{name} of {resource} failed")
