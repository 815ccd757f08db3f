"""Implement `crm lab`: clusters on this machine, to learn, to rehearse, and to test failures."""

import os
import pwd
import sys
from collections.abc import Callable
from contextlib import suppress
from enum import StrEnum
from functools import wraps
from pathlib import Path
from typing import Annotated, Any

import typer

from agents.common.foreign_text import command_line
from agents.common.ipc.errors import ApiError
from agents.common.process import programs
from crm.admin.verbs.logins import login_links
from crm.shell.commandline.help_page import GroupedHelp
from crm.shell.lab import cluster, layout
from crm.shell.lab.client import ask
from crm.shell.lab.configuration import timers_for
from crm.shell.lab.disk_images import ImageChange
from crm.shell.lab.layout import Lab, LabError, ProviderName, TieBreaker, Timers
from crm.shell.lab.provider.faults import LASTING, Fault
from crm.shell.lab.provider.server import DIALECTS
from crm.shell.lab.quorum_disk import QuorumDiskFault
from crm.shell.lab.volatile_disk import DiskFault
lazy from crm.shell.lab.demo import tour

app = typer.Typer(cls=GroupedHelp, help="Clusters on this machine: real nodes, faults on demand.", no_args_is_help=True)
FORM_LIMIT_S = 60.0
MAX_PROVIDER_S = 3600
_DISK_WORDS: dict[StrEnum, str] = {
    DiskFault.FAIL: "fails",
    DiskFault.HANG: "hangs",
    DiskFault.READ_ONLY: "is read-only",
    DiskFault.RESUME: "does not hang",
    ImageChange.SNAPSHOT: "has a new snapshot",
    ImageChange.ROLL_BACK: "is as it was at its snapshot",
    ImageChange.EMPTY: "is as it was before the first boot",
}
DiskChoice = StrEnum("DiskChoice", {each.name: each.value for each in _DISK_WORDS})  # type: ignore[misc]
_QUORUM_DISK_WORDS = {QuorumDiskFault.FAIL: "fails", QuorumDiskFault.HANG: "hangs", QuorumDiskFault.RESUME: "works"}


class IsolationChoice(StrEnum):
    AUTO = "auto"
    MACHINE = "machine"
    PROCESS = "process"


Name = Annotated[str, typer.Option("--name", "-n", help="Which lab.")]
NodeArgument = Annotated[str, typer.Argument(help="Which node, such as n1.")]
IsolationOption = Annotated[
    IsolationChoice, typer.Option(help="How nodes are isolated: as machines of namespaces, or as trees of processes.")
]


def _refusals[**P](command: Callable[P, None]) -> Callable[P, None]:
    """Wrap a command so that a LabError is printed as one line on stderr, with exit code 1."""

    @wraps(command)
    def guarded(*args: P.args, **kwargs: P.kwargs) -> None:
        try:
            command(*args, **kwargs)
        except LabError as error:
            typer.echo(f"crm lab: {error}", err=True)
            raise typer.Exit(1) from None

    return guarded


def _power(lab: Lab) -> dict[str, dict[str, Any]]:
    nodes: dict[str, dict[str, Any]] = ask(lab, "status")["nodes"]
    return nodes


@app.command()
@_refusals
def up(
    nodes: Annotated[int, typer.Option(help=f"How many nodes, 1 to {layout.MAX_NODES}.")] = 2,
    name: Name = "lab",
    tie_breaker: Annotated[
        TieBreaker | None, typer.Option(help="What decides an even split. Default: ping; with a provider, none.")
    ] = None,
    isolation: IsolationOption = IsolationChoice.AUTO,
    remotes: Annotated[int, typer.Option(help="Number of additional machines for remote nodes.")] = 0,
    deadtime_ms: Annotated[
        int, typer.Option(help="Milliseconds of silence after which a node counts as dead.")
    ] = Timers().deadtime_ms,
    watchdog_ms: Annotated[
        int, typer.Option(help="Give the nodes watchdogs with this timeout in milliseconds; 0: none.")
    ] = 0,
    systemd: Annotated[bool, typer.Option("--systemd", help="Run systemd on the nodes.")] = False,
    docker: Annotated[bool, typer.Option("--docker", help="Give each node systemd and its own Docker.")] = False,
    gateways: Annotated[
        bool, typer.Option("--gateways", help="Start vigil-gateway on every node, for crm --host.")
    ] = False,
    console: Annotated[bool, typer.Option(help="Start the web console on every node.")] = True,
    agents: Annotated[
        list[Path] | None,
        typer.Option(help="A folder of your own agents, PROVIDER/TYPE; the nodes see it as it is. Again for more."),
    ] = None,
    forgetting_disks: Annotated[
        bool, typer.Option("--forgetting-disks", help="A power cut loses what a node has not synced. Needs root.")
    ] = False,
    second_link: Annotated[
        bool, typer.Option("--second-link", help="Heartbeats also use the network of the power switch.")
    ] = False,
    provider: Annotated[
        ProviderName | None, typer.Option(help="Rented servers: a mock of this provider has the network and the power.")
    ] = None,
) -> None:
    """Create a lab and power its nodes on."""
    folders = [_agents_folder(folder) for folder in agents or ()]
    timers = timers_for(deadtime_ms)
    lab, reason = cluster.plan(
        name,
        nodes=nodes,
        tie_breaker=tie_breaker or (TieBreaker.NONE if provider else TieBreaker.PING),
        isolation_wanted=isolation,
        timers=timers,
        watchdog_ms=watchdog_ms,
        systemd=systemd,
        docker=docker,
        agents=folders,
        gateways=gateways,
        consoles=console,
        remotes=remotes,
        forgetting_disks=forgetting_disks,
        second_link=second_link,
        provider=provider,
    )
    typer.echo(f"{lab.isolation}: {reason}; powering {', '.join(lab.machines)} on ...", err=True)
    cluster.up(lab)
    took = cluster.wait_for(lambda: cluster.online(lab) == set(lab.nodes), FORM_LIMIT_S, "the cluster has not formed")
    typer.echo(f"lab {name!r} is up: {', '.join(lab.nodes)} have found each other after {took:.1f} s")
    typer.echo(f"  crm lab run {_option(name)}{lab.nodes[0]} -- crm status")
    if provider:
        _show_provider(lab, provider)
    if lab.console_base_port:
        _show_console(lab)


def _show_provider(lab: Lab, provider: ProviderName) -> None:
    """Print the commands that set fencing up and protect a service, with the mock in place of the provider."""
    dialect, run = DIALECTS[provider], f"  crm lab run {_option(lab.name)}"
    options = f" --option region={dialect.region}" if dialect.region else ""
    credential = command_line([lab.provider_credential])
    typer.echo(f"the provider is a mock. Its movable addresses: {', '.join(layout.FLOATING_IPS)} (public), ", nl=False)
    typer.echo(f"and the free ones of {layout.SUBNET}.0/{layout.PREFIX}")
    typer.echo(f"{run}{lab.nodes[0]} -- crm fencing setup {provider} --password-file {credential}{options}")
    if lab.systemd:
        protect = "crm protect --compose /srv" if lab.docker else "crm protect nginx"
        typer.echo(f"{run}{lab.nodes[0]} -- {protect} --ip {lab.service_address}")
        typer.echo(f"{run}{layout.CLIENT} -- curl http://{lab.service_address}/")
    else:
        typer.echo("  (crm protect needs a lab with --systemd)")
    typer.echo(f"  crm lab provider status {_option(lab.name)}".rstrip())


def _show_console(lab: Lab) -> None:
    """Print a login link for the web console when the console is ready. The lab works without it, too."""
    found: list[str] = []

    def made() -> bool:
        with suppress(ApiError), cluster.api(lab, lab.nodes[0]) as client:
            found[:] = login_links(client)
        return bool(found)

    try:
        cluster.wait_for(made, FORM_LIMIT_S, "the web console has not come up")
    except LabError as problem:
        typer.echo(f"{problem}; crm lab logs {_option(lab.name)}{lab.nodes[0]} may say why", err=True)
        return
    typer.echo(f"see it in your browser (this link works once; crm console on a node makes another):\n  {found[0]}")


def _agents_folder(folder: Path) -> Path:
    """Check a folder of agents and return it. Raise LabError if it has no executable files PROVIDER/TYPE."""
    if any(path.is_file() and os.access(path, os.X_OK) for path in folder.glob("*/*")):
        return folder
    if any(path.is_file() and os.access(path, os.X_OK) for path in folder.glob("*")):
        raise LabError(
            f"{folder} has agents, but no folder for their provider: name the folder above it, "
            f"{folder.resolve().parent}"
        )
    raise LabError(f"{folder} has no agents: expected executable files {folder}/PROVIDER/TYPE")


def _option(name: str) -> str:
    return "" if name == "lab" else f"--name {name} "


@app.command("list")
@_refusals
def list_labs() -> None:
    """List the labs and their nodes."""
    names = layout.names()
    if not names:
        typer.echo("no labs (crm lab up makes one)")
    for name in names:
        try:
            lab = layout.load(name)
            nodes = ", ".join(f"{node} {state['power']}" for node, state in _power(lab).items())
            typer.echo(f"{name}: {nodes} ({lab.isolation}, tie-breaker {lab.tie_breaker}, {lab.folder})")
        except LabError as error:
            typer.echo(f"{name}: {error}")


@app.command(context_settings={"ignore_unknown_options": True, "allow_interspersed_args": False})
@_refusals
def run(
    node: NodeArgument,
    command: Annotated[list[str], typer.Argument(help="The command and its arguments, after --.")],
    name: Name = "lab",
) -> None:
    """Run a command on a node. There, crm and the other tools talk to that node's daemon.

    With "client" in place of a node, the command runs outside, where the clients are.
    """
    words = command[1:] if command[0] == "--" else command
    if not words:
        raise LabError("which command? crm lab run NODE -- COMMAND ...")
    prefix, environment = cluster.enter(layout.load(name), node)
    try:
        code = programs.run_attended([*prefix, *words], env=environment)
    except FileNotFoundError as error:
        raise LabError(f"{error.filename}: no such command") from None
    raise typer.Exit(code if code >= 0 else 128 - code)


def prompt_environment(shell: str, node: str) -> dict[str, str]:
    """Return the environment variables that put the node's name into the prompt. bash replaces PS1 at its start, so it
    needs another one."""
    if Path(shell).name == "bash":
        return {"PROMPT_COMMAND": f'PS1="[{node}] $PS1"; unset PROMPT_COMMAND'}
    return {"PS1": f"[{node}] %~# " if Path(shell).name == "zsh" else f"[{node}] $PWD# "}


@app.command()
@_refusals
def shell(node: NodeArgument, name: Name = "lab") -> None:
    """Open your own shell on a node."""
    prefix, environment = cluster.enter(layout.load(name), node)
    own = os.environ.get("SHELL") or pwd.getpwuid(os.getuid()).pw_shell
    words = [*prefix, own if os.access(own, os.X_OK) else "/bin/sh"]
    environment |= prompt_environment(words[-1], node)
    sys.stdout.flush()
    os.execvpe(words[0], words, environment)


@app.command()
@_refusals
def crash(
    node: NodeArgument = "",
    name: Name = "lab",
    everything: Annotated[bool, typer.Option("--all", help="All nodes at the same moment.")] = False,
) -> None:
    """Cut a node's power. All its processes end at once."""
    if bool(node) == everything:
        raise typer.BadParameter("expected either a node or --all")
    lab = layout.load(name)
    if everything:
        ask(lab, "crash-all")
    else:
        cluster.check_node(lab, node)
        ask(lab, "crash", node=node)
    typer.echo(f"{node or ', '.join(lab.machines)}: power cut")


@app.command("power-on")
@_refusals
def power_on(node: NodeArgument, name: Name = "lab") -> None:
    """Power a node on. Its daemons start as at boot."""
    lab = layout.load(name)
    cluster.check_node(lab, node)
    ask(lab, "power-on", node=node)
    typer.echo(f"{node}: on")


@app.command("power-off")
@_refusals
def power_off(node: NodeArgument, name: Name = "lab") -> None:
    """Press a node's power button. The node leaves the cluster cleanly, then it is off."""
    lab = layout.load(name)
    cluster.check_node(lab, node)
    ask(lab, "power-off", node=node)
    typer.echo(f"{node}: off")


@app.command()
@_refusals
def partition(nodes: Annotated[list[str], typer.Argument(help="The nodes to cut off.")], name: Name = "lab") -> None:
    """Cut nodes off from the rest of the network. They still reach each other. A ping node stays with the rest."""
    lab = layout.load(name)
    ask(lab, "partition", nodes=nodes)
    rest = [node for node, state in _power(lab).items() if state["part"] == 0]
    typer.echo(f"{', '.join(nodes)} cut off from {', '.join(rest) or 'the ping node'}")


@app.command()
@_refusals
def heal(name: Name = "lab") -> None:
    """Reconnect all parts of the network, and end packet loss."""
    ask(layout.load(name), "heal")
    typer.echo("the network is whole")


@app.command()
@_refusals
def loss(
    percent: Annotated[int, typer.Argument(help="Percentage of lost packets; 0 ends the loss.")], name: Name = "lab"
) -> None:
    """Lose this percentage of the packets between the nodes, at random."""
    ask(layout.load(name), "loss", percent=percent)
    typer.echo(f"{percent}% of the packets are lost")


@app.command()
@_refusals
def pause(node: NodeArgument, name: Name = "lab") -> None:
    """Freeze all processes of a node. The others believe that it is dead."""
    lab = layout.load(name)
    cluster.check_node(lab, node)
    typer.echo(f"{node}: {ask(lab, 'pause', node=node)['stopped']} processes stopped")


@app.command()
@_refusals
def hang(
    node: NodeArgument,
    process: Annotated[str, typer.Argument(help="Its name, such as vigil-crm, its id, or a part of its command.")],
    name: Name = "lab",
) -> None:
    """Freeze one process of a node."""
    lab = layout.load(name)
    cluster.check_node(lab, node)
    found = ask(lab, "hang", node=node, process=process)
    typer.echo(f"{node}: process {found['pid']} ({found['name']}) hangs")


@app.command()
@_refusals
def resume(node: NodeArgument, name: Name = "lab") -> None:
    """Let a paused node or a hung process continue."""
    lab = layout.load(name)
    cluster.check_node(lab, node)
    typer.echo(f"{node}: {ask(lab, 'resume', node=node)['resumed']} processes go on")


class CableState(StrEnum):
    PULL = "pull"
    PLUG = "plug"


@app.command()
@_refusals
def cable(node: NodeArgument, state: CableState, name: Name = "lab") -> None:
    """Pull a node's cable to the clients, or plug it in again. A second link goes on."""
    lab = layout.load(name)
    cluster.check_node(lab, node)
    ask(lab, "cable", node=node, up=state is CableState.PLUG)
    typer.echo(f"{node}: its cable is {'plugged in' if state is CableState.PLUG else 'pulled'}")


@app.command()
@_refusals
def disk(node: NodeArgument, fault: DiskChoice, name: Name = "lab") -> None:
    """Let a node's disk fail, hang or turn read-only, until its next boot. Resume ends a hang.

    Snapshot copies the disk. While the node is off, roll-back puts that copy in its place, and empty a new disk.
    """
    lab = layout.load(name)
    cluster.check_node(lab, node)
    ask(lab, "disk", node=node, fault=fault)
    typer.echo(f"{node}: its disk {_DISK_WORDS[fault]}")


@app.command("quorum-disk")
@_refusals
def quorum_disk(
    fault: QuorumDiskFault,
    node: Annotated[str, typer.Argument(help="Without it, all nodes have the fault.", show_default=False)] = "",
    name: Name = "lab",
) -> None:
    """Let the quorum disk fail or hang, for one node or for all. Resume ends that."""
    lab = layout.load(name)
    if node:
        cluster.check_node(lab, node)
    ask(lab, "quorum-disk", node=node or None, fault=fault)
    typer.echo(f"{node or 'all nodes'}: the quorum disk {_QUORUM_DISK_WORDS[fault]}")


class ArbiterState(StrEnum):
    STOP = "stop"
    START = "start"


@app.command()
@_refusals
def arbiter(state: ArbiterState, name: Name = "lab") -> None:
    """Switch the lab's network arbiter off or on."""
    ask(layout.load(name), f"arbiter-{state}")
    typer.echo(f"the arbiter is {'off' if state is ArbiterState.STOP else 'on'}")


provider_app = typer.Typer(help="Look at the mock provider, and give it faults.", no_args_is_help=True)
app.add_typer(provider_app, name="provider")
Seconds = Annotated[float | None, typer.Option(min=0, max=MAX_PROVIDER_S, help="In seconds.", show_default=False)]


def _ask_provider(name: str, do: str, **parameters: Any) -> dict[str, Any]:
    lab = layout.load(name)
    if not lab.provider:
        raise LabError(f"lab {name!r} has no provider (crm lab up --provider {'|'.join(ProviderName)})")
    return ask(lab, f"provider-{do}", **parameters)


@provider_app.command("status")
@_refusals
def provider_status(name: Name = "lab") -> None:
    """Show the provider's servers, addresses and faults, and the number of requests."""
    found = _ask_provider(name, "status")
    for node, server in found["servers"].items():
        labels = "".join(f", {key}={value}" for key, value in server["labels"].items())
        typer.echo(f"{node}: server {server['id']}, {server['state']}{labels}")
    for ip, node in found["addresses"].items():
        typer.echo(f"{ip}: {f'at {node}' if node else 'not assigned'}")
    faults = ", ".join(f"{fault} ({node})" if node else fault for fault, node in found["faults"])
    typer.echo(f"faults: {faults or 'none'}\nrequests: {sum(found['requests'].values())}")


@provider_app.command("fault")
@_refusals
def provider_fault(
    fault: Fault,
    node: Annotated[str, typer.Argument(help="Without it, all nodes have the fault.", show_default=False)] = "",
    times: Annotated[int | None, typer.Option(min=1, help="End the fault after this many requests.")] = None,
    name: Name = "lab",
) -> None:
    """Give the provider a fault, for one node or for all (crm help reference/lab)."""
    if times and fault in LASTING:
        raise typer.BadParameter(f"the fault {fault} lasts until crm lab provider heal; expected no --times")
    _ask_provider(name, "fault", fault=fault, node=node or None, times=times)
    typer.echo(f"{node or 'all nodes'}: the provider has the fault {fault}")


@provider_app.command("heal")
@_refusals
def provider_heal(name: Name = "lab") -> None:
    """End all faults of the provider."""
    _ask_provider(name, "heal")
    typer.echo("the provider works")


@provider_app.command("assign")
@_refusals
def provider_assign(ip: str, node: NodeArgument, name: Name = "lab") -> None:
    """Give an address to a server without the cluster's knowledge, as in the provider's console."""
    _ask_provider(name, "assign", ip=ip, node=node)
    typer.echo(f"{ip}: at {node}")


@provider_app.command("times")
@_refusals
def provider_times(
    answer: Seconds = None,
    power_off: Seconds = None,
    power_on: Seconds = None,
    address: Seconds = None,
    name: Name = "lab",
) -> None:
    """Show or change how long the provider needs to answer, to switch the power, and to move an address."""
    given = {"answer_s": answer, "power_off_s": power_off, "power_on_s": power_on, "address_s": address}
    now = _ask_provider(name, "times", times={key: value for key, value in given.items() if value is not None})["times"]
    typer.echo(", ".join(f"{key.removesuffix('_s').replace('_', '-')} {value:g} s" for key, value in now.items()))


@app.command()
@_refusals
def logs(
    node: NodeArgument,
    name: Name = "lab",
    follow: Annotated[bool, typer.Option("--follow", "-f", help="Continue with new lines.")] = False,
) -> None:
    """Print the output of a node's daemons."""
    lab = layout.load(name)
    cluster.check_node(lab, node)
    path = lab.log(node)
    if not path.exists():
        raise LabError(f"{node} has not printed anything yet")
    sys.stdout.flush()
    words = ["tail", "-n", "+1", *(["-f"] if follow else []), str(path)]
    os.execvp(words[0], words)


@app.command()
@_refusals
def demo(
    isolation: IsolationOption = IsolationChoice.AUTO,
    keep: Annotated[bool, typer.Option(help="Leave the lab up at the end.")] = False,
) -> None:
    """Run a guided tour: a service survives the failure of its node."""
    raise typer.Exit(tour(isolation, keep=keep))


@app.command()
@_refusals
def down(name: Name = "lab", everything: Annotated[bool, typer.Option("--all", help="All labs.")] = False) -> None:
    """Power all nodes off, and remove the lab."""
    for each in layout.names() if everything else [name]:
        cluster.down(each)
        typer.echo(f"lab {each!r} is gone")
