"""Connects the interlock (`crm.core.interlock`) with the cluster: translates orders, results and views for it.

Theory of operation. Every member passes all delivered messages to its interlock. Before a node carries out an order, it
asks its interlock. The facts at the beginning of each view contain what their sender knows. A *place* is a node where a
resource may be active. While it is taken, the resource cannot start elsewhere.

Which nodes count as lost depends on the status section and on the administrator's options. Without fencing, nothing
ever confirms that an absent node is off. So its places become free after `cut-off-grace`, in which it can stop its
resources. If resources may start before lost nodes are fenced (`requires` of any resource), only the known resources of
those nodes count. With `startup-fencing=false`, nodes that were never seen count as off.

For a remote node, the member that holds the connection reports what the executor there knows. The places of a remote
node stay taken until it was fenced or released, or until the resource that contains it can be active nowhere. If a
member has lost the connection, its orders to the remote node end when the node sends its whole history. The node takes
orders only from the member that is connected now.
"""

import sys
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from typing import Final

from lxml import etree

from crm.cib import xml
from crm.cib.connections import containers, remote_nodes
from crm.cib.history import is_pending, sorted_entries
from crm.cib.nvpairs import META
from crm.cib.settings import Reader
from crm.cib.states import State, found_inactive, state_of
from crm.core.controller import cleanup, membership, properties, remote, status
from crm.core.controller.election import Facts
from crm.core.controller.messages import Changes, Order, Orders, Refusal
from crm.core.controller.status import EraseNode, ForgetOperation, History, NodeState, Operation
from crm.core.controller.transitions.graph import CONNECTION, Action, ActionKind
from crm.core.interlock.table import Interlock, Row, Step
from messaging.types import View

ERROR: Final = "4"
"""The `op-status` of an operation whose agent has reported an error."""
Places = dict[str, dict[str, list[str] | None] | None]
"""The interlock's data in messages. By node and resource: the orders that may make the resource active there. None
instead of the orders: it is not active. None instead of the resources: the node is off."""

NOT_RUNNING: Final = "7"
UNSEEING: Final = ("2", "5")
PROMOTED: Final = ("8", "9", "191")
ARRIVING: Final = " arriving"
STARTS_EARLY: Final = frozenset(("nothing", "quorum", "unfencing"))
"""Values of `requires` with which a resource does not wait until nodes are fenced."""


class InterlockGuard:
    """The interlock of one node. `kept`: the value of `own` that an earlier crm process has stored."""

    def __init__(self, me: str, kept: Mapping[str, bool] | None = None) -> None:
        self._me = me
        self._interlock = Interlock()
        self._interlock.agree({me: {what: () if active else None for what, active in (kept or {}).items()}})
        self._let_go: dict[str, frozenset[str]] = {}
        """Nodes with the order to leave, and the unmanaged resources that they leave running."""
        self._forgiving: set[str] = set()
        """Transition keys of running orders whose failure is ignored (`on-fail=ignore`)."""
        self._remotes: tuple[object, frozenset[str]] = (None, frozenset())
        """Configured remote nodes, and the version of the configuration that has them.

        A search takes milliseconds, and orders come in thousands.
        """
        self._early: tuple[object, bool] = (None, False)
        """Whether a resource may start before lost nodes are fenced, and the version of the configuration that
        says so.
        """
        self._own: tuple[int, Mapping[str, bool]] = (-1, {})
        """The last result of `own`, and the interlock's number of changes at that time."""

    @property
    def own(self) -> Mapping[str, bool]:
        """The resources that were last active on this node, and whether each one may still be active."""
        changes, own = self._own
        if changes != self._interlock.changes:
            row = self._interlock.rows.get(self._me) or {}
            own = {what: orders is not None for what, orders in row.items()}
            self._own = self._interlock.changes, own
        return own

    def arrivals(self) -> list[str]:
        """Return the resources that a live migration may have brought to this node, unknown to its executor."""
        return [what.removesuffix(ARRIVING) for what, taken in self.own.items() if taken and what.endswith(ARRIVING)]

    def is_taken(self, node: str, what: str) -> bool:
        """Return whether something may be active on a node."""
        return (self._interlock.rows.get(node) or {}).get(what) is not None

    def taken_on(self, node: str) -> list[str]:
        """Return the resources that may be active on a node."""
        row = self._interlock.rows.get(node) or {}
        return sorted({what.partition(" ")[0] for what, orders in row.items() if orders is not None})

    def given_up(self, document: etree._Element) -> tuple[str, ...]:
        """Return the resources that had ended here when members were lost. These members may have started them."""
        lost = frozenset() if self._may_start_early(document) else status.lost_members(document)
        rows = (row for node, row in self._interlock.rows.items() if row and node not in lost)
        ended = {what for row in rows for what, orders in row.items() if orders is None and " " not in what}
        refusals = ((what, self._interlock.refusal(Step("", what, ""), lost)) for what in sorted(ended))
        return tuple(what for what, places in refusals if not lost.isdisjoint(places))

    # --- views -------------------------------------------------------------------------------------------------------

    def on_view(self, view: View) -> None:
        """Handle a new view. Nodes that left after a clean shutdown only have unmanaged resources.

        These keep their places, also when the node is back, until it has probed them. A node that was lost may have
        started any resource that was free to start.
        """
        self._interlock.parted()
        for node in self._let_go.keys() - _group(view):
            self._interlock.left(node, self._let_go.pop(node))

    def resume(self, history: Callable[[], str | None], active: Collection[str]) -> None:
        """Free the places of resources that the executor had stopped before this crm restarted.

        The other members may not know of these stops. `history` returns an `<lrm>` element. A probe that found nothing
        does not count, nor does a stop before a live migration to this node: the resource may have arrived since.
        """
        doubtful = {what.partition(" ")[0] for what, may_run in self.own.items() if may_run}.difference(active)
        text = history() if doubtful else None  # usually there are none, and a large history takes long
        lrm = () if text is None else etree.fromstring(text).iter("lrm_resource")
        wanted = (each for each in lrm if each.get("id") in doubtful)
        known = {resource.get("id", "") for resource in wanted if _was_stopped(resource)}
        stopped = {what for what in known if not self.is_taken(self._me, _arrival(what))}
        for what, may_run in self.own.items():
            if may_run and what.partition(" ")[0] in stopped:
                self._interlock.found(self._me, what, False)

    def facts(self, view: View, active: Iterable[str]) -> Places:
        """Return this member's knowledge for the others.

        `active`: the resources that the executor knows to run here.
        """
        known: dict[str, Row | None] = dict(self._interlock.rows)
        own = dict(known.get(self._me) or {})
        known[self._me] = {**own, **{what: own.get(what) or () for what in active}}
        return {node: None if row is None else _told(row) for node, row in known.items()}

    def on_synchronised(self, facts: Mapping[int, Facts], source: int, probed: Collection[str]) -> None:
        """Agree on where each resource may be active. All members come to the same result.

        The data of each member come from itself. Those of absent members come from `source`. A live migration
        to a member counts if any member knows of it. `probed`: the resources that a node which has booted is asked for
        (`Inventory.histories`). No report would ever free its places for other ones.
        """
        # Two parts of a cluster may have reached the same epoch with different configurations.
        self._remotes, self._early = (None, frozenset()), (None, False)
        remembered = facts[source].places
        rows: dict[str, Row | None] = {}
        # A source that has just restarted may know nothing about a remote node.
        for each in sorted(facts.values(), key=lambda each: each.node_id):
            rows = {**each.places, **rows}
        rows = {**rows, **remembered}
        for each in facts.values():
            own = each.places.get(each.name) or {}
            theirs = {} if each.node_id == source else remembered.get(each.name) or {}
            if each.cold and not each.same_boot:
                theirs = {what: orders for what, orders in theirs.items() if _history(what) in probed}
            arrived = _unheard(theirs, own, each.name, each.cold)
            # The source, too, may have been cut off when a live migration began.
            for other in sorted(facts.keys() - {source, each.node_id}):
                seen = facts[other].places.get(each.name) or {}
                arrived = {**_unheard(seen, own, each.name, cold=False), **arrived}
            rows[each.name] = {**own, **arrived}
        self._interlock.agree(rows)

    # --- orders and results ------------------------------------------------------------------------------------------

    def on_orders(self, message: Orders, document: etree._Element, view: View) -> dict[str, Refusal]:
        """Return the refused orders, by transition key. Reserve the places for the others."""
        away = set(self._interlock.rows) - _group(view)
        if away:
            away -= self._configured_remotes(document)
        # `away` is usually empty by now. Listing the connected remote nodes is slow with 200 of them.
        if away:
            self._free_places_of(away - remote.connected_now(document), document)
        refused: dict[str, Refusal] = {}
        lost: frozenset[str] | None = None
        for order in message.orders:
            if order.action.kind is ActionKind.CLUSTER and order.action.task == "do_shutdown":
                self._let_go[order.action.node or ""] = self._running_on(document, order.action)
            if order.action.meta("on_fail") == "ignore" and order.action.kind is ActionKind.RESOURCE:
                self._forgiving.add(order.transition_key)
            steps = tuple(_steps(order))
            if steps and lost is None:
                lost = frozenset() if self._may_start_early(document) else status.lost_members(document)
            for step in steps:
                others = self._interlock.refusal(step, lost or ())
                if others and self._end_with_container(others, document, lost or ()):
                    others = self._interlock.refusal(step, lost or ())
                if others:
                    refused[order.transition_key] = Refusal(step.what, step.node, others)
            if order.transition_key not in refused:
                for step in steps:
                    self._interlock.take(step)
        return refused

    def _running_on(self, document: etree._Element, shutdown: Action) -> frozenset[str]:
        """Return the resources that may run on when a node has left the cluster.

        These are unmanaged ones, and those whose history was deleted after the DC had decided.
        """
        history = status.history_of(document, shutdown.node_id or "")
        known = () if history is None else (each.get("id", "") for each in history.iter("lrm_resource") if len(each))
        row = self._interlock.rows.get(shutdown.node or "") or {}
        taken = {what.partition(" ")[0] for what, orders in row.items() if orders is not None}
        return cleanup.may_run_on(document, shutdown.node_id or "") | (taken - set(known))

    def _configured_remotes(self, document: etree._Element) -> frozenset[str]:
        """Return the remote nodes of the configuration. Search again only after a change of it."""
        version = document.get("admin_epoch"), document.get("epoch")
        if document.get("epoch") is None or version != self._remotes[0]:
            self._remotes = version, frozenset(remote_nodes(document))
        return self._remotes[1]

    def _may_start_early(self, document: etree._Element) -> bool:
        """Return the result of `_starts_early`. Search again only after a change of the configuration."""
        version = document.get("admin_epoch"), document.get("epoch")
        if document.get("epoch") is None or version != self._early[0]:
            self._early = version, _starts_early(document)
        return self._early[1]

    def _free_places_of(self, away: Collection[str], document: etree._Element) -> None:
        """Free the places of absent members that will not be fenced."""
        # A node that the administrator has removed from the cluster while it was absent needs no fencing.
        configured = membership.configured_nodes(document)
        fenced = properties.fencing_enabled(document)
        for node in away:
            if not fenced or (configured and node not in configured):
                self._interlock.off(node)

    def _end_with_container(self, nodes: Iterable[str], document: etree._Element, lost: Collection[str]) -> bool:
        """Record guest nodes as off if their containing resource is active nowhere. Return whether there was one."""
        inside = containers(document)
        ended = [
            node for node in nodes if node in inside and not self._interlock.refusal(Step("", inside[node], ""), lost)
        ]
        for node in ended:
            self._interlock.off(node)
        return bool(ended)

    def on_changes(self, sender: str, message: Changes, document: etree._Element | None = None) -> None:
        """Apply a member's report about its resources, and about nodes that are off.

        A remote node may report its history, or that it has just booted, before it receives an order. The order then
        keeps its places.
        """
        waiting = self._steps_on_their_way(message)
        ended = {result.transition_key for result in message.results}
        places = {sender, *_remotes_in(message)}
        for key in ended:
            for place in places:
                if key in message.withdrawn:
                    self._interlock.withdrawn(f"{place} {key}")
                else:
                    self._interlock.ended(f"{place} {key}")
        for update in message.updates:
            if isinstance(update, EraseNode) or (isinstance(update, NodeState) and update.remote and not update.in_ccm):
                if document is None or not self._runs_on_in_container(update.uname, message, document):
                    self._interlock.off(update.uname)
            elif isinstance(update, History):
                self._on_whole_history(update)
            elif isinstance(update, Operation) and update.uname in places:
                for node, what, active in _evidence(update, update.entry.get("transition-key") in self._forgiving):
                    self._interlock.found(node, what, active, private=not message.again)
                    if self.is_taken(node, _arrival(what)) and (active or not _is_expected(update, document)):
                        self._interlock.found(node, _arrival(what), False)
        self._forgiving -= ended
        for step in waiting:
            self._interlock.take(step)

    def _runs_on_in_container(self, node: str, message: Changes, document: etree._Element) -> bool:
        """Return whether a guest node may be up although its history was deleted.

        The policy engine takes a guest for off while its containing resource has not been probed. A guest that has just
        booted is empty.
        """
        around = containers(document).get(node)
        if around is None or any(
            isinstance(update, NodeState) and update.uname == node and update.in_ccm for update in message.updates
        ):
            return False
        return any((row or {}).get(around) is not None for row in self._interlock.rows.values())

    def _steps_on_their_way(self, message: Changes) -> list[Step]:
        """Return the places of the orders that a remote node will receive after this report."""
        orders = {
            f"{update.uname} {update.entry.get('transition-key')}": update.uname
            for update in message.updates
            if isinstance(update, Operation) and is_pending(update.entry)
        }
        return [
            Step(order, what, node)
            for order, node in orders.items()
            for what, known in (self._interlock.rows.get(node) or {}).items()
            if order in (known or ())
        ]

    def _on_whole_history(self, told: History) -> None:
        """Apply the whole history that a remote node reports after a member has connected to it.

        All orders to the remote node have ended then. A live migration to it continues, because the source executes it.
        """
        node = told.uname
        for order in {order for orders in (self._interlock.rows.get(node) or {}).values() for order in orders or ()}:
            if order.startswith(f"{node} "):
                self._interlock.ended(order)
        for resource in () if told.lrm is None else etree.fromstring(told.lrm).iter("lrm_resource"):
            self._interlock.found(node, resource.get("id", ""), not found_inactive(resource))
            self._interlock.found(node, _arrival(resource.get("id", "")), False)


def _is_expected(update: Operation, document: etree._Element | None) -> bool:
    """Return whether a resource may still arrive after this result. Its node must remember that through a restart."""
    known = None if document is None else status.lrm_resource(document, update.node_id, update.resource.id)
    return state_of(known) is State.ARRIVING


def _was_stopped(history: etree._Element) -> bool:
    """Return whether a stop has ended the resource, and not only a probe has missed it."""
    single = [entry.operation for entry in sorted_entries(history) if not entry.interval_ms]
    return single[-1:] == ["stop"] and found_inactive(history)


def _remotes_in(message: Changes) -> Iterator[str]:
    """Yield the remote nodes whose operations have ended. The id of a remote node is its name; that of a member is a
    number.
    """
    for update in message.updates:
        if isinstance(update, Operation | ForgetOperation) and not update.node_id.isdecimal():
            yield update.node_id


def _unheard(remembered: Row, own: Row, node: str, cold: bool) -> dict[str, Collection[str]]:
    """Return the resources that may be active on a node although the node does not report them.

    A resource may have arrived by live migration while the node was cut off. A restarted crm (`cold`) may have lost its
    files. All other resources that only the others remember have stopped, and the others could not hear that. An order
    to the node itself never began if the node does not know it. It is left out, because nobody would report its end.
    """
    unheard: dict[str, Collection[str]] = {}
    for what, orders in remembered.items():
        arrives = remembered.get(_arrival(what)) is not None or what.endswith(ARRIVING)
        never_begun = bool(orders) and all(order.startswith(f"{node} ") for order in orders or ())
        if what not in own and orders is not None and (arrives or (cold and not never_begun)):
            unheard[what] = [order for order in orders if not order.startswith(f"{node} ")]
    return unheard


def _history(what: str) -> str:
    """Return the name that `Inventory.histories` has for one of the interlock's names."""
    name, colon, _ = what.partition(" ")[0].partition(":")
    return name + colon


def _told(row: Row) -> dict[str, list[str] | None]:
    return {what: None if orders is None else sorted(orders) for what, orders in row.items()}


def _group(view: View) -> set[str]:
    return {member.name for member in view.members if member.node_id in view.group}


def _steps(order: Order) -> Iterator[Step]:
    """Yield the nodes on which an order may make its resource active, as steps for the interlock."""
    action, resource = order.action, order.action.resource
    if action.kind is not ActionKind.RESOURCE or resource is None or action.node is None:
        return
    if resource.standard == "stonith" or (resource.provider, resource.type) == CONNECTION:
        # A fence device runs on no particular node. A connection to a remote node may be taken over before its last
        # holder is fenced.
        return
    key, what = f"{action.node} {order.transition_key}", resource.id
    match action.task:
        case "start" | "migrate_from" if action.meta("clone") is None:
            yield Step(key, what, action.node, shared_with=action.meta("migrate_source") or "")
        case "migrate_to":
            target = action.meta("migrate_target") or ""
            limit = 1 if action.meta("clone") is None else sys.maxsize  # Other instances have the same name.
            # This only notes the target. The note of an earlier migration stays while its source is lost.
            yield Step(key, _arrival(what), target, sys.maxsize, shared_with=action.node)
            yield Step(key, what, target, limit, shared_with=action.node)
            yield Step(key, what, action.node, limit, shared_with=target)
        case "promote":
            yield Step(key, _promoted(what), action.node, _promoted_max(action))


def _promoted(resource: str) -> str:
    return f"{resource} promoted"


def _arrival(resource: str) -> str:
    """Return the interlock's name for a resource that may have arrived by live migration.

    The name is used until the target node has run an operation of the resource.
    """
    return f"{resource}{ARRIVING}"


def _promoted_max(action: Action) -> int:
    text = action.meta("promoted_max") or action.meta("master_max") or "1"
    return max(0, properties.number(text, 1))


def _evidence(update: Operation, forgiven: bool = False) -> Iterator[tuple[str, str, bool]]:
    """Yield a node, a resource, and whether the resource may be active there after this operation.

    `forgiven`: the administrator treats every result as a success (`on-fail=ignore`).

    A probe without a clear result also counts as "not active". The executor only reports this where nothing was started
    and nothing can have arrived.
    """
    entry, node, what = update.entry, update.uname, update.resource.id
    operation, rc, done = entry.get("operation"), entry.get("rc-code"), entry.get("op-status") == "0"
    if entry.get("op-status") == "-1" or update.resource.standard == "stonith":
        return
    told = done or entry.get("op-status") == ERROR
    probe = operation == "monitor" and entry.get("interval") == "0"
    match operation:
        case "stop" if (done and rc == "0") or forgiven:
            yield node, what, False
            yield node, _promoted(what), False
        case "monitor" if (told and rc == NOT_RUNNING) or (probe and (rc in UNSEEING or forgiven)):
            yield node, what, False
            yield node, _promoted(what), False
        case "monitor" if done and rc in ("0", "190", *PROMOTED):
            yield node, what, True
            yield node, _promoted(what), rc in PROMOTED
        case "start" if done and rc == "0":
            yield node, what, True
            yield node, _promoted(what), False
        case "demote" if done and rc == "0":
            yield node, _promoted(what), False
        case "start" | "migrate_from" | "monitor" | "promote":
            yield node, what, True


def _starts_early(document: etree._Element) -> bool:
    """Return whether the configuration lets a resource start before lost nodes are fenced."""
    reader, sections = Reader.agreed(document), (xml.section(document, name) for name in ("resources", "rsc_defaults"))
    values = (value for section in sections for value in reader.possible(section, META, "requires"))
    return any(value.lower() in STARTS_EARLY for value in values)
