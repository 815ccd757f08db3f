"""The resource tree of a status: what runs where, in what state, and why not."""

from dataclasses import replace
from functools import cached_property
from typing import Final

from lxml.etree import _Element

from crm.admin.commands.nodes import Ready
from crm.admin.commands.resources import Cleanup
from crm.admin.verbs import migrations
from crm.health.row import Health
from crm.health.status.model import (
    NONE_PROMOTED,
    ON_LOST_NODE,
    SEVERAL_NODES,
    SINCE,
    STALLED,
    RepeatsFailure,
    ResourceStatus,
    State,
    ToStart,
)
from crm.health.status.services import health
from crm.health.status.standby import command_to_end
from crm.health.status.words import for_several
from crm.policy import service_parts
from crm.policy.history import stalls
from crm.policy.history.activity import current_node
from crm.policy.model import (
    Bundle,
    Clone,
    ClusterState,
    Group,
    NodeKind,
    Primitive,
    Resource,
    Role,
)
from crm.policy.reasons.facts import clock, pending_since
from crm.policy.reasons.hands_off import own_setting
from crm.policy.reasons.outcomes import outcome
from crm.policy.replicas import copies, keepers, records
from crm.policy.resources.meta import is_promotable
from crm.policy.values import name_key, parse_integer, parse_role
lazy from crm.policy.affected_resources import AffectedResources
lazy from crm.policy.excerpt import of_resources
lazy from crm.policy.explain import Explanation

_PENDING: Final = {
    "start": State.STARTING,
    "stop": State.STOPPING,
    "migrate_to": State.MIGRATING,
    "migrate_from": State.MIGRATING,
    "promote": State.PROMOTING,
    "demote": State.DEMOTING,
}
_ROLES: Final = {
    Role.STARTED: State.STARTED,
    Role.PROMOTED: State.PROMOTED,
    Role.UNPROMOTED: State.UNPROMOTED,
    Role.STOPPED: State.STOPPED,
    Role.UNKNOWN: State.STOPPED,
}


def is_internal(rsc: Resource) -> bool:
    return isinstance(rsc, Primitive) and rsc.is_internal


MAX_EXPLAINED: Final = 200
"""Maximum number of resources for which the policy engine is asked why one of them does not run.

It needs less than 0.2 s for them. In a larger cluster, it is asked about those that decide about the services that are
down.
"""
_MAX_REASONS: Final = 2
"""Maximum number of reasons in a text."""


class Resources:
    """Reads the resource tree, with the reasons why resources do not run.

    `complete`: False if access control hides a part of the CIB. `with_stalls`: see `crm.health.status.read.of_state`.
    """

    def __init__(self, state: ClusterState, *, complete: bool = True, with_stalls: bool = True) -> None:
        self._state = state
        self._stalls = stalls.Stalls(state.nodes if with_stalls else ())
        self._complete = complete
        self._staying = [each for each in migrations.failures(state) if migrations.stays(each)]

    @cached_property
    def _explanation(self) -> Explanation | None:
        """The policy engine's explanation of the services that are down; None if the engine is not asked."""
        if not self._complete:
            return None
        # Most of the time everything runs, and the import would only delay the answer.
        from crm.policy.explain import Explanation

        if len(self._state.all_resources) <= MAX_EXPLAINED:
            return Explanation.of(self._state.cib, self._state.now)
        return None if self.deciding is None else Explanation.of(self.deciding, self._state.now)

    @cached_property
    def deciding(self) -> _Element | None:
        """A copy of the CIB with only what decides about the services that are down; None if that is too much."""
        state = self._state
        down = [each.id for each in Resources(state, complete=False).read() if health(each) is Health.DOWN]
        if not down or len(down) > MAX_EXPLAINED:
            return None
        tops = AffectedResources.of(state).deciding(down)
        size = sum(rsc.outermost.id in tops for rsc in state.all_resources)
        return of_resources(state, tops) if size <= MAX_EXPLAINED else None

    def read(self) -> list[ResourceStatus]:
        shown = [
            rsc for rsc in self._state.resources if not (rsc.removed and not _active(rsc)) and not is_internal(rsc)
        ]
        accessories = service_parts.accessories(self._state.cib)
        owners = service_parts.owners(self._state.cib) | accessories
        return [
            replace(each, part_of=owners[each.id], accessory=each.id in accessories) if each.id in owners else each
            for each in map(self._one, shown)
        ]

    def inside_bundle(self, name: str) -> ResourceStatus | None:
        """Return a resource that runs inside the containers of a bundle, or None.

        The tree of resources shows the containers only.
        """
        bundles = [rsc for rsc in self._state.resources if isinstance(rsc, Bundle)]
        inner = [replica.inner for bundle in bundles for replica in bundle.replicas if replica.inner is not None]
        found = tuple(self._primitive(rsc) for rsc in inner if name == rsc.config_id)
        return ResourceStatus(name, "clone", found[0].agent, State.MIXED, (), (), "", found) if found else None

    def _one(self, rsc: Resource) -> ResourceStatus:
        if isinstance(rsc, Primitive):
            return self._primitive(rsc)
        if isinstance(rsc, Clone):
            return self._with_promotion(self._clone(rsc), rsc)
        if isinstance(rsc, Bundle):
            return self._with_promotion(self._bundle(rsc), rsc.inner_clone)
        members = tuple(self._one(child) for child in rsc.children)
        kind = "group" if isinstance(rsc, Group) else "resource"
        return ResourceStatus(rsc.id, kind, "", State.MIXED, _common(members), self._flags(rsc), "", members)

    def _primitive(self, rsc: Primitive, name: str = "") -> ResourceStatus:
        nodes = [node.name for node in rsc.active_nodes]
        if not nodes and rsc.pending_operation in _PENDING and rsc.pending_node is not None:
            nodes = [rsc.pending_node.name]
        shown = self._state_of(rsc)
        reason, flags = self._reason(rsc) if shown is State.STOPPED else "", self._flags(rsc)
        if shown in (State.STARTED, State.PROMOTED) and (stall := self._stalls.of(rsc)):
            shown, reason, flags = shown if shown is State.PROMOTED else State.WAITING, stall.cause, (*flags, STALLED)
        return ResourceStatus(
            name or (rsc.id if rsc.unique else rsc.config_id),
            "primitive",
            rsc.agent,
            shown,
            tuple(sorted(nodes, key=name_key)),
            flags,
            reason,
            since=self._stops.get(rsc.config_id, 0) if shown is State.STOPPED else 0,
        )

    @cached_property
    def _stops(self) -> dict[str, int]:
        """When each stopped resource was stopped, in seconds since 1970.

        Resources that were started later are left out.
        """
        last: dict[str, tuple[int, str]] = {}
        for history in self._state.cib.iterfind("status/node_state/lrm/lrm_resources/lrm_resource"):
            name = (history.get("id") or "").partition(":")[0]
            for entry in history.iterchildren("lrm_rsc_op"):
                task, when = entry.get("operation") or "", parse_integer(entry.get("last-rc-change")) or 0
                if task in ("start", "stop"):
                    last[name] = max(last.get(name, (0, "")), (when, task))
        return {name: when for name, (when, task) in last.items() if task == "stop"}

    def _state_of(self, rsc: Primitive) -> State:
        if (rsc.failed or rsc.id in self._state.tolerated) and rsc.active_nodes:
            return State.FAILED
        pending = _PENDING.get(rsc.pending_operation or "")
        if pending is not None:
            return pending
        if rsc.failed:
            return State.FAILED
        if rsc.role is Role.STARTED and is_promotable(rsc):
            return State.UNPROMOTED
        return _ROLES[rsc.role]

    def _clone(self, clone: Clone) -> ResourceStatus:
        """Return the status of a clone. Similar instances are grouped by state. Others keep a line of their own."""
        gathered: dict[State, list[str]] = {}
        children: list[ResourceStatus] = []
        stopped = 0
        reason = ""
        for instance in clone.children:
            if instance.removed and not _active(instance):
                continue
            read = self._one(instance)
            shown = _state_of_tree(read)
            if clone.unique:
                children.append(read)
            elif isinstance(instance, Primitive) and not read.flags and shown is not State.FAILED:
                if read.nodes:
                    gathered.setdefault(shown, []).extend(read.nodes)
                else:
                    stopped += 1
                    reason = reason or read.reason
            elif read.nodes or shown is State.FAILED:
                children.append(read)
            else:
                stopped += 1
                reason = reason or next((child.reason for child in read.children if child.reason), read.reason)
        rows = [
            ResourceStatus(clone.child_name, "instances", "", shown, tuple(sorted(names, key=name_key)))
            for shown, names in gathered.items()
        ]
        rows.sort(key=lambda row: row.state is not State.PROMOTED)
        rows.extend(children)
        if stopped and not clone.unique:
            free = self._free_nodes(clone, rows)
            if free or not rows:
                why = "" if rows else reason
                inside = _target(clone) is not Role.STOPPED and all(
                    _target(leaf) is Role.STOPPED for leaf in clone.leaves()
                )
                flags = ("disabled",) if inside else ()
                rows.append(ResourceStatus(clone.child_name, "instances", "", State.STOPPED, free, flags, why))
        kinds = tuple(word for word, on in (("promotable", clone.promotable), ("unique", clone.unique)) if on)
        agent = next((leaf.agent for leaf in clone.leaves()), "") if not _has_group(clone) else ""
        return ResourceStatus(clone.id, "clone", agent, State.MIXED, (), kinds + self._flags(clone), "", tuple(rows))

    def _with_promotion(self, read: ResourceStatus, clone: Clone | None) -> ResourceStatus:
        """Mark a clone or bundle whose instances run, but lack the promoted one that serves the clients."""
        if clone is None or not clone.promotable or not clone.promoted_max or not _active(clone):
            return read
        wanted = [leaf for leaf in clone.leaves() if _target(leaf) not in (Role.STOPPED, Role.UNPROMOTED)]
        promoted = [leaf for leaf in wanted if leaf.role is Role.PROMOTED and not leaf.failed]
        if not wanted or any(not node.is_lost for leaf in promoted for node in leaf.active_nodes):
            return read
        engine = self._explanation
        same = engine and engine.state.by_id.get(clone.id)
        cause = engine.placement.why_not_promoted(same) if engine and same else None
        for data in (each for each in copies.read(self._state, clone) if each.agent in records.KEEPERS):
            # Its scores only follow from the state of its data.
            if not data.primaries and (needed := keepers.without_primary(self._state, data.name, data.running)):
                cause = needed.rstrip(". ")
        reason = f"no instance is promoted{f': {cause}' if cause else ''}"
        return replace(read, flags=(*read.flags, NONE_PROMOTED), reason=reason)

    def _free_nodes(self, clone: Clone, shown: list[ResourceStatus]) -> tuple[str, ...]:
        """Return nodes without an instance of the clone, at most as many as there are instances left."""
        used = {node for row in shown for node in _nodes_of(row)}
        wanted = clone.clone_max - len(used)
        names = [node.name for node in self._state.nodes if node.name not in used and node.kind is NodeKind.CLUSTER]
        return tuple(sorted(names, key=name_key)[: max(0, wanted)])

    def _bundle(self, bundle: Bundle) -> ResourceStatus:
        children: list[ResourceStatus] = []
        for replica in bundle.replicas:
            main = replica.inner or replica.container
            read = self._primitive(main, f"{bundle.id}-{replica.number}")
            host = current_node(replica.container)
            nodes = (host.name,) if host is not None else ()
            detail = (replica.ip_address,) if replica.ip_address else ()
            children.append(
                ResourceStatus(read.id, "replica", read.agent, read.state, nodes, detail + read.flags, read.reason)
            )
        return ResourceStatus(
            bundle.id, "bundle", bundle.image, State.MIXED, (), self._flags(bundle), "", tuple(children)
        )

    def _flags(self, rsc: Resource) -> tuple[str, ...]:
        flags: list[str] = []
        if rsc.removed:
            flags.append("removed from the configuration")
        target = _target(rsc)
        inherited = rsc.parent is not None and rsc.parent.meta.get("target-role") == rsc.meta.get("target-role")
        if not inherited:
            if target is Role.STOPPED:
                flags.append("disabled")
            elif target is Role.UNPROMOTED and is_promotable(rsc):
                flags.append("not to be promoted")
        above = rsc.parent
        if rsc.blocked and isinstance(rsc, Primitive):
            flags.append("blocked")
        elif rsc.maintenance and not (above is not None and above.maintenance):
            flags.append("maintenance")
        elif not rsc.managed and not (above is not None and not above.managed) and not rsc.maintenance:
            flags.append("unmanaged")
        if rsc.id in self._state.tolerated:
            flags.append("no restart yet")
        elif rsc.failure_ignored:
            flags.append("failure ignored")
        if isinstance(rsc, Primitive):
            if moving := migrations.progress(rsc):
                flags.append(moving)
            if any(each.resource is rsc for each in self._staying):
                flags.append("does not migrate before a cleanup")
            if rsc.pending_operation in _PENDING and (began := pending_since(self._state, rsc)):
                flags.append(f"{SINCE}{clock(began)}")
            # A fence device has no process and no data. It starts elsewhere before its former node is fenced.
            places = [node for node in rsc.active_nodes if not (node.unclean and rsc.standard == "stonith")]
            if len(places) > 1 and rsc.pending_operation is None:
                flags.append(SEVERAL_NODES)
            if rsc.lock_node is not None:
                flags.append(f"locked to {rsc.lock_node.name}")
            if any(node.is_lost for node in rsc.active_nodes):
                flags.append(ON_LOST_NODE)
        return tuple(flags)

    def _reason(self, rsc: Primitive) -> str:
        """Return why a resource does not run, as far as the status tells. `crm why` finds the other reasons."""
        options = self._state.options
        if options.stop_all_resources or _target(rsc) is Role.STOPPED or rsc.removed:
            return ""
        # A reason that holds on all nodes goes before the reasons of single nodes.
        if setting := own_setting(self._state, rsc):
            return setting
        usable = [
            node
            for node in self._state.nodes
            if node.online
            and not (node.unclean or node.standby or node.standby_on_fail or node.maintenance or node.shutdown)
        ]
        if not usable:
            return _closed(self._state)
        failing = {node: count for node, count in rsc.fail_counts.items() if count >= rsc.migration_threshold}
        if failing and all(node in failing for node in usable):
            where = ", ".join(sorted(node.name for node in failing))
            return RepeatsFailure(
                f"failed too often on {where}; {Cleanup(rsc.config_id or rsc.id).line} allows it again"
            )
        broken = [failed for failed in self._state.failed_ops if failed.resource is rsc and not failed.ignored]
        # An old failure on one node is not the cause if something else keeps the resource off the others.
        others = self._obstacles(rsc) if failing or not broken else ""
        if broken and not others:
            last = broken[-1]
            words = outcome(last.entry.rc, last.entry.status)
            return RepeatsFailure(f"{last.entry.operation} failed on {last.node.name}: {words}")
        return others

    def _obstacles(self, rsc: Primitive) -> str:
        """Return the reasons that keep a resource off every node: bans, capacity, rules, tickets.

        Failures are left out, because the status lists them.
        """
        engine = self._explanation
        same = engine and engine.state.by_id.get(rsc.id)
        if engine is None or not isinstance(same, Primitive):
            return ""
        if node := engine.to_start(same):
            # The node may depend on the load of resources that the engine was not told about.
            return ToStart(f"it is to start on {node}") if engine.state.cib is self._state.cib else ""
        every = engine.obstacles(same, with_failures=False)
        found = for_several(every, [node.name for node in self._state.nodes])
        more = len(found) - _MAX_REASONS
        return ", and ".join(
            [*found[:_MAX_REASONS], *([f"{more} more nodes have reasons of their own"] if more > 0 else [])]
        )


def _closed(state: ClusterState) -> str:
    """Return why no node may run resources, with the commands that undo a person's settings."""
    found = []
    for node in state.nodes:
        if node.online and node.standby and not node.is_remote:
            found.append(f"{node.name} is in standby (end it: {command_to_end(node).line})")
        elif node.online and node.maintenance and not node.is_remote:
            found.append(f"{node.name} is in maintenance (end it: {Ready((node.name,)).line})")
    return ", and ".join(found[:_MAX_REASONS]) if found else "no node may run resources"


def _target(rsc: Resource) -> Role | None:
    return parse_role(rsc.meta.get("target-role"))


def _active(rsc: Resource) -> bool:
    return any(leaf.active_nodes for leaf in rsc.leaves())


def _has_group(clone: Clone) -> bool:
    return any(isinstance(child, Group) for child in clone.children)


def _state_of_tree(read: ResourceStatus) -> State:
    if not read.children:
        return read.state
    states = {_state_of_tree(child) for child in read.children}
    return states.pop() if len(states) == 1 else State.FAILED if State.FAILED in states else State.MIXED


def _nodes_of(read: ResourceStatus) -> set[str]:
    return set(read.nodes).union(*(_nodes_of(child) for child in read.children))


def _common(members: tuple[ResourceStatus, ...]) -> tuple[str, ...]:
    """Return the node of a group if all running members are on one, else nothing."""
    found = {node for member in members for node in member.nodes}
    return tuple(found) if len(found) == 1 else ()
