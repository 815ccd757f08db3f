"""Assigns a primitive to a node, or undoes its assignment (spec: Procedure for a primitive).

Every assignment adds to the load of its node and reduces its free capacity. Undoing it restores both.
"""

from crm.policy.assign import utilization
from crm.policy.model import Bundle, Clone, Node, Primitive, Resource, Role
from crm.policy.render.scores import utilization_line
lazy from crm.policy.assign.state import Run


def assign_to(run: Run, rsc: Primitive, node: Node | None, final: bool, *, forced: bool = False) -> bool:
    """Assign a primitive to a node, or to none if the node cannot be used.

    Return whether it has a node (spec: Procedure for a primitive).
    """
    index = rsc.index
    table = run.tables[index]
    if node is not None and not forced and not (table[node] >= 0 and run.can_host(node)):
        node = None
    unassign(run, rsc)
    utilization.release(run, rsc)
    run.settled[index] = True
    if isinstance(rsc.parent, Clone) and isinstance(rsc.parent.parent, Bundle):
        run.effective.forget(rsc)
    if node is None:
        if final:
            run.next_role[index] = Role.STOPPED
            run.result.nowhere.add(index)
        return False
    run.node[index] = node
    run.assigned_score[index] = (
        node.base_score if forced else table[node]
    )  # forced: the node, not an entry (spec: Table of nodes)
    run.count(rsc, node, 1)
    utilization.take(run, rsc, node)
    if run.show_utilization:
        run.result.utilization_lines.append(utilization_line(rsc, node, rsc.utilization))
    return True


def unassign(run: Run, rsc: Resource) -> None:
    """Undo the assignment of a resource and of everything inside it."""
    run.settled[rsc.index] = False
    if not isinstance(rsc, Primitive):
        for child in rsc.children:
            unassign(run, child)
        return
    node = run.node[rsc.index]
    if node is not None:
        run.node[rsc.index] = None
        run.count(rsc, node, -1)
        utilization.take(run, rsc, node, -1)
