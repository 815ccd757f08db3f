"""The state of the cluster in one sentence: whether all services run, or which one is down, since when and why.

Theory of operation. A service is a top-level resource that is not a fence device. A service that is down comes first.
Then come problems that have not stopped a service yet: no quorum, a lost node, no fencing. `crm status` and the web
console print the same sentence.
"""

from __future__ import annotations

import re
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final

from agents.hints import reported_error
from crm.policy.reasons.words import listed
from crm.verbs.status.model import (
    ON_LOST_NODE,
    SINCE,
    TO_START,
    ClusterStatus,
    Effect,
    Failure,
    Level,
    NodeStatus,
    Notice,
    ResourceStatus,
    State,
    decide_again,
)
from crm.verbs.status.words import ended, short, where_mounted

FENCING: Final = "stonith:"
MOUNTS: Final = ":Filesystem"
MAX_NAMED: Final = 3
"""Maximum number of services that a sentence names. The others are counted."""
_BUSY: Final = frozenset((State.STARTING, State.STOPPING, State.MIGRATING, State.PROMOTING, State.DEMOTING))
_CANNOT: Final = {"start": "cannot start it", "stop": "cannot stop it", "promote": "cannot promote it"}
LATER: Final = re.compile(r",? then: crm resource cleanup \S+$")
"""Clean-up command at the end of a hint. The headline shows it as a separate step."""
_FAILED: Final = re.compile(r"(?:\S+ )?failed (?:too often )?on ")
"""Beginning of a reason that only repeats a failed operation."""
_NO_AGENT: Final = re.compile(r"agent (\S+) is not installed")
_AWAY: Final = frozenset(("offline", "UNCLEAN"))


class Health(StrEnum):
    """The health of a service or of the cluster. `off`: an operator has stopped it."""

    GOOD = "good"
    BUSY = "busy"
    WARNING = "warning"
    DOWN = "down"
    OFF = "off"


@dataclass(frozen=True, slots=True)
class Headline:
    """The first sentence of a status. `about`: the resource or node that needs attention.

    `since` is in seconds since 1970; 0 if unknown. `steps`: what to do, in order. A command is at the end of a step,
    after a colon and two spaces.
    """

    health: Health
    text: str
    reason: str = ""
    since: int = 0
    about: str = ""
    steps: tuple[str, ...] = ()


def headline(status: ClusterStatus) -> Headline:
    """Return the most important fact about the cluster."""
    found = services(status)
    down = [each for each in found if health(each) is Health.DOWN]
    error = _obstacle(status)
    if down:
        return _down(status, down)
    if error is not None:
        return Headline(Health.DOWN, _sentence(found), error.text.rstrip("."), steps=_steps(error))
    busy = [each for each in found if health(each) is Health.BUSY]
    if busy:
        doing = dict.fromkeys(state.lower() for each in busy for state in _states(each) if state in _BUSY)
        text = f"{_names(busy)} {'is' if len(busy) == 1 else 'are'} {' and '.join(doing)}"
        return Headline(Health.BUSY, text, _failed_before(status, busy))
    return _running(status, found)


def stopped_service(status: ClusterStatus) -> Notice | None:
    """Return the first notice of `crm status` if a service is down, or is starting after a failure; else None.

    The notice has the service's name, the time, the reason, and the command that explains it.
    """
    found = services(status)
    lost = [each for each in found if any(ON_LOST_NODE in leaf.flags for leaf in leaves(each))]
    down = [each for each in found if health(each) is Health.DOWN and each not in lost]
    if not down and not lost:
        return _starting(status, found)
    texts, hint = [], []
    if lost:
        nodes = dict.fromkeys(node for each in lost for leaf in leaves(each) for node in leaf.nodes)
        gone = [node.name for node in status.nodes if node.name in nodes and node.state == "UNCLEAN"]
        texts.append(f"{_names(lost)} ran on {' and '.join(gone)}, and the connection to it is lost.")
    if down:
        worst = _down(replace(status, quorate=True, notices=()), down)  # `crm status` prints the notices itself
        since = f" since {time.strftime('%Y-%m-%d %H:%M', time.localtime(worst.since))}" if worst.since else ""
        # With several services, the reason needs the name of the one that it is about.
        between = ": " if len(down) == 1 else f". {worst.about}: "
        # An obstacle that stops all services has a notice of its own.
        general = _obstacle(status) is not None and not _failures_of(status, down)
        reason = f"{between}{worst.reason}" if worst.reason and not general else ""
        texts.append(ended(f"{worst.text}{since}{reason}"))
        # Different faults need different repairs, which `crm why` gives for each node.
        hints = {each.hint for each in _failures_of(status, down[:1])}
        waiting = _waits_for(status, {down[0].id, *(leaf.id for leaf in leaves(down[0]))})
        if waiting is not None and waiting.effect is Effect.WAITS:
            hint = list(_steps(waiting))
        elif worst.reason.startswith(TO_START) or len(hints) == len(down) == 1:
            hint = list(worst.steps)
    commands = [f"The cause, and what helps:  crm why {_first_down(each)}" for each in (down or lost)[:MAX_NAMED]]
    return Notice(Level.ERROR, " ".join(texts), "\n".join([*hint, *commands]))


def _starting(status: ClusterStatus, found: Sequence[ResourceStatus]) -> Notice | None:
    """Return a notice about a service that starts again after a failure; None if there is none."""
    for each in found:
        starting = [leaf for leaf in leaves(each) if leaf.state is State.STARTING]
        reason = _failed_before(status, [each])
        if starting and reason:
            nodes = listed(sorted({node for leaf in starting for node in leaf.nodes}))
            began = next((flag for leaf in starting for flag in leaf.flags if flag.startswith(SINCE)), "")
            text = f"{each.id} is starting{f' on {nodes}' if nodes else ''}{f' {began}' if began else ''}"
            text = ended(f"{text}: {reason}")
            return Notice(Level.WARNING, text, f"The cause, and what helps:  crm why {starting[0].id}")
    return None


def _failed_before(status: ClusterStatus, busy: Sequence[ResourceStatus]) -> str:
    """Return the failures after which services are starting now; "" if there are none."""
    starting = [each for each in busy if State.STARTING in _states(each)]
    return ", and ".join(_reasons(_failures_of(status, starting), (), "it failed on {}"))


def shown_notices(status: ClusterStatus) -> tuple[Notice, ...]:
    """Return the notices of `crm status`. A service that is down comes first.

    If that notice already tells how to end a wait, the notice about the wait is left out.
    """
    first = stopped_service(status)
    off = _switched_off(status)
    if first is None:
        return (*status.notices, *off)
    steps = first.hint.splitlines()
    others = (each for each in status.notices if not (each.effect is Effect.WAITS and each.hint in steps))
    return (first, *others, *off)


def _switched_off(status: ClusterStatus) -> Iterator[Notice]:
    """Yield notices about services and fence devices that a person has stopped, with the commands that start them."""
    found = [each for each in status.resources if health(each) is Health.OFF]
    if not found or any(notice.effect is Effect.ALL_STOPPED for notice in status.notices):
        return
    of_services = {each.id for each in services(status)}
    for devices in (False, True):
        names = [each for each in found if (each.id not in of_services) is devices]
        if not names:
            continue
        one = len(names) == 1
        text = f"{_names(names)} {'is' if one else 'are'} stopped on purpose (target-role=Stopped)"
        text += f", so {'it fences' if one else 'they fence'} no node." if devices else "."
        command = f"crm resource start {' '.join(each.id for each in names[:MAX_NAMED])}"
        yield Notice(
            Level.WARNING if devices else Level.NOTICE, text, f"To start {'it' if one else 'them'}:  {command}"
        )


def _first_down(read: ResourceStatus) -> str:
    """Return the id of the first resource in a group that is down. The others wait for it.

    For other resources, return their own id.
    """
    if read.kind != "group":
        return read.id
    return next((leaf.id for leaf in leaves(read) if health(leaf) is Health.DOWN), read.id)


def services(status: ClusterStatus) -> list[ResourceStatus]:
    """Return the cluster's services: the top-level resources without fence devices."""
    return [each for each in status.resources if not all(leaf.agent.startswith(FENCING) for leaf in leaves(each))]


def leaves(read: ResourceStatus) -> list[ResourceStatus]:
    """Return the resources at the lowest level inside a resource, or the resource itself if it contains none."""
    return [leaf for child in read.children for leaf in leaves(child)] if read.children else [read]


def health(read: ResourceStatus) -> Health:
    """Return the health of a resource.

    A clone is down if no instance runs. Resources on a lost node are not usable.
    """
    if "disabled" in read.flags:
        return Health.OFF
    if read.kind == "clone":
        parts = {health(child) for child in read.children}
        if Health.GOOD in parts:
            return Health.WARNING if State.FAILED in _states(read) else Health.GOOD
    states = _states(read)
    if states & _BUSY:
        return Health.BUSY
    if State.FAILED in states or any(ON_LOST_NODE in leaf.flags for leaf in leaves(read)):
        return Health.DOWN
    off = [leaf for leaf in leaves(read) if leaf.state is State.STOPPED]
    if not off:
        return Health.GOOD
    return Health.OFF if all("disabled" in leaf.flags for leaf in off) else Health.DOWN


def _states(read: ResourceStatus) -> set[State]:
    return {leaf.state for leaf in leaves(read)}


# --- sentences --------------------------------------------------------------------------------------------------------


def _down(status: ClusterStatus, down: Sequence[ResourceStatus]) -> Headline:
    """Return the headline if services are down, with the reason of the first one and the steps that repair it."""
    first = down[0]
    parts = {leaf.id for leaf in leaves(first)} | {first.id}
    failures = _failures_of(status, [first])
    # A remote node is away because its connection is down. Only after a failure is it the other way round.
    lost = [node for node in status.nodes if node.state in _AWAY and (failures or node.name not in parts)]
    unknown = {node for leaf in leaves(first) if ON_LOST_NODE in leaf.flags for node in leaf.nodes}
    times = [each.when for each in failures if each.when] + [
        began for node in lost if (began := _lost_since(status, node.name))
    ]
    times = times or [leaf.since for leaf in leaves(first) if leaf.since]
    waiting = _waits_for(status, parts | unknown)
    if (error := _obstacle(status)) is not None:
        reason, steps = error.text, _steps(error)
        if lost and not status.quorate and not error.about:
            names = listed([node.name for node in lost])
            more = "services may run only where more than half of the votes are"
            reason = f"{names} {'is' if len(lost) == 1 else 'are'} lost, and {more}. {reason}"
            if not any("switch " in each for each in steps):
                steps = (f"Switch {names} on, or repair the network to {'it' if len(lost) == 1 else 'them'}.", *steps)
    elif unknown:
        names = listed(sorted(unknown))
        reason = (
            f"it ran on {names}, and the connection to {names} is lost. "
            f"The cluster starts it elsewhere when {names} is known to be off"
        )
        steps = _steps(waiting)
    elif waiting is not None and (not failures or waiting.effect is Effect.WAITS):
        reason, steps = waiting.reason, _steps(waiting)
    else:
        reasons = [*_other_reason(status, first, failures), *_reasons(failures, lost)]
        reason, steps = ", and ".join(reasons), tuple(_repairs(status, failures, first))
    banned = [ban for ban in status.bans if ban.resource in parts and not ban.prefers and not ban.expired]
    if not steps and banned:
        where = listed(sorted({ban.node for ban in banned}))
        steps = (f"Somebody has kept it off {where}. Allow it there again:  crm resource clear {banned[0].resource}",)
    if not reason:
        reason = next((leaf.reason for leaf in leaves(first) if leaf.reason), "")
    if not steps and reason.startswith(TO_START):
        steps = (decide_again(_first_down(first)),)
    verb = "is" if len(down) == 1 else "are"
    return Headline(
        Health.DOWN, f"{_names(down)} {verb} down", reason.rstrip("."), min(times, default=0), first.id, steps
    )


def _other_reason(status: ClusterStatus, read: ResourceStatus, failures: Sequence[Failure]) -> Iterator[str]:
    """Yield the reason why a service does not run on the nodes where it has not failed."""
    failed = {each.node for each in failures}
    reason = next((leaf.reason for leaf in leaves(read) if leaf.reason), "")
    untried = any(node.state == "online" and not node.kind and node.name not in failed for node in status.nodes)
    if failed and untried and reason and not _FAILED.match(reason):
        yield reason


def _failures_of(status: ClusterStatus, found: Sequence[ResourceStatus]) -> list[Failure]:
    parts = {leaf.id for each in found for leaf in leaves(each)} | {each.id for each in found}
    return [each for each in status.failures if each.resource in parts and not each.ignored]


def _lost_since(status: ClusterStatus, node: str) -> int:
    """Return when the fencing of a lost node began, in seconds since 1970; 0: unknown. Earlier losses do not count."""
    events = [each for each in status.fencing if each.target == node]
    done = [place for place, each in enumerate(events) if each.outcome == "done"]
    first = done[-1] + 1 if done and done[-1] + 1 < len(events) else done[-1] if done else 0
    return events[first].began if events else 0


def _obstacle(status: ClusterStatus) -> Notice | None:
    """Return the notice about the reason why the cluster starts no resources."""
    return next((notice for notice in status.notices if notice.effect is Effect.NOTHING_STARTS), None)


def _waits_for(status: ClusterStatus, names: set[str]) -> Notice | None:
    """Return the notice about a condition for which these resources or nodes wait."""
    notices = (notice for notice in status.notices if notice.level is not Level.NOTICE)
    return next((notice for notice in notices if names.intersection(notice.about)), None)


def _repairs(status: ClusterStatus, failures: Sequence[Failure], read: ResourceStatus) -> Iterator[str]:
    """Yield the necessary repair on each node, and the command that comes afterwards."""
    parts = {leaf.id for leaf in leaves(read)} | {read.id}
    disks = {
        node: leaf.id
        for leaf in leaves(read)
        if leaf.agent.endswith(MOUNTS)
        for node in leaf.nodes
        if read.kind == "group"
    }
    alike: dict[str, set[str]] = {}
    for each in failures:
        if each.hint:
            alike.setdefault(LATER.sub("", each.hint), set()).add(each.node)
    for hint, nodes in alike.items():
        yield f"On {where_mounted(sorted(nodes), disks)}: {hint}"
    blocked = sorted(parts & {count.resource for count in status.fail_counts if count.banned})
    blocked += sorted({each.resource for each in failures if not blocked and each.operation == "stop"})
    if blocked:
        yield (
            f"{'Then' if alike else 'When the cause is repaired, let the cluster try again'}:  crm resource "
            f"cleanup {blocked[0]}"
        )


def _steps(notice: Notice | None) -> tuple[str, ...]:
    """Return the steps in a notice's hint, one for each line."""
    return tuple(notice.hint.splitlines()) if notice is not None else ()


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
        if (agent := _NO_AGENT.fullmatch(reason.rstrip("."))) is not None:
            yield f"{where} {'lacks' if len(nodes) == 1 else 'lack'} {agent[1]}, the program that starts and stops it"
        else:
            cannot = f"{where} {_CANNOT.get(operation, 'saw it fail')}"
            yield f"{beginning.format(where) or cannot}: {reason}"


def _sentence(found: Sequence[ResourceStatus]) -> str:
    """Return a sentence about how many services run, and which are stopped on purpose."""
    off = [each for each in found if health(each) is Health.OFF]
    running = [each for each in found if each not in off]
    parts = []
    if len(running) == 1:
        parts.append(f"{running[0].id} runs")
    elif running:
        parts.append(f"All {len(running)} services run")
    if off:
        parts.append(f"{_names(off)} {'is' if len(off) == 1 else 'are'} stopped on purpose")
    return "; ".join(parts) or "No service is configured yet"


def _running(status: ClusterStatus, found: Sequence[ResourceStatus]) -> Headline:
    text = _sentence(found)
    away = [node for node in status.nodes if node.state in _AWAY]
    if away:
        waiting = _waits_for(status, {node.name for node in away})
        reason = "; ".join(_away(status, node) for node in away)
        steps = _steps(waiting) or (
            f"Repair {listed([node.name for node in away])}, and switch the machine on. Then it joins by itself.",
        )
        return Headline(Health.WARNING, text, reason, about=away[0].name, steps=steps)
    warning = next((notice for notice in status.notices if notice.level is not Level.NOTICE), None)
    if warning is not None:
        return Headline(Health.WARNING, text, warning.text.rstrip("."), steps=_steps(warning))
    return Headline(Health.GOOD, text)


def _away(status: ClusterStatus, node: NodeStatus) -> str:
    """Return a sentence that says why a node is lost or offline."""
    word = "lost" if node.state == "UNCLEAN" else "offline"
    fenced = next(
        (each for each in reversed(status.fencing) if each.target == node.name and each.outcome == "done"), None
    )
    if fenced is None:
        return f"{node.name} is {word}"
    if fenced.reason == "confirmed by hand" or " on the word of " in fenced.text:
        return f"{node.name} is {word}: somebody has confirmed that it is off"
    if fenced.reason.startswith("peer "):  # the policy engine's words for a node that fell silent
        return f"{node.name} is {word}: it fell silent and was fenced"
    because = f", because {fenced.reason}" if " " in fenced.reason else ""
    return f"{node.name} is {word}: it was fenced{because}"


def _names(found: Sequence[ResourceStatus]) -> str:
    return listed([each.id for each in found], MAX_NAMED)
