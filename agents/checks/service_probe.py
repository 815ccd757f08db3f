"""Asks a service at its address, as a client would."""

import socket
import time
from collections.abc import Sequence
from typing import Final

from agents.checks.port_probe import leave_half_open
from agents.common.net import health_check
from agents.common.net.health_check import port_of, url_of

MAX_PORTS: Final = 4
"""Maximum number of ports that are asked. Each one behind a firewall costs a timeout."""
CONNECT_S: Final = 2.5
"""The kernel repeats a lost packet once in this time. It answers even if all programs are busy."""


def public_checks(ip: str, checks: Sequence[str], listens: Sequence[tuple[str, int]]) -> list[str]:
    """Return how a client would ask the service. Behind a proxy, the port of a check is not open to clients."""
    urls = {port_of(url): url for url in map(url_of, checks) if url}
    # The ports of a container belong to no process of its unit.
    ports = {port for host, port in listens if host in ("", ip)} or {*urls} or {port for _, port in listens}
    host = f"[{ip}]" if ":" in ip else ip
    return [
        urls[port]._replace(netloc=f"{host}:{port}").geturl() if port in urls else f"tcp://{host}:{port}"
        for port in sorted(ports, key=lambda port: (port not in urls, port))[:MAX_PORTS]
    ]


def ask(check: str, timeout_s: float = health_check.TIMEOUT_S, *, own: Sequence[str] = ()) -> str | None:
    """Return why a URL of `public_checks` fails, or "". None: the application is too slow to tell.

    `own`: the service's checks as they are configured. Many applications accept only the host names that they know.
    """
    url = url_of(check)
    assert url is not None
    if (refusal := _knock(url.hostname or "", port_of(url))) or url.scheme == "tcp":
        return refusal
    began = time.monotonic()
    problem = health_check.problem(check, timeout_s)
    named = next((each for each in own if public_checks(url.hostname or "", [each], ()) == [check]), None)
    if problem and named and time.monotonic() - began < timeout_s:
        problem = health_check.problem(named, timeout_s, address=url.hostname or "")
    return None if problem and time.monotonic() - began >= timeout_s else problem


def _knock(ip: str, port: int) -> str:
    try:
        with socket.socket(socket.AF_INET6 if ":" in ip else socket.AF_INET) as connection:
            leave_half_open(connection)
            connection.settimeout(CONNECT_S)
            connection.connect((ip, port))
    except TimeoutError:
        return f"no connection in {CONNECT_S:g} s"
    except OSError as error:
        return error.strerror or str(error)
    return ""
