"""Implement `crm cluster invite`: wait on a member for a machine that joins with a token, and give it the configuration
and the keys."""

import sys
from pathlib import Path
from typing import Annotated, Any

import typer

from agents.common.ipc.errors import UNAVAILABLE, ApiError
from agents.common.process.waiting import poll
from crm.shell import textfile
from crm.shell.cluster import nodes
from crm.shell.cluster.level import CONFIG, ConfigPath, Force, app, program
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of
lazy from crm import config as configuration
lazy from crm.config.ports import INVITATION
lazy from crm.shell.cluster import daemons, firewall, handover, secret_files, service


@app.command()
def invite(
    context: typer.Context,
    node: Annotated[str, typer.Argument(help="The name of the node that joins.")],
    address: Annotated[
        list[str] | None,
        typer.Option("--address", help="Address of a new node, once for each link. The node is added first."),
    ] = None,
    listen: Annotated[
        str,
        typer.Option(
            "--listen", help="ADDRESS[:PORT] at which the new node reaches this one. Default: this node's address."
        ),
    ] = "",
    minutes: Annotated[int, typer.Option("--minutes", min=1, max=1440, help="Minutes to wait for the new node.")] = 15,
    config: ConfigPath = CONFIG,
    force: Force = False,
) -> None:
    """Let a machine join with one command.

    Prints a token for it, waits, and hands over the configuration and the keys.
    """
    shell = shell_of(context)
    try:
        known = configuration.load(config)
        if address and all(entry.name != node for entry in known.nodes):
            nodes.add_node(shell, node, address, force=force or shell.force)
            known = configuration.load(config)
    except configuration.ConfigError as error:
        raise ShellError(f"{config} cannot be used", tuple(str(error).splitlines())) from None
    names = [entry.name for entry in known.nodes]
    if node not in names:
        raise ShellError(
            f"the cluster has no node {node}; it has {', '.join(names)}. A new one is added with --address"
        )
    if node == known.node.name:
        raise ShellError(f"{node} is this machine")
    host, port = _where(listen or known.reachable_at(known.node))
    if config == CONFIG and not service.why_not():
        firewall.warn(shell, known, (node,))
    invitation = handover.Invitation(host, port)
    try:
        shell.say(f"on {node}, within {minutes} minute{'' if minutes == 1 else 's'}:\n")
        again = " --force" if _has_joined(shell, node) else ""
        shell.say(f"    {program()} cluster join --token {invitation.token}{again}\n")
        sys.stdout.flush()
        invitation.serve(
            {**_files(known, config, node), "secrets": _secrets(shell), "electorate": _electorate(shell)},
            minutes * 60,
            shell.warn,
        )
    finally:
        invitation.close()
    shell.say(f"{node} has joined")


def _has_joined(shell: Shell, node: str) -> bool:
    """Return whether the node has been a member before. If so, its old configuration must be replaced."""
    return daemons.answers(shell.live) and node in nodes.configured(shell)


def _files(known: Any, config: str, node: str) -> dict[str, Any]:
    """Return what a node needs: the configuration, the keys, and the arbiter's certificate if there is one."""
    try:
        files = {"vigil.toml": Path(config).read_text("utf-8-sig"), "keys": textfile.secret(str(known.key_file))}
        certificate = known.quorum.tie_breaker.certificate
        if certificate:
            files["certificate"] = Path(certificate).read_text("ascii")
    except OSError as error:
        raise ShellError(f"cannot read {error.filename}: {error.strerror}") from None
    return {"node": node, **files}


def _electorate(shell: Shell) -> dict[str, Any] | None:
    """Return the record of the nodes whose votes count now. None if the daemons do not run.

    The new node needs this record at its first start.
    """
    if not daemons.answers(shell.live):
        return None
    for _ in poll(daemons.START_LIMIT_S, daemons.POLL_S):
        try:
            standing: dict[str, Any] = shell.live.call("messaging.query", name="quorum").get("standing") or {}
        except ApiError as error:  # Right after `crm cluster init`, messaging may still be starting.
            if error.code != UNAVAILABLE:
                raise
            failure = error
        else:
            return standing.get("roll")
    raise failure


def _secrets(shell: Shell) -> dict[str, dict[str, str]]:
    """Return the secret parameters, which some resources need to run on the new node.

    Empty if the daemons do not run.
    """
    if not daemons.answers(shell.live):
        return {}
    found, missing = secret_files.read(shell.live.query_cib(), secret_files.by_daemon(shell.live))
    for each in missing:
        shell.warn(f"this node does not have the secret value of {each}; the new node will not have it either")
    return found


def _where(text: str) -> tuple[str, int]:
    host, colon, port = text.rpartition(":")
    if colon and port.isdecimal() and (":" not in host or host.startswith("[")):
        return host.strip("[]"), int(port)
    return text.strip("[]"), INVITATION
