"""Keeps services from starting twice while an ordering delays the first connection to a remote machine (spec:
Orderings before a first connection).

Theory of operation. Remote machines run on when all members restart. The cluster spares such a machine its fencing if
the connection has a node, because probes will follow. But an ordering can keep the connection from starting. Inactive
resources then wait for their probes on the machine. So do those that a connection needs, because they may run
there, too. `resource-discovery=never` says that they do not.

The wait would not end if a needed resource is disabled or has failed. So the machine is fenced then, like one whose
connection itself is disabled or has failed. Other obstacles, such as a missing promotion score, usually pass soon.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from itertools import product

from crm.cib.records.live_migrations import SOURCE, UNKNOWN_SOURCE
from crm.policy.actions.fencing import probes_for_arrival
from crm.policy.actions.model import ASYM, BLOCK, MIN, ORD, RUNNABLE, Action
from crm.policy.actions.plan import Plan
from crm.policy.constraints.model import Colocation
from crm.policy.model import INFINITY, Clone, Group, Node, NodeKind, Primitive, Resource, Role

type Step = Resource | Action | None
"""One side of an ordering: a resource, or a pseudo-action that counts resources."""
type Needs = Mapping[Step, list[Step]]


def await_unreached(plan: Plan, colocations: Collection[Colocation]) -> None:
    """Block starts, or request fencing, for each unseen machine whose connection is ordered after other resources."""
    _await_remote_sources(plan)
    _await_guest_sources(plan, colocations)
    unseen = {node: rsc for node, rsc in _unseen_machines(plan).items() if not rsc.active_nodes}
    if not unseen or not plan.options.fencing_enabled:
        return
    certain, possible = _needs(plan, colocations)
    needed = {node: found for node, rsc in unseen.items() if (found := _reachable(possible, rsc))}
    for probe in [each for each in plan.actions if each.node in needed and each.is_probe]:
        if probe.rsc is not None:
            _block(plan, probe, probe.rsc)
    if not plan.state.quorate and plan.options.no_quorum_policy != "ignore":
        return  # The fencing would let nothing start.
    for node, found in needed.items():
        cannot_start = any(_stays_down(plan, rsc) for rsc in _reachable(certain, unseen[node]))
        if cannot_start and any(_stays_down(plan, rsc) and _needs_operator(rsc) for rsc in found):
            plan.fence_node(node, "it may run resources, and an ordering keeps its connection from starting")


def _await_remote_sources(plan: Plan) -> None:
    """Probe for a resource that an unseen machine may be sending only when that machine is connected.

    Its history then shows the live migration. If no member can connect, the probes wait for its fencing instead.
    """
    unseen = _unseen_machines(plan) if plan.options.fencing_enabled else {}
    for leaf in plan.state.all_resources if unseen else ():
        if not isinstance(leaf, Primitive) or not (probes := probes_for_arrival(plan, leaf)):
            continue
        sources = [unseen[each.node] for each in probes if each.node in unseen]
        if not sources or len(probes) == 1:
            continue
        connected = plan.loose_pseudo(f"{leaf.id}_sources_connected", optional=False)  # Saves a relation for each pair.
        connected.flags |= RUNNABLE
        for connection in sources:
            plan.declare_before(connection, "start", connected, ORD | BLOCK)
        for probe in probes:
            plan.relate(connected, probe, ORD | BLOCK)
            _block(plan, probe, leaf)


def _await_guest_sources(plan: Plan, colocations: Iterable[Colocation]) -> None:
    """Probe the target of a live migration with an unknown source only when no guest may be sending unseen."""
    guests = {node: rsc for node in plan.state.nodes if node.is_guest and (rsc := plan.container_of(node))}
    # A container does not run in a guest.
    leaves = (each for each in (plan.state.all_resources if guests else ()) if isinstance(each, Primitive))
    awaited = {leaf: probes for leaf in leaves if not leaf.launched and (probes := _probes_on_target(plan, leaf))}
    possible = _needs(plan, colocations)[1] if awaited else {}
    for (guest, container), (leaf, probes) in product(guests.items(), awaited.items()):
        # A guest that needs the resource does not contain it, and its connection would wait for the probe.
        for probe in () if leaf in _reachable(possible, container) else probes:
            if probe.node is not None and not probe.node.is_remote:
                _await_guest(plan, guest, container, leaf, probe)
            elif probe.node is not guest and not guest.seen and guest not in leaf.history:
                _await_history(plan, guest, container, leaf, probe)


def _await_guest(plan: Plan, guest: Node, container: Resource, leaf: Primitive, probe: Action) -> None:
    """Let a probe wait until a guest has been sought, and has answered or ended."""
    plan.declare_before(container, "monitor", probe, ORD)
    if not container.active_nodes or guest.connection is None:
        return
    plan.declare_before(container, "stop", probe, ORD)
    plan.declare_before(guest.connection, "start", probe, ORD)
    for inside in plan.by_task(leaf, "monitor"):
        if inside.is_probe and inside.node is guest:
            plan.relate(inside, probe, ORD | BLOCK)
            _block(plan, probe, leaf)


def _await_history(plan: Plan, guest: Node, container: Resource, leaf: Primitive, probe: Action) -> None:
    """Let a probe on a remote node wait until a guest has been sought, and has told its history or ended.

    It cannot wait for the probe in the guest, because two guests would wait for each other.
    """
    plan.declare_before(container, "monitor", probe, ORD)
    if not container.active_nodes or guest.connection is None:
        return
    plan.declare_before(container, "stop", probe, ORD)
    if plan.node[container.index] is None or plan.reset[guest.index]:
        return
    if guest.connection.active_nodes:  # A restarted crm resumes it without an order.
        probe.flags &= ~RUNNABLE
    plan.declare_before(guest.connection, "start", probe, ORD | BLOCK)
    _block(plan, probe, leaf)


def _probes_on_target(plan: Plan, leaf: Primitive) -> list[Action]:
    """Return the probes on the members that expect a resource and do not know from where, and on remote nodes."""
    probes = probes_for_arrival(plan, leaf)
    targets = {node for node, known in leaf.history.items() if probes and known.xml.get(SOURCE) == UNKNOWN_SOURCE}
    return [each for each in probes if each.node is not None and (each.node in targets or each.node.is_remote)]


def _unseen_machines(plan: Plan) -> dict[Node, Resource]:
    """Return the machines that may have run on since before the cluster started, if their connections have a node."""
    return {
        node: node.connection
        for node in plan.state.nodes
        if node.kind is NodeKind.REMOTE and node.unclean and not node.seen and plan.clean(node)
        if node.connection is not None
    }


def _needs(plan: Plan, colocations: Iterable[Colocation]) -> tuple[Needs, Needs]:
    """Return for each resource what its start certainly needs, and what it may need."""
    certain: dict[Step, list[Step]] = defaultdict(list)
    possible: dict[Step, list[Step]] = defaultdict(list)
    for each in plan.orderings:
        counts = each.bits & MIN or (each.first is not None and each.first.minimum)
        mandatory = each.from_user and each.bits & (BLOCK | ASYM) and each.then_task in ("start", "promote")
        if mandatory or counts:
            possible[each.then_rsc or each.then].append(each.first_rsc or each.first)
        if mandatory and each.then_task == "start" and each.first_task in ("start", "promote"):
            certain[each.then_rsc].append(each.first_rsc)
    for colocation in colocations:
        if colocation.score >= INFINITY:
            possible[colocation.dependent].append(colocation.primary)
    for rsc in plan.state.all_resources:
        node = plan.node[rsc.index]
        possible[rsc] += [rsc.parent, *rsc.children, None if node is None else plan.container_of(node)]
    return certain, possible


def _reachable(needs: Needs, connection: Resource) -> list[Resource]:
    """Return the resources that a connection needs, directly or through others."""
    found: set[Step] = {connection}
    waiting = list(found)
    while waiting:
        new = set(needs.get(waiting.pop(), ())) - found
        found |= new
        waiting += new
    return [each for each in found if isinstance(each, Resource) and each is not connection]


def _block(plan: Plan, probe: Action, rsc: Resource) -> None:
    """Let a resource start, or get its first promoted instance, only after a probe.

    The probe is ordered first already. A second relation with `ORD` would count as a duplicate.
    """
    top = rsc.top
    clone = top if isinstance(top, Clone) else None
    first = rsc if clone is None or clone.unique else clone
    if not first.active_nodes:
        plan.declare_after_probe(probe, first, "start", BLOCK)
    if clone is not None and clone.promotable and plan.role_of(clone) is not Role.PROMOTED:
        for then in (clone, *clone.leaves()):
            plan.declare_after_probe(probe, then, "promote", BLOCK)


def _stays_down(plan: Plan, rsc: Resource) -> bool:
    unplaced = (plan.node[leaf.index] is None for leaf in rsc.leaves())
    return any(unplaced) if isinstance(rsc, Group) else all(unplaced)


def _needs_operator(rsc: Resource) -> bool:
    """Return whether a primitive is disabled, or has failed."""
    if not isinstance(rsc, Primitive):
        return False
    failed = any(entry.failed for history in rsc.history.values() for entry in history.entries)
    return failed or (rsc.meta.get("target-role") or "").lower() == "stopped"
