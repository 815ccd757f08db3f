"""Play the failures of many resources at once, where they cannot influence each other.

Theory of operation. One decision costs as much as the cluster is large, and each resource has a fault. So faults share
a forecast. Each has a region: the top-level resources that its recovery can reach. The regions of one batch do not
overlap, so each action belongs to one fault.

Regions are not wholly independent, because the policy engine balances the load of the nodes. A batch therefore counts
only if one of these holds. Its other faults are played alone.

- Every resource keeps its node in every decision. Then the load is the same as with each fault alone.
- No resource of the idle cluster owes its node to the load, as with `resource-stickiness`. The load may still choose
  the new node of a region that moves. That does not change the outcome if the region can only move as a whole.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from copy import deepcopy
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final

from lxml.etree import _Element

from crm.forecast.rehearsal import fault_simulation
from crm.forecast.rehearsal.fault_simulation import Stage, Times, Waiting
from crm.forecast.rehearsal.faults import Fault
from crm.forecast.rehearsal.votes import Votes
from crm.policy import inject
from crm.policy.actions.model import PSEUDO, Action
from crm.policy.affected_resources import AffectedResources
from crm.policy.agent_values import setters
from crm.policy.agent_values.readers import Readers
from crm.policy.assign import assign
from crm.policy.excerpt import ids_inside
from crm.policy.forecast import Round
from crm.policy.inject import OperationSpec
from crm.policy.model import INFINITY, Choice, Clone, Primitive
from crm.policy.schedule import Transition, schedule
from crm.policy.simulate import StatusSection
from crm.policy.values import add_scores, base_name, parse_score

_BY_LOAD: Final = frozenset((Choice.STAYS, Choice.CAPACITY, Choice.LOAD, Choice.NAME))
"""Ways to choose between nodes with the same score."""
_OF_NODES: Final = frozenset(("fence", "standby", "restart-container"))
"""Values of `on-fail` that concern all resources of a node."""
_COUNTS: Final = ("fail-count-", "last-failure-")


@dataclass(frozen=True, slots=True, eq=False)
class Failure:
    """The fault of a resource, and its region. `calm`: it changes no score, so the resource restarts where it is."""

    fault: Fault
    region: frozenset[str]
    calm: bool


class FailureBatch:
    """Plays faults in batches, all from the same idle stage."""

    def __init__(self, stage: Stage, now: int, votes: Votes, times: Times) -> None:
        self._stage = fault_simulation.anew(stage)
        self._now = now
        self._votes = votes
        self._times = times
        self._idle = schedule(stage.cib, now, masked=False)
        self._state, self._constraints = self._idle.state, self._idle.constraints
        self._ties = AffectedResources(self._state, self._constraints)

    def play(self, faults: Iterable[Fault]) -> Iterator[list[tuple[Failure, Stage]]]:
        """Yield the faults of each batch that counts, with their stages. Only the region of each stage is meant."""
        read = Readers(self._state, self._constraints).names
        if self._stage.restless or any(name.startswith((*_COUNTS, "master-")) for name in read):
            return
        failures = list(filter(None, map(self._failure, faults)))
        for calm in (True, False):
            for batch in _batches(each for each in failures if each.calm is calm):
                yield from self._of_batch(batch)

    def _failure(self, fault: Fault) -> Failure | None:
        """Return a fault with its region; None if it may reach the whole cluster."""
        state = self._state
        rsc, node = state.by_id.get(fault.what), state.nodes_by_name.get(fault.node.lower())
        if fault.kind != "resource" or not isinstance(rsc, Primitive) or node is None or node not in rsc.history:
            return None
        places = self._stage.placement.get(rsc.config_id, ())
        on_fail = state.operations.meta(rsc, "monitor", fault.interval_ms)[1].get("on-fail", "restart").lower()
        if on_fail in _OF_NODES or all(place.node != node.name for place in places):
            return None
        promotable = isinstance(rsc.top, Clone) and rsc.top.promotable
        calm = on_fail == "restart" and not promotable and rsc.fail_counts.get(node, 0) + 1 < rsc.migration_threshold
        top = rsc.outermost.id
        region = self._ties.restarting_with(top) if calm else self._ties.moving_with(top)
        return Failure(fault, region, calm) if self._far_reaching.isdisjoint(region) else None

    @cached_property
    def _far_reaching(self) -> frozenset[str]:
        """The resources that concern others without a constraint: by a node that they provide, or by an attribute."""
        leaves = [rsc for rsc in self._state.all_resources if isinstance(rsc, Primitive)]
        hosts = {rsc.outermost.id for rsc in leaves if rsc.is_connection or rsc.launcher or rsc.launched}
        return frozenset(
            hosts | self._ties.setters.intersection(rsc.outermost.id for rsc in leaves if setters.is_known(rsc))
        )

    def _of_batch(self, batch: Sequence[Failure]) -> Iterator[list[tuple[Failure, Stage]]]:
        if len(batch) < 2:
            return
        cib = deepcopy(self._stage.cib)
        self._fail(cib, (each.fault for each in batch))
        after, played = fault_simulation.settle(replace(self._stage, cib=cib), self._now, self._votes)
        shares = _shares(batch, played)
        if shares is not None and not after.restless and after.nodes == self._stage.nodes:
            if all(_assigned(each.transition) == self._idle_nodes for each in played):
                yield [(each, self._own(each, after, shares[each])) for each in batch]
                return
            if self._is_steady and not batch[0].calm:
                tied = {top for each in played for top in _placed_by_load(each.transition)}
                kept = (each for each in batch if tied.isdisjoint(each.region) or self._loose.isdisjoint(each.region))
                yield [(each, self._own(each, after, shares[each])) for each in kept]
                return
        # Calm faults hardly ever spoil a batch, so the few that do are worth a search.
        if batch[0].calm:
            yield from self._of_batch(batch[: len(batch) // 2])
            yield from self._of_batch(batch[len(batch) // 2 :])

    def _fail(self, cib: _Element, faults: Iterable[Fault]) -> None:
        """Do what `fault_simulation.fail` does for each fault, with one pass over the status section."""
        status, counts = StatusSection(cib, self._now), defaultdict[str, dict[str, str | None]](dict)
        histories = {
            (state.get("uname", "").lower(), history.get("id")): history
            for state in status.status.iterchildren("node_state")
            for history in state.iterfind("lrm/lrm_resources/lrm_resource")
        }
        for fault in faults:
            rsc, node = self._state.by_id[fault.what], self._state.nodes_by_name[fault.node.lower()]
            assert isinstance(rsc, Primitive)
            history = histories[node.name.lower(), rsc.history[node].id]
            spec = OperationSpec(fault.what, "monitor", fault.interval_ms, node.name, fault_simulation.FAILED)
            inject.add_result(history, spec, self._now)
            fault_simulation.keep_digest(history, spec)
            count, last = (f"{prefix}{fault.what}#monitor_{fault.interval_ms}" for prefix in _COUNTS)
            counts[node.name] |= {
                count: str(add_scores(parse_score(node.attributes.get(count)) or 0, 1)),
                last: str(self._now),
            }
        for name, values in counts.items():
            status.set_attributes(name, self._state.nodes_by_name[name.lower()].id, values)

    def _own(self, failure: Failure, after: Stage, rounds: Sequence[Sequence[Waiting]]) -> Stage:
        """Return the stage as if this fault had been the only one, as far as its region goes."""
        fault = failure.fault
        stage = fault_simulation.timed(after, rounds, self._times, fault.interval_ms)
        parts = {name for top in failure.region for name in self._parts[top]}
        placement = {name: after.placement[name] for name in parts if name in after.placement}
        doubts = tuple(each for each in after.doubts if each.resource in parts)
        return fault_simulation.unless_repaired(
            replace(stage, placement=placement, doubts=doubts), base_name(fault.what), fault.node
        )

    @cached_property
    def _parts(self) -> dict[str, set[str]]:
        return ids_inside(self._state)

    @cached_property
    def _idle_nodes(self) -> Counter[tuple[str, str]]:
        return _assigned(self._idle)

    @cached_property
    def _is_steady(self) -> bool:
        """Whether no change of the load can move a resource of the idle cluster."""
        return self._state.options.placement_strategy == "default" and not _placed_by_load(self._idle)

    @cached_property
    def _loose(self) -> frozenset[str]:
        """The resources for which it can matter to which of several equal nodes their region moves."""
        loose = (each for each in self._constraints.colocations if each.score < INFINITY or not each.influence)
        tops = {rsc.outermost.id for each in loose for rsc in (each.dependent, each.primary)}
        return frozenset(tops | {top.id for top in self._state.resources if isinstance(top, Clone)})


def _batches(failures: Iterable[Failure]) -> list[list[Failure]]:
    """Put each failure into the first batch in which its region is still free."""
    batches: list[tuple[set[str], list[Failure]]] = []
    for failure in failures:
        taken, batch = next((each for each in batches if each[0].isdisjoint(failure.region)), (set(), []))
        if not batch:
            batches.append((taken, batch))
        taken |= failure.region
        batch.append(failure)
    return [batch for _, batch in batches]


def _shares(batch: Sequence[Failure], played: Sequence[Round]) -> dict[Failure, list[list[Waiting]]] | None:
    """Return the actions of each fault, round by round. None if something has happened outside the regions."""
    owners = {top: each for each in batch for top in each.region}
    shares: dict[Failure, list[list[Waiting]]] = {each: [[] for _ in played] for each in batch}
    for number, one in enumerate(played):
        sharing: dict[Action, Iterable[Failure]] = {}
        for action, firsts in fault_simulation.waiting(one):
            owner = owners.get(action.rsc.outermost.id) if action.rsc is not None else None
            if owner is None and not action.flags & PSEUDO:
                return None
            # A pseudo action of no region, such as the end of all stops on a node, waits for each fault separately.
            own: dict[Failure, list[Action]] = {} if owner is None else {owner: list(firsts)}
            for first in firsts if owner is None else ():
                for each in sharing.get(first, ()):
                    own.setdefault(each, []).append(first)
            sharing[action] = own.keys()
            for each, its in own.items():
                shares[each][number].append((action, its))
    return shares


def _assigned(transition: Transition) -> Counter[tuple[str, str]]:
    leaves = (rsc for rsc in transition.state.all_resources if isinstance(rsc, Primitive))
    return Counter((rsc.config_id, node.name) for rsc in leaves if (node := transition.plan.node[rsc.index]))


def _placed_by_load(transition: Transition) -> set[str]:
    """Return the top-level resources of which a part had several nodes with the best score."""
    constraints = transition.constraints
    decisions = assign(transition.state, constraints.locations, constraints.colocations, explain=True).decisions
    return {rsc.outermost.id for rsc, decision in decisions.items() if decision.choice in _BY_LOAD}
