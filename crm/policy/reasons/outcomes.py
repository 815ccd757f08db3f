"""Describes the results of operations in words."""

from typing import Final

from agents.common.exit_codes import TEXTS

_EXIT: Final = TEXTS | {9: "promoted and failed", 191: "promoted and degraded"}
"""Words for the OCF exit codes. Sentences have them in parentheses, so they need none of their own."""
_OUTCOMES: Final = {
    2: "timed out",
    4: "execution error",
    7: "agent not installed",
    10: "no secrets",
    12: "not connected",
}
"""Words for some statuses of an operation. For all others, the exit code is described."""


def outcome(rc: int, status: int = 0) -> str:
    """Return the result of an operation by its exit code and its status."""
    return _OUTCOMES.get(status) or _EXIT.get(rc, f"exit code {rc}")
