"""Find out who is behind a reverse proxy."""

from collections.abc import Sequence
from ipaddress import IPv4Network, IPv6Address, IPv6Network, ip_address

Network = IPv4Network | IPv6Network


def browser_address(peer: str, forwarded: Sequence[str], proxies: Sequence[Network]) -> str:
    """Return the address that failed logins are counted for.

    `peer` is empty on the Unix socket, which only an administrator can connect a proxy to. `forwarded`: the headers
    X-Forwarded-For. Each proxy appends its own peer there, so entries count from the right, up to the first that is no
    known proxy. The browser may have made up the rest.
    """
    found = ""
    for text in (*filter(None, [peer]), *reversed(",".join(forwarded).split(","))):
        try:
            address = ip_address(text.strip())
        except ValueError:
            break
        if isinstance(address, IPv6Address):
            address = address.ipv4_mapped or address
        found = str(address)
        if not any(address in each for each in proxies):
            break
    return found
