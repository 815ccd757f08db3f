"""Provide the Pacemaker metrics of ha_cluster_exporter, with the same names.

The values come from the policy engine's interpretation of a CIB. As in ha_cluster_exporter (since its version 1.0.0),
each status is a sample of 1 or 0, and INFINITY is `+Inf`. Three things differ. A resource without any status, which is
stopped without a problem, has one more sample with an empty `status`, so that it can be counted. Roles have their
current names. Fail counts and thresholds appear for the nodes where a resource is active or has failed.
"""

import contextlib
import math
import time
from collections.abc import Iterator
from typing import Final

from lxml import etree

from crm.cib import xml
from crm.health.metrics.exposition import Family, gauge
from crm.policy.model import INFINITY, Bundle, Clone, ClusterState, Group, Node, NodeKind, Primitive, Role
from crm.policy.state import unpack

_ROLES: Final = {
    Role.STARTED: "started",
    Role.STOPPED: "stopped",
    Role.PROMOTED: "promoted",
    Role.UNPROMOTED: "unpromoted",
    Role.UNKNOWN: "stopped",
}
_PENDING: Final = {
    "start": "starting",
    "stop": "stopping",
    "migrate_to": "migrating",
    "migrate_from": "migrating",
    "promote": "promoting",
    "demote": "demoting",
}
_WRITTEN: Final = "%a %b %d %H:%M:%S %Y"


def families(document: etree._Element, epoch_s: int) -> list[Family]:
    """Return the metrics of the cluster in the state of this CIB."""
    return of_state(unpack(document, epoch_s), document)


def of_state(state: ClusterState, document: etree._Element) -> list[Family]:
    """Return the same as `families`, for a caller that has already unpacked the CIB."""
    enabled = float(state.options.fencing_enabled)
    return [
        _nodes(state),
        *_resources(state),
        _locations(document),
        gauge("ha_cluster_pacemaker_stonith_enabled", "Whether fencing is enabled", [(enabled, {})]),
        _last_change(document),
    ]


def _nodes(state: ClusterState) -> Family:
    family = gauge(
        "ha_cluster_pacemaker_nodes", "The status of each node; 1 for each status that it has, 0 for the others"
    )
    for node in state.nodes:
        kind = "member" if node.kind is NodeKind.CLUSTER else "remote"
        statuses = {
            "online": node.online,
            "standby": node.standby,
            "standby_onfail": node.standby_on_fail,
            "maintenance": node.maintenance,
            "pending": node.pending,
            "unclean": node.unclean,
            "shutdown": node.shutdown,
            "expected_up": node.expected_up,
            "dc": node.is_dc,
        }
        for status, holds in statuses.items():
            family.add(int(holds), node=node.name, type=kind, status=status)
    return family


def _resources(state: ClusterState) -> list[Family]:
    resources = gauge(
        "ha_cluster_pacemaker_resources", "Where each resource is; 1 for each status that it has, 0 for the others"
    )
    failures = gauge("ha_cluster_pacemaker_fail_count", "How often a resource has failed on a node")
    thresholds = gauge("ha_cluster_pacemaker_migration_threshold", "Failures after which a resource leaves a node")
    for rsc in state.all_resources:
        if not isinstance(rsc, Primitive) or rsc.is_internal:
            continue
        name = rsc.id if rsc.unique else rsc.config_id or rsc.id
        for node, role in _places(rsc):
            statuses = _statuses(rsc)
            for status, holds in (statuses if any(statuses.values()) else {"": True, **statuses}).items():
                resources.add(
                    int(holds),
                    agent=rsc.agent,
                    clone=_above(rsc, Clone, Bundle),
                    group=_above(rsc, Group),
                    managed=str(rsc.managed).lower(),
                    node=node,
                    resource=name,
                    role=role,
                    status=status,
                )
        for found in dict.fromkeys([*rsc.active_nodes, *rsc.fail_counts]):
            failures.add(_finite(rsc.fail_counts.get(found, 0)), node=found.name, resource=name)
            thresholds.add(_finite(rsc.migration_threshold), node=found.name, resource=name)
    return [resources, failures, thresholds]


def _places(rsc: Primitive) -> Iterator[tuple[str, str]]:
    """Return nodes and roles of a resource; an empty node name when it is stopped everywhere."""
    role = _PENDING.get(rsc.pending_operation or "") or _ROLES.get(rsc.role, "stopped")
    nodes: list[Node] = list(rsc.active_nodes)
    if not nodes and rsc.pending_operation in _PENDING and rsc.pending_node is not None:
        nodes = [rsc.pending_node]
    if not nodes:
        yield "", role
    for node in nodes:
        yield node.name, role


def _statuses(rsc: Primitive) -> dict[str, bool]:
    return {
        "active": bool(rsc.active_nodes),
        "orphaned": rsc.removed,
        "blocked": rsc.blocked,
        "failed": rsc.failed,
        "failure_ignored": rsc.failure_ignored,
    }


def _above(rsc: Primitive, *kinds: type[Clone] | type[Bundle] | type[Group]) -> str:
    """Return the id of the group or clone around a resource; empty when there is none."""
    above = rsc.parent
    while above is not None:
        if isinstance(above, kinds):
            return above.id.partition(":")[0]
        above = above.parent
    return ""


def _locations(document: etree._Element) -> Family:
    family = gauge("ha_cluster_pacemaker_location_constraints", "Scores of location constraints for a node")
    for location in xml.elements(xml.section(document, "constraints"), "rsc_location"):
        node, score = location.get("node"), location.get("score")
        value = _score(score)
        if node is None or value is None:
            continue
        family.add(
            value,
            constraint=location.get("id", ""),
            node=node,
            resource=location.get("rsc", location.get("rsc-pattern", "")),
            role=(location.get("role") or "").lower(),
        )
    return family


def _last_change(document: etree._Element) -> Family:
    family = gauge(
        "ha_cluster_pacemaker_config_last_change", "When the configuration was last changed, seconds since 1970"
    )
    written = " ".join((document.get("cib-last-written") or "").split())
    # The entry may be missing, or another program may have written it in its own format.
    with contextlib.suppress(ValueError, OverflowError):
        family.add(int(time.mktime(time.strptime(written, _WRITTEN))))
    return family


def _score(text: str | None) -> float | None:
    if text is None:
        return None
    try:
        return _finite(int(text.replace("INFINITY", str(INFINITY))))
    except ValueError:
        return None


def _finite(count: int) -> float:
    return math.copysign(math.inf, count) if abs(count) >= INFINITY else float(count)
