"""Tells the failed actions from the probes that only say where a resource cannot be running."""

from __future__ import annotations

from typing import Final

from crm.policy.model import ClusterState, FailedOp

_MISSING: Final = (2, 5)
"""OCF's exit codes for settings that do not fit this node, and for software that is not installed."""
_NO_AGENT: Final = 7
"""Execution status of an operation whose agent is not installed."""


def finds_no_software(failed: FailedOp) -> bool:
    """Return whether this is a probe that found the software or its settings missing on a node."""
    entry = failed.entry
    return entry.is_probe and (entry.rc in _MISSING or entry.status == _NO_AGENT)


def failed_actions(state: ClusterState) -> list[FailedOp]:
    """Return the failures that `crm_mon` lists."""
    return [failed for failed in state.failed_ops if not finds_no_software(failed)]
