"""Computes the scores of a resource for each node, before colocations (spec: Applying locations; Other criteria).

Theory of operation. The scores are computed in this order: shutdown locks, location constraints (newest first, node
health last), stickiness. Failures past the threshold and exclusive discovery come last, because they overrule the
others. All scores are stored in the resources' tables.
"""

from crm.cib.history import HistoryEntry
from crm.policy import needs
from crm.policy.assign.crash_loops import prefer_calm_nodes
from crm.policy.assign.mirrors import share_bans
from crm.policy.constraints.model import Location
from crm.policy.model import (
    INFINITY,
    Bundle,
    Cause,
    ClearFailCount,
    Clone,
    Contribution,
    Discovery,
    Group,
    Kind,
    MultipleActive,
    Node,
    Primitive,
    Resource,
    Role,
    Scores,
)
from crm.policy.values import add_scores, parse_integer
lazy from crm.policy.assign.state import Run


def apply_criteria(run: Run) -> None:
    leaves = [rsc for rsc in run.state.all_resources if isinstance(rsc, Primitive)]
    if run.options.shutdown_lock:
        for leaf in leaves:
            _lock(run, leaf)
    for record in reversed(run.locations):
        _apply_location(run, record)
    for leaf in leaves:
        _stick(run, leaf)
        prefer_calm_nodes(run, leaf)
    with_needs = needs.by_service(run.state)
    for service in with_needs:
        _stick_while_waiting(run, service)
    _ban_past_threshold(run, leaves)
    for service in with_needs:
        share_bans(run, service)
    for top in run.state.resources:
        if run.result.exclusive[top.index] or any(run.result.exclusive[rsc.index] for rsc in _below(top)):
            _confine_to_exclusive(run, top)


# --- shutdown locks (spec: Locked resources) --------------------------------------------------------------------------


def _lock(run: Run, leaf: Primitive) -> None:
    """Ban a resource from all nodes except the one where it was active when that node was shut down cleanly."""
    parent = leaf.parent
    in_plain_group = isinstance(parent, Group) and parent.parent is None
    if leaf.is_connection or leaf.standard.lower() == "stonith" or not (parent is None or in_plain_group):
        return
    if not leaf.active_nodes:
        if leaf.lock_node is None:
            return
        node, since = leaf.lock_node, leaf.lock_time
    else:
        node = leaf.active_nodes[0]
        if len(leaf.active_nodes) > 1 or not node.shutdown or node.unclean:
            return
        since = parse_integer(node.attributes.get("shutdown")) or run.state.now
    run.result.locks[leaf] = (node, since)
    cause = Cause("shutdown-lock", leaf.id, f"locked to {node.name}, which is shut down")
    run.ban(leaf, [other for other in run.nodes if other is not node], cause)


# --- locations (spec: Applying locations) -----------------------------------------------------------------------------


def _apply_location(run: Run, record: Location) -> None:
    rsc = record.resource
    if not record.scores:
        return
    if isinstance(rsc, Primitive):
        _add_location(run, rsc, record, record.scores)
    elif isinstance(rsc, Group):
        _locate_group(run, rsc, record)
    elif isinstance(rsc, Clone):
        _locate_clone(run, rsc, record)
    elif isinstance(rsc, Bundle):
        _locate_bundle(run, rsc, record)


def _locate_group(run: Run, group: Group, record: Location) -> None:
    """Apply a location constraint to a group.

    Only the first member gets the scores, unless members may run on different nodes.
    """
    _add_location(run, group, record, record.scores)
    nothing = dict.fromkeys(record.scores, 0)
    for number, member in enumerate(group.children):
        whole = number == 0 or not group.colocated
        _add_location(run, member, record, record.scores if whole else nothing)


def _locate_clone(run: Run, clone: Clone, record: Location) -> None:
    _add_location(run, clone, record, record.scores)
    for instance in clone.children:
        if isinstance(instance, Group):
            _locate_group(run, instance, record)
        else:
            _add_location(run, instance, record, record.scores)


def _locate_bundle(run: Run, bundle: Bundle, record: Location) -> None:
    _add_location(run, bundle, record, record.scores)
    for replica in bundle.replicas:
        _add_location(run, replica.container, record, record.scores)
        if replica.ip is not None:
            _add_location(run, replica.ip, record, record.scores)
    inner = bundle.inner_clone
    if inner is not None and record.role is Role.PROMOTED:
        _locate_clone(run, inner, record)
        run.locations_of.setdefault(inner, []).insert(0, record)


def _add_location(run: Run, rsc: Resource, record: Location, scores: Scores) -> None:
    """Add a location record to the resource's own scores.

    A record for a role counts only if the resource will have that role.
    """
    if record.role is not Role.UNKNOWN and run.next_role[rsc.index] is not record.role:
        return
    table = run.tables[rsc.index]
    for node, score in scores.items():
        old = table.get(node)
        result = table[node] = score if old is None else add_scores(old, score)
        if run.explaining and score:
            run.result.contributions.append(Contribution(rsc, node, score, result, record.cause))
    if record.discovery is not Discovery.ALWAYS:
        for node in scores:
            run.raise_discovery(rsc, node, record.discovery)


# --- stickiness (spec: Stickiness) ------------------------------------------------------------------------------------


def _stick(run: Run, leaf: Primitive) -> None:
    if (target := run.migrates_to(leaf)) is not None and target in run.tables[leaf.index]:
        run.add(leaf, target, INFINITY, Cause("arrival", leaf.id))
    if not leaf.active_nodes or not run.managed[leaf.index]:
        return
    if len(leaf.active_nodes) == 1:
        nodes, score, cause = leaf.active_nodes, leaf.stickiness, "stickiness"
    else:  # Without stickiness, a single copy would stay at equal scores, too.
        nodes, score, cause = _find_expected(leaf), max(leaf.stickiness, 1), "expected-copy"
    if score > 0 and len(nodes) == 1 and (run.options.symmetric or nodes[0] in run.tables[leaf.index]):
        run.add(leaf, nodes[0], score, Cause(cause, leaf.id, "runs there"))


def _find_expected(leaf: Primitive) -> list[Node]:
    """Return the nodes whose copy `stop_unexpected` should keep: the cluster has started it, or monitors it."""
    if leaf.multiple_active is not MultipleActive.STOP_UNEXPECTED or leaf.outermost.kind >= Kind.CLONE:
        return []
    return [node for node in leaf.active_nodes if node in leaf.history and _is_expected(leaf.history[node].entries)]


def _is_expected(entries: list[HistoryEntry]) -> bool:
    """Return whether the cluster has run a resource with success since it last probed or stopped it on a node."""
    for entry in reversed(entries):
        if entry.is_probe or entry.operation == "stop" or entry.failed:
            return False
        if entry.succeeded and entry.operation in ("start", "migrate_from", "monitor"):
            return True
    return False


def _stick_while_waiting(run: Run, service: Resource) -> None:
    """Let a stopped service with needs prefer its last node. Waiting for them must not move it (spec: Needs)."""
    for leaf in () if service.active_nodes else service.leaves()[:1]:
        stops = {
            node: entry.last_rc_change
            for node, history in leaf.history.items()
            for entry in history.entries
            if entry.operation == "stop" and node in run.tables[leaf.index]
        }
        if stops and leaf.stickiness > 0:
            run.add(leaf, max(stops, key=stops.__getitem__), leaf.stickiness, Cause("last-node", leaf.id))


# --- failures (spec: Failure threshold) -------------------------------------------------------------------------------


def _ban_past_threshold(run: Run, leaves: list[Primitive]) -> None:
    cleared = {(r.resource, r.node) for r in run.state.requests if isinstance(r, ClearFailCount)}
    for leaf in leaves:
        threshold = leaf.migration_threshold
        if threshold == 0 or leaf.failure_ignored:
            continue
        for node, count in _fail_counts(run, leaf).items():
            if count < threshold or (leaf, node) in cleared:
                continue
            run.over_threshold.setdefault(leaf, []).append(node)
            banned = leaf.top if not leaf.unique else leaf
            cause = Cause(
                "fail-count", leaf.id, f"failed {_times(count)} there (migration-threshold {_shown(threshold)})"
            )
            run.ban(banned, [node], cause)


def _fail_counts(run: Run, leaf: Primitive) -> dict[Node, int]:
    """Return the effective fail counts of a resource by node.

    They include the fail counts of the guest connections that it launches, except for containers of bundles.
    """
    launched = [] if leaf in run.inner_of or not leaf.launched else leaf.launched
    counts = dict(leaf.fail_counts) if launched else leaf.fail_counts
    for filler in launched:
        if isinstance(filler, Primitive):
            for node, count in filler.fail_counts.items():
                counts[node] = add_scores(counts.get(node, 0), count)
    return counts


def _times(count: int) -> str:
    return "fatally" if count >= INFINITY else "once" if count == 1 else f"{count} times"


def _shown(threshold: int) -> str:
    return "INFINITY" if threshold >= INFINITY else str(threshold)


# --- exclusive discovery (spec: Exclusive discovery) ------------------------------------------------------------------


def _below(rsc: Resource) -> list[Resource]:
    return [found for child in rsc.children for found in (child, *_below(child))]


def _confine_to_exclusive(run: Run, rsc: Resource) -> None:
    """Exclude all nodes without exclusive discovery, if some nodes have it."""
    exclusive = run.result.exclusive
    if exclusive[rsc.index] or exclusive[rsc.top.index]:
        modes = run.result.discovery[rsc.index]
        before = run.before(rsc)
        table = run.tables[rsc.index]
        for node in table:
            if modes.get(node, Discovery.ALWAYS) is not Discovery.EXCLUSIVE:
                table[node] = -INFINITY
        run.explain(rsc, before, Cause("exclusive-discovery", rsc.id), replaces=True)
    for child in rsc.children:
        _confine_to_exclusive(run, child)
