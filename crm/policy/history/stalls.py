"""Finds the resources that pass their monitors, but serve nobody while their node waits for something else.

Theory of operation. A recovery would do harm during such a stall, so the policy engine sees a healthy resource. For the
clients it is an outage like any other. The node tells it in an attribute. The status and the availability record both
read it here, so health, alerts and the report agree.
"""

import json
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from agents.common.formats.replication_record import CONDITION, HELD
from crm.policy.model import Node, Primitive
from crm.policy.replicas import drbd_states, keepers

PACKAGE_WAITS: Final = "#package-waits"
"""The node attribute with the primitives whose units wait for a package, and a sentence for each."""
DRBD_POLL_MS: Final = 5000
"""Time between two questions to DRBD."""
DATABASE_DOUBT_MS: Final = 10_000
"""A keeper tries a write every 5 s at the latest. By default it then waits for another 5 s before it reports that."""
_OF_COPY: Final = CONDITION.format("")


class Stall(NamedTuple):
    """`doubt_ms`: for how long it may have lasted before its node has told it."""

    cause: str
    doubt_ms: int = 0


def concerns(attribute: str) -> bool:
    is_of_copy = attribute.startswith((drbd_states.ATTRIBUTE, _OF_COPY)) or attribute.endswith(HELD.format(""))
    return attribute == PACKAGE_WAITS or is_of_copy


def text_of(waits: Mapping[str, str]) -> str | None:
    """Return the value of `PACKAGE_WAITS`. None: it is to be deleted."""
    return json.dumps(waits, sort_keys=True) if waits else None


def read(node: str, attributes: Mapping[str, str]) -> dict[str, Stall]:
    """Return the stalls of a node, by the id of the primitive. That of a promotable one counts only for its primary."""
    found = {
        name.removeprefix(drbd_states.ATTRIBUTE): Stall(f"DRBD holds back all writes on {node}", DRBD_POLL_MS)
        for name, value in attributes.items()
        if value == drbd_states.State.SUSPENDED and name.startswith(drbd_states.ATTRIBUTE)
    }
    for name in (each.removeprefix(_OF_COPY) for each in attributes if each.startswith(_OF_COPY)):
        if text := keepers.hindrance(name, attributes):
            found[name] = Stall(f"{node} {text}", DATABASE_DOUBT_MS)
    with suppress(KeyError, ValueError, AttributeError, RecursionError):
        found |= {name: Stall(f"on {node}, {cause}") for name, cause in json.loads(attributes[PACKAGE_WAITS]).items()}
    return found


class Stalls:
    """The stalls of some nodes. What a lost node has last said is not known to hold."""

    def __init__(self, nodes: Iterable[Node]) -> None:
        self._stalls = {node.name: read(node.name, node.attributes) for node in nodes if not node.is_lost}

    def of(self, rsc: Primitive) -> Stall | None:
        """Return why an instance serves nobody."""
        heard = (self._stalls.get(node.name, {}) for node in rsc.active_nodes)
        return next((each[rsc.config_id] for each in heard if rsc.config_id in each), None)
