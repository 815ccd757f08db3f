"""Chooses the ports of links. A link also listens on TCP, so it must not get the port of another service of Vigil."""

from __future__ import annotations

from itertools import count, islice
from typing import Final

from crm.config.model import DEFAULT_GATEWAY_PORT, DEFAULT_METRICS_PORT, DEFAULT_PORT

RESERVED: Final = frozenset((3121, 5411, DEFAULT_GATEWAY_PORT, 5413, 5414, DEFAULT_METRICS_PORT))
"""The default ports of remote nodes, invitations, network API, arbiter, web console and metrics."""


def link_port(number: int, first: int = DEFAULT_PORT) -> int:
    """Return the port of the link with this number. Link 0 has the port `first`."""
    free = (port for port in count(first, 2) if port == first or port not in RESERVED)
    return next(islice(free, number, None))
