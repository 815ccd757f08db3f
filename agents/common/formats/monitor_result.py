"""Defines the file in which the keeper says how its server is. A monitor only reads it.

`keeper.sh` reads it, too. Its one line has the exit code, the keeper's process id, the uptime at which the verdict
expires, and the reason.
"""

import os
from pathlib import Path
from typing import Final, NamedTuple

from agents.common.linux import presence

SLACK: Final = 0.1
"""A verdict lasts longer by this part of its time, so that most rounds need not write it."""
_UPTIME: Final = Path("/proc/uptime")


class MonitorResult(NamedTuple):
    code: int
    reason: str = ""


def write(path: Path, verdict: MonitorResult, valid_s: float) -> None:
    """Replace the file, unless it says the same for long enough."""
    verdict = verdict._replace(reason=" ".join(verdict.reason.split()))
    until_s = int(_uptime_s() + (1 + SLACK) * valid_s)
    former, former_until_s = _parsed(path, os.getpid())
    if former != verdict or not 0 <= until_s - former_until_s < SLACK * valid_s:
        new = path.with_suffix(".new")
        new.write_text(f"{verdict.code:d} {os.getpid()} {until_s} {verdict.reason}\n", encoding="utf-8")
        new.replace(path)


def read(path: Path, keeper: int | None) -> MonitorResult | None:
    """Return the verdict of this keeper; None if there is none, or if it has expired."""
    verdict, until_s = _parsed(path, keeper)
    return verdict if _uptime_s() < until_s else None


def of_living(path: Path) -> MonitorResult | None:
    """Return the verdict of any keeper whose process exists; None if there is none, or if it has expired."""
    return with_time_left(path)[0]


def with_time_left(path: Path) -> tuple[MonitorResult | None, float]:
    """Return the same as `of_living`, and the seconds until it expires."""
    verdict, pid, until_s = _fields(path)
    left_s = until_s - _uptime_s()
    return verdict if left_s > 0 and presence.exists(Path(f"/proc/{pid}")) else None, left_s


def _parsed(path: Path, keeper: int | None) -> tuple[MonitorResult | None, int]:
    verdict, pid, until_s = _fields(path)
    return verdict if pid == keeper else None, until_s


def _fields(path: Path) -> tuple[MonitorResult | None, int, int]:
    try:
        code, pid, until_s, reason = path.read_text(encoding="utf-8").split(" ", 3)
        return MonitorResult(int(code), reason.strip()), int(pid), int(until_s)
    except OSError, ValueError:
        return None, 0, 0


def _uptime_s() -> float:
    return float(_UPTIME.read_bytes().split()[0])
