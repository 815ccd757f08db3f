"""The time-outs of poison pills, and how they follow from one another.

A watcher feeds the watchdog only if it has read its mailbox since it last fed it. So a node that hangs, or can no
longer read its disk, is reset no later than

  2 * watchdog

after the pill was written. The reason: the last read that missed the pill began before the pill was written. The node
may have paused between that read and the feeding after it, but for less than one time-out, or it would have been reset.
And the watchdog expires one time-out after that feeding. `msgwait` is the time after which a pill counts as successful,
and must not be shorter. A node that reads the pill obeys within `loop`.

The fencing time-out of the cluster must leave enough time for `msgwait` and for the disk itself: `needed_s`.
"""

from dataclasses import dataclass
from typing import Final

WATCHDOG_S: Final = 10
ALLOCATE_S: Final = 2
LOOP_S: Final = 1
MSGWAIT_WATCHDOGS: Final = 2
ROOM_PERCENT: Final = 20
"""Additional time of a fence action in percent of msgwait, for opening and writing the disks."""
MAX_S: Final = 3600


@dataclass(frozen=True, slots=True)
class Times:
    """The time-outs in the disk's header, in whole seconds.

    `allocate_s`: time after which a newly taken slot is read again, in case two nodes took it at the same time.
    """

    watchdog_s: int = WATCHDOG_S
    msgwait_s: int = MSGWAIT_WATCHDOGS * WATCHDOG_S
    loop_s: int = LOOP_S
    allocate_s: int = ALLOCATE_S

    @property
    def safe_msgwait_s(self) -> int:
        """Time to wait for a pill to work. A shorter time in the disk's header does not count."""
        return max(self.msgwait_s, MSGWAIT_WATCHDOGS * self.watchdog_s)

    @property
    def needed_s(self) -> int:
        """Shortest time limit in seconds with which a fence action can succeed."""
        return self.safe_msgwait_s * (100 + ROOM_PERCENT) // 100 + 1


def derive(
    watchdog_s: int | None = None,
    msgwait_s: int | None = None,
    loop_s: int | None = None,
    allocate_s: int | None = None,
) -> Times:
    """Return all time-outs. A missing one gets its default. That of msgwait depends on the watchdog's time-out."""
    watchdog = WATCHDOG_S if watchdog_s is None else watchdog_s
    return Times(
        watchdog_s=watchdog,
        msgwait_s=MSGWAIT_WATCHDOGS * watchdog if msgwait_s is None else msgwait_s,
        loop_s=LOOP_S if loop_s is None else loop_s,
        allocate_s=ALLOCATE_S if allocate_s is None else allocate_s,
    )


def problems(times: Times) -> list[str]:
    """Return the problems of the time-outs, one sentence each."""
    found = []
    for name, value in (("watchdog", times.watchdog_s), ("msgwait", times.msgwait_s), ("loop", times.loop_s)):
        if not 1 <= value <= MAX_S:
            found.append(f"the {name} time-out is {value} s, expected 1 to {MAX_S}")
    if not 0 <= times.allocate_s <= MAX_S:
        found.append(f"the allocate time-out is {times.allocate_s} s, expected 0 to {MAX_S}")
    if times.msgwait_s < MSGWAIT_WATCHDOGS * times.watchdog_s:
        found.append(
            f"msgwait is {times.msgwait_s} s, and a node with a watchdog of {times.watchdog_s} s may live for "
            f"{MSGWAIT_WATCHDOGS * times.watchdog_s} s after a pill was written: expected at least that"
        )
    if times.loop_s * 2 > times.watchdog_s:
        found.append(
            f"the loop time-out is {times.loop_s} s: a watchdog of {times.watchdog_s} s would not be fed in time, "
            f"expected at "
            "most half of it"
        )
    return found
