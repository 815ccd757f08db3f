"""Stores the times at which an operation has failed, so that each failure can expire by itself (`failure-expiry=each`).

Theory of operation. Pacemaker's attributes have the number of failures and the time of the last one. For a single
failure that is enough. From the second one on, the node also keeps the times of all of them in a transient attribute,
`#failure-times-RESOURCE#OPERATION_INTERVAL`: epoch seconds, oldest first.
"""

from collections.abc import Mapping
from typing import Final

PREFIX: Final = "#failure-times-"
MAX_TIMES: Final = 100
"""Maximum number of times kept for one operation. Older failures expire together with the oldest one kept."""


def read(attributes: Mapping[str, str], operation: str) -> tuple[int, ...]:
    """Return the known times of failures, oldest first.

    `operation`: the part after `fail-count-` in the name of the attribute.
    """
    times = attributes.get(f"{PREFIX}{operation}") or attributes.get(f"last-failure-{operation}") or ""
    return tuple(int(time) for time in times.split() if time.isdecimal())


def after_failure(attributes: Mapping[str, str], operation: str, epoch_s: int) -> dict[str, str | None]:
    """Return the attribute to set after a further failure. Empty for the first one, where `last-failure` is enough."""
    times = (*read(attributes, operation), epoch_s)[-MAX_TIMES:]
    return {f"{PREFIX}{operation}": " ".join(map(str, times))} if len(times) > 1 else {}
