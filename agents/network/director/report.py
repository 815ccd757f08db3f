"""The balancer's state file. The monitor and routed addresses read it, and so does the next balancer after a reload.

A process of the last release may outlive an upgrade, as the writer or as a reader. So fields are only added.
"""

import json
import time
from dataclasses import asdict, dataclass, field, fields
from pathlib import Path
from typing import Any, Final

STALE_S: Final = 20
"""A balancer that has not written the file for so long hangs."""


@dataclass(frozen=True, slots=True)
class Report:
    ready: bool = False
    """All servers have been checked, and the kernel has the table."""
    problem: str = ""
    """Why the kernel lacks the table."""
    serving: list[str] = field(default_factory=list)
    """The servers that get new connections."""
    up: list[str] = field(default_factory=list)
    down: list[str] = field(default_factory=list)
    weights: dict[str, int] = field(default_factory=dict)
    """The kernel's table."""
    configured: dict[str, int] = field(default_factory=dict)
    """The weights in the parameters. A check may have set others."""
    fingerprints: list[str] = field(default_factory=list)
    """What the kernel had for each virtual service after the last change."""
    notices: list[dict[str, Any]] = field(default_factory=list)
    count: int = 0
    """Number of notices since the start. Only the last ones are kept."""
    backend: str = ""
    pid: int = 0

    def write(self, path: Path) -> None:
        new = path.with_suffix(".new")
        new.write_text(json.dumps(asdict(self)), encoding="utf-8")
        new.replace(path)

    @classmethod
    def read(cls, path: Path) -> Report:
        """Return the file's content. Without a file, the report is empty."""
        try:
            found = json.loads(path.read_text(encoding="utf-8"))
        except OSError, ValueError:
            return cls()
        return cls(**{each.name: found[each.name] for each in fields(cls) if each.name in found})


def is_stale(path: Path) -> bool:
    try:
        return time.time() - path.stat().st_mtime > STALE_S
    except OSError:
        return False
