"""Find out what the cluster loses when a command takes nodes away: its quorum, services, or the fencing of other nodes.

Commands that take a node away call this module first, and put the answer into their question. `--force` answers the
question with yes. Without a terminal and without `--force`, the command refuses and prints the question.

A service that the cluster leaves alone, as in maintenance, does not move. It runs on if only the node's daemons end. It
dies with the node's power, and starts nowhere else.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection
from copy import deepcopy
from typing import TYPE_CHECKING, Final

from crm.cib import connections
from crm.editing.review import plan, unwatched
from crm.editing.review.unwatched import MAX_NAMED
from crm.policy.reasons.words import listed
from crm.verbs import data_loss, fence_reach, hands_off, nodes, quorum
from crm.verbs.documents import DocumentTarget
from crm.verbs.resources import state_in
from crm.verbs.target import read

if TYPE_CHECKING:
    from lxml import etree

    from crm.verbs.target import Target

ESCALATION: Final = "The shutdown waits for that until shutdown-escalation, and the node then counts as lost."


def cost(target: Target, leaving: Collection[str], *, power: bool = False) -> str:
    """Return sentences about what is lost when these nodes leave the cluster. `power`: they are switched off or reset.

    Empty if the others keep their quorum, take over all services, and can still fence each other.
    """
    answer, cib = quorum.messaging(target, "quorum"), read(target)
    dying = left_alone(cib, leaving, power=True) if power else ""
    no_quorum = quorum.lost_without(answer, cib, leaving)
    services = lost_services(cib, leaving, power=power)
    found = (no_quorum, services, dying, "" if no_quorum else lost_fencing(cib, leaving))
    return " ".join(filter(None, found))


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
    held = [(node, leaf) for node in state.nodes if node.name in leaving for leaf in hands_off.left_alone_on(node)]
    return unwatched.sentence(state, held, power=power) if held else ""


def lost_services(
    cib: etree._Element,
    leaving: Collection[str],
    *,
    standby: bool = False,
    power: bool = False,
    found: plan.Plan | None = None,
) -> str:
    """Return sentences about services of these nodes that would stop everywhere, or would lose data. Empty if none.

    If the last online nodes leave, the result is empty, because this is how a cluster is stopped. `standby`: the nodes
    do not leave, but go on standby. Then the last online nodes are treated like others, except in a cluster of one
    node. `power`: the nodes are switched off or reset, so no service can delay that. `found`: the plan of their
    standby, if the caller has it.
    """
    known = {str(node.get("uname")) for node in cib.iterfind("configuration/nodes/node")}
    online = {str(state.get("uname")) for state in cib.iterfind("status/node_state[@crmd='online']")}
    if not (online - set(leaving) or (standby and len(known) > 1)):
        return ""
    if found is None:
        left = deepcopy(cib)
        for name in known.union(connections.remote_nodes(cib)) & set(leaving):
            nodes.standby(DocumentTarget(left, check=False), name)
        found = plan.of(cib, left, limit=None)
    if found is None:
        return ""
    ending = [each.name for each in found.disturbed if each.ends and (power or not found.holds(each.name))]
    held = [] if power else [str(each) for each in found.held if each.node in leaving]
    late = ESCALATION if held and not standby else ""
    texts = (stopping("No other node", ending), *held, late, found.unwatched, data_loss.of(cib, found.steps))
    return " ".join(filter(None, texts))


def ended_by(cib: etree._Element, verb: Callable[[DocumentTarget], object]) -> str:
    """Return a sentence about running services that no node could run after a change. Empty if there are none.

    `verb` makes the change on a document. Services that the change itself stops or deletes do not count.
    """
    changed = deepcopy(cib)
    verb(DocumentTarget(changed, check=False))
    found = plan.of(cib, changed, limit=None)
    if found is None:
        return ""
    ending = [each.name for each in found.disturbed if each.ends and not each.meant and not found.holds(each.name)]
    return " ".join(filter(None, (stopping("After this change no node", ending), found.unwatched)))


def stopping(subject: str, names: list[str]) -> str:
    services = list(dict.fromkeys(names))
    if not services:
        return ""
    named = ", ".join(services) if len(services) <= MAX_NAMED else listed(services, MAX_NAMED)
    return f"{subject} can run {named}: {'it stops' if len(services) == 1 else 'they stop'}."
