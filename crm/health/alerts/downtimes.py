"""Remembers the recent times in which primitives were down, from the sightings of the availability record.

Most outages are over before the verdict of health is asked. Every member keeps the gaps, so a new DC knows them too.
A crm that has started since gets them from its disk, or from another member (`untold_downtimes`).
"""

from collections import deque
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

from crm.health.availability.from_events import FOREVER_MS, Kind, State
from crm.health.availability.record import Evidence
from crm.health.availability.recorder import Onset, Sighting

KEPT_MS: Final = 120_000
"""Time after its end for which a gap waits to be told."""
AFTER_A_CHANGE_MS: Final = 60_000
"""A stop without a known reason counts as planned for so long after a person has changed the configuration."""
SHORT_STALL_MS: Final = 10_000
"""A shorter stall is only recorded. DRBD has one whenever it loses its peer, and a small package at each upgrade."""
UNSTEADY_FAULTS: Final = 3
UNSTEADY_MS: Final = 600_000
LEAST_UP_MS: Final = 2000
"""A service that cannot have worked for so long between two outages has had only one."""
MAX_INTERRUPTIONS: Final = 100
"""So many outages of each primitive are remembered one by one."""


class Interruption(NamedTuple):
    """One outage without any uptime in it. `fault` and `stalled`: as in `Downtime`."""

    onset: Onset
    end_ms: int
    fault: str = ""
    stalled: bool = False

    def followed_by(self, later: Interruption) -> Interruption:
        """Return the outage that both make together. A failure explains it better than a stall."""
        cause = later if later.fault and (not self.fault or (self.stalled and not later.stalled)) else self
        return cause._replace(onset=later.onset.earliest(self.onset), end_ms=max(later.end_ms, self.end_ms))


@dataclass(frozen=True, slots=True)
class Downtime:
    """`fault`: the failure or loss that has caused it; empty if there was none. `certain`: it was seen down."""

    begin_ms: int
    end_ms: int = 0
    fault: str = ""
    planned: bool = False
    certain: bool = False
    crashed: bool = False
    found_down: bool = False
    """Whether this member has not seen its beginning."""
    earlier: Onset | None = None
    """Its true beginning, if that was before the cluster noticed the fault at `begin_ms`."""
    stalled: bool = False
    """Whether it has only waited, without a failure (`crm.policy.history.stalls`)."""
    unconfirmed: bool = False
    """Whether its node may have gone on serving, because nobody has fenced it."""
    seen_until_ms: int = 0
    """If this crm has only heard of it: until when it is known to have lasted."""

    @property
    def onset(self) -> Onset:
        return Onset(self.begin_ms, self.begin_ms).earliest(self.earlier)

    def is_worth_telling(self, now_ms: int) -> bool:
        is_short = self.stalled and (self.end_ms or now_ms) - self.begin_ms < SHORT_STALL_MS
        return self.certain and bool(self.fault) and not is_short


class Downtimes:
    """The last gap of each primitive. Faults that follow each other before they are told make one gap."""

    def __init__(self) -> None:
        self._gaps: dict[str, Downtime] = {}
        self._up: dict[str, int] = {}
        """Since when each primitive that is up has been so."""
        self._faults: dict[str, deque[int]] = {}
        self._stalled_ms: dict[str, int] = {}
        """When the last stall of each primitive has ended."""
        self._interruptions: dict[str, list[Interruption]] = {}
        self._recalled: set[str] = set()
        self._changed_ms = 0
        self.watched_since_ms = FOREVER_MS
        """The time of the first sighting. This member does not know what happened before."""

    def on_change(self, now_ms: int) -> None:
        self._changed_ms = now_ms

    def follows_change(self, now_ms: int) -> bool:
        return now_ms - self._changed_ms < AFTER_A_CHANGE_MS

    def see(self, part: str, sighting: Sighting, now_ms: int) -> None:
        evidence, self.watched_since_ms = sighting.evidence, min(self.watched_since_ms, now_ms)
        if evidence is Evidence.DELETED:
            self.forget([part])
            self._up.pop(part, None)
            self._faults.pop(part, None)
            self._stalled_ms.pop(part, None)
            self._interruptions.pop(part, None)
            return
        self._note_interruption(part, sighting, now_ms)
        if sighting.stalled or self._stalled_ms.get(part) == FOREVER_MS:
            self._stalled_ms[part] = FOREVER_MS if sighting.stalled else now_ms
        gap, was_up = next(iter(self.of([part], now_ms)), None), part in self._up
        if evidence.state is State.UP:
            self._up.setdefault(part, now_ms)
            if gap is not None and gap.is_worth_telling(now_ms):
                self._gaps[part] = replace(gap, end_ms=gap.end_ms or now_ms)
            else:
                self.forget([part])
            return
        self._up.pop(part, None)
        if gap is not None and evidence.state is State.DOWN:
            gap = replace(gap, seen_until_ms=0)
        self._note_down(part, gap, sighting, now_ms, was_up=was_up)

    def _note_interruption(self, part: str, sighting: Sighting, now_ms: int) -> None:
        known, state = self._interruptions.get(part, []), sighting.evidence.state
        is_down = bool(known) and known[-1].end_ms == FOREVER_MS
        if state is State.UP and is_down:
            known[-1] = known[-1]._replace(end_ms=now_ms)
        elif state is State.DOWN:
            begin_ms = sighting.loss.since_ms if sighting.loss else now_ms
            onset, fault = Onset(begin_ms, begin_ms).earliest(sighting.onset), _fault(sighting, was_up=False)
            new = Interruption(onset, FOREVER_MS, fault, sighting.stalled)
            if is_down:
                known[-1] = known[-1].followed_by(new._replace(onset=known[-1].onset))
            else:
                self._interruptions[part] = [*known, new][-MAX_INTERRUPTIONS:]

    def interruptions(self, parts: Iterable[str], since_ms: int) -> list[Interruption]:
        """Return the separate outages of a service since a time. None are returned if some are forgotten.

        The last one ends at `FOREVER_MS` while it lasts.
        """
        own = [self._interruptions.get(part, []) for part in parts]
        if any(len(each) == MAX_INTERRUPTIONS and each[0].onset.worked_ms > since_ms for each in own):
            return []
        found: list[Interruption] = []
        for each in sorted(one for known in own for one in known if since_ms < one.end_ms):
            if found and each.onset.down_ms - found[-1].end_ms < LEAST_UP_MS:
                found[-1] = found[-1].followed_by(each)
            else:
                found.append(each)
        return found

    def _note_down(self, part: str, gap: Downtime | None, sighting: Sighting, now_ms: int, *, was_up: bool) -> None:
        evidence, why, loss = sighting.evidence, sighting.why, sighting.loss
        fault, begin_ms = _fault(sighting, was_up=was_up), loss.since_ms if loss else now_ms
        if was_up and fault and not sighting.stalled:
            self._faults.setdefault(part, deque(maxlen=UNSTEADY_FAULTS)).append(now_ms)
        if gap is None:
            planned = why.kind is Kind.CHANGE or self.follows_change(now_ms)
            gap = Downtime(begin_ms, planned=planned, found_down=not was_up)
        if fault and not gap.fault:
            gap = Downtime(begin_ms, fault=fault, crashed=why.kind is Kind.FAILURE, stalled=sighting.stalled)
        if sighting.onset is not None:
            earlier = sighting.onset.earliest(gap.earlier)
            gap = replace(gap, earlier=earlier, fault=fault if sighting.unfit else gap.fault)
        if fault or not gap.end_ms:
            is_accident = bool(fault) and not sighting.unconfirmed
            certain, stalled = (
                gap.certain or evidence.state is State.DOWN,
                gap.stalled and (sighting.stalled or not fault),
            )
            unconfirmed = (sighting.unconfirmed and not gap.certain) or (gap.unconfirmed and not is_accident)
            self._gaps[part] = replace(gap, end_ms=0, certain=certain, stalled=stalled, unconfirmed=unconfirmed)

    def untold(self, now_ms: int) -> dict[str, Downtime]:
        """Return the gaps that wait for their message, or for that about their end."""
        recent = ((part, each) for part in self._gaps for each in self.of([part], now_ms))
        return {
            part: each for part, each in recent if each.fault and (each.is_worth_telling(now_ms) or not each.stalled)
        }

    def recall(self, gaps: Mapping[str, Downtime], now_ms: int) -> None:
        """Take gaps from before this crm began to watch. Each is taken once, so that a forgotten one stays so."""
        for part, gap in gaps.items():
            has_own = any(each.fault for each in self.of([part], now_ms))
            is_up = part in self._up
            if (
                gap.begin_ms >= self.watched_since_ms
                or part in self._recalled
                or has_own
                or (is_up and not gap.certain)
            ):
                continue
            self._recalled.add(part)
            self._gaps[part] = replace(gap, end_ms=now_ms if is_up else 0)

    def of(self, parts: Iterable[str], now_ms: int) -> list[Downtime]:
        """Return the gaps of these primitives, oldest first."""
        found = (self._gaps[part] for part in parts if part in self._gaps)
        recent = (each for each in found if not each.end_ms or now_ms - each.end_ms < KEPT_MS)
        return sorted(recent, key=lambda each: each.begin_ms)

    def back_ms(self, parts: Iterable[str]) -> int:
        """Return when the last of these primitives came up; 0 if none is up."""
        return max((self._up.get(part, 0) for part in parts), default=0)

    def is_unsteady(self, parts: Iterable[str], now_ms: int) -> bool:
        """Return whether one of these primitives keeps failing."""
        times = (self._faults.get(part, ()) for part in parts)
        return any(sum(now_ms - at_ms < UNSTEADY_MS for at_ms in each) >= UNSTEADY_FAULTS for each in times)

    def has_stalled(self, parts: Iterable[str], now_ms: int) -> bool:
        """Return whether one of these primitives stalls, or has done so lately."""
        return any(now_ms - self._stalled_ms[part] < KEPT_MS for part in parts if part in self._stalled_ms)

    def forget(self, parts: Iterable[str]) -> None:
        for part in parts:
            self._gaps.pop(part, None)


def _fault(sighting: Sighting, *, was_up: bool) -> str:
    """Return the accident that a sighting shows; "" if it may be planned."""
    if sighting.loss is not None and not sighting.unfit:
        return f"{sighting.loss.node} was lost"
    if sighting.unfit or sighting.stalled or sighting.why.kind is Kind.FAILURE:
        return sighting.why.text
    return "the cluster had no quorum" if was_up and sighting.evidence is Evidence.CUT_OFF else ""
