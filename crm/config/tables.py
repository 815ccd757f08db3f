"""Replace the watchdog, the tie-breaker or the timers in a vigil.toml, and keep everything else as it is written."""

from collections.abc import Mapping
from typing import Any, Final

import tomlkit

from crm.config import document
from crm.config.loading import loads

WATCHDOG: Final = "watchdog"
TIE_BREAKER: Final = "quorum.tie_breaker"
TIMERS: Final = "timers"


def with_table(text: str, table: str, values: Mapping[str, Any], where: str = "vigil.toml") -> str:
    """Return the text with these values. The watchdog keeps its other keys. Raise ConfigError if that is impossible."""
    tables: Any = document.parse(text)
    if table == WATCHDOG and WATCHDOG in tables:
        document.update(tables[WATCHDOG], values)
    elif table == WATCHDOG:
        document.put(tables, WATCHDOG, dict(values))
    elif table == TIMERS:
        _set_deadtime(tables, values["deadtime_ms"])
    else:
        _set_tie_breaker(tables, values)
    changed = document.dump(tables)
    loads(changed, where)
    return changed


def _set_deadtime(tables: Any, deadtime_ms: int) -> None:
    """Set the deadtime, and let the times that follow from it do so again. A longer wait at the start stays."""
    if TIMERS not in tables:
        document.put(tables, TIMERS, {"deadtime_ms": deadtime_ms})
        return
    timers = tables[TIMERS]
    document.update(timers, {"deadtime_ms": deadtime_ms})
    for name in ("failover_ms", "keepalive_ms", "warntime_ms", "initdead_ms"):
        if name in timers and (name != "initdead_ms" or timers[name] < 3 * deadtime_ms):
            document.remove(timers, name)


def _set_tie_breaker(tables: Any, values: Mapping[str, Any]) -> None:
    if "quorum" not in tables:
        tables["quorum"] = tomlkit.table(is_super_table=True)
    quorum = tables["quorum"]
    if quorum.get("two_node"):  # It would let both halves go on, whatever the tie-breaker says.
        document.remove(quorum, "two_node")
    document.put(quorum, "tie_breaker", dict(values))
