"""Defines what a node notes on its disk, what it tells the other nodes, and what it sees of its own copy."""

from __future__ import annotations

import json
from enum import StrEnum
from typing import Any, Final, NamedTuple

from agents.postgresql import record
from agents.postgresql.record import Record


class Position(NamedTuple):
    """A place in the write-ahead log (WAL). Within an era, each promotion begins a higher timeline."""

    timeline: int
    lsn: int


NOWHERE: Final = Position(0, 0)


def lsn_of(text: str) -> int:
    """Return the number that PostgreSQL writes as `16/B374D848`; 0 for an empty text."""
    high, _, low = (text or "0/0").partition("/")
    return int(high, 16) << 32 | int(low, 16)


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
    """

    record: Record | None = None
    floor: Position = NOWHERE
    era: int = 0
    stage: Stage = Stage.READY
    wal: str = ""
    tablespaces: tuple[str, ...] = ()
    superseded: tuple[str, ...] = ()


class Source(NamedTuple):
    """What a primary offers.

    `forks`: the ends of its earlier timelines. `oldest`: the beginning of the WAL that it still has. `slots`: the nodes
    that can connect. `checkpointed`: its control file shows the present timeline, as pg_rewind needs it.
    """

    position: Position
    forks: tuple[Position, ...]
    oldest: int
    slots: tuple[str, ...]
    checkpointed: bool


class Report(NamedTuple):
    """What a node tells the others in a private attribute. The cluster forgets it when the node leaves.

    `informed`: it cannot have missed a record. `broken`: its copy needs a repair.
    """

    record: Record | None = None
    floor: Position = NOWHERE
    informed: bool = False
    running: bool = False
    broken: bool = False
    source: Source | None = None


class Copy(NamedTuple):
    """The data of this node. `database` is empty if there are none.

    `position`: what the server has replayed or written, if it is known. `received`: the end of its WAL. `began`: the
    LSN at which its timeline began. `stalled`: it has not advanced for a while. `rewinds`: attempts that did not help.
    `independent`: it is not set up as a standby.
    """

    database: str = ""
    position: Position | None = None
    received: int = 0
    began: int | None = None
    streaming: bool = False
    stalled: bool = False
    rewinds: int = 0
    independent: bool = False


def text_of(value: Notes | Report) -> str:
    """Return JSON with named fields, so that later versions can add some."""
    fields = value._asdict() | {"record": value.record.text() if value.record else ""}
    if isinstance(value, Report) and value.source:
        fields["source"] = value.source._asdict()
    return json.dumps(fields, separators=(",", ":"))


def parse_notes(text: str) -> Notes | None:
    """Return the notes in a text; None if it has none."""
    try:
        each = json.loads(text)
        tablespaces, superseded = tuple(each["tablespaces"]), tuple(each["superseded"])
        return Notes(*_known(each), int(each["era"]), Stage(each["stage"]), each["wal"], tablespaces, superseded)
    except (KeyError, TypeError, ValueError):
        return None


def parse_report(text: str) -> Report | None:
    """Return the report in a text; None if it is none."""
    try:
        each = json.loads(text)
        source = _source(each["source"]) if each["source"] else None
        return Report(*_known(each), each["informed"], each["running"], each["broken"], source)
    except (KeyError, TypeError, ValueError):
        return None


def _known(fields: Any) -> tuple[Record | None, Position]:
    return record.parse(str(fields["record"])), Position(*map(int, fields["floor"]))


def _source(fields: Any) -> Source:
    forks = tuple(Position(*each) for each in fields["forks"])
    return Source(
        Position(*fields["position"]), forks, fields["oldest"], tuple(fields["slots"]), fields["checkpointed"]
    )
