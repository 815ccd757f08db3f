"""Chooses the agents that get the weight of their daemon, and takes it away again (`agents.common.process.cpu_weight`).

Nobody knows where an unknown agent ends and its service begins, so it keeps the normal weight. A known one has the
weight for `LIMIT_S`, and only `AT_ONCE` have it together. So agents that run away cannot starve the machine.
"""

import asyncio
import contextlib
import os
from typing import Final

from agents.common.process import cpu_weight
from agents.runner.paths import SHIPPED_PROVIDER
from agents.types import Operation, Standard

LIMIT_S: Final = 2.0
AT_ONCE: Final = 4
"""Recurring operations and others are counted separately, so that monitors take nothing from a recovery."""
WITH_CHILDREN: Final = frozenset(
    (
        *((SHIPPED_PROVIDER, name) for name in ("Addresses", "IPaddr", "TrackFile", "VirtualMAC")),
        ("heartbeat", "IPaddr2"),
    )
)
"""Agents that start only tools such as `ip`, and the announcement of an address. These have the weight, too."""
ALONE: Final = frozenset(
    (SHIPPED_PROVIDER, name) for name in ("Check", "Folders", "MariaDB", "Notify", "PostgreSQL", "ServiceCheck")
)
"""Agents that start keepers and the commands of users only in new sessions."""
CLASSES: Final = frozenset((Standard.STONITH, Standard.SYSTEMD))
"""Classes whose commands start no service themselves."""


class Priority:
    """The weight of one run of an agent. `holders` has those that count against the same limit."""

    def __init__(self, holders: set[Priority], *, with_children: bool) -> None:
        self._holders = holders
        self._with_children = with_children
        self._pid = 0
        self._timer: asyncio.TimerHandle | None = None

    def begin(self, pid: int) -> None:
        """Raise an agent that has just been started in a new session."""
        self._pid = pid
        self._holders.add(self)
        self._timer = asyncio.get_running_loop().call_later(LIMIT_S, self._withdraw)
        cpu_weight.set_session(pid, cpu_weight.NICE)
        if self._with_children:
            self._set_nice(cpu_weight.NICE)
        else:
            cpu_weight.raise_process(pid)

    def end(self) -> None:
        """Note the end of the agent. It must not be reaped yet, because its id could belong to another process then."""
        if self._timer is not None:
            self._timer.cancel()
        # The announcement of an address outlives its agent, and clients wait for it.
        if self in self._holders and not self._with_children:
            self._withdraw()
        self._holders.discard(self)

    def _withdraw(self) -> None:
        self._holders.discard(self)
        cpu_weight.set_session(self._pid, 0)
        self._set_nice(0)

    def _set_nice(self, nice: int) -> None:
        with contextlib.suppress(OSError):
            os.setpriority(os.PRIO_PGRP if self._with_children else os.PRIO_PROCESS, self._pid, nice)


def for_tool() -> Priority | None:
    """Return the favour for a short tool that a recovery waits for; None if this process is not raised."""
    return Priority(set(), with_children=False) if cpu_weight.is_raised() else None


class Priorities:
    """The raised agents of one daemon."""

    def __init__(self) -> None:
        self._holders: dict[bool, set[Priority]] = {False: set(), True: set()}

    def of(self, operation: Operation) -> Priority | None:
        """Return the favour for an agent that starts now; None if it gets the normal weight."""
        agent, holders = operation.agent, self._holders[operation.interval_ms > 0]
        name = agent.provider, agent.type
        known = agent.standard in CLASSES or name in WITH_CHILDREN or name in ALONE
        if not known or len(holders) >= AT_ONCE or not cpu_weight.is_raised():
            return None
        return Priority(holders, with_children=name in WITH_CHILDREN)
