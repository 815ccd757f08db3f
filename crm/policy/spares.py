"""Lists the checks with which one member keeps looking for resources on nodes where they do not run.

Theory of operation. A check is a look that records nothing (`crm.core.controller.spare_checks`). A member checks itself
and the remote nodes that are connected to it. The list also has the resources that run there now, because they may have
left by their turn. So it stays valid while resources move. Checks respect `resource-discovery`,
`enable-startup-probes`, maintenance and `is-managed`.

One round takes `spare-check-interval`. In a large cluster it takes longer, so that all members together make one check
for each resource in this time. Their cost is then a fixed small share of that of the monitors.
"""

from typing import Final

from crm.cib.history import NOT_RUNNING
from crm.cib.records.reprobes import STRETCH, WANTED, Keep
from crm.policy.graph import GraphWriter
from crm.policy.hosts import is_allowed, lowest_scores
from crm.policy.model import Node
from crm.policy.reprobe_triggers import Situation
from crm.policy.reprobes import is_sought, new_look
from crm.policy.schedule import Transition

FREE_CHECKS: Final = 100
"""The number of checks that fit into one interval, even if the cluster has fewer resources."""


def checks_of(transition: Transition, member: str) -> str:
    """Return the checks of a member as a graph without inputs. The transition is used up."""
    plan = transition.plan
    situation = Situation(plan.state, transition.synapses)
    managed = [alike for alike in situation.instances.values() if any(each.managed for each in alike)]
    nodes = [node for node in plan.state.nodes if plan.clean(node) and not node.maintenance]
    places = [(alike, node) for node in nodes for alike in managed if is_sought(plan, alike[0], node)]
    places = places if plan.options.enable_startup_probes else []
    idle = sum(not any(node in each.active_nodes for each in alike) for alike, node in places)
    scores = lowest_scores(transition.constraints.locations.records)
    writer = GraphWriter(plan, transition.writer.propagation)
    for alike, node in places:
        if _checker(node) == member:
            check = new_look(plan, alike[0], node, Keep.NOTHING)
            wanted = is_allowed(alike[0], node, scores, symmetric=plan.options.symmetric)
            check.add_meta({"op_target_rc": str(NOT_RUNNING), WANTED: str(wanted).lower()})
            writer.synapses.append(check)
            writer.inputs.append([])
    stretch = max(1.0, idle / max(FREE_CHECKS, len(managed)))
    return writer.text().replace("<transition_graph", f'<transition_graph {STRETCH}="{stretch:.3f}"', 1)


def _checker(node: Node) -> str | None:
    """Return the member that checks a node."""
    if node.connection is None:
        return node.name
    holders = node.connection.active_nodes
    return holders[0].name if len(holders) == 1 else None
