"""Decides what happens to a renamed service while its former name has to stay active (spec: Removed and new resources).

Theory of operation. A removed resource may stay active for a long time, for example on a node in maintenance. Its
namesakes are the configured primitives that may be the same service: they have the same agent and parameters, or belong
to the same clone after it became unique or anonymous. An instance that stays holds up only its own place:

- Among anonymous instances or the containers of a bundle, it takes its node and one of the instances.
- Among unique instances it takes the one with its number, and in a bundle the same address.
- If it is promoted, no namesake is.

In all other cases the namesakes start nowhere. The other instances with the former name then run on, because nothing
would replace them. A stopped member of a cloned group waits, too, if a surplus instance that cannot be stopped uses up
`clone-max`.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import replace

from crm.policy.constraints.model import Location, Locations
from crm.policy.digests import Change
from crm.policy.model import (
    INFINITY,
    Bundle,
    Cause,
    Clone,
    ClusterState,
    Discovery,
    HistoryEntry,
    Node,
    Primitive,
    Resource,
    Role,
)
from crm.policy.values import base_name


def services_of(state: ClusterState) -> list[Primitive]:
    """Return the primitives that are neither fence devices nor connections. A stop may need these."""
    primitives = (rsc for rsc in state.all_resources if isinstance(rsc, Primitive))
    return [rsc for rsc in primitives if not rsc.is_connection and rsc.standard.lower() != "stonith"]


def is_leaving(rsc: Primitive) -> bool:
    """Return whether a resource is deleted and still active. A clone orders the stop of its surplus instances."""
    return rsc.is_deleted and bool(rsc.active_nodes)


def staying_namesakes(state: ClusterState) -> set[str]:
    """Return the ids of the configured primitives that a removed resource holds up, on some nodes or on all."""
    services = services_of(state)
    return {rsc.config_id for rsc in _held_up(state, services)} | _surplus_in_full_clones(services).keys()


def with_namesakes_banned(state: ClusterState, locations: Locations) -> Locations:
    """Return the locations with bans for the inactive namesakes of removed resources that stay active."""
    services = services_of(state)
    held, surplus = _held_up(state, services), _surplus_in_full_clones(services)
    if not held and not surplus:
        return locations
    waiting = _waiting(held) | {rsc: surplus[rsc.config_id] for rsc in services if rsc.config_id in surplus}
    bans = [_ban(rsc, old, state.nodes) for rsc, old in waiting.items()]
    for rsc, former in held.items():
        for old in former:
            bans.append(_ban(rsc, old, _stays_on(old)))
            # A probe would find the former instance under the new name, and would so cause its stop.
            if unprobed := [node for node in old.spared_on if not node.maintenance]:
                bans.append(replace(_ban(rsc, old, unprobed), discovery=Discovery.NEVER))
    bans = [ban for ban in bans if not (ban.resource.removed or ban.resource.active_nodes)]
    promoted = {rsc.top: former[0] for rsc, former in held.items() if _promoted(former)}
    for top, old in promoted.items():
        if isinstance(top, Clone) and top.promotable:
            bans += [replace(_ban(instance, old, state.nodes), role=Role.PROMOTED) for instance in top.children]
    return replace(locations, records=[*locations.records, *bans])


def spare_former_instances(state: ClusterState) -> None:
    """Let removed resources run on where their namesakes may not replace them yet."""
    services = services_of(state)
    held = _held_up(state, services)
    halted = {rsc.outermost for rsc, former in held.items() if not _has_places(rsc, former)}
    if not halted or not (state.quorate or state.options.no_quorum_policy in ("ignore", "freeze")):
        return
    leaving = [rsc for rsc in services if is_leaving(rsc) and rsc.managed]
    for new, former in _namesakes(state, services, leaving).items():
        for old in former if new.outermost in halted else ():
            old.spared_on += tuple(node for node in old.active_nodes if _may_run_on(state, old, new, node))
            if len(old.spared_on) == len(old.active_nodes):
                old.managed, old.maintenance = False, True


def renamed(state: ClusterState, services: list[Primitive], deleted: list[Primitive]) -> set[str]:
    """Return the ids of the primitives that have not run yet, and may be the same service as a deleted one."""
    have_run = {rsc.config_id for rsc in services if _has_run_on(rsc)} if deleted else set()
    new = (rsc for rsc in services if not rsc.removed and rsc.config_id not in have_run)
    return {rsc.config_id for rsc in new if any(_may_be_same(state, rsc, old) for old in deleted)}


# --- who is a namesake ------------------------------------------------------------------------------------------------


def _held_up(state: ClusterState, services: list[Primitive]) -> dict[Primitive, list[Primitive]]:
    return _namesakes(state, services, [rsc for rsc in services if is_leaving(rsc) and _stays_on(rsc)])


def _stays_on(old: Primitive) -> list[Node]:
    return list(old.spared_on) if old.managed else old.active_nodes


def _namesakes(
    state: ClusterState, services: list[Primitive], deleted: list[Primitive]
) -> dict[Primitive, list[Primitive]]:
    """Return the configured primitives that may be the same service as deleted ones, each with these.

    A probe of the new name does not find the service if its node is absent, or if the agent goes by the name.
    """
    if not deleted:
        return {}
    used: dict[str, set[Node]] = defaultdict(set)
    for rsc in services:
        used[rsc.config_id].update(rsc.active_nodes, _has_run_on(rsc))

    def is_namesake(new: Primitive, old: Primitive) -> bool:
        if new.config_id == base_name(old.id):
            return True
        # A clone may have replaced the former name on the other nodes already.
        nodes = used[new.config_id]
        is_known = bool(nodes) if new.instance is None else not nodes.isdisjoint(old.active_nodes)
        return not is_known and _may_be_same(state, new, old)

    found = {new: [old for old in deleted if is_namesake(new, old)] for new in services if not new.removed}
    return {new: former for new, former in found.items() if former}


def _has_run_on(rsc: Primitive) -> list[Node]:
    return [node for node, each in rsc.history.items() if any(entry.operation != "monitor" for entry in each.entries)]


def _may_be_same(state: ClusterState, new: Primitive, old: Primitive) -> bool:
    """Return whether a resource has the definition with which a deleted one runs, and is not known to be older.

    An OCF agent without parameters tells its resources apart by name, or else its probe finds the service.
    """
    if (new.standard, new.provider, new.type) != (old.standard, old.provider, old.type):
        return False
    for node, history in old.history.items():
        if node.online and new.standard == "ocf" and not state.operations.parameters(new, node):
            continue
        probes = new.history[node].entries if node in new.history else []
        for entry in history.entries if node in old.active_nodes else ():
            is_older = not entry.is_probe and any(_is_before(probe, entry) for probe in probes)
            if not entry.interval_ms and not is_older and state.digests.compare(new, node, entry) is Change.NONE:
                return True
    return False


def _is_before(first: HistoryEntry, then: HistoryEntry) -> bool:
    """Compare results of two resources on one node. A simulation numbers the calls of each resource on their own."""
    return 0 <= first.call_id < then.call_id and first.last_rc_change <= then.last_rc_change


def _surplus_in_full_clones(services: list[Primitive]) -> dict[str, Primitive]:
    """Return the surplus instances of anonymous clones that stay active, if `clone-max` of their name run already."""
    surplus = [rsc for rsc in services if rsc.removed and rsc.active_nodes and not rsc.managed]
    active = Counter(rsc.config_id for rsc in services if rsc.active_nodes) if surplus else Counter()
    return {
        rsc.config_id: rsc
        for rsc in surplus
        if isinstance(rsc.top, Clone) and not rsc.top.unique and active[rsc.config_id] >= rsc.top.clone_max
    }


# --- which places are taken -------------------------------------------------------------------------------------------


def _has_places(new: Primitive, former: list[Primitive]) -> bool:
    """Return whether other instances may run beside those that stay.

    A ban can prevent all promotions, but it cannot leave only some of `promoted-max`.
    """
    if isinstance(new.outermost, Bundle):
        return True
    if isinstance(new.top, Clone) and 0 < _promoted(former) < new.top.promoted_max:
        return False
    if isinstance(new.top, Clone) and new.unique:
        return all(":" in old.id for old in former)
    return not new.unique


def _promoted(former: list[Primitive]) -> int:
    return sum(_may_be_promoted(old, node) for old in former for node in _stays_on(old))


def _may_be_promoted(old: Primitive, node: Node) -> bool:
    entries = old.history[node].entries if node in old.history else []
    changes = [entry.operation for entry in entries if not entry.interval_ms]
    return node in old.promoted_on or changes[-1:] == ["promote"] or (old.failed and old.role is Role.PROMOTED)


def _waiting(held: dict[Primitive, list[Primitive]]) -> dict[Primitive, Primitive]:
    """Return the namesakes that may start nowhere, each with a removed resource that has its place."""
    found: dict[Primitive, Primitive] = {}
    alike: dict[object, list[Primitive]] = defaultdict(list)
    for new, former in held.items():
        replicas = new.outermost.replicas if isinstance(new.outermost, Bundle) else []
        if not _has_places(new, former) or any(replica.ip is new for replica in replicas):
            found[new] = former[0]
        elif isinstance(new.top, Clone) and new.unique:
            found.update((new, old) for old in former if old.id.endswith(f":{new.instance}"))
        elif not any(replica.inner is new for replica in replicas):  # A service in a bundle has only one node.
            alike[new.parent if new.unique else new.config_id].append(new)
    for instances in alike.values():
        found.update(_taken(instances, held[instances[0]]))
    return found


def _taken(instances: list[Primitive], former: list[Primitive]) -> Iterator[tuple[Primitive, Primitive]]:
    """Yield an inactive instance for each removed one that stays.

    In a cloned group, this is the one whose other members run on that node. It is never one whose members run
    elsewhere, as long as there is a choice.
    """
    free = [rsc for rsc in reversed(instances) if not rsc.active_nodes]
    for old in former:
        for node in _stays_on(old):
            if free:
                free.sort(key=lambda rsc: (node not in _nodes_of_group(rsc), bool(_nodes_of_group(rsc))))
                yield free.pop(0), old


def _nodes_of_group(rsc: Primitive) -> list[Node]:
    return rsc.parent.active_nodes if rsc.parent is not None and rsc.parent is not rsc.top and not rsc.unique else []


def _ban(rsc: Resource, old: Primitive, nodes: list[Node]) -> Location:
    return Location(rsc, dict.fromkeys(nodes, -INFINITY), Cause("namesake", old.id))


def _may_run_on(state: ClusterState, old: Primitive, new: Primitive, node: Node) -> bool:
    """Return whether only the wait keeps a namesake off a node on which the removed resource works.

    A failure, a lost ticket, a disabled namesake, and a node that has to become empty all still stop it.
    """
    if node in old.spared_on or node in old.fail_counts or new.next_role is Role.STOPPED:
        return False
    if not node.online or node.unclean or node.standby or node.shutdown:
        return False
    if state.options.stop_all_resources or (new.top in state.missing_promotion_tickets and node in old.promoted_on):
        return False
    return new.table.get(node, 0) > -INFINITY
