"""Names the conditions of the promise, and finds those that a running server breaks (sans-I/O)."""

from collections.abc import Mapping
from typing import Final

WAITING: Final = {
    "rpl_semi_sync_master_timeout": str(10**12),
    "rpl_semi_sync_master_wait_point": "AFTER_SYNC",
    "rpl_semi_sync_master_wait_no_slave": "1",
}
"""With these, the server never gives up waiting for a standby, and shows nobody a commit that is not confirmed."""
FLUSH: Final = "innodb_flush_log_at_trx_commit"
DURABLE: Final = {"sync_binlog": "1", FLUSH: "1", "gtid_strict_mode": "1", "binlog_format": "ROW"}
"""The keeper sets these back."""
OF_A_PRIMARY: Final = DURABLE | {FLUSH: "3"}
"""With 3, InnoDB flushes the end of a commit, too. So a crash recovery takes back none of which a client was told."""
MARKED_EVENTS: Final = "replicate_events_marked_for_skip"
_DYNAMIC_FILTERS: Final = ("Do_DB", "Ignore_DB", "Do_Table", "Ignore_Table", "Wild_Do_Table", "Wild_Ignore_Table")
_REPLICA_FILTERS: Final = (*_DYNAMIC_FILTERS, "Rewrite_DB", "Ignore_Server_Ids", "Do_Domain_Ids", "Ignore_Domain_Ids")
UNFILTERED: Final = {MARKED_EVENTS: "REPLICATE", **{f"replicate_{name.lower()}": "''" for name in _DYNAMIC_FILTERS}}
"""A standby sets these before it connects."""
LOG_DAYS: Final = 10
"""The age at which binary logs expire, unless the site has chosen a limit. Debian's option files have the same."""
_LOG_LIMITS: Final = ("expire_log", "binlog_expire", "max_binlog_total", "binlog_space")
"""The beginnings of the options that limit the binary log. The server accepts shortened names."""
_READERS: Final = "slave_connections_needed_for_purge"


def log_limits(options: Mapping[str, str], release: tuple[int, ...]) -> dict[str, int]:
    """Return what the option files lack for a binary log that does not grow for ever."""
    limits = {} if any(name.startswith(_LOG_LIMITS) for name in options) else {"expire_logs_days": LOG_DAYS}
    if release >= (11, 4) and _READERS not in options:
        limits[_READERS] = 0  # With the default of 1, nothing expires on a standby, because no replica reads its log.
    return limits


def durable(*, promoted: bool) -> Mapping[str, str]:
    return OF_A_PRIMARY if promoted else DURABLE


def lowered(values: Mapping[str, str], *, promoted: bool = False) -> dict[str, str]:
    """Return the variables that have a weaker value than the role needs, with that value."""
    needed = durable(promoted=promoted)
    return {name: values[name] for name in needed if values[name] not in (needed[name], OF_A_PRIMARY[name])}


def replica_filters(values: Mapping[str, str], replica: Mapping[str, str]) -> dict[str, str]:
    """Return the settings with which a standby leaves transactions out. `replica`: the row of SHOW SLAVE STATUS."""
    found = {f"replicate_{name.lower()}": replica.get(f"Replicate_{name}", "") for name in _REPLICA_FILTERS}
    found[MARKED_EVENTS] = "" if values[MARKED_EVENTS] == "REPLICATE" else values[MARKED_EVENTS]
    return {name: value for name, value in found.items() if value}


def log_filters(status: list[dict[str, str]]) -> dict[str, str]:
    """Return the settings with which the binary log lacks transactions. `status`: the rows of SHOW MASTER STATUS."""
    if not status:
        return {"log_bin": "OFF"}  # The server gives its log up if it cannot begin a new file.
    return {name.lower(): status[0][name] for name in ("Binlog_Do_DB", "Binlog_Ignore_DB") if status[0][name]}


def text_of(found: Mapping[str, str]) -> str:
    return ", ".join(f"{name}={value}" for name, value in found.items())
