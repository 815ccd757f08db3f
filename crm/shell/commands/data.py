"""Implement `crm data`: look after the volumes of `crm protect --data`."""

from collections.abc import Iterator
from functools import partial
from typing import Annotated, Any

import typer

from crm.admin.verbs.replicas.replication import size_text
from crm.shell import for_programs
from crm.shell.cluster.links import table
from crm.shell.commandline.level import make_level
from crm.shell.for_programs import AsJson
from crm.shell.run_workflow import Dialog, carry_out
from crm.shell.shell import shell_of
from crm.workflows.protect.data import maintenance, replacing, resources
from crm.workflows.protect.data.pair import Pair
from crm.workflows.protect.service import Phase

app = make_level("data", "Grow, compare and repair the volumes of crm protect --data.")

Service = Annotated[str, typer.Argument(metavar="SERVICE", help="The service with the volume.")]
_UNFINISHED = {
    Phase.FILLING: "Its set-up is not finished. Repeat that command, or:  crm unprotect {}",
    Phase.ADDING: "A folder is being added. Repeat that command, or give it up:  crm protect {}",
    Phase.RETURNED: "It is half way back to plain folders:  crm unprotect {}",
    Phase.GIVEN_UP: "It is half way back to plain folders:  crm unprotect {}",
}


@app.command()
def status(
    context: typer.Context,
    service: Annotated[str, typer.Argument(metavar="[SERVICE]", help="Default: each that has a volume.")] = "",
    as_json: AsJson = False,
) -> None:
    """Show the folders, the room and both copies of each volume."""
    shell = shell_of(context)
    cib = shell.live.query_cib()
    wanted = [resources.named(cib, service)] if service else resources.every(cib)
    found = [_facts(Pair.of(shell.live, cib, each)) for each in wanted]
    if as_json:
        for_programs.answer(volumes=found)
    else:
        none = "No service has a volume. See:  crm help guide/data"
        shell.say("\n".join(line for each in found for line in _lines(each)) or none)


@app.command()
def grow(
    context: typer.Context,
    service: Service,
    size: Annotated[str, typer.Argument(metavar="[SIZE]", help="Such as 20G. Default: that of its disks.")] = "",
    as_json: AsJson = False,
) -> None:
    """Enlarge a volume while it serves.

    Example: crm data grow gitea 20G
    """
    carry_out(Dialog(shell_of(context)), partial(maintenance.grow, name=service, size=size), as_json=as_json)


@app.command()
def compare(context: typer.Context, service: Service, as_json: AsJson = False) -> None:
    """Compare each block of both copies. The exit code is 0 only if they are equal."""
    carry_out(Dialog(shell_of(context)), partial(maintenance.compare, name=service), as_json=as_json)


@app.command()
def repair(context: typer.Context, service: Service, as_json: AsJson = False) -> None:
    """Connect both copies again and make them equal, or repair a damaged file system."""
    carry_out(Dialog(shell_of(context)), partial(maintenance.repair, name=service), as_json=as_json)


@app.command()
def keep(
    context: typer.Context,
    service: Service,
    node: Annotated[str, typer.Argument(metavar="NODE", help="The node whose data count.")],
    as_json: AsJson = False,
) -> None:
    """Choose the copy that counts, after a split brain or the loss of a node. The other one loses its changes."""
    carry_out(Dialog(shell_of(context)), partial(maintenance.keep, name=service, node=node), as_json=as_json)


@app.command()
def replace(
    context: typer.Context,
    service: Service,
    node: Annotated[str, typer.Argument(metavar="NODE", help="The node whose copy is lost or given up.")],
    successor: Annotated[str, typer.Option("--with", metavar="NODE", help="Another member that takes its place.")] = "",
    device: Annotated[str, typer.Option("--device", metavar="DEVICE", help="An empty device for the new copy.")] = "",
    as_json: AsJson = False,
) -> None:
    """Give the spare a new disk, or let another node be the spare.

    Example: crm data replace gitea beta --device /dev/sdc
    """
    plan = partial(replacing.plan, name=service, node=node, successor=successor, device=device)
    carry_out(Dialog(shell_of(context)), plan, as_json=as_json)


def _facts(pair: Pair) -> dict[str, Any]:
    parts, home = pair.parts, pair.gauges.get(pair.primary)
    copies = []
    for node in parts.nodes:
        copy, volume = pair.copy(node), pair.gauges[node].volume if node in pair.gauges else None
        copies.append(
            {
                "node": node,
                "serves": node == pair.primary,
                "state": "split-brain" if copy and pair.is_split else copy and copy.state,
                "text": pair.text(node),
                "lag_bytes": copy and copy.lag_bytes,
                "disk": volume and volume.store,
                "address": volume and volume.addresses.get(node),
                "way": volume and (volume.way or "clear-text"),
            }
        )
    return {
        "service": parts.service,
        "folders": parts.folders,
        "size_bytes": max((each.device_bytes for each in pair.gauges.values()), default=0) or None,
        "free_bytes": home.free_bytes if home and home.used_bytes else None,
        "unfinished": _UNFINISHED.get(parts.phase, "").format(parts.service) or None,
        "copies": copies,
    }


def _lines(facts: dict[str, Any]) -> Iterator[str]:
    sizes = ((facts["size_bytes"], "{}"), (facts["free_bytes"], "{} free"))
    room = ", ".join(form.format(size_text(count)) for count, form in sizes if count is not None)
    yield f"{facts['service']}: {', '.join(facts['folders']) or 'no folders'}{room and f' ({room})'}"
    rows = [
        (each["node"], "active" if each["serves"] else "spare", each["text"], each["disk"] or "")
        for each in facts["copies"]
    ]
    yield from table(rows) if rows else ()
    yield from [f"  {facts['unfinished']}"] if facts["unfinished"] else ()
