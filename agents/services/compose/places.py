"""Looks at the paths of this machine: what they are, and whether they follow a project."""

import os
from pathlib import Path
from typing import Final

from agents.common.linux import mount_table, presence
from agents.services.compose import facts, mirrored
from agents.services.compose.project import Kind
from agents.storage.mirror.scope import is_within

OF_NETWORK: Final = ("nfs", "nfs4", "cifs", "smb3", "ceph", "gfs2", "ocfs2", "autofs", "fuse.glusterfs", "fuse.sshfs")


def look_at(path: str) -> tuple[str, Kind]:
    """Return the real path and its kind. A missing one counts as a folder, because Docker would make one there."""
    real = Path(os.path.realpath(path))
    above = [each for each in mount_table.read_all() if is_within(str(real), each.point)]
    if above and max(reversed(above), key=lambda each: len(each.point)).kind in OF_NETWORK:
        return str(real), Kind.SHARED
    return str(real), Kind.FILE if presence.exists(real) and not presence.is_dir(real) else Kind.FOLDER


def is_linked(folder: str | Path) -> bool:
    """Return whether a volume's folder leads into the folder of a record (`late_volumes`)."""
    return presence.is_symlink(folder) and Path(folder).readlink().is_relative_to(facts.HOME)


def follows(name: str, path: Path) -> bool:
    """Return whether a path is on the volume or in the mirror that has a project's record."""
    if not presence.exists(path):
        return False
    if mirrored.is_used(name):
        return mirrored.is_source_of(path.readlink() if is_linked(path) else path)
    return path.stat().st_dev == (facts.HOME / name).stat().st_dev
