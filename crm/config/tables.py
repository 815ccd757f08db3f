"""Replace the watchdog or the tie-breaker in a vigil.toml, and keep everything else as it is written."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import tomlkit

from crm.config import document
from crm.config.loading import loads

WATCHDOG: Final = "watchdog"
TIE_BREAKER: Final = "quorum.tie_breaker"


def with_table(text: str, table: str, values: Mapping[str, Any], where: str = "vigil.toml") -> str:
    """Return the text with these values. The watchdog keeps its other keys. Raise ConfigError if that is impossible."""
    tables: Any = document.parse(text)
    if table == WATCHDOG and WATCHDOG in tables:
        document.update(tables[WATCHDOG], values)
    elif table == WATCHDOG:
        document.put(tables, WATCHDOG, dict(values))
    else:
        _set_tie_breaker(tables, values)
    changed = document.dump(tables)
    loads(changed, where)
    return changed


def _set_tie_breaker(tables: Any, values: Mapping[str, Any]) -> None:
    if "quorum" not in tables:
        tables["quorum"] = tomlkit.table(is_super_table=True)
    quorum = tables["quorum"]
    if quorum.get("two_node"):  # It would let both halves go on, whatever the tie-breaker says.
        document.remove(quorum, "two_node")
    document.put(quorum, "tie_breaker", dict(values))
