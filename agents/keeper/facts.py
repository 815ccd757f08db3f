"""Defines what a node notes on its disk, what it tells the other nodes, and what it sees of its own copy."""

import json
from enum import StrEnum
from functools import lru_cache
from typing import Any, Final, NamedTuple

from agents.common.formats import replication_record
from agents.common.formats.replication_record import ReplicationRecord
from agents.common.version import VERSION


class Position(NamedTuple):
    """A place in the write-ahead log (WAL). Within an era, each promotion begins a higher timeline."""

    timeline: int
    lsn: int


NOWHERE: Final = Position(0, 0)
PARSED: Final = 16
"""So many reports are kept as values. Most rounds get the same texts as the one before."""


class Hold(StrEnum):
    """What the replay of a standby waits for."""

    NONE = ""
    NO_WAL = "the replay finds no more WAL"
    READER = "a query holds back the replay"
    PAUSE = "the replay is paused"
    DELAY = "recovery_min_apply_delay holds back the replay"
    ARCHIVE = "the replay waits for restore_command"


class Surplus(StrEnum):
    """What a copy has beyond the history of the primary."""

    NONE = "nothing"
    """It was compared with that history."""
    UNACKNOWLEDGED = "at most commits of which no client was told"
    COMMITTED = "commits that clients could see"
    UNKNOWN = "unknown"


class Past(NamedTuple):
    """What has happened to a copy (`origins`).

    `led`: whether the cluster has last used it as a primary; None if that is unknown. `timeline`: the last that was
    seen. `end`: its last checkpoint, if the cluster has shut it down as a primary. `outside`: it was writable without
    the cluster. `doubtful`: it may have acknowledged writes that no other copy has. `stuck`: an LSN beyond which it has
    confirmed WAL that it could not replay. `failed`: its last promotion has failed. `restoring`: it is a backup that
    has neither been promoted nor followed a primary. `approved`: the time of the last start that has turned out well,
    even if a person has made it. `passed_over`: an unchecked promotion has happened since it last followed a primary.
    """

    led: bool | None = None
    timeline: int = 0
    end: Position = NOWHERE
    outside: bool = False
    doubtful: bool = False
    stuck: int = 0
    failed: bool = False
    restoring: bool = False
    approved: int = 0
    passed_over: bool = False


class Stage(StrEnum):
    """Progress of a repair. Each stage is on the disk before its work begins."""

    READY = "ready"
    REWINDING = "rewinding"
    REWOUND = "rewound"
    CLEARING = "clearing"
    COPYING = "copying"

    @property
    def can_run(self) -> bool:
        return self in (Stage.READY, Stage.REWOUND)


class Notes(NamedTuple):
    """What a node keeps beside its data.

    `record`: the newest that it knows as agreed. `floor`: a position that all entitled copies of that era have reached.
    `era`: that of its own data, or 0 if they are from before the cluster. `wal` and `tablespaces`: the folders outside
    the data folder, during a copy. `superseded`: folders with former data, to delete when this copy is entitled.
    `kept`: those that only a person may delete. `attempt`: the record from before a promotion that has not ended.
    `shared`: the settings that the agent has written for the parameter `settings`. `unchecked`: the version of the
    last record with which a newly started copy was promoted, although another one may have had more (`comparison`).
    """

    record: ReplicationRecord | None = None
    floor: Position = NOWHERE
    era: int = 0
    stage: Stage = Stage.READY
    wal: str = ""
    tablespaces: tuple[str, ...] = ()
    superseded: tuple[str, ...] = ()
    kept: tuple[str, ...] = ()
    past: Past = Past()
    attempt: ReplicationRecord | None = None
    shared: tuple[str, ...] = ()
    unchecked: tuple[int, int] = (0, 0)

    def keeping_all(self) -> Notes:
        """Return the notes for a database that may lack what has superseded this node's former data."""
        return self._replace(superseded=(), kept=(*self.kept, *self.superseded))


class Source(NamedTuple):
    """What a primary offers.

    `forks`: the ends of its earlier timelines. `oldest`: the beginning of the WAL that it still has. `slots`: the nodes
    that can connect. `checkpointed`: its control file shows the present timeline, as pg_rewind needs it. `resumed`: the
    checkpoint from which it has gone on without a new timeline, or 0.
    """

    position: Position
    forks: tuple[Position, ...]
    oldest: int
    slots: tuple[str, ...]
    checkpointed: bool
    resumed: int = 0


class Vote(NamedTuple):
    """The end of a copy's WAL, as it was after the node had seen this ballot and this version of the record."""

    ballot: str
    version: tuple[int, int]
    end: Position


class Report(NamedTuple):
    """What a node tells the others in a private attribute. The cluster forgets it when the node leaves.

    `informed`: it cannot have missed a record. `broken`: its copy needs a repair. `claims`: the database has to go on
    from its copy. `unfit`: it should not be promoted, even if the record names it. `rogue`: it is writable without the
    cluster. `ballot`: it is being promoted, and asks the others for a `vote`. `logical`: the logical slots that it
    offers as a primary, or has copied as a standby. `pulse`: what only its kind of database needs. `replaying`: it
    works on WAL that it has received, and can pass that on only afterwards. `database`: the identifier of its data;
    None if no keeper runs there. `unready`: it cannot vote yet, so nobody should begin an election that needs it.
    `reached`: the position of an entitled copy while no primary serves. `rising`: that may not be its end yet.
    `unchecked`: as in its notes.
    """

    record: ReplicationRecord | None = None
    floor: Position = NOWHERE
    informed: bool = False
    running: bool = False
    broken: bool = False
    source: Source | None = None
    claims: bool = False
    unfit: bool = False
    rogue: bool = False
    ballot: str = ""
    vote: Vote | None = None
    logical: tuple[str, ...] = ()
    pulse: str = ""
    replaying: bool = False
    database: str | None = None
    unready: bool = False
    reached: Position = NOWHERE
    rising: bool = False
    unchecked: tuple[int, int] = (0, 0)


class Copy(NamedTuple):
    """The data of this node. `database` is empty if there are none.

    `position`: what the server has replayed or written, if it is known. `received`: the end of its WAL. `began`: the
    LSN at which its timeline began. `stalled`: its replay has found no WAL for a while. `rewinds`: attempts that did
    not help. `independent`: it is not set up as a standby. `unreplayed`: it has confirmed records beyond its position.
    `lagging`: that has lasted. `spoilt`: a restart has not helped it. `full`: its disk has no room for a new timeline.
    `targeted`: a recovery target is in force. `unwanted`: it is to be replaced by a new copy. `drained`: it has
    replayed all WAL on its disk. `forgetful`: it may have lost something that it had confirmed. `surplus`: see
    `rules.is_superseded`. `rereading`: it has restarted, and its disk may have WAL beyond `received`.
    """

    database: str = ""
    position: Position | None = None
    received: int = 0
    began: int | None = None
    streaming: bool = False
    stalled: bool = False
    rewinds: int = 0
    independent: bool = False
    hold: Hold = Hold.NONE
    unreplayed: bool = False
    lagging: bool = False
    spoilt: bool = False
    full: bool = False
    targeted: bool = False
    unwanted: bool = False
    drained: bool = False
    forgetful: bool = False
    surplus: Surplus = Surplus.UNACKNOWLEDGED
    rereading: bool = False


def text_of(value: Notes | Report) -> str:
    """Return JSON with named fields, so that later versions can add some."""
    fields = value._asdict() | {"record": value.record.text() if value.record else ""}
    if isinstance(value, Report):
        fields["release"] = VERSION  # A keeper can outlive an upgrade of its node.
    if isinstance(value, Report) and value.source:
        fields["source"] = value.source._asdict()
    if isinstance(value, Notes):
        fields |= {"past": value.past._asdict(), "attempt": value.attempt.text() if value.attempt else ""}
    return json.dumps(fields, separators=(",", ":"))


def parse_notes(text: str) -> Notes | None:
    """Return the notes in a text; None if it has none."""
    try:
        each = json.loads(text)
        tablespaces, superseded = tuple(each["tablespaces"]), tuple(each["superseded"])
        notes = Notes(*_known(each), int(each["era"]), Stage(each["stage"]), each["wal"], tablespaces, superseded)
        past = Past(**{name: value for name, value in each.get("past", {}).items() if name in Past._fields})
        return notes._replace(
            kept=tuple(each.get("kept", ())),
            shared=tuple(each.get("shared", ())),
            unchecked=_unchecked(each),
            past=past._replace(end=Position(*past.end)),
            attempt=replication_record.parse(each.get("attempt", "")),
        )
    except AttributeError, KeyError, TypeError, ValueError:
        return None


@lru_cache(maxsize=PARSED)
def parse_report(text: str) -> Report | None:
    """Return the report in a text; None if it is none."""
    try:
        each = json.loads(text)
        source = _source(each["source"]) if each["source"] else None
        each["unchecked"] = _unchecked(each)
        report = Report(**{name: each[name] for name in Report._fields})
        record, floor = _known(each)
        vote, reached = _vote(each["vote"]) if each["vote"] else None, Position(*map(int, each["reached"]))
        report = report._replace(record=record, floor=floor, source=source, vote=vote, reached=reached)
        return report._replace(logical=tuple(each["logical"]), pulse=str(each["pulse"]))
    except KeyError, TypeError, ValueError:
        return None


def _known(fields: Any) -> tuple[ReplicationRecord | None, Position]:
    return replication_record.parse(str(fields["record"])), Position(*map(int, fields["floor"]))


def _unchecked(fields: Any) -> tuple[int, int]:
    era, serial = fields.get("unchecked", (0, 0))  # 0.6.0 has no such field.
    return int(era), int(serial)


def _vote(fields: Any) -> Vote:
    ballot, (era, serial), end = fields
    return Vote(ballot, (era, serial), Position(*map(int, end)))


def _source(fields: Any) -> Source:
    forks = tuple(Position(*each) for each in fields["forks"])
    position, slots = Position(*fields["position"]), tuple(fields["slots"])
    return Source(position, forks, fields["oldest"], slots, fields["checkpointed"], fields["resumed"])
