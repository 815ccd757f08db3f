"""Carries out the DC's orders to this member, and reports their results.

Theory of operation. An order begins when it is delivered, and is under way until its operation has ended. In a new
view, each member reports its orders that are under way, so that no DC gives them again. An order that the interlock
refuses ends at once, with a result that says why. The result of an operation, its fail count and the end of its action
are one message, so no member knows only a part of them.

A live migration changes what runs on another node. So it begins only when every member has confirmed the order.
Otherwise a source that is cut off could send a resource to a node where the rest of the cluster does not look for it.
The first start on a remote machine after a new connection waits in the same way. The other members would otherwise take
the machine for off, and its services would outlive the fencing of this member.

The whole history of a remote node replaces its pending operations. So an order to that node is not carried out if it
arrives while such a history is on its way. The cluster would forget the operation, and might start its resource
elsewhere.

Each message wakes the daemons of all members. So in a large transition, expected results wait a moment for the next
ones. The first results of a transition never wait, so a failover takes no longer.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from typing import Final

from crm.cib.history import CANCELLED, NOT_RUNNING, rc_of
from crm.cib.records import live_migrations, slow_stops
from crm.cib.states import State, state_of
from crm.core.controller import failures, membership, properties, remote, spare_checks, status
from crm.core.controller.effects import CibPort, Effect, Execute, Expect, Forget, Record
from crm.core.controller.interlock_guard import InterlockGuard
from crm.core.controller.messages import Changes, Order, Refusal, Result
from crm.core.controller.outbox import Outbox
from crm.core.controller.retained_state import RetainedState
from crm.core.controller.status import Attributes, ForgetOperation, ForgetResource, Operation, Update
from crm.core.controller.transitions.graph import CONNECTION, Action
from crm.core.controller.types import Identity, OperationReport
from messaging.types import View

LARGE: Final = 16
"""Number of orders to one member above which a transition counts as large."""
GATHER_MS: Final = 100
"""The longest time for which an expected result of a large transition waits for further ones."""


class LocalOrders:
    """The DC's orders that this member carries out, for itself and for the remote nodes that are connected to it."""

    def __init__(
        self, me: Identity, cib: CibPort, outbox: Outbox, guard: InterlockGuard, memory: RetainedState
    ) -> None:
        self._me = me
        self._cib = cib
        self._outbox = outbox
        self._guard = guard
        self._memory = memory
        self._under_way: dict[str, Order] = {}
        self._held: dict[int, Order] = {}
        """By ticket: orders that wait until every member has them."""
        self._known_as_up: set[str] = set()
        """The remote nodes of whose present connection every member has heard."""
        self._transition = 0
        self._begun = 0
        """Number of this member's orders in the transition of its latest order."""

    @property
    def under_way(self) -> Collection[Order]:
        return self._under_way.values()

    def needs_confirmation(self, order: Order) -> bool:
        """Return whether an order makes a resource active where the other members might not look for it.

        A connection does not migrate: the target opens its own. A guest ends with its host.
        """
        action = order.action
        if action.task == "migrate_to":
            return not action.is_of_connection
        unheard = bool(action.router) and action.node not in self._known_as_up
        return unheard and action.task in ("start", "promote") and action.node in self._cib.inventory.remote_machines

    def on_connected(self, node: str) -> None:
        """Note that this member has connected to a remote node, and that the others have not confirmed this yet."""
        self._known_as_up.discard(node)

    def begin(self, order: Order, transition: int, ticket: int | None = None) -> list[Effect]:
        """Execute an order of this transition. With a `ticket`, do so when that is `confirmed`."""
        order = self._with_arrival(order)
        self._under_way[order.transition_key] = order
        self._begun = self._begun + 1 if transition == self._transition else 1
        self._transition = transition
        fields = {
            "operation": order.action.task,
            "resource": _resource_of(order),
            "interval_ms": order.action.interval_ms,
            "number": transition,
        }
        record = Record("action", fields, order.cause)
        if ticket is None:
            return [record, Execute(order)]
        self._held[ticket] = order
        return [record]

    def announce(self, arrivals: Iterable[Action]) -> list[Effect]:
        """Tell the targets of live migrations what they get. An edit may change the definition meanwhile."""
        return [Expect(Order("", each)) for each in arrivals if each.executed_on == self._me.name]

    def waiting_for(self, node: str) -> list[Order]:
        """Return the orders to a node that wait until every member has them."""
        return [order for order in self._held.values() if order.action.node == node]

    def overtaking(self, orders: Iterable[Order]) -> set[str]:
        """Return the transition keys of the orders that a history on its way would erase from the status section."""
        routed = [order for order in orders if order.action.router == self._me.name]
        told = self._outbox.histories() if routed else ()
        affected = (order for order in routed if order.action.node in told)
        return {each.transition_key for each in affected if status.pending(each.action, each.transition_key)}

    def cancelled(self, order: Order, why: str) -> tuple[Record, Changes]:
        """Return a log record and the changes that end an order which has not begun. The DC then decides again."""
        fields = {"operation": order.action.task, "resource": _resource_of(order), "text": why}
        return Record("action_cancelled", fields, order.cause), self._not_begun(order, why)

    def confirmed(self, tickets: Iterable[int]) -> list[Effect]:
        """Execute the orders that have waited for these tickets."""
        orders = [self._held.pop(ticket) for ticket in tickets if ticket in self._held]
        self._known_as_up.update(order.action.node or "" for order in orders if order.action.router)
        return [Execute(order) for order in orders if order.transition_key in self._under_way]

    def cancel_unconfirmed(self, why: str, node: str | None = None) -> dict[int, tuple[Record, Changes]]:
        """End the orders that wait for a ticket, on one node or on all. Return their reports by ticket."""
        reports: dict[int, tuple[Record, Changes]] = {}
        for ticket, order in list(self._held.items()):
            if node in (None, order.action.node):
                del self._held[ticket]
                self.forget(order.transition_key)
                reports[ticket] = self.cancelled(order, why)
        return reports

    def may_wait_until_ms(self, report: OperationReport, now_ms: int) -> int | None:
        """Return until when a result may wait for further ones. None if it is urgent. Call this before `ended`."""
        expected = report.ok and report.transition_key in self._under_way
        return now_ms + GATHER_MS if expected and self._begun > LARGE and len(self._under_way) > 1 else None

    def forget(self, transition_key: str) -> None:
        """Forget an order whose result has been delivered."""
        self._under_way.pop(transition_key, None)

    def forget_those_on(self, node: str) -> None:
        """Forget the orders to a remote node that is not connected to this member any more."""
        self._under_way = {key: order for key, order in self._under_way.items() if order.action.node != node}

    def forgotten(self, updates: Iterable[Update]) -> Iterator[Forget]:
        """Yield the history that the executors of this node and of its remote nodes must delete.

        Another member has deleted it from the CIB.
        """
        mine, here = str(self._me.node_id), self._outbox.speaks_for
        for update in updates:
            match update:
                case ForgetResource(None, resource):
                    yield from (Forget(resource, None, "" if each == mine else each) for each in sorted(here))
                case ForgetResource(node_id, resource) if node_id in here:
                    yield Forget(resource, None, "" if node_id == mine else node_id or "")
                case ForgetOperation(node_id, resource, entry) if node_id in here:
                    yield Forget(resource, entry, "" if node_id == mine else node_id)
                case _:
                    pass

    def _with_arrival(self, order: Order) -> Order:
        """Return the order, with a note for the executor if the resource may have arrived by live migration.

        A search in the history takes time, so it is only made for resources that may be active here.
        """
        action = order.action
        if action.resource is None or not self._guard.is_taken(action.node or "", action.resource.id):
            return order
        if action.interval_ms:
            return order
        known = self._cib.history(action.node_id or action.node or "", action.resource.id)
        return replace(order, action=status.with_arrival(known, action))

    def refused(self, order: Order, refusal: Refusal) -> tuple[Record, Changes]:
        """Return a log record and the changes that report a refused order to the DC. The DC then decides again."""
        text = f"the interlock refuses it: {refusal}"
        fields = {"operation": order.action.task, "resource": _resource_of(order), "places": list(refusal.places)}
        changes = replace(self._not_begun(order, text), refused=(refusal,))
        return Record("interlock", {**fields, "text": text}, order.cause), changes

    def _not_begun(self, order: Order, why: str) -> Changes:
        """Return the changes that end an order which no executor has received."""
        action = order.action
        node_id = action.node_id or str(self._me.node_id)
        pending = ForgetOperation(node_id, _resource_of(order), f"pending-{action.history_key}")
        result = Result(order.transition_key, False, f"{action.key} on {self._me.name}: {why}")
        return Changes((pending,), (result,), causes=(order.cause,) if order.cause else ())

    def ended(self, report: OperationReport, epoch_s: int, view: View | None, on: str = "") -> tuple[Record, Changes]:
        """Return the result of an operation, its fail count and the end of its action as one message.

        `on` is the remote node whose executor ran the operation.
        """
        order = self._under_way.pop(report.transition_key, None)
        # A result without an order, such as a monitor that found a change, begins a new chain of causes.
        cause = order.cause if order is not None else self._memory.new_cause("op")
        identity, name = (on, on) if on else (str(self._me.node_id), self._me.name)
        if order is not None and self._is_outdated(order, report, identity):
            text = f"{order.action.key} began before a live migration to this node"
            report = replace(report, entry=None, op_status=CANCELLED, text=text)
        updates: list[Update] = []
        if report.resource is not None:
            for entry in (report.entry, report.failure_entry):
                if entry is not None:
                    updates.append(Operation(identity, name, report.resource, entry))
            forgotten = list(report.forget)
            if report.entry is None and report.failure_entry is None and not report.unheard:
                forgotten.append(f"pending-{report.resource.id}_{report.task}_{report.interval_ms}")
            updates += [ForgetOperation(identity, report.resource.id, entry) for entry in forgotten]
            if report.forget_resource:
                updates.append(ForgetResource(identity, report.resource.id))
            updates += spare_checks.replaced_finding(self._cib, report, identity, name)
            target = (report.entry or report.failure_entry or {}).get("migrate_target", "")
            connection = (report.resource.provider, report.resource.type) == CONNECTION
            if report.task == "migrate_to" and target and not connection:
                # The resource may have arrived, and the source's next operation erases the record of that. So the
                # earlier results of the target are outdated. A connection does not arrive: the target opens its own.
                there = membership.id_of(self._cib.document, view, target)
                updates.append(ForgetResource(there or target, report.resource.id))
            if failures.counts_as_failure(
                report.task, report.interval_ms, report.op_status, report.rc, report.target_rc
            ):
                updates.append(self._failure(report, identity, name, epoch_s))
                if connection and report.task == "start":
                    updates += remote.changes_when_unreachable(self._cib.document, report.resource.id)
            elif report.task == "stop" and order is not None:
                present = status.transient_attributes(self._cib.document, identity)
                took_ms, timeout_ms = _exec_ms(report), order.action.timeout_ms
                if slow := slow_stops.after_stop(report.resource.id, took_ms, timeout_ms, present):
                    updates.append(Attributes(identity, name, slow))
        result = Result(report.transition_key, report.ok, report.text or f"{report.task} gave exit code {report.rc}")
        fields = {
            "operation": report.task,
            "resource": report.resource.id if report.resource else "",
            "interval_ms": report.interval_ms,
            "rc": report.rc,
            "status": report.op_status,
            "ok": report.ok,
            "target_rc": report.target_rc,
            "exec_ms": _exec_ms(report),
            "text": report.text,
            **({"on": on} if on else {}),
        }
        withdrawn = () if report.sent else (report.transition_key,)
        changes = Changes(
            tuple(updates), (result,), causes=(cause,), load_percent=report.load_percent, withdrawn=withdrawn
        )
        record = Record("action_result", fields, cause)
        if report.postponed:
            shown = ("operation", "resource", "interval_ms", "text")
            record = Record("action_postponed", {name: fields[name] for name in shown}, cause)
        return record, changes

    def _is_outdated(self, order: Order, report: OperationReport, node_id: str) -> bool:
        """Return whether a probe has found nothing, but began before a live migration to this node.

        The resource may have arrived after the probe looked for it. So the node has to be probed again.
        """
        if not order.action.is_probe or report.resource is None or report.entry is None:
            return False
        if not self._guard.is_taken(order.action.node or "", report.resource.id):
            return False  # a later result has shown that it is not there
        arrives = state_of(self._cib.history(node_id, report.resource.id)) is State.ARRIVING
        return arrives and order.action.meta(live_migrations.ORDERED) is None and rc_of(report.entry) == NOT_RUNNING

    def _failure(self, report: OperationReport, identity: str, name: str, epoch_s: int) -> Attributes:
        assert report.resource is not None
        present = self._outbox.with_waiting(identity, status.transient_attributes(self._cib.document, identity))
        wanted = failures.failure_attributes(
            present,
            report.resource.id,
            report.task,
            report.interval_ms,
            start_is_fatal=properties.start_failure_is_fatal(self._cib.document),
            epoch_s=epoch_s,
        )
        return Attributes(identity, name, wanted)


def about_targets(reports: Changes, effective: Iterable[Update]) -> list[Update]:
    """Return the updates with which reports of live migrations delete the history on their targets.

    One member can speak for both ends of a migration, if at least one of them is a remote node.
    """
    operations = (each for each in reports.updates if isinstance(each, Operation))
    sources = {each.resource.id: each.node_id for each in operations if each.entry.get("operation") == "migrate_to"}
    deleted = (each for each in effective if isinstance(each, ForgetResource))
    return [each for each in deleted if sources.get(each.resource_id, each.node_id) != each.node_id]


def _resource_of(order: Order) -> str:
    return order.action.resource.id if order.action.resource else ""


def _exec_ms(report: OperationReport) -> int:
    """Return the run time of the agent from its history entry."""
    return int((report.entry or report.failure_entry or {}).get("exec-time", "0"))
