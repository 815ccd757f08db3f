"""Chooses the ports of links. A link also listens on TCP, so it must not get the port of another service of Vigil."""

from itertools import count, islice
from typing import Final, NamedTuple

from agents.common import known_agents
from crm.config.model import DEFAULT_GATEWAY_PORT, DEFAULT_METRICS_PORT, DEFAULT_PORT, Config

INVITATION: Final = 5411
RESERVED: Final = frozenset((3121, INVITATION, DEFAULT_GATEWAY_PORT, 5413, 5414, DEFAULT_METRICS_PORT, 6380)).union(
    *known_agents.peer_ports()
)
"""The default ports of remote nodes, invitations, network API, arbiter, web console, metrics, Redis, and agents."""


class Port(NamedTuple):
    """`number` may be a range, such as 5470-5479."""

    number: str
    protocol: str

    def __str__(self) -> str:
        return f"{self.number}/{self.protocol}"


def between_nodes(config: Config) -> list[Port]:
    """Return the ports that the firewall of each node must open for the others."""
    ends = (each for node in config.nodes for each in zip(config.links, node.endpoints, strict=False))
    numbers = {end.port for link, end in ends if link.mode != "serial"}
    links = [Port(str(each), protocol) for each in sorted(numbers) for protocol in ("tcp", "udp")]
    of_agents = (f"{each[0]}-{each[-1]}" if len(each) > 1 else str(each[0]) for each in known_agents.peer_ports())
    return [*links, *(Port(each, "tcp") for each in (str(INVITATION), *of_agents))]


def link_port(number: int, first: int = DEFAULT_PORT) -> int:
    """Return the port of the link with this number. Link 0 has the port `first`."""
    free = (port for port in count(first, 2) if port == first or port not in RESERVED)
    return next(islice(free, number, None))
