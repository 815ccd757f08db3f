"""Says by its path alone whether a service can do without a file after a move. This module has no I/O.

/var/log is not dispensable as a whole, because applications also keep records there, such as accounting data.
"""

from __future__ import annotations

import re
from typing import Final

from agents.storage.mirror import scratch_files

VOLATILE: Final = re.compile(
    r"/(tmp|var/(tmp|cache|run|lock|crash|backups|lib/(systemd|sss|dpkg|ucf)))(?=/|$)|/var/log$"
)
_OF_THE_NODE: Final = re.compile(
    r"(/var/lib/(containers|containerd|docker|cni|sudo|logrotate)|/etc/(containers|cni)"
    r"|.*/(\.docker|\.local/share/containers))(?=/)"
)
"""The node's own tools write there, also when a unit calls them. The engine tells the volumes of a container."""


def top_of(file: str) -> str:
    """Return the log, cache or temporary place that has a file. Return "" if the file may have data."""
    if found := VOLATILE.match(file) or _OF_THE_NODE.match(file):
        return found[0]
    return scratch_files.top_of(file)
