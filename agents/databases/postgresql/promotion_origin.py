"""Finds out who has made a copy writable, and how its server has to start (sans-I/O).

Theory of operation. Equal timelines and positions do not prove an equal history, because a person can run any copy as a
primary. So each node notes the role that the cluster has given to its copy. Before each start it compares that with the
traces which PostgreSQL leaves in the folder. The result is a fact in the notes, and `rules` draws the conclusions.
"""

from collections.abc import Iterable, Mapping
from enum import Enum, auto
from typing import Final, NamedTuple

from agents.databases.postgresql.control_file import ControlFile
from agents.keeper.facts import NOWHERE, Past, Position

TARGETS: Final = tuple(f"recovery_target{kind}" for kind in ("", "_lsn", "_name", "_time", "_xid"))
"""The settings that end a recovery early."""


class Traces(NamedTuple):
    """What a folder shows.

    `foreign`: the agent has not made the last start. The others say which files exist. A `recovery_signal` counts only
    if it was made after the last start, because PostgreSQL can leave it behind.
    """

    control: ControlFile
    foreign: bool = False
    standby_signal: bool = True
    recovery_signal: bool = False
    backup_label: bool = False


class Start(Enum):
    STANDBY = auto()
    RESTORE = auto()
    """As a standby, but with the recovery target of the restore."""
    DIRECT = auto()
    """Not before the promotion, and then without a recovery."""


def examined(past: Past, traces: Traces) -> Past:
    """Return the past of a stopped copy."""
    control = traces.control
    if traces.backup_label:
        # Its control file is that of another server. The agent notes its own copies and rewinds as standbys.
        own = past.led is False and not past.timeline and not traces.recovery_signal
        return past if own else Past(doubtful=True, restoring=traces.recovery_signal or past.restoring)
    if control.ran_as_primary:
        went_on = past.end not in (NOWHERE, control.checkpoint)
        outside = past.led is False or traces.foreign or not traces.standby_signal or went_on
        if control.is_closed and not outside:
            past = past._replace(end=control.checkpoint)
    else:
        outside = traces.foreign and 0 < past.timeline < control.timeline
    return past._replace(
        outside=past.outside or outside,
        doubtful=past.doubtful or outside or traces.foreign,
        restoring=past.restoring or traces.recovery_signal,
    )


def running(past: Past, position: Position, *, writable: bool, foreign: bool) -> Past:
    """Return the past of a copy whose server answers."""
    past = past._replace(doubtful=past.doubtful or foreign)
    if not writable:
        return past._replace(led=False, timeline=position.timeline, end=past.end if position < past.end else NOWHERE)
    return past if past.led else past._replace(outside=True, doubtful=True)


def leading(past: Past, timeline: int, *, lowered: bool, started: int = 0) -> Past:
    """Return the past of the record's primary. What it has is the database now.

    `lowered`: the server acknowledges writes that no standby has. `started`: the time of its start.
    """
    return Past(led=True, timeline=timeline, doubtful=lowered or (past.doubtful and not past.outside), approved=started)


def never_writable(past: Past, control: ControlFile, *, began_timeline: bool, watched: bool) -> bool:
    """Return whether the stopped server has certainly taken no write since its promotion began.

    A server writes the history of its new timeline first, and the control file when it opens. `watched`: this keeper
    has seen the promotion fail, so neither a power cut nor a later start has changed that file.
    """
    if control.ran_as_primary:
        return control.is_closed and control.checkpoint == past.end
    return watched or not began_timeline


def is_restore(past: Past, traces: Traces) -> bool:
    """Return whether the data are a backup whose recovery has not ended."""
    return past.restoring or traces.backup_label or traces.recovery_signal


def has_crashed(traces: Traces) -> bool:
    """Return whether the recovery has to keep to the copy's own WAL, because its tables may have all of that."""
    return traces.control.ran_as_primary and not traces.control.is_closed and not traces.backup_label


def leads_through(forks: Iterable[Position], control: ControlFile) -> bool:
    """Return whether the history of a later timeline has all that a copy has replayed for certain."""
    last = max(control.checkpoint._replace(lsn=control.checkpoint.lsn + 1), control.recovered)
    return any(fork.timeline == last.timeline and fork.lsn >= last.lsn for fork in forks)


def needs_direct_start(control: ControlFile, limits: Mapping[str, int], *, unlogged: bool) -> bool:
    """Return whether a recovery would harm a primary that was shut down cleanly. `limits`: the configured ones."""
    return unlogged or control.minimal_wal or bool(raised(control, limits))


def raised(control: ControlFile, limits: Mapping[str, int]) -> dict[str, int]:
    """Return the limits that a standby needs in the place of these: at least those of its last primary."""
    return {name: needed for name, needed in control.limits.items() if limits[name] < needed}


def overrides(
    start: Start, control: ControlFile, limits: Mapping[str, int], *, hurried: bool = False
) -> dict[str, str]:
    """Return the settings for the command line. They outrank all files, and no backup inherits them.

    `hurried`: a promotion waits for the replay.
    """
    # A server that promotes itself at its target would take writes without the cluster.
    values = {"recovery_target_action": "pause"}
    if start is Start.RESTORE:
        values["recovery_min_apply_delay"] = "0"
    else:
        values |= dict.fromkeys(TARGETS, "") | {"recovery_target_timeline": "latest"}
    if start is not Start.DIRECT:
        values |= {name: str(value) for name, value in raised(control, limits).items()}
    return values | ({"recovery_min_apply_delay": "0", "restore_command": ""} if hurried else {})
