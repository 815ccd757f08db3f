"""Finds the daemons of this node, and whether anything would start them again."""

import os
import shutil
from pathlib import Path

from agents.common.process import programs
from crm.api.client import socket_path


def lack_vigild(run_dir: str | None) -> bool:
    """Return whether this node's daemons have outlived their vigild.

    Nobody restarts them then. systemd takes the service for stopped, so a shutdown kills them, and the node is fenced.
    """
    found = by_name(run_dir)
    return bool(found) and "vigild" not in found


def by_name(run_dir: str | None) -> dict[str, int]:
    found = {}
    for name in ("vigild", "messaging", "crm"):
        try:
            number = int((Path(socket_path(run_dir)).parent / f"{name}.pid").read_text("ascii").split()[0])
        except OSError, ValueError, IndexError:
            continue
        if is_daemon(number):
            found[name] = number
    return found


def is_daemon(process: int) -> bool:
    """Return whether the process is one of our daemons.

    Another program may have got the id of a daemon that has ended.
    """
    try:
        return any(word in Path(f"/proc/{process}/cmdline").read_bytes() for word in (b"vigild", b"messaging", b"crm."))
    except OSError:
        return False


def stay_out_after_a_boot() -> bool:
    """Return whether the service runs now, but is disabled."""
    if os.geteuid() or not shutil.which("systemctl"):
        return False
    asked = ["systemctl", "show", "--property=ActiveState,UnitFileState", "vigild"]
    return {"ActiveState=active", "UnitFileState=disabled"} <= set(programs.run(asked).stdout.split())
