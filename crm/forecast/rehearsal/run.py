"""Simulate every single fault, or every pair, on all processors."""

import os
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass, fields, replace
from typing import Final

from lxml import etree

from agents.common.process.garbage import without_collection
from crm.admin.verbs.fence.fence_reach import NO_SURVEY, Survey
from crm.cib import xml
from crm.forecast.rehearsal import fault_simulation, faults, half_dead, outcome, present_faults
from crm.forecast.rehearsal.batch import FailureBatch
from crm.forecast.rehearsal.fault_simulation import Stage, Times
from crm.forecast.rehearsal.faults import Fault, Unwatched
from crm.forecast.rehearsal.needs import Needs
from crm.forecast.rehearsal.outcome import Effect, Outcome, Outcomes
from crm.forecast.rehearsal.reasons import why_down as why_down
from crm.forecast.rehearsal.votes import Votes
from crm.policy.forecast import agent_decides
from crm.policy.related import related
from crm.policy.state import unpack

WORTH_A_POOL: Final = 40
"""Number of faults from which several processes are faster than one."""
RACE: Final = "In a split, either side may fence first. The worse result for each service is shown."


@dataclass(frozen=True, slots=True)
class Question:
    cib: etree._Element
    now: int
    votes: Votes
    times: Times
    tie_breaker: bool = False
    double: bool = False
    survey: Survey = NO_SURVEY
    awaited: tuple[str, ...] = ()
    """Node attributes that the agents of new resources are assumed to set."""
    tie_hosts: frozenset[str] = frozenset()
    """The hosts or the disk of the tie-breaker."""
    losses: tuple[str, ...] = ()
    """Sentences about the files that a crash would lose now."""
    unmet: tuple[str, ...] = ()
    """Sentences about the conditions that do not hold, or are unknown."""
    half_dead: bool = False
    """Whether to play only the faults after which a node keeps its heartbeats."""


@dataclass(frozen=True, slots=True)
class Result:
    """Result of one fault, or of two in sequence, with the outcome for every service."""

    faults: tuple[Fault, ...]
    outcomes: Mapping[str, Outcome]
    restless: bool = False
    reasons: Mapping[str, str] = frozendict()
    """Reasons why services stay down, after a single fault."""
    depends_on: tuple[str, ...] = ()
    """Sentences about what the cluster does not decide."""
    uncertain: bool = False
    """Whether the result depends on an attribute whose value is not known. `depends_on` names it."""

    @property
    def affected(self) -> Mapping[str, Outcome]:
        """The outcomes of the services that do not simply go on."""
        if isinstance(self.outcomes, Outcomes):
            return self.outcomes.affected
        return {service: each for service, each in self.outcomes.items() if each.effect is not Effect.NONE}

    def down(self) -> tuple[str, ...]:
        return tuple(service for service, each in self.affected.items() if each.effect is Effect.DOWN)


@dataclass(frozen=True, slots=True)
class Rehearsal:
    services: tuple[str, ...]
    results: tuple[Result, ...]
    unwatched: tuple[Unwatched, ...]
    idle: tuple[str, ...]
    """Services that do not run even without a fault."""
    down_now: tuple[str, ...] = ()
    """Services that are down already, wholly or in part, although nobody has stopped them."""
    handicaps: tuple[str, ...] = ()
    """Sentences about the nodes and devices that are gone already."""
    awaited: tuple[str, ...] = ()
    """See `Question.awaited`."""
    losses: tuple[str, ...] = ()
    unmet: tuple[str, ...] = ()

    @property
    def fails(self) -> bool:
        """Whether a service is down now, or would be after a fault."""
        return bool(self.down_now) or any(result.down() for result in self.results)

    @property
    def all_clear(self) -> bool:
        """Whether all services are known to survive each fault."""
        unknown = any(each.restless or each.uncertain for each in self.results)
        return not (self.fails or self.unwatched or self.awaited or self.unmet or unknown)

    @property
    def notes(self) -> tuple[str, ...]:
        """Sentences about the state from which the rehearsal starts, and about what it cannot know."""
        found = [f"Already DOWN: {', '.join(self.down_now)}."] if self.down_now else []
        if self.handicaps:
            found.append(f"Before any fault, {'; '.join(self.handicaps)}.")
        found += [f"No node has the attribute {name}. This assumes that an agent will set it." for name in self.awaited]
        found += (*self.losses, *self.unmet)
        return (*found, *dict.fromkeys(text for result in self.results for text in result.depends_on))


class Rehearser:
    """Plays the `faults` that are possible in a cluster, each from the same idle state."""

    def __init__(self, question: Question) -> None:
        self.question = question
        self.start, self.state = fault_simulation.begin(question.cib, question.now, question.votes, question.survey)
        self.services = outcome.services(question.cib)
        self.faults, self.unwatched = faults.of(self.state, tie_breaker=question.tie_breaker)
        if question.half_dead:
            self.faults = half_dead.faults(self.state)
        self.related = related(question.cib)
        self._needs = Needs(self.state, self.services)

    def after(self, stage: Stage, fault: Fault) -> Stage:
        if fault.kind in faults.HALF_DEAD:
            return half_dead.after(stage, fault, self.question.now, self.question.votes, self.question.times)
        return fault_simulation.play(
            stage, fault, self.question.now, self.question.votes, self.question.times, self.question.tie_hosts
        )

    def judge(self, given: tuple[Fault, ...], stage: Stage) -> Result:
        result = self._result(given, stage, self.services)
        parts = _first_parts(result) if len(given) == 1 else []
        reasons = self._needs.reasons(result.affected) if parts else {}
        for side in [stage] if stage.rival is None else [stage.rival, stage]:
            lost = [
                part for part in parts if outcome.compare((part,), self.start.placement, side).effect is Effect.DOWN
            ]
            reasons |= why_down(side, lost, self.question.now)
        return replace(result, reasons=reasons)

    def _result(self, given: tuple[Fault, ...], stage: Stage, services: Mapping[str, tuple[str, ...]]) -> Result:
        """Return the result without reasons. Only these `services` can be affected."""
        outcomes = outcome.all_outcomes(services, self.start.placement, stage)
        affected = self._needs.passed_on(
            {name: each for name, each in outcomes.items() if each.effect is not Effect.NONE}
        )
        sides = [stage] if stage.rival is None else [stage.rival, stage]
        doubts = list(dict.fromkeys(str(each) for side in sides for each in side.doubts))
        scores = [agent_decides(name) for side in sides for name in side.left_to_agents]
        depends_on = (*scores, *doubts, *([RACE] if stage.rival else []))
        return Result(given, Outcomes(self.services, affected), stage.restless, {}, depends_on, bool(doubts))

    def at_once(self) -> Iterator[Result]:
        """Yield the results of those single faults that can share their forecast with others."""
        question, places = self.question, {service: place for place, service in enumerate(self.services)}
        if sum(fault.kind == "resource" for fault in self.faults) < 2:
            return
        for batch in FailureBatch(self.start, question.now, question.votes, question.times).play(self.faults):
            results = []
            for failure, stage in batch:
                names = sorted((name for name in failure.region if name in places), key=places.__getitem__)
                results.append(self._result((failure.fault,), stage, {name: self.services[name] for name in names}))
            reasons = {part: text for each in results for part, text in self._needs.reasons(each.affected).items()}
            lost = [part for each in results for part in _first_parts(each) if part not in reasons]
            reasons |= why_down(batch[0][1], lost, question.now) if lost else {}
            yield from (replace(each, reasons={part: reasons[part] for part in _first_parts(each)}) for each in results)

    def from_first(self, number: int) -> list[Result]:
        """Return the result of a fault alone. If pairs are wanted, add its results with each later fault."""
        with without_collection():  # One garbage collection at the end is faster than one after each schedule.
            return self._from_first(number)

    def _from_first(self, number: int) -> list[Result]:
        first = self.faults[number]
        stage = self.after(self.start, first)
        found = [self.judge((first,), stage)]
        if self.question.double:
            # A node that is fenced first needs no tie-breaker any more, so these two are played in both orders.
            earlier = self.faults[:number] if first.kind == "tie-breaker" else []
            for second in [*earlier, *self.faults[number + 1 :]]:
                if self._can_matter(first, second):
                    found.append(self.judge((first, second), self.after(stage, second)))
        return found

    def _can_matter(self, first: Fault, second: Fault) -> bool:
        """Return whether a pair can have another result than its two faults alone.

        Two splits count as one. Two resources that no constraints connect fail independently of each other.
        """
        if first.kind == second.kind == "network":
            return False
        if first.kind == second.kind == "resource":
            one, other = (fault.what.partition(":")[0] for fault in (first, second))
            return self.related.get(one) == self.related.get(other)
        return True


def _first_parts(result: Result) -> list[str]:
    """Return the first part that is down of each service. The others wait for it."""
    return [part for each in result.affected.values() if each.effect is Effect.DOWN for part in each.parts[:1]]


def rehearse(question: Question, progress: Callable[[int, int], None] = lambda done, of: None) -> Rehearsal:
    """Simulate all faults. `progress` gets the number of finished first faults, and their total."""
    whole = Rehearser(question)
    results: list[Result] = []
    for done, found in enumerate(_all(question, whole), start=1):
        results += found
        progress(done, len(whole.faults))
    results.sort(key=lambda result: len(result.faults))
    running = {
        service for service, parts in whole.services.items() if any(whole.start.placement.get(part) for part in parts)
    }
    return Rehearsal(
        services=tuple(service for service in whole.services if service in running),
        results=tuple(results),
        unwatched=tuple(whole.unwatched),
        idle=tuple(service for service in whole.services if service not in running),
        down_now=present_faults.services_down(unpack(question.cib, question.now, masked=False), whole.state),
        handicaps=tuple(present_faults.handicaps(whole.state, whole.start, question.votes)),
        losses=question.losses,
        unmet=question.unmet,
        awaited=tuple(
            dict.fromkeys((*question.awaited, *(each.attribute for each in whole.start.doubts if each.known)))
        ),
    )


_process: Rehearser | None = None


def _prepare(cib: bytes, rest: tuple[object, ...]) -> None:
    global _process
    _process = Rehearser(Question(xml.parse(cib), *rest))  # type: ignore[arg-type]


def _work(number: int) -> list[Result]:
    assert _process is not None
    return _process.from_first(number)


def _all(question: Question, whole: Rehearser) -> Iterator[list[Result]]:
    count = len(whole.faults)
    processors = len(os.sched_getaffinity(0))
    if not question.double:
        with without_collection():
            known = {each.faults[0]: [each] for each in whole.at_once()}
        yield from (known.get(fault) or whole.from_first(number) for number, fault in enumerate(whole.faults))
        return
    if count < WORTH_A_POOL or processors < 2:
        yield from (whole.from_first(number) for number in range(count))
        return
    rest = tuple(getattr(question, each.name) for each in fields(question)[1:])
    with ProcessPoolExecutor(processors, initializer=_prepare, initargs=(xml.to_bytes(question.cib), rest)) as pool:
        yield from pool.map(_work, range(count))


def beyond_single(rehearsal: Rehearsal) -> list[tuple[Result, tuple[str, ...]]]:
    """Return the pairs of faults that stop a service although neither fault alone does, with the stopped services."""
    alone = {result.faults[0]: set(result.down()) for result in rehearsal.results if len(result.faults) == 1}
    found = []
    for result in rehearsal.results:
        if len(result.faults) == 2:
            new = tuple(
                service for service in result.down() if not any(service in alone[fault] for fault in result.faults)
            )
            if new:
                found.append((result, new))
    return found
