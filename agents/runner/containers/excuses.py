"""What the start, the monitor and the keeper of a Compose project tell each other about its trouble on this node.

`agents.services.compose.independence` has the rules. The notes end with a boot, and when the data leave the node.
"""

import json
from contextlib import suppress
from enum import StrEnum
from pathlib import Path
from typing import NamedTuple

from agents.common.linux import durable, presence
from agents.runner.containers import duties


class Excuse(NamedTuple):
    """The unit counts as started, although its start has failed."""

    since_s: float
    """The beginning of that start, in seconds since the epoch."""
    failure: str


class Mark(StrEnum):
    ARRIVED = "arrived"
    """The unit has been active since the data have come."""
    FAILING = "failing"
    """The monitor finds a needed container in trouble."""


def _locate(unit: str, kind: str = "excuse") -> Path:
    return duties.FOLDER / f"{unit}.{kind}"


def write(unit: str, excuse: Excuse) -> None:
    duties.FOLDER.mkdir(0o700, exist_ok=True)
    durable.write(_locate(unit), json.dumps(excuse))


def read(unit: str) -> Excuse | None:
    with suppress(FileNotFoundError):
        return Excuse(*json.loads(_locate(unit).read_bytes()))
    return None


def end(unit: str) -> None:
    _locate(unit).unlink(missing_ok=True)


def set_mark(unit: str, mark: Mark, *, is_set: bool) -> None:
    with suppress(OSError):  # Neither a start nor a monitor may fail for this.
        if is_set:
            duties.FOLDER.mkdir(0o700, exist_ok=True)
            _locate(unit, mark).touch()
        else:
            _locate(unit, mark).unlink()


def has_mark(unit: str, mark: Mark) -> bool:
    return presence.exists(_locate(unit, mark))


def forget(unit: str) -> None:
    end(unit)
    for mark in Mark:
        set_mark(unit, mark, is_set=False)
