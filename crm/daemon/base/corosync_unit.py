"""Tie vigild's unit to corosync's, while Vigil runs on corosync.

Theory of operation. A node whose corosync ends is lost for the others, and they fence it. With `PartOf=`, systemd turns
a stop or restart of corosync into one of vigild, too, and `After=` lets vigild leave first (systemd.unit(5)). The
shipped unit cannot have this line: a node with its own messaging would stop when somebody removes an unused corosync.
So vigild writes a drop-in at its start, or removes it. This module is part of vigild, which does without pathlib.
"""

import contextlib
import os

from crm.config.resolved import write_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Final

UNIT: Final = "vigild.service"
FOLDER: Final = f"/run/systemd/system/{UNIT}.d"
DROP_IN: Final = f"{FOLDER}/50-corosync.conf"
_TEXT: Final = '# Written by vigild, because messaging = "corosync".\n[Unit]\nPartOf=corosync.service\n'


def follow_corosync(wanted: bool) -> None:
    """Write or remove the drop-in, if this process belongs to the unit. Raise OSError if that fails."""
    if wanted == os.access(DROP_IN, os.F_OK) or not _is_in_the_unit():
        return
    if wanted:
        os.makedirs(FOLDER, exist_ok=True)  # noqa: PTH103
        write_file(DROP_IN, _TEXT)
    else:
        os.unlink(DROP_IN)  # noqa: PTH108
    _, status = os.waitpid(os.posix_spawnp("systemctl", ["systemctl", "daemon-reload"], os.environ, setsigmask=()), 0)
    if status != 0:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(DROP_IN)  # noqa: PTH108 (the next start tries again)
        raise OSError("systemctl daemon-reload has failed")


def _is_in_the_unit() -> bool:
    with open("/proc/self/cgroup", encoding="utf-8", errors="replace") as file:  # noqa: PTH123
        return any(line.rstrip().endswith(f"/{UNIT}") for line in file)
