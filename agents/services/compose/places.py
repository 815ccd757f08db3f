"""Looks at the paths of this machine for `project`, which has no I/O."""

import os
from pathlib import Path
from typing import Final

from agents.common.linux import mount_table, presence
from agents.services.compose.project import Kind
from agents.storage.mirror.scope import is_within

_OF_NETWORK: Final = ("nfs", "nfs4", "cifs", "smb3", "ceph", "gfs2", "ocfs2", "autofs", "fuse.glusterfs", "fuse.sshfs")


def look_at(path: str) -> tuple[str, Kind]:
    """Return the real path and its kind. A missing one counts as a folder, because Docker would make one there."""
    real = Path(os.path.realpath(path))
    above = [each for each in mount_table.read_all() if is_within(str(real), each.point)]
    if above and max(reversed(above), key=lambda each: len(each.point)).kind in _OF_NETWORK:
        return str(real), Kind.SHARED
    return str(real), Kind.FILE if presence.exists(real) and not presence.is_dir(real) else Kind.FOLDER
