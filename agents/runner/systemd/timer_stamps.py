"""Reads and advances the files in which systemd keeps the last run of each persistent timer.

A timer with `Persistent=true` reads the time of its file when it starts, and runs its job at once if that was due since
then (systemd.timer(5)). Without a file it takes the present for the last run. Times are nanoseconds since the epoch.
"""

import os
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

FOLDER: Final = Path("/var/lib/systemd/timers")


def read(timers: Iterable[str], folder: Path = FOLDER) -> dict[str, int]:
    """Return the last runs of those timers that have one."""
    found = {}
    for name in timers:
        with suppress(OSError):
            found[name] = (folder / f"stamp-{name}").stat().st_mtime_ns
    return found


def advance(runs: Mapping[str, int], folder: Path = FOLDER) -> None:
    """Record runs of other nodes, unless this one knows a later run. Raise OSError if a file cannot be written."""
    known = read(runs, folder)
    for name, run_ns in runs.items():
        # systemd ignores a time in the future, which the clock of another node may give.
        if (at_ns := min(run_ns, time.time_ns())) > known.get(name, 0):
            folder.mkdir(parents=True, exist_ok=True)
            (file := folder / f"stamp-{name}").touch()
            os.utime(file, ns=(at_ns, at_ns))
