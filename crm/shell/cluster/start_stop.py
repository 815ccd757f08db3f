"""Implement `crm cluster start`, `stop`, `restart`, `enable`, `disable` and `wait`, which control this
node's daemons.
"""

from typing import Annotated

import typer

from agents.common.process.waiting import wait_until
from crm.api.status_answer import StatusAnswer
from crm.health.self_check.processes import lack_vigild
from crm.shell.cluster import service
from crm.shell.cluster.daemons import (
    POLL_S,
    START_LIMIT_S,
    STOP_LIMIT_S,
    answers,
    are_started,
    await_answer,
    await_end,
    bring_up,
    end_without_vigild,
    is_leaving,
    load,
    run_dir_of,
    running_processes,
)
from crm.shell.cluster.interruptions import advising, enduring
from crm.shell.cluster.level import CONFIG, ConfigPath, app, program
from crm.shell.session import LiveSession, ShellError, first_steps
from crm.shell.shell import Shell, shell_of, wait_idle
lazy from crm.admin.commands.costs import UNNAMED
lazy from crm.admin.commands.nodes import Leave
lazy from crm.forecast.review import outcome
lazy from crm.forecast.review.apply import apply, fresh_review
lazy from crm.health.self_check import usable
lazy from crm.shell import changes, named_risks
lazy from crm.shell.cluster import quorum, start_stop_all


@app.command()
def start(
    context: typer.Context,
    config: ConfigPath = CONFIG,
    everywhere: Annotated[
        bool,
        typer.Option(
            "--all", help="Start all nodes (the others by ssh), then the services that stop --all has stopped."
        ),
    ] = False,
) -> None:
    """Start this node's daemons, and wait until they answer."""
    shell = shell_of(context)
    if everywhere:
        start_stop_all.start(shell, config)
        return
    session = LiveSession(run_dir_of(shell, config))
    processes = running_processes(run_dir_of(shell, config))
    if await_answer(session, processes) and not is_leaving(session):
        if not lack_vigild(run_dir_of(shell, config)):
            shell.say("the daemons of this node are running already")
            return
    else:
        await_end(processes)
    if config == CONFIG and not service.why_not() and not service.is_known():
        service.register()
    bring_up(shell, config)
    shell.say("the daemons of this node are running")


@app.command()
def enable(context: typer.Context) -> None:
    """Let this node join the cluster at each boot. This is the default after init and join."""
    _warn_without_a_cluster(shell_of(context))
    service.enable()
    shell_of(context).say("this node joins the cluster at each boot")


@app.command()
def disable(context: typer.Context) -> None:
    """Keep this node out of the cluster at the next boot. It joins again with: crm cluster start."""
    _warn_without_a_cluster(shell_of(context))
    service.disable()
    shell_of(context).say("this node stays out at the next boot, until:  crm cluster start")


def _warn_without_a_cluster(shell: Shell) -> None:
    """Only warn, because an image may set the start at boot before it gets its configuration."""
    if advice := first_steps(shell.run_dir):
        shell.warn(advice)


@app.command()
def restart(
    context: typer.Context,
    config: ConfigPath = CONFIG,
    force: Annotated[
        bool, typer.Option("--force", "-F", help="Do not ask, even if the other nodes lose their quorum or a service.")
    ] = False,
) -> None:
    """Let this node leave the cluster and join again. Starts the daemons if they do not run."""
    if problems := usable.problems(load(config)):
        raise ShellError("this node could not start again, so it goes on", tuple(problems))
    shell = shell_of(context)
    alone = cost_of_starting_alone(shell)
    if alone and not shell.sure(f"{alone} Restart all the same?", force, cost=alone):
        return
    with enduring(shell):
        if leave(shell, force=force):
            with advising(shell, f"to bring this node back:  {program()} cluster start"):
                start(context, config)


def cost_of_starting_alone(shell: Shell) -> str:
    """Return a warning if this node is the only member, because it would start alone after a restart.

    Empty if there are other members, or if no other node has ever joined. A starting node does not know whether an
    absent node runs services, even if that node was stopped cleanly.
    """
    if not answers(shell.live):
        return ""
    answer = shell.live.call("messaging.query", name="quorum")
    absent = ", ".join(quorum.away(answer))
    if not absent or len(answer.get("members") or ()) != 1:
        return ""
    return (
        f"Not here: {absent}. A node that starts alone waits for the others or fences them before it runs services. "
        f"Better start them first."
    )


@app.command()
def stop(
    context: typer.Context,
    force: Annotated[
        bool, typer.Option("--force", "-F", help="Do not ask, even if the other nodes lose their quorum or a service.")
    ] = False,
    everywhere: Annotated[
        bool, typer.Option("--all", help="Stop all services, then all nodes. No node is fenced.")
    ] = False,
) -> None:
    """Let this node leave the cluster: its resources move, then its daemons end.

    Asks first if the other nodes would lose their quorum or a service.
    """
    if everywhere:
        start_stop_all.stop(shell_of(context), force=force)
        return
    leave(shell_of(context), force=force)


def leave(shell: Shell, *, force: bool = False) -> bool:
    """Let this node leave, and return when its daemons have ended.

    Return False if the administrator decides against it.
    """
    session = shell.live
    processes = running_processes(shell.run_dir)
    if not await_answer(session, processes):
        shell.say("the daemons of this node do not run")
        return True
    # A node is leaving already if an earlier command has asked, and was interrupted.
    if not is_leaving(session) and not _ask_to_leave(shell, force=force):
        return False
    shell.warn("leaving: waiting for the resources of this node to move...")
    with advising(shell, f"this node goes on leaving. To bring it back:  {program()} cluster start"):
        if not wait_until(lambda: not answers(session), STOP_LIMIT_S, POLL_S * 4):
            raise ShellError(f"this node has not left within {STOP_LIMIT_S:.0f} s; crm status says what it waits for")
        end_without_vigild(shell.run_dir)
        await_end(processes)
    shell.say("this node has left the cluster")
    return True


def _ask_to_leave(shell: Shell, *, force: bool) -> bool:
    """Print what will move away from this node, and ask its daemon to leave. Return False if the user declines."""
    name = StatusAnswer.ask(shell.live).node
    command = Leave((name,))
    found = fresh_review(command, shell.live, measure=changes.measures(shell), tell=shell.warn)
    changes.tell_steps(shell, found)
    if staying := changes.left_on_node(found):
        shell.warn(staying)
    lost = changes.grave(found)
    # This holds up only the command. The machine's shutdown ends the daemon by a signal, which nobody reviews.
    codes = named_risks.require(shell, found.risks(), force=force, asks=bool(lost))
    if lost and not shell.sure(f"{lost} Stop {name} all the same?", force, cost=lost):
        return False
    apply(command, shell.live, codes | UNNAMED)
    if any(each.destination not in ("", name) for each in found.steps or ()):
        shell.warn(f"{name} may leave before its services run again. To check, on another node:  crm cluster wait")
    return True


@app.command("wait_for_startup")
def wait_for_startup(
    context: typer.Context,
    timeout_s: Annotated[int, typer.Argument(metavar="[SECONDS]", help="Maximum time to wait.")] = 60,
    config: ConfigPath = CONFIG,
) -> None:
    """Wait until the daemons of this node answer. For scripts that have just started them."""
    shell = shell_of(context)
    session = LiveSession(run_dir_of(shell, config))
    if not wait_until(lambda: answers(session), timeout_s, POLL_S * 4):
        raise ShellError(f"the daemons of this node do not answer after {timeout_s} s")
    shell.say("the daemons of this node are running")


@app.command()
def wait(
    context: typer.Context,
    timeout_s: Annotated[int, typer.Option("--timeout", help="Maximum number of seconds to wait.")] = 300,
) -> None:
    """Wait until the cluster is idle. Daemons that are just starting are waited for.

    A service that is down then gives a warning. For an exit code, use crm cluster health.
    """
    shell = shell_of(context)
    wait_until(lambda: answers(shell.live) or not are_started(shell.run_dir), min(timeout_s, START_LIMIT_S), POLL_S * 4)
    wait_idle(shell.live, timeout_s * 1000)
    for each in outcome.outages(shell.live.target):
        shell.warn(f"warning: {each.cause}")
    shell.say("idle")
