"""The node attribute in which a member tells what its services need and cannot get from it.

A member without a fault has no such attribute. `crm.health.node_health` writes it, and `crm.policy.unfit` acts on it.
"""

import json
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass
from enum import StrEnum
from typing import Any, Final

ATTRIBUTE: Final = "#unfit"
OPTION: Final = "leave-unfit-node"
"""The meta-attribute with which a service follows these faults."""
FENCE_AFTER_S: Final = 40
"""A node that cannot act is fenced after this time. It is longer than a freeze for a snapshot."""


class Kind(StrEnum):
    NETWORK = "network"
    ROUTE = "route"
    DISK = "disk"
    PROCESS = "process"


class Phase(StrEnum):
    FAILS = "fails"
    HANGS = "hangs"
    RECOVERED = "recovered"
    """The fault has just ended."""
    FLAPPING = "flapping"
    """It has ended, but it had come back before."""


@dataclass(frozen=True, slots=True)
class Fault:
    """One thing that a node lacks. `item`: the interface, the route's network, or the mount point."""

    kind: Kind
    item: str
    phase: Phase
    cause: str
    """A clause about the node, such as `eth0 has no carrier`."""
    users: tuple[str, ...] = ()
    """The top-level resources that need it."""
    holders: tuple[str, ...] = ()
    """Those of them that have their data or their address there."""
    fit: tuple[str, ...] = ()
    """The members that have done better in the same probe for as long as this fault must last before the services
    leave. An ended fault keeps its last ones."""
    inferred: bool = False
    """Only the silence of other machines shows it. Any other fault is certain."""
    own: bool = False
    """Another member has been fit during this fault, even if none is now. So the nodes do not have it in common."""
    isolated: bool = False
    """The neighbours and the other members are silent, too. So not even local clients may be served."""
    remounted: bool = False
    """A person has mounted it read-only. Its disk has no fault."""

    @property
    def is_active(self) -> bool:
        return self.phase in (Phase.FAILS, Phase.HANGS)

    @property
    def blocks_stops(self) -> bool:
        """Whether an order to stop would hang or fail. Only fencing can then end a service."""
        return self.phase is Phase.HANGS or (self.is_active and self.kind is Kind.PROCESS)


def text_of(faults: Iterable[Fault]) -> str | None:
    """Return the value of the attribute. None: it is to be deleted."""
    values = [asdict(each) for each in faults]
    return json.dumps(values, separators=(",", ":")) if values else None


def read(attributes: Mapping[str, str]) -> list[Fault]:
    """Return the faults in the attributes of a node. Damaged entries, and kinds of later releases, are left out."""
    found = []
    with suppress(ValueError, TypeError, RecursionError):
        for each in json.loads(attributes[ATTRIBUTE]) if ATTRIBUTE in attributes else ():
            with suppress(ValueError, TypeError, KeyError):
                found.append(_fault(each))
    return found


def _fault(value: Mapping[str, Any]) -> Fault:
    users, holders, fit = (tuple(map(str, value[name])) for name in ("users", "holders", "fit"))
    kind, phase = Kind(value["kind"]), Phase(value["phase"])
    inferred, own = bool(value.get("inferred")), bool(value.get("own", fit))  # Stored records may lack `own`.
    signs = inferred, own, bool(value.get("isolated")), bool(value.get("remounted"))
    return Fault(kind, str(value["item"]), phase, str(value["cause"]), users, holders, fit, *signs)
