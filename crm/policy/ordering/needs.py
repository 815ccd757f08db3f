"""Starts a service after its needs, and stops it before them (spec: Needs).

Theory of operation. Pacemaker's asymmetrical ordering marks a running group as unable to start, and turns a live
migration into a restart. So each member that has to start waits by itself, and the others are left alone. The stops are
only ordered: neither requires the other, so every new plan can finish what an earlier one has begun.
"""

from crm.policy import needs
from crm.policy.actions.model import ASYM, ORD
from crm.policy.actions.plan import Plan
from crm.policy.actions.store import can_migrate
from crm.policy.model import Assignment, Primitive, Resource, Role


def declare_needs(plan: Plan, assignment: Assignment) -> set[str]:
    """Declare the orderings of all needs. Return the ids of the constraints that these replace."""
    replaced = set()
    for service, own in needs.by_service(plan.state).items():
        leaves = [leaf for leaf in service.leaves() if not _migrates(assignment, leaf)]
        for need in own:
            needed = plan.state.by_id[need.needed]
            if needed.outermost is service:
                continue
            if (members := needs.members(needed)) != needed.leaves():
                needed = members[-1]  # A group with a stopped member never counts as started.
            if not need.restarts:
                replaced.add(need.constraint)
            for leaf in leaves:
                plan.declare_for_user(needed, need.action, leaf, "start", ORD | ASYM)
                if not _needs_recovery(needed):
                    plan.declare_for_user(leaf, "stop", needed, "demote" if need.action == "promote" else "stop", ORD)
    return replaced


def _migrates(assignment: Assignment, leaf: Primitive) -> bool:
    """Return whether a resource reaches another node by live migration."""
    target = assignment.node[leaf.index]
    is_well = bool(leaf.active_nodes) and not leaf.failed and not any(node.unclean for node in leaf.active_nodes)
    return can_migrate(leaf) and is_well and target is not None and leaf.active_nodes != [target]


def _needs_recovery(needed: Resource) -> bool:
    """Return whether a need has failed. Its recovery must not wait for an application that hangs without it."""
    serving = (leaf for leaf in needed.leaves() if leaf.role is not Role.UNPROMOTED)
    return any(leaf.failed or any(node.unclean for node in leaf.active_nodes) for leaf in serving)
