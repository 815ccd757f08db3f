"""Says which resource a service's address gets, for `crm protect` and the wizards alike."""

import re
from collections.abc import Iterable
from typing import Final

from agents.common.known_agents import CLOUD_ADDRESS, ROWS, Row
from agents.network.cloud import START_S

_PLAIN: Final = ROWS["IPaddr"]
ELASTIC_IP: Final = (
    "{ip} replaces the public address of the node that runs the service. Connections to that address end, also "
    "those of SSH. A node without a public address needs another way to the provider's API."
)


def choose_agent(*, by_provider: bool) -> Row:
    return CLOUD_ADDRESS if by_provider else _PLAIN


def format_operations(*, by_provider: bool) -> str:
    return f"op start timeout={START_S}s " * by_provider + "op monitor interval=10s timeout=20s"


def give_to_provider(statements: str, ips: Iterable[str]) -> str:
    """Return a wizard's statements in which the provider moves these addresses."""
    plain, moved = (format_operations(by_provider=each) for each in (False, True))
    for ip in ips:
        pattern = rf"{_PLAIN.name}( params ip={re.escape(ip)} .*?){plain}"
        statements = re.sub(pattern, rf"{CLOUD_ADDRESS.name}\1{moved}", statements, count=1, flags=re.DOTALL)
    return statements
