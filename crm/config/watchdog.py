"""Check the settings of a node's watchdog, and compute its timeout."""

from crm.config.model import Watchdog
from crm.config.problems import Problems
from crm.config.sections import TimersSection, WatchdogSection

LEAST_TIMEOUT_MS = 5000
"""Minimum timeout that is derived from the failover time. A crashed crm must be running again in half of it."""


def resolve_watchdog(given: WatchdogSection, timers: TimersSection | None, problems: Problems) -> Watchdog:
    """Check the watchdog's settings, and compute a timeout that is not given.

    The kernel's devices count whole seconds, and other nodes rely on the exact time.
    """
    timeout_ms = given.timeout_ms or timeout_for(timers.failover_ms if timers else None)
    if given.device.startswith("/dev/") and timeout_ms % 1000:
        problems.add("watchdog.timeout_ms", f"expected whole seconds for a device, got {timeout_ms}")
    if not given.device and given.model_fields_set - {"device"}:
        problems.add("watchdog.device", "expected the device, such as /dev/watchdog, since other keys of it are set")
    return Watchdog(given.device, timeout_ms, given.on_quorum_loss, given.on_crm_loss, given.on_disk_loss)


def timeout_for(failover_ms: int | None) -> int:
    """Return the timeout for a wanted failover time: as long as that, in whole seconds, between 5 and 10 seconds."""
    default_ms = Watchdog().timeout_ms
    if failover_ms is None:
        return default_ms
    return min(default_ms, max(LEAST_TIMEOUT_MS, -(-failover_ms // 1000) * 1000))
