"""Recognises logs, locks, caches and temporary files by their names, and the logs that logrotate knows."""

from __future__ import annotations

import re
from contextlib import suppress
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path
from typing import Final

from agents.checks.settings import OWN_COPY
from agents.storage.mirror.scope import NEVER_COPIED

LOGS: Final = "/var/log/"
_SCRATCH: Final = re.compile(
    r"(\.?(te?mp|caches?|logs?|run|locks?|pids?)|__pycache__|node_modules|\.?venv|\.git|nohup\.out|core(\.\d+)?"
    r"|(?!\d+\.log$).*[._-](log|out|err)([.-][\d._-]+)?(\.(gz|xz|bz2|zst|old))?|log[._-].*"
    r"|.*[._-](pid|lock|lck|tmp|swp|pyc|sock)|.*~"
    rf"|.*{OWN_COPY}.*)",
    re.IGNORECASE,
)
"""Names of files and folders. LevelDB and Kafka keep their data in logs with a number as name."""
_LIKE_A_LOG: Final = re.compile(r"logs?(?![a-z])|(?<![a-z])(access|debug|errors?|trace|std(out|err))(?![a-z])", re.I)
"""In /var/log, such a word anywhere in the name of a file is enough."""


def is_scratch_name(name: str) -> bool:
    return name in NEVER_COPIED or _SCRATCH.fullmatch(name) is not None


def top_of(file: str) -> str:
    """Return the file or the folder above it whose name shows that it has no data, or ""."""
    names, is_in_logs = file.split("/"), file.startswith(LOGS)
    for depth in range(4 if is_in_logs else 2, len(names)):
        if is_scratch_name(names[depth]):
            return "/".join(names[: depth + 1])
    return file if is_in_logs and (len(names) == 4 or _LIKE_A_LOG.search(names[-1])) else ""


def is_rotated(file: str) -> bool:
    return any(fnmatchcase(file, each) for each in _rotated())


@cache
def _rotated() -> list[str]:
    """Return the patterns of the logs that logrotate knows."""
    found: list[str] = []
    for file in Path("/etc/logrotate.d").glob("*"):
        with suppress(OSError):
            text = re.sub(r"(?s)\{.*?\n\s*\}|#[^\n]*", " ", file.read_text("utf-8", "replace"))
            found += (each for each in text.replace('"', " ").split() if each[0] == "/")
    return found
