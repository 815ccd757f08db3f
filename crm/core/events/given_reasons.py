"""Finds the reasons that people have given for their changes (`crm --reason`)."""

from collections.abc import Mapping
from typing import Any, Final

KINDS: Final = frozenset(("cib_changed", "remark"))
SHOWN_S: Final = 24 * 3600
"""Time in seconds for which the status shows a reason. `crm cib history` and the events keep it."""
MAX_SHOWN: Final = 3


def reason_in(client: str) -> str:
    """Return the reason that follows the name of a program: `crm (new kernel)`."""
    return client.partition(" (")[2].removesuffix(")")


class Recent:
    """The last different reasons. Each has its `text`, the node that it was given `on`, and `time_ms`.

    A remark also has its author in `by`, because no change of the configuration names that user.
    """

    def __init__(self) -> None:
        self.reasons: list[dict[str, Any]] = []

    def on_record(self, record: Mapping[str, Any]) -> None:
        """Take a record. Older ones may come later."""
        if record["event"] in KINDS and (text := record.get("text") or reason_in(str(record.get("by")))):
            new = {"text": text, "on": record.get("on") or record["node"], "time_ms": record["time_ms"]}
            new |= {"by": record["by"]} if record["event"] == "remark" and record.get("by") else {}
            last = {each["text"]: each for each in sorted((*self.reasons, new), key=_time_ms)}
            self.reasons = sorted(last.values(), key=_time_ms)[-MAX_SHOWN:]


def _time_ms(reason: Mapping[str, Any]) -> int:
    return int(reason["time_ms"])
