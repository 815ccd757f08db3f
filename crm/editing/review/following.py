"""Compute the transitions after the first one, such as promotions and what waits for them, until the cluster
is idle.
"""

from __future__ import annotations

from collections.abc import Iterator
from copy import deepcopy
from typing import Final

from lxml import etree

from crm.policy.forecast import until_idle
from crm.policy.schedule import Transition
from crm.rehearsal import assumed

MAX_RESOURCES: Final = 500
"""Maximum number of resources.

In larger clusters only the first transition is shown, because each one takes long to compute.
"""


def following(cib: etree._Element, first: Transition, now: int, *, masked: bool = True) -> Iterator[Transition]:
    """Yield the transitions after the first one. Assume that agents set their own values, such as promotion scores.

    `masked`: see `schedule`.
    """
    if first.idle or sum(1 for _ in cib.iter("primitive")) > MAX_RESOURCES:
        return
    copy = deepcopy(cib)
    assumed.agents_are_content(copy)
    yield from until_idle(copy, first, now, masked=masked)
