"""Find what is wrong before any fault. A rehearsal gives no all-clear while there is something."""

from collections.abc import Iterator

from crm.forecast.rehearsal.fault_simulation import Stage
from crm.forecast.rehearsal.votes import Votes
from crm.health.row import Health
from crm.health.status.read import of_state
from crm.health.status.services import health, services
from crm.policy.model import ClusterState, Primitive


def services_down(present: ClusterState, idle: ClusterState) -> tuple[str, ...]:
    """Return the services that `crm status` calls down when the pending actions are done (`idle`).

    A service that is down after a failure counts even if it is about to start. The next attempt may fail as well.
    """
    failing = {rsc.outermost.id for rsc in present.all_resources if isinstance(rsc, Primitive) and rsc.fail_counts}
    retried = _subjects(present, Health.DOWN, Health.BUSY) & failing if failing else set()
    return tuple(sorted(_subjects(idle, Health.DOWN) | retried))


def _subjects(state: ClusterState, *wanted: Health) -> set[str]:
    status = of_state(state, state.cib, None, causes=False, stalls=False)
    return {each.id for each in services(status) if health(each) in wanted}


def handicaps(state: ClusterState, start: Stage, votes: Votes) -> Iterator[str]:
    """Yield a sentence for each part of the cluster that the rehearsal does without."""
    for node in state.nodes:
        if node.name in start.unfenced:
            yield f"{node.name} is lost and not fenced"
        elif not node.online and not node.is_guest:
            yield f"{node.name} is offline"
    silent = () if votes.standing is None else votes.standing.silent
    if names := sorted(name for name in start.nodes if votes.ids[name] in silent):
        yield f"the tie-breaker does not answer {', '.join(names)}"
    for device, failures in sorted(start.survey.known.failures.items()):
        if members := sorted(start.nodes.intersection(failures)):
            where = "" if len(members) == len(start.nodes) else f" from {', '.join(members)}"
            yield f"the fence device {device} does not work{where}"
