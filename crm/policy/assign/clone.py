"""Assigns the instances of a clone to nodes (spec: Procedure for a clone)."""

from crm.policy.assign import gather, instances, mirrors, promotion
from crm.policy.model import Clone, Node, Resource
lazy from crm.policy.assign.state import Run


def assign_clone(run: Run, rsc: Resource, prefer: Node | None, final: bool) -> Node | None:
    assert isinstance(rsc, Clone)
    # Before the clone counts as busy, because one of these may depend on it, and then assigns it.
    for colocation in () if run.settled[rsc.index] or rsc in run.following else mirrors.leading(run, rsc):
        run.following.add(rsc)
        run.assign(colocation.primary, prefer, final)
    if run.settled[rsc.index] or run.busy[rsc.index]:
        return None
    run.busy[rsc.index] = True
    if rsc.promotable:
        promotion.add_promotion_scores(run, rsc)
    for colocation in run.effective.of_dependent(rsc):
        run.assign(colocation.primary, prefer, final)  # a bundle that is settled shows its scores once more
    for colocation in run.effective.of_primary(rsc):
        gather.absorb(run, rsc, colocation, soft=True)
    run.show(rsc, "pcmk__clone_assign")
    run.children[rsc.index] = instances.sort_instances(run, rsc, run.children[rsc.index])
    instances.distribute(run, rsc, run.children[rsc.index], rsc.clone_max, rsc.clone_node_max)
    if rsc.promotable:
        promotion.choose_promoted(run, rsc)
    run.settled[rsc.index] = True
    run.busy[rsc.index] = False
    return None
