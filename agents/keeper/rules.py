"""Decides which copy may be promoted, for which standbys a commit waits, and when data may be replaced (sans-I/O).

Theory of operation. The invariant is: each copy that the record names has every acknowledged write. A commit waits for
all standbys of a list, and the steps come in an order that may end anywhere:

    add a standby     wait for it; mark the position; store it when it has reached the mark
    drop a standby    store the record without it; then stop waiting for it
    promote           store a record that names only this node; then promote
    give back         stop the server; prove that it was never writable; then store the former record again

So each primary has followed the one before it, and no timeline is begun twice.

If commits wait for any N standbys, the list and the record have a slack. The invariant is then: at most so many of the
record's standbys lack an acknowledged write. So among one more than that, the copy with the most WAL has them all.

    raise the slack   store it; then wait for fewer standbys
    lower the slack   wait for more standbys; mark the position; store it when all have reached the mark
    promote           first get as much WAL as `slack` other standbys have, or as the last primary has

The record in the CIB can be old, after a restored backup or when a node starts alone. So each node also notes the last
agreed record on its disk, and reports it. Only an entitled node writes the next record. So a record is the last one if
none of its nodes knows a later one. Data can be old, too, if somebody has restored them. The floor shows that.
It is some seconds old, so copies that start without a primary also compare their positions (`comparison`).

A copy that was writable without the cluster is a stranger, unless it is the last primary. It is never promoted, and its
data are kept. `is_superseded` alone decides which data may be deleted.
"""

from collections.abc import Collection, Mapping
from enum import Enum, StrEnum, auto
from typing import Final, NamedTuple

from agents.common.formats.replication_record import PROMOTABLE, Condition, ReplicationRecord
from agents.keeper.facts import NOWHERE, Copy, Hold, Notes, Past, Position, Report, Source, Surplus, Vote

NOBODY: Final = "(no standby)"
"""A name that no standby has. A commit that waits for it is not acknowledged."""
MAX_REWINDS: Final = 2
"""Number of rewinds without success after which the database is copied."""
CHECKPOINT_BYTES: Final = 256
"""The most that the record of a checkpoint takes in the WAL."""
PRIMARY_SCORE: Final = "1001"
STANDBY_SCORE: Final = "1000"
RESERVE_SCORE: Final = "500"
NEVER: Final = "-INFINITY"
"""No constraint outweighs this promotion score."""


class Mode(StrEnum):
    SYNC = "sync"
    STRICT = "strict"
    ASYNC = "async"


class Duty(Enum):
    """What the operator wants of a standby."""

    ALL = auto()
    WITNESS = auto()
    """Commits wait for it, but it is never promoted."""
    READER = auto()
    """Commits never wait for it, so it is never promoted either."""


class Store(NamedTuple):
    """Replace the record that was read. The next step may follow only if the new one is agreed and in the notes."""

    record: ReplicationRecord


class WaitFor(NamedTuple):
    """Let each commit wait for all but `slack` of these standbys. This voids the mark."""

    names: tuple[str, ...]
    slack: int = 0


class Do(Enum):
    MARK = auto()
    """Note the primary's position, as soon as it is certain that all later commits wait for the present list."""
    PROMOTE = auto()


Step = Store | WaitFor | Do


class Repair(Enum):
    REWIND = auto()
    COPY = auto()


# --- what a node knows ------------------------------------------------------------------------------------------------


class Knowledge(NamedTuple):
    """The newest record and its floor.

    `informed`: there is no later record. `agreed`: the CIB has it, and its writer has seen the write succeed.
    `source`: its primary, if that serves. `broken`: the nodes whose copies need a repair. `outranked`: the
    database has to go on from another copy. `replaceable`: another copy is fit for a promotion. `voters`: the other
    nodes that run a sound copy, and can answer a ballot. `ahead`: the furthest position of the copies with which
    this one is compared. `patient`: it still waits for them. `rising`: one of them may get further or has yet
    to start, or the last primary has not judged its own copy yet. `uncompared`: this copy has just started, and another
    entitled one may have more.
    """

    record: ReplicationRecord | None
    floor: Position
    informed: bool
    agreed: bool
    source: Source | None
    broken: frozenset[str]
    outranked: bool = False
    replaceable: bool = False
    voters: frozenset[str] = frozenset()
    ahead: Position = NOWHERE
    patient: bool = False
    rising: bool = False
    uncompared: bool = False


def binds(nodes: Collection[str], present: Collection[str], off: Collection[str]) -> bool:
    """Return whether no node can go on without a change that the present ones have stored.

    Quorum is not enough. Both halves of a pair can have it until one is fenced.
    """
    return 2 * len(present) > len(nodes) or all(node in present or node in off for node in nodes)


def is_saved_enough(nodes: Collection[str], lacking: Collection[str]) -> bool:
    """Return whether a record counts although the disks of some other nodes lack it. They must be no majority."""
    return 2 * len(lacking) <= len(nodes)


def breach(me: str, last: ReplicationRecord | None, new: ReplicationRecord) -> str:
    """Return how a record that this node is about to store breaks the invariant; "" if it does not.

    `last`: the newest record that the node knows. Only a person's choice, or a reset log, begins an era.
    """
    if len(set(new.entitled)) < len(new.entitled) or not 0 <= new.slack <= len(new.standbys):
        return "it names a node twice, or has more slack than standbys"
    if last and new.version <= last.version:
        return "it is not later than the last one"
    if last is None or new.era != last.era:
        return "" if new.entitled == (me,) else "an era has to begin with only this node"
    if last.primary == me:
        # A promotion that has failed gives the former record back.
        return "" if new.primary == me or not last.standbys else "it hands a primary with standbys over"
    if me not in last.standbys:
        return "this node is not entitled"
    return "" if new.entitled == (me,) else "a promotion has to name only this node"


def learn(notes: Notes, reports: Collection[Report]) -> Notes:
    """Return the notes with the newest record and the highest floor that anybody has."""
    if (unchecked := max((each.unchecked for each in reports), default=notes.unchecked)) > notes.unchecked:
        notes = notes._replace(unchecked=unchecked, past=notes.past._replace(passed_over=True))
    known = [(each.record, each.floor) for each in (Report(notes.record, notes.floor), *reports) if each.record]
    if not known:
        return notes
    newest = max((record for record, _ in known), key=_rank)
    if notes.record and notes.record.era != newest.era:
        notes = notes.keeping_all()  # `is_superseded` has compared them with a history that has ended.
    return notes._replace(record=newest, floor=max(floor for record, floor in known if record.era == newest.era))


def _rank(record: ReplicationRecord) -> tuple[int, ...]:
    """Order records by age. Notes that an earlier version has stored may have one without its later fields."""
    return *record.version, record.slack, record.open_store


def know(
    me: str,
    stored: ReplicationRecord | None,
    notes: Notes,
    reports: Mapping[str, Report],
    nodes: int,
    *,
    doubtful: bool = False,
) -> Knowledge:
    """Combine the record in the CIB with notes that have learnt from the reports.

    `nodes`: the size of the cluster. `doubtful`: the CIB comes from a backup.
    """
    noted = notes.record
    record = stored if stored and (noted is None or _rank(stored) > _rank(noted)) else noted
    if record is None:
        return Knowledge(None, NOWHERE, False, False, None, frozenset())
    heard = {me, *reports}
    # A majority has a member that was present at the last change. That proves nothing if the CIB was set back.
    witnessed = record == stored and (reports.get(me, Report()).informed or (2 * len(heard) > nodes and not doubtful))
    leader = reports.get(record.primary, Report())
    others = {node: report for node, report in reports.items() if node != me and report.running}
    return Knowledge(
        record,
        notes.floor if noted and noted.era == record.era else NOWHERE,
        informed=witnessed or heard.issuperset(record.entitled),
        agreed=stored == noted,
        source=leader.source if leader.record == record else None,
        broken=frozenset(node for node, report in reports.items() if report.broken),
        outranked=not leader.source and any(each.claims for each in others.values()),
        replaceable=any(node in record.entitled and not (each.broken or each.unfit) for node, each in others.items()),
        voters=frozenset(node for node, each in others.items() if not (each.broken or each.unready)),
    )


# --- promotion --------------------------------------------------------------------------------------------------------


def condition(me: str, known: Knowledge, notes: Notes, copy: Copy, *, chosen: bool = False) -> Condition:
    """Return one of PROMOTABLE, or why this copy may not be promoted. `chosen`: the operator has named it."""
    past = notes.past
    if not copy.database or not notes.stage.can_run:
        return Condition.UNUSABLE
    if chosen:
        arrived = not past.restoring or copy.hold is (Hold.PAUSE if copy.targeted else Hold.NO_WAL)
        return Condition.ENTITLED if copy.position and arrived else Condition.RECOVERING
    if known.record and copy.database == known.record.database and is_stranger(me, known.record, notes):
        return Condition.STRANGER
    if known.record is None or repair(me, known, notes, copy):
        return Condition.UNUSABLE
    if past.restoring:
        return Condition.RESTORED
    if me not in known.record.entitled:
        return Condition.BEHIND if copy.streaming else Condition.DISCONNECTED
    if copy.position is None:
        return Condition.RECOVERING
    if copy.forgetful and known.source:
        return Condition.BEHIND
    if copy.forgetful:  # A person may choose it, and has to know whether it is certain to lack rows.
        return Condition.OLD if copy.received < known.floor.lsn else Condition.UNCONFIRMED
    shared = copy.received
    if copy.position.timeline > known.floor.timeline and copy.began is not None:
        shared = copy.began  # A recovery to an earlier point in time begins a higher timeline, too.
    if 0 < copy.position.lsn <= past.stuck:
        return Condition.OLD
    if copy.position.timeline < known.floor.timeline or shared < known.floor.lsn or copy.position < past.end:
        # A primary must stop counting on it at once. Streaming would soon hide that its data were set back.
        return Condition.RECOVERING if copy.rereading and not known.source else Condition.OLD
    return _of_sound_copy(me, known, known.record, past, copy)


def _of_sound_copy(me: str, known: Knowledge, record: ReplicationRecord, past: Past, copy: Copy) -> Condition:
    """Return the condition of an entitled copy that has reached the floor."""
    is_behind = is_overtaken(known, past, copy)
    if is_behind and me == record.primary:
        # A primary sends only what is on its disk. So it was set back, if a standby has more.
        return Condition.RECOVERING if copy.rereading else Condition.OLD
    if not known.informed:
        return Condition.UNINFORMED
    if known.outranked:
        return Condition.OUTRANKED
    if not is_covered(record, {me, *known.voters}):
        return Condition.UNCONFIRMED
    if known.patient and known.rising:
        return Condition.RECOVERING
    if known.patient and is_behind:
        # A standby cannot tell whether it was set back, or only lacks commits of which no client was told.
        return Condition.OVERTAKEN
    if past.failed or copy.full:
        return Condition.FULL if copy.full else Condition.UNPROVEN
    return Condition.LAGGING if copy.lagging else Condition.ENTITLED


def is_overtaken(known: Knowledge, past: Past, copy: Copy) -> bool:
    """Return whether a copy that has just started has less than another one."""
    return _end(past, copy) < known.ahead


def needs_votes(me: str, known: Knowledge, past: Past, copy: Copy) -> bool:
    """Return whether a promotion has to begin with an election, which fetches what the copy lacks."""
    return known.record is not None and (not is_covered(known.record, {me}) or is_overtaken(known, past, copy))


def _end(past: Past, copy: Copy) -> Position:
    """Return the end of a copy's WAL. The position of a server that stays shut down is that of its last record."""
    timeline, lsn = copy.position or NOWHERE
    return Position(timeline, max(copy.received, lsn + (CHECKPOINT_BYTES if copy.position == past.end else 0)))


def is_covered(record: ReplicationRecord, nodes: Collection[str]) -> bool:
    """Return whether one of these copies is certain to have every acknowledged write."""
    return record.primary in nodes or sum(node in nodes for node in record.standbys) > record.slack


def is_unready(found: Condition, reports: Mapping[str, Report]) -> bool:
    """Return whether an election would wait for this copy's recovery. One that has begun may restart its voters."""
    return found is Condition.RECOVERING and not any(each.ballot for each in reports.values())


def ballot_for(me: str, known: Knowledge, notes: Notes, copy: Copy, reports: Mapping[str, Report]) -> str:
    """Return the ballot that this copy has to answer; empty if there is none, or if its WAL proves nothing."""
    ballot = max((each.ballot for node, each in reports.items() if node != me), default="")
    sound = (*PROMOTABLE, Condition.UNINFORMED, Condition.UNCONFIRMED, Condition.OVERTAKEN)
    return ballot if ballot and not notes.past.outside and condition(me, known, notes, copy) in sound else ""


def vote(ballot: str, known: Knowledge, notes: Notes, copy: Copy, end: Position | None = None) -> Vote | None:
    """Return the answer to a ballot; None while the end of the WAL is unknown. A restarted server has to find it.

    `end`: that of all it has received, if the server knows it before the replay gets there.
    """
    if end is None and (copy.drained or copy.position == notes.past.end):
        end = copy.position
    return Vote(ballot, known.record.version, end) if ballot and known.record and end else None


def votes_for(ballot: str, record: ReplicationRecord, reports: Mapping[str, Report]) -> dict[str, Position]:
    """Return the ends of the copies that have answered this ballot. Any other answer may be older than a commit."""
    votes = {node: each.vote for node, each in reports.items() if each.vote}
    return {node: each.end for node, each in votes.items() if (each.ballot, each.version) == (ballot, record.version)}


def is_elected(me: str, record: ReplicationRecord, copy: Copy, votes: Mapping[str, Position]) -> bool:
    """Return whether an entitled copy has every acknowledged write. Without a slack it needs no votes."""
    own = copy.position or NOWHERE
    reached = (node for node, end in votes.items() if end.timeline == own.timeline and end.lsn <= own.lsn)
    return is_covered(record, {me, *reached})


def on_duty(found: Condition, duty: Duty, copy: Copy) -> Condition:
    """Return the condition of a standby with this duty."""
    if duty is Duty.READER and (found in PROMOTABLE or found in (Condition.BEHIND, Condition.DISCONNECTED)):
        # A delayed standby connects only when it has replayed what it had.
        return Condition.READER if copy.streaming or copy.hold is Hold.DELAY else Condition.DISCONNECTED
    return Condition.WITNESS if duty is Duty.WITNESS and found in PROMOTABLE else found


def is_stranger(me: str, record: ReplicationRecord, notes: Notes) -> bool:
    """Return whether the history of a copy may differ from the database's. The last primary has only continued it."""
    return notes.past.outside and me != record.primary


def claims(known: Knowledge, notes: Notes, found: Condition, *, chosen: bool) -> bool:
    """Return whether the others have to leave the promotion to this copy, because they lack what a person wants."""
    continued = notes.past.outside and found in (Condition.ENTITLED, Condition.RECOVERING)
    return known.source is None and not notes.past.failed and (continued or (chosen and found is not Condition.FAILED))


def score(me: str, known: Knowledge, found: Condition) -> str:
    """Return the promotion score. A promotion that is likely to fail is tried only if no other is possible."""
    if found in (Condition.ENTITLED, Condition.BLOCKED):
        return PRIMARY_SCORE if known.record and known.record.primary == me else STANDBY_SCORE
    last_resort = found in PROMOTABLE and not known.replaceable
    return RESERVE_SCORE if found is Condition.LAGGING or last_resort else NEVER


def promote(
    me: str,
    known: Knowledge,
    notes: Notes,
    copy: Copy,
    mode: Mode,
    *,
    chosen: bool,
    now_s: int,
    votes: Mapping[str, Position] | None = None,
) -> tuple[Step, ...]:
    """Return the steps of a promotion; none if this copy is not entitled, or has not replayed what it has confirmed."""
    last = known.record
    complete = last and condition(me, known, notes, copy) in PROMOTABLE and is_elected(me, last, copy, votes or {})
    if last and complete and not is_overtaken(known, notes.past, copy) and not (chosen and notes.past.outside):
        era, serial = last.era, last.serial + 1
    elif chosen and condition(me, known, notes, copy, chosen=True) is Condition.ENTITLED:
        era, serial = next_era(last, now_s), 1
    else:
        return ()
    record = ReplicationRecord(copy.database, era, serial, me, (), mode is not Mode.ASYNC)
    return () if must_replay(copy, chosen=chosen) else (Store(record), WaitFor(_list((), (), mode)), Do.PROMOTE)


def next_era(last: ReplicationRecord | None, now_s: int) -> int:
    """Return the number of a new era. The time lets it outrank one that only absent nodes know."""
    return max(now_s, last.era + 1 if last else 1)


def begun_anew(record: ReplicationRecord, now_s: int) -> ReplicationRecord:
    """Return the record of a primary whose log no longer tells what the standbys have. Their data are then kept."""
    return record._replace(era=next_era(record, now_s), serial=1, standbys=(), slack=0)


def must_replay(copy: Copy, *, chosen: bool) -> bool:
    """Return whether a new timeline could begin before confirmed WAL. A take-over gives up what cannot be replayed."""
    return copy.unreplayed and not (chosen and copy.stalled)


def is_promoting(me: str, record: ReplicationRecord | None, before: ReplicationRecord) -> bool:
    """Return whether a record is that of this node's promotion, which began at `before`."""
    return bool(record and record.entitled == (me,) and record.version > before.version)


def given_back(record: ReplicationRecord, before: ReplicationRecord) -> ReplicationRecord | None:
    """Return the record after a promotion that never took a write; None if it stays, as after a take-over."""
    if before.era != record.era or before.entitled == record.entitled:
        return None
    return before._replace(serial=record.serial + 1)


# --- the primary ------------------------------------------------------------------------------------------------------


def lead(
    known: Knowledge,
    mode: Mode,
    waited: tuple[str, ...],
    fit: Mapping[str, int],
    mark: int | None,
    *,
    slack: int = 0,
    quorum: int = 0,
) -> tuple[Step, ...]:
    """Return the next steps of the record's primary.

    `waited` and `slack`: the present list. `fit`: the standbys that keep up, with the LSN that each has replayed.
    `quorum`: the number of standbys that a commit should wait for; 0 for all.
    """
    record = known.record
    assert record is not None
    covered = set(fit if mode is Mode.ASYNC else waited) - known.broken
    arrived = {node for node, lsn in fit.items() if mark is not None and lsn >= max(mark, known.floor.lsn)}
    standbys = covered.intersection(fit) & arrived.union(record.standbys)
    if mode is Mode.STRICT and not standbys:
        standbys = covered.intersection(record.standbys)  # No write is acknowledged without them, so they lack none.
    wanted = _list(standbys.union(fit), waited, mode)
    wanted_slack = max(0, len(standbys) - quorum) if quorum and mode is not Mode.ASYNC else 0
    # The writes before the mark were acknowledged under earlier lists.
    proven_slack = max(slack, 0 if standbys <= arrived else record.slack)
    new = record._replace(standbys=tuple(sorted(standbys)), slack=min(len(standbys), max(wanted_slack, proven_slack)))
    steps: list[Step] = []
    # An earlier Store may have failed and yet taken effect. So each weaker list needs a Store of its own.
    if new != record or not known.agreed or set(waited) - {NOBODY, *wanted} or wanted_slack > slack:
        steps.append(Store(new._replace(serial=record.serial + 1)))
    if (wanted, wanted_slack) != (waited, slack):
        steps.append(WaitFor(wanted, wanted_slack))
    elif mark is None and (set(fit) - standbys or new.slack > wanted_slack):
        steps.append(Do.MARK)
    return tuple(steps)


def _list(nodes: Collection[str], waited: tuple[str, ...], mode: Mode) -> tuple[str, ...]:
    """Return the list for these standbys. New ones come first, so each sender's priority shows which list it uses."""
    if mode is Mode.ASYNC:
        return ()
    names = (*sorted(set(nodes).difference(waited)), *(name for name in waited if name in nodes))
    return names or ((NOBODY,) if mode is Mode.STRICT else ())


def floor(record: ReplicationRecord, waited: Collection[str], replayed: Mapping[str, int], checkpoint: int) -> int:
    """Return an LSN that each copy has which is entitled, or about to be.

    It is the border of a WAL record, so a recovery reaches it again. A flushed position need not be one.
    """
    return min((replayed.get(node, 0) for node in {*record.standbys, *waited} - {NOBODY}), default=checkpoint)


# --- a standby --------------------------------------------------------------------------------------------------------


def repair(me: str, known: Knowledge, notes: Notes, copy: Copy) -> Repair | None:
    """Return what a copy needs before it can follow the primary."""
    record, source = known.record, known.source
    if record is None:
        return None
    if copy.database != record.database or not notes.stage.can_run or is_stranger(me, record, notes):
        return Repair.COPY
    # Machines from one image share identifier and timeline. No position shows that each has written its own WAL.
    stranger = copy.independent if notes.era == 0 else notes.era != record.era
    if stranger and me not in record.entitled:
        return Repair.COPY
    if copy.unwanted and source and me != record.primary:
        return Repair.COPY
    if source is None or copy.position is None or me == record.primary:
        return None
    if has_diverged(copy.position, copy.began, source):
        return Repair.REWIND if is_superseded(record, notes, copy) and copy.rewinds < MAX_REWINDS else Repair.COPY
    if copy.spoilt or _has_outrun(notes, copy, source):
        return Repair.COPY
    return Repair.COPY if copy.stalled and copy.received < source.oldest else None


def may_repair(me: str, known: Knowledge) -> bool:
    """Return whether this copy may be changed now: a primary serves, and does not count on it."""
    record, source = known.record, known.source
    return bool(record and source and me not in record.entitled and me in source.slots and source.checkpointed)


def is_superseded(record: ReplicationRecord, notes: Notes, copy: Copy) -> bool:
    """Return whether a copy may be rewound, or deleted after its replacement. Any other is kept, and a person is told.

    That needs proof that the primary has each of its commits, or that no client was told of the others. A comparison
    proves it only within one history, and only if the log of the copy has all that was done to it. A primary from an
    unchecked promotion may come from a snapshot, so what it lacks may have been acknowledged.
    """
    comparable = notes.era == record.era and copy.database in ("", record.database)
    logged = not (notes.past.outside or notes.past.doubtful or copy.spoilt)
    untold = copy.surplus is Surplus.UNACKNOWLEDGED and not notes.past.passed_over
    return comparable and logged and (copy.surplus is Surplus.NONE or untold)


def _has_outrun(notes: Notes, copy: Copy, source: Source) -> bool:
    """Return whether a standby from before the adoption has WAL that the adopted copy lacked."""
    if notes.era or copy.streaming or not source.resumed or copy.position is None:
        return False
    return copy.position.timeline == source.position.timeline and copy.position.lsn > source.resumed + CHECKPOINT_BYTES


def has_diverged(position: Position, began: int | None, source: Source) -> bool:
    """Return whether a copy has replayed something that is not in the primary's history."""
    before = None
    for timeline, end in (*source.forks, (source.position.timeline, position.lsn)):
        if timeline == position.timeline:
            return position.lsn > end or (None not in (began, before) and began != before)
        before = end
    return True
