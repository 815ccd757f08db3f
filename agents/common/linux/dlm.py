"""Reads the state of DLM, the kernel's lock manager for GFS2 and shared volume groups.

The kernel has the locks, in lockspaces. The daemon `dlm_controld` tells it the members. After a member has failed, all
lockspaces of that member stand still until the daemon knows that it is fenced.
"""

import re
from pathlib import Path
from typing import Final

STATUS: Final = ("dlm_tool", "status")
DETAILS: Final = (*STATUS, "-v")
DAEMON: Final = "dlm_controld"
PID_FILE: Final = Path("/run/dlm_controld/dlm_controld.pid")
LOCKSPACES: Final = Path("/sys/kernel/dlm")


def daemon_pid() -> int | None:
    """Return the process id of the daemon, whoever has started it. None if it does not run."""
    try:
        pid = int(PID_FILE.read_bytes())
        name, state = Path(f"/proc/{pid}/stat").read_text(errors="replace").split()[1:3]
    except OSError, ValueError:
        return None
    return pid if name == f"({DAEMON})" and state != "Z" else None


def lockspaces() -> list[str]:
    """Return the lockspaces that this node's kernel uses."""
    return sorted(path.name for path in LOCKSPACES.glob("*"))


def is_answer(status: str) -> bool:
    """Return whether the output of `STATUS` comes from the daemon. The tool also ends with 0 if it cannot connect."""
    return re.search(r"^cluster nodeid ", status, re.MULTILINE) is not None


def awaited(status: str) -> list[int]:
    """Return the ids of the nodes whose fencing DLM waits for, from the output of `STATUS`."""
    return [int(each) for each in re.findall(r"^fence ([0-9]{1,10}) ", status, re.MULTILINE)]


def has_joined(status: str) -> bool:
    """Return whether the daemon counts its own node as a member, from the output of `STATUS`."""
    own = re.search(r"^cluster nodeid ([0-9]+) ", status, re.MULTILINE)
    return own is not None and f"\nnode {own[1]} M " in status


def is_stuck_after_merge(details: str) -> bool:
    """Return whether parts of a split have met again, and none may go on, from the output of `DETAILS`."""
    return "stateful_merge_wait=1" in details.split()
