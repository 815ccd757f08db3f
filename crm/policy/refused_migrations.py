"""Leaves a healthy service on its source after its live migration has failed (spec: A refused migration).

Theory of operation. Pacemaker stops such a service and starts it on the target, which reboots a virtual machine that
nothing was wrong with. Here the DC first looks at the source (`crm.policy.reprobe_triggers`). If the service runs
there, the failure causes no recovery. It still counts, and the status shows its reason.

The same migration would fail again. So if a plan has another one, the plan is made again with the service blocked on
its source, until a clean-up or the end of `failure-timeout`. A plan that stops the service for any other reason stays
as it is. If its node shuts down, the service stops and starts elsewhere.
"""

from collections.abc import Iterable

from crm.policy.actions.model import Action
from crm.policy.history.bans import add_score
from crm.policy.history.migration import has_stayed
from crm.policy.model import INFINITY, Cause, ClusterState


def repeated(state: ClusterState, actions: Iterable[Action]) -> frozenset[str]:
    """Return the ids of the resources that would migrate from a node on which they have stayed after a failure."""
    stayed = {(each.resource, each.node) for each in state.failed_ops if has_stayed(each.entry)}
    again = (each for each in actions if each.task == "migrate_to") if stayed else ()
    return frozenset(each.rsc.id for each in again if each.rsc is not None and (each.rsc, each.node) in stayed)


def hold(state: ClusterState, names: Iterable[str]) -> None:
    """Block these resources where they run. Their monitors go on."""
    for rsc in (state.by_id[name] for name in sorted(names)):
        rsc.managed, rsc.blocked, rsc.is_held = False, True, True
        for node in rsc.active_nodes:
            add_score(
                state, rsc, node, INFINITY, Cause("failure", rsc.id, f"its migration from {node.name} has failed")
            )
