"""Finds a file system that a failed service uses, and that is in /etc/fstab but not mounted."""

import shutil
from collections.abc import Mapping
from typing import Final

from agents.common.linux import mount_table
from agents.runner.process import run_process

LOOK_MS: Final = 1000
FSTAB: Final = mount_table.FSTAB
MOUNTS: Final = mount_table.MOUNTINFO


async def unmounted(parameters: Mapping[str, str]) -> str:
    """Return a text such as `/srv/shop is not mounted, although it is in /etc/fstab`, or "" if none is missing.

    `parameters`: those of the resource. They name its folders and configuration files.
    """
    try:
        listed = {each.point.rstrip("/") for each in mount_table.read_fstab(FSTAB) if each.point.startswith("/")}
        missing = listed - {"", *mount_table.read(MOUNTS)}
    except OSError:
        return ""
    own = [value for value in parameters.values() if value.startswith("/")]
    for folder in sorted(missing):
        if any(f"{value}/".startswith(f"{folder}/") for value in own) or await _is_named(folder, own):
            return f"{folder} is not mounted, although it is in {FSTAB}"
    return ""


async def _is_named(folder: str, files: list[str]) -> bool:
    """Return whether one of these files is a configuration that contains the folder's path."""
    settings = [each for each in files if each.endswith((".conf", ".cnf", ".cfg"))]
    program = shutil.which("grep")
    if not settings or program is None:
        return False
    try:
        ended = await run_process([program, "-qsF", "-e", folder, "--", *settings], {"LC_ALL": "C"}, LOOK_MS)
    except OSError:
        return False
    return ended.code == 0
