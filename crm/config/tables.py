"""Replace the watchdog or the tie-breaker in a vigil.toml, and keep everything else as it is written."""

from __future__ import annotations

import json
import tomllib
from collections.abc import Mapping
from typing import Any, Final

from crm.config.adopt import blocks
from crm.config.loading import loads
from crm.config.places import key_lines
from crm.config.problems import ConfigError, Problem

WATCHDOG: Final = "watchdog"
TIE_BREAKER: Final = "quorum.tie_breaker"


def with_table(text: str, table: str, values: Mapping[str, Any], where: str = "vigil.toml") -> str:
    """Return the text with these values. The watchdog keeps its other keys. Raise ConfigError if that is impossible."""
    document = tomllib.loads(text)
    own = blocks(text, (table, f"{table}.groups", f"{table}.heuristics"))
    dropped = {number for start, end in own for number in range(start, end)}
    if table == WATCHDOG:
        values = {**document.get(WATCHDOG, {}), **values}
    elif document.get("quorum", {}).get("two_node"):  # It would let both halves go on, whatever the tie-breaker says.
        dropped.add(key_lines(text).get("quorum.two_node", 0) - 1)
    lines = [*text.splitlines(), *(() if own else ("", ""))]
    place = own[0][0] if own else len(lines) - 1
    pairs = "".join(f"{key} = {json.dumps(value, ensure_ascii=False)}\n" for key, value in values.items())
    lines[place] = f"[{table}]\n{pairs}"
    changed = "\n".join(line for at, line in enumerate(lines) if at == place or at not in dropped).rstrip() + "\n"
    try:
        tomllib.loads(changed)
    except tomllib.TOMLDecodeError:
        raise ConfigError(where, [Problem(0, table, f"expected a table that begins with [{table}]")]) from None
    loads(changed, where)
    return changed
