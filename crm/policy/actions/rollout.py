"""Lets a new definition of a bundle's containers, such as a new image, reach its replicas one by one (spec: Rollout).

Theory of operation. Pacemaker restarts all replicas at once, so a wrong image ends the whole service. Here one outdated
replica restarts in each transition, the promoted ones last. The others wait while any replica changes, and for as long
as a renewed one has a failure. The rule needs no memory, so a new DC goes on with it.
"""

from collections.abc import Callable, Iterator
from typing import Final

from crm.policy.decision_limit import MAX_ROUNDS
from crm.policy.model import Assignment, Bundle, ClusterState, Primitive, Replica, Role

RECHECK_S: Final = 10
"""When the DC decides again in a rollout that needs more rounds than one event gets."""


def waiting_containers(
    state: ClusterState, assignment: Assignment, is_outdated: Callable[[Primitive], bool]
) -> dict[Primitive, Primitive]:
    """Return the containers that keep their old definition for now, each with the container that it waits for."""
    waiting: dict[Primitive, Primitive] = {}
    if not state.quorate and state.options.no_quorum_policy == "stop":
        return waiting
    for bundle in (each for each in state.resources if isinstance(each, Bundle)):
        replicas = [each for each in bundle.replicas if all(part.managed for part in _parts(each))]
        outdated = [each for each in replicas if is_outdated(each.container)]
        # A replica with a new address or port cannot go on in its old container.
        if not outdated or any(part and is_outdated(part) for each in outdated for part in (each.ip, each.connection)):
            continue
        failed = {each.resource for each in state.failed_ops if not each.ignored}
        broken = [each for each in bundle.replicas if each not in outdated and not failed.isdisjoint(_parts(each))]
        changing = [each for each in replicas if any(_changes(part, assignment) for part in _parts(each))]
        first = (broken or changing or sorted(outdated, key=_is_promoted))[0]
        serving = (each for each in outdated if all(part.active_nodes for part in _parts(each)))
        later = (each for each in serving if each is not first and not _changes(each.container, assignment))
        waiting.update((each.container, first.container) for each in later)
        if not broken and 2 * len(replicas) > MAX_ROUNDS:
            state.config.changes.append(state.now + RECHECK_S)
    return waiting


def _parts(replica: Replica) -> Iterator[Primitive]:
    return filter(None, (replica.container, replica.ip, replica.connection, replica.inner))


def _changes(part: Primitive, assignment: Assignment) -> bool:
    """Return whether a resource starts, stops, moves or is recovered anyway."""
    node = assignment.node[part.index]
    return part.failed or part.changing is not None or list(part.active_nodes) != ([] if node is None else [node])


def _is_promoted(replica: Replica) -> bool:
    return replica.inner is not None and replica.inner.role is Role.PROMOTED
