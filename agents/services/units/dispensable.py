"""Says by its path alone whether a service can do without a file after a move. This module has no I/O.

/var/log is not dispensable as a whole, because applications also keep records there, such as accounting data.
"""

from __future__ import annotations

import re
from typing import Final

from agents.checks.settings import OWN_COPY
from agents.storage.mirror.scope import NEVER_COPIED

LOGS: Final = "/var/log/"
VOLATILE: Final = re.compile(
    r"/(tmp|var/(tmp|cache|run|lock|crash|backups|lib/(systemd|sss|dpkg|ucf)))(?=/|$)|/var/log$"
)
_OF_THE_NODE: Final = re.compile(
    r"(/var/lib/(containers|containerd|docker|cni|sudo|logrotate)|/etc/(containers|cni)"
    r"|.*/(\.docker|\.local/share/containers))(?=/)"
)
"""The node's own tools write there, also when a unit calls them. The engine tells the volumes of a container."""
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
    """Return the log, cache or temporary place that has a file. Return "" if the file may have data."""
    if found := VOLATILE.match(file) or _OF_THE_NODE.match(file):
        return found[0]
    names, is_in_logs = file.split("/"), file.startswith(LOGS)
    for depth in range(4 if is_in_logs else 2, len(names)):
        if is_scratch_name(names[depth]):
            return "/".join(names[: depth + 1])
    return file if is_in_logs and (len(names) == 4 or _LIKE_A_LOG.search(names[-1])) else ""
