"""Creates probes for every resource on every node where its state is not known (spec: Probes).

Actions are created node by node, and for each node in the order of resources. The kind of a resource (primitive, group,
clone, bundle) decides which of its primitives are considered. `_probe_leaf` decides whether a probe is necessary.

`enable-startup-probes=false` and `resource-discovery` save the probes of resources that never ran on a node. Nothing
saves the probe of a resource that may run there unseen, as after a refresh (`ClusterState.unseen`). If nobody is
connected to its remote node, the probe cannot run, and so it blocks the start on every other node. Pacemaker does not
make these probes, and may start such a resource a second time.
"""

from collections import defaultdict
from operator import itemgetter

from crm.policy.actions import unfencing
from crm.policy.actions.model import BLOCK, NESTPROBE, OPTIONAL, ORD, RUNNABLE, SAMENODE, Action
from crm.policy.actions.plan import Plan
from crm.policy.actions.remote import RemoteState, is_probed_first, remote_state
from crm.policy.model import Bundle, Clone, Discovery, Group, Node, NodeKind, Primitive, Resource, Role
from crm.policy.ordering.internal import instance_number

_TARGET_7 = {"op_target_rc": "7"}
_TARGET_8 = {"op_target_rc": "8"}
_Numbered = tuple[int, Resource]
"""A resource with its position in the order of resources."""


def create_probes(plan: Plan) -> None:
    unseen = plan.state.unseen
    if not plan.options.enable_startup_probes and not unseen:
        return
    everywhere, only_there = _places(plan)
    sorted_yet = False
    for node in plan.state.nodes:
        if not plan.options.enable_startup_probes and node not in unseen:
            continue
        lost = not plan.online[node.index] and node.kind is NodeKind.REMOTE
        if lost and remote_state(plan, node) is RemoteState.FAILED:
            plan.fence_node(node, "the connection is unrecoverable")
        if plan.unclean[node.index] or not (node in unseen or _is_searched(plan, node)):
            continue
        if not sorted_yet:
            sorted_yet = True
            for rsc in plan.resource_order:
                if isinstance(rsc, Clone):
                    plan.children[rsc.index].sort(key=instance_number)
        usual = (rsc for _, rsc in sorted(everywhere + only_there[node], key=itemgetter(0)))
        for rsc in plan.resource_order if node in unseen else usual:
            probe(plan, rsc, node)


def _is_searched(plan: Plan, node: Node) -> bool:
    """Return whether a node is probed for resources that its history does not name."""
    reachable = plan.online[node.index] or _is_out_of_sight(plan, node)
    return reachable and plan.options.enable_startup_probes and node.probes_allowed


def _is_out_of_sight(plan: Plan, node: Node) -> bool:
    """Return whether an unconnected guest may run resources that the cluster does not know.

    Its container runs, but is not managed, as in maintenance. So nobody may connect to the guest or restart it. Its
    probes cannot run, and they keep inactive resources from starting elsewhere. Pacemaker takes such a guest for empty.
    """
    container = plan.container_of(node) if node.kind is NodeKind.GUEST else None
    if container is None or node.connection is None or node.connection.active_nodes or node.let_go:
        return False
    return bool(container.active_nodes) and not plan.managed[container.index]


def _places(plan: Plan) -> tuple[list[_Numbered], dict[Node, list[_Numbered]]]:
    """Return the resources to consider on all nodes, and those to consider only on one node, with their positions.

    A primitive with exclusive discovery is probed only on nodes that a constraint names. There may be thousands of them
    on hundreds of remote nodes, so the others are not even looked at.
    """
    everywhere: list[_Numbered] = []
    only_there: dict[Node, list[_Numbered]] = defaultdict(list)
    for numbered in enumerate(plan.resource_order):
        rsc = numbered[1]
        if not isinstance(rsc, Primitive) or not plan.exclusive[rsc.index]:
            everywhere.append(numbered)
            continue
        for node, discovery in plan.discovery[rsc.index].items():
            if discovery is Discovery.EXCLUSIVE:
                only_there[node].append(numbered)
    return everywhere, only_there


def probe(plan: Plan, rsc: Resource, node: Node) -> bool:
    if isinstance(rsc, Primitive):
        return _probe_leaf(plan, rsc, node)
    if isinstance(rsc, Group):
        made = False
        for member in plan.children[rsc.index]:
            made = probe(plan, member, node) or made
        return made
    if isinstance(rsc, Clone):
        return _probe_clone(plan, rsc, node)
    return isinstance(rsc, Bundle) and _probe_bundle(plan, rsc, node)


def _probe_clone(plan: Plan, clone: Clone, node: Node) -> bool:
    if _excludes(plan, clone, node):
        plan.tables[clone.index] = {n: s for n, s in plan.tables[clone.index].items() if n is not node}
    instances = plan.children[clone.index]
    if clone.unique:
        made = False
        for instance in instances:
            made = probe(plan, instance, node) or made
        return made
    return bool(instances) and probe(plan, _instance_for(plan, instances, node), node)


def _instance_for(plan: Plan, instances: list[Resource], node: Node) -> Resource:
    """Return the instance of an anonymous clone that is probed on a node."""
    for instance in instances:
        if any(node in leaf.known_on for leaf in instance.leaves()):
            return instance
    for instance in instances:
        if any(plan.node[leaf.index] is node for leaf in instance.leaves()):
            return instance
    return instances[0]


def _probe_bundle(plan: Plan, bundle: Bundle, node: Node) -> bool:
    made = False
    for replica in bundle.replicas:
        if replica.ip is not None and _probe_leaf(plan, replica.ip, node):
            made = True
        if replica.inner is not None and replica.node is node and _probe_leaf(plan, replica.inner, node):
            made = True
        container = replica.container
        if _probe_leaf(plan, container, node):
            made = True
            if bundle.replicas_per_host == 1:
                _before_other_containers(plan, bundle, container, node)
        connection = replica.connection
        if connection is not None and _probe_leaf(plan, connection, node):
            made = True
            probes = plan.find_exact(connection, "monitor", node, 0)
            if probes:
                # a connection can be probed only after its container has started
                plan.declare_before(container, "start", probes[0], NESTPROBE)
    return made


def _before_other_containers(plan: Plan, bundle: Bundle, container: Primitive, node: Node) -> None:
    """Order the probe of a container before the start of the others on the same node, because a host may have
    only one.
    """
    for other in bundle.replicas:
        if other.container is not container:
            plan.declare(container, "monitor", other.container, "start", ORD | SAMENODE)


def _probe_leaf(plan: Plan, rsc: Primitive, node: Node) -> bool:
    i, top = rsc.index, rsc.top
    if node.is_remote and (rsc.standard.lower() == "stonith" or rsc.is_connection):
        return False
    if rsc.launcher is not None and rsc.launcher is not rsc and not rsc.is_connection:
        return False
    # A surplus instance of a cloned group may be the only one that can look for its unseen members.
    if node in rsc.known_on or (rsc.removed and (rsc.is_deleted or not is_unseen(plan, rsc, node))):
        return False
    if not is_unseen(plan, rsc, node) and not _is_discovered(plan, rsc, node):
        return False
    if node.is_guest and not is_probed_first(plan, rsc, node) and _guest_not_ready(plan, rsc, node, top):
        return False
    action = plan.request(rsc, "monitor", node, optional=False)
    action.flags &= ~OPTIONAL  # also of an unmanaged resource
    if not plan.online[node.index]:
        action.flags &= ~RUNNABLE
    unfencing.order_probe(plan, rsc, node, action)
    if node not in rsc.active_nodes:
        action.own_meta = _TARGET_7
    elif plan.role[i] is Role.PROMOTED:
        action.own_meta = _TARGET_8
    clone = top if isinstance(top, Clone) else None
    waiting: list[Resource] = [clone or rsc]
    if is_off(node):
        waiting = [leaf for leaf in (clone or rsc).leaves() if plan.node[leaf.index] is node]
    elif clone is not None and is_unseen(plan, rsc, node):
        waiting += [leaf for leaf in clone.leaves() if not leaf.active_nodes]
    for target in waiting:
        bits = ORD
        if _is_needed(plan, action) and not target.active_nodes:
            bits |= BLOCK
        plan.declare_after_probe(action, target, "start", bits)
        if target in plan.reload:
            plan.declare_after_probe(action, target, "reload-agent", ORD)
    return True


def is_unseen(plan: Plan, rsc: Resource | None, node: Node | None) -> bool:
    """Return whether a primitive may run on a node although no result says so."""
    return isinstance(rsc, Primitive) and node is not None and rsc.config_id in plan.state.unseen.get(node, ())


def _is_needed(plan: Plan, probe: Action) -> bool:
    """Return whether a probe blocks its resource if it cannot run.

    An ordinary probe does not if only an ordering makes it impossible, as when its connection cannot start.
    """
    return not probe.flags & RUNNABLE or is_unseen(plan, probe.rsc, probe.node) or _is_being_reached(plan, probe.node)


def _is_being_reached(plan: Plan, node: Node | None) -> bool:
    """Return whether a member connects to a machine that may have run on since before the cluster started.

    This attempt spares the machine its fencing. So its probes are needed, even if the connection is unmanaged by now.
    """
    if node is None or node.kind is not NodeKind.REMOTE or node.connection is None:
        return False
    return node.unclean and not node.seen and bool(node.connection.active_nodes)


def _is_discovered(plan: Plan, rsc: Primitive, node: Node) -> bool:
    """Return whether the configuration lets the cluster look for a resource on a node."""
    return _is_searched(plan, node) and may_be_sought(plan, rsc, node)


def may_be_sought(plan: Plan, rsc: Primitive, node: Node) -> bool:
    """Return whether `resource-discovery` and the kind of a node allow a probe there."""
    i = rsc.index
    if not node.probes_allowed:
        return False
    if node.is_guest and any(isinstance(each, Primitive) and each.is_connection for each in rsc.launched):
        return False
    top = rsc.top
    if isinstance(top, Clone) and _excludes(plan, top, node):
        return False
    if (plan.exclusive[i] or plan.exclusive[top.index]) and (
        node not in plan.tables[i] or plan.discovery[i].get(node) is not Discovery.EXCLUSIVE
    ):
        return False
    # a constraint's entry for a bundle's node does not permit probes of other resources there
    return plan.discovery[i].get(node, node.base_discovery) is not Discovery.NEVER


def _excludes(plan: Plan, clone: Clone, node: Node) -> bool:
    return plan.exclusive[clone.index] and plan.discovery[clone.index].get(node) is not Discovery.EXCLUSIVE


def hold_promotions(plan: Plan) -> None:
    """Order each promotion after the probes that may find a promoted instance (spec: Promotions and probes).

    Pacemaker orders only starts after probes. An instance that already runs would be promoted beside an unknown one.
    """
    for clone in plan.state.all_resources:
        if not isinstance(clone, Clone) or not clone.promotable:
            continue
        leaves = clone.leaves()
        promoted = any(plan.role[leaf.index] is Role.PROMOTED for leaf in leaves)
        # The start of a clone waits for its probes already, but not for those of the containers around it.
        starts_first = clone.parent is None and not any(leaf.active_nodes for leaf in leaves)
        if isinstance(clone.parent, Bundle):
            leaves += [replica.container for replica in clone.parent.replicas]
        for action in (each for leaf in leaves for each in plan.find(leaf, "monitor")):
            node = action.node
            if node is not None and not is_off(node) and (not starts_first or _is_needed(plan, action)):
                blocks = not promoted and _is_needed(plan, action)
                for then in (clone, *clone.leaves()) if blocks else (clone,):
                    plan.declare_after_probe(action, then, "promote", ORD | BLOCK if blocks else ORD)


def is_off(node: Node) -> bool:
    """Return whether a remote node was fenced, and no cluster node has connected to it since.

    Nothing runs there, so a start elsewhere does not wait for its probes: connecting to a machine that is still off
    takes long. This differs from Pacemaker.
    """
    return node.kind is NodeKind.REMOTE and node.remote_fenced


def restarting_guests(plan: Plan) -> set[Resource]:
    """Return the containers whose restart has formed a loop with a probe in their guest.

    Only the finished plan shows such a restart. The probe then waits for the next connection, although the restart may
    wait for the probe. The next plan leaves the probe out, as for every guest that is about to stop.
    """
    probes = (entry.action for entry in plan.unreachable if entry.in_loop and entry.action.is_probe)
    containers = {plan.container_of(probe.node) for probe in probes if probe.node is not None}
    return {
        container
        for container in containers
        if container is not None and any(not stop.flags & OPTIONAL for stop in plan.by_task(container, "stop"))
    }


def spared_guests(plan: Plan) -> set[Resource]:
    """Return the containers that were to restart, but do not stop in this graph. Their guests need their probes."""
    return {each for each in plan.restarting_guests if all(stop.synapse < 0 for stop in plan.by_task(each, "stop"))}


def _guest_not_ready(plan: Plan, rsc: Primitive, node: Node, top: Resource) -> bool:
    """Return whether a guest cannot be probed yet, because its container is stopped or will stop.

    If so, order the resource's start after that.
    """
    container = plan.container_of(node)
    if container is None:
        return False
    c = container.index
    if plan.role_of(container) is Role.STOPPED:
        host = plan.node[c]
        if is_unseen(plan, rsc, node):
            # The guest ran when the history was deleted. Its container may be found on any node, assigned or not.
            for task in ("start", "promote"):
                plan.declare(container, "monitor", top, task, ORD)
        elif host is not None and host not in container.known_on:
            plan.declare(container, "monitor", top, "start", ORD)
        return True
    current, assigned = plan.current_node(container), plan.node[c]
    if not (
        plan.reset[node.index]
        or plan.unclean[node.index]
        or plan.failed[c]
        or container in plan.restarting_guests
        or plan.next_role[c] is Role.STOPPED
        or (current is not None and assigned is not None and current is not assigned)
    ):
        return False
    if not is_unseen(plan, rsc, node):
        plan.declare(container, "stop", top, "start", ORD)
        return True
    # Only a probe or the end of the guest shows that the resource does not run there.
    if not plan.managed[c]:
        return False
    for task in ("start", "promote"):
        plan.declare(container, "stop", top, task, ORD | BLOCK)
    return True
