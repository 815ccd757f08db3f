"""Moves an address to a server, and waits until the provider says that it is there.

Theory of operation. Each round reads first, and changes only what is wrong. So a request whose answer was lost does no
harm, and an address that is already in place costs no change.
"""

from __future__ import annotations

from agents.providers.model import Cloud, Movable, Patience, ProviderError, Trouble


def assign(cloud: Cloud, ip: str, server_id: str, patience: Patience) -> Movable:
    """Return the address once only this server has it. Raise ProviderError."""
    given = False
    while True:
        try:
            address = cloud.find_address(ip, server_id)
            if address is None:
                raise ProviderError(Trouble.NOT_FOUND, f"{ip} is no address that the server {server_id} can get")
            if address.holders == (server_id,):
                return address
            if given:
                given = False
                raise ProviderError(Trouble.UNFINISHED, f"{ip} is at {', '.join(address.holders) or 'no server'}")
            cloud.give_address(address, server_id, patience)
            given = True
        except ProviderError as error:
            given = False
            patience.pause(error)
