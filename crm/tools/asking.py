"""Asks a person before a command costs the cluster its quorum, a service or its fencing.

Pacemaker's commands never ask, and agents and scripts rely on that: DRBD's handlers call `stonith_admin` while a disk
waits. So a command asks only at a terminal. `--force` answers with yes.
"""

from __future__ import annotations

import os
import sys

from crm.tools import exits
from crm.tools.command import Failure

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Final, TypeVar

    from crm.tools.cluster import Cluster
    from crm.tools.command import Given, Row

    T = TypeVar("T")

FORCE: Final[Row] = ("", "force", "", "")
"""The row of `--force`. It has no help, so that abbreviations of Pacemaker's options, such as `--f`, stay unique."""


def before_leaving(given: Given, cluster: Cluster, node: str, *, power: bool = False) -> None:
    """Raise Failure if the person declines. `power`: the node is switched off or reset."""
    if _may_ask(given):
        from crm.editing.review import leaving

        _ask(leaving.cost(cluster, [node], power=power))


def before_change(given: Given, cluster: Cluster, verb: Callable[[Cluster], object]) -> None:
    """Raise Failure if a change leaves a running service without a node, and the person declines.

    `verb` makes the change. This function tries it on a copy of the CIB.
    """
    if not _may_ask(given):
        return
    from crm.editing.review import leaving
    from crm.verbs.documents import DocumentTarget
    from crm.verbs.target import read

    if not isinstance(cluster, DocumentTarget):  # A change of a file or a shadow stops nothing.
        _ask(leaving.ended_by(read(cluster), verb))


def change(given: Given, cluster: Cluster, verb: Callable[[Cluster], T]) -> T:
    """Make a change, after the question of `before_change`."""
    before_change(given, cluster, verb)
    return verb(cluster)


def _may_ask(given: Given) -> bool:
    # An agent that its author runs by hand has a terminal, too.
    by_agent = "OCF_RESOURCE_INSTANCE" in os.environ
    at_terminal = all(stream is not None and stream.isatty() for stream in (sys.stdin, sys.stderr))
    return at_terminal and not by_agent and not given.has("force")


def _ask(lost: str) -> None:
    if lost:
        sys.stderr.write(f"{lost} Go on? (y/n) ")
        sys.stderr.flush()
        if sys.stdin.readline().strip().lower() not in ("y", "yes"):
            raise Failure("nothing was done; --force leaves this question out", exits.UNSAFE)
