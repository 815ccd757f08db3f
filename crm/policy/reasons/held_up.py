"""Finds running services that have to stop, but wait for a resource that the cluster leaves alone."""

from dataclasses import dataclass
from typing import Final

from crm.policy.actions.model import OPTIONAL, RUNNABLE, Action
from crm.policy.model import Primitive
from crm.policy.reasons.hands_off import why_hands_off
from crm.policy.reasons.words import listed
lazy from crm.policy.actions.plan import Plan
lazy from crm.policy.schedule import Transition

MAX_NAMED: Final = 8
"""Maximum number of services that a sentence names. The others are counted."""


@dataclass(frozen=True, slots=True)
class HeldUp:
    """The services on one node that cannot stop before `holder` has stopped. `why`: why that one is left alone."""

    node: str
    services: tuple[str, ...]
    holder: str
    why: str

    def __str__(self) -> str:
        return f"{listed(self.services, MAX_NAMED)} cannot stop on {self.node} before {self.holder}: {self.why}."


def held_up(transition: Transition) -> list[HeldUp]:
    """Return the services whose stop has to wait, for each node and each resource for which they wait."""
    plan = transition.plan
    found: dict[tuple[str, Primitive], list[str]] = {}
    for action in plan.actions:
        rsc, node = action.rsc, action.node
        if action.task != "stop" or action.flags & (OPTIONAL | RUNNABLE) or not isinstance(rsc, Primitive):
            continue
        if node is not None and plan.clean(node) and plan.managed[rsc.index] and (holder := _holder(plan, action)):
            found.setdefault((node.name, holder), []).append(rsc.config_id)
    return [
        HeldUp(node, tuple(dict.fromkeys(names)), holder.config_id, why_hands_off(transition.state, holder))
        for (node, holder), names in found.items()
    ]


def _holder(plan: Plan, stop: Action) -> Primitive | None:
    """Follow the actions that block a stop, up to the first resource that the cluster leaves alone."""
    seen: set[Action] = set()
    blocker = stop.blocker
    while blocker is not None and blocker not in seen:
        if isinstance(blocker.rsc, Primitive) and not plan.managed[blocker.rsc.index]:
            return blocker.rsc
        seen.add(blocker)
        blocker = blocker.blocker
    return None
