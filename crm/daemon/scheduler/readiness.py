"""Decides whether a member has to have its policy worker ready. A worker takes a quarter of a second to start.

The DC always has one. Another member needs none while it hears the DC, because a silent DC is *late* for some time
before it is lost. Only the member that would follow it then starts a worker, so that a failover costs the others
nothing. If that time is too short for a start, or messaging reports no late members, that member keeps its worker.
"""

from collections.abc import Collection, Mapping
from typing import Final

from crm.core.controller.election import Facts, successor

LEAST_WARNING_MS: Final = 1000
"""The time from "late" to "lost" that suffices for the start of a worker, also on a busy machine."""


def may_decide_soon(
    me: int, dc: int | None, facts: Mapping[int, Facts], late: Collection[int], warning_ms: int
) -> bool:
    """Return whether this member is the DC, or may become it before a worker could start.

    `facts`: those of the present view. `warning_ms`: for how long a member is late before it is lost.
    """
    if dc is None or dc == me:
        return True
    if dc not in late and warning_ms >= LEAST_WARNING_MS:
        return False
    return successor([each for member, each in facts.items() if member != dc and member not in late]) == me
