"""Answers queries about the state of messaging, as documents for JSON."""

from typing import Any

from messaging.membership.node import Node
from messaging.quorum import forecast, risks
from messaging.quorum import votes as arithmetic
from messaging.quorum.risk import Risk
from messaging.wire.messages import RowFlag


def status(node: Node) -> dict[str, Any]:
    """Return the state of this node and its view, for `query("status")`."""
    return {
        "node": {"id": node.me.node_id, "name": node.me.name, "incarnation": node.me.incarnation},
        "phase": node.membership.phase.value,
        "view": None if node.view is None else node.view.summary(),
        "view_changes": node.membership.view_changes,
        "crm_attached": node.crm.attached,
        "received": node.ordering.received,
        "retained": node.ordering.retained,
    }


def peers(node: Node, now_ms: int) -> list[dict[str, Any]]:
    """Return the state of each other node, and when each link last heard it, for `query("links")`."""
    answer = []
    for node_id, name in sorted(node.names.items()):
        if node_id == node.me.node_id:
            continue
        alive = node.detector.alive.get(node_id)
        answer.append(
            {
                "id": node_id,
                "name": name,
                "state": "dead" if alive is None else "late" if alive.late else "alive",
                "silent_ms": None if alive is None else now_ms - alive.heard_ms,
                "stream": node.streams.has(node_id),
                "links": {} if alive is None else {str(k): now_ms - at for k, at in sorted(alive.links.items())},
            }
        )
    return answer


def standing(node: Node) -> forecast.Standing:
    """Return the present quorum state, from which a forecast starts."""
    rows = node.matrix.rows()
    seen = {node_id for node_id, row in rows.items() if row.flags & RowFlag.SEEN_ALL}
    rules = node.config.quorum
    roll = node.membership.roll
    return forecast.Standing(
        node.config.votes,
        rules.expected_votes,
        arithmetic.in_force(rules.rules(), roll.current, node.config.votes),
        roll,
        frozenset(seen),
        silent=frozenset(node_id for node_id, row in rows.items() if row.flags & RowFlag.TIE_BREAKER_SILENT),
        excused=node.evidence.excused,
        off=node.membership.voters.off,
        would_wait=frozenset(node.config.votes if node.membership.last_node.would_wait else ()),
    )


def find_risks(node: Node, trouble: str) -> tuple[Risk, ...]:
    """Return a sentence for each problem that may cost the quorum at the next fault.

    `trouble`: why this node's tie-breaker does not answer.
    """
    members = node.view.member_ids if node.view else frozenset()
    # A node that has just left or died is still known for a deadtime. Its connection is missing for a good reason.
    gone = {node_id for node_id, row in node.matrix.direct.items() if row.flags & RowFlag.LEAVING}
    gone.update(node.detector.late())
    unconnected = [
        name
        for node_id, name in sorted(node.names.items())
        if node_id in node.detector.alive and node_id not in members | gone and not node.streams.has(node_id)
    ]
    if not (unconnected or any(row.flags & RowFlag.TIE_BREAKER_SILENT for row in node.matrix.rows().values())):
        return ()  # This runs every few seconds, and the standing is needed only for these two.
    return risks.find(standing(node), node.names, members, trouble, unconnected)


def quorum(node: Node) -> dict[str, Any]:
    """Return the state of quorum and its settings, for `query("quorum")`."""
    view = node.view
    rules = node.config.quorum
    votes = node.config.votes
    members = view.member_ids if view else frozenset()
    roll = node.membership.roll
    in_force = arithmetic.in_force(rules.rules(), roll.current, votes)
    return {
        "standing": forecast.standing_document(standing(node)),
        "names": {str(node_id): name for node_id, name in node.names.items()},
        "members": sorted(members),
        "electorate": [node.names.get(node_id, str(node_id)) for node_id in roll.current.members],
        "electorate_changes": roll.pending is not None or node.membership.voters.wish is not None,
        "quorate": view.quorate if view else False,
        "reason": view.reason if view else "no view yet",
        "expected_votes": roll.current.expected,
        "present_votes": sum(votes[node_id] for node_id in members if node_id in roll.current.members),
        "configured_votes": rules.expected_votes,
        "votes": {node.names[node_id]: count for node_id, count in votes.items()},
        "two_node": in_force.two_node,
        "wait_for_all": in_force.wait_for_all,
        "seen_all": node.membership.seen_all,
        "auto_tie_breaker": rules.auto_tie_breaker,
        "last_man_standing": rules.last_man_standing,
        "allow_downscale": rules.allow_downscale,
        "tie_breaker": rules.tie_breaker.kind.value,
        "evidence": node.evidence.holds,
        "evidence_at": [
            node.names.get(node_id, str(node_id))
            for node_id, row in sorted(node.matrix.rows().items())
            if row.flags & RowFlag.EVIDENCE
        ],
        "preferred": bool(members) and min(votes) in members,
        "network": {"found": node.network_state.word.value, "cut_off": node.network_state.cut_off},
    }
