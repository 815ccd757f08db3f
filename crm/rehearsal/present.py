"""Find what is wrong before any fault. A rehearsal gives no all-clear while there is something."""

from __future__ import annotations

from collections.abc import Iterator

from crm.policy.model import ClusterState, Primitive
from crm.rehearsal.play import Stage
from crm.rehearsal.votes import Votes
from crm.verbs.status.headline import Health, health, services
from crm.verbs.status.read import read


def services_down(present: ClusterState, start: Stage) -> tuple[str, ...]:
    """Return the services that `crm status` calls down when the pending actions are done (`start`).

    A service that is down after a failure counts even if it is about to start. The next attempt may fail as well.
    """
    failing = {rsc.outermost.id for rsc in present.all_resources if isinstance(rsc, Primitive) and rsc.fail_counts}
    found = [each.id for each in services(read(start.cib, None, present.now)) if health(each) is Health.DOWN]
    at_present = services(read(present.cib, None, present.now)) if failing else ()
    found += [each.id for each in at_present if each.id in failing and health(each) in (Health.DOWN, Health.BUSY)]
    return tuple(dict.fromkeys(found))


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
    for device in sorted(start.defects.devices):
        yield f"the fence device {device} does not work"
