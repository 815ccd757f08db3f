"""Implement `crm cluster update`: work on one node after the other, while the services stay available.

For each node:

    check     all nodes are online, nothing has failed, and the others keep the quorum and every service without
              this node; the standbys of its primaries have caught up
    standby   its services move, and none fails; it stays a member and keeps its vote
    command   runs there, by ssh (on this node directly); or the node reboots, and the update waits for it
    online    the update's standby ends, the cluster is idle again, and the node's standbys follow

The first problem ends the update and leaves the node in its current state. The progress is written to a file before
each step, so `--resume` continues wherever the update ended. A node is done only if its command has ended without an
error. This also works after a reboot of the node where the command runs, because that node is always the last.
"""

from __future__ import annotations

import json
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from crm.api.errors import ApiError
from crm.shell.cluster.level import CONFIG, ConfigPath, Force, app, program
from crm.shell.cluster.rolling_steps import Progress, Step, resumed, take
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of, wait_idle

if TYPE_CHECKING:
    from crm.shell.cluster.everywhere import Host
    from crm.shell.session import LiveSession

PROGRESS: Final = "rolling-update.json"
POLL_S: Final = 1.0
REBOOT: Final = "systemctl reboot"
SSH_CLOSED: Final = 255
"""Exit code of ssh when the connection ends. A node that reboots closes it."""


@app.command()
def update(
    context: typer.Context,
    nodes: Annotated[
        list[str] | None, typer.Argument(metavar="[NODE]...", help="Only these nodes. Default: all.")
    ] = None,
    run: Annotated[
        str, typer.Option("--run", metavar="COMMAND", help="A shell command, such as 'apt-get -y upgrade'.")
    ] = "",
    reboot: Annotated[
        bool, typer.Option("--reboot", help="Reboot each node, after the command if there is one.")
    ] = False,
    resume: Annotated[bool, typer.Option("--resume", help="Continue an update that has stopped.")] = False,
    timeout_s: Annotated[int, typer.Option("--timeout", help="Seconds until a node must be back.")] = 1800,
    config: ConfigPath = CONFIG,
    force: Force = False,
) -> None:
    """Update one node after the other: move its services away, run a command or reboot, and wait until it is back.

    Stops at the first problem.
    """
    from crm import config as configuration
    from crm.shell.cluster import everywhere

    shell = shell_of(context)
    try:
        loaded = configuration.load(config)
    except configuration.ConfigError as error:
        raise ShellError(f"{config} cannot be used", tuple(str(error).splitlines())) from None
    place = loaded.state_dir / PROGRESS
    if resume:
        progress = read_progress(place)
    else:
        if place.exists() and not (force or shell.force):
            before = read_progress(place)
            raise ShellError(
                f"an update has stopped before {', '.join(before.left)}; go on with --resume, "
                f"or begin anew with --force"
            )
        if not (run or reboot):
            raise ShellError("expected --run COMMAND, --reboot, or both")
        names = [host.node for host in everywhere.hosts(config, nodes or (), with_this=True)]
        progress = Progress(tuple(sorted(names, key=lambda name: name == loaded.node.name)), run, reboot)
    hosts = {host.node: host for host in everywhere.hosts(config, progress.nodes, with_this=True)}
    others = [host for name, host in hosts.items() if name != loaded.node.name]
    if not resume and (strangers := everywhere.failures(others, "true")):
        texts = tuple(f"{node}: {why}" for node, why in strangers.items())
        raise ShellError("the update needs ssh to these nodes, without a password; no node was touched", texts)
    worker = Worker(shell, loaded.node.name, hosts, timeout_s, reboots=progress.reboot, force=force or shell.force)
    if resume:
        progress = resumed(progress, worker)
    try:
        while progress.left:
            node, last = progress.left[0], progress.step is Step.RETURN
            progress = take(progress, worker, lambda current: write_progress(place, current))
            if last:
                shell.say(f"{node}: done")
    except KeyboardInterrupt:
        shell.warn(f"interrupted at {progress.left[0]}. To go on:  {program()} cluster update --resume")
        shell.warn(f"To give up, let it run services again:  {program()} node online {progress.left[0]}")
        raise
    place.unlink(missing_ok=True)
    shell.say(f"all done: {', '.join(progress.done)}")


def read_progress(place: Path) -> Progress:
    """Return the progress that was written last. Raise ShellError if there is no update to continue."""
    try:
        found = json.loads(place.read_text(encoding="utf-8"))
        return Progress(
            tuple(found["nodes"]),
            str(found["command"]),
            bool(found["reboot"]),
            tuple(found["done"]),
            Step(found["step"]),
            int(found["before"]),
        )
    except FileNotFoundError:
        raise ShellError("no update has stopped on this node; begin one with --run COMMAND or --reboot") from None
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise ShellError(f"{place} cannot be read: {error}; remove it, and name the nodes that are left") from None


def write_progress(place: Path, progress: Progress) -> None:
    """Write the progress to the disk durably, because this node may be rebooted next."""
    from crm.shell.cluster import setup

    setup.write_all([setup.File(place, json.dumps(asdict(progress)), 0o600)], force=True)


class Worker:
    """Carries out the steps of an update on the live cluster. Each ShellError says in which state the node is.

    `force`: also replace a primary by a standby whose delay nothing measures.
    """

    def __init__(
        self,
        shell: Shell,
        here: str,
        hosts: dict[str, Host],
        timeout_s: int,
        *,
        reboots: bool = False,
        force: bool = False,
    ) -> None:
        self._reboots = reboots
        self._force = force
        self._shell = shell
        self._here = here
        self._hosts = hosts
        self._timeout_s = timeout_s

    def check(self, node: str) -> None:
        from crm.commands.costs import Client, Kind, Stance, sentences
        from crm.commands.nodes import Fence, Leave
        from crm.commands.review import review
        from crm.shell import changes
        from crm.verbs import catching_up

        session = self._shell.live
        if troubles := problems(session):
            raise ShellError(f"{node} was not touched", troubles)
        self._await_data(lambda: catching_up.before(session.target, Leave((node,)).assume), f"{node} was not touched")
        # A reboot also ends the services that the cluster leaves alone, as fencing does.
        found = review(Fence(node) if self._reboots else Leave((node,)), session)
        refused = Client.SHELL_IN_SCRIPT.kinds(Stance.REFUSES)
        if costs := found.costs(refused - {Kind.DATA} if self._force else refused):
            way = " --force accepts that." if all(each.kind is Kind.DATA for each in costs) else ""
            raise ShellError(f"{node} was not touched: {sentences(costs)}{way}")
        if staying := changes.left_running(found):
            self._shell.warn(staying)
        self._shell.say(f"{node}: moving its services away")

    def leave(self, node: str) -> None:
        from crm.verbs import catching_up, nodes

        self._until(lambda: states(self._shell.live).get(node) == "online", f"{node} is not online")
        target = self._shell.live.target
        promoted = catching_up.promoted_on(target, node)
        nodes.standby(target, node, "reboot")
        wait_idle(self._shell.live, self._timeout_s * 1000)
        if promoted:
            self._await_data(lambda: catching_up.electing(target, promoted), f"{node} stays on standby")
            wait_idle(self._shell.live, self._timeout_s * 1000)
        if troubles := problems(self._shell.live):  # Only a start shows whether another node can run a service.
            raise ShellError(
                f"the cluster is not well without {node}, which stays on standby. To let it run services again:  "
                f"{program()} node online {node}. After a repair, go on:  {program()} cluster update --resume",
                troubles,
            )

    def run(self, node: str, command: str) -> None:
        self._shell.say(f"{node}: {command}")
        ended = self._sh(node, command)
        if ended.returncode != 0:
            said = (ended.stdout + ended.stderr).decode(errors="replace").splitlines()[-10:]
            raise ShellError(
                f"{node}: the command ended with code {ended.returncode}. "
                f"Its services stay away until {program()} node online {node}. After a repair, "
                f"this repeats the command there and goes on:  {program()} cluster update --resume",
                tuple(said),
            )

    def reboot(self, node: str, before: int) -> None:
        self._shell.say(f"{node}: {REBOOT}")
        if node == self._here:
            self._shell.say(f"{node} is this node. When it is back, type there:  {program()} cluster update --resume")
            sys.stdout.flush()  # nothing of this process is left after the reboot
        ended = self._sh(node, REBOOT)
        if ended.returncode not in (0, SSH_CLOSED):
            said = (ended.stdout + ended.stderr).decode(errors="replace").splitlines()[-10:]
            raise ShellError(
                f"{node} cannot be rebooted; to try it again:  {program()} cluster update --resume", tuple(said)
            )
        self._until(lambda: self.incarnation(node) not in (0, before), f"{node} has not come back")

    def finish(self, node: str) -> None:
        from crm.verbs import catching_up, nodes

        self._until(lambda: states(self._shell.live).get(node) == "online", f"{node} is not online")
        nodes.unset_until_restart(self._shell.live.target, node, "standby")  # A permanent standby is not the update's.
        wait_idle(self._shell.live, self._timeout_s * 1000)
        if troubles := problems(self._shell.live):
            raise ShellError(
                f"{node} is back, but the cluster is not well; when it is:  {program()} cluster update --resume",
                troubles,
            )
        self._await_data(lambda: catching_up.on_node(self._shell.live.target, node), f"{node} is back")
        wait_idle(self._shell.live, self._timeout_s * 1000)  # A preference for the node applies only now.

    def _await_data(self, obstacle: Callable[[], str], state: str) -> None:
        """Wait until replicated data are ready. `state`: that of the node, for the error."""
        from crm.verbs import catching_up

        if left := catching_up.wait(obstacle, self._timeout_s, self._shell.say):
            advice = f"An update that has begun goes on with:  {program()} cluster update --resume"
            raise ShellError(f"{state}. After {self._timeout_s} s: {left} {advice}")

    def incarnation(self, node: str) -> int:
        try:
            members: Sequence[dict[str, Any]] = (self._shell.live.call("status").get("view") or {}).get("members", ())
        except ApiError:
            self._shell.live.close()
            return 0
        return next((int(each["incarnation"]) for each in members if each["name"] == node), 0)

    def _sh(self, node: str, command: str) -> subprocess.CompletedProcess[bytes]:
        from crm.shell.cluster import everywhere

        if node == self._here:
            return subprocess.run(["/bin/sh", "-c", command], capture_output=True, check=False)
        return everywhere.over_ssh(self._hosts[node], command, limit_s=self._timeout_s)

    def _until(self, condition: Callable[[], bool], problem: str) -> None:
        """Wait until the condition holds.

        An update may restart this node's own daemons in the meantime, so API errors are ignored.
        """
        deadline = time.monotonic() + self._timeout_s
        while time.monotonic() < deadline:
            try:
                if condition():
                    return
            except ApiError:
                self._shell.live.close()
            time.sleep(POLL_S)
        raise ShellError(f"{problem} after {self._timeout_s} s; when it is:  {program()} cluster update --resume")


def problems(session: LiveSession) -> tuple[str, ...]:
    """Return the reasons not to take a node away now, as in `crm cluster health`."""
    from crm.shell.status import show
    from crm.verbs.status.model import Level

    current = show.get(session)
    # A remote node or a guest is offline if somebody has stopped it. If it has failed, so has its connection.
    nodes = [node for node in current.nodes if not (node.kind and node.state == "offline")]
    found = [f"{node.name} is {node.state}" for node in nodes if node.state not in ("online", "standby")]
    found += [f"{failure.resource} has failed on {failure.node}" for failure in current.failures if not failure.ignored]
    found += [notice.text for notice in current.notices if notice.level is Level.ERROR]
    return tuple(dict.fromkeys(found))


def states(session: LiveSession) -> dict[str, str]:
    """Return the state of each node: online, pending, offline, unclean."""
    return {str(node["name"]): str(node["state"]) for node in session.call("status")["nodes"]}
