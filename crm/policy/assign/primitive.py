"""Assigns a primitive to a node (spec: Assigning a primitive).

Theory of operation. First, the colocations of the resource are applied: mandatory ones before optional ones, and of
these, those in which it is the dependent before those in which it is the primary. Primaries are assigned before their
dependents, recursively. A resource that is already being assigned is skipped. Then the scores are final, and a node is
chosen.
"""

from crm.cib.connections import UNREACHABLE
from crm.policy.assign import colocate, gather
from crm.policy.assign.choice import choose
from crm.policy.assign.settle import assign_to
from crm.policy.constraints.model import Colocation
from crm.policy.model import Cause, Choice, Node, NodeKind, Primitive, Resource, Role
lazy from crm.policy.assign.state import Run


def assign_primitive(run: Run, rsc: Resource, prefer: Node | None, final: bool) -> Node | None:
    assert isinstance(rsc, Primitive)
    index = rsc.index
    parent = rsc.parent
    if parent is not None and not run.busy[parent.index]:
        run.assign(parent, prefer, final)
    if run.settled[index]:
        return run.node[index]
    if run.busy[index]:
        return None
    run.busy[index] = True
    _apply_colocations(run, rsc)
    _respect_next_role(run, rsc)
    run.show(rsc, "pcmk__primitive_assign")
    if run.options.fencing_enabled and not run.state.has_fence_device:
        _freeze(run, rsc)
    if not run.managed[index]:
        run.next_role[index] = run.role[index]
        assign_to(run, rsc, run.current_node(rsc), final, forced=True)
        run.decide(rsc, run.node[index], Choice.UNMANAGED)
    elif run.options.stop_all_resources:
        run.decide(rsc, None, Choice.STOP_ALL)
        assign_to(run, rsc, None, final)
    else:
        node = choose(run, rsc, prefer)
        if not run.settled[index]:
            assign_to(run, rsc, node, final)
    if rsc.is_connection and rsc.remote_node is not None:
        _announce_remote(run, rsc, rsc.remote_node)
    run.busy[index] = False
    return run.node[index]


def _apply_colocations(run: Run, rsc: Primitive) -> None:
    primaries, dependents = run.effective.of_dependent(rsc), run.effective.of_primary(rsc)
    if not primaries and not dependents:
        return
    for mandatory in (True, False):
        for colocation in primaries:
            if colocation.mandatory is mandatory:
                follow(run, rsc, colocation)
        for colocation in dependents:
            if colocation.mandatory is mandatory:
                gather.absorb(run, rsc, colocation)


def follow(run: Run, rsc: Primitive, colocation: Colocation) -> None:
    """Apply one colocation in which `rsc` is the dependent (spec: Applying a colocation).

    An optional colocation is ignored if it would leave the resource no node.
    """
    kept = None
    if colocation.dependent_role is Role.PROMOTED or (colocation.score < 0 and not colocation.mandatory):
        kept = dict(run.tables[rsc.index])
    primary = colocation.primary
    if not run.settled[primary.index]:
        run.assign(primary)
    mark = len(run.result.contributions)
    colocate.apply(run, colocation, rsc, primary)
    if kept is not None and not run.has_room(run.tables[rsc.index]):
        run.changing(rsc)
        run.tables[rsc.index] = kept
        run.withdraw(rsc, mark)


def _respect_next_role(run: Run, rsc: Primitive) -> None:
    index = rsc.index
    if run.next_role[index] is Role.STOPPED:
        run.ban_everywhere(rsc, _why_stopped(run, rsc))
    elif run.next_role[index] > run.role[index] and not run.state.quorate and run.options.no_quorum_policy == "freeze":
        run.next_role[index] = run.role[index]


def _why_stopped(run: Run, rsc: Primitive) -> Cause:
    if rsc in run.unpaired:
        return Cause("no-partner", run.unpaired[rsc].id, run.unpaired[rsc].primary.id)
    if rsc.meta.get("target-role", "").lower() == "stopped":
        return Cause("target-role", rsc.id)
    return Cause("on-fail", rsc.id, "a failure (or its node) demands that it stays stopped")


def _freeze(run: Run, rsc: Primitive) -> None:
    """Treat a resource as unmanaged, because nothing may change without a fence device.

    This also affects later members of its group (spec: Effective colocations).
    """
    if run.managed[rsc.index]:
        run.managed[rsc.index] = False
        if rsc.parent is not None:
            run.effective.forget(rsc.parent)


def _is_unreachable(node: Node) -> bool:
    """Return whether the next attempt to connect to a remote machine is likely to fail.

    Services that were planned there would stay down during each attempt. A new decision follows a success.
    """
    return node.kind is NodeKind.REMOTE and node.let_go and UNREACHABLE in node.attributes


def _announce_remote(run: Run, connection: Primitive, node: Node) -> None:
    """Record whether a remote node can be used, now that its connection is assigned.

    Resources that are assigned later depend on it (spec: Assigning connections).
    """
    result = run.result
    if run.node[connection.index] is not None and run.next_role[connection.index] is not Role.STOPPED:
        result.online[node.index] = not _is_unreachable(node)
        if not node.seen:
            result.unclean[node.index] = False
    else:
        result.shutdown[node.index] = True
    run.refresh_available(node)
