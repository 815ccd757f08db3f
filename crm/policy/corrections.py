"""Finds the mistakes that only a finished plan shows, so that the next plan avoids them.

Theory of operation. The actions of a plan are created before their orderings have had any effect. So a finished plan
can show that an earlier choice was wrong. `schedule` then repeats the stage that made it and all later stages, with one
kind of correction at a time. The corrections of these later stages are forgotten, because their input has changed.

This ends, because each kind is limited. Live migrations only become fewer, and known restarts only more. A guest loses
and regains its probes once at most. Pointless restarts are left out in `POINTLESS_ROUNDS` rounds at most. One
that proves to be needed is never left out again. Bans of clones only become more, until they are given up for good.
Remote nodes are given up once.
"""

from enum import IntEnum, auto
from typing import Final

from crm.policy.actions.model import Action
from crm.policy.actions.plan import Plan
from crm.policy.actions.probes import restarting_guests, spared_guests
from crm.policy.graph import GraphWriter
from crm.policy.history.fencing import container_of
from crm.policy.model import Node, Resource
from crm.policy.ordering.futile_restarts import pointless_restarts
from crm.policy.ordering.migrations import delay_migrations
from crm.policy.ordering.promoted import left_unpromoted
from crm.policy.ordering.unexpected import kept_despite_restart
from crm.policy.ordering.unpaired import has_needless_ban

POINTLESS_ROUNDS: Final = 2
MAX_ROUNDS: Final = 1000
"""Limit of the plans for one decision. Most decisions need one plan. Only a fault of the engine reaches the limit."""


class Stage(IntEnum):
    """The stage with which the next round begins."""

    READ = auto()
    ASSIGN = auto()
    PLAN = auto()
    DONE = auto()


class Corrections:
    """What the earlier rounds of one decision have shown, for each stage."""

    def __init__(self) -> None:
        self.given_up: frozenset[str] = frozenset()
        """The remote nodes whose connection cannot be restored or kept."""
        self.bans: dict[tuple[Resource, Node], Resource] = {}
        """See `ordering.unpaired`."""
        self.of_plan = PlanCorrections()
        self._may_ban = True

    def learn(self, plan: Plan, writer: GraphWriter) -> Stage:
        """Note the first kind of mistake in a finished plan. Return the stage that has made it."""
        if self.of_plan.learn(plan, writer):
            return Stage.PLAN
        self.of_plan = PlanCorrections()
        if self._may_ban and (self._find_unpaired_instances(plan) or self._find_needless_ban(plan)):
            return Stage.ASSIGN
        self.bans, self._may_ban = {}, True
        return Stage.READ if self._find_unreachable_remotes(plan, writer) else Stage.DONE

    def _find_unpaired_instances(self, plan: Plan) -> bool:
        """Find the nodes on which an instance of an interleaved clone lacks its partner."""
        found = {where: first for where, first in plan.unpaired.items() if where not in self.bans}
        self.bans |= found
        return bool(found)

    def _find_needless_ban(self, plan: Plan) -> bool:
        """Give up all bans if one of them stops an instance that has a partner after all."""
        if has_needless_ban(plan, self.bans):
            self.bans, self._may_ban = {}, False
        return not self._may_ban

    def _find_unreachable_remotes(self, plan: Plan, writer: GraphWriter) -> bool:
        """Find the spared remote nodes whose connection gets no node, or whose container ends first."""
        spared = [node for node in plan.state.spared_remotes if node.name not in self.given_up]
        actions = writer.synapses if spared else []
        stopping = {action.rsc for action in actions if action.task == "stop" and not action.cleans_up}
        stopping -= {action.rsc for action in actions if action.task == "migrate_from"}
        found = {
            node.name
            for node in spared
            if container_of(node) in stopping or node.connection is None or not plan.node[node.connection.index]
        }
        self.given_up |= found
        return bool(found)


class PlanCorrections:
    """What the earlier plans for one assignment have shown."""

    def __init__(self) -> None:
        self.pointless: set[tuple[str, str]] = set()
        """Pairs of action keys in which the first action must not cause the second one."""
        self._doubtful: set[tuple[str, str]] = set()
        """Those pairs that are pointless only as long as their first action cannot happen."""
        self._needed: set[tuple[str, str]] = set()
        self._rounds_left = POINTLESS_ROUNDS
        self._not_live: dict[Resource, Action] = {}
        self._restarts: dict[Resource, Action | None] = {}
        """Each with its start in the plan that showed the restart. That action has the reason."""
        self._guests: dict[Resource, bool] = {}
        """By container: whether its restart replaces the probes in its guest."""

    def apply(self, plan: Plan) -> None:
        """Tell a new plan what the earlier ones have shown."""
        plan.not_live = dict(self._not_live)
        plan.known_restarts = dict(self._restarts)
        plan.restarting_guests = frozenset(container for container, replaces in self._guests.items() if replaces)

    def learn(self, plan: Plan, writer: GraphWriter) -> bool:
        """Note the first kind of mistake in a finished plan. Return whether there is one."""
        return (
            self._find_impossible_migrations(plan, writer)
            or self._find_probes_that_block_restarts(plan)
            or self._find_needed_restarts(writer)
            or self._find_pointless_restarts(plan)
            or self._find_overlooked_restarts(plan)
            or self._find_missing_probes(plan)
        )

    def _find_impossible_migrations(self, plan: Plan, writer: GraphWriter) -> bool:
        """Find the resources that must stop and start instead. The other migrations get their orderings here."""
        found = delay_migrations(plan, writer.synapses, writer.inputs)
        self._not_live |= found
        return bool(found)

    def _find_probes_that_block_restarts(self, plan: Plan) -> bool:
        """Find the guests whose restart forms a loop with a probe in them."""
        found = restarting_guests(plan) - self._guests.keys()
        self._guests |= dict.fromkeys(found, True)
        return bool(found)

    def _find_pointless_restarts(self, plan: Plan) -> bool:
        """Find the restarts whose cause changes nothing."""
        doubtful = pointless_restarts(plan) if self._rounds_left else {}
        found = doubtful.keys() - self._needed
        self._rounds_left -= bool(found)
        self.pointless |= found
        self._doubtful |= {pair for pair in found if doubtful[pair]}
        return bool(found)

    def _find_needed_restarts(self, writer: GraphWriter) -> bool:
        """Find the restarts that were left out, although their cause happens in this plan."""
        happening = {action.key for action in writer.synapses} if self._doubtful else set()
        found = {pair for pair in self._doubtful if pair[0] in happening}
        self._doubtful -= found
        self.pointless -= found
        self._needed |= found
        return bool(found)

    def _find_overlooked_restarts(self, plan: Plan) -> bool:
        """Find the resources whose restart showed only after their other actions were created."""
        found = left_unpromoted(plan) | kept_despite_restart(plan)
        self._restarts |= {rsc: plan.newest(rsc, "start") for rsc in found}
        return bool(found)

    def _find_missing_probes(self, plan: Plan) -> bool:
        """Find the guests that have lost their probes, but do not restart after all."""
        found = spared_guests(plan)
        self._guests |= dict.fromkeys(found, False)
        return bool(found)
