"""Finds promotable clones whose standbys run, but could not replace the primary, whatever their agent."""

from collections.abc import Collection, Iterator

from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Remedy, Step
from crm.health.row import Level
from crm.policy.model import Clone, ClusterState, Node, Resource, Role
from crm.policy.reasons.words import listed
from crm.policy.replicas import copies, elections, records
from crm.policy.values import add_scores, parse_score
lazy from crm.policy.constraints.read import read_constraints  # Most statuses do not need the constraints.


def read(state: ClusterState, explained: Collection[str]) -> Iterator[Finding]:
    """Yield a finding for each such clone. `explained`: the clones whose standbys have a finding with the cause."""
    for clone in state.all_resources:
        if not (isinstance(clone, Clone) and clone.promotable) or clone.id in explained:
            continue
        standbys = _standbys(clone)
        if standbys and not any(_score(state, clone, *each) >= 0 for each in standbys) and not _elects(state, clone):
            name, nodes = clone.outermost.id, listed([node.name for _, node in standbys])
            text = f"No standby of {name} could be promoted: its agent gives {nodes} no promotion score of 0 or more."
            remedy = Remedy(
                Step("Check whether the standby follows the primary."),
                Step(
                    "the agent must set the score in each monitor",
                    f"crm help {Code.NO_PROMOTABLE_STANDBY}",
                    condition="If it does",
                ),
            )
            yield Finding(Code.NO_PROMOTABLE_STANDBY, Level.WARNING, name, text, remedy)


def _standbys(clone: Clone) -> list[tuple[Resource, Node]]:
    """Return the instances beside a primary, with their nodes. A clone in the middle of a change has none."""
    leaves = clone.leaves()
    primaries = {node for leaf in leaves for node in leaf.promoted_on}
    if not primaries or any(leaf.pending_operation or leaf.failed or not leaf.managed for leaf in leaves):
        return []
    placed = ((each, node) for each in clone.children for leaf in each.leaves()[:1] for node in leaf.active_nodes)
    return [(each, node) for each, node in placed if node.online and not node.is_guest and node not in primaries]


def _elects(state: ClusterState, clone: Clone) -> bool:
    """Return whether the agent gives its scores only in an election. Its standbys are judged by their data."""
    keepers = (*records.KEEPERS, records.FOLDERS)
    return any(elections.elects_late(data) or data.agent in keepers for data in copies.read(state, clone))


def _score(state: ClusterState, clone: Clone, instance: Resource, node: Node) -> int:
    """Return the agent's score. Some sites give the scores by location constraints instead."""
    names = ((leaf.history_name or leaf.id, leaf.config_id) for leaf in instance.leaves())
    texts = (node.attributes.get(f"master-{own}", node.attributes.get(f"master-{base}")) for own, base in names)
    given = [parse_score(text) or 0 for text in texts if text is not None]
    score = sum(given) if given else -1
    if score < 0:
        for each in read_constraints(state).locations.records:
            if each.role is Role.PROMOTED and each.resource in (clone, instance):
                score = add_scores(score, each.scores.get(node, 0))
    return score
