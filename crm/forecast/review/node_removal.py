"""Find out what the cluster loses when a command takes nodes away: services, or the fencing of other nodes.

A service that the cluster leaves alone, as in maintenance, does not move. It runs on if only the node's daemons end. It
dies with the node's power, and starts nowhere else.
"""

import time
from collections.abc import Collection
from copy import deepcopy
from typing import Final

from lxml import etree

from crm.admin.verbs import nodes, unmanaged
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.fence import fence_reach
from crm.admin.verbs.nodes import configured
from crm.admin.verbs.resources import state_in
from crm.forecast.review import plan, unmonitored
from crm.forecast.review.unmonitored import MAX_NAMED
from crm.policy.reasons.words import listed

ESCALATION: Final = "The shutdown waits for that until shutdown-escalation, and the node then counts as lost."


def lost_fencing(cib: etree._Element, leaving: Collection[str]) -> str:
    """Return a sentence about nodes whose fence devices only the leaving nodes may use. Empty if there are none."""
    now_s = int(time.time())
    after = fence_reach.endangered(cib, now_s, leaving)
    before = fence_reach.endangered(cib, now_s) if after else []
    return fence_reach.warning([node for node in after if node not in before])


def left_alone(cib: etree._Element, leaving: Collection[str], *, power: bool = False) -> str:
    """Return a sentence about the services of these nodes that the cluster will not move. Empty if there are none.

    `power`: the nodes are switched off or reset.
    """
    state = state_in(cib)
    held = [(node, leaf) for node in state.nodes if node.name in leaving for leaf in unmanaged.left_alone_on(node)]
    return unmonitored.sentence(state, held, power=power) if held else ""


def as_standby(cib: etree._Element, leaving: Collection[str]) -> plan.Plan | None:
    """Return what the cluster does if these nodes go on standby."""
    left = deepcopy(cib)
    for name in configured(cib, leaving):
        nodes.standby(DocumentTarget(left, check=False), name)
    return plan.of(cib, left, limit=None)


def lost_services(
    cib: etree._Element,
    leaving: Collection[str],
    *,
    standby: bool = False,
    power: bool = False,
    found: plan.Plan | None = None,
) -> str:
    """Return sentences about services of these nodes that would stop everywhere. Empty if none.

    If the last online nodes leave, the result is empty, because this is how a cluster is stopped. `standby`: the nodes
    do not leave, but go on standby. Then the last online nodes are treated like others, except in a cluster of one
    node. `power`: the nodes are switched off or reset, so no service can delay that. `found`: the plan of their
    standby, if the caller has it.
    """
    known = {str(node.get("uname")) for node in cib.iterfind("configuration/nodes/node")}
    online = {str(state.get("uname")) for state in cib.iterfind("status/node_state[@crmd='online']")}
    if not (online - set(leaving) or (standby and len(known) > 1)):
        return ""
    found = found or as_standby(cib, leaving)
    if found is None:
        return ""
    ending = [each.name for each in found.disturbed if each.ends and (power or not found.holds(each.name))]
    held = [] if power else [str(each) for each in found.held if each.node in leaving]
    late = ESCALATION if held and not standby else ""
    texts = (stopping("No other node", ending), *held, late, found.unwatched)
    return " ".join(filter(None, texts))


def stopping(subject: str, names: list[str]) -> str:
    """Return a sentence about services that `subject` cannot run. Empty if there are none."""
    services = list(dict.fromkeys(names))
    if not services:
        return ""
    named = ", ".join(services) if len(services) <= MAX_NAMED else listed(services, MAX_NAMED)
    return f"{subject} can run {named}: {'it stops' if len(services) == 1 else 'they stop'}."
