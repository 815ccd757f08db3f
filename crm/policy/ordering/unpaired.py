"""Bans a clone from the nodes on which an interleaved ordering finds no partner for it (spec: Interleaving).

Orderings are applied after the assignment. By then, a service may have been colocated with the instance that now loses
its node, or this instance may have been chosen for promotion. The engine assigns again, and knows of the ban.

A ban can move the partners, too. If a running instance is then banned from a node that has a partner after all, the DC
gives up the bans. Otherwise it would stop the instance, and start it again with its next decision.
"""

from collections.abc import Mapping
from dataclasses import replace

from crm.policy.actions.plan import Plan
from crm.policy.constraints.model import Location, Locations
from crm.policy.model import INFINITY, Cause, Node, Resource
from crm.policy.ordering.interleave import instances_of

type Unpaired = Mapping[tuple[Resource, Node], Resource]
"""For a clone and a node: the clone or bundle that has no instance there."""


def with_unpaired_banned(locations: Locations, unpaired: Unpaired) -> Locations:
    """Return the locations with a ban for each instance that has lost its node."""
    bans = (Location(rsc, {node: -INFINITY}, Cause("unpaired", first.id)) for (rsc, node), first in unpaired.items())
    return replace(locations, records=[*locations.records, *bans])


def has_needless_ban(plan: Plan, unpaired: Unpaired) -> bool:
    """Return whether a running instance is banned from a node on which this plan has its partner."""
    return any(
        plan.location(partner) is node and not any(plan.blocked[leaf.index] for leaf in partner.leaves())
        for (rsc, node), first in unpaired.items()
        if node in rsc.active_nodes
        for partner in instances_of(plan, first)
    )
