"""Decides which copy may serve, and which version of a file may be replaced (sans-I/O).

Theory of operation. The cluster's record names the last source, and the spares that were complete and within the limit
of the lag. A promotion stores a record without spares before the service starts. A demotion stores those that have the
last change. Only a copy in the newest record serves unasked, and only if its disk still has what its ledger lists.
The record also says whether the source writes a store of which one of these spares has no moment. The policy engine
then waits for a person after a crash.

A term is the time in which one process is the source. It numbers its changes with ticks. A copy's history has the tick
that it has reached in each term. Each file in a ledger has the term and the tick at which it was seen. If the source's
history covers them, it has had this version or a later one, and has replaced it on purpose. Every other version is set
aside. A copy that has lost files, or a spare that was edited, forgets its history when it becomes the source. No clock
takes part in this.

While no source runs, each copy also weighs what the other present ones have. It does not serve if it lacks changes of
the last source, or the work of a service that somebody has run by hand since then. If each lacks something, all wait.
Clocks only decide whether such work is later than the cluster's own.

Nor does a spare serve while another present one has got further. It fetches what that one has (`peers`), which ends the
difference. If it cannot, the other one serves, whatever the constraints prefer.
"""

import hashlib
import math
from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from enum import StrEnum
from typing import Any, Final, NamedTuple

from agents.common.formats.mirror_attributes import Condition
from agents.common.formats.replication_record import ReplicationRecord
from agents.keeper.rules import NEVER, PRIMARY_SCORE, RESERVE_SCORE, STANDBY_SCORE

MAX_TERMS: Final = 200
"""Length of a history. A node that was away for more terms sets all that differs aside."""
MANY: Final = 10
"""So many new or missing files are no stray edit."""
LEFT_S: Final = 10.0
"""A running keeper enters each change into its ledger within this time. So a crash leaves no longer series out."""
REPORT_S: Final = 2.0
"""A spare with at most this lag undoes all edits at once. The source relies on that for the same time."""
WRITEBACK_S: Final = 300.0
"""Linux begins to write changed content to the disk after 30 s. A busy disk needs longer."""
SLACK_S: Final = 2.0
"""The times of files are coarser than the clock, and a change is noted a moment after it was made."""

Moment = tuple[int, ...]
"""A place in the changes of all sources, in the form of a position. Later ones are greater."""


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
    changed files since the last entry in the ledger. `following`: the keeper may have. `led`: the last term was this
    node's own. `changed_s`: when the position or the role has last changed. `mounts`: those that the service has used.
    `served_s`: a time at which it was still the source. `end`: the last tick of the service, after a demotion.
    `terms`: those that this spare has followed from its position on, each with the first three parts of a position.
    `stores`: the files that the application rewrites in place. `written`: those that it was seen to write, and
    that a crash can tear. `databases`: the places whose files travel only as moments.
    """

    record: str = ""
    scope: str = ""
    position: Sequence[int] = (0, 0, 0, 0)
    history: Mapping[str, int] = {}
    mounts: Sequence[str] = ()
    leading: bool = False
    following: bool = False
    led: bool = False
    changed_s: float = 0
    served_s: float = 0
    end: int | None = None
    terms: Mapping[str, Sequence[int]] = {}
    stores: Sequence[str] = ()
    written: Sequence[str] = ()
    databases: Sequence[str] = ()

    @classmethod
    def of(cls, given: Mapping[str, Any]) -> Notes:
        """Return notes without the fields of later versions."""
        return cls(**{name: value for name, value in given.items() if name in cls._fields})

    def moment(self, row: Row) -> Moment:
        return (*self.terms[row.term], row.tick) if row.term in self.terms else ()

    @property
    def complete(self) -> Moment:
        """The moment up to which a spare has every change. Its position leaves out files that cannot be copied."""
        begun = tuple(self.position[:3])
        return (*begun, self.history[self.term] if tuple(self.terms.get(self.term, ())) == begun else -1)

    @property
    def was_source(self) -> bool:
        return self.led or self.leading

    @property
    def term(self) -> str:
        return next(reversed(list(self.history)), "")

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
    """It has lost some files, as by a power cut. A copy that has them is better."""
    OLD = "old"
    INCOMPLETE = "incomplete"
    UNMOUNTED = "unmounted"


_WHOLE: Final = (Health.SOUND, Health.EDITED, Health.CRASHED)


class Kind(StrEnum):
    """How a file differs from the ledger."""

    GAINED = "new or changed"
    DELETED = "deleted"
    RENAMED = "renamed"
    REVERTED = "restored"
    """Somebody has put an older version in its place."""
    LOST = "lost or older"
    TOUCHED = "touched"
    """Its content is the same, or it is a folder."""


class Edit(NamedTuple):
    """`time_s`: when it was made. `tick`: the one in the last term at which a lost file was seen.

    `file` has inode, time and size. So it is equal for the old and the new name of a renamed file.
    """

    kind: Kind
    time_s: float = 0
    tick: int = 0
    file: str = ""


class Disk(NamedTuple):
    """`files`: the size of the ledger. `emptied`: a root has lost all. `intact`: ticks of the newest sound files."""

    edits: Mapping[str, Edit]
    files: int = 0
    emptied: bool = False
    booted_s: float = 0
    intact: Sequence[int] = ()


class Work(StrEnum):
    """Where the changes come from that a copy has beyond its ledger."""

    NONE = ""
    LEFT = "left"
    """They are the last ones of a source that has crashed."""
    STRAY = "stray"
    SERVED = "served"
    """They are many, or the service was started by hand."""


class Evidence(NamedTuple):
    """The judgement of a disk. `Report` explains the fields."""

    health: Health
    work: Work = Work.NONE
    worked_s: float = 0
    lost: int = 0
    floor: int | None = None
    summary: str = ""
    digest: str = ""


class Report(NamedTuple):
    """What a node tells the others. `health` is empty while its instance is stopped.

    It travels as a list, so the order of the fields never changes.
    """

    informed: bool = False
    health: str = ""
    position: Sequence[int] = (0, 0, 0, 0)
    sending: bool = False
    work: str = Work.NONE
    worked_s: float = 0
    """The time of the last change of this work."""
    lost: int = 0
    floor: int | None = None
    """A spare that has reached this tick lacks fewer files than this former source."""
    summary: str = ""
    crashed: bool = False
    """It was the source, and has not ended its term."""
    served_s: float = 0
    """The last time at which it is known to have been, or to have followed, a running source."""
    resting: bool = False
    """Its instance is stopped. The health comes from an examination."""
    end: int | None = None
    """The last tick of its service. Later changes are not the service's."""
    digest: str = ""
    """It is equal for equal work, as when one package was installed on both nodes."""
    front: Sequence[int] = ()
    """The moment of the latest change that a spare has."""
    complete: Sequence[int] = ()
    final: bool = False
    """It has seen that no source runs, and has placed all that it had received."""

    @property
    def runs(self) -> bool:
        return bool(self.health) and not self.resting


class Progress(NamedTuple):
    """A spare, as the source sees it. `tick`: None until it is complete in this term."""

    lag_s: float
    tick: int | None
    store_lag_s: float = 0
    """The age of the oldest change of a store that it lacks. `lag_s` leaves out files that cannot be copied."""
    is_torn: bool = False
    """The application writes a store of which it has no moment."""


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


def unflushed_since(notes: Notes, booted_s: float) -> float:
    """Return the time from which on a change of this copy may have lost its content; infinity if none can have.

    The application need not flush its files. After a power cut, such a file can have its last size and times, but
    zeros or older data in it. So its stamp proves nothing, and a former source compares it with the new one.
    """
    last_s = max(notes.served_s, notes.changed_s)
    return last_s - WRITEBACK_S if notes.was_source and last_s < booted_s + SLACK_S else math.inf


def extended(history: Mapping[str, int], term: str, tick: int) -> dict[str, int]:
    return dict(list({**history, term: tick}.items())[-MAX_TERMS:])


def noted(notes: Notes, values: Mapping[str, Any], now_s: float) -> Notes:
    """Return notes with these values. A new position or role is dated, unless the values have a time."""
    new = notes._replace(**values)
    if (tuple(notes.position), notes.leading) == (tuple(new.position), new.leading):
        return new
    return new._replace(changed_s=values.get("changed_s", now_s))


def inherited(notes: Notes, health: Health, version: Sequence[int]) -> Mapping[str, int]:
    """Return the history with which a copy becomes the source under a record of this version."""
    trusted = (health is Health.EDITED and notes.led) or health in (Health.SOUND, Health.CRASHED)
    return notes.history if trusted and version[0] == notes.era else {}


def new_term(notes: Notes, scope: str, version: Sequence[int], history: Mapping[str, int]) -> dict[str, Any]:
    """Return the values of the notes that change when a term begins."""
    begun = {"scope": scope, "position": [*version, notes.position[2] + 1, 0], "history": history}
    return begun | {"leading": True, "following": False, "led": True, "end": None, "terms": {}}


def with_term(notes: Notes, term: str, begun: Sequence[int]) -> dict[str, Sequence[int]]:
    """Return the `terms` of a spare that begins to follow this one."""
    kept = [each for each in notes.terms.items() if tuple(notes.position[:3]) <= tuple(each[1]) < tuple(begun)]
    return dict([*kept, (term, begun)][-MAX_TERMS:])


def judge(notes: Notes, disk: Disk, has_started: Callable[[float, float], bool]) -> Evidence:
    """Judge a disk. `has_started` says whether the service was started on this node between two times."""
    if not notes.scope:
        return Evidence(Health.INCOMPLETE)
    disk = disk._replace(edits=_with_renames(disk.edits))
    counts = Counter(each.kind for each in disk.edits.values())
    health = _health(notes, disk, counts)

    def times_of(*kinds: Kind) -> list[float]:
        # An earlier change is one that a power cut has undone.
        earliest_s = notes.changed_s - SLACK_S
        return [each.time_s for each in disk.edits.values() if each.kind in kinds and each.time_s > earliest_s]

    # Missing files on a spare, and most files of a source, count as deleted on purpose only if the service has run.
    times = times_of(Kind.GAINED, *((Kind.RENAMED, Kind.REVERTED) if notes.was_source else ()))
    deleted, trusted = times_of(Kind.DELETED), notes.was_source and health is not Health.OLD
    if trusted or _work(notes, disk, deleted, 0, has_started) is Work.SERVED:
        times += deleted
    work, lost, floor = _work(notes, disk, times, counts[Kind.GAINED], has_started), counts[Kind.LOST], None
    if health is Health.SHAKEN and notes.was_source:
        by_hand = work in (Work.STRAY, Work.SERVED)
        # Older versions beside lost files are what a backup leaves.
        floor = (0 if lost >= MANY or counts[Kind.REVERTED] else None) if by_hand else _floor(disk, len(times))
    return Evidence(health, work, max(times, default=0), lost, floor, *_described(disk.edits, counts, work))


def _with_renames(edits: Mapping[str, Edit]) -> dict[str, Edit]:
    """Mark the old names of renamed files. Date each new file by its new folders, too: a move keeps its own times."""
    present, found = {each.file for each in edits.values() if each.kind is Kind.GAINED} - {""}, dict(edits)
    for name, each in edits.items():
        if each.kind in (Kind.DELETED, Kind.LOST) and each.file in present:
            found[name] = each._replace(kind=Kind.RENAMED)
        folder = name
        while each.kind is Kind.GAINED and (folder := folder.rpartition("/")[0]) in edits:
            found[name] = found[name]._replace(time_s=max(found[name].time_s, edits[folder].time_s))
    return found


def _health(notes: Notes, disk: Disk, counts: Mapping[Kind, int]) -> Health:
    missing = counts[Kind.LOST] + counts[Kind.DELETED]
    lost = counts[Kind.LOST] if notes.was_source else missing + counts[Kind.REVERTED]
    many = (lost >= MANY and not notes.leading) or counts[Kind.REVERTED] >= MANY
    if disk.emptied or (missing > 1 and 2 * missing > disk.files) or many:
        return Health.OLD
    if lost:
        return Health.SHAKEN
    if notes.leading:
        return Health.CRASHED
    return Health.EDITED if disk.edits else Health.SOUND


def _work(
    notes: Notes, disk: Disk, times: Sequence[float], gained: int, has_started: Callable[[float, float], bool]
) -> Work:
    if not times:
        return Work.NONE
    since_s = notes.changed_s
    if notes.leading or notes.following:
        if since_s < disk.booted_s < max(times):
            since_s = disk.booted_s
        elif max(times) - min(times) <= LEFT_S:
            return Work.LEFT if notes.leading else Work.NONE
    return Work.SERVED if gained >= MANY or (since_s and has_started(since_s, max(times) + SLACK_S)) else Work.STRAY


def _floor(disk: Disk, unnoted: int) -> int | None:
    """Return the first tick at which a spare has more of the lost files than it lacks of the others."""
    lost, intact = sorted(each.tick for each in disk.edits.values() if each.kind is Kind.LOST), sorted(disk.intact)
    for tick in sorted({*lost, *intact}):
        if bisect_right(lost, tick) > len(intact) - bisect_right(intact, tick) + unnoted:
            return tick
    return None


def _described(edits: Mapping[str, Edit], counts: Mapping[Kind, int], work: Work) -> tuple[str, str]:
    """Return the summary and the digest of some work."""
    if work is Work.NONE:
        return "", ""
    changes = ((name, each.kind, each.file.partition(" ")[2]) for name, each in edits.items())
    digest = hashlib.sha256(ascii(sorted(each for each in changes if each[1] is not Kind.TOUCHED)).encode())
    parts = []
    for kind in (Kind.GAINED, Kind.RENAMED, Kind.DELETED, Kind.REVERTED, Kind.LOST):
        if count := counts[kind]:
            name = min(name for name, each in edits.items() if each.kind is kind)
            parts.append(f"{count} {kind} files, such as {name}" if count > 1 else f"the {kind} file {name}")
    return ", and ".join(parts), digest.hexdigest()[:16]


def report(notes: Notes, evidence: Evidence) -> Report:
    """Return the report of a copy that is not the source."""
    known = Report(position=notes.position, crashed=notes.leading, served_s=max(notes.changed_s, notes.served_s))
    return known._replace(end=notes.end if notes.led else None, **evidence._asdict())


def condition(
    me: str, record: ReplicationRecord | None, reports: Mapping[str, Report], chosen: Collection[str]
) -> Condition:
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
    if me == record.primary and any(_is_ahead(each, own) for each in reports.values()):
        return Condition.OLD
    if rivals(me, record, reports):
        return Condition.OVERTAKEN
    awaited = reports.values() if me == record.primary and not own.sending else [reports.get(record.primary, Report())]
    if checking := [each for each in awaited if each.health == Health.CHECKING]:
        return Condition.CHECKING if all(each.resting for each in checking) else Condition.OUTRANKED
    return Condition.ENTITLED


def rivals(me: str, record: ReplicationRecord, reports: Mapping[str, Report]) -> list[str]:
    """Return the nodes with changes that this copy lacks, and must not lose unasked."""
    own = reports[me]
    if reports.get(record.primary, Report()).sending:
        return []

    def is_rival(node: str, other: Report) -> bool:
        if own.digest and other.digest == own.digest:
            other = other._replace(work=Work.NONE)
        if other.work == Work.SERVED and other.worked_s > max(each.served_s for each in reports.values()):
            return True
        if node == record.primary:
            return _has_more(other, own)
        if me != record.primary:
            return not _has_ended_with(reports.get(record.primary), own) and _is_further(
                other, own, node in record.standbys
            )
        # For one lost file, the service does not wait for a copy that cannot take over.
        takes_over = other.runs and node in record.standbys and not record.open_store
        is_better = other.health in _WHOLE and _reaches_floor(other, own) and (takes_over or own.lost > 1)
        return is_better or _is_ahead(other, own)

    return sorted(node for node, other in reports.items() if node != me and is_rival(node, other))


def givers(me: str, record: ReplicationRecord | None, reports: Mapping[str, Report]) -> list[str]:
    """Return the spares that may have files of the last source which this one lacks, and that can give them."""
    own = reports[me]
    if record is None or me not in record.standbys or not own.front or own.work == Work.SERVED:
        return []
    source = reports.get(record.primary, Report())
    if source.sending or _has_ended_with(source, own) or own.health not in (*_WHOLE, Health.SHAKEN):
        return []
    able = {
        node: each for node, each in reports.items() if each.runs and each.front and each.health != Health.UNMOUNTED
    }
    later = (
        node for node, each in able.items() if each.front[0] == record.era and tuple(each.front) > tuple(own.complete)
    )
    return sorted(set(later) - {me, record.primary})


def are_followers(spares: Mapping[str, Progress], reports: Mapping[str, Report]) -> bool:
    """Return whether each other node either undoes all edits at once, or is present and has never had a copy."""

    def follows(other: Report | None, spare: Progress) -> bool:
        if other is None or other.work:
            return False
        return spare.tick is not None and spare.lag_s <= REPORT_S if other.health or other.position[0] else True

    return all(follows(reports.get(node), spare) for node, spare in spares.items())


def unheard(me: str, record: ReplicationRecord | None, reports: Mapping[str, Report]) -> list[str]:
    """Return the spares whose reports may be older than their last files. A promotion waits for them.

    No report travels between the death of a node and the new membership, and the promotion can follow that at once.
    """
    source = reports.get(record.primary, Report()) if record else Report()
    if record is None or me == record.primary or source.sending or _has_ended_with(source, reports[me]):
        return []
    others = ((node, each) for node, each in reports.items() if node not in (me, record.primary) and each.runs)
    return sorted(node for node, each in others if not each.final)


def _has_ended_with(source: Report | None, spare: Report) -> bool:
    """Return whether a spare has the last change of a service that was stopped."""
    if source is None or source.end is None or source.crashed:
        return False
    return tuple(spare.position[:3]) == tuple(source.position[:3]) and spare.position[3] >= source.end


def _is_further(other: Report, own: Report, entitled: bool) -> bool:
    """Return whether another spare has got further. The front of one that still catches up says little."""
    if other.health not in (*_WHOLE, Health.CHECKING, "") or other.position[0] != own.position[0]:
        return False
    if other.runs and entitled and other.front and own.front:
        return (*other.front, *other.position) > (*own.front, *own.position)
    # A file that stays open holds both positions back. So only its front tells what a stopped copy has got meanwhile.
    was_complete = not other.runs and tuple(other.position[:3]) == tuple(own.position[:3])
    if was_complete and own.front and tuple(other.front) > tuple(own.front):
        return True
    return tuple(other.position) > tuple(own.position)


def _is_ahead(spare: Report, source: Report) -> bool:
    """Return whether a source was set back with its ledger. One that still runs may not have noted its last ticks."""
    exact = 3 if source.sending else 4
    return tuple(spare.position[:exact]) > tuple(source.position[:exact])


def _has_more(source: Report, spare: Report) -> bool:
    """Return whether the last source has changes that a spare in the record lacks."""
    if source.work in (Work.STRAY, Work.SERVED):
        return True
    # A node that has not begun its term can be shaken without lost files. It leaves the service to each spare.
    usable = source.health in _WHOLE or (source.health == Health.SHAKEN and source.lost)
    if not usable or _reaches_floor(spare, source):
        return False
    theirs, mine = tuple(source.position), tuple(spare.position)
    if source.end is not None and not source.crashed:
        theirs = (*theirs[:3], source.end)
    return theirs > mine or (theirs == mine and source.work == Work.LEFT)


def _reaches_floor(spare: Report, source: Report) -> bool:
    return source.floor is not None and tuple(spare.position) >= (*source.position[:3], source.floor)


def score(me: str, record: ReplicationRecord | None, reports: Mapping[str, Report], chosen: Collection[str]) -> str:
    """Return the promotion score. Without a source, the copy that has got furthest comes first."""
    if condition(me, record, reports, chosen) is not Condition.ENTITLED:
        return NEVER
    if chosen or record is None:
        return PRIMARY_SCORE
    own = reports[me]
    if not reports.get(record.primary, Report()).sending:
        others = (each for node, each in reports.items() if node in record.entitled and each.health in _WHOLE)
        if any(each.runs and tuple(each.position) > tuple(own.position) for each in others):
            return RESERVE_SCORE
    if me == record.primary:
        return PRIMARY_SCORE
    return RESERVE_SCORE if own.health in (Health.EDITED, Health.SHAKEN) else STANDBY_SCORE


def promoted(me: str, last: ReplicationRecord | None, scope: str, *, chosen: bool, now_s: int) -> ReplicationRecord:
    """Return the record with which a node begins to serve."""
    if last is not None and not chosen:
        return ReplicationRecord(scope, last.era, last.serial + 1, me, (), synchronous=False)
    # The time lets this choice outrank an era that only absent nodes know.
    return ReplicationRecord(scope, max(now_s, last.era + 1 if last else 1), 1, me, (), synchronous=False)


def standbys(
    named: Collection[str], spares: Mapping[str, Progress], running: Collection[str], max_lag_s: float, end: int | None
) -> tuple[str, ...]:
    """Return the spares that may replace the source. `named`: those of the record. `end`: the tick of a demotion."""

    def is_fit(node: str, spare: Progress) -> bool:
        if spare.store_lag_s > max_lag_s:
            return False
        if end is not None:
            return spare.tick is not None and spare.tick >= end
        return node in running and spare.lag_s <= max_lag_s and (node in named or spare.tick is not None)

    return tuple(sorted(node for node, spare in spares.items() if is_fit(node, spare)))
