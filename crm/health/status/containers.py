"""Says how the containers of each Compose project are, as its node has last told it."""

from collections.abc import Iterator, Sequence

from agents.common.foreign_text import printable
from crm.health.checks.results import Results
from crm.health.status.model import ContainerStatus
from crm.policy.model import ClusterState


def read(state: ClusterState, results: Results) -> Iterator[ContainerStatus]:
    """Yield the containers on the nodes that run their unit. A result that is too old says nothing."""
    for check in results.checks:
        if check.has_result and (found := results.of(check).containers):
            units = (each for each in state.all_resources if each.id == check.subject)
            for unit in (
                each for each in units if any(check.node == node.name for node in each.leaves()[0].active_nodes)
            ):
                for name, text in sorted(found.items()):
                    yield ContainerStatus(unit.outermost.id, check.node, printable(name), printable(text))


def describe(containers: Sequence[ContainerStatus]) -> Iterator[str]:
    for each in containers:
        yield f"{each.service}: {each.name} on {each.node} {each.state}"
        yield from (f"    {printable(line)}" for line in each.log)
