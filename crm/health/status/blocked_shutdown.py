"""Notices about a shutdown or a standby that cannot finish.

Theory of operation. The policy engine's plan shows most causes at once: a stop that cannot run, or a fencing that
fails. Any other cause shows as silence: the node is still there, and no operation has run for `SILENCE_S`. An operation
that is under way is no finding, because its timeout ends it. The engine is asked only while a node is to be emptied.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from crm.admin.commands.resources import Cleanup
from crm.admin.verbs.unmanaged import left_alone_on
from crm.api.status_answer import StatusAnswer
from crm.cib.history import read_entry
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Remedy, Step
from crm.health.row import Level
from crm.health.status.steps import LOG, why
from crm.health.status.words import ended
from crm.policy.model import ClusterState, Node, Primitive
from crm.policy.reasons.facts import clock, last_words
from crm.policy.reasons.hands_off import why_hands_off
from crm.policy.values import parse_integer
lazy from crm.policy.explain import Explanation
lazy from crm.policy.reasons import shutdowns
lazy from crm.policy.reasons.held_up import held_up
lazy from crm.policy.schedule import Transition, schedule

SILENCE_S: Final = 90
"""Time without any operation after which a shutdown counts as stuck. An election and a fencing take less."""
_Cause = tuple[str, Remedy]
"""Sentences, and their remedy."""


def read(state: ClusterState, about: StatusAnswer, fencings: Sequence[Finding]) -> Iterator[Finding]:
    """Yield a notice for each cause that holds a node up.

    `about`: the daemon's report; empty for a file. `fencings`: the notices about nodes whose fencing does not succeed.
    """
    emptied = [
        node for node in state.nodes if node.online and (_leaves(node) or (node.standby and left_alone_on(node)))
    ]
    if not emptied:
        return
    transition = schedule(state.cib, state.now, masked=False)
    for node in emptied:
        causes = _holders(transition, node)
        if _leaves(node):
            causes = causes or _in_plan(transition, node, fencings) or (_silence(state, node, about) if about else [])
        for text, remedy in causes:
            beginning = f"The {'shutdown' if node.shutdown else 'standby'} of {node.name} waits."
            yield Finding(Code.NODE_HELD_UP, Level.WARNING, node.name, f"{beginning} {text}", remedy)


def _leaves(node: Node) -> bool:
    """Return whether a node has asked to shut down. A guest also has that mark while its container is to stop."""
    return node.shutdown and node.attributes.get("shutdown", "0") != "0"


def _holders(transition: Transition, node: Node) -> list[_Cause]:
    text = "Let the cluster manage it again, or stop it by hand and type"
    found = (each for each in held_up(transition) if each.node == node.name)
    return [(str(each), Step(text, Cleanup(each.holder, refresh=True))) for each in found]


def _in_plan(transition: Transition, leaving: Node, fencings: Sequence[Finding]) -> list[_Cause]:
    node = transition.state.nodes[leaving.index]
    if stuck := shutdowns.unstoppable(transition, node):
        return [_unstoppable(transition.state, stuck[0], node)]
    awaited = shutdowns.awaited_fencing(transition, node)
    return [*{each.cause: each.remedy for each in fencings if each.subject in awaited}.items()]


def _unstoppable(state: ClusterState, rsc: Primitive, node: Node) -> _Cause:
    if rsc.blocked:
        text, words = why_hands_off(state, rsc, rsc.config_id, with_command=False), last_words(state, rsc, node)
        remedy = Step("Stop it by hand, and type", Cleanup(rsc.config_id, refresh=not rsc.failed))
        return ended(f"{text}: {words}" if words else text), remedy
    engine = Explanation.of(state.cib, state.now)
    return engine.why_restarts(engine.state.by_id[rsc.id])[0], why(rsc.config_id)


def _silence(state: ClusterState, node: Node, about: StatusAnswer) -> list[_Cause]:
    leaves = (rsc for rsc in state.all_resources if isinstance(rsc, Primitive))
    if any(rsc.pending_operation and rsc.pending_node is not None and rsc.pending_node.online for rsc in leaves):
        return []
    entries = map(read_entry, state.cib.iterfind("status/node_state/lrm/lrm_resources/lrm_resource/lrm_rsc_op"))
    ends = (each.last_rc_change + (parse_integer(each.xml.get("exec-time")) or 0) // 1000 for each in entries)
    since = max((parse_integer(node.attributes["shutdown"]) or 0, *ends))
    if state.now - since < SILENCE_S:
        return []
    text = f"No operation has run since {clock(since)}."
    if not about.dc:
        text += " There is no DC."
    elif awaited := about.in_flight:
        text += f" The DC waits for {awaited[0]}."
    return [(text, Step(f"The log of {about.dc or node.name} has the details", LOG))]
