"""Names the unlogged tables of PostgreSQL that a change of the primary would empty."""

from collections.abc import Callable, Iterable, Iterator

from lxml.etree import _Element

from agents.common import known_agents
from agents.common.ipc.errors import ApiError
from crm.admin.commands.risks import Risk, RiskCode
from crm.admin.verbs.replicas import data_loss
from crm.admin.verbs.target import Target
from crm.policy.replicas import records
lazy from crm.admin.verbs.replicas import databases


def emptied(cib: _Element, steps: Callable[[], Iterable[data_loss.Step]], cluster: Target) -> Iterator[Risk]:
    """Yield the risks. `steps` is only called if a primary has such rows, because a plan takes time."""
    if cib.find(f"configuration/resources//*[@type='{known_agents.POSTGRESQL.type}']") is None:
        return
    for data in (each for each in data_loss.replicated(cib) if each.agent == records.POSTGRESQL):
        try:
            seen = databases.sights(cluster, data)
        except ApiError:  # A user may switch over without the right to read attributes.
            continue
        if not any(seen[node.name].unlogged for node in data.primaries if node.name in seen):
            continue
        for other, node in data_loss.promotions(cib, steps()):
            if other.name == data.name and node not in other.primaries:
                text = f"{data.name} has rows in unlogged tables. These tables are empty when {node.name} takes over."
                yield Risk(RiskCode.DURABILITY_LOWERED, data.clone.id, text)
