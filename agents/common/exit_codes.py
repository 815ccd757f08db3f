"""Names the exit codes of resource agents, in Pacemaker's words.

This module imports nothing, so that the policy engine and the alerts can use it, too.
"""

from typing import Final

TEXTS: Final = {
    0: "ok",
    1: "error",
    2: "invalid parameter",
    3: "unimplemented feature",
    4: "insufficient privileges",
    5: "not installed",
    6: "not configured",
    7: "not running",
    8: "promoted",
    9: "promoted (failed)",
    190: "degraded",
    191: "promoted (degraded)",
    193: "unknown",
}
"""Texts by exit code. 193 means that there is no result yet."""
