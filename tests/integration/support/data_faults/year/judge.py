"""Compares what Vigil has said during a trial with what the clients saw. It does no I/O, and reads no clock.

The times are those that docs/reference/alerts.md and the checks promise. They are not imported, so that a change of the
product does not change its judge.
"""

import itertools
import math
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum
from typing import NamedTuple

from recording import Write

from crm.health.alerts.outages import UNWATCHED
from data_faults.checks import Check, Wrong

SERVICES = ("db", "shop", "wiki")
NEEDS = {"shop": "db"}
SLOW_S = 5
"""An answer that takes longer counts as an outage."""
RETURN_S = 5
"""Time that a client may need to find a service that runs again."""
NOTICE_S = 20
"""Time in which the cluster notices an outage: the longest interval of a monitor, or of the check for room."""
PROBE_S = 10
"""The length in an alert may differ from the client's by one interval of a probe."""
_RUNS_AGAIN = re.compile(r"(\S+) runs again after (?:(\d+)( s| min)? to )?(\d+)( s| min), on")


class Occasion(Enum):
    """The value is the patience of the alerts with an outage, in seconds."""

    ACCIDENT = 10
    BLACKOUT = 300
    """All nodes were off, so nobody could send a message."""
    PLANNED = 900


class Outage(NamedTuple):
    """`subject`: a service, or a node that is off."""

    subject: str
    began: float
    ended: float

    def __str__(self) -> str:
        return f"{self.subject} was away for {self.ended - self.began:.0f} s"


class Message(NamedTuple):
    at: float
    state: str
    code: str
    subject: str
    text: str

    def names(self, subject: str) -> bool:
        return bool(re.search(rf"\b{re.escape(subject)}\b", f"{self.subject} {self.text}"))


class Look(NamedTuple):
    """One answer of `crm cluster health`."""

    began: float
    ended: float
    health: str
    code: int


class Command(NamedTuple):
    """`wanted`: what its success means, such as {"shop": "up", "shop node": "n2"}. `seen`: these facts afterwards."""

    text: str
    code: int
    wanted: Mapping[str, str]
    seen: Mapping[str, str]


@dataclass(frozen=True)
class Story:
    """All that is known of one trial."""

    occasion: Occasion
    began: float = 0
    outages: Sequence[Outage] = ()
    messages: Sequence[Message] = ()
    """Also those of earlier trials, because an incident may still be open."""
    looks: Sequence[Look] = ()
    commands: Sequence[Command] = ()
    hit: frozenset[str] = field(default_factory=frozenset)
    """The services and nodes that the accident has hit directly."""
    stopped: frozenset[str] = field(default_factory=frozenset)
    """The services that a person has stopped. Health may be good without them."""
    spared: frozenset[str] = field(default_factory=frozenset)
    """The services that the trial gives no reason to be away."""
    notice_s: float = NOTICE_S


def outages(service: str, writes: Iterable[Write]) -> list[Outage]:
    """Return the periods in which the attempts of one client failed or hung."""
    rows = itertools.groupby(writes, lambda each: not each.by or each.ended - each.began > SLOW_S)
    bad = [list(row) for failed, row in rows if failed]
    return [Outage(service, row[0].began, row[-1].ended) for row in bad]


def state_after(since: float, writes: Iterable[Write]) -> str:
    """Return whether one client has found its service "up" or "down" right after a time. Empty if it cannot say yet."""
    for each in writes:
        if each.ended > since + RETURN_S + SLOW_S or each.began > since + RETURN_S:
            return "down"
        if each.by and each.began > since:
            return "up"
    return ""


def open_incidents(messages: Iterable[Message]) -> list[Message]:
    """Return the problems that lack their second message. A digest has no codes, so it ends those that it names."""
    found: dict[tuple[str, str], Message] = {}
    for each in messages:
        if each.code == "several":
            found = {key: old for key, old in found.items() if not (each.names(old.subject) or old.text in each.text)}
        elif each.state == "problem":
            found[each.code, each.subject] = each
        else:
            found.pop((each.code, each.subject), None)
    return list(found.values())


def wrongs(story: Story) -> list[Wrong]:
    checks = (_false_successes, _false_health, missing_alerts, _needless_alerts, _wrong_lengths, _disturbances)
    return [wrong for check in checks for wrong in check(story)]


def _false_successes(story: Story) -> Iterator[Wrong]:
    for each in story.commands:
        if each.code == 0 and each.seen != each.wanted:
            yield Wrong(Check.SUCCESS, f"{each.text}: expected {each.wanted}, but the client saw {each.seen}")


def _false_health(story: Story) -> Iterator[Wrong]:
    for look in story.looks:
        if (look.health == "good") != (look.code == 0):
            yield Wrong(Check.STATUS, f"health is {look.health}, and its exit code is {look.code}")
    good = [look for look in story.looks if look.health == "good"]
    for outage in story.outages:
        since, until = outage.began + story.notice_s, outage.ended - RETURN_S
        late = [look.began - outage.began for look in good if since < look.began and look.ended < until]
        if late and outage.subject not in story.stopped:
            yield Wrong(Check.GOOD, f"{outage}, and health was good after {max(late):.0f} s")


def missing_alerts(story: Story) -> Iterator[Wrong]:
    """Find crashes and long outages without a message. What was not hit itself is explained by any new message."""
    for outage in story.outages:
        has_crashed = story.occasion is Occasion.ACCIDENT and outage.subject in story.hit.intersection(SERVICES)
        if outage.ended - outage.began <= story.occasion.value and not has_crashed:
            continue
        new = _new_problems(story)
        still_open = open_incidents(each for each in story.messages if each.at < outage.began)
        subjects = {outage.subject} if outage.subject in story.hit else {outage.subject, *story.hit}
        named = any(_tells_of(each, subject) for each in (*still_open, *new) for subject in subjects)
        if not named and (outage.subject in story.hit or not new):
            yield Wrong(Check.UNTOLD, str(outage))


def _tells_of(message: Message, subject: str) -> bool:
    """Return whether a message says that the subject is away. One about its copies or its files does not."""
    codes = ("service-down", "service-unreachable", "node-offline", "no-quorum", "several")
    return message.code in codes and message.names(subject)


def _new_problems(story: Story) -> list[Message]:
    return [each for each in story.messages if each.at >= story.began and each.state == "problem"]


def _needless_alerts(story: Story) -> Iterator[Wrong]:
    new = _new_problems(story)
    if story.occasion is Occasion.PLANNED:
        if all(each.ended - each.began <= story.occasion.value for each in story.outages):
            yield from (Wrong(Check.NEEDLESS, f"the work was planned: {each.text}") for each in new)
        return
    if any(each.code == "disk-full" for each in new):
        others = (each for each in new if each.code not in ("disk-full", "service-down"))
        yield from (Wrong(Check.NEEDLESS, f"the full disk has a message of its own: {each.text}") for each in others)
    down = {each.subject: each for each in new if each.code == "service-down"}
    services = [subject.partition("-")[0] for subject in down]
    away = story.hit | {each.subject for each in story.outages}
    for number, (service, each) in enumerate(zip(services, down.values(), strict=True)):
        if service not in away:
            yield Wrong(Check.NEEDLESS, f"the client saw no outage: {each.text}")
        elif service in services[:number] or (service not in story.hit and NEEDS.get(service) in services):
            yield Wrong(Check.NEEDLESS, f"its cause has a message of its own: {each.text}")


def _wrong_lengths(story: Story) -> Iterator[Wrong]:
    """Compare each told length with the client's outages. One incident may cover several that follow each other."""
    if story.occasion is Occasion.BLACKOUT:  # Nobody knows when all nodes lost their power.
        return
    for message in (each for each in story.messages if each.at >= story.began and UNWATCHED not in each.text):
        for service, shortest_s, longest_s in _told_lengths(message.text):
            own = sorted(each for each in story.outages if each.subject == service)
            seen = [last.ended - first.began for first, last in itertools.combinations_with_replacement(own, 2)]
            # The client of a service also sees the outage of its need, which has a message of its own.
            limit_s = math.inf if NEEDS.get(service) in {each.subject for each in story.outages} else longest_s
            if own and not any(shortest_s - PROBE_S <= each <= limit_s + PROBE_S for each in seen):
                yield Wrong(Check.LENGTH, f"{', '.join(map(str, own))}: {message.text}")


def _told_lengths(text: str) -> Iterator[tuple[str, int, int]]:
    """Yield each service that runs again, with the range of its outage in seconds. Minutes are rounded."""
    for service, first, first_unit, last, unit in _RUNS_AGAIN.findall(text):
        shortest, longest = int(first or last), int(last)
        yield (
            service,
            shortest if (first_unit or unit) == " s" else 60 * shortest - 30,
            longest if unit == " s" else 60 * longest + 30,
        )


def _disturbances(story: Story) -> Iterator[Wrong]:
    for each in story.outages:
        if each.subject in story.spared:
            yield Wrong(Check.DISTURBED, str(each))


def lost_files(lost: Iterable[Write], occasion: Occasion, mirrored_until: float | None) -> Iterator[Wrong]:
    """Judge the files that a service lacks. An accident may cost those that are younger than the shown lag."""
    may_lose = occasion is not Occasion.PLANNED and mirrored_until is not None
    if owed := [each for each in lost if not may_lose or each.ended < mirrored_until]:
        yield Wrong(Check.LOSS, f"{len(owed)} files, from {owed[0]}; the lag has promised all before {mirrored_until}")
