"""Computes the transition for a CIB at a given time. This module calls the stages of the policy engine in order.

`schedule` is a pure function: the same CIB and time give the same result, byte for byte. It never raises on bad input;
`Transition.problems` lists what was ignored or replaced with a default. The DC executes the graph from
`Transition.to_xml()`. `crm_simulate`, `crm why` and the simulator also read its other parts.

Stages (spec: Stages): unpack the CIB; read constraints; assign resources; create the plan; summarize; write the graph.
The plan begins with the actions that the status section makes necessary. Then come the orderings of constraints and
resources, changed definitions, probes, the actions of every resource, remote nodes and fencing. At last, the orderings
become relations, and their effects are propagated. If the finished plan shows a mistake, it is made again
(`crm.policy.corrections`).
"""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from lxml.etree import _Element

from agents.common.process.garbage import without_collection
from crm.policy import refused_migrations
from crm.policy.actions.collective import create_actions
from crm.policy.actions.definitions import DefinitionCheck, clear_removed
from crm.policy.actions.delayed_connections import await_unreached
from crm.policy.actions.fencing import create_fencing
from crm.policy.actions.model import Action
from crm.policy.actions.plan import Plan
from crm.policy.actions.probes import create_probes, hold_promotions
from crm.policy.actions.remote import mark_reconnects, order_remote
from crm.policy.actions.requested import create_lock_deletions, create_requested
from crm.policy.actions.successors import await_removed, mark_unseen_stops
from crm.policy.actions.unfinished import show_running_starts, unfinished_operations
from crm.policy.assign import assign
from crm.policy.assign.identity import alike_unique_clones, keep_running_instances
from crm.policy.assign.new_members import with_newcomers_banned
from crm.policy.constraints import move_ends
from crm.policy.constraints.backup_holds import with_backup_holds
from crm.policy.constraints.held_back import with_holds
from crm.policy.constraints.model import Colocation, Locations
from crm.policy.constraints.order import declare_constraints
from crm.policy.constraints.read import Constraints, read_constraints
from crm.policy.corrections import MAX_ROUNDS, Corrections, Stage
from crm.policy.graph import GraphWriter
from crm.policy.model import Assignment, ClusterState, Primitive, ReportItem
from crm.policy.ordering.apply import apply_orderings, order_probes
from crm.policy.ordering.internal import declare_internal
from crm.policy.ordering.migrations import finish_despite_aborts
from crm.policy.ordering.needs import declare_needs
from crm.policy.ordering.propagate import Propagation
from crm.policy.ordering.unpaired import with_unpaired_banned
from crm.policy.ordering.unprobed import await_probes
from crm.policy.ordering.validate import drop_invalid
from crm.policy.reasons.causes import Reason, reasons_of
from crm.policy.renamed_services import with_namesakes_banned
from crm.policy.render.summary import Summary, summarize
from crm.policy.state import unpack
from crm.policy.unfit import with_unfit_avoided


class Transition:
    """The planned actions, their order and their reasons.

    `synapses` has the actions in the order of the graph, and `inputs` those for which each one waits.
    """

    def __init__(
        self, constraints: Constraints, assignment: Assignment, plan: Plan, writer: GraphWriter, summary: Summary
    ) -> None:
        self.state = plan.state
        self.constraints = constraints
        self.assignment = assignment
        self.plan = plan
        self.writer = writer
        self.summary = summary
        self._xml: str | None = None

    @property
    def synapses(self) -> list[Action]:
        return self.writer.synapses

    @property
    def inputs(self) -> list[list[Action]]:
        return self.writer.inputs

    @property
    def problems(self) -> list[ReportItem]:
        """Problems in the CIB for which a default was used."""
        return self.state.problems

    @property
    def contradictions(self) -> list[str]:
        """Sentences about contradicting orderings: which ones were dropped, and which actions were left out because of
        them.
        """
        loops = [entry for entry in self.plan.unreachable if entry.in_loop]
        return [str(entry) for entry in (*self.plan.dropped, *loops)] + self.plan.problems

    @property
    def recheck_by(self) -> int | None:
        """Time at which to schedule again even if nothing happens, in epoch seconds. None if that is not necessary."""
        return self.writer.recheck_by()

    @property
    def idle(self) -> bool:
        """True if no action is needed."""
        return not self.writer.synapses

    # --- for whoever carries it out -----------------------------------------------------------------------------------

    def known_names(self) -> set[str]:
        """Return the ids and history names of all resources. Results are recorded under these names."""
        names = {rsc.id for rsc in self.state.all_resources}
        names.update(
            rsc.history_name
            for rsc in self.state.all_resources
            if isinstance(rsc, Primitive) and rsc.history_name is not None
        )
        return names

    def priority_of(self, action: Action) -> int:
        return self.writer.priority_of(action)

    def operation_key(self, action: Action) -> str:
        return self.writer.operation_key(action)

    def attributes(self, action: Action) -> dict[str, str]:
        return self.writer.attribute_values(action)

    def kind_of(self, action: Action) -> tuple[object, ...] | None:
        """Return a key that is equal for the same operation on different nodes.

        The `attributes` of such actions differ only by the node.
        """
        return self.writer.kind_of(action)

    def to_xml(self) -> str:
        """Return the `transition_graph` document."""
        if self._xml is None:
            with without_collection():
                self._xml = self.writer.text()
        return self._xml

    def reasons(self) -> list[Reason]:
        """Return why each action is required, blocked or left out."""
        return reasons_of(self.plan)


def schedule(
    cib: _Element,
    now: int,
    *,
    masked: bool = True,
    for_dc: bool = False,
    explain: bool = False,
    show_scores: bool = False,
    show_utilization: bool = False,
    without: frozenset[str] = frozenset(),
) -> Transition:
    """Decide where each resource runs, and return the necessary actions.

    `now` is in epoch seconds. `masked`: private parameters such as passwords may be hidden in this CIB. A difference in
    them alone then does not count. The cluster's own CIB hides no values. Its histories come from our own executor,
    whose digests leave out tracing. `for_dc` has no effect: every caller gets the graph that the DC carries out.
    `without`: ids of location constraints that do not count.
    """
    place = partial(assign, explain=explain, show_scores=show_scores, show_utilization=show_utilization)

    def decide(ignored: frozenset[str]) -> Transition:
        return _decide(cib, now, masked, place, without | ignored)

    with without_collection():
        return move_ends.without_harmful_bans(decide(frozenset()), decide)


def ends_of_moves(transition: Transition, *, masked: bool) -> move_ends.Ends:
    """Return what becomes of the moves that end by themselves. The CIB must still be that of the decision."""
    state = transition.state
    return move_ends.judge(transition, lambda ids: schedule(state.cib, state.now, masked=masked, without=ids))


def _decide(
    cib: _Element,
    now: int,
    masked: bool,
    place: Callable[[ClusterState, Locations, list[Colocation]], Assignment],
    ignored: frozenset[str],
) -> Transition:
    def read(given_up: frozenset[str]) -> tuple[ClusterState, Constraints]:
        state = unpack(cib, now, masked, given_up)
        state.recheck_candidates += move_ends.deadlines(state)
        refused_migrations.hold(state, held)
        constraints = read_constraints(state, ignored)
        safe = with_newcomers_banned(state, with_namesakes_banned(state, constraints.locations))
        constraints = replace(constraints, locations=with_backup_holds(state, with_holds(state, safe)))
        return state, replace(constraints, locations=with_unfit_avoided(state, constraints))

    held: frozenset[str] = frozenset()
    transition = _corrected(read, place)
    while more := refused_migrations.repeated(transition.state, transition.synapses) - held:
        held |= more
        transition = _corrected(read, place)
    return transition


def plan_transition(
    state: ClusterState, constraints: Constraints, assignment: Assignment, *, for_dc: bool = False
) -> Transition:
    """Return the transition that leads to an assignment of the caller. `for_dc` has no effect, as in `schedule`."""
    return _corrected(lambda _: (state, constraints), lambda *_: assignment)


def _corrected(
    read: Callable[[frozenset[str]], tuple[ClusterState, Constraints]],
    place: Callable[[ClusterState, Locations, list[Colocation]], Assignment],
) -> Transition:
    """Run the stages until their plan shows no mistake. Each round begins at the stage that has made the last one."""
    corrections, stage = Corrections(), Stage.READ
    for _ in range(MAX_ROUNDS):
        if stage <= Stage.READ:
            state, configured = read(corrections.given_up)
            read_problems = len(state.problems)
        if stage <= Stage.ASSIGN:
            del state.problems[read_problems:]
            constraints = replace(configured, locations=with_unpaired_banned(configured.locations, corrections.bans))
            assignment = place(state, constraints.locations, constraints.colocations)
            keep_running_instances(state, assignment, alike_unique_clones(state, constraints))
        problems = list(state.problems)
        plan = Plan(state, assignment)
        corrections.of_plan.apply(plan)
        propagation = _plan(plan, constraints, assignment, corrections.of_plan.pointless, problems)
        summary = summarize(plan)
        writer = GraphWriter(plan, propagation)
        writer.collect()
        stage = corrections.learn(plan, writer)
        if stage is Stage.DONE:
            break
    else:  # A plan with a known mistake must not run.
        raise RuntimeError(f"the plan still needs corrections after {MAX_ROUNDS} rounds")
    finish_despite_aborts(writer.synapses, writer.inputs)
    await_probes(plan, constraints.colocations, writer.synapses, writer.inputs)
    state.problems[:] = problems
    return Transition(constraints, assignment, plan, writer, summarize(plan) if plan.unreachable else summary)


def _plan(
    plan: Plan,
    constraints: Constraints,
    assignment: Assignment,
    pointless: set[tuple[str, str]],
    problems: list[ReportItem],
) -> Propagation:
    """Create all actions and their relations, and decide which actions are needed and possible."""
    create_requested(plan)
    replaced = declare_needs(plan, assignment)
    declare_constraints(plan, constraints.elements, constraints.references, constraints.colocations, problems, replaced)
    create_lock_deletions(plan)
    for rsc in plan.resource_order:
        declare_internal(plan, rsc)
    definitions = DefinitionCheck(plan, plan.state.digests, assignment)
    definitions.run()
    plan.adopt(assignment)
    plan.unfinished = unfinished_operations(plan)
    definitions.run_deferred()
    create_probes(plan)
    hold_promotions(plan)
    await_unreached(plan, constraints.colocations)
    clear_removed(plan)
    for rsc in plan.resource_order:
        create_actions(plan, rsc)
    await_removed(plan)
    mark_unseen_stops(plan)
    order_remote(plan)
    create_fencing(plan)
    apply_orderings(plan)
    show_running_starts(plan)
    propagation = Propagation(plan, assignment, pointless)
    propagation.block_unrunnable()
    order_probes(plan)
    propagation.run()
    propagation.await_counted_collectives()
    drop_invalid(plan)
    mark_reconnects(plan)
    return propagation


__all__ = ["Primitive", "Reason", "Transition", "plan_transition", "schedule", "without_collection"]
