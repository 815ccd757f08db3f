"""Defines the text in which a member keeps the outages that nobody was told yet, and passes them to other members.

An outage is told some seconds after it was seen. A crm may restart in that time, and the next DC may have started only
since. The availability record cannot serve for this, because it also has the outages that are left untold on purpose.

The text is one JSON object. Its times are by the writer's clock, and `now_ms` is the time of writing.
"""

import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from crm.health.alerts.downtimes import Downtime
from crm.health.availability.recorder import Onset

_FLAGS: Final = ("certain", "crashed", "stalled", "unconfirmed")


def encode(gaps: Mapping[str, Downtime], now_ms: int) -> str:
    rows = [
        [
            *(part, each.fault, each.begin_ms, *each.onset, each.seen_until_ms or each.end_ms or now_ms),
            [name for name in _FLAGS if getattr(each, name)],
        ]
        for part, each in gaps.items()
    ]
    return json.dumps({"now_ms": now_ms, "gaps": rows})


def decode(text: str, now_ms: int | None = None) -> dict[str, Downtime]:
    """Return the gaps of a text by primitive, without the damaged ones.

    `now_ms`: the own time, if another member has just written the text. The times are then converted to this clock.
    """
    with suppress(ValueError, RecursionError):
        match json.loads(text):
            case {"now_ms": int(written_ms), "gaps": list(rows)}:
                shift_ms = 0 if now_ms is None else now_ms - written_ms
                return dict(filter(None, (_gap(row, shift_ms) for row in rows)))
    return {}


def _gap(row: object, shift_ms: int) -> tuple[str, Downtime] | None:
    match row:
        case [str(part), str(fault), int(begin_ms), int(worked_ms), int(down_ms), int(until_ms), list(flags)]:
            return part, Downtime(
                begin_ms + shift_ms,
                fault=fault,
                earlier=Onset(worked_ms + shift_ms, down_ms + shift_ms),
                seen_until_ms=until_ms + shift_ms,
                certain="certain" in flags,
                crashed="crashed" in flags,
                stalled="stalled" in flags,
                unconfirmed="unconfirmed" in flags,
            )
    return None
