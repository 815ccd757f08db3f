"""Says what the nodes know about the files that units write, for a move, a drill and the page of a service.

It judges nothing anew. A place counts while it has a finding that nobody has accepted, because an acceptance is how a
person declares a place dispensable.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from agents.checks.check import OF_WRITERS
from agents.checks.problem import Unmet
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.known_agents import MACHINE
from crm.admin.verbs.target import Target
from crm.api.status_answer import StatusAnswer
from crm.cib.records import acceptances
from crm.cib.settings import Reader
from crm.health.checks.results import Found, Results
from crm.health.status import conditions
from crm.policy.constraints import held_back
from crm.policy.model import ClusterState, Primitive

ENOUGH_S: Final = 300
"""An observation counts after this time, or after one round of the checks if that is shorter."""
_STAY: Final = (Unmet.STATE_STAYS, Unmet.HOST_IN_PATH)


@dataclass(frozen=True, slots=True)
class Left:
    """A place that does not follow. `nodes` have data there. `remedy`: a command, or "" if there is none."""

    resource: str
    path: str
    nodes: tuple[str, ...]
    remedy: str
    is_accepted: bool
    finding: str = ""
    """The id by which a person accepts it."""
    has_host_name: bool = False
    """It may follow, but the application would look for another name there."""


class Writes:
    """`about`: the answer of the API's `status`. `names`: the primitives in question. `results`: if already read."""

    def __init__(
        self, state: ClusterState, about: StatusAnswer, names: Collection[str], results: Results | None = None
    ) -> None:
        self._state = state
        self._all = results = results or Results(state, about)
        self._held, self._units = held_among(state, names), units_among(state, names)
        self._enough_s = min((Reader.agreed(state.cib).option("spare-check-interval").ms or 0) // 1000, ENOUGH_S)
        self.results = {
            each: results.of(each) for each in results.checks if each.kind in OF_WRITERS and each.subject in self._units
        }

    @cached_property
    def _found(self) -> list[tuple[Found, bool]]:
        accepted = acceptances.read(self._state.cib, self._state.now)
        return [
            (each, each.is_accepted or conditions.of_resource(each).id in accepted)
            for each in (self._all.with_accepted() if self._held else ())
            if each.check.subject in self._held and each.obstacle.code in (*_STAY, Unmet.UNOBSERVED)
        ]

    @property
    def places(self) -> list[Left]:
        return [
            Left(
                each.check.subject,
                fault.path,
                self._nodes_with(fault.path, fault.node),
                fault.command,
                is_accepted,
                conditions.of_resource(each).id,
                fault.code is Unmet.HOST_IN_PATH,
            )
            for each, is_accepted in self._found
            if (fault := each.obstacle).code in _STAY
        ]

    @property
    def left(self) -> list[Left]:
        return [each for each in self.places if not each.is_accepted]

    def blind(self, nodes: Collection[str]) -> list[str]:
        """Return a sentence for each of these nodes that cannot observe, unless a person has accepted that."""
        found = (
            each for each, is_accepted in self._found if each.obstacle.code is Unmet.UNOBSERVED and not is_accepted
        )
        causes = {each.check.node: each.obstacle.cause for each in found if each.check.node in nodes}
        return [f"On {node}, {cause}." for node, cause in causes.items()]

    def observed_s(self, node: str) -> int | None:
        """Return for how long a node has seen all writes of all these units. None: it does not see them all."""
        own = {each.subject: found for each, found in self.results.items() if each.node == node and each.has_result}
        times = [own[name].observed_s if name in own else None for name in self._units]
        return None if None in times else min((each or 0 for each in times), default=None)

    def doubt(self, node: str) -> str:
        """Return why a node's observation does not show yet that no data would stay behind, or ""."""
        if (time_s := self.observed_s(node)) is None:
            return f"Vigil has not yet observed all that it writes on {node}." if self._units else ""
        if time_s >= self._enough_s:
            return ""
        return f"Vigil has observed its writes on {node} for only {conditions.age_text(time_s)}."

    def _nodes_with(self, path: str, reporter: str) -> tuple[str, ...]:
        own = (each for each in self._all.checks if each.subject in self._held)
        nodes = (each.node for each in own if path in self._all.of(each).written)
        return tuple(sorted({*nodes, reporter} - {""}))


def units_among(state: ClusterState, names: Collection[str]) -> list[str]:
    """Return those primitives whose writes are observed. The definition of a virtual machine names all its places."""
    machines = {each.id for each in state.all_resources if isinstance(each, Primitive) and each.type == MACHINE.type}
    return [each for each in held_among(state, names) if each not in machines]


def held_among(state: ClusterState, names: Collection[str]) -> list[str]:
    """Return those primitives that can have data on one node. Each copy of a clone has its own state."""
    leaves = (each for each in state.all_resources if isinstance(each, Primitive) and each.id in names)
    return [each.id for each in leaves if held_back.can_be_held(each)]


def catch_up(target: Target, units: Collection[str], nodes: Iterable[str], max_age_s: float = 0) -> list[str]:
    """Let nodes check some units now. Return a sentence for each node whose latest writes stay unknown.

    `max_age_s`: a check that has begun within this time is enough.
    """
    unknown = []
    for node in nodes if units else ():
        try:
            target.call("checks.refresh", node=node, resources="\n".join(units), max_age_ms=int(1000 * max_age_s))
        except ApiError as error:
            # A user may lack the right. The last round then counts.
            if error.code in (errors.TIMEOUT, errors.FAILED):
                unknown.append(f"It is unknown what was written on {node} since its last check: {error.message}.")
    return unknown
