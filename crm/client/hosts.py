"""Reads the addresses of hosts as users type them, and explains why a host cannot be reached."""

import ipaddress
import re
from typing import Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError

DEFAULT_PORT: Final = 5412
MAX_PORT: Final = 65535
NO_ANSWER: Final = "no answer. Is the machine on, and TCP port {port} open?"
REASONS: Final = (
    (
        "CERTIFICATE_VERIFY_FAILED",
        "not a node of the cluster that made your certificate, or its key has been replaced since: "
        "make another certificate",
    ),
    ("SSL_ERROR_SSL", "another program listens there, not vigil-gateway. Check the port"),
    ("Connection refused", "no vigil-gateway listens there (systemctl enable --now vigil-gateway)"),
    ("No route to host", NO_ANSWER),
    ("Connection timed out", NO_ANSWER),
    ("Network is unreachable", "this machine has no route to that network"),
    (
        "Socket closed",
        "cannot be reached, because it closed the connection. journalctl -u vigil-gateway there says why",
    ),
    (
        "Connection reset",
        "cannot be reached, because it closed the connection. journalctl -u vigil-gateway there says why",
    ),
    ("resol", "no such host. Check the name, or use the address"),
    ("DNS", "no such host. Check the name, or use the address"),
)
"""Parts of gRPC's messages, and what they mean for the user."""


def target(host: str) -> tuple[str, int]:
    """Return the address for gRPC, and its port.

    Raise ApiError for anything but `HOST`, `HOST:PORT` and IPv6 addresses.
    """
    if _is_ipv6(host):
        return f"[{host}]:{DEFAULT_PORT}", DEFAULT_PORT
    match = re.fullmatch(r"(?:\[([^\]]+)\]|([\w.-]+))(?::(\d{1,5}))?", host)
    port = int(match[3] or DEFAULT_PORT) if match else 0
    if match is None or not 1 <= port <= MAX_PORT or (match[1] and not _is_ipv6(match[1])):
        text = f"{host}: not an address; expected a host such as n1, or with its port: n1:{DEFAULT_PORT}"
        raise ApiError(errors.BAD_REQUEST, text)
    return f"[{match[1]}]:{port}" if match[1] else f"{match[2]}:{port}", port


def reason(details: str, port: int) -> str:
    """Return why a host cannot be reached, from the details of gRPC's error."""
    for part, text in REASONS:
        if part in details:
            return text.format(port=port)
    return f"cannot be reached ({details.rpartition('last error: ')[2]})"


def _is_ipv6(text: str) -> bool:
    try:
        return ipaddress.ip_address(text).version == 6
    except ValueError:
        return False
