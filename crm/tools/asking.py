"""Asks a person before a command takes a node away, if the cluster would lose its quorum, a service or its fencing.

Pacemaker's commands never ask, and agents and scripts rely on that: DRBD's handlers call `stonith_admin` while a disk
waits. So a command asks only at a terminal. `--force` answers with yes.
"""

from __future__ import annotations

import sys

from crm.tools import exits
from crm.tools.command import Failure

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Final

    from crm.tools.cluster import Cluster
    from crm.tools.command import Given, Row

FORCE: Final[Row] = ("", "force", "", "")
"""The row of `--force`. It has no help, so that abbreviations of Pacemaker's options, such as `--f`, stay unique."""


def before_leaving(given: Given, cluster: Cluster, node: str, *, power: bool = False) -> None:
    """Raise Failure if the person declines. `power`: the node is switched off or reset."""
    if given.has("force") or not (sys.stdin.isatty() and sys.stderr.isatty()):
        return
    from crm.editing.review import leaving

    if lost := leaving.cost(cluster, [node], power=power):
        sys.stderr.write(f"{lost} Go on? (y/n) ")
        sys.stderr.flush()
        if sys.stdin.readline().strip().lower() not in ("y", "yes"):
            raise Failure("nothing was done; --force leaves this question out", exits.UNSAFE)
