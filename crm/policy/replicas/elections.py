"""Gives forecasts the promotion scores that agents will set during a transition.

To the policy engine, no score means no promotion. But some agents give a score only when it is needed:

- `ocf:heartbeat:mariadb` elects a standby when the primary is gone, if at most one instance is missing.
- `ocf:linbit:drbd` with `remove_master_score_if_peer_primary` sets its score when the primary is gone.
  A node for which its handler has reserved the promoted role gets a score when it starts.
- `ocf:heartbeat:redis` gives a score to each instance that starts, whatever its data, unless it has
  `wait_last_known_master`. The last primary gets a higher one.
- `ocf:vigil:PostgreSQL` and `ocf:vigil:MariaDB` give a score to each instance that starts and that the record names.
"""

from collections.abc import Iterator
from typing import Final

from crm.policy.model import ClusterState, Node, Primitive, Role
from crm.policy.replicas import copies, keepers, records
from crm.policy.replicas.copies import Copies
lazy from crm.policy.schedule import Transition

ELECTED: Final = 1000
ELIGIBLE: Final = 1


def elects_late(data: Copies) -> bool:
    """Return whether a healthy standby has no promotion score."""
    return data.agent == records.MARIADB or (data.agent == records.DRBD and records.drbd_hides_score(data.parameters))


def scores_after(transition: Transition) -> Iterator[tuple[Node, str, str]]:
    """Yield node, name and value of the scores that the agents set if a transition leaves them without a primary."""
    plan = transition.plan
    for data in copies.read(transition.state):
        if any(plan.next_role[each.index] is Role.PROMOTED for each in data.instances):
            continue
        places = [node for each in data.instances if (node := plan.node[each.index]) is not None]
        for node, score in _scores(data, places).items():
            yield node, f"master-{data.name}", str(score)


def may_get_score(state: ClusterState, rsc: Primitive, node: Node) -> bool:
    """Return whether an instance that starts may get a score, besides those of `scores_after`.

    It does not if the records say that another node has newer data.
    """
    data = next((each for each in copies.read(state, rsc.top) if each.name == rsc.config_id), None)
    if data is None:
        return True
    if data.agent in (records.REDIS, *records.KEEPERS, records.FOLDERS) or data.bans or data.primaries:
        return False
    behind = data.agent == records.PGSQL and data.on(node).progress is records.Progress.BEHIND
    return not behind and data.last_primary in (None, node)


def _scores(data: Copies, places: list[Node]) -> dict[Node, int]:
    """Return the new scores. `places`: the nodes that run an instance after the transition."""
    if data.agent == records.REDIS:
        last = data.last_primary
        waits = last is not None and data.parameters.get("wait_last_known_master") in records.TRUE
        starting = [node for node in places if node not in data.running and (node is last or not waits)]
        return {node: ELECTED if node is last else ELIGIBLE for node in starting}
    if data.agent in (*records.KEEPERS, records.FOLDERS):
        record = keepers.record_of(data.state, data.name)
        names = record.entitled if record else (data.parameters.get("first_primary", ""),)
        starting = [node for node in places if node not in data.running or data.running[node].failed]
        return {node: ELECTED + (node.name == names[0]) for node in starting if node.name in names}
    if data.bans:
        return {node: ELECTED for node in places if data.ban_of(node) is None}
    if not elects_late(data) or not data.primaries:
        return {}
    standbys = [node for node in data.standbys if node in places]
    if data.agent == records.DRBD:
        return dict.fromkeys(standbys, ELECTED)
    # A demoted primary that runs on takes part in the election, and can win it again.
    if not standbys or len(standbys) < data.clone.clone_max - 1 or any(node in places for node in data.primaries):
        return {}
    return {max(standbys, key=lambda node: data.on(node).progress.is_safe): ELECTED}
