"""Finds the running operations that a new transition must wait for (spec: Unfinished operations).

Pacemaker's DC lets running operations end before it decides again. Vigil's DC also decides while they run: after a
change of the view, and during a slow stop. The history then shows a role that the resource is leaving, or has not
reached yet. So the graph contains the running operation again, and orderings make other actions wait for it. The DC
does not order it a second time (`crm.core.controller.dispatch`).
"""

from crm.policy.actions.model import ALWAYS, MIN
from crm.policy.actions.plan import Plan
from crm.policy.model import Node, Primitive, Resource


def unfinished_operations(plan: Plan) -> dict[Resource, tuple[str, Node]]:
    """Return the operation and its node for each managed resource whose role is changing on a healthy node."""
    found: dict[Resource, tuple[str, Node]] = {}
    for rsc in plan.state.all_resources:
        if not isinstance(rsc, Primitive) or rsc.changing is None:
            continue
        node = rsc.changing[1]
        # The source of a live migration is stopped, too. The resource is not active there any more.
        if plan.managed[rsc.index] and not plan.blocked[rsc.index] and plan.clean(node) and node in rsc.active_nodes:
            found[rsc] = rsc.changing
    return found


def show_running_starts(plan: Plan) -> None:
    """Put the pseudo-actions into the graph through which other resources wait for a running start.

    These are `start` and `running` of each group, clone and bundle around the primitive, the notifications
    after them, and the counters of `clone-min` and `require-all=false`. They stay optional like the start itself,
    because required ones would restart what runs already.
    """
    starting: set[Resource] = set()
    for leaf, (operation, _) in plan.unfinished.items():
        rsc = leaf if operation == "start" else None
        while rsc is not None:
            starting.add(rsc)
            rsc = rsc.parent
    for rsc in starting:
        if told := plan.notify_sets.get((rsc, "start")):
            # They become required only when the graph reaches the clone. Resources before it would not wait for them.
            told.post.flags |= ALWAYS
            told.confirmed_post.flags |= ALWAYS
        for action in plan.by_rsc[rsc.index]:
            if action.task not in ("start", "running"):
                continue
            if not isinstance(rsc, Primitive):
                action.flags |= ALWAYS
            for relation in action.outputs:
                if relation.bits & MIN:
                    relation.then.flags |= ALWAYS
