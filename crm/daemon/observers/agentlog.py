"""Writes the output of agents to the node's log and its events.

Theory of operation. Each run with output becomes one record, `agent_said`, with the lines that
`agents.runner.diagnosis.agent_output` selected. A recurring operation that repeats its output (numbers aside) is
recorded once an hour: an agent that complains every ten seconds must not push everything else out of the log. Mere
information counts as a detail among the events. It still goes to the log, where people look for it.
"""

import logging
import re
from collections.abc import Callable, Mapping
from typing import Any, Final

from agents.runner.diagnosis import agent_output
from agents.types import Operation, OperationResult
from crm.cib.records.reprobes import LOOK, Keep
from crm.core.events import words

AGAIN_MS: Final = 3_600_000
"""Time after which repeated output of a recurring operation is recorded again."""
REMEMBERED: Final = 10_000
"""Number of operations whose last output is remembered."""
_NUMBERS: Final = re.compile(r"\d+")

_log = logging.getLogger("vigil.agents")


class AgentLog:
    """Records the output of agents. `record` is the journal's method; `now_ms` is a monotonic clock."""

    def __init__(
        self, record: Callable[[str, Mapping[str, Any]], Mapping[str, Any]], now_ms: Callable[[], int]
    ) -> None:
        self.record = record
        self._now_ms = now_ms
        self._last: dict[tuple[str, str, int], tuple[str, int]] = {}

    def on_result(self, operation: Operation, result: OperationResult) -> None:
        """Record the output of a run that has ended."""
        key = (operation.resource, operation.action, operation.interval_ms)
        if not result.stderr:
            self._last.pop(key, None)
            return
        lines = agent_output.lines(result.stderr)
        repeats = operation.interval_ms or operation.meta.get(f"CRM_meta_{LOOK}") == Keep.NOTHING
        if not lines or (repeats and self._known(key, lines)):
            return
        failed = agent_output.failed(operation, result)
        levels = {line.level for line in lines}
        level = next(
            (level for level in (agent_output.ERROR, agent_output.WARNING) if level in levels), agent_output.INFO
        )
        fields = {
            "operation": operation.action,
            "resource": operation.resource,
            "interval_ms": operation.interval_ms,
            "ok": not failed,
            "level": level,
            "lines": [line.text for line in lines],
        }
        record = self.record("agent_said", fields)
        if words.is_detail(record):
            _log.info("%s", words.line(record))

    def _known(self, key: tuple[str, str, int], lines: tuple[agent_output.Line, ...]) -> bool:
        """Return whether a recurring operation or a check had the same output within the last hour."""
        text, now = _NUMBERS.sub("#", "\n".join(line.text for line in lines)), self._now_ms()
        last, at = self._last.pop(key, ("", 0))
        again = text == last and now - at < AGAIN_MS
        self._last[key] = (text, at if again else now)
        if len(self._last) > REMEMBERED:
            del self._last[next(iter(self._last))]
        return again
