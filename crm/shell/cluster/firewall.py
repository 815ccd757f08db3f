"""Finds closed ports between this node and the others, and words the commands that open them.

A machine cannot try its own firewall. So each side tries the other one: `init` and `invite` the new node, `join` the
members. Nothing here changes a firewall.
"""

import socket
from collections.abc import Collection, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Final

from agents.checks.port_probe import Answer, knock, opening_commands
from crm.api.status_answer import StatusAnswer
from crm.config import ports
from crm.config.model import ABSENT, Config, Endpoint
from crm.shell.session import ShellError
lazy from agents.common.ipc.errors import ApiError
lazy from crm.admin.verbs.replicas import catching_up
lazy from crm.shell.shell import Shell

MAX_PARALLEL: Final = 64
HEARD_S: Final = 15
"""Time in which a node that has started meets the running members."""


@dataclass(frozen=True, slots=True)
class Trial:
    """The answers of one node on one link. UDP is only tried if TCP finds the port free: a daemon would not answer."""

    node: str
    end: Endpoint
    tcp: Answer
    udp: Answer | None = None

    @property
    def problem(self) -> str:
        where = f"port {self.end.port} of {self.node} ({self.end.host})"
        if self.tcp is Answer.ABSENT:
            return f"TCP {where} could not be tried: the machine is off, or its address is wrong"
        if Answer.REJECTED in (self.tcp, self.udp):
            return f"a firewall rejects {'TCP' if self.udp is None else 'UDP'} {where}"
        if self.tcp is Answer.SILENT:
            return f"TCP {where} does not answer: a firewall drops it, or the machine is off"
        return f"UDP {where} does not answer: a firewall drops it, or drops ICMP" if self.udp is Answer.SILENT else ""


def try_nodes(config: Config, only: Collection[str] | None = None) -> list[Trial]:
    """Try the ports of the other nodes, or of `only` these, on each link."""

    def one(way: tuple[str, Endpoint, Endpoint]) -> Trial:
        node, own, end = way
        tcp = knock(socket.SOCK_STREAM, own.host, end.host, end.port)
        udp = knock(socket.SOCK_DGRAM, own.host, end.host, end.port) if tcp is Answer.FREE else None
        return Trial(node, end, tcp, udp)

    ways = [
        (node.name, own, end)
        for node in config.nodes
        if node.name != config.node.name and (only is None or node.name in only)
        for link, own, end in zip(config.links, config.node.endpoints, node.endpoints, strict=False)
        if link.mode != "serial" and ABSENT not in (own.host, end.host)
    ]
    with ThreadPoolExecutor(MAX_PARALLEL) as threads:
        return list(threads.map(one, ways))


def commands(needed: Iterable[ports.Port], where: str = "on every node") -> list[str]:
    """Return the lines that tell how to open ports."""
    return [
        f"to open the ports, type {where} the line for its firewall:",
        *(f"  {name + ':':<12}{line}" for name, line in opening_commands(map(str, needed)).items()),
        "  (nftables: use the names of your table and chain, and add the rules to nftables.conf for the next boot)",
    ]


def advice(config: Config, trials: Sequence[Trial]) -> list[str]:
    """Return the problems, and the commands if a firewall may be their cause."""
    bad = [each for each in trials if each.problem]
    walled = any(each.tcp is not Answer.ABSENT for each in bad)
    return [*(each.problem for each in bad), *(commands(ports.between_nodes(config)) if walled else ())]


def warn(shell: Shell, config: Config, only: Collection[str] | None = None) -> list[Trial]:
    """Try the ports, and warn of closed ones. That refuses nothing, because the nodes meet as soon as they open."""
    trials = try_nodes(config, only)
    _print(shell, advice(config, trials))
    return trials


def warn_of_unheard(shell: Shell, config: Config, trials: Sequence[Trial]) -> None:
    """Warn if this node, which has just started, does not meet the members whose daemons have answered by TCP.

    Only that reveals UDP that a running member drops, and this machine's own firewall.
    """
    running = {each.node for each in trials if each.tcp is Answer.LISTENS}

    def unheard() -> str:
        try:
            members = StatusAnswer.ask(shell.live).members
        except ApiError, ShellError:
            members = []
        return " and ".join(sorted(running - set(members)))

    if running and (names := catching_up.wait(unheard, HEARD_S)):
        text = f"this node has not met {names} within {HEARD_S} s; a firewall is the usual cause (crm cluster doctor)"
        _print(shell, [text, *commands(ports.between_nodes(config))])


def _print(shell: Shell, lines: Sequence[str]) -> None:
    if lines:
        shell.warn("warning: " + "\n".join(lines))
