"""Puts into words what the keeper of a database has based a decision on (sans-I/O). The lines go to the log."""

from collections.abc import Mapping

from agents.keeper.facts import Copy, Notes, Position, Report
from agents.keeper.rules import Knowledge


def of_copy(me: str, known: Knowledge, notes: Notes, copy: Copy, reports: Mapping[str, Report]) -> str:
    record = f"the record is {known.record.text()}" if known.record else "there is no record"
    own = f"at {_place(copy.position)}, received {copy.received}" if copy.position else "without a position"
    marks = _flags(copy, "streaming", "unreplayed", "lagging", "stalled", "full") + _flags(
        notes.past, "led", "outside", "doubtful", "failed", "restoring"
    )
    others = (
        f"{node} is {', '.join(_flags(each, 'running', 'source', 'broken', 'unfit', 'rogue', 'claims')) or 'stopped'}"
        for node, each in sorted(reports.items())
        if node != me
    )
    return "; ".join(
        (
            ", ".join((record, *_flags(known, "informed", "agreed", "outranked"))),
            f"the floor is {_place(known.floor)}",
            ", ".join((f"this copy of era {notes.era} is {own}", notes.stage, *marks)),
            *others,
        )
    )


def _place(position: Position) -> str:
    return f"{position.timeline}:{position.lsn}"


def _flags(value: object, *names: str) -> list[str]:
    return [name for name in names if getattr(value, name)]
