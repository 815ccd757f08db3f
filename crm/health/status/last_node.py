"""Recognises the only node that has returned, and names the command that lets it serve."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from agents.common.formats.replication_record import CONDITION, Condition
from crm.api.status_answer import StatusAnswer
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Remedy, Step
from crm.health.status.copy_findings import finding
from crm.policy.model import ClusterState, Node
from crm.policy.reasons.words import listed
from crm.policy.replicas import copies, records
from crm.policy.replicas.copies import Copies

COMMAND: Final = "crm cluster serve-alone"
BEHIND: Final = (Condition.BEHIND, Condition.DISCONNECTED, Condition.UNCONFIRMED)
"""The conditions of a sound copy that may lack rows of its last primary."""
_NO_SOURCE: Final = "no-source"


def absent(state: ClusterState, about: StatusAnswer) -> list[str]:
    """Return the other members if the node that answers sees none of them, else nothing."""
    if len(about.members) != 1:
        return []
    return [node.name for node in state.nodes if node.name != about.node and not node.is_remote]


def recorded(state: ClusterState) -> list[Copies]:
    """Return the databases, folders and volumes that wait for a person if the newest copy may be absent."""
    return [data for data in copies.read(state) if data.agent in (*records.KEEPERS, records.FOLDERS) or data.volume]


def waiting_copy(data: Copies) -> Node | None:
    """Return the node with the only copy of a volume that is there, if that may not serve unasked."""
    if not data.volume or data.primaries or len(data.running) != 1:
        return None
    (node,) = data.running
    return node if data.ban_of(node) or (data.score(node) or 0) <= 0 else None


def way_out(data: Copies, about: StatusAnswer) -> Step | None:
    """Return how a person lets the last copy of a volume serve, if no other node is there to have a newer one."""
    away = [node.name for node in data.state.nodes if not node.online and not node.is_remote]
    if not data.volume or data.primaries or not away or about.own_network:
        return None
    alone, node = absent(data.state, about), waiting_copy(data)
    if node is None and not (alone and not data.state.quorate):
        return None
    command = COMMAND if alone or node is None else f"crm data keep {data.volume} {node.name}"
    return Step(
        "one command serves the copy that is left. It first says what may be lost", command, condition=_if_off(away)
    )


def _if_off(away: Sequence[str]) -> str:
    return f"If you have made sure that {listed(away)} {'is' if len(away) == 1 else 'are'} off"


def advised(state: ClusterState, about: StatusAnswer, found: Sequence[Finding], *, quorate: bool) -> Iterator[Finding]:
    """Yield the findings. Those for which a lone node waits get the command in their remedy."""
    # Without its network this node would serve nobody, and the others probably run.
    away = [] if about.own_network else absent(state, about)
    handled = {data.clone.id for data in recorded(state)} if away else set()
    for each in (*found, *(_waiting_databases(state) if away and quorate else ())):
        if away and (each.code is Code.NO_QUORUM or (each.condition == _NO_SOURCE and each.subject in handled)):
            step = Step(
                "one command starts all services here. It first says what they may lose",
                COMMAND,
                condition=_if_off(away),
            )
            yield replace(each, remedy=Remedy(each.remedy, step))
        else:
            yield each
    for data in recorded(state) if quorate else ():
        if (node := waiting_copy(data)) and (way := way_out(data, about)):
            reason = f"no copy may serve: that of {node.name} may lack the last writes of the other node"
            yield finding(data, Code.REPLICA_BEHIND, reason, Remedy(Step("Bring the other node back."), way))


def _waiting_databases(state: ClusterState) -> Iterator[Finding]:
    """Yield a finding for each database whose only copy waits for an absent one. Folders have theirs."""
    for data in recorded(state):
        for node in data.running if data.agent in records.KEEPERS and not data.primaries else ():
            if node.attributes.get(CONDITION.format(data.name)) in (Condition.UNINFORMED, *BEHIND):
                reason = f"no copy may serve: {node.name} {data.on(node).text}"
                remedy = Step("Bring the newest copy back.")
                yield finding(data, Code.REPLICA_BEHIND, reason, remedy, condition=_NO_SOURCE)
