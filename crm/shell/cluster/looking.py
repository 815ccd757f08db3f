"""Implement `crm cluster status`, `health`, `links`, `doctor` and `metrics`: the state of this node and its network."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any, Final

import typer

from crm.api.client import socket_path
from crm.api.errors import ApiError
from crm.shell.cluster.daemons import answers, lack_vigild, load
from crm.shell.cluster.level import CONFIG, MARKS, ConfigPath, app, program
from crm.shell.shell import Shell, shell_of

_IN_THE_STATUS: Final = frozenset(("disabled", "no-devices", "not-running"))
"""Findings of `crm fencing check` that the status judges itself."""


@app.command()
def status(context: typer.Context) -> None:
    """Show this node's name, its cluster, its members, and where its daemons listen."""
    shell = shell_of(context)
    about = shell.live.call("status")
    shell.say(f"node {about.get('node')} of cluster {about.get('cluster')}, on {socket_path(shell.run_dir)}")
    view = about.get("view") or {}
    members = ", ".join(str(member.get("name")) for member in view.get("members", []))
    shell.say(f"view {view.get('id', 'none')}: {members or 'nobody'}")
    quorum = about.get("quorum") or {}
    shell.say(f"quorum: {'yes' if quorum.get('quorate') else 'no'} ({quorum.get('reason', '')})")
    shell.say(f"DC: {about.get('dc') or 'none'}; controller: {(about.get('controller') or {}).get('state', '?')}")
    shell.say(f"CIB: {about.get('version')}")
    watchdog = watchdog_line(shell.live.call("messaging.query", name="watchdog"))
    if watchdog:
        shell.say(watchdog)


def _listed(shell: Shell) -> list[str]:
    """Return the names of all nodes in vigil.toml and in the CIB."""
    return [str(node["name"]) for node in shell.live.call("membership")["nodes"]]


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
def health(context: typer.Context) -> None:
    """Check everything that must be right. Exit code 1: something is wrong."""
    from crm.shell.cluster.links import silent_links
    from crm.shell.status import show
    from crm.verbs.status.headline import shown_notices
    from crm.verbs.status.model import Level

    shell = shell_of(context)
    current = show.get(shell.session)
    offline = [node.name for node in current.nodes if node.state in ("offline", "UNCLEAN", "pending")]
    failed = sorted({failure.resource for failure in current.failures if not failure.ignored})
    known = {node.name for node in current.nodes}
    offline += [name for name in _listed(shell) if name not in known]
    errors = [notice.text for notice in shown_notices(current) if notice.level is not Level.NOTICE]
    down = [daemon.name for daemon in current.daemons if not daemon.running]
    if current.dc and not (down or shell.host):  # The check needs the agents of a node.
        errors += _fencing_errors(shell, {name for notice in current.notices for name in notice.about})
    silent = silent_links(shell.live.call("messaging.query", name="links")) if not down else []
    if not shell.host and lack_vigild(shell.run_dir):
        down.append(f"vigild, so a shutdown would get this node fenced. Start it:  {program()} cluster start")
    points: list[tuple[str, bool, str]] = [
        ("daemons of this node", not down, f"not running: {', '.join(down)}"),
        ("links", not silent, "; ".join(silent)),
        ("quorum", current.quorate, current.quorum_reason or "none"),
        ("DC", bool(current.dc), "none is elected"),
        ("nodes", not offline, f"not online: {', '.join(offline)}"),
        ("resources", not failed, f"failed: {', '.join(failed)}"),
        ("nothing in the way", not errors, " ".join(errors)),
    ]
    if not shell.host:
        unusable = _wrong_files(shell)
        points.append(("files of this node", not unusable, "; ".join(unusable)))
    for title, good, text in points:
        shell.say(f"{'good' if good else 'BAD '}  {title}{'' if good else ': ' + text}", MARKS)
    if not all(good for _, good, _ in points):
        raise typer.Exit(1)


def _wrong_files(shell: Shell) -> list[str]:
    """Return what is wrong with the files of this node, and which secret values it lacks."""
    from crm.shell.cluster import usable
    from crm.verbs import secrets

    lacking = secrets.lacking(shell.live.target, secrets.referred_to(shell.live.query_cib()))
    return [*usable.of_running(Path(socket_path(shell.run_dir)).parent), *lacking]


def _fencing_errors(shell: Shell, named: set[str]) -> list[str]:
    """Return the errors of `crm fencing check` that the status does not have, because only agents and devices know
    them.

    `named`: the nodes that notices of the status are about.
    """
    from crm.verbs import fencing

    try:
        findings = fencing.check(shell.live.target).findings
    except ApiError:
        return []  # A user may see the status without the right to ask devices.
    return [
        f"Fencing: {each.text}."
        for each in findings
        if each.severity == "error" and each.code not in _IN_THE_STATUS and each.subject not in named
    ]


@app.command()
def metrics(context: typer.Context) -> None:
    """Print this node's metrics in Prometheus format, even if no address for Prometheus is configured."""
    shell = shell_of(context)
    print(shell.live.call("metrics")["text"], end="")


@app.command()
def links(context: typer.Context) -> None:
    """Show the state, loss and round trip of each link to each node, measured from the heartbeats."""
    from crm.shell.cluster import links as words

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
    from crm.editing.review import self_starting
    from crm.shell.cluster import doctor as trial
    from crm.shell.cluster import usable

    shell = shell_of(context)
    shell.say("trying the network; this takes some seconds...")
    risks: list[str] = []
    if answers(shell.live):
        findings = trial.by_daemon(shell.live)
        risks = list((shell.live.call("status").get("quorum") or {}).get("risks") or ())
        if not shell.host:
            risks += _wrong_files(shell)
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
