"""Explains a service that is down: since when, why, and which steps repair it.

An absent node or another service is named only if `crm.health.status.causes` has found it to be a cause.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from agents.common import known_agents
from agents.runner.diagnosis.hints import reported_error
from crm.admin.commands.resources import Cleanup, Clear
from crm.health.absence import requests_for
from crm.health.finding import Finding
from crm.health.remedy import Step, on_nodes
from crm.health.row import After, Effect, Health, Level
from crm.health.status.model import (
    ON_LOST_NODE,
    REJOINING,
    STALLED,
    Cause,
    ClusterStatus,
    Failure,
    NodeStatus,
    RepeatsFailure,
    ResourceStatus,
    State,
    ToStart,
)
from crm.health.status.services import essentials, first_down, health, leaves, names_of, reason_of, states_of
from crm.health.status.steps import decide_again, without_cleanup
from crm.health.status.waiting import START_NODE
from crm.health.status.words import short, where_mounted
from crm.policy.model import NodeKind
from crm.policy.reasons.words import listed

_CANNOT: Final = {"start": "cannot start it", "stop": "cannot stop it", "promote": "cannot promote it"}
RECOVERY_S: Final = 300
"""Time in seconds after a fencing within which a failure belongs to the same outage."""
AWAY: Final = frozenset(("offline", "UNCLEAN"))
MADE_BY_RESOURCES: Final = frozenset(kind.value for kind in NodeKind if kind is not NodeKind.CLUSTER)


@dataclass(frozen=True, slots=True)
class Headline:
    """The first sentence of a status. `about`: the resource or node that needs attention.

    `since` is in seconds since 1970; 0 if unknown. `steps`: what to do, in order, each a `Step` or an agent's hint.
    """

    health: Health
    text: str
    reason: str = ""
    since: int = 0
    about: str = ""
    steps: tuple[str, ...] = ()
    to_start: bool = False
    """True if the first reason is that the cluster has not started the service yet."""


def outage(status: ClusterStatus, down: Sequence[ResourceStatus]) -> Headline:
    """Return the headline if services are down, with the reason of the first one and the steps that repair it."""
    down = causes_first(status, down)
    first = culprit(status, down[0])
    parts = {leaf.id for leaf in leaves(first)} | {first.id}
    if stalled := _stall(status, down, first, parts):
        return stalled
    failures, cause = failures_of(status, [first]), cause_of(status, first.id)
    unknown = {node for leaf in leaves(first) if ON_LOST_NODE in leaf.flags for node in leaf.nodes}
    spares = _absent_spares(status, down[0], set(cause.nodes) - unknown) if failures else []
    lost = [node for node in status.nodes if node.name in {*cause.nodes, *unknown} - {*spares}]
    needs = [each for each in status.resources if each.id in cause.services] if cause.services else []
    waiting = waits_for(status, parts | unknown)
    reasons: list[str] = []
    if (error := obstacle(status)) is not None:
        reason, steps = error.cause, steps_of(error)
        if not status.quorate and not error.subject and (voters := _voters(status)):
            lost = voters
            names = listed([node.name for node in lost])
            more = "services may run only where more than half of the votes are"
            reason = f"{names} {'is' if len(lost) == 1 else 'are'} lost, and {more}. {reason}"
            if not any(map(_is_about_power, steps)):
                steps = (
                    Step(f"Switch {names} on, or repair the network to {'it' if len(lost) == 1 else 'them'}."),
                    *steps,
                )
    elif unknown:
        names = listed(sorted(unknown))
        reason = (
            f"it ran on {names}, and the connection to {names} is lost. "
            f"The cluster starts it elsewhere when {names} is known to be off"
        )
        steps = steps_of(waiting)
    elif waiting is not None and waiting.reason and (not failures or waiting.effect is Effect.WAITS):
        reason, steps = waiting.reason, steps_of(waiting)
    elif needs and not failures:
        theirs = failures_of(status, needs[:1])
        needed = f"it needs {names_of(needs)}, which {'is' if len(needs) == 1 else 'are'} down"
        said = _reasons(theirs, (), f"{needs[0].id} failed on {{}}")
        reason, steps = ", and ".join([*_reasons((), lost), needed, *said]), tuple(_repairs(status, theirs, needs[0]))
    else:
        reasons = [*_other_reason(status, first, failures), *_reasons(failures, lost), *_cannot_take_over(spares)]
        reason, steps = ", and ".join(reasons), tuple(_repairs(status, failures, first))
    banned = [ban for ban in status.bans if ban.resource in parts and not ban.prefers and not ban.expired]
    if not steps and banned:
        where = listed(sorted({ban.node for ban in banned}))
        steps = (Step(f"Somebody has kept it off {where}. Allow it there again", Clear(banned[0].resource)),)
    if not reason:
        reason = reason_of(first)
    to_start = isinstance(reasons[0] if reasons else reason, ToStart)
    if not steps and to_start:
        steps = (decide_again(first_down(first)),)
    if first.id != down[0].id:
        reason = f"its part {first.id} does not work{f': {reason}' if reason else ''}"
    verb = "is" if len(down) == 1 else "are"
    since = _since(status, first, failures, lost)
    return Headline(
        Health.DOWN, f"{names_of(down)} {verb} down", reason.rstrip("."), since, down[0].id, steps, to_start
    )


def _absent_spares(status: ClusterStatus, service: ResourceStatus, absent: set[str]) -> list[str]:
    """Return the absent nodes after which the service has served on a present one. Their loss has not ended it."""
    served = {each.node: each.served for each in status.spares if each.service == service.id}
    present = (node.name for node in status.nodes if node.state not in AWAY)
    last_s = max((served.get(name, 0) for name in present), default=0)
    return sorted(name for name in absent if name in served and served[name] < last_s)


def _cannot_take_over(spares: Sequence[str]) -> Iterator[str]:
    if spares:
        yield f"the spare{'s' * (len(spares) > 1)} {listed(spares)} {'is' if len(spares) == 1 else 'are'} offline"


def _stall(
    status: ClusterStatus, down: Sequence[ResourceStatus], first: ResourceStatus, parts: set[str]
) -> Headline | None:
    """Return the headline if the first service only waits. Its earlier failures have nothing to do with that."""
    stalled = next((leaf for leaf in leaves(first) if STALLED in leaf.flags), None)
    if stalled is None or any(leaf.state is State.FAILED for leaf in leaves(first)):
        return None
    told = next((each for each in status.found if After.STALL in each.row.after and each.subject in parts), None)
    text = f"{names_of(down)} {'is' if len(down) == 1 else 'are'} down"
    return Headline(Health.DOWN, text, stalled.reason, about=down[0].id, steps=steps_of(told))


def culprit(status: ClusterStatus, service: ResourceStatus) -> ResourceStatus:
    """Return the top-level resource that explains the outage of a service. The others follow it."""
    down = [each for each in essentials(service) if health(each) is Health.DOWN]
    if len(down) < 2:
        return (*down, service)[0]
    failed = (each for each in down if failures_of(status, [each]))
    waiting = (each for each in down if (notice := waits_for(status, {each.id})) and notice.reason)
    return (*failed, *waiting, *down)[0]


def _is_about_power(step: str) -> bool:
    """Return whether a step already says who switches the lost nodes on."""
    return step == REJOINING or (isinstance(step, Step) and step.command == START_NODE)


def cause_of(status: ClusterStatus, service: str) -> Cause:
    return next((each for each in status.causes if each.service == service), Cause(service))


def causes_first(status: ClusterStatus, down: Sequence[ResourceStatus]) -> list[ResourceStatus]:
    """Return services that are down: first those that keep others down, and last those others."""
    victims = {each.service for each in status.causes if each.services}
    causes = {name for each in status.causes for name in each.services}
    return sorted(down, key=lambda each: (each.id in victims, each.id not in causes))


def _voters(status: ClusterStatus) -> list[NodeStatus]:
    """Return the members that are away."""
    return [node for node in status.nodes if node.state in AWAY and node.kind not in MADE_BY_RESOURCES]


def _since(status: ClusterStatus, read: ResourceStatus, failures: Sequence[Failure], lost: Sequence[NodeStatus]) -> int:
    """Return when an outage began, in seconds since 1970; 0: unknown. `lost`: the nodes that are its cause."""
    first = min((each for each in failures if each.when), key=lambda each: each.when, default=None)
    own = first.when if first else min((leaf.since for leaf in leaves(read) if leaf.since), default=0)
    loss = max((_lost_since(status, node, own) for node in lost), default=0)
    # A start that fails soon after a loss was the failover. A stop or a failure before the loss was an earlier outage.
    return loss if loss and first and first.operation in ("start", "promote") else max(own, loss)


def _other_reason(status: ClusterStatus, read: ResourceStatus, failures: Sequence[Failure]) -> Iterator[str]:
    """Yield the reason why a service does not run on the nodes where it has not failed."""
    failed = {each.node for each in failures}
    reason = reason_of(read)
    untried = any(node.state == "online" and not node.kind and node.name not in failed for node in status.nodes)
    if (untried or read.reason or not failed) and reason and not isinstance(reason, RepeatsFailure):
        yield reason


def failures_of(status: ClusterStatus, found: Sequence[ResourceStatus]) -> list[Failure]:
    found = [piece for each in found for piece in essentials(each)]
    parts = {leaf.id for each in found for leaf in leaves(each)} | {each.id for each in found}
    return [each for each in status.failures if (each.resource in parts or each.service in parts) and not each.ignored]


def _lost_since(status: ClusterStatus, node: NodeStatus, down_s: int) -> int:
    """Return when the fencing of a lost node began, in seconds since 1970; 0: unknown.

    Earlier losses do not count. Nor does one that was over long before the service failed or stopped (`down_s`).
    """
    events = requests_for(status.fencing, node.name)
    done = max((place for place, each in enumerate(events) if each.outcome == "done"), default=-1)
    if done + 1 < len(events):
        return events[done + 1].began
    if not events or node.state == "UNCLEAN" or events[done].ended + RECOVERY_S < down_s:
        return 0
    return events[done].began


def obstacle(status: ClusterStatus) -> Finding | None:
    """Return the notice about the reason why the cluster starts no resources."""
    return next((notice for notice in status.found if notice.effect is Effect.NOTHING_STARTS), None)


def waits_for(status: ClusterStatus, names: set[str]) -> Finding | None:
    """Return the notice about a condition for which these resources or nodes wait."""
    faults = (
        each
        for each in status.found
        if each.severity is not Level.NOTICE and not each.row.incidental and each.subject in names
    )
    return min(faults, key=lambda each: each.effect is not Effect.WAITS, default=None)


def _repairs(status: ClusterStatus, failures: Sequence[Failure], read: ResourceStatus) -> Iterator[str]:
    """Yield the necessary repair on each node, and the command that comes afterwards."""
    parts = {leaf.id for leaf in leaves(read)} | {read.id, *(each.resource for each in failures)}
    disks = {
        node: leaf.id
        for leaf in leaves(read)
        if known_agents.row(leaf.agent.rpartition(":")[2]).claim(known_agents.Kind.MOUNT_POINT)
        for node in leaf.nodes
        if read.kind == "group"
    }
    alike: dict[str, set[str]] = {}
    for each in failures:
        if each.hint:
            alike.setdefault(without_cleanup(each.hint), set()).add(each.node)
    for hint, nodes in alike.items():
        yield on_nodes(where_mounted(sorted(nodes), disks), hint)
    blocked = sorted(parts & {count.resource for count in status.fail_counts if count.banned})
    blocked += sorted({each.resource for each in failures if not blocked and each.operation == "stop"})
    if blocked:
        yield Step("Then" if alike else "When the cause is repaired, let the cluster try again", Cleanup(blocked[0]))


def steps_of(notice: Finding | None) -> tuple[str, ...]:
    """Return the steps in a notice's hint, one for each line."""
    return tuple(notice.remedy.splitlines()) if notice is not None else ()


def _reasons(failures: Sequence[Failure], lost: Sequence[NodeStatus], beginning: str = "") -> Iterator[str]:
    """Yield the last failure of each node, and the nodes that are lost. `beginning` replaces `n1 cannot start it`."""
    gone = [node.name for node in lost]
    if gone:
        yield f"{' and '.join(gone)} {'is' if len(gone) == 1 else 'are'} lost"
    last = {
        each.node: (each.operation, short(reported_error(each.reason) or each.reason or each.text))
        for each in failures
        if each.node not in gone
    }
    alike: dict[tuple[str, str], list[str]] = {}
    for node, what in last.items():
        alike.setdefault(what, []).append(node)
    for (operation, reason), nodes in alike.items():
        where = listed(sorted(nodes))
        cannot = f"{where} {_CANNOT.get(operation, 'saw it fail')}"
        yield f"{beginning.format(where) or cannot}: {reason}"


def failed_before(status: ClusterStatus, busy: Sequence[ResourceStatus]) -> str:
    """Return the failures after which services are starting now; "" if there are none."""
    starting = [each for each in busy if State.STARTING in states_of(each)]
    return ", and ".join(_reasons(failures_of(status, starting), (), "it failed on {}"))
