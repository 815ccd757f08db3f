"""Bans a clone from the nodes on which an interleaved ordering finds no partner for it (spec: Interleaving).

Orderings are applied after the assignment. By then, a service may have been colocated with the instance that now loses
its node, or this instance may have been chosen for promotion. A running DC assigns again, and knows of the ban.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from crm.policy.actions.plan import Plan
from crm.policy.constraints.model import Location, Locations
from crm.policy.model import INFINITY, Cause

_KIND: Final = "unpaired"


def with_unpaired_banned(plan: Plan, locations: Locations) -> Locations | None:
    """Return the locations with a ban for each instance that has lost its node. None if no ban is new."""
    if not plan.unpaired:
        return None
    known = {(each.resource, node) for each in locations.records if each.cause.kind == _KIND for node in each.scores}
    bans = [
        Location(rsc, {node: -INFINITY}, Cause(_KIND, first.id))
        for (rsc, node), first in plan.unpaired.items()
        if (rsc, node) not in known
    ]
    return replace(locations, records=[*locations.records, *bans]) if bans else None
