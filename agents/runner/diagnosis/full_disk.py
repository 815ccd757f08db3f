"""Finds a full disk that explains a failed operation. Agents often report only that their program did not answer.

Theory of operation. The parameters of a resource name its folders. `df` examines their file systems in a separate
process, because a dead disk or NFS server blocks every process that accesses it.
"""

import shutil
from collections.abc import Mapping
from typing import Final

from agents.checks.disk_space import is_full
from agents.runner.process import run_process

LOOK_MS: Final = 1000
MAX_FOLDERS: Final = 8
ALWAYS: Final = ("/", "/var", "/tmp")
"""Folders that nearly every program writes to."""
_NO_FILES: Final = ("/dev/", "/proc/", "/sys/")
_READ_ONLY: Final = frozenset(("squashfs", "iso9660", "udf", "cramfs", "erofs", "overlay", "devtmpfs"))
_COLUMNS: Final = "--output=avail,size,iavail,itotal,fstype,target"


async def full_disk(parameters: Mapping[str, str]) -> str:
    """Return a text such as `the disk of /srv/db is full (346 KB free)`, or "" if no disk is full.

    `parameters`: those of the resource. They name its folders.
    """
    program = shutil.which("df")
    if program is None:
        return ""
    own = [value for value in parameters.values() if value.startswith("/") and not value.startswith(_NO_FILES)]
    folders = list(dict.fromkeys((*own[:MAX_FOLDERS], *ALWAYS)))
    try:
        ended = await run_process([program, "-k", _COLUMNS, "--", *folders], {"LC_ALL": "C"}, LOOK_MS)
    except OSError:
        return ""
    # `df` fails if one folder does not exist, and lists the others all the same.
    return judge(ended.stdout.decode("utf-8", "replace"))


def judge(listing: str) -> str:
    """Return a text about the first full file system in the output of `df`, or "" if there is none."""
    for line in listing.splitlines()[1:]:
        words = line.split(maxsplit=5)
        if len(words) < 6 or words[4] in _READ_ONLY:
            continue
        free, size, free_files, files = (int(word) if word.isdecimal() else 0 for word in words[:4])
        if is_full(free << 10, size << 10):
            return f"the disk of {words[5]} is full ({free} KB free)"
        if files and not free_files:
            return f"the disk of {words[5]} is full (it can take no more files)"
    return ""
