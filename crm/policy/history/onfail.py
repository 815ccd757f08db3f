"""Finds the reaction to a failed operation: the effect of `on-fail`, and the role that remains possible afterwards.

Spec: On-fail.
"""

from typing import Final

from crm.cib.history import NOT_INSTALLED
from crm.policy.history.dependency_outages import is_failed_check
from crm.policy.model import ClusterState, HistoryEntry, Node, NodeKind, OnFail, Primitive, Role
from crm.policy.values import parse_integer

_VALUES: Final = {
    "block": OnFail.BLOCK,
    "fence": OnFail.FENCE,
    "standby": OnFail.STANDBY,
    "ignore": OnFail.IGNORE,
    "nothing": OnFail.IGNORE,
    "migrate": OnFail.BAN,
    "stop": OnFail.STOP,
    "restart": OnFail.RESTART,
    "restart-container": OnFail.RESTART_CONTAINER,
    "demote": OnFail.DEMOTE,
}


def on_fail(state: ClusterState, rsc: Primitive, node: Node, entry: HistoryEntry) -> OnFail:
    """Return the reaction to a failed operation: the configured one if it is valid, else the default.

    `_after_untried_stop` decides about a stop that was not tried.
    """
    if rsc.id in state.tolerated and is_failed_check(rsc, entry):
        return OnFail.IGNORE
    _, meta = state.operations.meta(rsc, entry.operation, entry.interval_ms)
    text = meta.get("on-fail")
    value = _VALUES.get(text.lower()) if text is not None else None
    if value is OnFail.FENCE and not state.options.fencing_enabled:
        value = OnFail.STOP
    elif value is OnFail.RESTART_CONTAINER and rsc.launcher is None:
        value = None
    connects_remote = rsc.remote_node is not None and rsc.remote_node.kind is NodeKind.REMOTE
    if connects_remote and not entry.is_probe and entry.operation != "start":
        if not rsc.managed:
            return OnFail.STOP
        return OnFail.RESET_REMOTE if value is None else value
    if value is not None:
        return value
    if rsc.launcher is not None:
        return OnFail.RESTART_CONTAINER
    if entry.operation == "stop":
        untried = entry.status == NOT_INSTALLED
        reaction = _after_untried_stop(node, entry) if untried else OnFail.FENCE
        return reaction if reaction is not OnFail.FENCE or state.options.fencing_enabled else OnFail.BLOCK
    return OnFail.RESTART


def _after_untried_stop(node: Node, entry: HistoryEntry) -> OnFail:
    """Return the reaction to a stop that was not tried: the agent is missing or not executable, or says that its
    service is not installed.

    The resource may still be active, so it must not start elsewhere. But fencing the node would interrupt everything
    else there. So the resource is blocked until somebody has installed the agent and cleaned up.

    Nothing may run on a node that has shut down. So the stop is tried again after the node has asked to shut down: the
    agent may be back, for example after an upgrade of its package. If it is still missing then, the node is fenced.
    An absent node is fenced only if the resource is still active there, as for any other resource.
    """
    if not node.shutdown or not node.online:
        return OnFail.BLOCK
    asked_s = parse_integer(node.attributes.get("shutdown"))
    tried_since = asked_s is None or entry.last_rc_change > asked_s
    return OnFail.FENCE if tried_since else OnFail.RESTART


def role_after_failure(rsc: Primitive, entry: HistoryEntry, reaction: OnFail) -> Role:
    if reaction is OnFail.STOP:
        return Role.STOPPED
    if reaction is OnFail.RESET_REMOTE and rsc.reconnect_interval_ms:
        return Role.STOPPED
    return Role.UNPROMOTED if entry.operation == "promote" else Role.STARTED
