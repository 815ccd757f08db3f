"""Updates a status after some resources have changed, without reading all others again."""

from collections import Counter
from dataclasses import replace

from crm.health.row import Health
from crm.health.status.model import ClusterStatus
from crm.health.status.services import everything, health
from crm.health.status.verdict import judged


def merged(old: ClusterStatus, part: ClusterStatus) -> ClusterStatus:
    """Return `old` with the resources of the newer status `part`.

    Data about the whole cluster also come from `part`, except notices and bans, which need the whole configuration.
    """
    fresh = {read.id: read for read in part.resources}
    # An excerpt may lack the colocations that tell the parts of a service.
    resources = tuple(
        replace(fresh[read.id], part_of=read.part_of, accessory=read.accessory) if read.id in fresh else read
        for read in old.resources
    )
    names = {each.id.partition(":")[0] for each in everything(part.resources)}
    running = Counter(node for read in everything(resources) if not read.children for node in read.nodes)
    failures = [*(each for each in old.failures if each.resource not in names), *part.failures]
    counts = [*(each for each in old.fail_counts if each.resource not in names), *part.fail_counts]
    status = replace(
        part,
        found=old.found,
        bans=old.bans,
        resources=resources,
        nodes=tuple(replace(node, running=running[node.name]) for node in part.nodes),
        failures=tuple(sorted(failures, key=lambda each: each.when)),
        fail_counts=tuple(counts),
        standbys=(*(each for each in old.standbys if each.resource not in fresh), *part.standbys),
    )
    return judged(status)


def is_enough(old: ClusterStatus, new: ClusterStatus) -> bool:
    """Return whether a merged status is right without a look at the whole configuration.

    The cause of a stop can lie in any other resource or constraint. The notices are those of `old`, so the facts
    behind them must be the same.
    """
    down = any(health(each) is Health.DOWN for each in new.resources)
    return not (has_reasons(old) or has_reasons(new) or down) and _facts(old) == _facts(new)


def has_reasons(status: ClusterStatus) -> bool:
    """Return whether a status says why a resource does not run. A change of any other resource may change that."""
    return any(each.reason for each in everything(status.resources))


def _facts(status: ClusterStatus) -> tuple[object, ...]:
    nodes = [node.state for node in status.nodes]
    unmet = [(each.node, each.kind, each.subject) for each in status.checks if each.state in ("unmet", "unknown")]
    return (
        status.quorate,
        status.dc,
        status.acceptances,
        nodes,
        unmet,
        {*status.failures, *status.fail_counts, *status.standbys, *status.fencing},
    )
