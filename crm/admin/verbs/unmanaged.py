"""Find out whether the cluster leaves a running resource alone: in maintenance, unmanaged or blocked.

A command that waits for a resource to stop checks this first, because otherwise it might wait forever. A command that
makes the cluster forget a node checks what runs on there.
"""

import time
from collections.abc import Iterator

from lxml.etree import _Element

from crm.policy import needs
from crm.policy.model import ClusterState, Node, Primitive
from crm.policy.reasons.facts import lineage
from crm.policy.reasons.hands_off import why_hands_off
from crm.policy.reasons.words import listed
from crm.policy.state import unpack
from crm.policy.values import truthy
lazy from crm.policy.reasons.held_up import held_up
lazy from crm.policy.schedule import schedule


def reason(cib: _Element, resource: str, node: str | None = None) -> str:
    """Return the reason why the cluster will not stop a resource. The text is empty if it will.

    `node`: only consider the resource on this node.
    """
    state = unpack(cib, int(time.time()))
    undecided = state.options.fencing_enabled and not state.has_fence_device
    for leaf in _leaves(state, resource):
        for place in leaf.active_nodes:
            left_alone = undecided or place.maintenance or leaf.blocked or not leaf.managed
            if left_alone and node in (None, place.name):
                return why_hands_off(state, leaf)
    return ""


def holds_up(cib: _Element, resource: str) -> str:
    """Return a sentence if the due stop of a resource waits for another one that the cluster leaves alone; else ""."""
    state = unpack(cib, int(time.time()))
    if not any(left_alone_on(node) for node in state.nodes):
        return ""
    own = {leaf.config_id for leaf in _leaves(state, resource)}
    found = held_up(schedule(cib, state.now))
    return next((str(each) for each in found if own.intersection(each.services)), "")


def starts_nothing(cib: _Element) -> str:
    """Return the reason why a running resource would not survive a restart. The text is empty if it would.

    Without quorum, resources may go on (`no-quorum-policy=freeze`), but the cluster starts none.
    """
    state = unpack(cib, int(time.time()))
    if state.quorate or state.options.no_quorum_policy == "ignore":
        return ""
    return f"this part of the cluster has no quorum (no-quorum-policy={state.options.no_quorum_policy})"


def stays_stopped(cib: _Element, resource: str) -> str:
    """Return why this running resource would not start again after a stop. The text is empty if it would."""
    state = unpack(cib, int(time.time()))
    lacking = needs.lacking(state)
    for leaf in _leaves(state, resource):
        if missed := lacking.get(leaf.outermost.id):
            return f"it needs {listed(missed)}, which {'is' if len(missed) == 1 else 'are'} down"
    return starts_nothing(cib)


def services_on(node: Node) -> list[Primitive]:
    """Return the services on a node, as far as the cluster knows. An absent node may still run them.

    Fence devices and connections to remote nodes are left out, because they end with the node's daemons.
    """
    return [
        leaf
        for leaf in node.running
        if isinstance(leaf, Primitive)
        and not (leaf.removed or leaf.is_connection or leaf.standard.lower() == "stonith")
    ]


def left_alone_on(node: Node) -> list[Primitive]:
    """Return the services of an online node that the cluster does not stop, even if the node leaves."""
    return [
        leaf for leaf in services_on(node) if node.online and (node.maintenance or leaf.blocked or not leaf.managed)
    ]


def how_to_end(state: ClusterState, node: Node, leaf: Primitive) -> str:
    """Return the command after which the cluster manages a service on this node again.

    Empty if no setting is the reason, but a failure, for example. `why_hands_off` says what helps then.
    """
    if state.options.maintenance_mode:
        return "crm maintenance off"
    if node.maintenance:
        return f"crm maintenance off {node.name}"
    set_by_hand = any(
        truthy(each.meta.get("maintenance")) or not truthy(each.meta.get("is-managed", "true"))
        for each in lineage(leaf)
    )
    return f"crm resource manage {leaf.config_id}" if set_by_hand else ""


def _leaves(state: ClusterState, resource: str) -> Iterator[Primitive]:
    """Yield the primitives that a resource consists of."""
    for each in state.all_resources:
        if not isinstance(each, Primitive):
            continue
        names, parent = {each.id, each.config_id}, each.parent
        while parent is not None:
            names.add(parent.id)
            parent = parent.parent
        if resource in names:
            yield each
