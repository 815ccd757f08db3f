"""Reads the share of the processor that a running process has."""

import os
from pathlib import Path
from typing import NamedTuple

from agents.common.process.cpu_weight import NICE

AUTOGROUPS = Path("/proc/self/autogroup").exists()


class Weight(NamedTuple):
    nice: int = 0
    session: int = 0
    real_time: bool = False


NORMAL = Weight()
RAISED = Weight(NICE, NICE if AUTOGROUPS else 0)


def weight_of(pid: int) -> Weight:
    session = int(Path(f"/proc/{pid}/autogroup").read_text().partition(" nice ")[2] or 0) if AUTOGROUPS else 0
    return Weight(os.getpriority(os.PRIO_PROCESS, pid), session, os.sched_getparam(pid).sched_priority > 0)
