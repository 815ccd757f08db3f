"""Decides when the outage of a service is told, and when it is over.

Theory of operation. An outage is told when the cluster has done what it can, so the message has the final reason. It
ends when the service has been seen running for a while, so a service that keeps crashing is one incident. An outage
with another cause is told within that incident, too. The outage of
a need has one message, which names the services that wait for it. Outages that began in the same moment, as with
the loss of a node, end together if the cluster brings all of them back.

The patience counts from the moment when the cluster has noticed a fault. The length of an outage counts from the moment
when the service was last known to work, as in the availability record.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import takewhile
from typing import Final

from crm.health.alerts.downtimes import SHORT_STALL_MS, Downtime, Downtimes, Interruption
from crm.health.alerts.health_snapshot import HealthSnapshot, Problem, Service
from crm.health.alerts.incidents import Incident, Incidents
from crm.health.alerts.planned_work import LASTING_MS, PLANNED_MS, PlannedWork
from crm.health.alerts.timers import BUSY_MS, STEADY_MS, Timers, span, span_between
from crm.health.availability.from_events import FOREVER_MS
from crm.health.availability.recorder import Onset
from crm.health.codes import Code
from crm.health.finding import Identity
from crm.health.row import After
from crm.policy.reasons.words import listed

STEADY_AGAIN_MS: Final = 90_000
"""Time for which a service that keeps failing has to run. The executor may delay its check for a minute."""
NOTICED_MS: Final = 15_000
"""Time after the return of a need in which a service's failure still belongs to that outage."""
RESUMED_MS: Final = 60_000
"""Time after the return of a need in which a service has to work again, if necessary by a restart."""
MAX_NAMED: Final = 4
MAX_CAUSES: Final = 6
"""So many different causes are told within one incident."""
TOGETHER_MS: Final = 90_000
"""Time for which the end of an outage waits for the other services that went down in the same moment."""
UNWATCHED: Final = "It may have worked in between, because the node that tells this has started since."


def _key(service: str) -> Identity:
    return Identity(Code.SERVICE_DOWN, service)


def _first_fault(service: Service, gaps: Sequence[Downtime]) -> Downtime | None:
    """Return the gap of an accident. For a remote node, the loss of the member that was connected to it is none."""
    accidents = (each for each in gaps if each.fault and (each.crashed or not service.is_connection))
    return next((each for each in accidents if each.certain or service.state == "down"), None)


def _patience_with(fault: Downtime, idle: bool) -> int:
    return SHORT_STALL_MS if fault.stalled else 0 if idle else BUSY_MS


def _onset(gaps: Sequence[Downtime], at_ms: int) -> Onset:
    """Return the beginning of the outage that lasts at a time. A gap that this member has found says nothing."""
    seen = [each for each in gaps if not each.found_down and (not each.end_ms or each.end_ms > at_ms)]
    worked_ms = min((each.onset.worked_ms for each in seen), default=at_ms)
    return Onset(min(at_ms, worked_ms), min((each.onset.down_ms for each in seen), default=at_ms))


def _length(gaps: Sequence[Downtime], begin_ms: int, end_ms: int) -> str:
    """Return the length of an incident. The fencing of a node may have dated it back since its first message."""
    onset = _onset(gaps, begin_ms)
    # A DC that has joined during the outage has not seen its beginning.
    has_seen = any(each.onset.worked_ms < begin_ms + STEADY_MS for each in gaps if not each.found_down)
    if _is_unconfirmed(gaps):
        return f"at most {span(end_ms - onset.worked_ms)}"
    sure_ms = min(end_ms, max((each.seen_until_ms or end_ms for each in gaps), default=end_ms))
    return span_between(sure_ms - (onset.down_ms if has_seen else begin_ms), end_ms - onset.worked_ms)


def _is_unconfirmed(gaps: Sequence[Downtime]) -> bool:
    """Return whether the only sign of an outage is the loss of a node that nobody has fenced."""
    accidents = [each for each in gaps if each.fault]
    return bool(accidents) and all(each.unconfirmed for each in accidents)


def _causes(found: Sequence[Interruption]) -> list[str]:
    """Return the different faults of these outages. Two that differ only in numbers, such as a process id, are one."""
    first: dict[str, str] = {}
    for each in found:
        first.setdefault(re.sub(r"\b\d[\w.]*", "", each.fault), each.fault)
    return list(first.values())


def _one_by_one(interruptions: Sequence[Interruption]) -> str:
    """Return a sentence about an incident in which the service has worked in between."""
    found = [each for each in interruptions if each.end_ms < FOREVER_MS]
    if len(found) < 2:
        return ""
    lengths = [(each.end_ms - each.onset.down_ms, each.end_ms - each.onset.worked_ms) for each in found]
    if len(found) > MAX_NAMED:
        words = f"{span_between(*map(sum, zip(*lengths, strict=True)))} in all"
    else:
        *first, last = (span_between(*each) for each in lengths)
        words = f"{', '.join(first)} and {last}"
    return f" In that time it had {len(found)} outages, of {words}."


def _opening(service: Service, gaps: Sequence[Downtime], reason: str, kept: Sequence[str]) -> str:
    because = f", because {reason.rstrip('.')}" if reason else ""
    if _is_unconfirmed(gaps) and service.state != "down":
        return f"{service.id} may be down{because}. Without fencing, it may also still run there."
    if kept:
        running = f"{listed(kept)} {'has' if len(kept) == 1 else 'have'} kept running"
        return f"{service.id} is partly down{because}. {running}."
    return f"{service.id} is down{because}."


class Outages:
    """The narrator's rules for services."""

    def __init__(self, incidents: Incidents, gaps: Downtimes, work: PlannedWork, timers: Timers) -> None:
        self._incidents = incidents
        self._gaps = gaps
        self._work = work
        self._timers = timers

    def beginnings(self, picture: HealthSnapshot) -> Iterator[Incident]:
        current = self._incidents.current()
        lacked_quorum = any(key.code == Code.NO_QUORUM for key in current)
        recovers = self._has_new_quorum(picture, lacked_quorum)
        for service in picture.services:
            if recovers and not picture.idle and service.state != "up":
                continue
            if incident := current.get(_key(service.id)):
                yield from self._relapse(incident, service)
            if incident or self._waits_for_needs(service, current):
                continue
            if found := self._outage(service, picture.idle):
                users = [
                    each.id for each in picture.services if service.id in each.needs.split() and each.state != "off"
                ]
                found = (
                    replace(found, opening=f"{found.opening} It is needed by {', '.join(users)}.") if users else found
                )
                # The message about the quorum has said that it is down.
                yield replace(found, opening="") if recovers and service.state == "up" else found

    def _relapse(self, incident: Incident, service: Service) -> Iterator[Incident]:
        """Yield the message about a further outage whose cause is new. It goes on in the open incident."""
        found = self._gaps.interruptions(service.parts.split(), incident.begin_ms)
        later = [each for each in found[1:] if each.fault and not self._is_short_stall(each)]
        if service.state == "off" or not len(causes := _causes([*found[:1], *later])) > 1:
            return
        text = f"{service.id} went down again, because {causes[:MAX_CAUSES][-1].rstrip('.')}."
        if text != incident.opening:
            again = self._incidents.next(incident.key, incident.severity, text, service.remedy, incident.begin_ms)
            yield replace(again, parts=service.parts)

    def _is_short_stall(self, found: Interruption) -> bool:
        if found.stalled and found.end_ms == FOREVER_MS:
            return not self._timers.has_lasted(found.onset.down_ms, SHORT_STALL_MS)
        return found.stalled and found.end_ms - found.onset.down_ms < SHORT_STALL_MS

    def _has_new_quorum(self, picture: HealthSnapshot, lacked_quorum: bool) -> bool:
        """Return whether quorum is back for less than `BUSY_MS`. No recovery could begin before."""
        if not picture.quorate or not (lacked_quorum or self._timers.had("new quorum")):
            return False
        return not self._timers.has_lasted(self._timers.since("new quorum"), BUSY_MS)

    def _waits_for_needs(self, service: Service, current: dict[Identity, Incident]) -> bool:
        """Return whether the outage of a need explains all that is wrong with a service."""
        gaps = self._gaps_of(service) if service.needs else []
        if not service.needs or any(each.fault and not each.crashed for each in gaps):  # Its own node was lost.
            return False
        if service.needs_met_s is None:
            if any(_key(name) in current for name in service.needs.split()):
                return True
            return not self._timers.has_lasted(self._timers.since("needs", service.id), PLANNED_MS)
        met_ms = service.needs_met_s * 1000
        if not gaps or any(each.fault and each.begin_ms > met_ms + NOTICED_MS for each in gaps):
            return False
        if all(0 < each.end_ms <= met_ms + RESUMED_MS for each in gaps):
            self._gaps.forget(service.parts.split())  # Otherwise, the next crash would join these gaps.
            return True
        return not self._timers.has_lasted(met_ms, RESUMED_MS)

    def _lacks_needs(self, service: Service) -> bool:
        return service.needs_met_s is None or not self._timers.has_lasted(service.needs_met_s * 1000, RESUMED_MS)

    def _outage(self, service: Service, idle: bool) -> Incident | None:
        key, gaps = _key(service.id), self._gaps_of(service)
        fault = _first_fault(service, gaps)
        if fault is None and service.is_connection and all(each.end_ms for each in gaps):
            self._gaps.forget(service.parts.split())  # Otherwise, a later failure would join this gap.
        if fault is not None and (fault.end_ms or service.state != "up"):
            since_ms, patience_ms = fault.begin_ms, _patience_with(fault, idle)
        elif service.state == "down":
            since_ms = self._timers.since("present", key)
            failed = bool(service.failure) and (not gaps or service.failed_s >= gaps[0].begin_ms // 1000)
            patience_ms = 0 if failed and idle else self._patience_ms(service, gaps, idle)
        else:
            return None
        if not self._timers.has_lasted(since_ms, patience_ms):
            return None
        reason = service.reason
        if fault is not None and not (reason and idle):
            is_new = fault.crashed and service.failed_s * 1000 > fault.begin_ms - LASTING_MS
            reason = service.failure if is_new else fault.fault
        text, remedy = _opening(service, gaps, reason, self._kept(service)), service.remedy
        if self._gaps.is_unsteady(service.parts.split(), self._timers.now_ms):
            remedy = (
                f"It keeps failing, so the next message comes when it has run for {span(STEADY_AGAIN_MS)}.\n{remedy}"
            )
        begin_ms = _onset(gaps, since_ms).worked_ms
        return replace(self._incidents.next(key, "error", text, remedy, begin_ms), parts=service.parts)

    def _kept(self, service: Service) -> list[str]:
        """Return the units before one that has crashed. They run on, and may well serve clients."""
        gaps = {part: own for part in service.parts.split() if (own := self._gaps.of([part], self._timers.now_ms))}
        units, faulty = service.units.split(), [part for part, own in gaps.items() if own[0].fault]
        is_crash = bool(faulty) and all(each in units and gaps[each][0].crashed for each in faulty)
        return list(takewhile(lambda each: each not in gaps, units)) if is_crash else []

    def _patience_ms(self, service: Service, gaps: list[Downtime], idle: bool) -> int:
        """Return how long a service may be down without a known fault. After a boot, agents may hold an election."""
        if self._work.has_stopped(service, self._timers.now_ms):
            return PLANNED_MS
        return BUSY_MS if idle and not all(each.found_down for each in gaps) else LASTING_MS

    def _gaps_of(self, service: Service) -> list[Downtime]:
        """Return the gaps of a service, without those that the verdict contradicts, such as an ignored failure."""
        for part in service.parts.split():
            lasting = [each for each in self._gaps.of([part], self._timers.now_ms) if not each.end_ms]
            if service.state == "off" or (
                service.state == "up"
                and lasting
                and self._timers.has_lasted(self._timers.since("gap", part), STEADY_MS)
            ):
                self._gaps.forget([part])
        return self._gaps.of(service.parts.split(), self._timers.now_ms)

    def tells(self, problem: Problem, picture: HealthSnapshot) -> bool:
        """Return whether a problem belongs to the outage of its service or of a need, or to work on the service."""
        if After.NEED in problem.identity.row.after:
            own = (
                each for each in picture.services if each.needs and problem.subject in (each.id, *each.parts.split())
            )
            if any(map(self._lacks_needs, own)):
                return True
        if After.STALL in problem.identity.row.after:
            parts = (part for each in picture.services if each.id == problem.service for part in each.parts.split())
            return self._gaps.has_stalled(parts, self._timers.now_ms)
        if problem.code != Code.OPERATION_FAILED:
            return False
        for service in picture.services:
            if problem.subject in service.parts.split():
                last = self._incidents.last(_key(service.id))
                covered = last is not None and (not last.end_ms or service.failed_s * 1000 <= last.end_ms + STEADY_MS)
                return covered or service.state == "off"
        return False

    def endings(self, picture: HealthSnapshot) -> Iterator[Incident]:
        services = {each.id: each for each in picture.services}
        accidents: dict[int, list[Incident]] = {}
        for incident in self._incidents.current().values():
            if incident.code == Code.SERVICE_DOWN:
                accidents.setdefault(incident.begin_ms, []).append(incident)
        for together in accidents.values():
            ends = {each: list(self._recovery(each, services.get(each.subject), picture.idle)) for each in together}
            others = (services[each.subject] for each, end in ends.items() if not end)
            is_awaited = any(not picture.idle or each.state == "up" for each in others)
            found = [each for end in ends.values() for each in end]
            if found and (not is_awaited or self._timers.has_lasted(min(each.end_ms for each in found), TOGETHER_MS)):
                yield from found

    def _recovery(self, incident: Incident, service: Service | None, idle: bool) -> Iterator[Incident]:
        if service is None:
            text = f"{incident.subject} is no longer a service of the cluster."
            yield replace(incident.ended(self._timers.now_ms, text), unrepaired=True)
        elif self._is_back(service, idle):
            seen_ms = self._timers.since("gone", incident.key)
            gaps = self._gaps_of(service)
            back_ms = self._gaps.back_ms(service.parts.split())
            end_ms = back_ms if back_ms > incident.begin_ms else seen_ms
            unsteady = self._gaps.is_unsteady(service.parts.split(), self._timers.now_ms)
            if self._timers.has_held(end_ms, STEADY_AGAIN_MS if unsteady else STEADY_MS):
                took = _length(gaps, incident.begin_ms, end_ms)
                loss = f" {service.loss}" if service.loss_s * 1000 > incident.begin_ms - STEADY_MS else ""
                more = _one_by_one(self._gaps.interruptions(service.parts.split(), incident.begin_ms)) + loss
                if incident.begin_ms + STEADY_MS < self._gaps.watched_since_ms <= end_ms:
                    more = f" {UNWATCHED}{loss}"
                yield incident.ended(end_ms, f"{service.id} runs again after {took}, on {service.nodes}.{more}")

    def _is_back(self, service: Service, idle: bool) -> bool:
        """Return whether a service was seen running. When its failure expires during the recovery, it only seems to."""
        if service.state != "up" or service.awaited or service.unfit:
            return False
        gaps = self._gaps_of(service) if idle else self._gaps.of(service.parts.split(), self._timers.now_ms)
        return all(each.end_ms for each in gaps)
