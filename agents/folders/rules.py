"""Decides which copy may serve, and which version of a file may be replaced (sans-I/O).

Theory of operation. The cluster's record names the last source, and the spares that were complete and within the limit
of the lag. A promotion stores a record without spares before the service starts. A demotion stores those that have the
last change. Only a copy in the newest record serves unasked, and only if its disk still has what its ledger lists.

A term is the time in which one process is the source. It numbers its changes with ticks. A copy's history has the tick
that it has reached in each term. Each file in a ledger has the term and the tick at which it was seen. If the source's
history covers them, it has had this version or a later one, and has replaced it on purpose. Every other version is set
aside. A copy that somebody has changed behind its ledger forgets its history when it becomes the source. No clock
takes part in this.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from enum import StrEnum
from typing import Final, NamedTuple

from agents.folders.words import Condition
from agents.replicated.record import Record
from agents.replicated.rules import NEVER, PRIMARY_SCORE, RESERVE_SCORE, STANDBY_SCORE

MAX_TERMS: Final = 200
"""Length of a history. A node that was away for more terms sets all that differs aside."""
MANY: Final = 10
"""So many deletions at once are suspect, if they are most of a folder."""


class Row(NamedTuple):
    """One file in a ledger. `mtime`: None for a folder. `origin`: its version on the source, if it was received."""

    stamp: str
    size: int
    mtime: float | None
    term: str
    tick: int
    origin: str = ""


class Notes(NamedTuple):
    """What a node keeps over a reboot. `record`: the text of the last one that was agreed.

    `scope`: the digest of the paths with which the copy was last complete. `position`: era and serial of the record
    at the beginning of the last term, the number of that term, and the tick. `leading`: the application may have
    changed files since the last entry in the ledger.
    """

    record: str = ""
    scope: str = ""
    position: Sequence[int] = (0, 0, 0, 0)
    history: Mapping[str, int] = {}
    mounts: Sequence[str] = ()
    leading: bool = False

    @property
    def era(self) -> int:
        return self.position[0]


class Health(StrEnum):
    """How a disk compares with its ledger."""

    CHECKING = "checking"
    SOUND = "sound"
    EDITED = "edited"
    CRASHED = "crashed"
    """It was the source until its end, and has lost nothing."""
    SHAKEN = "shaken"
    """The same, but some files are gone. The application has deleted them, or a power cut."""
    OLD = "old"
    INCOMPLETE = "incomplete"
    UNMOUNTED = "unmounted"


_WHOLE: Final = (Health.SOUND, Health.EDITED, Health.CRASHED)


class Report(NamedTuple):
    """What a node tells the others. `health` is empty while its instance is stopped."""

    informed: bool = False
    health: str = ""
    position: Sequence[int] = (0, 0, 0, 0)
    sending: bool = False


class Progress(NamedTuple):
    """A spare, as the source sees it. `tick`: None until it is complete in this term."""

    lag_s: float
    tick: int | None


def is_superseded(row: Row | None, stamp: str, history: Mapping[str, int]) -> bool:
    """Return whether a source with this history has known the version of a file that has this stamp."""
    return row is not None and row.stamp == stamp and row.tick <= history.get(row.term, -1)


def may_have_missed(row: Row | None, seen: tuple[str, int], history: Mapping[str, int], present: str) -> bool:
    """Return whether a spare may lack the version of a file that the source has `seen`. Size and time can be equal.

    `row` and `history` are the spare's, and `present` is the source's term.
    """
    term, tick = seen
    fetched = row is not None and row.term == present and (term != present or row.tick >= tick)
    return not fetched and tick > history.get(term, -1)


def extended(history: Mapping[str, int], term: str, tick: int) -> dict[str, int]:
    return dict(list({**history, term: tick}.items())[-MAX_TERMS:])


def health(notes: Notes, *, edited: bool, lost: int, files: int, emptied: bool) -> Health:
    """Judge a disk. `lost`: the number of the ledger's `files` that are missing or older. `emptied`: all of a root."""
    if not notes.scope:
        return Health.INCOMPLETE
    if lost:
        return Health.SHAKEN if notes.leading and 2 * lost <= files and not emptied else Health.OLD
    if notes.leading:
        return Health.CRASHED
    return Health.EDITED if edited else Health.SOUND


def condition(me: str, record: Record | None, reports: Mapping[str, Report], chosen: Collection[str]) -> Condition:
    """Return ENTITLED, or why this copy may not serve. `chosen`: the nodes that an operator has named."""
    own = reports[me]
    if own.health in (Health.CHECKING, Health.UNMOUNTED):
        return Condition(own.health)
    if chosen:
        return Condition.ENTITLED if me == min(chosen) else Condition.OUTRANKED
    if own.health not in (*_WHOLE, Health.SHAKEN):
        return Condition(own.health)
    if record is None or me not in record.entitled:
        return Condition.BEHIND
    if not own.informed:
        return Condition.UNINFORMED
    if me != record.primary:
        waits = reports.get(record.primary, Report()).health == Health.CHECKING
        return Condition.OUTRANKED if waits else Condition.ENTITLED
    # No spare can be ahead of its source, unless that was set back together with its ledger. The ledger of a source
    # that still runs, or has crashed, may lack the last ticks.
    exact = 4 if own.health in (Health.SOUND, Health.EDITED) and not own.sending else 3
    if any(tuple(each.position[:exact]) > tuple(own.position[:exact]) for each in reports.values()):
        return Condition.OLD
    better = (reports.get(node, Report()).health in (*_WHOLE, Health.CHECKING) for node in record.standbys)
    return Condition.OUTRANKED if own.health == Health.SHAKEN and any(better) else Condition.ENTITLED


def score(me: str, record: Record | None, reports: Mapping[str, Report], chosen: Collection[str]) -> str:
    """Return the promotion score. Without a source, the copy that has got furthest comes first."""
    if condition(me, record, reports, chosen) is not Condition.ENTITLED:
        return NEVER
    if chosen or record is None:
        return PRIMARY_SCORE
    own = reports[me]
    if not reports.get(record.primary, Report()).sending:
        rivals = (each for node, each in reports.items() if node in record.entitled and each.health in _WHOLE)
        if any(tuple(each.position) > tuple(own.position) for each in rivals):
            return RESERVE_SCORE
    if me == record.primary:
        return PRIMARY_SCORE
    return RESERVE_SCORE if own.health == Health.EDITED else STANDBY_SCORE


def promoted(me: str, last: Record | None, scope: str, *, chosen: bool, now_s: int) -> Record:
    """Return the record with which a node begins to serve."""
    if last is not None and not chosen:
        return Record(scope, last.era, last.serial + 1, me, (), synchronous=False)
    # The time lets this choice outrank an era that only absent nodes know.
    return Record(scope, max(now_s, last.era + 1 if last else 1), 1, me, (), synchronous=False)


def standbys(
    named: Collection[str], spares: Mapping[str, Progress], running: Collection[str], max_lag_s: float, end: int | None
) -> tuple[str, ...]:
    """Return the spares that may replace the source. `named`: those of the record. `end`: the tick of a demotion."""

    def is_fit(node: str, spare: Progress) -> bool:
        if end is not None:
            return spare.tick is not None and spare.tick >= end
        return node in running and spare.lag_s <= max_lag_s and (node in named or spare.tick is not None)

    return tuple(sorted(node for node, spare in spares.items() if is_fit(node, spare)))
