"""Carries out the actions of the DC's transition: orders to members, requests to the fencer, and changes of the status
section.

Theory of operation. Each action that has begun belongs to a transition key, and ends with the result for that key. An
operation that an earlier transition has ordered, perhaps of another DC, is never ordered again while it runs. It is
pending in the status section. An action of the new transition with the same key on the same node uses its result.

Orders are sent in one message at a time. Actions that become ready while a message is on its way go together into the
next one.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final, Protocol

from lxml import etree

from crm.core.controller import remote, results_of_dc, status
from crm.core.controller.effects import CibPort, Effect, Record
from crm.core.controller.messages import Changes, Order, Orders, Result
from crm.core.controller.retained_state import Ordered, RetainedState
from crm.core.controller.status import ForgetResource, NodeState, Update
from crm.core.controller.transitions.engine import Run, Transition
from crm.core.controller.transitions.graph import Action, ActionKind
from crm.core.events import causes as causal

FENCING_RETRY_MS: Final = 500
"""Pause before a failed fencing is tried again; grows with each attempt."""
FENCING_PATIENCE_MS: Final = 5_000
"""Pause before the first attempt after `fencing-max-attempts` have failed. No earlier pause is longer."""


class Hands(Protocol):
    """The functions of the controller that the coordinator uses.

    `open`: whether the configuration can be changed now.
    """

    open: bool

    def publish(self, changes: Changes) -> list[Effect]: ...

    def order(self, orders: Orders) -> list[Effect]: ...

    def fence(self, action: Action, transition_key: str, delay_ms: int, cause: str) -> list[Effect]: ...


@dataclass(slots=True)
class Dispatch:
    """The actions of the DC's transition that have begun."""

    cib: CibPort
    memory: RetainedState
    hands: Hands
    busy: bool = False
    """Whether orders are on their way. Actions that become ready meanwhile are ordered together in the next message."""
    _bound: dict[str, list[int]] = field(default_factory=dict)
    """By transition key: the ids of the actions that end with the result for this key.

    Instances of an anonymous clone share their history on a node, so several actions can mean the same operation.
    """

    def ended(self, transition_key: str) -> list[int]:
        """Return the ids of the actions that wait for the result with this key, and forget them."""
        return self._bound.pop(transition_key, [])

    def forget_all(self) -> None:
        """Forget the actions that have begun, because their transition has ended."""
        self._bound.clear()

    def renumber(self, ids: Mapping[int, int]) -> None:
        """Keep the actions that go on in the next transition under new ids, and forget the others."""
        self._bound = {key: [ids[each] for each in numbers if each in ids] for key, numbers in self._bound.items()}

    def carry_out(self, transition: Transition, runs: Iterable[Run]) -> list[Effect]:
        """Carry out actions that are ready. `transition` is the one that they belong to."""
        effects: list[Effect] = []
        orders: list[Order] = []
        extra: list[Update] = []
        cause = causal.name_of(transition.causes)
        for run in runs:
            action, key = run.action, run.transition_key
            if action.kind is ActionKind.RESOURCE:
                under_way = self._under_way(action)
                if under_way is not None:
                    self._bound.setdefault(under_way, []).append(action.id)
                    continue
            if not action.no_wait:
                self._bound[key] = [action.id]
            if action.kind is ActionKind.PSEUDO:
                gone = remote.changes_when_off(action.node or "")
                effects += self.hands.publish(Changes(gone, (Result(key, True),), f"{action.node} is gone", True))
                continue
            match action.task if action.kind is ActionKind.CLUSTER else None:
                case "stonith":
                    failures_ms = FENCING_RETRY_MS * self.memory.fencing_failures.get(action.node or "", 0)
                    effects += self.hands.fence(action, key, min(failures_ms, FENCING_PATIENCE_MS), cause)
                case "clear_failcount":
                    effects += self.hands.publish(results_of_dc.cleared_failures(self.cib.document, action, key, cause))
                case "lrm_delete":
                    forget = ForgetResource(action.node_id, action.resource.id if action.resource else "")
                    effects += self.hands.publish(Changes((forget,), (Result(key, True),), action.key, True))
                case other:
                    if other == "do_shutdown" and action.node_id is not None and action.node is not None:
                        extra.append(NodeState(action.node_id, action.node, expected="down"))
                    orders.append(Order(key, action, cause))
                    if action.kind is ActionKind.RESOURCE:
                        pending = status.pending(action, key)
                        extra += [] if pending is None else [pending]
                        # A resource has no history before its probe. Searching for it would scan all other histories.
                        extra += [] if action.is_probe else status.lock(self._history(action), action)
                        self.memory.ordered[_known_as(action)] = key
        if orders:
            self.busy, arrivals = True, _find_arrivals(transition, orders)
            effects += self.hands.order(Orders(transition.number, tuple(orders), tuple(extra), cause, arrivals))
        return effects

    def _under_way(self, action: Action) -> str | None:
        """Return the transition key of the same operation, if an earlier transition has ordered it and it has not
        ended.
        """
        known = self.memory.ordered.get(_known_as(action))
        if known is not None:
            return known
        if action.resource is None or action.node_id is None or action.is_probe:  # a probe is not recorded as pending
            return None
        entry = status.entry_of(self._history(action), f"pending-{action.history_key}")
        key = None if entry is None else entry.get("transition-key")
        return None if key in self.memory.ended else key

    def _history(self, action: Action) -> etree._Element | None:
        """Return the history of the action's resource on its node."""
        if action.resource is None or action.node_id is None:
            return None
        return self.cib.history(action.node_id, action.resource.id)

    def give_up(self, transition: Transition, action: Action, epoch_s: int) -> list[Effect]:
        """Record a failed result, with its fail count, for an operation without a result."""
        if action.kind is not ActionKind.RESOURCE:
            return []
        key = transition.key_of(action)
        # The action may be waiting for an order of an earlier transition.
        for bound in [bound for bound, numbers in self._bound.items() if action.id in numbers]:
            self.memory.forget(bound)
            del self._bound[bound]
        causes = transition.causes
        fields = {"operation": action.key, "on": action.node, "number": transition.number}
        record = Record("action_lost", fields, causal.name_of(causes))
        lost = results_of_dc.no_result(self.cib.document, action, key, epoch_s, causes)
        return [record] if lost is None else [record, *self.hands.publish(lost)]


def _find_arrivals(transition: Transition, orders: Iterable[Order]) -> tuple[Action, ...]:
    """Return the `migrate_from` for each `migrate_to` among some orders. It has the parameters for the target."""
    sent = (each.action for each in orders if each.action.task == "migrate_to" and not each.action.is_of_connection)
    keys = {f"{each.key.removesuffix('_to_0')}_from_0" for each in sent}
    return tuple(each.action for each in (transition.graph.synapses if keys else ()) if each.action.key in keys)


def _known_as(action: Action) -> Ordered:
    """Return the key under which a running operation is stored."""
    return Ordered(action.executed_on or "", action.history_key, (action.node or "") if action.router else "")
