"""Assigns each resource to a node, from state and constraints (docs/internals/policy-engine/assignment.md).

Read `primitive` first.

Theory of operation. `assign` computes the scores of all nodes for each resource (`criteria`), and adds the constraints
that follow from the structure of resources (`implicit`). Then it assigns the top-level resources one after the other.
To assign one, others may have to be assigned first. Each module handles one kind of resource (`primitive`, `group`,
`clone`, `bundle`) or one task (`colocate`: the effect of a colocation on its dependent; `gather`: the preferences of
dependents; `choice`: the choice of a node; `instances`, `promotion`: the nodes and roles of instances; `utilization`,
`running_first`: capacity). They share their data in a `Run`.
"""

import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import groupby

from crm.policy.assign import running_first
from crm.policy.assign.bundle import assign_bundle
from crm.policy.assign.clone import assign_clone
from crm.policy.assign.criteria import apply_criteria
from crm.policy.assign.group import assign_group
from crm.policy.assign.implicit import add_implicit_constraints
from crm.policy.assign.neutral_resources import NeutralResources
from crm.policy.assign.order import sort_resources
from crm.policy.assign.primitive import assign_primitive
from crm.policy.assign.running_first import Reserving
from crm.policy.assign.state import Run
from crm.policy.constraints.model import Colocation, Locations
from crm.policy.model import Assignment, ClusterState, Kind, NodeKind, Primitive
from crm.policy.render.scores import capacity_lines

_PROCEDURES = {
    Kind.PRIMITIVE: assign_primitive,
    Kind.GROUP: assign_group,
    Kind.CLONE: assign_clone,
    Kind.BUNDLE: assign_bundle,
}
_FRAMES_PER_RESOURCE = 8  # a chain of colocations nests this many calls for each of its links


def assign(
    state: ClusterState,
    locations: Locations,
    colocations: Iterable[Colocation],
    *,
    explain: bool = False,
    show_scores: bool = False,
    show_utilization: bool = False,
) -> Assignment:
    """Assign every resource to a node. Explanations, score lines and utilization lines are created only on request.

    A resource that has just arrived by live migration stays until its source is cleaned up. If it is to move on then,
    the others are placed as if it had. Otherwise they would move twice to balance the load.
    """
    begin = partial(
        Run,
        state,
        locations,
        list(colocations),
        _PROCEDURES,
        explain=explain,
        show_scores=show_scores,
        show_utilization=show_utilization,
    )
    with _deep_recursion(len(state.all_resources)):
        run = _sparing_incumbents(begin)
        leaves = (rsc for rsc in state.all_resources if isinstance(rsc, Primitive))
        if any(run.arrived_on(rsc) not in (None, run.node[rsc.index]) for rsc in leaves):
            run = _sparing_incumbents(partial(begin, final_nodes=run.node))
    return run.result


def _sparing_incumbents(begin: Callable[[], Run]) -> Run:
    """Return a complete assignment. It has reservations for running services if these save some of them."""
    run = _completed(begin(), Reserving.NOTHING)
    if run.crowded and (stopped := running_first.stopped(run)):
        again = _completed(begin(), Reserving.AMONG_EQUALS)
        run = again if running_first.stopped(again) < stopped else run
    if run.crowded and (pushed := running_first.pushed_aside(run)):
        again = _completed(begin(), Reserving.FROM_ALL)
        run = again if running_first.spares(again, run, pushed) else run
    return run


def _completed(run: Run, reserving: Reserving) -> Run:
    """Carry out all steps of an assignment."""
    apply_criteria(run)
    add_implicit_constraints(run)
    if run.strategy != "default":
        run.result.resource_order = sort_resources(run)
        running_first.reserve_unmanaged(run)
    _remember_candidates(run)
    run.quiet = NeutralResources(run)
    _assign_all(run, reserving)
    return run


def _remember_candidates(run: Run) -> None:
    """Store the nodes that are candidates before the assignment.

    Some orderings are about the candidates (spec: Internal orderings), and later bans add entries for other nodes.
    """
    unfencing, utilization = run.state.unfencing_in_use, run.strategy != "default"
    if unfencing or utilization:
        for rsc in run.state.all_resources:
            if isinstance(rsc, Primitive) and (unfencing or rsc.utilization):
                run.result.candidates[rsc] = frozenset(run.tables[rsc.index])


def _assign_all(run: Run, reserving: Reserving) -> None:
    lines = run.result.utilization_lines
    shown = [node for node in run.nodes if node.kind is not NodeKind.BUNDLE] if run.show_utilization else []
    lines += capacity_lines("Original", shown, run.capacity)
    if any(node.is_remote for node in run.nodes):
        for rsc in run.result.resource_order:
            if isinstance(rsc, Primitive) and rsc.is_connection:
                run.assign(rsc, rsc.partial_migration_target)
    if reserving is Reserving.FROM_ALL:
        running_first.reserve(run, run.result.resource_order)
    for _, equals in groupby(run.result.resource_order, key=lambda rsc: rsc.priority):
        tops = [rsc for rsc in equals if not (isinstance(rsc, Primitive) and rsc.is_connection)]
        if reserving is Reserving.AMONG_EQUALS:
            running_first.reserve(run, tops)
        for rsc in tops:
            run.assign(rsc)
    lines += capacity_lines("Remaining", shown, run.capacity)


@contextmanager
def _deep_recursion(resources: int) -> Iterator[None]:
    """Raise Python's recursion limit, because chains of colocations can be as long as the configuration."""
    before = sys.getrecursionlimit()
    sys.setrecursionlimit(max(before, before + _FRAMES_PER_RESOURCE * resources))
    try:
        yield
    finally:
        sys.setrecursionlimit(before)
