"""Distrusts an agent that has said "not installed" on a node where its resource may run.

Theory of operation. Such an agent cannot see its service, for example because the file with the name of a virtual
machine is missing. Many agents still let a stop succeed then, and let a probe say "not running", so that a node without
the software is not fenced. Only their recurring monitor tells the truth. So while the agent is blind, the executor has
these two answers confirmed by such a monitor. Without that confirmation the resource still counts as active, and starts
on no other node.

A blind agent need not say so at once. The common library of resource-agents turns "not installed" into a general error
of the monitor, and into a success of the stop. So an error of a monitor raises a doubt, which two later answers settle:
that of `validate-all`, which these agents get before their stop counts, and that of the next start.
"""

from dataclasses import replace
from typing import Final

from agents.types import ExecStatus, OcfCode, OperationResult, Standard
from crm.cib.records.live_migrations import ORDERED
from crm.core.executor.definitions import is_running
from crm.core.executor.resource import Resource
from crm.core.executor.results import is_absent
from crm.core.executor.types import DEFAULT_TIMEOUT_MS, META, Order

INTERVAL_MS: Final = 10_000
"""The interval that the confirming monitor claims. Agents take a monitor without an interval for a probe."""
LIBRARY: Final = "heartbeat"
"""The provider whose agents have the common library (ocf-rarun). Their `validate-all` tells what is missing."""
NAMED_BY_FILE: Final = frozenset(("VirtualDomain", "Xen"))
"""Its agents that read the name of their machine from a file. They are doubted even before a monitor has failed."""


def is_doubted_after(resource: Resource, order: Order, result: OperationResult) -> bool:
    """Return the value of `Resource.doubted` after an agent's answer. Call this before that changes the resource."""
    if order.agent.standard != Standard.OCF or order.agent.provider == "vigil":
        return False  # Our own agents, and systemd, say so if they cannot see a service.
    if order.action == "monitor" and result.status is ExecStatus.DONE and result.rc == OcfCode.UNKNOWN_ERROR:
        return resource.doubted or (resource.active and resource.proven)
    settles = order.action == "start" or (order.action == "monitor" and (is_running(result) or _is_stopped(result)))
    return resource.doubted and not settles


def refutes_stop(resource: Resource, order: Order, result: OperationResult) -> bool:
    """Return whether a start shows that the agent was blind at its last stop, so that the resource may still run."""
    return resource.doubted and order.action == "start" and is_absent(result)


def examination(resource: Resource, order: Order, result: OperationResult) -> Order | None:
    """Return the `validate-all` that shows whether the agent of this answer was blind. None if there is no doubt."""
    doubted = resource.doubted or (resource.proven and order.agent.type in NAMED_BY_FILE)
    if resource.blind or not (doubted and order.agent.provider == LIBRARY and _says_gone(resource, order, result)):
        return None
    meta = {f"{META}name": "validate-all", f"{META}timeout": str(min(order.timeout_ms, DEFAULT_TIMEOUT_MS))}
    return replace(order, action="validate-all", parameters={**order.parameters, **meta})


def is_blind_after(resource: Resource, order: Order, result: OperationResult) -> bool:
    """Return the value of `Resource.blind` after an agent's answer. Call this before that changes the resource."""
    if is_absent(result) and order.agent.standard != Standard.STONITH:
        return resource.active or order.action == "migrate_from" or order.meta(ORDERED) is not None
    sees = order.action == "monitor" and (is_running(result) or _is_stopped(result))
    return resource.blind and not sees and not (result.ok and order.action in ("start", "stop"))


def confirmation(resource: Resource, order: Order, result: OperationResult) -> Order | None:
    """Return the monitor that has to confirm an answer. None if the answer needs no confirmation."""
    if not (resource.blind and _says_gone(resource, order, result)):
        return None
    timeout_ms = min(order.timeout_ms, DEFAULT_TIMEOUT_MS)
    meta = {f"{META}name": "monitor", f"{META}interval": str(INTERVAL_MS), f"{META}timeout": str(timeout_ms)}
    return replace(order, action="monitor", interval_ms=INTERVAL_MS, parameters={**order.parameters, **meta})


def confirmed(order: Order, answer: OperationResult, monitor: OperationResult) -> OperationResult:
    """Return the result of a stop or probe that has given `answer`, after its confirming monitor."""
    if _is_stopped(monitor):
        return answer
    if is_running(monitor) and order.action == "monitor":
        return monitor
    reason = monitor.exit_reason or OcfCode.text_of(monitor.rc)
    if is_running(monitor):
        return replace(answer, rc=int(OcfCode.UNKNOWN_ERROR), exit_reason=f"{order.resource} still runs")
    if order.action == "stop":
        reason = f"{reason.rstrip('.')}, so the stop does not prove that {order.resource} has ended"
    return replace(answer, rc=int(OcfCode.NOT_INSTALLED), exit_reason=reason)


def _says_gone(resource: Resource, order: Order, result: OperationResult) -> bool:
    """Return whether a stop or a probe says that an active resource is gone."""
    stopped = order.action == "stop" and result.ok
    missed = order.action == "monitor" and not order.interval_ms and _is_stopped(result)
    return resource.active and (stopped or missed)


def _is_stopped(result: OperationResult) -> bool:
    return result.status is ExecStatus.DONE and result.rc == OcfCode.NOT_RUNNING
