"""Results that the DC writes itself, because no agent reports them."""

from typing import Final

from lxml import etree

from crm.cib.history import TIMED_OUT, result_attributes
from crm.core.controller import failures, properties, status
from crm.core.controller.messages import Changes, Result
from crm.core.controller.status import Attributes, ForgetOperation, Operation, Update
from crm.core.controller.transitions.graph import Action
from crm.core.events.causes import Causes

UNKNOWN_ERROR: Final = 1


def cleared_failures(document: etree._Element, action: Action, key: str, cause: str) -> Changes:
    """Return the changes of a `clear_failcount` action. They delete the fail counts and the last failure.

    The instances of an anonymous clone share their failures on a node. They have numbers if the clone was unique.
    """
    resource = action.resource.id if action.resource else ""
    if action.meta("globally_unique") == "false":
        resource = failures.base(resource)
    node_id, node = action.node_id or "", action.node or ""
    attributes = status.transient_attributes(document, node_id)
    task, interval = action.meta("operation"), action.meta("interval")
    wanted = failures.cleared_attributes(attributes, resource, task, int(interval) if interval else None)
    updates: list[Update] = [Attributes(node_id, node, wanted)] if wanted else []
    names = (name for name in status.histories_by_id(document, node_id) if failures.stands_for(resource, name))
    updates += [ForgetOperation(node_id, name, f"{name}_last_failure_0") for name in sorted({resource, *names})]
    return Changes(tuple(updates), (Result(key, True),), action.key, True, causes=(cause,))


def no_result(document: etree._Element, action: Action, key: str, epoch_s: int, causes: Causes) -> Changes | None:
    """Return the changes that record a timeout for an operation whose node has sent no result.

    They also raise the fail count. None if the action is one that leaves no history.
    """
    operation = status.pending(action, key)
    if operation is None:
        return None
    entry = dict(operation.entry)
    suffix = f"{action.task}_{action.interval_ms}" if action.interval_ms else "last_0"
    entry["id"] = f"{operation.resource.id}_{suffix}"
    entry |= result_attributes(UNKNOWN_ERROR, TIMED_OUT)
    entry["transition-magic"] = f"{TIMED_OUT}:{UNKNOWN_ERROR};{key}"
    entry["last-rc-change"] = str(epoch_s)
    entry["exit-reason"] = "the node gave no result"
    updates: list[Update] = [Operation(operation.node_id, operation.uname, operation.resource, entry)]
    if failures.counts_as_failure(action.task, action.interval_ms, TIMED_OUT, UNKNOWN_ERROR, action.target_rc):
        counts = failures.failure_attributes(
            status.transient_attributes(document, operation.node_id),
            operation.resource.id,
            action.task,
            action.interval_ms,
            start_is_fatal=properties.start_failure_is_fatal(document),
            epoch_s=epoch_s,
        )
        updates.append(Attributes(operation.node_id, operation.uname, counts))
    return Changes(tuple(updates), (), f"{action.key} gave no result", causes=causes)
