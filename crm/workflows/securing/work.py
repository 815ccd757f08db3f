"""Plans `crm cluster secure`: one step for each exposed resource.

Theory of operation. `STEPS` has a function for each kind of service. It asks the nodes, changes nothing, and returns a
`Work` with at most one planned switch, or raises ApiError. The user agrees to all of them at once. They run one after
the other, each with its own commit. A service that cannot be converted does not hold up the others.

Nothing is stored about the progress. A repeated command finds what is still exposed.
"""

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial, reduce
from typing import Final

from agents.common.ipc.errors import ApiError
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs import unmanaged, version_gate
from crm.admin.verbs.problems import NOT_SO, VerbError
from crm.admin.verbs.resources import find, state_in
from crm.admin.verbs.target import Target
from crm.cib.records import acceptances
from crm.config import releases
from crm.health import exposures
from crm.health.exposures import Exposure, Kind
from crm.policy import service_parts
from crm.policy.model import ClusterState
from crm.policy.replicas import copies
from crm.workflows.driver.plan import Action, Report, Run, Work
from crm.workflows.securing import databases, exports, ways
from crm.workflows.securing.request import Request, Subject

STEPS: Final[Mapping[Kind, Callable[[Subject], Work]]] = {
    Kind.DATABASE: databases.plan_with_keeper,
    Kind.REDIS: databases.plan_redis,
    Kind.EXPORT: exports.plan,
    Kind.VOLUME: ways.plan_volume,
    Kind.MACHINE: ways.plan_machine,
}
_NAME: Final = "the cluster"


def plan(target: Target, configuration: Configuration, request: Request) -> Work:
    """Return the work for all wanted services. Raise VerbError if a node is not ready, or no service is."""
    state, line = state_in(configuration.base), request.line(*request.names)
    wanted = _choose(state, request.names)
    if not wanted:
        _refuse_further_addresses(state, request)
        done = f"{', '.join(request.names) or _NAME}: nothing is left to encrypt or to close"
        return Work(_NAME, line, proof=lambda _: Report((done,)))
    if unready := list(_unready_nodes(target, state)):
        raise VerbError(NOT_SO, "\n".join(("nothing was changed", *unready, f"Then repeat:  {line}")))
    works, obstacles = [], []
    for name, kind in {each.resource: each.kind for each in wanted}.items():
        try:
            works.append(_plan_one(Subject(name, request, target, state), kind))
        except ApiError as error:
            obstacles.append(f"{name} stays as it is: {error.message}")
    if not works:
        raise VerbError(NOT_SO, "\n".join(obstacles))
    for edit in filter(None, (each.edit for each in works)):
        edit(configuration.root)
    return _join(line, works, obstacles, wanted)


def _join(line: str, works: Sequence[Work], obstacles: Sequence[str], wanted: Sequence[Exposure]) -> Work:
    """Return one work that performs those of all services in turn."""
    reports = [Report((), tuple(obstacles))]
    return Work(
        _NAME,
        line,
        steps=tuple(step for each in works for step in each.steps),
        questions=tuple(question for each in works for question in each.questions),
        actions=tuple(Action(" ".join(each.steps), partial(_perform, each, reports), "") for each in works),
        proof=lambda _: reduce(Report.followed_by, reports),
        warnings=(*(warning for each in works for warning in each.warnings), *obstacles),
        settled=frozenset().union(*(each.settled for each in works)),
        facts=tuple(each.cause for each in wanted),
        risks=tuple(risk for each in works for risk in each.risks),
    )


def _choose(state: ClusterState, names: tuple[str, ...]) -> list[Exposure]:
    """Return the exposures of the named resources. Without names: all that nobody has accepted."""
    found = exposures.find(state)
    if names:
        members = _members(state, names)
        return [each for each in found if each.resource in members]
    accepted = acceptances.read(state.cib, int(time.time()))
    return [each for each in found if each.finding.id not in accepted]


def _members(state: ClusterState, names: tuple[str, ...]) -> set[str]:
    inside = {leaf.config_id for name in names for leaf in find(state, name).leaves()}
    return inside.union(service_parts.outside(state.cib, names))  # A volume is beside its service.


def _refuse_further_addresses(state: ClusterState, request: Request) -> None:
    """Whoever has locked a client out repeats the command with --listen. That must not look like a success."""
    members = _members(state, request.names)
    meant = (each for each in copies.read(state) if not request.names or each.name in members)
    if ways_out := [text for each in meant if (text := databases.unopened(each, request.listen))]:
        raise VerbError(NOT_SO, "\n".join(ways_out))


def _unready_nodes(target: Target, state: ClusterState) -> Iterator[str]:
    """Each member must take part. One that returned with the former settings could not follow."""
    members = [node for node in state.nodes if not node.is_remote]
    for node in (each for each in members if not each.online):
        yield f"{node.name} is not online, and has to take part. Start it, or see:  crm why {node.name}"
    online = (node.name for node in members if node.online)
    yield from (each.text for each in version_gate.ask(target).lacks(releases.SECURING, online))


def _plan_one(subject: Subject, kind: Kind) -> Work:
    if reason := unmanaged.reason(subject.state.cib, subject.name):
        raise VerbError(NOT_SO, f"{reason}: the cluster would not restart it")
    return STEPS[kind](subject)


def _perform(work: Work, reports: list[Report], run: Run) -> None:
    """Convert one service. An error ends the command, so that no other service moves during that trouble."""
    run.tell(f"Converting {work.name} ...")
    reports.append(work.perform(run.target, run.client, run.tell))
