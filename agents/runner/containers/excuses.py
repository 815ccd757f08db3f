"""Notes that a Compose project has failed, and that it may no longer fail the projects beside it.

The monitor notes a fault, and the next start decides about an excuse (`agents.services.compose.patience`).
"""

import json
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from agents.common.linux import durable
from agents.runner.containers import duties


class Excuse(NamedTuple):
    since_s: float
    """The beginning of the start, in seconds since the epoch."""
    failure: str = ""
    """Why that start has failed; "" if the project has started, but keeps failing."""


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


def note_fault(unit: str) -> None:
    with suppress(OSError):  # The monitor has to report the fault in any case.
        _locate(unit, "fault").touch()


def take_faults(unit: str) -> list[float]:
    """Return the time of the fault since the last start, if there was one."""
    with suppress(FileNotFoundError):
        at_s = (file := _locate(unit, "fault")).stat().st_mtime
        file.unlink()
        return [at_s]
    return []
