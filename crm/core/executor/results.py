"""Says what the answer of an agent means for its resource: the result to report, whether it is active, and its role.

If an agent is missing on a node, it can neither check nor stop a resource. The meaning depends on earlier operations,
which only the executor knows. A resource that never started here is not there, so its stop succeeds. One that was
started here may still run, so its stop fails.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from agents.types import SHELL_FAILED, ExecStatus, OcfCode, OperationResult, Standard
from crm.cib.records.live_migrations import ORDERED
from crm.core.executor.resource import Resource
from crm.core.executor.types import RELOAD, Order

_ROLES: Final = {
    "start": OcfCode.OK,
    "migrate_from": OcfCode.OK,
    "demote": OcfCode.OK,
    "stop": OcfCode.OK,
    "promote": OcfCode.RUNNING_PROMOTED,
}
"""Exit codes that a monitor should return after these actions, while the resource is active."""


def judged(resource: Resource, order: Order, result: OperationResult) -> OperationResult:
    """Return the result to report for an agent's answer. It differs if the answer does not show the resource's state.

    Examples are a missing agent, and a probe that refuses the parameters. Such an answer does not prove that the
    resource is stopped. If the resource never started here, its stop succeeds. A failed stop would get the node fenced.

    A failed reload is recorded as a monitor, so the same rules apply to it.
    """
    result = _without_false_absence(resource, order, result)
    if _hides_role(order, result) and resource.active and resource.role_rc == OcfCode.RUNNING_PROMOTED:
        # Nothing has shown that it is no longer promoted, so no other instance may be promoted yet.
        reason = result.exit_reason or OcfCode.text_of(result.rc)
        return replace(result, rc=int(OcfCode.FAILED_PROMOTED), exit_reason=reason)
    return result


def _hides_role(order: Order, result: OperationResult) -> bool:
    """Return whether a result replaces the entry of a promotion or a failed demotion, and shows no role itself."""
    replaces_history = order.action in ("monitor", RELOAD, "stop") and not order.interval_ms
    return replaces_history and result.status is not ExecStatus.CANCELLED and result.rc not in _SHOWN_ROLES


def _without_false_absence(resource: Resource, order: Order, result: OperationResult) -> OperationResult:
    """Return the result of an agent that is missing or refuses its parameters. Other results stay as they are."""
    looks = order.action in ("monitor", RELOAD)
    refused = looks and result.rc == OcfCode.INVALID_PARAM
    broken = order.action == "stop" and result.rc in SHELL_FAILED
    if not (is_absent(result) or refused or broken):
        return result
    if order.interval_ms:
        # A failed monitor of the role Stopped would count as a second active copy, and restart the real one.
        stays_stopped = order.target_rc == OcfCode.NOT_RUNNING and not resource.active
        return replace(result, rc=int(OcfCode.NOT_RUNNING), status=ExecStatus.DONE) if stays_stopped else result
    if order.action == "stop" and not resource.active and resource.definition is not None:
        return replace(result, rc=int(OcfCode.OK), status=ExecStatus.DONE, exit_reason="")
    if order.action == "stop":
        # The policy engine blocks the resource for this status. For any other failure of a stop it fences the node.
        return replace(result, status=ExecStatus.NOT_INSTALLED)
    if not looks:
        return result
    if resource.active:
        came = "may have arrived here by live migration" if order.meta(ORDERED) else "was started here"
        reason = f"{result.exit_reason or OcfCode.text_of(result.rc)}, but {order.resource} {came} and may still run"
        return replace(result, rc=int(OcfCode.UNKNOWN_ERROR), status=ExecStatus.ERROR, exit_reason=reason)
    return result if refused else replace(result, rc=int(OcfCode.NOT_INSTALLED))


def is_absent(result: OperationResult) -> bool:
    """Return whether the service or its agent is missing, or the agent may not be executed."""
    unusable = result.rc == OcfCode.INSUFFICIENT_PRIV and result.status is ExecStatus.ERROR
    return unusable or result.rc == OcfCode.NOT_INSTALLED


def active_after(before: bool, order: Order, result: OperationResult) -> bool:
    """Return whether the resource is active after this result, or may be."""
    done = result.status is ExecStatus.DONE
    if order.action == "monitor":
        if done and result.rc == OcfCode.NOT_RUNNING:
            return False
        return before if is_absent(result) or result.rc == OcfCode.INVALID_PARAM else True
    if order.action == "stop":
        return not (done and result.rc == OcfCode.OK)
    if order.agent.standard == Standard.STONITH:
        return result.ok  # A device that could not be started is not partly started.
    if order.action == "migrate_from":
        return True  # The resource has already arrived, even if its agent is missing here.
    never_ran = order.action == "start" and result.status is ExecStatus.CANCELLED
    return before if never_ran or is_absent(result) else True


_SHOWN_ROLES: Final[Mapping[int, int]] = {
    OcfCode.OK: OcfCode.OK,
    OcfCode.DEGRADED: OcfCode.OK,
    OcfCode.NOT_RUNNING: OcfCode.OK,
    OcfCode.RUNNING_PROMOTED: OcfCode.RUNNING_PROMOTED,
    OcfCode.DEGRADED_PROMOTED: OcfCode.RUNNING_PROMOTED,
    OcfCode.FAILED_PROMOTED: OcfCode.RUNNING_PROMOTED,
}
"""The role that an exit code of a monitor shows. All other exit codes show no role."""


def role_after(before: int, order: Order, result: OperationResult) -> int:
    """Return the exit code that monitors should have from now on: running, or running promoted."""
    if order.action == "monitor" or (order.action == "demote" and result.rc == OcfCode.NOT_RUNNING):
        return _SHOWN_ROLES.get(result.rc, before)
    # A failed promotion may have had its effect. The policy engine and the interlock assume that, too.
    return _ROLES.get(order.action, before) if result.ok or order.action == "promote" else before
