"""Keeps the outage of a need from counting against the service that needs it (spec: Needs).

Theory of operation. A restart cannot help a service whose database is away, and another node cannot either. So a failed
check is tolerated until the needs have been back for `RECONNECT_S`. A crash or a failed start is recovered as usual,
but its count bans no node, and is cleared. A failed stop is never excused, and neither is a missing program.
In turn, a broken service must not keep interrupting a need that has to move with it.
"""

from collections.abc import Iterator
from itertools import product
from typing import Final

from agents.common import known_agents
from crm.cib.history import rc_of
from crm.policy import needs
from crm.policy.history.failcounts import FailCounts
from crm.policy.history.migration import has_stayed
from crm.policy.model import ClearFailCount, Clone, ClusterState, FailedOp, HistoryEntry, Primitive, Resource
from crm.policy.related import related
from crm.policy.values import parse_integer

RECONNECT_S: Final = 30
"""Time for an application to answer again after its needs are back."""
RECENT_S: Final = 120
"""An older failure has another cause than an outage that the cluster sees now."""
_OWN_FAULTS: Final = range(2, 7)
"""Exit codes for wrong parameters, rights or software."""
_NOT_RUNNING: Final = 7
_CHECKING: Final = (known_agents.SERVICE_CHECK.name, known_agents.CONTAINER.name)
"""Agents whose monitor asks the application, and so fails while its processes run on."""


def is_failed_check(rsc: Primitive, entry: HistoryEntry) -> bool:
    return rsc.agent in _CHECKING and entry.interval_ms > 0 and entry.rc not in (0, _NOT_RUNNING, *_OWN_FAULTS)


def tolerated_checks(state: ClusterState) -> dict[str, int]:
    """Return the failed checks that cause no recovery yet, each with the end of that. 0: a need is still missing."""
    found = {}
    for failed, own in _failures(state):
        if failed.resource.failed and is_failed_check(failed.resource, failed.entry):
            since = needs.met_since(state, own)
            if since is None or state.now < since + RECONNECT_S:
                found[failed.resource.id] = 0 if since is None else since + RECONNECT_S
    return found


def postponed_retries(state: ClusterState) -> frozenset[tuple[str, str]]:
    """Return member and node of the failures that expire late, because a new attempt there would move a need.

    A broken release fails on all nodes. Its bans would end in turn, each with a switchover of the database. The same
    goes for a machine whose live migration was refused: each new attempt may copy all its memory.
    """
    machines = (
        rsc for rsc in state.all_resources if isinstance(rsc, Primitive) and rsc.type == known_agents.MACHINE.type
    )
    histories = ((rsc, each) for rsc in machines if rsc.failure_timeout_s for each in rsc.history.values())
    found = {(rsc.id, each.node.name) for rsc, each in histories if any(map(has_stayed, each.entries))}
    counts = FailCounts(state)
    for service in needs.by_service(state) if state.failed_ops or state.requests else ():
        for needed in () if needs.serves(service) else needs.beside(state, service):
            has_primary = isinstance(needed, Clone) and needed.promotable
            homes = {
                node for leaf in needed.leaves() for node in (leaf.promoted_on if has_primary else leaf.active_nodes)
            }
            if any(node.online and not (node.unclean or node.standby or node.shutdown) for node in homes):
                others = product(service.leaves(), set(state.nodes) - homes)
                found |= {(leaf.id, node.name) for leaf, node in others if counts.total(leaf, node)}
    return frozenset(found)


def excuse_failures(state: ClusterState, counts: FailCounts) -> None:
    """Take the excused failures out of the fail counts. Clear those whose recovery no longer depends on them."""
    for failed, own in _failures(state):
        leaf, node = failed.resource, failed.node
        is_recent = state.now - counts.last_failure(leaf, node) <= RECENT_S
        is_tolerated = failed.ignored and leaf.id in state.tolerated
        if is_tolerated or (is_recent and any(_explains(state, need, failed) for need in own)):
            state.excused.add(failed.entry)
    unexcused = {(each.resource, each.node) for each in state.failed_ops if each.entry not in state.excused}
    for failed in state.failed_ops:
        leaf, node = failed.resource, failed.node
        if (leaf, node) in unexcused or node not in leaf.fail_counts:
            continue
        del leaf.fail_counts[node]
        if leaf.managed and not (leaf.failed or failed.ignored or node.unclean):
            state.requests.append(ClearFailCount(leaf, node, "something that it needs was down"))


def outlast(state: ClusterState) -> None:
    """Date the recent starts back in the CIB, so that they excuse nothing in a forecast whose clock stands still."""
    for entry in state.cib.iterfind("status//lrm_rsc_op") if needs.by_service(state) else ():
        latest = state.now - RECONNECT_S - (parse_integer(entry.get("exec-time")) or 0) // 1000
        if entry.get("operation") in ("start", "promote") and rc_of(entry) == 0:
            entry.set("last-rc-change", str(min(latest, parse_integer(entry.get("last-rc-change")) or 0)))


def _failures(state: ClusterState) -> Iterator[tuple[FailedOp, list[needs.Need]]]:
    services = needs.by_service(state) if state.failed_ops else {}
    for failed in state.failed_ops:
        if own := services.get(failed.resource.outermost):
            yield failed, own


def _explains(state: ClusterState, need: needs.Need, failed: FailedOp) -> bool:
    entry, since = failed.entry, needs.met_since(state, [need])
    if entry.rc in _OWN_FAULTS or not (entry.operation == "start" or entry.interval_ms):
        return False
    noticed_within_s = RECONNECT_S if is_failed_check(failed.resource, entry) else entry.interval_ms // 1000
    if since is not None and entry.last_rc_change >= since + min(noticed_within_s, RECONNECT_S):
        return False
    return not _may_follow(state, state.by_id[need.needed], failed)


def _may_follow(state: ClusterState, needed: Resource, failed: FailedOp) -> bool:
    """Return whether a healthy need may be moving because of this very failure. An excuse would bring both back."""
    sharing = related(state.cib, ("rsc_colocation",))
    if sharing.get(needed.id) != sharing.get(failed.resource.id):
        return False
    return not any(
        each.resource.outermost is needed.outermost and abs(each.entry.last_rc_change - state.now) <= RECENT_S
        for each in state.failed_ops
    )
