"""Examines and repairs the ext4 of a volume (e2fsck(8), debugfs(8), and Linux's Documentation/filesystems/ext4)."""

import errno
import fcntl
import os
import re
import select
import struct
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.linux import writability
from agents.common.process import programs
from agents.common.process.tool_errors import first_error
from agents.runner.host import StepError
from agents.storage.drbd import records

WRITE_S: Final = 5
"""Time for which a monitor waits for its write."""
PASSES: Final = 3
"""e2fsck can end with errors left, for example after it has restored the superblock."""
_MAGIC_AND_STATE: Final = 1024 + 0x38
_MAGIC, _HAS_ERRORS = 0xEF53, 2
_CORRECTED: Final = 3
"""The bits of e2fsck's exit code that say that it has corrected all errors."""


def last_commit(disk: str) -> int | None:
    """Return the number of the journal's last complete transaction; None if the disk has no readable journal."""
    # -D: DRBD writes past the page cache of its disk. -c: the bitmaps may be damaged, and are not needed.
    dump = programs.try_output(("debugfs", "-D", "-c", "-R", "logdump", disk), variables={"LC_ALL": "C"})
    start = re.search(r"Journal starts at block \d+, transaction (\d+)", dump)
    commits = re.findall(r"Found expected sequence (\d+), type 2 ", dump)
    return int(commits[-1]) if commits else int(start[1]) - 1 if start else None


def has_errors(device: str) -> bool:
    """Return whether the kernel has marked the file system as damaged. Only the primary can read its device."""
    with suppress(OSError, struct.error), Path(device).open("rb") as file:
        magic, state = struct.unpack("<2H", os.pread(file.fileno(), 4, _MAGIC_AND_STATE))
        return bool(magic == _MAGIC and state & _HAS_ERRORS)
    return False


def refusal_file(name: str) -> Path:
    """Return the file that says that the automatic check has failed. A destroyed superblock has no mark of errors."""
    return records.RUN / f"{name}.damaged"


def check(device: str, *, at_any_cost: bool = False) -> None:
    """Repair an unmounted file system. Raise StepError if errors remain.

    Without `at_any_cost`, only those repairs are made that lose no data.
    """
    for _ in range(PASSES if at_any_cost else 1):
        ended = programs.run(("e2fsck", "-f", "-y" if at_any_cost else "-p", device), variables={"LC_ALL": "C"})
        if not ended.returncode & ~_CORRECTED:
            return
    raise StepError(first_error(ended.stdout.splitlines()[:1] or ended.stderr.splitlines()))


def refusal(name: str, root: Path) -> str:
    """Return why the mounted volume refuses a write; "" if it takes it, or has not answered yet.

    A write waits while DRBD waits for its peer, and that is no fault of this node. The daemon probes the disk below
    DRBD for a hang. A child writes, because a process cannot end while its write waits.
    """
    records.RUN.mkdir(0o700, exist_ok=True)
    reading, writing = os.pipe()
    if not (child := os.fork()):
        try:
            os.write(writing, str(_try_write(name, root)).encode())
        finally:
            os._exit(0)
    os.close(writing)
    with os.fdopen(reading, "rb", buffering=0) as answers:
        if not select.select([answers], [], [], WRITE_S)[0]:
            return ""
        code = int(answers.read() or 0)
    os.waitpid(child, 0)
    return os.strerror(code) if code in (errno.EROFS, errno.EIO, errno.EUCLEAN, errno.EBADMSG) else ""


def _try_write(name: str, root: Path) -> int:
    """Return the error of a write, or 0. Only one process waits, however long the pause is."""
    os.setsid()
    for stream in range(3):  # The daemon waits for the end of the agent's output.
        os.dup2(os.open(os.devnull, os.O_RDWR), stream)
    try:
        with (records.RUN / f"{name}.write").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            writability.write_block(root)
    except OSError as error:
        return error.errno or 0
    return 0
