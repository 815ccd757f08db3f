"""Keeps a lasting fault from filling the disk with one line of the log.

Each kind of line may appear `BURST` times at once, and then once every `INTERVAL_S`. A line that follows a gap says how
many were left out. Warnings and errors are of one kind if they differ only in numbers, such as a duration or a port.
Names and addresses keep them apart, so one fault never hides another. Lines for debugging are not limited.
"""

import logging
import re
import time
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

BURST: Final = 30
INTERVAL_S: Final = 60
MAX_KINDS: Final = 512
"""Number of kinds that are remembered. The one that has not appeared for the longest time is forgotten."""
_NUMBER: Final = re.compile(r"(?<![\w.])(?<![^\s]-)\d+(?:\.\d+)?(?!\w|\.\d)|\b0x[0-9a-f]+")


@dataclass(slots=True)
class _Budget:
    lines: float
    at_s: float
    left_out: int = 0


class LogLimit(logging.Filter):
    """The filter for the handler of a daemon's log."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        super().__init__()
        self._clock = clock
        self._budgets: OrderedDict[int, _Budget] = OrderedDict()

    def filter(self, record: logging.LogRecord) -> bool:
        if record.levelno < logging.INFO:
            return True
        try:
            text = record.getMessage()
        except Exception:  # the handler reports a wrong call
            return True
        kind = _NUMBER.sub("", text) if record.levelno >= logging.WARNING else text
        budget = self._budget(hash((record.name, record.levelno, kind)))
        if budget.lines < 1:
            budget.left_out += 1
            return False
        budget.lines -= 1
        if budget.left_out:
            record.msg, record.args = f"{text} ({budget.left_out} such lines were left out)", None
        elif budget.lines < 1:
            record.msg, record.args = f"{text} (from now on, one such line every {INTERVAL_S} s)", None
        budget.left_out = 0
        return True

    def _budget(self, kind: int) -> _Budget:
        now_s = self._clock()
        budget = self._budgets.pop(kind, None) or _Budget(BURST, now_s)
        budget.lines, budget.at_s = min(BURST, budget.lines + (now_s - budget.at_s) / INTERVAL_S), now_s
        self._budgets[kind] = budget
        if len(self._budgets) > MAX_KINDS:
            self._budgets.popitem(last=False)
        return budget


def limit_log() -> None:
    """Limit the log that `logging.basicConfig` has set up."""
    for handler in logging.root.handlers:
        if not any(isinstance(each, LogLimit) for each in handler.filters):
            handler.addFilter(LogLimit())
