"""Finds a file system that a failed service uses, and that is in /etc/fstab but not mounted."""

from __future__ import annotations

import re
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from agents.runner.process import run_process

LOOK_MS: Final = 1000
FSTAB: Final = Path("/etc/fstab")
MOUNTS: Final = Path("/proc/self/mounts")
_ESCAPED: Final = re.compile(r"\\([0-7]{3})")
"""Octal code for a character in a path, such as a blank. /etc/fstab and /proc/self/mounts use such codes."""


async def unmounted(parameters: Mapping[str, str]) -> str:
    """Return a text such as `/srv/shop is not mounted, although it is in /etc/fstab`, or "" if none is missing.

    `parameters`: those of the resource. They name its folders and configuration files.
    """
    missing = _targets(FSTAB) - _targets(MOUNTS)
    own = [value for value in parameters.values() if value.startswith("/")]
    for folder in sorted(missing):
        if any(f"{value}/".startswith(f"{folder}/") for value in own) or await _is_named(folder, own):
            return f"{folder} is not mounted, although it is in {FSTAB}"
    return ""


def _targets(table: Path) -> set[str]:
    """Return the folders on which the file systems of a table are mounted."""
    try:
        lines = table.read_text(encoding="utf-8", errors="replace").splitlines()
    except OSError:
        return set()
    words = [line.split() for line in lines if not line.lstrip().startswith("#")]
    found = {_ESCAPED.sub(lambda code: chr(int(code[1], 8)), each[1]) for each in words if len(each) > 2}
    return {each.rstrip("/") for each in found if each.startswith("/") and each != "/"}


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
