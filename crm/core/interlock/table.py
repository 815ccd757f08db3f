"""The interlock: refuses an order that could make a resource active in too many places, whichever part has decided it.

Theory of operation. A railway has an interlock beside the timetable. The interlock is small and does not know the aims
of the timetable. It refuses movements that would collide. In a cluster, the policy engine is the timetable. This module
remembers for each node which resources **may** be active there. Each such pair of node and resource is a place:

- A start, a promotion and a live migration take a place when they are ordered, not when they succeed.
- A place becomes free when nothing can be active there any more. The node has reported a successful stop, or has found
  nothing running. Or the node is off, because it was fenced or an operator has confirmed it. Or it has left the cluster
  cleanly, and did not leave the resource running in maintenance. A failure, a timeout or a deleted history frees
  nothing. `crm.core.controller.interlock_guard` says how the options of the administrator change this.
- If an order never reached its executor, the places that only this order had taken become free again (see `withdrawn`).
- A lost node may have started any resource that had no place on the remaining nodes when it was lost. They may never
  have received the order. If the resource had a place there, the lost node would first have had to fence them. The lost
  node may also be the only one that had heard of a stop. So a report that is sent again counts as older than the loss.
- Each node knows its own resources best. When a view begins, the report of each member replaces what others remember
  about it, except for resources that may have arrived or started without its knowledge. For an absent node, all members
  use the data of one member: the one whose CIB was chosen, if it knows that node.

Every member gets the same orders and results in the same order. So all have the same table, and the next DC knows as
much as the last one.

A `Step` is one place that an order takes. It has a limit for the number of places of its resource: one, or
`promoted-max` for the promoted role. Some resources may start anywhere, without a step: clones, fence devices, and
connections to remote nodes. The two ends of a live migration may share a resource. The cluster does not start unmanaged
resources. If one is found in two places, it keeps each of them until that place becomes free.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

Row = Mapping[str, Collection[str] | None]
"""The resources that may be active on one node, or were last active there.

Each has the orders that may still make it active, as `NODE KEY`: NODE is the one that executes the order. Without such
orders, it may be active all the same. None: the resource was last on this node, but is not active.
"""


@dataclass(frozen=True, slots=True)
class Step:
    """A place that an order takes, because it may make the resource `what` active on `node`.

    `limit`: the number of nodes on which it may be active at a time. `shared_with`: the other end of a live migration.
    """

    order: str
    what: str
    node: str
    limit: int = 1
    shared_with: str = ""


class Interlock:
    """Refuses orders that could make a resource active in too many places, whatever the policy engine says.

    Nodes are identified by name. `rows` has an entry for each known node. It is None if nothing can be active there,
    because the node is off or has left.
    """

    def __init__(self) -> None:
        self.rows: dict[str, dict[str, set[str] | None] | None] = {}
        self._under_way: dict[str, set[str]] = {}
        """All orders in `rows`, each with the resources that it makes active.

        Most orders that end are probes, which are not here.
        """
        self._opened: dict[str, set[tuple[str, str]]] = {}
        """By order: the places (node and resource) that were free before it. The resource was not found there since.

        Empty after a new view, or when a node goes off. The places of earlier orders then stay taken if they never
        reached their executor.
        """
        self.changes = 0
        """A counter that rises whenever a place is taken or becomes free.

        While it stays the same, `rows` has the same active resources.
        """
        self._released: set[str] = set()
        """Resources that became inactive in this view. Nodes that were lost before cannot know that."""

    def refusal(self, step: Step, lost: Collection[str] = ()) -> tuple[str, ...]:
        """Return the nodes that prevent this step, because the resource may be active there. Empty if it is allowed.

        `lost`: absent nodes that may have started resources unheard. Those that are known to be off do not count.
        """
        present = [row for node, row in self.rows.items() if row and node not in lost]
        held = any(row.get(step.what) is not None for row in present)
        released = step.what in self._released and any(step.what in row for row in present)
        unsure = () if held or released else (node for node in lost if self.rows.get(node, {}) is not None)
        holders = (node for node, row in self.rows.items() if row and row.get(step.what) is not None)
        others = sorted({*holders, *unsure} - {step.node, step.shared_with})
        return tuple(others) if len(others) >= step.limit else ()

    def take(self, step: Step) -> None:
        """Reserve a place for an order that was given."""
        for row in self.rows.values():
            if row and row.get(step.what, ()) is None:
                del row[step.what]
        row = self._row(step.node)
        if row.get(step.what) is None:
            self._opened.setdefault(step.order, set()).add((step.node, step.what))
        row[step.what] = {*(row.get(step.what) or ()), step.order}
        self._under_way.setdefault(step.order, set()).add(step.what)
        self.changes += 1

    def found(self, node: str, what: str, active: bool, private: bool = False) -> None:
        """Record whether a resource may be active on a node, as the node reports.

        Its place stays taken while an order under way may still make it active.

        `private`: no lost node can know of this report. Without it, a lost node may have started the resource in a
        place that the report frees.
        """
        row = self._row(node)
        for order in (row.get(what) or ()) if active else ():
            self._opened.get(order, set()).discard((node, what))
        if active and row.get(what) is None:
            row[what] = set()
            self.changes += 1
        elif not active and row.get(what) == set():
            row[what] = None
            self.changes += 1
            if private:
                self._released.add(what)
            else:
                self._released.discard(what)

    def ended(self, order: str) -> None:
        """Forget an order that has ended. Call this before `found` for what was found at its end."""
        for what in self._under_way.pop(order, ()):
            for row in self.rows.values():
                if row and (orders := row.get(what)):
                    orders.discard(order)
        self._opened.pop(order, None)

    def withdrawn(self, order: str) -> None:
        """Forget an order that no executor has received, and free the places that only this order had taken.

        They stay taken if a view has begun or a node has gone off since the order.
        """
        opened = self._opened.get(order, set())
        self.ended(order)
        for node, what in opened:
            row = self.rows.get(node)
            if row and row.get(what) == set():
                del row[what]
                self.changes += 1

    def off(self, node: str) -> None:
        """Free all places on a node where nothing can be active any more: it was fenced, for example, or has left."""
        self._replace({**self.rows, node: None})

    def left(self, node: str, running: Collection[str]) -> None:
        """Free the places on a node that has left the cluster cleanly, except those of resources that still
        run there.
        """
        row = self.rows.get(node) or {}
        kept = {
            what: orders for what, orders in row.items() if orders is not None and what.partition(" ")[0] in running
        }
        self._replace({**self.rows, node: kept or None})

    def parted(self) -> None:
        """Begin a new view of the membership. A node that was just lost may have taken any place that was free."""
        self._released.clear()

    def agree(self, rows: Mapping[str, Row | None]) -> None:
        """Replace the table with the one on which all members of a new view have agreed."""
        self.parted()
        self._replace(rows)

    def _replace(self, rows: Mapping[str, Row | None]) -> None:
        """Replace the table. An order has ended if the node that executes it is off, or does not name it any more."""

        def is_named(order: str) -> bool:
            own = rows.get(order.partition(" ")[0], {order: (order,)}) or {}
            return any(order in (orders or ()) for orders in own.values())

        self.rows = {
            node: None if row is None else {what: _only(orders, is_named) for what, orders in row.items()}
            for node, row in rows.items()
        }
        self._under_way, self._opened = {}, {}
        for row in self.rows.values():
            for what, orders in (row or {}).items():
                for order in orders or ():
                    self._under_way.setdefault(order, set()).add(what)
        self.changes += 1

    def _row(self, node: str) -> dict[str, set[str] | None]:
        row = self.rows.get(node)
        if row is None:
            row = self.rows[node] = {}
        return row


def _only(orders: Collection[str] | None, is_named: Callable[[str], bool]) -> set[str] | None:
    return None if orders is None else set(filter(is_named, orders))
