"""Decides when an incident begins and ends, and words its two messages.

Theory of operation. The DC compares each picture of the health with the current incidents. `outages` has the rules for
services. Any other finding is told when it has lasted for a while, and again when it becomes worse. What planned work
or another finding explains is told only if it lasts for `PLANNED_MS`. Each identity has an incident of its own, which
ends only with the evidence in the picture. An accepted finding keeps its incident, and is silent.
A check that has no result for a while repairs nothing, so the long wait for its finding goes on meanwhile.
A double run is told at once, because the cluster usually ends it before the next picture.
A part of the cluster without quorum tells only that, and a shutdown that is held up.

This class reads no clock. Its times are milliseconds since the epoch.
"""

import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from crm.health.alerts.downtimes import Downtime, Downtimes
from crm.health.alerts.health_snapshot import Fate, HealthSnapshot, Problem
from crm.health.alerts.incidents import MAX_AGE_MS, Incident, Incidents
from crm.health.alerts.outages import Outages
from crm.health.alerts.planned_work import BOOT_MS, LASTING_MS, PLANNED_MS, PlannedWork
from crm.health.alerts.timers import BUSY_MS, STEADY_MS, Timers, span, span_between
from crm.health.checks.silences import Silence
from crm.health.codes import Code
from crm.health.finding import Identity
from crm.health.remedy import Remedy, Step
from crm.health.row import After, Evidence, Level, Patience

LONGEST_MS: Final = 2 * PLANNED_MS
"""Time after which a problem is told, although nodes keep leaving and returning."""
_AWAITED: Final = (Patience.LONG, Evidence.CHECK)
_PROVEN: Final = (Evidence.CLUSTER, Evidence.CHECK, Evidence.ANSWER, Evidence.OPERATION)
"""Any other evidence is only silence, and an agent or daemon that has just started needs time to find the fault."""


class IncidentReporter:
    """Writes the incidents while this member is the DC."""

    def __init__(self, incidents: Incidents, gaps: Downtimes, deadtime_ms: int = 0) -> None:
        self.work = PlannedWork(gaps)
        self.timers = Timers(deadtime_ms)
        self._incidents = incidents
        self._gaps = gaps
        self._outages = Outages(incidents, gaps, self.work, self.timers)
        self._double_runs: dict[Problem, int] = {}
        self._awaited: set[Identity] = set()
        """The findings of checks that have a long patience, are not told yet, and were not seen repaired."""

    @property
    def followed(self) -> list[Identity]:
        """The findings whose fates the next picture has to have."""
        return sorted({*self._incidents.current(), *self._awaited})

    def on_double_run(self, service: str, text: str, at_ms: int) -> None:
        """Note that a service was found on several nodes. The next picture opens its incident."""
        remedy = Remedy(Step("Check its data."), Step("What has happened", f"crm events --about {service}"))
        self._double_runs[Problem(Code.MULTIPLE_ACTIVE, service, Level.ERROR, f"{text}.", remedy)] = at_ms

    def pause(self) -> None:
        """Forget how long problems have lasted, because this node does not look at them for now."""
        self._awaited = set()
        self.timers.pause()
        self.work.pause()

    def on_picture(
        self, picture: HealthSnapshot, recipients: Sequence[str], is_muted: Callable[[str], bool], now_ms: int
    ) -> None:
        """Open and close incidents. A recipient is `ALERT/RECIPIENT`, by their ids."""
        self.timers.on_picture(now_ms)
        self.work.on_picture(picture, now_ms)
        problems = self._without_older(picture)
        for each in (
            *self._untold_double_runs(),
            *self._outages.beginnings(picture),
            *self._beginnings(picture, problems),
        ):
            if not (is_muted(each.subject) or (each.node and is_muted(each.node))):
                # A recipient that fails would hear of that too late.
                failing = each.subject if each.code == Code.ALERT_FAILED else ""
                told = tuple(sorted(name for name in recipients if name.partition("/")[0] != failing))
                self._open(replace(each, to_open=told if each.opening else (), to_close=told))
        for problem in (each for each in problems if each.severity == Level.NOTICE):
            last = self._incidents.last(problem.identity)
            if last and not last.end_ms and last.severity != Level.NOTICE:
                self._open(replace(last, number=last.number + 1, severity=problem.severity, to_open=()))
        if picture.quorate:
            self.take([*self._outages.endings(picture), *self._endings(picture, problems)])

    def take(self, incidents: Sequence[Incident]) -> None:
        """Add news from this member or another one. The gaps of an incident that has ended are told."""
        for each in self._incidents.merge(incidents):
            self._gaps.forget(each.parts.split())

    def recall(self, gaps: Mapping[str, Downtime], now_ms: int) -> None:
        """Add gaps that an earlier crm or another member has seen, unless they were told to their end."""
        told, oldest_ms = self._incidents.told_until() if gaps else {}, now_ms - MAX_AGE_MS
        news = {part: each for part, each in gaps.items() if each.begin_ms > max(oldest_ms, told.get(part, 0))}
        self._gaps.recall(news, now_ms)

    def _open(self, incident: Incident) -> None:
        """Add an incident. One with another severity or cause goes on in it, so that one ends without a message."""
        if (last := self._incidents.last(incident.key)) and not last.end_ms:
            self._incidents.merge([last.superseded(self.timers.now_ms)])
            incident = replace(incident, begin_ms=last.begin_ms)
        self._incidents.merge([incident])

    # --- stored incidents of Vigil 0.4 -------------------------------------------------------------------------------

    def _without_older(self, picture: HealthSnapshot) -> list[Problem]:
        """Return the problems, with the identities of their incidents.

        An incident that Vigil 0.4 has stored has only a code and a subject. It stands for the problems that it has
        told, until the cluster can see its fault. Then each of them gets an incident of its own, without a message.
        """
        current, problems = self._incidents.current(), {each.identity: each for each in picture.problems}
        for key, old in current.items():
            if key != key.coarse or key in problems:
                continue
            alike = [each for each in problems.values() if each.identity.coarse == key and each.identity not in current]
            told = _named_in(old, alike)
            if told and any(each.identity == key for each in picture.fates):
                self._incidents.merge([old.superseded(self.timers.now_ms)])
                self._incidents.merge([replace(self._new(each, old.begin_ms), to_close=old.to_close) for each in told])
                continue
            for each in told:
                problems[key] = replace(problems.pop(each.identity), node="", condition="", item="")
        return list(problems.values())

    # --- beginnings --------------------------------------------------------------------------------------------------

    def _untold_double_runs(self) -> list[Incident]:
        found, self._double_runs, current = self._double_runs, {}, self._incidents.current()
        news = {each.identity: self._new(each, at_ms) for each, at_ms in found.items() if each.identity not in current}
        return list(news.values())

    def _beginnings(self, picture: HealthSnapshot, problems: Sequence[Problem]) -> Iterator[Incident]:
        current = self._incidents.current()
        news = [each for each in problems if self._is_news(each, current) and not self._outages.tells(each, picture)]
        since = {each: self._since_ms(each) for each in news}
        self._keep_waiting(news, {each.identity for each in problems} | {each.identity for each in picture.fates})
        due = {each for each in news if self._is_due(each, since[each], picture.idle)}
        # Two nodes do not find one fault in the same second.
        together = {each.identity.coarse for each in due}
        for each in news:
            if each in due or (each.identity.coarse in together and not each.expected):
                lasting = (one for one in _silences(picture, each.identity) if one.lasts)
                yield self._new(each, min([since[each], *(one.worked_ms for one in lasting)]))

    def _keep_waiting(self, news: Sequence[Problem], known: Collection[Identity]) -> None:
        """Keep the time of the findings that are out of sight. `known`: those that are present or repaired.

        A node that is off has no results. Nor has any unit after a change of the mirrored folders, until it is checked.
        """
        unseen = self._awaited.difference(known)
        for key in unseen:
            self.timers.since("present", key)
        keys = (each.identity for each in news)
        self._awaited = unseen | {key for key in keys if (key.row.patience, key.row.evidence) == _AWAITED}

    def _is_news(self, problem: Problem, current: dict[Identity, Incident]) -> bool:
        last = current.get(problem.identity)
        if (
            problem.code == Code.NO_QUORUM
            and last is None
            and any(key.code == problem.code and key.subject for key in current)
        ):
            return False  # Another member has told it.
        return Level(problem.severity).is_worse_than(last.severity if last else Level.NOTICE)

    def _since_ms(self, problem: Problem) -> int:
        since_ms = self.timers.since("present", problem.identity)
        is_first_word = problem.code == Code.NODE_OFFLINE and problem.identity not in self._incidents.current()
        return self.work.lost.get(problem.subject, since_ms) if is_first_word else since_ms

    def _is_due(self, problem: Problem, since_ms: int, idle: bool) -> bool:
        """Return whether a problem has lasted long enough. Time that planned work has explained does not count."""
        work, timers, after = self.work, self.timers, problem.identity.row.after
        if problem.code == Code.NO_QUORUM:
            is_planned = all(map(work.has_left, problem.absent.split()))
            return timers.has_lasted(since_ms, BUSY_MS if work.lost else BOOT_MS if is_planned else LASTING_MS)
        if problem.code == Code.NODE_OFFLINE and not work.has_left(problem.subject):
            return timers.has_lasted(since_ms, 0 if idle and problem.subject in work.lost else LASTING_MS)
        if problem.expected:
            return timers.has_lasted(since_ms, PLANNED_MS)
        own = After.START in after and problem.subject in work.catching_up
        patience_ms = PLANNED_MS if own or (After.CATCHING_UP in after and work.catching_up) else LASTING_MS
        begin_ms = timers.since(patience_ms, problem.identity)
        return timers.has_lasted(begin_ms, patience_ms) or timers.has_lasted(since_ms, LONGEST_MS)

    def _new(self, problem: Problem, since_ms: int) -> Incident:
        return self._incidents.next(problem.identity, problem.severity, problem.cause, problem.remedy, since_ms)

    # --- endings -----------------------------------------------------------------------------------------------------

    def _endings(self, picture: HealthSnapshot, problems: Sequence[Problem]) -> Iterator[Incident]:
        current, lasting = self._incidents.current(), {each.identity for each in problems}
        gone = [each for each in picture.fates if each.identity in current and each.identity not in lasting]
        ends = {each: self.timers.since("gone", each) for each in gone if each.identity.code != Code.SERVICE_DOWN}
        over = {each.identity: each for each, end_ms in ends.items() if self._is_over(each.identity, end_ms)}
        still_true = {each.opening for key, each in current.items() if key not in over}
        for key, fate in over.items():
            incident = current[key]
            took = _length(incident, ends[fate], _silences(picture, key))
            text = _closing(incident, fate, took, partly=incident.opening in still_true)
            yield replace(incident.ended(ends[fate], text), unrepaired=bool(fate.unrepaired))

    def _is_over(self, key: Identity, end_ms: int) -> bool:
        is_fresh = key.row.evidence not in _PROVEN and end_ms < self.work.regrouped_ms + LASTING_MS
        return self.timers.has_held(end_ms, LASTING_MS if is_fresh else STEADY_MS)


def _silences(picture: HealthSnapshot, key: Identity) -> list[Silence]:
    """Return the silences that date a finding. It comes only after several attempts, and a picture may come later."""
    return [
        each for subject, each in picture.silences if (key.code, key.subject) == (Code.SERVICE_UNREACHABLE, subject)
    ]


def _length(incident: Incident, end_ms: int, silences: Sequence[Silence]) -> str:
    """Return how long a problem has lasted. A silence lies between the answers, and covers the failed attempts."""
    own = [each for each in silences if each.worked_ms <= incident.begin_ms <= each.last_ms]
    if not own:
        return span(end_ms - incident.begin_ms)
    silence = max(own, key=lambda each: each.last_ms)
    return span_between(silence.last_ms - silence.first_ms, min(end_ms, silence.back_ms or end_ms) - silence.worked_ms)


def _closing(incident: Incident, fate: Fate, took: str, *, partly: bool) -> str:
    """Return the second message. `partly`: the first one has named other faults, too, and they last."""
    if fate.unrepaired:
        return f"Closed without a repair after {took}, because {fate.unrepaired}. It was: {incident.opening}"
    if incident.code == Code.NODE_OFFLINE:
        return f"{incident.subject} is no longer missing, after {took}."
    if incident.code == Code.NO_QUORUM:
        return f"The cluster has quorum again after {took}."
    which = ", ".join(dict.fromkeys(filter(None, (incident.subject, incident.node, incident.item))))
    return f"Resolved{f' only for {which}' if partly else ''} after {took}: {incident.opening}"


def _named_in(incident: Incident, problems: Sequence[Problem]) -> Sequence[Problem]:
    """Return the problems that a stored sentence names. If the wording has changed, it may be any of them."""

    def plain(text: str) -> str:
        return re.sub(r"\b\d+ (s|min|MB)\b", "", text)

    return [each for each in problems if plain(each.cause) in plain(incident.opening)] or problems
