"""Holds all planned actions, and the changes that planning makes to the state of the cluster.

Theory of operation. A `Plan` begins as a copy of values from the state: roles, failed and blocked resources,
availability of nodes. `adopt` replaces them with the result of the assignment. From then on, they change only in the
plan; the state and the assignment do not change. `request` finds or creates an action. It also decides whether the
action is required and whether it can run (spec: Finding and creating actions; Runnable actions). Fencing can become
necessary at any time, so `fence_node` is also here.
"""

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING

from crm.cib.history import PENDING
from crm.policy.actions.model import OPTIONAL, PSEUDO, RUNNABLE, Action
from crm.policy.actions.store import ActionStore
from crm.policy.actions.why import Why
from crm.policy.digests import Digests, was_unfenced_with
from crm.policy.model import (
    INFINITY,
    Assignment,
    ClusterState,
    Kind,
    Needs,
    Node,
    NodeKind,
    Primitive,
    Resource,
    Role,
)

if TYPE_CHECKING:
    from crm.policy.actions.notify import NotifySet
    from crm.policy.ordering.executable import Dropped, Unreachable


class Plan(ActionStore):
    """All planned actions, and the present roles, nodes and flags of resources.

    Lists are indexed by `Resource.index` or `Node.index`.
    """

    def __init__(self, state: ClusterState, assignment: Assignment) -> None:
        super().__init__(len(state.all_resources))
        self.state = state
        self.options = state.options
        self.meta_of = state.operations.meta
        everything = state.all_resources
        self.role: list[Role] = [rsc.role for rsc in everything]
        self.next_role: list[Role] = [rsc.next_role for rsc in everything]
        self.node: list[Node | None] = [None] * len(everything)
        self.managed: list[bool] = [rsc.managed for rsc in everything]
        self.blocked: list[bool] = [rsc.blocked for rsc in everything]
        self.failed: list[bool] = [rsc.failed for rsc in everything]
        self.stop_required: list[bool] = [rsc.stop_required for rsc in everything]
        self.priority: list[int] = [rsc.priority for rsc in everything]
        self.children: list[list[Resource]] = [rsc.children for rsc in everything]
        self.tables = list(assignment.tables)
        self.candidates = assignment.candidates
        self.discovery = assignment.discovery
        self.exclusive = assignment.exclusive
        self.locks = assignment.locks
        self._will_be_online = assignment.online
        self.resource_order: list[Resource] = state.resources
        self.online: list[bool] = [node.online for node in state.nodes]
        self.unclean: list[bool] = [node.unclean for node in state.nodes]
        self.shutdown: list[bool] = [node.shutdown for node in state.nodes]
        self.reset: list[bool] = [node.remote_reset for node in state.nodes]
        self.partial: dict[Resource, tuple[Node | None, Node | None]] = {
            rsc: (rsc.partial_migration_source, rsc.partial_migration_target)
            for rsc in everything
            if isinstance(rsc, Primitive) and (rsc.partial_migration_source or rsc.partial_migration_target)
        }
        self.start_pending: set[Resource] = {r for r in everything if isinstance(r, Primitive) and r.start_pending}
        self.unfinished: dict[Resource, tuple[str, Node]] = {}  # see `actions.unfinished`
        self.awaits_rollout: dict[Primitive, Primitive] = {}  # outdated containers, with the one that goes first
        self.redefined: set[Resource] = set()  # resources that must restart because their definition has changed
        self.deletes: dict[Action, str] = {}  # for each `delete`, the name of the history that it removes
        self.reloads_first: set[Resource] = set()  # resources that reload before they migrate live
        self.restarting_guests: frozenset[Resource] = frozenset()  # their containers; see `actions.probes`
        self.known_restarts: Mapping[Resource, Action | None] = {}  # see `ordering.promoted`, `ordering.unexpected`
        self.not_live: Mapping[Resource, Action] = {}  # see `ordering.migrations`
        self.reload: set[Resource] = set()
        self.notify_sets: dict[tuple[Resource, str], NotifySet] = {}
        self.stop_unexpected: set[Resource] = set()
        self.restarting: Resource | None = None
        self.partners: dict[tuple[int, bool], dict[Node, Resource]] = {}  # see `ordering.interleave`
        self.unpaired: dict[tuple[Resource, Node], Resource] = {}  # see `ordering.unpaired`
        self.problems: list[str] = []
        self.dropped: list[Dropped] = []  # orderings that contradicted others, and actions that nothing could reach:
        self.unreachable: list[Unreachable] = []  # see `ordering.executable`
        self.clock = 0  # propagation's
        self._elsewhere = frozenset(state.cib.get("may-run-elsewhere", "").split())
        self._devices: list[Primitive] | None = None

    def adopt(self, assignment: Assignment) -> None:
        """Apply the result of the assignment."""
        self.node = list(assignment.node)
        self.next_role = list(assignment.next_role)
        self.managed = list(assignment.managed)
        self.blocked = list(assignment.blocked)
        self.priority = list(assignment.priority)
        self.children = [list(children) for children in assignment.children]
        self.role = list(assignment.role)
        self.resource_order = assignment.resource_order
        self.online = list(assignment.online)
        self.unclean = [now or then for now, then in zip(self.unclean, assignment.unclean, strict=True)]
        for node in self.state.nodes:
            # A remote node that was never seen is clean if its connection will run (spec: Assigning connections).
            if not assignment.unclean[node.index] and node.unclean:
                self.unclean[node.index] = False
        self.shutdown = list(assignment.shutdown)
        for rsc in self.state.all_resources:
            if rsc.index in assignment.nowhere and self.by_rsc[rsc.index]:
                self._adapt_unassigned(rsc)

    # --- what is where ------------------------------------------------------------------------------------------------

    def is_blocked_stop(self, action: Action, flags: int) -> bool:
        """Return whether an action with these flags is a stop that cannot run because its resource is blocked."""
        rsc = action.rsc
        if action.task != "stop" or rsc is None or flags & RUNNABLE:
            return False
        return self.blocked[rsc.index] and not self.managed[rsc.index]

    def needs_fencing(self, rsc: Resource) -> bool:
        return rsc.needs is Needs.FENCING or rsc.needs is Needs.UNFENCING

    def clean(self, node: Node) -> bool:
        return self.online[node.index] and not self.unclean[node.index]

    def current_node(self, rsc: Resource) -> Node | None:
        """Return the node on which a resource is active.

        If there are several, one of them counts (spec: Current node).
        """
        active = rsc.active_nodes
        if not active:
            return None
        source = self.partial.get(rsc, (None, None))[0]
        if source is not None and source in active:
            return source
        if len(active) == 1 or self.needs_fencing(rsc):
            return active[0]
        return next((node for node in active if self.clean(node)), active[0])

    def role_of(self, rsc: Resource) -> Role:
        """Return the current role. For a group, clone or bundle, this is the highest role of its children."""
        if not self.children[rsc.index]:
            return self.role[rsc.index]
        return max((self.role_of(child) for child in self.children[rsc.index]), default=Role.UNKNOWN)

    def location(self, rsc: Resource) -> Node | None:
        """Return the node to which all assigned primitives of a resource belong; None if there are none or several."""
        if rsc.kind is Kind.PRIMITIVE:
            return self.node[rsc.index]
        found: Node | None = None
        for leaf in rsc.leaves():
            node = self.node[leaf.index]
            if node is not None:
                if found is not None and found is not node:
                    return None
                found = node
        return found

    def container_of(self, node: Node) -> Primitive | None:
        """Return the resource inside which a guest or bundle node runs."""
        launcher = node.connection.launcher if isinstance(node.connection, Primitive) else None
        return launcher if isinstance(launcher, Primitive) else None

    def host_of(self, node: Node) -> Node | None:
        """Return the node on which the container of a guest or bundle node runs."""
        container = self.container_of(node)
        return None if container is None else self.current_node(container)

    def nodes_by_preference(self, rsc: Resource) -> list[Node]:
        """Return the possible nodes of a resource, best first (spec: Comparing two nodes).

        Its present node has no advantage.
        """
        table = self.tables[rsc.index]
        minimal = self.options.placement_strategy == "minimal"
        load: dict[Node, int] = {}
        if not minimal:
            for node in self.node:
                if node is not None:
                    load[node] = load.get(node, 0) + 1

        def key(node: Node) -> tuple[int, int, str]:
            usable = self.clean(node) and not (self.shutdown[node.index] or node.standby or node.maintenance)
            score = -table[node] if usable else INFINITY
            return score, load.get(node, 0), node.name

        return sorted(table, key=key)

    # --- requesting actions -------------------------------------------------------------------------------------------

    def request(
        self, rsc: Resource, task: str, node: Node | None, optional: bool, interval_ms: int = 0, key: str | None = None
    ) -> Action:
        """Return the oldest action with that key, or a new one. An existing action without a node gets `node`."""
        if key is None:
            key = f"{rsc.id}_{task}_{interval_ms}"
        slot = self._slots[rsc.index].get(key.lower())
        action = slot.oldest(node) if slot is not None else None
        if action is None:
            if slot is not None and slot.actions[0].key == key:
                key = slot.actions[0].key  # one text for the probes of a resource on all nodes
            action = self.create(key, task, rsc, node, optional, interval_ms)
        flags = action.flags
        if node is not None and not flags & PSEUDO and not self.managed[rsc.index] and not action.get_meta("interval"):
            action.flags |= OPTIONAL
        elif not optional:
            action.flags &= ~OPTIONAL
        if not flags & PSEUDO:
            self._settle_runnable(action, rsc)
        return action

    def create(
        self, key: str, task: str, rsc: Resource | None, node: Node | None, optional: bool, interval_ms: int = 0
    ) -> Action:
        action = self.add(key, task, rsc, node, RUNNABLE | OPTIONAL if optional else RUNNABLE, interval_ms)
        if rsc is not None:
            action.op, action.meta = self.meta_of(rsc, "notify" if "_notify_" in key else task, interval_ms)
            if task in ("start", "promote"):
                action.needs = self._needs_of(rsc)
        return action

    def pseudo(self, rsc: Resource, task: str, optional: bool, runnable: bool = True, key: str | None = None) -> Action:
        """Find or create a pseudo-action of a resource."""
        key = key if key is not None else f"{rsc.id}_{task}_0"
        slot = self._slots[rsc.index].get(key.lower())
        action = slot.oldest(None) if slot is not None else None
        if action is None:
            action = self.create(key, task, rsc, None, optional)
        elif not optional:
            action.flags &= ~OPTIONAL
        action.flags |= PSEUDO
        action.flags = action.flags | RUNNABLE if runnable else action.flags & ~RUNNABLE
        return action

    def loose_pseudo(self, name: str, optional: bool, node: Node | None = None) -> Action:
        """Find or create a pseudo-action without a resource (`load_stopped_NODE`, `one-or-more:SET`)."""
        slot = self.slot(None, name.lower())
        action = slot.actions[0] if slot is not None else None
        if action is None:
            action = self.create(name, name, None, node, optional)
            action.flags |= PSEUDO
        elif not optional:
            action.flags &= ~OPTIONAL
        return action

    def _needs_of(self, rsc: Resource) -> str:
        if self.needs_fencing(rsc):
            return "fencing"
        return "quorum" if rsc.needs is Needs.QUORUM else ""

    def _settle_runnable(self, action: Action, rsc: Resource) -> None:
        """Decide whether the action can run (spec: Runnable actions). The first condition that applies decides."""
        node = action.node
        if node is None:
            action.flags &= ~RUNNABLE
            return
        index = node.index
        on_dc = action.task == "lrm_delete"
        if not on_dc and not self.online[index] and (not node.is_guest or self.reset[index]):
            action.flags &= ~RUNNABLE
            if action.task == "stop" and self.managed[rsc.index] and not self.unclean[index]:
                self.fence_node(node, "stop is unrunnable")
        elif not on_dc and node.pending:
            action.flags &= ~RUNNABLE
        elif not action.needs:
            action.reason = None
            action.cause = None
            if node.is_guest and not self.fenceable(node):
                action.flags &= ~RUNNABLE
            else:
                action.flags |= RUNNABLE
        else:
            self._settle_quorum(action, rsc)

    def _settle_quorum(self, action: Action, rsc: Resource) -> None:
        index = rsc.index
        policy = "ignore" if self.state.quorate else self.options.no_quorum_policy
        if policy == "demote":
            if self.role[index] in (Role.PROMOTED, Role.UNPROMOTED) and not self._may_be_in_other_part(rsc):
                policy = "ignore"
                if self.next_role[index] > Role.UNPROMOTED:
                    self.next_role[index] = Role.UNPROMOTED
            else:
                policy = "stop"
        if policy == "stop":
            action.flags &= ~RUNNABLE
            action.reason, action.cause = Why.NO_QUORUM, None
        elif policy == "freeze":
            if not rsc.active_nodes or self._may_be_in_other_part(rsc) or self.next_role[index] > self.role[index]:
                action.flags &= ~RUNNABLE
                action.reason, action.cause = Why.FROZEN, None
        else:
            action.flags |= RUNNABLE

    def _may_be_in_other_part(self, rsc: Resource) -> bool:
        """Return whether a resource counts as active here although it may run in the part with quorum.

        Nothing but a failed probe says that it is here, or it had ended before the split, or it has migrated live to a
        node that is now lost. A part without quorum must not restart it (spec: Without quorum).
        """
        if not isinstance(rsc, Primitive):
            return False
        if rsc.instance is None and not rsc.is_connection and rsc.id in self._elsewhere:
            return True
        histories = [rsc.history[node].entries for node in rsc.active_nodes if node in rsc.history]
        results = [entry for entries in histories for entry in entries if entry.status != PENDING]
        if results and all(entry.is_failed_probe for entry in results):
            return True
        for entries in histories:
            arrivals = [each for each in entries if each.operation in ("start", "migrate_from", "migrate_to")]
            if arrivals and arrivals[-1].operation == "migrate_to":
                target = self.state.nodes_by_name.get(arrivals[-1].xml.get("migrate_target", "").lower())
                if target is not None and target.unclean:
                    return True
        return False

    @staticmethod
    def give_reason(action: Action, reason: str, cause: Action | None = None, overwrite: bool = False) -> None:
        if overwrite or action.reason is None:
            action.reason, action.cause = reason, cause

    # --- fencing ------------------------------------------------------------------------------------------------------

    def fenceable(self, node: Node, inside: frozenset[Node] = frozenset()) -> bool:
        """Return whether this node can be fenced now (spec: Whether a node can be fenced).

        `inside`: the guests that are already being checked. The history may say that guests run inside each other. Then
        they have no host to fence.
        """
        if node.is_guest:
            container = self.container_of(node)
            hosts: Iterable[Node] = container.active_nodes if container is not None else ()
            within = inside | {node}
            return all(
                self.online[host.index] or (host not in within and self.fenceable(host, within)) for host in hosts
            )
        options = self.options
        if not options.fencing_enabled or not (self.state.has_fence_device or options.have_watchdog):
            return False
        if self.state.quorate or options.no_quorum_policy == "ignore":
            return True
        if not self.online[node.index]:
            return False
        if not node.is_remote or options.fence_remote_without_quorum or node.connection is None:
            return True
        return all(self.online[other.index] for other in self.tables[node.connection.index])

    @property
    def may_unfence(self) -> bool:
        """Whether this part of the cluster may give a node its storage back (spec: Unfencing)."""
        return self.state.quorate or self.options.no_quorum_policy == "ignore"

    def fence_op(self, node: Node, task: str | None, optional: bool, reason: str | None) -> Action:
        """Find or create the fencing (or unfencing) operation of a node.

        If it already has a reason, that does not change.
        """
        operation = task or self.options.fencing_action
        key = f"stonith-{node.name}-{operation}"
        slot = self.slot(None, key.lower())
        action = slot.actions[0] if slot is not None else None
        if action is None:
            action = self.create(key, "stonith", None, node, optional=True)
            action.own_meta = {"on_node": node.name, "on_node_uuid": node.id, "stonith_action": operation}
            if self.state.unfencing_in_use:
                self._add_device_digests(action)
        if not optional and self.fenceable(node):
            action.flags &= ~OPTIONAL
        if reason is not None:
            self.give_reason(action, reason)
        return action

    def add_fencing_delay(self, action: Action) -> None:
        """Delay the fencing of a node with the highest priority if at most half of the members are online
        (`priority-fencing-delay`, spec: Sums of priorities).
        """
        delay_ms = self.options.priority_fencing_delay_ms
        target = action.node
        if delay_ms <= 0 or target is None:
            return
        members = [node for node in self.state.nodes if node.kind is NodeKind.CLUSTER]
        online = sum(1 for node in members if self.online[node.index])
        highest = max(node.priority for node in members)
        delayed = (
            target.kind is NodeKind.CLUSTER
            and not self.online[target.index]
            and online <= len(members) // 2
            and min(node.priority for node in members) != highest
            and target.priority == highest
        )
        action.set_meta("priority-fencing-delay", str(delay_ms // 1000 if delayed else 0))

    def _add_device_digests(self, action: Action) -> None:
        """Add the digests of the devices that unfence a node.

        If a device has changed since the last unfencing, a new one is required (spec: Unfencing digests). That is no
        reason to switch a node off, and a node that is away gets its unfencing when it is back.
        """
        node = action.node
        assert node is not None
        everything: list[str] = []
        secure: list[str] = []
        due = action.get_meta("stonith_action") == "on" and self._will_be_online[node.index]
        for device in self.unfencing_devices():
            digests = self.state.digests.of(device, node, "stonith-on", 0)
            everything.insert(0, f"{device.id}:{device.type}:{digests.main.text},")
            secure.insert(0, f"{device.id}:{device.type}:{(digests.secure or digests.main).text},")
            if due and self.may_unfence and _differs(node, device, digests):
                action.flags &= ~OPTIONAL
                self.give_reason(action, f"Unfencing node {node.name} because the definition of {device.id} changed")
        action.set_meta("digests-all", "".join(everything))
        action.set_meta("digests-secure", "".join(secure))

    def unfencing_devices(self) -> list[Primitive]:
        """Return the fence devices with `provides=unfencing`."""
        if self._devices is None:
            self._devices = [
                rsc
                for rsc in self.state.all_resources
                if isinstance(rsc, Primitive)
                and rsc.standard.lower() == "stonith"
                and (rsc.needs is Needs.UNFENCING or (rsc.meta.get("provides") or "").lower() == "unfencing")
            ]
        return self._devices

    def fence_node(self, node: Node, reason: str) -> None:
        """Request fencing of a node while planning (spec: Requesting fencing)."""
        index = node.index
        if node.is_guest:
            container = self.container_of(node)
            if container is not None and not self.failed[container.index] and self.managed[container.index]:
                self.reset[index] = True
                self.failed[container.index] = self.stop_required[container.index] = True
            return
        if node.kind is NodeKind.REMOTE:
            if node.connection is not None and self.managed[node.connection.index]:
                self.reset[index] = True
        elif self.unclean[index]:
            return
        self.unclean[index] = True
        self.fence_op(node, None, optional=True, reason=reason)  # `create_fencing` decides

    # --- losing an assignment -----------------------------------------------------------------------------------------

    def unassign(self, rsc: Resource) -> bool:
        """Remove the assigned node of a primitive. Return whether it had one."""
        index = rsc.index
        had_node = self.node[index] is not None
        self.node[index] = None
        self.next_role[index] = Role.STOPPED
        self._adapt_unassigned(rsc)
        return had_node

    def must_unassign(self, rsc: Resource) -> bool:
        """Return whether `unassign` would change anything."""
        if self.node[rsc.index] is not None or self.next_role[rsc.index] is not Role.STOPPED:
            return True
        return any(self._unassigned_flags(action) != action.flags for action in self.by_rsc[rsc.index])

    @staticmethod
    def _unassigned_flags(action: Action) -> int:
        """Return the flags of an action whose resource gets no node.

        The stop is required. It also ends all recurring actions, so they need no cancellation.
        """
        flags = action.flags
        if action.task == "stop":
            flags &= ~OPTIONAL
        elif action.task == "start" or (action.interval_ms and action.get_meta("op_target_rc") != "7"):
            flags &= ~RUNNABLE
        return flags

    def _adapt_unassigned(self, rsc: Resource) -> None:
        for action in self.by_rsc[rsc.index]:
            flags = self._unassigned_flags(action)
            if flags != action.flags:
                action.flags = flags
                action.version = self.clock


def _differs(node: Node, device: Primitive, digests: Digests) -> bool:
    """Return whether the node was unfenced with another definition of a device. False if that is unknown."""
    everything, secure = node.attributes.get("#digests-all"), node.attributes.get("#digests-secure")
    if everything is None or was_unfenced_with(everything, device, digests.main):
        return False
    return not was_unfenced_with(secure, device, digests.secure or digests.main)
