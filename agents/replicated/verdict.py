"""Defines the file in which the keeper says how its server is. A monitor only reads it, also in `ocf/PostgreSQL`.

Its one line has the exit code, the keeper's process id, the uptime at which the verdict expires, and the reason.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import NamedTuple


class Verdict(NamedTuple):
    code: int
    reason: str = ""


def write(path: Path, verdict: Verdict, valid_s: float) -> None:
    new = path.with_suffix(".new")
    reason = " ".join(verdict.reason.split())
    new.write_text(f"{verdict.code:d} {os.getpid()} {int(_uptime_s() + valid_s)} {reason}\n", encoding="utf-8")
    new.replace(path)


def read(path: Path, keeper: int | None) -> Verdict | None:
    """Return the verdict of this keeper; None if there is none, or if it has expired."""
    try:
        code, pid, until_s, reason = path.read_text(encoding="utf-8").split(" ", 3)
        return Verdict(int(code), reason.strip()) if int(pid) == keeper and _uptime_s() < int(until_s) else None
    except (OSError, ValueError):
        return None


def _uptime_s() -> float:
    return float(Path("/proc/uptime").read_bytes().split()[0])
