"""Recognises logs, locks, caches and temporary files by their names, and the logs that logrotate knows."""

import re
from collections.abc import Sequence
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
"""In a folder for logs, such a word anywhere in the name of a file is enough."""
_OF_LOGS: Final = re.compile(r"\.?logs?|log[._-].*|.*[._-]log", re.IGNORECASE)
"""Names of folders. Queues and databases also keep their segments in a folder with such a name."""
_DATED: Final = re.compile(r"(?<!\d)20\d\d[._-]?[01]\d[._-]?[0-3]\d(?!\d)")
_SEGMENT: Final = re.compile(r"\d+\.log")


def is_scratch_name(name: str) -> bool:
    return name in NEVER_COPIED or _SCRATCH.fullmatch(name) is not None


def top_of(file: str) -> str:
    """Return the file or the folder above it whose name shows that it has no data, or ""."""
    names, is_in_logs = file.split("/"), file.startswith(LOGS)
    for depth in range(4 if is_in_logs else 2, len(names)):
        if is_scratch_name(names[depth]) and (is_in_logs or not _has_data(names[depth], names[depth + 1 :])):
            return "/".join(names[: depth + 1])
    return file if is_in_logs and (len(names) == 4 or _LIKE_A_LOG.search(names[-1])) else ""


def _has_data(folder: str, below: Sequence[str]) -> bool:
    """Return whether a written file has data, although its folder is named like one that has none."""
    if folder == ".git":  # A wiki keeps its history there.
        return True
    if not (below and _OF_LOGS.fullmatch(folder)):
        return False
    name = below[-1]
    is_named = is_scratch_name(name) or (_LIKE_A_LOG.search(name) and not _SEGMENT.fullmatch(name))
    return not (is_named or _DATED.search(name))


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
