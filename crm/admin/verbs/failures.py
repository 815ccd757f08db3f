"""Set fail counts of resources, and forget failures in a copy of the CIB.

Fail counts are attributes of a node that end with its restart, one for each operation.
"""

from lxml.etree import _Element

from crm.admin.verbs import attributes, values
from crm.admin.verbs.nodes import name_of
from crm.admin.verbs.problems import SEVERAL, VerbError, bad_request
from crm.admin.verbs.target import Target
from crm.cib.history import sorted_entries
from crm.cib.states import state_of
lazy from crm.core.controller import cleanup, status  # Few commands need these, and they take long to load.


def set_count(
    target: Target, resource: str, node: str, count: str, operation: str = "", interval_ms: int = 0
) -> list[str]:
    """Set the fail count of an operation. Return the changed operations, such as `monitor_10000`.

    Without `operation`, the operation that has already failed on the node is used. Raise VerbError (several) if more
    than one has failed.
    """
    if not count.isdigit() and count.upper() != "INFINITY":
        raise bad_request(f"{count!r} is no count of failures; expected a number or INFINITY")
    known = name_of(target, node)
    begins = f"fail-count-{values.find(target, resource).id}#"
    held = [name for name, _ in attributes.every(target, attributes.transient(known, ""))]
    there = [name.removeprefix(begins) for name in held if name.startswith(begins)]
    if operation:
        there = [f"{operation}_{interval_ms}"]
    elif len(there) > 1:
        text = (
            f"several operations of {resource} have failed on {known} ({', '.join(there)}): name one, and its interval"
        )
        raise VerbError(SEVERAL, text, subject="operation")
    there = there or [f"monitor_{interval_ms}"]
    for name in there:
        attributes.put(target, attributes.transient(known, begins + name), count)
    return there


def forget_in(
    cib: _Element,
    resource: str | None,
    node: str | None,
    *,
    alone: bool = False,
    refresh: bool = False,
    operation: str | None = None,
    interval_ms: int | None = None,
) -> bool:
    """Make a clean-up or a refresh in a copy of the CIB, to show its effect. Return whether it clears anything.

    The rule is that of the daemon (`crm.core.controller.cleanup`). The cluster then probes the resource, which a copy
    cannot do. So the copy keeps the results that the probe will probably confirm.
    """
    wanted = None if resource is None else cleanup.primitives_of(cib, resource, alone=alone)
    cleared = list(cleanup.clear(cib, wanted, node, operation, interval_ms, only_failed=not refresh))
    updates: list[status.Update] = []
    for each in cleared:
        place = each.state.get("id", ""), each.history.get("id", "")
        for update in each.updates:
            if isinstance(update, status.ForgetResource) and _good_results_hold(each.history):
                failed = (entry.id for entry in sorted_entries(each.history) if entry.failed)
                updates += [*(status.ForgetOperation(*place, entry) for entry in failed), status.Lock(*place, None)]
            else:
                updates.append(update)
    status.apply(cib, updates)
    return bool(cleared)


def _good_results_hold(history: _Element) -> bool:
    """Return whether to expect that a probe confirms the good results of a history.

    They do not hold after a failed start, or if the resource has died. After other failures only the agent knows. The
    resource then counts as running, so that a plan shows its interruption.
    """
    return any(
        not last.failed or (last.operation != "start" and state_of(history).may_be_active)
        for last in sorted_entries(history)[-1:]
    )
