"""Tells the failed actions from the probes that only say where a resource cannot be running."""

from crm.policy.model import ClusterState, FailedOp


def finds_no_software(failed: FailedOp) -> bool:
    """Return whether this is a probe that found the software or its settings missing on a node."""
    return failed.entry.finds_no_software


def failed_actions(state: ClusterState) -> list[FailedOp]:
    """Return the failures that `crm_mon` lists."""
    return [failed for failed in state.failed_ops if not finds_no_software(failed)]
