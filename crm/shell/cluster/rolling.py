"""Implement `crm cluster update`: work on one node after the other, while the services stay available.

For each node:

    check     the verdict of health has no obstacle, and the others keep the quorum and every service without
              this node; the standbys of its primaries have caught up
    standby   its services move, and none fails; it stays a member and keeps its vote
    command   runs there (`all_nodes`; on this node directly); or the node reboots, and the update waits for it
    online    the update's standby ends, the cluster is idle again, and the node's standbys follow

The first problem ends the update and leaves the node in its current state. The progress and the standby are in the
configuration (`crm.cib.records.updates`), so they survive every restart, and `--resume` continues on any node. A node
is done only if its command has ended without an error.
"""

import json
import re
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Annotated, Final

import typer

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.process import programs
from agents.common.process.waiting import poll
from crm.admin.verbs.target import edit
from crm.api.status_answer import StatusAnswer
from crm.cib.records import updates
from crm.shell.cluster import rolling_state
from crm.shell.cluster.level import CONFIG, ConfigPath, app, program
from crm.shell.cluster.rolling_steps import Progress, Step, ordered, resumed, take
from crm.shell.session import LiveSession, ShellError
from crm.shell.shell import Shell, shell_of, wait_idle
lazy from agents.backup.layout import Reason
lazy from crm.admin.commands import risks
lazy from crm.admin.commands.costs import Client, Stance, sentences
lazy from crm.admin.commands.nodes import Fence, Leave, Standby
lazy from crm.admin.verbs import attributes, backups, nodes
lazy from crm.admin.verbs.replicas import catching_up
lazy from crm.admin.verbs.resources import state_of
lazy from crm.config import Config
lazy from crm.forecast.review.command import review
lazy from crm.health.codes import Code
lazy from crm.health.row import InUpdate
lazy from crm.health.status import updating
lazy from crm.policy.values import truthy
lazy from crm.shell import changes, named_risks
lazy from crm.shell.cluster import all_nodes, daemons
lazy from crm.shell.cluster.all_nodes import Host
lazy from crm.shell.status import show
lazy from crm.workflows.backup import saving
lazy from messaging.errors import SetupError
lazy from messaging.wire import keyring
lazy from messaging.wire.keyring import Keyring

PROGRESS: Final = "rolling-update.json"
"""File in STATE_DIR in which earlier versions kept the progress."""
POLL_S: Final = 1.0
SETTLE_S: Final = 30
"""Time for the cluster to come to rest after a step, and to accept the note that the update has stopped."""
_REPEATED: Final = (errors.UNAVAILABLE, errors.UNCERTAIN, errors.TIMEOUT, errors.CONFLICT)
REBOOT: Final = "systemctl reboot"
SSH_CLOSED: Final = 255
"""Exit code of ssh or a tunnel when the connection ends. A node that reboots closes it."""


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
    resume: Annotated[bool, typer.Option("--resume", help="Continue an update that has stopped, on any node.")] = False,
    timeout_s: Annotated[int, typer.Option("--timeout", help="Seconds until a node must be back.")] = 1800,
    config: ConfigPath = CONFIG,
    force: Annotated[
        bool,
        typer.Option("--force", "-F", help="Discard a stopped update, and accept a node that cannot start a service."),
    ] = False,
    cancel: Annotated[bool, typer.Option("--cancel", help="Give up an update that has stopped.")] = False,
    no_backup: Annotated[bool, typer.Option("--no-backup", help="Begin without a new backup of crm backup.")] = False,
) -> None:
    """Update one node after the other: move its services away, run a command or reboot, and wait until it is back.

    Stops at the first problem.
    """
    shell = shell_of(context)
    force = force or shell.force
    if cancel and (resume or run or reboot or nodes):
        raise ShellError("--cancel takes no nodes, and none of --resume, --run and --reboot")
    loaded = daemons.load(config)
    here, place = loaded.node.name, loaded.state_dir / PROGRESS
    if not (run or reboot or resume or cancel):
        raise ShellError("expected --run COMMAND, --reboot, or both")
    named = tuple(dict.fromkeys(host.node for host in all_nodes.hosts(config, nodes or (), with_this=True)))
    if resume or cancel:
        _await_member(shell.live, SETTLE_S)  # A node that has just booted may have an outdated configuration.
    cib = shell.live.query_cib()
    earlier, held = updates.read(cib), updates.held(cib)
    if earlier is not None:
        rolling_state.check_stopped(shell.live, earlier)
    if cancel:
        _cancel(shell, place, held, exists=earlier is not None or place.exists())
        return
    keys = _keys(loaded)
    if resume:
        progress = read_progress(place) if earlier is None else _progress_of(earlier, run, keys)
    elif (earlier is not None or place.exists()) and not force:
        left = ", ".join((earlier or read_progress(place)).left)
        raise ShellError(f"an update has stopped before {left}; go on with --resume, or begin anew with --force")
    else:
        progress = Progress(named, run, reboot)
    progress = ordered(progress, here, held)
    hosts = {host.node: host for host in all_nodes.hosts(config, progress.left, with_this=True)}
    untouched = progress.left if progress.step is Step.LEAVE else progress.left[1:]
    if strangers := all_nodes.failures([hosts[name] for name in untouched if name != here], "true"):
        texts = tuple(f"{node}: {why}" for node, why in strangers.items())
        raise ShellError(
            "the update needs ssh to these nodes, without a password, or root and 0.7.0; no node was touched", texts
        )
    if not (resume or no_backup):
        _back_up(shell)
    worker = Worker(shell, here, hosts, timeout_s, reboots=progress.reboot, force=force)
    state = updates.Update(
        progress.nodes,
        reboot=progress.reboot,
        sealed_command=rolling_state.seal(progress.command, keys),
        driver=here,
        began_s=earlier.began_s if resume and earlier else int(time.time()),
    )
    stored = rolling_state.Stored(shell.live, state, earlier)
    with rolling_state.heartbeat(shell.run_dir):
        if resume and earlier is None:
            worker.adopt(progress.left[0])
        try:
            _drive(shell, resumed(progress, worker) if resume else progress, worker, stored)
        finally:
            if stored.begun:
                place.unlink(missing_ok=True)


def _back_up(shell: Shell) -> None:
    """Back up all that runs, if the cluster has a repository. Raise ShellError if that fails."""
    state = state_of(shell.live)
    if backups.find_settings(state.cib) is None:
        return
    entries = [each for each in backups.list_entries(state.cib) if backups.find_source(state, each)]
    report = saving.save(shell.live, entries, Reason.UPDATE, shell.warn)
    if report.failures:
        advice = "To update without a backup, add --no-backup"
        raise ShellError("the backup before the update has failed; no node was touched", (*report.failures, advice))
    shell.say("\n".join(report.done))


def _drive(shell: Shell, progress: Progress, worker: Worker, stored: rolling_state.Stored) -> None:
    """Take all steps that are left. If one fails, tell the cluster why."""

    def keep(current: Progress) -> None:
        worker.change(lambda: stored.keep(current))
        # From now on, a refusal must advise the command that goes on.
        given = (word for code in sorted(shell.accepted) for word in ("--accept", code))
        shell.typed = ("cluster", "update", "--resume", *given)

    try:
        while progress.left:
            node, last = progress.left[0], progress.step is Step.RETURN
            progress = take(progress, worker, keep)
            keep(progress)
            if last:
                shell.say(f"{node}: done")
    except (KeyboardInterrupt, ShellError, ApiError) as error:
        if isinstance(error, KeyboardInterrupt):
            problem = "it was interrupted"
            shell.live.close()
            shell.warn(f"interrupted at {node}. To go on:  {program()} cluster update --resume")
            shell.warn(f"To give up, let it run services again:  {program()} node online {node}")
        else:
            # The rest is advice, or output of the command, which may contain passwords.
            problem = re.split(r"[.;] |\n", error.message.removeprefix(f"{node}: "))[0].rstrip(".")
        if stored.begun:
            with suppress(ShellError, ApiError):  # The end of the heartbeat tells it too.
                worker.change(lambda: stored.stop(problem), SETTLE_S)
        raise
    shell.say(f"all done: {', '.join(progress.done)}")


def _cancel(shell: Shell, place: Path, held: Sequence[str], *, exists: bool) -> None:
    if not exists:
        raise ShellError("there is no update to cancel")
    edit(shell.live, updates.remove, rolling_state.CLIENT)
    place.unlink(missing_ok=True)
    shell.say("the update is cancelled")
    for node in held:
        shell.say(f"{node} may be half updated, and stays on standby. To end that:  {program()} node online {node}")


def _keys(loaded: Config) -> Keyring:
    try:
        return keyring.load(Path(loaded.key_file))
    except SetupError as error:
        raise ShellError(f"an update needs the cluster's key: {error}") from None


def _progress_of(stored: updates.Update, run: str, keys: Keyring) -> Progress:
    """Return the progress of the cluster's update. `run`: a command that replaces the stored one."""
    command = run or rolling_state.unseal(stored.sealed_command, keys)
    return Progress(stored.nodes, command, stored.reboot, stored.done, stored.step, stored.before)


def _is_member(session: LiveSession) -> bool:
    """Return whether this node has joined a cluster that makes decisions."""
    about = StatusAnswer.ask(session)
    return about.node in about.online and bool(about.dc and about.quorum.quorate)


def _await_member(session: LiveSession, limit_s: int) -> None:
    if not _holds(session, lambda: _is_member(session), limit_s):
        raise ShellError(f"this node is no member of a cluster with quorum after {limit_s} s; use another node")


def _holds(session: LiveSession, condition: Callable[[], bool], limit_s: int) -> bool:
    """Return whether the condition holds within the limit. The update may restart this node's daemons meanwhile."""
    for _ in poll(limit_s, POLL_S):
        try:
            if condition():
                return True
        except ApiError as error:
            if error.code not in _REPEATED:
                raise
            session.close()
    return False


def read_progress(place: Path) -> Progress:
    """Return the progress that an earlier version has left. Raise ShellError if there is no update to continue."""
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
        raise ShellError("no update has stopped; begin one with --run COMMAND or --reboot") from None
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise ShellError(f"{place} cannot be read: {error}; remove it, and name the nodes that are left") from None


class Worker:
    """Carries out the steps of an update on the live cluster. Each ShellError says in which state the node is.

    `force`: also move services to an unable node.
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
        self._warned: set[str] = set()

    def check(self, node: str) -> None:
        session = self._shell.live
        self._await_inspections()
        if troubles := self._troubles():
            raise ShellError(f"{node} was not touched", troubles)
        self._await_data(lambda: catching_up.before(session.target, Leave((node,)).assume), f"{node} was not touched")
        self._accept_risks(node)  # Until then, data on this node would keep a service from leaving.
        # A reboot also ends the services that the cluster leaves alone, as fencing does.
        found = review(Fence(node) if self._reboots else Leave((node,)), session)
        if costs := found.costs(Client.SHELL_IN_SCRIPT.kinds(Stance.REFUSES)):
            raise ShellError(f"{node} was not touched: {sentences(costs)}")
        if not self._force and (failing := found.failing_moves):
            raise ShellError(f"{node} was not touched: its services would not start; --force accepts that", failing)
        if staying := changes.left_on_node(found):
            self._shell.warn(staying)
        self._warn()
        self._shell.say(f"{node}: moving its services away")

    def _accept_risks(self, node: str) -> None:
        """Treat the risks as those of a standby, which is how the services leave. An update asks no questions."""
        found = review(Standby((node,)), self._shell.live).risks()
        try:
            named_risks.require(self._shell, found, force=True)
        except ShellError as error:
            text = error.message.removesuffix(" Nothing was changed.")
            raise ShellError(f"{node} was not touched: {text}", error.items) from None
        risks.record(self._shell.live, found)

    def leave(self, node: str) -> None:
        self._until(lambda: states(self._shell.live).get(node) == "online", f"{node} is not online")
        target = self._shell.live.target
        promoted = catching_up.promoted_on(target, node)
        self.change(lambda: self._hold(node))
        wait_idle(self._shell.live, self._timeout_s * 1000)
        if promoted:
            self._await_data(lambda: catching_up.electing(target, promoted), f"{node} stays on standby")
            wait_idle(self._shell.live, self._timeout_s * 1000)
        if troubles := self._troubles():  # Only a start shows whether another node can run a service.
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
            self._shell.say(
                f"{node} is this node. When it is back, type on any node:  {program()} cluster update --resume"
            )
            sys.stdout.flush()  # nothing of this process is left after the reboot
        ended = self._sh(node, REBOOT)
        if ended.returncode not in (0, SSH_CLOSED):
            said = (ended.stdout + ended.stderr).decode(errors="replace").splitlines()[-10:]
            raise ShellError(
                f"{node} cannot be rebooted; to try it again:  {program()} cluster update --resume", tuple(said)
            )
        self._until(lambda: self.incarnation(node) not in (0, before), f"{node} has not come back")

    def finish(self, node: str) -> None:
        self._until(lambda: states(self._shell.live).get(node) == "online", f"{node} is not online")
        session = self._shell.live
        self.change(lambda: edit(session, lambda cib: updates.release(nodes.node_in(cib, node)), rolling_state.CLIENT))
        wait_idle(self._shell.live, self._timeout_s * 1000)
        if troubles := self._troubles():
            raise ShellError(
                f"{node} is back, but the cluster is not well; when it is:  {program()} cluster update --resume",
                troubles,
            )
        self._await_data(lambda: catching_up.on_node(self._shell.live.target, node), f"{node} is back")
        wait_idle(self._shell.live, self._timeout_s * 1000)  # A preference for the node applies only now.

    def adopt(self, node: str) -> None:
        """Replace the standby of an update from a stored progress file. That standby ends when the daemons restart."""
        target = self._shell.live.target
        if attributes.get(target, attributes.transient(node, "standby")) == "on":
            self._hold(node)
            nodes.unset_until_restart(target, node, "standby")

    def _hold(self, node: str) -> None:
        target = self._shell.live.target
        edit(target, lambda cib: updates.hold(cib, nodes.node_in(cib, node)), rolling_state.CLIENT)
        if not truthy(attributes.get(target, attributes.transient(node, "standby"))):
            nodes.unset_until_restart(target, node, "standby")  # It would take precedence.

    def change(self, action: Callable[[], object], limit_s: int = 0) -> None:
        """Make a change that may be repeated, as soon as this node is a member. Before that, it could be lost."""

        def made() -> bool:
            if member := _is_member(self._shell.live):
                action()
            return member

        self._until(made, f"{self._here} is no member of a cluster with quorum", limit_s)

    def _troubles(self) -> tuple[str, ...]:
        """Return the obstacles that are left when the cluster has come to rest."""
        session = self._shell.live
        for _ in poll(min(SETTLE_S, self._timeout_s), POLL_S):
            if not (reactions := {each.row.update for each in updating.obstacles(show.get(session))}):
                return ()
            # An idle cluster may still wait for an agent that elects a primary in its next monitor.
            if reactions != {InUpdate.WAITS}:
                break
        return problems(session)

    def _await_inspections(self) -> None:
        """Wait until the cluster has checked what the update has done to the last node. A slow check is no problem."""
        session = self._shell.live
        if occasion := updates.occasion(session.query_cib()):
            _holds(session, lambda: updating.is_inspected(StatusAnswer.ask(session), occasion), SETTLE_S)

    def _warn(self) -> None:
        """Print the warnings of health with which the update goes on, each once."""
        found = (each for each in show.get(self._shell.live).verdict.problems if each.code is not Code.UPDATE_STOPPED)
        new = [each for each in found if each.id not in self._warned]  # A cause may have an age.
        self._warned |= {each.id for each in new}
        for cause in dict.fromkeys(each.cause for each in new):
            self._shell.warn(cause)

    def _await_data(self, obstacle: Callable[[], str], state: str) -> None:
        """Wait until replicated data are ready. `state`: that of the node, for the error."""
        if left := catching_up.wait(obstacle, self._timeout_s, self._shell.say):
            advice = f"An update that has begun goes on with:  {program()} cluster update --resume"
            raise ShellError(f"{state}. After {self._timeout_s} s: {left} {advice}")

    def incarnation(self, node: str) -> int:
        try:
            return StatusAnswer.ask(self._shell.live).find_incarnation(node) or 0
        except ApiError:
            self._shell.live.close()
            return 0

    def _sh(self, node: str, command: str) -> subprocess.CompletedProcess[bytes]:
        if node == self._here:
            # A package manager that is killed leaves the node half updated.
            return programs.run_raw(["/bin/sh", "-c", command], capture_output=True, limit_s=programs.WORK_S)
        if command == REBOOT:
            return all_nodes.on_host(self._hosts[node], command, limit_s=self._timeout_s)
        return all_nodes.to_the_end(self._hosts[node], command, self._timeout_s)

    def _until(self, condition: Callable[[], bool], problem: str, limit_s: int = 0) -> None:
        limit_s = limit_s or self._timeout_s
        if not _holds(self._shell.live, condition, limit_s):
            raise ShellError(f"{problem} after {limit_s} s; when it is:  {program()} cluster update --resume")


def problems(session: LiveSession) -> tuple[str, ...]:
    """Return the reasons not to take a node away now, from the verdict of health."""
    return tuple(dict.fromkeys(each.cause for each in updating.obstacles(show.get(session))))


def states(session: LiveSession) -> dict[str, str]:
    """Return the state of each node: online, pending, offline, unclean."""
    return {node.name: node.state for node in StatusAnswer.ask(session).nodes}
