"""Store the texts of the executor's `Persist` effects in files, which are valid until the machine restarts.

Theory of operation. Each resource has one file in `RUN_DIR/executor`, which is replaced atomically. Nothing is synced.
A crash of the machine could damage the files, but it also ends all resources that they describe. The folder may survive
a restart of the machine. So the file `boot` has the identity of the boot, and if that has changed, all files are
deleted. In a PID namespace (a lab node or a container), the namespace counts as the machine. So the identity includes
the start of its first process.

If the folder is full or read-only, operations continue. A file that cannot be updated is deleted. So the next executor
never uses outdated state. It does not know such resources, and has them probed.
"""

import contextlib
import hashlib
import logging
import os
import re
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.common.linux.syscalls import exchange

_log = logging.getLogger(__name__)
_SAFE = re.compile(r"[A-Za-z0-9_.-]{1,100}\Z")
_SUFFIX: Final = ".json"
_BOOT: Final = "boot"


def boot_identity() -> str:
    """Return a text that changes only when the machine, or the PID namespace, restarts."""
    boot = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    first = Path("/proc/1/stat").read_text().rpartition(")")[2].split()[19]
    return f"{boot}:{first}"


def replace_file(path: str, temporary: str, text: str) -> None:
    """Replace a file that need not survive a crash of the machine. Raise OSError if it cannot be written.

    This calls the kernel directly, because a file object of Python is slower, and every operation writes such files.

    ext4 writes a file to the disk when it is renamed over another one (ext4(5), auto_da_alloc), and the next
    replacement waits for that. An exchange of the names is atomic, too, and leaves the data in memory.
    """
    descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
    try:
        left = memoryview(text.encode())
        while left:
            left = left[os.write(descriptor, left) :]
    finally:
        os.close(descriptor)
    try:
        exchange(temporary, path)
    except OSError:  # the file is new, or its file system has no exchange
        os.replace(temporary, path)  # noqa: PTH105
    else:
        os.unlink(temporary)  # noqa: PTH108


class StateFiles:
    """Folder with the state files of one node's executor.

    It is created if missing, and emptied if it belongs to an earlier boot.
    """

    def __init__(self, folder: Path, boot: str | None = None) -> None:
        self._folder = folder
        folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        identity = boot_identity() if boot is None else boot
        mark = folder / _BOOT
        if not presence.exists(mark) or mark.read_text() != identity:
            self.clear()
            mark.write_text(identity)

    def load(self) -> list[str]:
        """Return all saved texts. Empty if the folder is not writable, because they may be outdated."""
        if not os.access(self._folder, os.W_OK):
            _log.warning("%s cannot be written to: what was kept there may be outdated, and is not used", self._folder)
            return []
        return [path.read_text("utf-8", "replace") for path in sorted(presence.glob(self._folder, "*" + _SUFFIX))]

    def keep(self, resource: str, text: str | None) -> None:
        """Write the text of a resource, or remove it, as a `Persist` effect requires."""
        # Twice for each operation: pathlib costs more than the calls of the kernel.
        name = f"{self._folder}/{_file_name(resource)}"
        path, temporary = name + _SUFFIX, name + ".new"
        if text is None:
            with contextlib.suppress(OSError):
                os.unlink(path)  # noqa: PTH108
            return
        try:
            replace_file(path, temporary, text)
        except OSError as error:
            _log.warning("the state of %s cannot be kept: %s", resource, error)
            for outdated in (temporary, path):
                with contextlib.suppress(OSError):
                    os.unlink(outdated)  # noqa: PTH108

    def clear(self) -> None:
        for path in self._folder.iterdir():
            if path.name != _BOOT:
                path.unlink()


def _file_name(resource: str) -> str:
    """Return a file name for a resource. An id that is long or has special characters is replaced with a digest."""
    return resource if _SAFE.match(resource) else hashlib.sha256(resource.encode()).hexdigest()
