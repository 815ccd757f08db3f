"""Judges the health of the cluster. Every display and every program gets this verdict.

Theory of operation. The findings come from the services, nodes, failures and daemons of a status, and from its `found`.
The health follows from the findings alone (`Verdict.of`). It is good only if none needs attention. Missing knowledge is
a finding too, so it is never good.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from crm.admin.commands.resources import Cleanup, start
from crm.api.status_answer import FenceRequest
from crm.health import absence
from crm.health.codes import Code
from crm.health.finding import Finding, Verdict, worst_first
from crm.health.remedy import Remedy, Step
from crm.health.row import Effect, Health, Level
from crm.health.status.assessment import assessed
from crm.health.status.members import daemon_down
from crm.health.status.model import SEVERAL_NODES, ClusterStatus, NodeStatus, ResourceStatus
from crm.health.status.outages import AWAY, MADE_BY_RESOURCES, failed_before, outage, steps_of, waits_for
from crm.health.status.services import (
    MAX_NAMED,
    degrading,
    doing,
    everything,
    first_down,
    health,
    is_device,
    names_of,
    services,
)
from crm.health.status.steps import look_if_it_lasts, why, without_cleanup
from crm.health.status.words import ended, short
from crm.policy.history.fencing import Silence
from crm.policy.reasons.words import listed


def judged(status: ClusterStatus) -> ClusterStatus:
    """Return the status with its verdict."""
    return replace(status, found=worst_first(assessed(status, status.found)), verdict=judge(status))


def judge(status: ClusterStatus) -> Verdict:
    """Return the verdict about a status."""
    first = (*_services(status), *_nodes(status), *status.found, *switched_off(status))
    return Verdict.of(assessed(status, (*first, *_resources(status), *_failures(status), *_daemons(status))))


def _services(status: ClusterStatus) -> Iterator[Finding]:
    """Yield a finding for each service that should run, and does not run completely."""
    for each in services(status):
        how = health(each)
        if how is Health.DOWN:
            found = outage(status, [each])
            remedy = Remedy(*found.steps, why(first_down(each)))
            yield Finding(Code.SERVICE_DOWN, Level.ERROR, each.id, _because(found.text, found.reason), remedy)
        elif how is Health.BUSY:
            cause = _because(doing([each]), failed_before(status, [each]))
            yield Finding(Code.SERVICE_CHANGING, Level.WARNING, each.id, cause, Step("Wait for it", "crm cluster wait"))
        elif how is Health.WARNING and (part := degrading(each)):
            kind = "accessory" if part.accessory and health(part) is Health.DOWN else ""
            yield Finding(
                Code.SERVICE_DEGRADED,
                Level.WARNING,
                each.id,
                _degraded(status, part),
                why(part.id),
                condition=kind,
                item=part.id,
            )


def _degraded(status: ClusterStatus, part: ResourceStatus) -> str:
    if health(part) is Health.WARNING:
        return f"Only some instances of {part.id} run."
    reason = doing([part]) if health(part) is Health.BUSY else outage(status, [part]).reason
    return _because(f"{part.part_of} runs without its part {part.id}", reason)


def _because(text: str, reason: str) -> str:
    return ended(f"{text}: {reason}" if reason else text)


def _resources(status: ClusterStatus) -> Iterator[Finding]:
    """Yield findings about resources that the cluster does not keep in order."""
    all_in_maintenance = any(each.code is Code.MAINTENANCE_MODE for each in status.found)
    for top in status.resources:
        flags = {flag for each in everything([top]) for flag in each.flags}
        if SEVERAL_NODES in flags:
            yield Finding(Code.MULTIPLE_ACTIVE, Level.ERROR, top.id, f"{top.id} is {SEVERAL_NODES}.", why(top.id))
        if "blocked" in flags:
            cause = f"{top.id} is blocked: the cluster can neither stop nor recover it."
            yield Finding(Code.RESOURCE_BLOCKED, Level.ERROR, top.id, cause, why(top.id))
        if all_in_maintenance or health(top) is Health.OFF:
            continue
        if "maintenance" in flags:
            cause = f"{top.id} is in maintenance: the cluster does not check whether it runs."
            yield Finding(Code.SERVICE_IN_MAINTENANCE, Level.WARNING, top.id, cause, why(top.id))
        elif "unmanaged" in flags:
            cause = f"{top.id} is unmanaged: the cluster would not recover it."
            yield Finding(Code.SERVICE_UNMANAGED, Level.NOTICE, top.id, cause, why(top.id))


def _failures(status: ClusterStatus) -> Iterator[Finding]:
    """Yield the last failure of each resource on each node. An ignored failure hides no other."""
    for each in {(each.resource, each.node, each.ignored): each for each in status.failures}.values():
        cause = _because(
            f"The {each.operation} of {each.resource} failed on {each.node}", short(each.reason or each.text)
        )
        remedy = Remedy(without_cleanup(each.hint), Step("", Cleanup(each.resource), condition="Once it is repaired"))
        level = Level.NOTICE if each.ignored else Level.WARNING
        yield Finding(
            Code.OPERATION_FAILED, level, each.resource, cause, remedy, node=each.node, condition=each.operation
        )


def _nodes(status: ClusterStatus) -> Iterator[Finding]:
    """Yield findings about nodes that are not online."""
    noticed = {each.subject for each in status.found if each.code is Code.NODE_LOST}
    for node in absent(status):
        if node.name not in noticed:
            code, level = (
                (Code.NODE_LOST, Level.ERROR) if node.state == "UNCLEAN" else (Code.NODE_OFFLINE, Level.WARNING)
            )
            yield Finding(code, level, node.name, ended(why_absent(status, node)), Remedy(*bring_back(status, [node])))
    for node in status.nodes:
        if node.state == "pending":
            remedy = look_if_it_lasts(node.name)
            yield Finding(Code.NODE_JOINING, Level.WARNING, node.name, f"{node.name} has not joined yet.", remedy)


def _daemons(status: ClusterStatus) -> Iterator[Finding]:
    known = {each.identity for each in status.found}
    stopped = (daemon_down(each.name, status.here) for each in status.daemons if not each.running)
    return (each for each in stopped if each.identity not in known)


def absent(status: ClusterStatus) -> list[NodeStatus]:
    """Return the nodes that are offline or lost.

    A remote node or a guest is offline when its resource is stopped. The findings about that resource cover it.
    """
    away = (node for node in status.nodes if node.state in AWAY)
    return [node for node in away if node.state == "UNCLEAN" or node.kind not in MADE_BY_RESOURCES]


def bring_back(status: ClusterStatus, away: Sequence[NodeStatus]) -> tuple[str, ...]:
    """Return the steps that end the absence of nodes."""
    names = [node.name for node in away]
    return steps_of(waits_for(status, set(names))) or (
        Step(f"Repair {listed(names)}, and switch the machine on. Then it joins by itself."),
    )


def fencing_of(status: ClusterStatus, node: NodeStatus) -> FenceRequest | None:
    """Return the fencing or the confirmation that explains why a node is away."""
    return absence.explanation(status.fencing, node.name, is_off=node.state == "offline")


def why_absent(status: ClusterStatus, node: NodeStatus) -> str:
    """Return a sentence that says why a node is lost or offline."""
    word = "lost" if node.state == "UNCLEAN" else "offline"
    fenced = fencing_of(status, node)
    if fenced is None:
        return f"{node.name} is {word}"
    if not fenced.device:
        return f"{node.name} is {word}: somebody has confirmed that it is off"
    if fenced.reason in set(Silence):
        return f"{node.name} is {word}: it fell silent and was fenced"
    because = f", because {fenced.reason}" if " " in fenced.reason else ""
    return f"{node.name} is {word}: it was fenced{because}"


def switched_off(status: ClusterStatus) -> Iterator[Finding]:
    """Yield notices about services and fence devices that a person has stopped, with the commands that start them."""
    found = [each for each in status.resources if health(each) is Health.OFF]
    if not found or any(notice.effect is Effect.ALL_STOPPED for notice in status.found):
        return
    for devices in (False, True):
        names = [each for each in found if is_device(each) is devices]
        if not names:
            continue
        one = len(names) == 1
        text = f"{names_of(names)} {'is' if one else 'are'} stopped on purpose (target-role=Stopped)"
        text += f", so {'it fences' if one else 'they fence'} no node." if devices else "."
        command = start(*(each.id for each in names[:MAX_NAMED]))
        code = Code.FENCE_DEVICE_DISABLED if devices else Code.SERVICE_DISABLED
        yield from Finding(
            code,
            Level.WARNING if devices else Level.NOTICE,
            "",
            text,
            Step(f"To start {'it' if one else 'them'}", command),
        ).for_each(each.id for each in names)
