"""Assigns the members of a group to nodes, in order (spec: Assigning a group).

The first member has the scores of the whole group. Implicit colocations keep each later member with the one before it.
"""

from crm.policy.model import Group, Node, Resource
lazy from crm.policy.assign.state import Run


def assign_group(run: Run, rsc: Resource, prefer: Node | None, final: bool) -> Node | None:
    assert isinstance(rsc, Group)
    if run.settled[rsc.index] or run.busy[rsc.index]:
        return None
    run.busy[rsc.index] = True
    first = rsc.children[0]
    run.role[rsc.index] = run.role[first.index]
    run.show(rsc, "pcmk__group_assign")
    found: Node | None = None
    for member in rsc.children:
        node = run.assign(member, prefer, final)
        found = found or node
    run.next_role[rsc.index] = run.next_role[first.index]
    run.settled[rsc.index] = True
    run.busy[rsc.index] = False
    return found if rsc.colocated else None
