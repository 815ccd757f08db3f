"""Records stops that nearly took their whole timeout. A stop that takes longer fails, and its node is fenced.

Theory of operation. The history of a resource has only its last operation, so the next start hides a slow stop. The
member that reports a stop therefore records its time in a transient attribute of the node, `slow-stop-RESOURCE`, in
milliseconds. For remote nodes, this is the member that is connected to them. The next stop that is quick removes the
attribute. Readers compare it with today's timeout, so a longer timeout ends the warning.
"""

from collections.abc import Iterator, Mapping
from typing import Final

lazy from lxml.etree import _Element

from crm.cib.settings import Reader

PREFIX: Final = "slow-stop-"
NEARLY: Final = 0.8
"""Part of its timeout that an operation may take without a warning."""
_ANNOYING_MS: Final = 1000
"""Stops below this time are never slow, whatever their timeout is."""


def after_stop(resource: str, took_ms: int, timeout_ms: int, attributes: Mapping[str, str]) -> dict[str, str | None]:
    """Return the change of the node's transient `attributes` after a successful stop. Empty if there is none."""
    name = f"{PREFIX}{resource.partition(':')[0]}"
    if took_ms >= max(_ANNOYING_MS, NEARLY * timeout_ms):
        return {name: str(took_ms)}
    return {name: None} if name in attributes else {}


def read(cib: _Element) -> Iterator[tuple[str, str, int]]:
    """Yield resource, node and milliseconds of each recorded slow stop."""
    reader = Reader.agreed(cib)
    for state in cib.iterfind("status/node_state"):
        for name, value in reader.transient(state).items():
            if name.startswith(PREFIX) and value.isdecimal():
                yield name.removeprefix(PREFIX), state.get("uname") or "", int(value)
