"""Decides when a move without a lifetime is over (spec: The end of a move).

Theory of operation. Such a move (`crm.cib.records.passing_moves`) takes a service to another node once. It is over:

    done       the service has arrived, and stays there without the constraint
    given up   the cluster would not bring the service there, or the service has failed there

If the service would return at once, the constraint holds it on its new node, but never at the price of a service.
The DC removes the constraints of moves that are over. All facts are in the CIB, so a new DC comes to the same result.

A failover does not wait for that removal: `schedule` ignores the ban of a move if only the banned node can run the
service.

The agents of replicated data first demote the old primary, and choose the new one afterwards. So a move has `AGENTS_S`
for them, as long as a sound copy runs on a node to which it could lead.
"""

from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from functools import cached_property
from typing import Final, Protocol

from crm.cib.records import passing_moves
from crm.cib.records.passing_moves import PassingMove
from crm.policy.history.fencing import container_of
from crm.policy.model import Assignment, Bundle, Clone, ClusterState, Node, Primitive, Resource, Role
from crm.policy.related import related
from crm.policy.render.summary import Summary

AGENTS_S: Final = 300


class Decision(Protocol):
    """The parts of a `crm.policy.schedule.Transition` that tell how far a move is."""

    state: ClusterState
    assignment: Assignment
    summary: Summary


type Without[T] = Callable[[frozenset[str]], T]
"""Decides about the same CIB, as if it lacked the constraints with these ids."""


@dataclass(frozen=True)
class _Move:
    """The move of one resource in a decision. A forced move has two constraints: a preference and a ban."""

    decision: Decision
    constraints: tuple[PassingMove, ...]
    component: frozenset[str]
    """The ids of the resources that are connected with it."""

    @cached_property
    def aim(self) -> PassingMove:
        return max(self.constraints, key=lambda each: each.prefers)

    @cached_property
    def rsc(self) -> Resource:
        return self.decision.state.by_id[self.aim.resource]

    @cached_property
    def tied(self) -> list[Primitive]:
        return _leaves(self.decision.state, self.component)

    @cached_property
    def of_primary(self) -> bool:
        wanted = self.rsc.meta.get("target-role", "").lower() not in ("unpromoted", "slave")
        return self.aim.promoted or (isinstance(self.rsc, Clone) and self.rsc.promotable and wanted)

    @cached_property
    def present(self) -> set[Node]:
        """The nodes on which it serves now."""
        serving = (pair for pair in _parts(self.rsc) if not self.of_primary or pair[1].role is Role.PROMOTED)
        return {node for holder, _ in serving for node in holder.active_nodes}

    def planned(self, decision: Decision) -> set[str]:
        """Return the nodes on which it serves after a decision."""
        nodes, roles = decision.assignment.node, decision.assignment.next_role
        parts = _parts(decision.state.by_id[self.rsc.id])
        serving = (holder for holder, inner in parts if not self.of_primary or roles[inner.index] is Role.PROMOTED)
        return {node.name for holder in serving if (node := nodes[holder.index]) is not None}

    def leads_to(self, node: Node) -> bool:
        return (node.name.lower() == self.aim.node.lower()) == self.aim.prefers

    def is_met_by(self, nodes: Collection[Node]) -> bool:
        return (any if self.aim.prefers else all)(map(self.leads_to, nodes)) and bool(nodes)

    @cached_property
    def destinations(self) -> list[Node]:
        """The nodes to which it leads, without those that are away or on which the service has failed since."""
        state, tied = self.decision.state, set(self.tied)
        fresh = (each for each in state.failed_ops if each.entry.last_rc_change >= self.aim.begin_s)
        failed = {each.node for each in fresh if each.resource in tied and not each.ignored}
        there = (node for node in state.nodes if node.online and not (node.unclean or node.standby or node.shutdown))
        return [node for node in there if self.leads_to(node) and node not in failed]

    @cached_property
    def awaits_agents(self) -> bool:
        nodes = self.decision.assignment.node
        copies = (leaf for leaf in self.tied if isinstance(leaf.top, Clone) and leaf.top.promotable)
        places = {_machine(node) for leaf in copies for node in (*leaf.active_nodes, nodes[leaf.index]) if node}
        return self.decision.state.now < self.aim.begin_s + AGENTS_S and not places.isdisjoint(self.destinations)

    @cached_property
    def is_under_way(self) -> bool:
        """Whether the decision brings the service where it should go, or leaves it there."""
        planned = self.planned(self.decision)
        nodes = [node for node in self.decision.state.nodes if node.name in planned]
        return self.is_met_by(nodes) and any(node in self.destinations for node in nodes)

    @property
    def is_given_up(self) -> bool:
        if self.is_under_way or self.awaits_agents:
            return False
        # A service that is left alone, or has been stopped, makes its move when it can.
        is_left_alone = any(not leaf.managed or leaf.blocked for leaf in self.rsc.leaves())
        waits = is_left_alone or (self.aim.prefers and not self.planned(self.decision))
        return not (waits and self.destinations)

    @property
    def has_arrived(self) -> bool:
        changes = (each for each in self.decision.summary.changes if not each.blocked)
        busy = any(each.resource.outermost.id in self.component for each in changes)
        busy = busy or any(leaf.changing or leaf.dangling_sources for leaf in self.tied)
        managed = all(leaf.managed for leaf in self.rsc.leaves())
        return self.is_under_way and self.is_met_by(self.present) and managed and not busy


@dataclass(frozen=True, slots=True)
class Ends:
    """The constraints of the moves that are over, and of those that keep a service from returning."""

    over: tuple[PassingMove, ...] = ()
    holding: tuple[PassingMove, ...] = ()


def judge(decision: Decision, without: Without[Decision]) -> Ends:
    """Return what becomes of the moves in a decision."""
    moves = list(_read(decision))
    given_up = [move for move in moves if move.is_given_up]
    # The second decision must not hold up a failover.
    arrived = [] if decision.summary.fencing else [move for move in moves if move.has_arrived]
    if not arrived:
        return Ends(_constraints(given_up))
    free = without(_ids(arrived))
    leaving = {move.component for move in arrived if move.planned(free) != move.planned(decision)}
    costly = {each for each in leaving if _served(decision, each) < _served(free, each)}
    holding = [move for move in arrived if move.component in leaving - costly]
    done = [move for move in arrived if move.component not in leaving - costly]
    return Ends(_constraints([*given_up, *done]), _constraints(holding))


def without_harmful_bans[T: Decision](decision: T, without: Without[T]) -> T:
    """Return the decision, or one without the bans of moves that leave their service no node."""
    bans = (move for move in _read(decision) if not all(each.prefers for each in move.constraints))
    lacking = [move for move in bans if not move.awaits_agents and not _is_whole(move)]
    if not lacking:
        return decision
    free = without(_ids(lacking))
    harmful = [move for move in lacking if _served(decision, {move.rsc.id}) < _served(free, {move.rsc.id})]
    return free if len(harmful) == len(lacking) else without(_ids(harmful)) if harmful else decision


def deadlines(state: ClusterState) -> list[int]:
    """Return when the moves stop waiting for agents."""
    return [each.begin_s + AGENTS_S for each in passing_moves.read(state.cib)]


def _read(decision: Decision) -> Iterator[_Move]:
    state = decision.state
    known = [each for each in passing_moves.read(state.cib) if each.resource in state.by_id]
    numbers = related(state.cib) if known else {}
    for name in dict.fromkeys(each.resource for each in known):
        number = numbers.get(state.by_id[name].outermost.id)
        component = frozenset(top.id for top in state.resources if numbers.get(top.id) == number)
        yield _Move(decision, tuple(each for each in known if each.resource == name), component)


def _constraints(moves: Collection[_Move]) -> tuple[PassingMove, ...]:
    return tuple(each for move in moves for each in move.constraints)


def _ids(moves: Collection[_Move]) -> frozenset[str]:
    return frozenset(each.constraint for each in _constraints(moves))


def _leaves(state: ClusterState, names: Collection[str]) -> list[Primitive]:
    return [leaf for name in sorted(names) for leaf in state.by_id[name].leaves()]


def _parts(rsc: Resource) -> list[tuple[Primitive, Primitive]]:
    """Return pairs of the primitive that has the node, and the one that has the role. They differ in a bundle."""
    if isinstance(rsc, Bundle):
        return [(each.container, each.inner or each.container) for each in rsc.replicas]
    return [(leaf, leaf) for leaf in rsc.leaves()]


def _machine(node: Node) -> Node:
    """Return the host of a bundle's container. Any other node is its own machine."""
    container = container_of(node)
    hosts = container.active_nodes if container is not None and isinstance(container.outermost, Bundle) else ()
    return next(iter(hosts), node)


def _served(decision: Decision, names: Collection[str]) -> set[tuple[str, bool]]:
    """Return the primitives of these resources that get a node: each with False, and if it is promoted with True."""
    assignment = decision.assignment
    placed = [leaf for leaf in _leaves(decision.state, names) if assignment.node[leaf.index] is not None]
    promoted = (leaf for leaf in placed if assignment.next_role[leaf.index] is Role.PROMOTED)
    return {(leaf.config_id, False) for leaf in placed} | {(leaf.config_id, True) for leaf in promoted}


def _is_whole(move: _Move) -> bool:
    served = _served(move.decision, {move.rsc.id})
    return all((leaf.config_id, False) in served for leaf in move.rsc.leaves()) and bool(move.planned(move.decision))
