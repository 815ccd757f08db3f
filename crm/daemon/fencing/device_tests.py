"""Tests fence devices from the members that would have to use them.

Theory of operation. The monitor of a device's resource runs on one node, and that may be the node which the device is
for. So it says little about the day of need. A test runs the agent's `monitor` on one member after the other, since
many devices permit only one session. Different devices are tested at the same time. A member that was not reached in
time counts as failed, unless enough others have succeeded.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Sequence
from typing import Final

from agents.types import ExecStatus, OperationResult
from crm.daemon.base.clock import now_ms
from fencing.core import HOPELESS
from fencing.devices import Device

ENOUGH: Final = 2
"""Number of members from which a device has to work. One of them survives the loss of any node."""
LIMIT_MS: Final = 50_000
"""Time for all tests of a device. A client waits a minute for its answer."""
MONITOR_MS: Final = LIMIT_MS // ENOUGH
"""Time for the test from one member, unless the device has `pcmk_monitor_timeout`."""

Monitor = Callable[[Device, str, int], Awaitable[OperationResult]]
"""Function that runs the `monitor` of a device on a member, within a time limit in milliseconds."""


async def results_of(device: Device, members: Sequence[str], monitor: Monitor, good: Collection[str]) -> dict[str, str]:
    """Return for each tested member why the device fails from there; "" if it works.

    `members`: those that may use it. `good`: members that need no test, since the device is known to work there.
    """
    targets = device.hosts | device.plugs.keys()
    found: dict[str, str] = {}
    end_ms = now_ms() + LIMIT_MS
    # A member that the device is only for would never use it.
    for member in [name for name in members if targets != {name.lower()}]:
        if list(found.values()).count("") >= ENOUGH:
            break
        found[member] = "" if member in good else await _failure(device, member, monitor, end_ms)
    return found


async def _failure(device: Device, member: str, monitor: Monitor, end_ms: int) -> str:
    rule = device.rule("monitor")
    end_ms = min(end_ms, now_ms() + (rule.timeout_ms or MONITOR_MS))
    failure = "the tests from other members have used up the time"
    for _ in range(rule.retries):
        if (left_ms := end_ms - now_ms()) <= 0:
            break
        try:
            async with asyncio.timeout(left_ms / 1000 + 1):  # A member that hangs does not end its agent.
                result = await monitor(device, member, left_ms)
        except TimeoutError:
            return f"{member} does not answer"
        if result.ok:
            return ""
        failure = result.exit_reason or f"the agent ended with {result.rc}"
        if result.status in HOPELESS or result.status is ExecStatus.TIMEOUT:
            break
    return failure
