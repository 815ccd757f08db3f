"""Lets the route of an address's new holder beat the route that a dead node has left in the routers.

Theory of operation. A higher rank is announced as a better metric. A new holder takes a rank above the last one. It
writes that rank into a private attribute of every node, because the cluster forgets a dead node's own attributes. When
all older routes have expired, the holder returns to rank 0, so the ranks do not run out. No clocks are compared.

A file for each address brings the rank to the process that configures BIRD. The instances of a clone have no rank,
because ECMP needs equal metrics.
"""

import ipaddress
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.formats import routing_attributes
from agents.common.formats.routing_attributes import Address
from agents.network.routing.attributes import Attributes
from agents.network.routing.base_agent import load, save

OUTBID_S: Final = 5 * routing_attributes.MAX_HELLO_S
"""A router keeps a dead node's route for four hellos at most."""
FORGET_S: Final = OUTBID_S + 30
"""The other nodes keep the rank until the routers have surely heard rank 0."""


class Claim:
    """The rank of this node for one address."""

    def __init__(self, address: Address, folder: Path, attributes: Attributes) -> None:
        self._file = folder / str(address)
        self._name = routing_attributes.RANK.format(address.packed.hex())
        self._attributes = attributes
        self._finished = False
        self.rank = min(max(self._known().values(), default=0) + 1, routing_attributes.MAX_RANK)
        folder.mkdir(exist_ok=True)
        save(self._file, rank=self.rank)

    def renew(self, age_s: float) -> None:
        """Tell the rank to the nodes that lack it, or give it up when the claim is old enough."""
        if age_s < OUTBID_S:
            behind = [node for node, rank in self._known().items() if rank < self.rank]
            self._attributes.share(behind, self._name, str(self.rank))
        elif not self._finished:
            save(self._file, rank=0)
            self._finished = age_s >= FORGET_S
            if self._finished:
                told = [node for node, rank in self._known().items() if rank == self.rank]
                self._attributes.share(told, self._name, None)

    def _known(self) -> dict[str, int]:
        texts = self._attributes.of_all(self._name)
        return {node: int(text) if text.isdecimal() else 0 for node, text in texts.items()}


def release(address: Address, folder: Path) -> None:
    (folder / str(address)).unlink(missing_ok=True)


def read(folder: Path) -> dict[Address, int]:
    """Return the rank of each address that this node holds alone."""
    found = {}
    for file in sorted(folder.glob("*")):
        with suppress(ValueError, KeyError):  # The file is just being written or removed.
            found[ipaddress.ip_address(file.name)] = load(file)["rank"]
    return found
