"""Compute the transitions after the first one, such as promotions and what waits for them, until the cluster
is idle.
"""

from collections.abc import Iterator
from copy import deepcopy
from typing import Final

from lxml import etree

from crm.forecast.rehearsal import assumed
from crm.policy.agent_values import setters
from crm.policy.agent_values.effects import operations
from crm.policy.forecast import until_idle
from crm.policy.schedule import Transition

MAX_RESOURCES: Final = 500
"""Maximum number of resources.

In larger clusters only the first transition is shown, because each one takes long to compute. The start or stop of
an agent that sets attributes is followed all the same: its effects are all in later transitions.
"""


def following(
    cib: etree._Element, first: Transition, now: int, *, masked: bool = True, earlier: etree._Element | None = None
) -> Iterator[Transition]:
    """Yield the transitions after the first one. Assume that agents set their own values, such as promotion scores.

    `masked`: see `schedule`. `earlier`: the CIB before the edit.
    """
    measuring = any(setters.is_known(rsc) for _, rsc, _ in operations(first.synapses))
    if first.idle or (not measuring and sum(1 for _ in cib.iter("primitive")) > MAX_RESOURCES):
        return
    copy = deepcopy(cib)
    assumed.agents_are_content(copy, now)
    yield from until_idle(copy, first, now, masked=masked, earlier=earlier)
