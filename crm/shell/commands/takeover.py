"""Implement `crm takeover`: change from Pacemaker or keepalived to Vigil, and back, while the services continue."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated, Final

import typer

from agents.common.foreign_text import command_line
from crm.shell.commandline.level import make_level
from crm.shell.session import ShellError
from crm.shell.shell import shell_of
lazy from agents.runner.host import StepError
lazy from crm.admin.verbs import maintenance
lazy from crm.admin.verbs.target import open_target
lazy from crm.shell.takeover import closed_ports, keepalived, remotes, steps
lazy from crm.shell.takeover import plan as planning
lazy from crm.shell.takeover.commands import give_back, take

app = make_level("takeover", "Take over from Pacemaker or keepalived without stopping a service.")

FOLDER: Final = Path("/root/vigil-takeover")

Corosync = Annotated[Path, typer.Option("--corosync-conf", help="The membership of the running cluster.")]
Addresses = Annotated[
    list[str] | None, typer.Option("--node", help="NAME=ADDRESS, where corosync.conf does not say it.")
]
Folder = Annotated[Path, typer.Option("--folder", help="Folder for the files that the steps share.")]
CONF: Final = Path("/etc/corosync/corosync.conf")
KEEPALIVED_CONF: Final = Path("/etc/keepalived/keepalived.conf")


@contextmanager
def _repeatable(step: str, *options: str | Path) -> Iterator[None]:
    """Add the command that continues a step to its error message, if it fails or is interrupted."""
    command = command_line(["crm", "takeover", step, *map(str, options)])
    try:
        yield
    except KeyboardInterrupt:
        raise ShellError(
            "interrupted; the services run on", (f"to go on:  {command}", "to go back:  crm takeover back")
        ) from None
    except StepError as error:
        raise ShellError(str(error), (f"to go on when this is fixed:  {command}",)) from None
    except ShellError as error:
        raise ShellError(error.message, (*error.items, f"to go on when this is fixed:  {command}")) from None


def _given(corosync_conf: Path, node: Sequence[str] | None, folder: Path) -> list[str]:
    """Return the options that differ from their defaults, as the user would type them."""
    options = [] if corosync_conf == CONF else ["--corosync-conf", str(corosync_conf)]
    options += [word for each in node or () for word in ("--node", each)]
    return options + ([] if folder == FOLDER else ["--folder", str(folder)])


@app.command()
def plan(context: typer.Context, corosync_conf: Corosync = CONF, node: Addresses = None) -> None:
    """Say what Vigil understands of the cluster, and what would differ.

    Changes nothing. Exit code 1: the cluster cannot be taken over.
    """
    shell = shell_of(context)
    made = planning.make(corosync_conf, node or ())
    running = {name: nodes for name, nodes in made.where.items() if nodes}
    shell.say(
        f"cluster {made.config.cluster_name}: {', '.join(each.name for each in made.config.nodes)}; "
        f"{len(running)} of {len(made.where)} resources run"
    )
    for note in made.notes:
        shell.say(f"  look at: {note}")
    if made.changes:
        shell.say("Vigil would decide otherwise:")
        for line in made.changes.values():
            shell.say(f"  * {line}")
    else:
        shell.say("Vigil would leave everything where it is")
    for obstacle in made.obstacles:
        shell.say(f"  IN THE WAY: {obstacle}")
    closed_ports.check(shell, made.config)
    if made.obstacles:
        raise typer.Exit(1)
    shell.say("next, here:  crm takeover detach")


@app.command()
def detach(
    context: typer.Context, corosync_conf: Corosync = CONF, node: Addresses = None, folder: Folder = FOLDER
) -> None:
    """On one node: put the Pacemaker cluster into maintenance mode, and write the files for the other steps."""
    shell = shell_of(context)
    with _repeatable("detach", *_given(corosync_conf, node, folder)):
        made = planning.make(corosync_conf, node or ())
        if made.obstacles:
            raise ShellError("this cluster cannot be taken over", made.obstacles)
        closed_ports.check(shell, made.config)
        steps.detach(made, folder)
    shell.say("the services run on, and nobody watches them now")
    for line in made.changes.values():
        shell.say(f"when maintenance ends, Vigil will: {line}")
    shell.say(f"copy {folder} to every other node; then on each, this one too:  crm takeover switch --as NAME")
    shell.say("begin on another node: it tries the ports of this one before it stops Pacemaker")
    for remote in remotes.names(made.cib):
        shell.say(
            f"copy {remotes.certificate(folder, remote)} to {remote} as /etc/vigil/remote.pem, mode 0600. "
            f"When all members run Vigil, there:  "
            "systemctl disable --now pacemaker_remote; systemctl enable --now vigil-remote; vigil takeover commands"
        )


@app.command()
def switch(
    context: typer.Context,
    name: Annotated[str, typer.Option("--as", help="The name of this node. Default: the host name.")] = "",
    folder: Folder = FOLDER,
) -> None:
    """On every node: stop Pacemaker and corosync, and start Vigil. The services continue."""
    shell = shell_of(context)
    with _repeatable("switch", *(("--as", name) if name else ()), *_given(CONF, None, folder)):
        steps.check_ports(shell, folder, name)
        if steps.without_sbd(folder):
            shell.say(
                "Pacemaker runs on this node without SBD. Do the same on the other nodes, one after the other; "
                "then once more on each:  crm takeover switch"
            )
            return
        made = steps.switch(shell, folder, name)
    shell.say(f"{made} runs Vigil; when all nodes do, on one of them:  crm takeover attach")


@app.command()
def attach(context: typer.Context, folder: Folder = FOLDER) -> None:
    """On one node: load the configuration, find every service where it ran, and manage it from now on."""
    shell = shell_of(context)
    options = _given(CONF, None, folder)
    with _repeatable("attach", *options):
        target = open_target()
        differences = steps.attach(shell, folder, target)
        if differences and not shell.force:
            raise ShellError(
                "nothing was touched, the cluster is still in maintenance mode",
                (
                    *differences,
                    f"to accept this:  {command_line(['crm', '--force', 'takeover', 'attach', *options])}",
                    "to go back, on every node:  crm takeover back",
                ),
            )
        for line in differences:
            shell.warn(f"accepted: {line}")
        maintenance.off(target)
    shell.say("every service was found where it ran; Vigil watches them now")


@app.command()
def commands(
    context: typer.Context,
    undo: Annotated[bool, typer.Option("--back", help="Restore what was there before.")] = False,
) -> None:
    """Put Vigil's commands into /usr/sbin of this machine, where other programs look for Pacemaker's."""
    shell = shell_of(context)
    if shell.host:
        raise ShellError(f"this changes the machine on which you type it: log in to {shell.host}")
    if undo:
        give_back()
        shell.say("/usr/sbin has the commands that it had before")
    else:
        take()
        shell.say("/usr/sbin has Vigil's commands")


@app.command("keepalived")
def from_keepalived(
    context: typer.Context,
    folder: Annotated[Path, typer.Argument(help="What  crm import --to  has written, with the cluster's keys.")],
    name: Annotated[str, typer.Option("--as", help="The name of this node. Default: found by its address.")] = "",
    conf: Annotated[Path, typer.Option("--keepalived-conf", help="The file that runs here.")] = KEEPALIVED_CONF,
) -> None:
    """On each node in turn: replace keepalived by Vigil. The addresses stay where they are."""
    options = (["--as", name] if name else []) + ([] if conf == KEEPALIVED_CONF else ["--keepalived-conf", str(conf)])
    with _repeatable("keepalived", folder, *options):
        keepalived.switch(shell_of(context), folder, name, conf)


@app.command()
def back(context: typer.Context, folder: Folder = FOLDER) -> None:
    """On every node: stop Vigil, and start Pacemaker or keepalived again. The services continue."""
    shell = shell_of(context)
    with _repeatable("back", *_given(CONF, None, folder)):
        if keepalived.KEPT.is_dir():
            keepalived.back(shell)
            return
        if not folder.exists() and keepalived.runs_alone(shell):
            shell.say("this node runs keepalived already")
            return
        left = steps.back(shell, folder)
    for remote in remotes.with_certificate(folder):
        shell.say(
            f"first, on {remote}:  systemctl disable --now vigil-remote; vigil takeover commands --back; "
            f"systemctl enable --now pacemaker_remote     (else its services would start a second time)"
        )
    shell.say("Pacemaker is running here; when it does everywhere, on one node:")
    for command in left:
        shell.say(f"  {command}")
    shell.say("  /usr/sbin/crm_attribute --type crm_config --name maintenance-mode --delete")
