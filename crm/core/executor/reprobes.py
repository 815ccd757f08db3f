"""Decides whether the result of a look (`crm.cib.records.reprobes`) enters the history.

A look that finds what the cluster expects leaves no trace. So the history keeps the digests of the start, and a
parameter that was changed in maintenance still causes a restart.
"""

from dataclasses import replace
from typing import Final

from agents.types import ExecStatus, OcfCode, OperationResult
from crm.cib.history import UNSEEING, rc_of
from crm.cib.records.reprobes import LOOK, OCCASION, SOURCE_CHECK, SPARE_CHECK, Keep
from crm.core.executor.definitions import is_running
from crm.core.executor.history import Entry, failure_id
from crm.core.executor.resource import Resource
from crm.core.executor.results import is_absent
from crm.core.executor.types import Order

_STATES: Final[dict[int, int]] = {
    OcfCode.OK: OcfCode.OK,
    OcfCode.DEGRADED: OcfCode.OK,
    OcfCode.RUNNING_PROMOTED: OcfCode.RUNNING_PROMOTED,
    OcfCode.DEGRADED_PROMOTED: OcfCode.RUNNING_PROMOTED,
    OcfCode.FAILED_PROMOTED: OcfCode.FAILED_PROMOTED,
    OcfCode.NOT_RUNNING: OcfCode.NOT_RUNNING,
}
"""The state that an exit code shows."""
_REFUSALS: Final = (OcfCode.INVALID_PARAM, OcfCode.NOT_CONFIGURED)


def understood(resource: Resource, result: OperationResult) -> OperationResult:
    """Return the result of a look, with "not installed" for each way to say that an idle node lacks something.

    "Not configured" would stop the resource on all nodes. But agents also say that of a file that one node lacks.
    """
    refuses = result.status is ExecStatus.DONE and result.rc in _REFUSALS
    lacks = not resource.active and (refuses or is_absent(result))
    return replace(result, rc=int(OcfCode.NOT_INSTALLED)) if lacks else result


def is_news(resource: Resource, order: Order, result: OperationResult) -> bool:
    """Return whether the `understood` result of a look enters the history."""
    keep = order.meta(LOOK)
    if keep == Keep.NOTHING:
        return False
    if order.meta(OCCASION) == SOURCE_CHECK:  # Without this news, the cluster goes on to stop the resource.
        return is_running(result)
    lacked = _lacks_software(resource.entries.get(f"{resource.id}_last_0"))
    if result.rc == OcfCode.NOT_INSTALLED and not resource.active:
        # A ban needs a check that has seen the same. Probes may be switched off because the agent errs on idle nodes.
        return not lacked and order.meta(OCCASION) == SPARE_CHECK
    if result.status is ExecStatus.DONE and result.rc in _STATES:
        return lacked or _STATES[result.rc] != order.target_rc
    return keep == Keep.ALL


def outdated_entries(resource: Resource) -> list[str]:
    """Return the ids of the entries that news replaces: recurring operations, and a probe that lacked the software."""
    failure = failure_id(resource.id)
    recurring = [name for name, entry in resource.entries.items() if entry.get("interval") != "0" and name != failure]
    return [*recurring, failure] if _lacks_software(resource.entries.get(failure)) else recurring


def _lacks_software(entry: Entry | None) -> bool:
    return entry is not None and entry.get("operation_key", "").endswith("_monitor_0") and rc_of(entry) in UNSEEING
