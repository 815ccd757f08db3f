"""Reads the progress and the failures of live migrations from the state of a cluster."""

from collections.abc import Iterable

from crm.cib.history import MIGRATED
from crm.policy.history.migration import has_stayed
from crm.policy.model import ClusterState, FailedOp, Primitive, Resource
from crm.policy.reasons.outcomes import outcome


def progress(rsc: Primitive) -> str:
    """Return a text such as `to n2: 40%`; "" if the resource does not migrate. Not every agent tells a percentage."""
    if rsc.sent_to is None:
        return f"to {rsc.partial_migration_target.name}" if rsc.partial_migration_target else ""
    told = (node.attributes.get(MIGRATED + rsc.id, "") for node in rsc.active_nodes)
    return f"to {rsc.sent_to.name}" + next((f": {each}%" for each in told if each.isdecimal()), "")


def under_way(resources: Iterable[Resource]) -> list[str]:
    return [f"{rsc.id} migrates {text}" for rsc in resources if isinstance(rsc, Primitive) and (text := progress(rsc))]


def failures(state: ClusterState) -> list[FailedOp]:
    found = (each for each in state.failed_ops if each.entry.operation in ("migrate_to", "migrate_from"))
    return [each for each in found if not each.ignored and not each.resource.is_connection]


def stays(failure: FailedOp) -> bool:
    """Return whether the resource runs on at its source, and does not migrate before a clean-up."""
    return has_stayed(failure.entry) and failure.node in failure.resource.active_nodes


def reason(failure: FailedOp) -> str:
    return failure.entry.xml.get("exit-reason") or outcome(failure.entry.rc, failure.entry.status)
