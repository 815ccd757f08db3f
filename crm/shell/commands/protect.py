"""Implement `crm protect`."""

import os
from dataclasses import replace
from functools import partial
from typing import Annotated, Final

import typer

from crm.shell.for_programs import AsJson
from crm.shell.session import ShellError
from crm.shell.shell import shell_of
lazy from agents.services.guests.facts import CONTAINER, MACHINE
lazy from crm.shell.fencing_setup import text_of
lazy from crm.shell.run_workflow import Dialog, carry_out
lazy from crm.workflows.protect import proposal
lazy from crm.workflows.protect.access.request import AccessRequest
lazy from crm.workflows.protect.compose import adopt as compose
lazy from crm.workflows.protect.compose.request import UNKNOWN_UNIT, ComposeRequest
lazy from crm.workflows.protect.data import adopt
lazy from crm.workflows.protect.data.request import DataRequest
lazy from crm.workflows.protect.folders.request import FolderRequest
lazy from crm.workflows.protect.guests.request import GuestRequest
lazy from crm.workflows.protect.request import NeedsRequest, ProtectRequest

app = typer.Typer(add_completion=False)

_TWO_ADDRESSES: Final = "--ip is given twice; expected one address. More can be added with:  crm script run virtual-ip"
_ONE_KIND: Final = "expected either units, or --vm NAME, or --container NAME, or --compose FOLDER"
_OWN_FOLDERS: Final = "--compose finds its folders and their node itself; expected only --data FOLDER for further ones"

_Words = list[str] | None
_Units = Annotated[_Words, typer.Argument(metavar="[UNIT]...", help="systemd units, in the order of their start.")]
_Ip = Annotated[_Words, typer.Option("--ip", metavar="ADDRESS", help="An unused address that moves with them.")]
_Checks = Annotated[
    _Words,
    typer.Option(
        "--check",
        metavar="CHECK",
        help="Finds a hang: http://localhost:8080/health, tcp://localhost:8080 or a command. Repeatable.",
    ),
]
_NoCheck = Annotated[bool, typer.Option("--no-check", help="Remove the service's checks.")]
_Name = Annotated[
    str, typer.Option("--name", metavar="NAME", help="The service's name. Default: that of the first unit.")
]
_Nodes = Annotated[_Words, typer.Option("--node", metavar="NODE", help="Use only this node. Repeatable. Default: all.")]
_Folders = Annotated[
    _Words, typer.Option("--folder", metavar="PATH", help="Keep this folder or file equal on all nodes. Repeatable.")
]
_NoFolders = Annotated[_Words, typer.Option("--no-folder", metavar="PATH", help="No longer copy it. Repeatable.")]
_Exclude = Annotated[_Words, typer.Option("--exclude", metavar="PATTERN", help="Do not copy such files. Repeatable.")]
_Source = Annotated[str, typer.Option("--source", metavar="NODE", help="The node whose files count.")]
_Data = Annotated[
    _Words, typer.Option("--data", metavar="FOLDER", help="Move it onto DRBD: no flushed write is lost. Repeatable.")
]
_DataSize = Annotated[str, typer.Option("--data-size", metavar="SIZE", help="The size of that volume, such as 20G.")]
_DataDevice = Annotated[
    _Words, typer.Option("--data-device", metavar="[NODE=]DEVICE", help="An empty device for it. Repeatable.")
]
_ReloadOn = Annotated[
    _Words, typer.Option("--reload-on", metavar="PATH", help="Reload the service when this changes. Repeatable.")
]
_ReloadWith = Annotated[
    str | None, typer.Option("--reload-with", metavar="COMMAND", help="The command for that. Default: systemd's.")
]
_Vm = Annotated[str, typer.Option("--vm", metavar="NAME", help="A virtual machine of libvirt.")]
_Live = Annotated[bool | None, typer.Option("--live/--no-live", help="Whether the machine moves by live migration.")]
_Container = Annotated[str, typer.Option("--container", metavar="NAME", help="A container of podman.")]
_Compose = Annotated[
    str, typer.Option("--compose", metavar="FOLDER", help="A running project of Docker Compose, with data and images.")
]
_Image = Annotated[str, typer.Option("--image", metavar="IMAGE", help="The container's image.")]
_Publish = Annotated[
    _Words, typer.Option("--publish", metavar="PORT:INSIDE", help="A port of the container. Repeatable.")
]
_Volume = Annotated[_Words, typer.Option("--volume", metavar="FOLDER:INSIDE", help="A folder for it. Repeatable.")]
_Env = Annotated[_Words, typer.Option("--env", metavar="NAME=VALUE", help="A variable for it. Repeatable.")]
_Needs = Annotated[
    _Words, typer.Option("--needs", metavar="SERVICE", help="Start after this database or service. Repeatable.")
]
_RestartWith = Annotated[
    _Words, typer.Option("--restart-with", metavar="SERVICE", help="Need it, and restart when it does. Repeatable.")
]
_Beside = Annotated[
    _Words, typer.Option("--beside", metavar="SERVICE", help="Need it, and run on its primary's node. Repeatable.")
]
_AsProposed = Annotated[
    bool, typer.Option("--as-proposed", help="Also protect the folders and units that the command finds.")
]
_Test = Annotated[
    str | None, typer.Option("--test", metavar="COMMAND", help="Each node tests changed settings with it. '': none.")
]
_Cron = Annotated[
    _Words, typer.Option("--cron", metavar="FILE", help="Run its cron jobs only on the active node. Repeatable.")
]
_NoNeeds = Annotated[_Words, typer.Option("--no-needs", metavar="SERVICE", help="No longer need it. Repeatable.")]
_ProbePort = Annotated[
    str, typer.Option("--probe-port", metavar="PORT", help="Only the node that serves answers there. none: remove it.")
]
_DnsName = Annotated[
    str, typer.Option("--dns-name", metavar="NAME", help="A name that leads to the node that serves. none: remove it.")
]
_DnsAddresses = Annotated[
    _Words, typer.Option("--dns-address", metavar="NODE=ADDRESS", help="Where clients reach a node. Repeatable.")
]
_DnsKey = Annotated[str, typer.Option("--dns-key", metavar="FILE", help="The output of tsig-keygen or keymgr -t.")]
_DnsServers = Annotated[
    _Words,
    typer.Option("--dns-server", metavar="SERVER", help="It takes the updates. Default: that of the SOA record."),
]
_DnsTtl = Annotated[str, typer.Option("--dns-ttl", metavar="SECONDS", help="The record's TTL. Default: 30.")]
_DnsCommand = Annotated[
    str, typer.Option("--dns-command", metavar="COMMAND", help="It writes the record instead, and runs as root.")
]


@app.command()
def protect(
    context: typer.Context,
    units: _Units = None,
    ip: _Ip = None,
    checks: _Checks = None,
    no_check: _NoCheck = False,
    name: _Name = "",
    nodes: _Nodes = None,
    folders: _Folders = None,
    no_folders: _NoFolders = None,
    exclude: _Exclude = None,
    source: _Source = "",
    reload_on: _ReloadOn = None,
    reload_with: _ReloadWith = None,
    vm: _Vm = "",
    live: _Live = None,
    container: _Container = "",
    image: _Image = "",
    publish: _Publish = None,
    volume: _Volume = None,
    env: _Env = None,
    as_json: AsJson = False,
    needs: _Needs = None,
    restart_with: _RestartWith = None,
    beside: _Beside = None,
    no_needs: _NoNeeds = None,
    as_proposed: _AsProposed = False,
    test: _Test = None,
    data: _Data = None,
    data_size: _DataSize = "",
    data_device: _DataDevice = None,
    probe_port: _ProbePort = "",
    dns_name: _DnsName = "",
    dns_addresses: _DnsAddresses = None,
    dns_key: _DnsKey = "",
    dns_servers: _DnsServers = None,
    dns_ttl: _DnsTtl = "",
    dns_command: _DnsCommand = "",
    compose: _Compose = "",
    cron: _Cron = None,
) -> None:
    """Keep systemd units, a virtual machine, a container or a Compose project running.

    Checks every node, proposes the folders and units that belong to it, takes running units over without a restart, and
    asks the address from another node. Repeat it to check or change the service. crm unprotect gives it back. With only
    options for folders, needs, the probe port, DNS and --test, UNIT can be any resource.

    Example: crm protect shop.service --ip 10.0.0.100 --check http://localhost:8080/health
    """
    _refuse(
        (checks and no_check, "--check and --no-check contradict each other"),
        (ip and len(ip) > 1, _TWO_ADDRESSES),
        (sum(map(bool, (units, vm, container, compose))) != 1, _ONE_KIND),
        (compose and any((folders, no_folders, exclude, source, reload_on, reload_with, as_proposed)), _OWN_FOLDERS),
    )
    units, data = _with_project(compose, units, data)
    stored = DataRequest.of(data or (), data_size, data_device or (), source)
    source = "" if data and not folders else source
    files = FolderRequest.of(folders or (), no_folders or (), exclude or (), reload_on or (), reload_with, source)
    records, servers = _all(dns_addresses), _all(dns_servers)
    access = AccessRequest(probe_port, dns_name, records, servers, dns_ttl, dns_command, text_of(dns_key), dns_key)
    options = _pairs(publish=publish, volume=volume, env=env)
    _refuse(
        (files.words and not units, "folders come in a second step:  crm protect RESOURCE --folder PATH"),
        (access.words and not units, "a probe port and a name come in a second step:  crm protect RESOURCE OPTIONS"),
        (data and vm, "--data is only for units and containers"),
        (cron and not units, "--cron is only for units"),
        (name and not units, "--name is only for units"),
        ((checks or no_check) and vm, "--check and --no-check are only for units and containers"),
        ((as_proposed or test is not None) and not units, "--as-proposed and --test are only for units"),
        ((image or options) and not container, "--image, --publish, --volume and --env need --container"),
        (live is not None and not vm, "--live and --no-live need --vm"),
        (ip and vm, "a virtual machine sets its own address; expected no --ip"),
    )
    needed = NeedsRequest(*(map(_all, (needs, restart_with, beside, no_needs))))
    address, places, agent = ip[0] if ip else "", _all(nodes), MACHINE if vm else CONTAINER
    wanted = () if no_check else tuple(checks) if checks else None
    wish = (
        replace(ProtectRequest.of(units, address, wanted, name, places, files, needed, test), access=access.checked())
        if units
        else GuestRequest(agent, vm or container, places, live, address, image, options, needed, wanted)
    )
    wish = wish.with_cron(cron or ()) if isinstance(wish, ProtectRequest) else wish
    _fulfil(context, wish, stored, as_json=as_json, accepted=as_proposed, is_project=bool(compose))


def _with_project(folder: str, units: _Words, data: _Words) -> tuple[_Words, _Words]:
    """Return the units and the folders of a wish. A project stands for a unit, and its folder is the first one."""
    return ([UNKNOWN_UNIT], [os.path.abspath(folder), *(data or ())]) if folder else (units, data)  # noqa: PTH100


def _refuse(*mistakes: tuple[object, str]) -> None:
    """Raise ShellError with the text of the first mistake that is made."""
    for is_made, text in mistakes:
        if is_made:
            raise ShellError(text)


def _all(words: _Words) -> tuple[str, ...]:
    return tuple(words or ())


def _pairs(**options: _Words) -> tuple[tuple[str, str], ...]:
    return tuple((option, value) for option, values in options.items() for value in values or ())


def _fulfil(
    context: typer.Context,
    wish: ProtectRequest | GuestRequest,
    data: DataRequest,
    *,
    as_json: bool,
    accepted: bool,
    is_project: bool,
) -> None:
    plan = (
        partial(proposal.plan, wish=wish, data=data, accepted=accepted)
        if isinstance(wish, ProtectRequest)
        else partial(adopt.plan, wish=wish, data=data)
    )
    if is_project and isinstance(wish, ProtectRequest):
        plan = partial(compose.plan, wish=ComposeRequest(wish, data))
    work = carry_out(Dialog(shell := shell_of(context), "Still unprotected:"), plan, as_json=as_json)
    (shell.warn if as_json else shell.say)(f"To prove the failover by doing it:  crm drill {work.name}")
