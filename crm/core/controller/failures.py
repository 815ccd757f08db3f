"""Computes the fail counts after a failed operation, and finds those that a clean-up deletes.

Theory of operation. A fail count is a transient attribute of the node: `fail-count-RSC#OPERATION_INTERVAL`. The
attribute `last-failure-...` has the time of the last failure in epoch seconds. The node that ran the operation computes
the new count, and publishes it together with the result. So no count is lost with a DC.

The rules are those that Pacemaker documents. A failed stop sets the count to INFINITY. A failed start does the same if
`start-failure-is-fatal` is true. Other failures add one. Probes and cancelled operations never count.
"""

from collections.abc import Mapping

from lxml import etree

from crm.cib.history import read_entry
from crm.cib.records import failure_times
from crm.core.controller.properties import number
from crm.core.controller.transitions.graph import INFINITY

COUNTED = frozenset(
    ("start", "stop", "monitor", "promote", "demote", "migrate_to", "migrate_from", "reload", "reload-agent")
)


def counts_as_failure(task: str, interval_ms: int, op_status: int, rc: int, target_rc: int) -> bool:
    """Return whether this result raises the fail count."""
    if task not in COUNTED or op_status in (-1, 1):
        return False
    if task == "monitor" and interval_ms == 0:
        return False
    if op_status != 0:
        return True
    degraded = {190: 0, 191: 8}
    return degraded.get(rc, rc) != target_rc


def failure_attributes(
    attributes: Mapping[str, str], resource_id: str, task: str, interval_ms: int, *, start_is_fatal: bool, epoch_s: int
) -> dict[str, str | None]:
    """Return the transient attributes to set for one more failure."""
    suffix = f"{resource_id}#{task}_{interval_ms}"
    name = f"fail-count-{suffix}"
    if task == "stop" or (task == "start" and start_is_fatal):
        value = "INFINITY"
    else:
        value = increment(attributes.get(name))
    times = failure_times.after_failure(attributes, suffix, epoch_s)
    return {name: value, f"last-failure-{suffix}": str(epoch_s), **times}


def increment(value: str | None) -> str:
    """Return a value plus one, as the attribute manager computes `value++`."""
    if value == "INFINITY":
        return value
    after = number(value, 0) + 1
    return "INFINITY" if after >= INFINITY else str(after)


def cleared_attributes(
    attributes: Mapping[str, str], resource_id: str, task: str | None = None, interval_ms: int | None = None
) -> dict[str, str | None]:
    """Return the attributes to delete to clear a resource's fail counts, each with the value None.

    `task` and `interval_ms` limit this to one operation. An id without a number stands for all instances.
    """
    wanted: dict[str, str | None] = {}
    for name in attributes:
        for prefix in ("fail-count-", "last-failure-", failure_times.PREFIX):
            if not name.startswith(prefix):
                continue
            resource, _, operation = name[len(prefix) :].rpartition("#")
            if not stands_for(resource_id, resource):
                continue
            if task is not None and operation != f"{task}_{interval_ms or 0}":
                continue
            wanted[name] = None
    return wanted


def cleared_resources(values: Mapping[str, str | None]) -> list[str]:
    """Return the ids of the resources whose fail counts these changes delete."""
    names = (name for name, value in values.items() if value is None and name.startswith("fail-count-"))
    return sorted({name.removeprefix("fail-count-").rpartition("#")[0] for name in names})


def forgiven(lrm: str | None, attributes: Mapping[str, str]) -> list[tuple[str, str]]:
    """Return the resource id and the entry id of each failure in a history that has no fail count any more.

    The fail count was cleared, but the executor ended before it had stored that.
    """
    found: list[tuple[str, str]] = []
    if lrm is None or "_last_failure_0" not in lrm:  # a large history takes long to parse
        return found
    for element in etree.fromstring(lrm).iter("lrm_rsc_op"):
        owner = element.getparent()
        if owner is None or not element.get("id", "").endswith("_last_failure_0"):
            continue
        resource, entry = owner.get("id", ""), read_entry(element)
        counted = counts_as_failure(entry.operation, entry.interval_ms, entry.status, entry.rc, -1)
        if counted and f"fail-count-{resource}#{entry.operation}_{entry.interval_ms}" not in attributes:
            found.append((resource, entry.id))
    return found


def base(resource_id: str) -> str:
    """Return a resource's id without the instance number of a clone."""
    head, colon, tail = resource_id.rpartition(":")
    return head if colon and tail.isdecimal() else resource_id


def stands_for(resource_id: str, name: str) -> bool:
    """Return whether `name` is this resource, or one of its instances."""
    return resource_id in (name, base(name))
