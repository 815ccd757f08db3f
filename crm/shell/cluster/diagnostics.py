"""Implement `crm cluster status`, `health`, `links`, `doctor` and `metrics`: the state of this node and its network."""

from typing import Annotated, Any

import typer

from crm.api.client import socket_path
from crm.api.status_answer import StatusAnswer
from crm.shell import for_programs
from crm.shell.cluster.daemons import answers, load
from crm.shell.cluster.level import CONFIG, MARKS, ConfigPath, app
from crm.shell.for_programs import AsJson
from crm.shell.shell import shell_of
lazy from crm.forecast.review import self_starting
lazy from crm.health.self_check import usable
lazy from crm.health.self_check.own_conditions import wrong_files
lazy from crm.shell.cluster import doctor as trial
lazy from crm.shell.cluster import links as words


@app.command()
def status(context: typer.Context) -> None:
    """Show this node's name, its cluster, its members, and where its daemons listen."""
    shell = shell_of(context)
    about = StatusAnswer.ask(shell.live)
    shell.say(f"node {about.node} of cluster {about.cluster}, on {socket_path(shell.run_dir)}")
    shell.say(f"view {about.view.id if about.view else None}: {', '.join(about.members) or 'nobody'}")
    quorum = about.quorum
    shell.say(f"quorum: {'yes' if quorum.quorate else 'no'} ({quorum.reason})")
    shell.say(f"DC: {about.dc or 'none'}; controller: {about.controller.state}")
    shell.say(f"CIB: {about.version}")
    watchdog = watchdog_line(shell.live.call("messaging.query", name="watchdog"))
    if watchdog:
        shell.say(watchdog)


def watchdog_line(answer: dict[str, Any]) -> str:
    """Describe this node's watchdog, and name the nodes that reset themselves when they are lost.

    Empty if there is no watchdog.
    """
    own = answer.get("own") or {}
    if not own:
        return ""
    state = f"NOT fed: {own['not_fed']}" if own.get("not_fed") else "fed"
    peers = answer.get("peers") or {}
    rely = ", ".join(f"{name} within {ms} ms" for name, ms in peers.items() if ms)
    lost = f"; a lost node has reset itself: {rely}" if rely else ""
    return f"watchdog: {own.get('device')}, {own.get('timeout_ms')} ms, {state}{lost}"


@app.command()
def health(context: typer.Context, as_json: AsJson = False) -> None:
    """Check everything that must be right. Exit code 1: something is wrong."""

    from crm.shell.cluster.health import examine, lines

    shell = shell_of(context)
    verdict = examine(shell)
    if as_json:
        for_programs.answer(**verdict.to_json())
    else:
        for line in lines(verdict, local=not shell.host, here=shell.live.call("membership")["node"]):
            shell.say(line, MARKS)
    if verdict.problems:
        raise typer.Exit(1)


@app.command()
def metrics(context: typer.Context) -> None:
    """Print this node's metrics in Prometheus format, even if no address for Prometheus is configured."""
    shell = shell_of(context)
    print(shell.live.call("metrics")["text"], end="")


@app.command()
def links(context: typer.Context) -> None:
    """Show the state, loss and round trip of each link to each node, measured from the heartbeats."""
    shell = shell_of(context)
    for line in words.describe(shell.live.call("messaging.query", name="links")):
        shell.say(line, MARKS)


@app.command()
def doctor(
    context: typer.Context,
    config: ConfigPath = CONFIG,
    seconds: Annotated[
        int,
        typer.Option(
            "--seconds",
            help="Seconds to test if the daemons do not run. Run the command on all nodes at the same time.",
        ),
    ] = 30,
) -> None:
    """Test every link to every node, this node's files, and what systemd starts. Say what is wrong and how to fix it.

    Exit code 1: something is wrong.
    """
    shell = shell_of(context)
    shell.say("trying the network; this takes some seconds...")
    risks: list[str] = []
    if answers(shell.live):
        findings = trial.by_daemon(shell.live)
        risks = list(StatusAnswer.ask(shell.live).quorum.risks)
        if not shell.host:
            risks += wrong_files(shell.live.target, shell.run_dir)
            risks += [f"{item.element}: {item.message}" for item in self_starting.find(shell.live.query_cib())]
    else:
        shell.say(
            f"the daemons of this node do not run: run crm cluster doctor on the other nodes too, within {seconds} s"
        )
        findings = trial.alone(config, seconds, shell.say)
        risks = usable.problems(load(config))
    lines, good = trial.describe(findings)
    for text in risks:
        lines.append(f"! {text}")
    for line in lines:
        shell.say(line)
    if risks or not good:
        raise typer.Exit(1)
