"""Moves a primitive that keeps failing, if it has no `migration-threshold` (spec: Series of failures).

Pacemaker restarts it on the same node for ever. A ban would leave it stopped once it has failed everywhere, and so
would a negative score. So the other nodes get a bonus instead.
"""

from typing import Final

from crm.cib.records import failure_times
from crm.policy.model import Cause, Kind, Node, Primitive
lazy from crm.policy.assign.state import Run

SERIES: Final = 5
SERIES_S: Final = 600
MAX_SERIES: Final = 2
"""Further series on a node do not count. A service that fails everywhere must not drag its group around for ever."""
BONUS: Final = 100_000


def prefer_calm_nodes(run: Run, leaf: Primitive) -> None:
    if not leaf.fail_counts or "migration-threshold" in leaf.meta or leaf.failure_ignored:
        return
    if leaf.outermost.kind >= Kind.CLONE or leaf.is_connection or leaf.standard.lower() == "stonith":
        return
    # Only a recovery moves it. Where it runs well again, its past does not count.
    calm = () if leaf.failed else leaf.active_nodes
    series = {
        node: _series(leaf, node) for node, count in leaf.fail_counts.items() if count >= SERIES and node not in calm
    }
    worst = max(series.values(), default=0)
    cause = Cause("crash-loop", leaf.id, ", ".join(node.name for node, count in series.items() if count == worst))
    together = [run.tables[each.index] for each in leaf.outermost.leaves()]
    for node in list(run.tables[leaf.index]):
        if all(table.get(node, 0) >= 0 for table in together) and (fewer := worst - series.get(node, 0)):
            run.add(leaf, node, fewer * BONUS, cause)


def _series(leaf: Primitive, node: Node) -> int:
    """Return how often the monitors have failed `SERIES` times within `SERIES_S` on a node."""
    counts = (name for name in node.attributes if name.startswith(f"fail-count-{leaf.id}#monitor_"))
    times = sorted(
        at for name in counts for at in failure_times.read(node.attributes, name.removeprefix("fail-count-"))
    )
    found = 0
    while len(times) >= SERIES:
        is_series = times[SERIES - 1] - times[0] <= SERIES_S
        found += is_series
        del times[: SERIES if is_series else 1]
    return min(found, MAX_SERIES)
