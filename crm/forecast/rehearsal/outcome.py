"""Compare the services before and after a fault."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from lxml.etree import _Element

from crm.forecast.rehearsal.fault_simulation import Place, Placement, Stage

SERVICES: Final = frozenset(("primitive", "group", "clone", "master", "bundle"))


class Effect(StrEnum):
    """Effect on a service, from harmless to worst."""

    NONE = "goes on"
    FEWER = "fewer instances"
    WAITS = "waits for a need"
    RESTARTED = "restarted"
    MOVED = "moved"
    DOWN = "DOWN"


ORDER: Final = tuple(Effect)
HARMLESS: Final = frozenset((Effect.NONE, Effect.FEWER))
"""Effects that users of the service would not notice."""


@dataclass(frozen=True, slots=True)
class Outcome:
    """Effect on one service.

    `away_ms`: time from the fault until all parts of the service are back. None if it stays down, 0 if it was never
    away.
    """

    effect: Effect
    away_ms: int | None = 0
    parts: tuple[str, ...] = ()


GOES_ON: Final = Outcome(Effect.NONE)


class Outcomes(Mapping[str, Outcome]):
    """The effect of a fault on each service. Only the `affected` ones take memory: most faults hit a few of many."""

    def __init__(self, services: Collection[str], affected: Mapping[str, Outcome]) -> None:
        self._services = services
        self.affected = affected

    def __getitem__(self, service: str) -> Outcome:
        if service not in self._services:
            raise KeyError(service)
        return self.affected.get(service, GOES_ON)

    def __iter__(self) -> Iterator[str]:
        return iter(self._services)

    def __len__(self) -> int:
        return len(self._services)

    def __repr__(self) -> str:
        return f"Outcomes({dict(self.affected)})"


def services(cib: _Element) -> dict[str, tuple[str, ...]]:
    """Return the top-level resources of the configuration, each with its primitives. Fence devices are left out."""
    found: dict[str, tuple[str, ...]] = {}
    for element in cib.iterfind("configuration/resources/*"):
        if element.tag in SERVICES and element.get("class") != "stonith":
            inside = list(element.iter("primitive")) or ([element] if element.tag == "bundle" else [])
            parts = tuple(str(each.get("id")) for each in inside if each.get("class") != "stonith")
            if parts:
                found[str(element.get("id"))] = parts
    return found


def compare(parts: tuple[str, ...], before: Placement, after: Stage) -> Outcome:
    """Return the worst effect on a part of the service, and the parts that have it."""
    effects = {
        part: _of_part(before.get(part, ()), after.placement.get(part, ()), part in after.touched)
        for part in parts
        if part not in after.dead_remotes  # The connection to a dead machine is no loss of its own.
    }
    worst = max(effects.values(), key=ORDER.index, default=Effect.NONE)
    if worst is Effect.NONE:
        return Outcome(worst)
    hit = tuple(part for part, effect in effects.items() if effect is worst)
    if worst is Effect.DOWN:
        return Outcome(worst, None, hit)
    return Outcome(worst, max((after.done_ms.get(part, 0) for part in parts), default=0), hit)


def _of_part(before: tuple[Place, ...], after: tuple[Place, ...], touched: bool) -> Effect:
    if not before:
        return Effect.NONE
    if not after or (any(place.promoted for place in before) and not any(place.promoted for place in after)):
        return Effect.DOWN
    if len(after) < len(before):
        return Effect.MOVED if _promoted(before) != _promoted(after) else Effect.FEWER
    if before != after:
        return Effect.MOVED
    return Effect.RESTARTED if touched else Effect.NONE


def _promoted(places: tuple[Place, ...]) -> set[str]:
    return {place.node for place in places if place.promoted}


def all_outcomes(known: Mapping[str, tuple[str, ...]], before: Placement, after: Stage) -> dict[str, Outcome]:
    """Return the effect on each service. After a split, it is the worse one of the two sides' victories."""
    found = {service: compare(parts, before, after) for service, parts in known.items()}
    other = found if after.rival is None else all_outcomes(known, before, after.rival)
    return {service: max(each, other[service], key=_badness) for service, each in found.items()}


def _badness(outcome: Outcome) -> tuple[int, int]:
    return ORDER.index(outcome.effect), outcome.away_ms or 0
