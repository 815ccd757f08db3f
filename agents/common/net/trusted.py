"""The network in which a user lets data travel in clear text: `crm protect --trusted-network`."""

from ipaddress import ip_address, ip_network
from typing import Final

NONE: Final = "none"
"""Withdraws the trust."""


def spell(typed: str) -> str:
    """Return the usual spelling of the option's value. Raise ValueError with a text for the user."""
    if typed in ("", NONE):
        return typed
    try:
        if "/" in typed and "%" not in typed:
            return str(ip_network(typed, strict=False))
    except ValueError:
        pass
    raise ValueError(f"--trusted-network is {typed!r}; expected a network such as 10.0.2.0/24, or {NONE}")


def contains(network: str, address: str) -> bool:
    return ip_address(address) in ip_network(network)
