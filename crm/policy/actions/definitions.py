"""Finds changes of the configuration since an operation was executed (spec: Changed definitions).

The present definition of each operation in effect on a node is compared with the one that it was run with. After a
change, the resource restarts or reloads, or a recurring action is scheduled anew or cancelled. If a resource was
removed or has another agent now, its history is deleted.
"""

from crm.policy.actions import recurring, unfencing
from crm.policy.actions.model import CANCEL, ORD, RESCHEDULE
from crm.policy.actions.plan import Plan
from crm.policy.actions.requested import clear_failcount
from crm.policy.actions.rollout import waiting_containers
from crm.policy.actions.why import Why
from crm.policy.digests import Change, DigestStore
from crm.policy.model import Assignment, CheckDefinition, Clone, HistoryEntry, LrmResource, Node, Primitive, Resource

_CHECKED = frozenset(("monitor", "start", "promote", "demote", "migrate_from"))
"""The entry of a demotion replaces that of the start. Without it, a demoted instance would keep its old parameters."""


class DefinitionCheck:
    """Checks whether the definitions of operations have changed, in two stages.

    The second stage handles connections whose address is known only after their container has a node.
    """

    def __init__(self, plan: Plan, digests: DigestStore, assignment: Assignment) -> None:
        self.plan = plan
        self._assignment = assignment
        self.digests = digests
        self.deferred: list[tuple[Primitive, Node, HistoryEntry, bool]] = [
            (request.resource, request.node, request.entry, True)
            for request in plan.state.requests
            if isinstance(request, CheckDefinition)
        ]

    def run(self) -> None:
        self.plan.awaits_rollout = waiting_containers(self.plan.state, self._assignment, self._is_outdated)
        by_name: dict[str, list[Primitive]] = {}
        for rsc in self.plan.state.all_resources:
            if isinstance(rsc, Primitive):
                by_name.setdefault(rsc.id, []).append(rsc)
                if rsc.history_name is not None and rsc.history_name != rsc.id:
                    by_name.setdefault(rsc.history_name, []).append(rsc)
        looked_at = {node for node in self.plan.state.nodes if _is_looked_at(node)}
        nobody: list[Primitive] = []
        for lrm in self.plan.state.lrm:
            node = lrm.node
            if node in looked_at:
                for rsc in by_name.get(lrm.id, nobody):
                    if _is_of_another_instance(rsc, lrm):
                        continue
                    if node in rsc.active_nodes or rsc.removed or _is_replaced(rsc, lrm):
                        self._check_resource(rsc, lrm)
                self._check_anonymous(lrm)
            elif node.online:
                for rsc in by_name.get(lrm.id, nobody):
                    if rsc.allow_migrate and node in rsc.active_nodes and not (rsc.removed or rsc.is_connection):
                        self._check_leaving(rsc, lrm)

    def _check_anonymous(self, lrm: LrmResource) -> None:
        """Check the history of an inactive anonymous instance. Under any name, it counts as a probe of the clone."""
        owner = lrm.resource
        if owner is None or owner.unique or owner.is_deleted or not _is_replaced(owner, lrm):
            return
        plan = self.plan
        instances = [each for each in owner.top.leaves() if each.config_id == owner.config_id]
        is_deleted = any(plan.find_exact(each, "delete", lrm.node, 0) for each in instances)
        if not is_deleted and not any(lrm.node in each.active_nodes for each in instances):
            able = (each for each in instances if plan.managed[each.index] and not plan.failed[each.index])
            _clean_up(plan, next(able, owner), lrm)

    def _check_leaving(self, rsc: Primitive, lrm: LrmResource) -> None:
        """Check a resource that has to leave its node anyway. A live migration would not apply a new definition."""
        changes = self._changes_since_start(rsc, lrm)
        if _is_replaced(rsc, lrm) or any(_restarts(change, entry) for change, entry in changes):
            self.plan.redefined.add(rsc)
        elif any(change not in (Change.NONE, Change.PRIVATE) for change, _ in changes):
            self._reload(rsc, lrm.node)

    def _changes_since_start(
        self, rsc: Primitive, lrm: LrmResource, host: Node | None = None
    ) -> list[tuple[Change, HistoryEntry]]:
        entries = lrm.entries[max(lrm.start_index, 0) :]
        begun = (entry for entry in entries if not entry.interval_ms and entry.operation in _CHECKED)
        return [(self.digests.compare(rsc, lrm.node, entry, host), entry) for entry in begun]

    def _is_outdated(self, rsc: Primitive) -> bool:
        """Return whether a resource runs with parameters that only a restart can change."""
        host = None if rsc.launcher is None else self.plan.current_node(rsc.launcher)
        histories = (rsc.history[node] for node in rsc.active_nodes if node in rsc.history)
        return any(_restarts(*each) for lrm in histories for each in self._changes_since_start(rsc, lrm, host))

    def run_deferred(self) -> None:
        """Check the connections whose address is known only after the assignment (`#uname`)."""
        for rsc, node, entry, is_failure in self.deferred:
            host = self._host(rsc)
            if not is_failure:
                self._check_active(rsc, node, entry)
            elif self.digests.compare(rsc, node, entry, host) not in (Change.NONE, Change.UNKNOWN):
                clear_failcount(self.plan, rsc, node, "resource parameters have changed")

    def _host(self, rsc: Primitive) -> Node | None:
        if rsc.launcher is None:
            return None
        return self.plan.node[rsc.launcher.index] or self.plan.current_node(rsc.launcher)

    # --- one resource on one node -------------------------------------------------------------------------------------

    def _check_resource(self, rsc: Primitive, lrm: LrmResource) -> None:
        plan, node = self.plan, lrm.node
        if rsc.removed and not self._stays(rsc, node):
            if not (_is_extra_instance(rsc) or _leads_to_lost_services(plan, rsc) or rsc.is_spared_on(node)):
                _clean_up(plan, rsc, lrm)
            return
        replaced = _is_replaced(rsc, lrm)
        if node not in rsc.active_nodes:
            if replaced:
                _clean_up(plan, rsc, lrm)
            return
        if replaced:
            plan.request(rsc, "stop", node, optional=False)
            plan.start_pending.add(rsc)
            unfencing.device_changed(plan, rsc, node, "Device definition changed")
            _clean_up(plan, rsc, lrm)
        if lrm.start_index < lrm.stop_index:
            return
        for entry in lrm.entries[max(lrm.start_index, 0) :]:
            if entry.interval_ms and (rsc.maintenance or node.maintenance):
                self._cancel(rsc, node, entry, "maintenance mode")
            elif entry.interval_ms or entry.operation in _CHECKED:
                if rsc.is_connection and plan.state.operations.parameters(rsc, None).get("addr") == "#uname":
                    self.deferred.append((rsc, node, entry, False))
                else:
                    self._check_active(rsc, node, entry)

    def _stays(self, removed: Primitive, node: Node) -> bool:
        """Return whether an extra instance of a clone keeps running in place of another one (`assign.identity`)."""
        return self._assignment.managed[removed.index] and self._assignment.node[removed.index] is node

    def _check_active(self, rsc: Primitive, node: Node, entry: HistoryEntry) -> None:
        if rsc in self.plan.awaits_rollout:
            return
        if self._check_entry(rsc, node, entry) and rsc.fail_counts.get(node):
            clear_failcount(self.plan, rsc, node, "action definition changed")

    def _check_entry(self, rsc: Primitive, node: Node, entry: HistoryEntry) -> bool:
        """Compare a history entry with the present definition, and plan the consequences.

        Return whether they differ.
        """
        plan = self.plan
        operations = plan.state.operations
        if entry.interval_ms and operations.find(rsc, entry.operation, entry.interval_ms, enabled_only=True) is None:
            if plan.options.cancel_removed_actions:
                self._cancel(rsc, node, entry, "definition removed")
            return plan.options.cancel_removed_actions
        change = self.digests.compare(rsc, node, entry, self._host(rsc))
        if change in (Change.NONE, Change.PRIVATE):
            return False
        if change is Change.RESTART:
            self._restart(rsc, node, entry)
        elif entry.interval_ms:
            action = plan.request(rsc, entry.operation, node, True, interval_ms=entry.interval_ms)
            action.flags |= RESCHEDULE
            unfencing.device_changed(plan, rsc, node, "Device parameters changed (reschedule)")
        elif _restarts(change, entry):
            self._restart(rsc, node, entry)
        else:
            self._reload(rsc, node)
            unfencing.device_changed(plan, rsc, node, "Device parameters changed (reload)")
        return True

    def _restart(self, rsc: Primitive, node: Node, entry: HistoryEntry) -> None:
        task = entry.operation
        if task in ("monitor", "migrate_from", "promote", "demote") and not entry.interval_ms:
            task = "start"
        if task == "start":
            self.plan.redefined.add(rsc)
        action = self.plan.request(rsc, task, None, optional=False, interval_ms=entry.interval_ms)
        self.plan.give_reason(action, Why.REDEFINED, overwrite=True)
        unfencing.device_changed(self.plan, rsc, node, "Device parameters changed")

    def _reload(self, rsc: Primitive, node: Node) -> None:
        plan = self.plan
        if not plan.managed[rsc.index] or plan.failed[rsc.index]:
            return
        if rsc in plan.start_pending:
            plan.request(rsc, "stop", node, optional=False)
            return
        plan.reload.add(rsc)
        action = plan.request(rsc, "reload-agent", node, optional=False)
        plan.give_reason(action, Why.REDEFINED)
        # a required stop or demote makes the reload pointless
        plan.declare_after(action, rsc, "stop", ORD | CANCEL)
        plan.declare_after(action, rsc, "demote", ORD | CANCEL)

    def _cancel(self, rsc: Primitive, node: Node, entry: HistoryEntry, reason: str) -> None:
        action = recurring.cancel(self.plan, rsc, entry.operation, entry.interval_ms, node)
        self.plan.give_reason(action, reason)
        action.set_meta("call-id", str(entry.call_id))
        self.plan.declare_before(rsc, "stop", action, ORD)


def _restarts(change: Change, entry: HistoryEntry) -> bool:
    """Return whether a change of the parameters restarts the resource. Otherwise a reload is enough, or nothing."""
    reloads = entry.xml.get("op-restart-digest") is not None
    return change is Change.RESTART or (change not in (Change.NONE, Change.PRIVATE) and not reloads)


def _is_looked_at(node: Node) -> bool:
    return node.maintenance or (node.online and not (node.unclean or node.standby or node.shutdown))


def _is_replaced(rsc: Primitive, lrm: LrmResource) -> bool:
    """Return whether the resource had another agent when its history was written."""
    get = lrm.xml.get
    return (
        rsc.type != (get("type") or "")
        or rsc.standard != (get("class") or "")
        or (rsc.provider or "") != (get("provider") or "")
    )


def _is_of_another_instance(rsc: Primitive, lrm: LrmResource) -> bool:
    """Return whether a history has the name of an anonymous instance, but says nothing about that instance.

    Another instance is active under this name, or the history is from the time when the clone was unique. The service
    in a removed replica of a bundle shares its name with those of the replicas that stay.
    """
    if rsc.is_deleted:
        return lrm.resource is not rsc
    if rsc.unique or (lrm.node in rsc.active_nodes and rsc.history.get(lrm.node) is lrm):
        return False
    return ":" in lrm.id or (lrm.resource is not None and lrm.node in lrm.resource.active_nodes)


def _is_extra_instance(rsc: Primitive) -> bool:
    """Return whether this is a surplus instance of an anonymous clone.

    Its history belongs to the other instances, too.
    """
    parent: Resource | None = rsc.parent
    while parent is not None:
        if isinstance(parent, Clone) and not parent.unique:
            return True
        parent = parent.parent
    return False


def _leads_to_lost_services(plan: Plan, rsc: Primitive) -> bool:
    """Return whether this is the connection or the container of an offline remote node with active resources.

    Only these histories make a removed node known, and show that a guest is off. So they stay until it is fenced.
    """
    nodes = (each.remote_node for each in (rsc, *rsc.launched) if isinstance(each, Primitive))
    return any(node is not None and not node.online and node.running for node in nodes)


def _clean_up(plan: Plan, rsc: Primitive, lrm: LrmResource) -> None:
    """Plan the deletion of a resource's history on a node (spec: Clean-up)."""
    if plan.failed[rsc.index] or not plan.clean(lrm.node):
        return
    plan.deletes.setdefault(plan.request(rsc, "delete", lrm.node, optional=False), lrm.id)
    plan.declare(rsc, "stop", rsc, "delete", ORD)
    plan.declare(rsc, "delete", rsc, "start", ORD)


def clear_removed(plan: Plan) -> None:
    """Clear the fail counts of removed resources before they stop."""
    if not plan.options.stop_removed_resources:
        return
    for rsc in plan.resource_order:
        if not isinstance(rsc, Primitive) or not rsc.removed:
            continue
        for node in plan.state.nodes:
            if plan.online[node.index] and rsc.fail_counts.get(node) and not rsc.is_spared_on(node):
                action = clear_failcount(plan, rsc, node, "it is removed")
                plan.declare_after(action, rsc, "stop", ORD)
