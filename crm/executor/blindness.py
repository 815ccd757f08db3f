"""Distrusts an agent that has said "not installed" on a node where its resource may run.

Theory of operation. Such an agent cannot see its service, for example because the file with the name of a virtual
machine is missing. Many agents still let a stop succeed then, and let a probe say "not running", so that a node without
the software is not fenced. Only their recurring monitor tells the truth. So while the agent is blind, the executor has
these two answers confirmed by such a monitor. Without that confirmation the resource still counts as active, and starts
on no other node.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from agents.types import ExecStatus, OcfCode, OperationResult, Standard
from crm.cib.live_migrations import ORDERED
from crm.executor.definitions import is_running
from crm.executor.resource import Resource
from crm.executor.results import is_absent
from crm.executor.types import DEFAULT_TIMEOUT_MS, META, Order

INTERVAL_MS: Final = 10_000
"""The interval that the confirming monitor claims. Agents take a monitor without an interval for a probe."""


def is_blind_after(resource: Resource, order: Order, result: OperationResult) -> bool:
    """Return the value of `Resource.blind` after an agent's answer. Call this before that changes the resource."""
    if is_absent(result) and order.agent.standard != Standard.STONITH:
        return resource.active or order.action == "migrate_from" or order.meta(ORDERED) is not None
    sees = order.action == "monitor" and (is_running(result) or _is_stopped(result))
    return resource.blind and not sees and not (result.ok and order.action in ("start", "stop"))


def confirmation(resource: Resource, order: Order, result: OperationResult) -> Order | None:
    """Return the monitor that has to confirm an answer. None if the answer needs no confirmation."""
    stopped = order.action == "stop" and result.ok
    missed = order.action == "monitor" and not order.interval_ms and _is_stopped(result)
    if not (resource.blind and resource.active and (stopped or missed)):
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
        reason = f"{reason}, so the stop does not prove that {order.resource} has ended"
    return replace(answer, rc=int(OcfCode.NOT_INSTALLED), exit_reason=reason)


def _is_stopped(result: OperationResult) -> bool:
    return result.status is ExecStatus.DONE and result.rc == OcfCode.NOT_RUNNING
