"""Keeps control of a running resource whose definition has changed: its agent, or its parameters.

An order has the definition of the present configuration. But another agent, or another address or directory, means
another service. So the rule is: a resource is ended with the definition that started it. And a monitor with another
definition cannot show that the resource has stopped. The executor then asks with the former definition, too.

The new definition takes over when it starts or reloads the resource, or when its probe finds the resource running.

A resource that arrives by live migration was started elsewhere. So the target is told its definition beforehand.
"""

from dataclasses import replace
from typing import Final

from agents.types import ExecStatus, OcfCode, OperationResult
from crm.cib.digest import TRACING, digested_parameters, without
from crm.cib.records.live_migrations import ORDERED
from crm.core.executor.resource import Job, Resource
from crm.core.executor.types import META, Order

_PROMOTED: Final = frozenset((OcfCode.RUNNING_PROMOTED, OcfCode.DEGRADED_PROMOTED, OcfCode.FAILED_PROMOTED))
_RUNNING: Final = _PROMOTED | {OcfCode.OK, OcfCode.DEGRADED}
_FAILED: Final = (OcfCode.UNKNOWN_ERROR, OcfCode.FAILED_PROMOTED)
"""Exit codes of a monitor for a service that may be there. A timeout has the first one, too."""
_OF_THE_OPERATION: Final = ("OCF_CHECK_LEVEL", "depth")
"""Parameters that say how to check a service, not which one."""


def assume_arrival(resource: Resource, order: Order) -> None:
    """Let a resource count as started with the definition of its live migration, if an order has another one."""
    sent = resource.expected
    if sent is not None and not resource.active and order.meta(ORDERED) is not None and _differ(order, sent):
        resource.definition, resource.agent = sent, sent.agent
        resource.active = resource.proven = True


def as_started(resource: Resource, order: Order) -> Order:
    """Return a stop, a demotion or a notification with the definition of the start. Other orders stay as they are.

    The order's own parameters may have a new address, or be empty if the resource was deleted.
    """
    known = resource.definition
    if known is None or not resource.active:
        return order
    if order.action == "stop" or (order.action in ("demote", "notify") and order.agent != known.agent):
        return _with_definition(order, known)
    if order.action == "demote":  # It keeps those parameters that only this operation has.
        return replace(order, parameters={**order.parameters, **_with_definition(order, known).parameters})
    return order


def replaced_by(resource: Resource, order: Order) -> Order | None:
    """Return the definition of an active resource if an order has another one. Otherwise None."""
    known = resource.definition
    return known if known is not None and resource.active and _differ(order, known) else None


def second_look(resource: Resource, order: Order, result: OperationResult) -> Order | None:
    """Return the same monitor with the former definition, if the new one has not found the resource. Otherwise None."""
    known = None if order.action != "monitor" or is_running(result) else replaced_by(resource, order)
    return None if known is None else _with_definition(order, known)


def may_still_run(resource: Resource, order: Order, former: OperationResult) -> bool:
    """Return whether the second look has found the resource, or has not shown that it is gone.

    A failure counts only if the former definition has run the resource, and has not failed to stop it. Otherwise that
    definition may have been wrong, and the administrator has corrected it. Two results say nothing about the
    definition, so they always count: the agent is gone, or it was killed or could not begin.
    """
    gone = former.status is ExecStatus.NOT_INSTALLED and order.agent != resource.agent
    unanswered = former.status is ExecStatus.ERROR and former.rc == OcfCode.UNKNOWN_ERROR
    return is_running(former) or gone or unanswered or (resource.proven and former.rc in _FAILED)


def after_second_look(resource: Resource, order: Order, former: OperationResult) -> OperationResult:
    """Return the result of a monitor when the resource may still run with its former definition.

    It is a failure, so the cluster stops the resource and starts it with the new definition.
    """
    if is_running(former):
        what = "parameters" if order.agent == resource.agent else f"agent {resource.agent}"
        reason = f"{order.resource} still runs with its former {what}"
    elif former.status is ExecStatus.NOT_INSTALLED:
        reason = f"{order.resource} may still run, and its former agent {resource.agent} is not installed"
    else:
        reason = f"{order.resource} may still run with its former definition, whose monitor fails"
    failed = OcfCode.FAILED_PROMOTED if former.rc in _PROMOTED else OcfCode.UNKNOWN_ERROR
    return replace(former, rc=int(failed), status=ExecStatus.ERROR, exit_reason=reason)


def takes_over(resource: Resource, job: Job, result: OperationResult) -> bool:
    """Return whether the job's definition controls the resource after this result.

    Call this before the result changes the resource.
    """
    order = job.order
    if job.found_as_started:
        return False
    if order.interval_ms:  # A monitor of the role Stopped may find a resource that somebody has started by hand.
        return not resource.active and is_running(result)
    if resource.definition is None or not resource.active:
        return True
    if order.action == "monitor":  # A probe that fails has seen nothing. It replaces only a doubtful definition.
        replaces = not resource.proven and result.rc != OcfCode.NOT_INSTALLED
        return replaces or is_running(result) or result.rc == OcfCode.NOT_RUNNING
    return result.ok and order.action != "migrate_to"


def is_proven(before: bool, order: Order, result: OperationResult) -> bool:
    """Return the value of `Resource.proven` after a result."""
    if order.action in ("start", "migrate_from"):
        return result.ok
    return order.action != "stop" and (before or (order.action == "monitor" and is_running(result)))


def still_expected(resource: Resource, order: Order, result: OperationResult) -> Order | None:
    """Return the value of `Resource.expected` after a result."""
    has_found = order.action in ("start", "migrate_from", "monitor") and is_running(result)
    return None if has_found else resource.expected


def is_running(result: OperationResult) -> bool:
    """Return whether a monitor has seen the resource."""
    return result.status is ExecStatus.DONE and result.rc in _RUNNING


def _differ(one: Order, other: Order) -> bool:
    first, second = (without(digested_parameters(each.parameters), _OF_THE_OPERATION) for each in (one, other))
    return one.agent != other.agent or first != second


def _is_of_the_order(name: str) -> bool:
    return name.startswith(META) or name in TRACING


def _with_definition(order: Order, known: Order) -> Order:
    """Return an order with its own meta-attributes and tracing, and the agent and parameters of another one."""
    parameters = {name: value for name, value in order.parameters.items() if _is_of_the_order(name)}
    parameters.update((name, value) for name, value in known.parameters.items() if not _is_of_the_order(name))
    return replace(order, agent=known.agent, traits=known.traits, parameters=parameters)
