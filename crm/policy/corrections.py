"""Finds the mistakes that only a finished plan shows, so that the next plan avoids them.

Theory of operation. The actions of a plan are created before their orderings have had any effect. So a finished plan
can show that an earlier choice was wrong. The plan is then made again, with one kind of correction at a time.

This ends, because each kind is limited. Live migrations only become fewer, and known restarts only more. A guest loses
and regains its probes once at most. Pointless restarts are left out in `POINTLESS_ROUNDS` rounds at most. One
that proves to be needed is never left out again.
"""

from __future__ import annotations

from typing import Final

from crm.policy.actions.model import Action
from crm.policy.actions.plan import Plan
from crm.policy.actions.probes import restarting_guests, spared_guests
from crm.policy.graph import GraphWriter
from crm.policy.model import Resource
from crm.policy.ordering.migrations import delay_migrations
from crm.policy.ordering.pointless import pointless_restarts
from crm.policy.ordering.promoted import left_unpromoted
from crm.policy.ordering.unexpected import kept_despite_restart

POINTLESS_ROUNDS: Final = 2


class Corrections:
    """What the earlier plans for one assignment have shown."""

    def __init__(self) -> None:
        self.pointless: set[tuple[str, str]] = set()
        """Pairs of action keys in which the first action must not cause the second one."""
        self._doubtful: set[tuple[str, str]] = set()
        """Those pairs that are pointless only as long as their first action cannot happen."""
        self._needed: set[tuple[str, str]] = set()
        self._rounds_left = POINTLESS_ROUNDS
        self._not_live: dict[Resource, Action] = {}
        self._restarts: frozenset[Resource] = frozenset()
        self._guests: dict[Resource, bool] = {}
        """By container: whether its restart replaces the probes in its guest."""

    def apply(self, plan: Plan) -> None:
        """Tell a new plan what the earlier ones have shown."""
        plan.not_live = dict(self._not_live)
        plan.known_restarts = self._restarts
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
        self._restarts |= found
        return bool(found)

    def _find_missing_probes(self, plan: Plan) -> bool:
        """Find the guests that have lost their probes, but do not restart after all."""
        found = spared_guests(plan)
        self._guests |= dict.fromkeys(found, False)
        return bool(found)
