"""Says by its path alone whether a service can do without a file after a move. This module has no I/O.

/var/log is not dispensable as a whole, because applications also keep records there, such as accounting data.
"""

import re
from typing import Final

from agents.storage.mirror import scratch_files

VOLATILE: Final = re.compile(
    r"/(tmp|var/(tmp|cache|run|lock|crash|backups|lib/(systemd|sss|dpkg|ucf|php/sessions?)))(?=/|$)|/var/log$"
)
"""PHP keeps the sessions of all sites in a temporary folder, which a timer empties."""
_OF_THE_NODE: Final = re.compile(
    r"(/var/lib/(containers|containerd|docker|cni|sudo|logrotate)|/etc/(containers|cni)"
    r"|.*/(\.docker|\.local/share/containers))(?=/)"
)
"""The node's own tools write there, also when a unit calls them."""
_OWN_LOG: Final = re.compile(r"/var/log(/[^/]+){1,2}|.*[._-](pid|lock|lck|sock)")
"""A log server has a further folder for each of its clients."""
NAMED_VOLUME: Final = re.compile(r".*/(containers/storage|docker)/volumes/(?![0-9a-f]{64}/)[^/]+/_data(?=/)")
"""It has the same path on each node."""


def top_of(file: str) -> str:
    """Return the log, cache or temporary place that has a file. Return "" if the file may have data."""
    if found := VOLATILE.match(file) or (not NAMED_VOLUME.match(file) and _OF_THE_NODE.match(file)):
        return found[0]
    return scratch_files.top_of(file)


def is_usual(place: str) -> bool:
    """Return whether a dispensable place is where the system keeps such things, and not merely named like one."""
    return bool(VOLATILE.match(place) or _OF_THE_NODE.match(f"{place}/") or _OWN_LOG.fullmatch(place))
