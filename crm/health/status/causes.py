"""Computes which absent nodes and which other failed services keep a service down.

Theory of operation. A suspect is a node that is away, or a service with a failure. It is the cause of an outage only if
the service stays down as things are, and runs after the suspect's repair. A forecast on a copy of the CIB answers both
questions. If several repairs are needed together, all of them count. A cause that takes too long to compute is left
out.
"""

from collections.abc import Collection, Iterator, Sequence
from copy import deepcopy
from typing import Final, NamedTuple

from lxml.etree import _Element

from crm.health.row import Health
from crm.health.status.model import Cause
from crm.health.status.resources import Resources
from crm.health.status.services import health
from crm.policy import forecast, inject
from crm.policy.affected_resources import AffectedResources
from crm.policy.model import ClusterState, NodeKind, Primitive, Resource
from crm.policy.simulate import StatusSection

MAX_TRIED: Final = 1000
"""Maximum number of resources in all forecasts of one status together. Each forecast decides about three times."""


class _Suspect(NamedTuple):
    """A node, or a service. `failed`: the primitives whose failures a repair clears."""

    name: str
    is_node: bool
    failed: frozenset[str] = frozenset()


def running(cib: _Element, now: int, unfenceable: Collection[str] = ()) -> frozenset[str]:
    """Return the top-level resources that run when the cluster is idle. Changes the given CIB."""
    *_, last = forecast.rounds(cib, now, masked=False, unfenceable=unfenceable)
    found = Resources(last.transition.state, complete=False).read()
    return frozenset(each.id for each in found if health(each) in (Health.GOOD, Health.WARNING))


def of(state: ClusterState, down: Sequence[str]) -> Iterator[Cause]:
    """Yield the causes of the services that are `down`. `state` needs only the part of the cluster that decides."""
    suspects, trials = [*_absent(state), *_failed(state, down)], _Trials(state)
    ties = AffectedResources.of(state)
    # A failure that closes a node reaches services without any tie.
    is_closed = any(node.unclean or node.standby_on_fail for node in state.nodes)
    for name in down:
        tied = down if is_closed else ties.deciding([name])
        # The service's own failures stay: the question is what else keeps it from running.
        others = [each for each in suspects if each.is_node or (each.name != name and each.name in tied)]
        if not others or trials.runs(name, ()) is not False or not trials.runs(name, others):
            continue
        if needed := [each for each in others if trials.runs(name, [each])] or _together(trials, name, others):
            nodes = tuple(each.name for each in needed if each.is_node)
            yield Cause(name, nodes, tuple(each.name for each in needed if not each.is_node))


class _Trials:
    """Tries repairs on copies of a CIB, each set of repairs once."""

    def __init__(self, state: ClusterState) -> None:
        self._state = state
        self._running: dict[frozenset[_Suspect], frozenset[str]] = {}

    def runs(self, service: str, repairs: Collection[_Suspect]) -> bool | None:
        """Return whether a service runs after these repairs; None if too many trials have been made."""
        key = frozenset(repairs)
        if key not in self._running:
            if (len(self._running) + 1) * len(self._state.all_resources) > MAX_TRIED:
                return None
            self._running[key] = self._after(key)
        return service in self._running[key]

    def _after(self, repairs: Collection[_Suspect]) -> frozenset[str]:
        state, cib = self._state, deepcopy(self._state.cib)
        back = {each.name for each in repairs if each.is_node}
        members = [node for node in state.nodes if not node.is_remote]
        for node in members:
            if node.name in back:
                inject.node_down(cib, node.name)  # It comes back after a reboot, and runs nothing.
                inject.node_up(cib, node.name)
        if back and all(node.online or node.name in back for node in members):
            inject.quorum(cib, "true")
        failed = {name for each in repairs for name in each.failed}
        status = StatusSection(cib, state.now)
        for node in state.nodes if failed else ():
            status.clear_failures(node.name, node.id, failed)
            for name in failed:
                status.forget(node.name, node.id, name)
        return running(cib, state.now, {node.name for node in state.nodes if node.unclean} - back)


def _together(trials: _Trials, service: str, suspects: Sequence[_Suspect]) -> list[_Suspect]:
    """Return repairs that help together, without any that is not needed. Empty if that is not known."""
    needed = list(suspects)
    for suspect in suspects:
        fewer = [each for each in needed if each != suspect]
        runs = trials.runs(service, fewer)
        if runs is None:
            return []
        needed = fewer if runs else needed
    return needed


def _absent(state: ClusterState) -> Iterator[_Suspect]:
    """Yield the members and remote machines that are away. A guest is away because its resource is down."""
    for node in state.nodes:
        if not node.online and not node.is_remote:
            yield _Suspect(node.name, is_node=True)
        elif not node.online and node.kind is NodeKind.REMOTE and _has_failed(node.connection):
            yield _Suspect(node.name, is_node=True, failed=frozenset((node.name,)))


def _failed(state: ClusterState, down: Collection[str]) -> Iterator[_Suspect]:
    """Yield the services that are down, and have a failure. That of a connection counts as the loss of its node."""
    found: dict[str, set[str]] = {}
    for failed in state.failed_ops:
        rsc = failed.resource
        lost = rsc.remote_node is not None and rsc.remote_node.kind is NodeKind.REMOTE
        if not failed.ignored and not lost and rsc.outermost.id in down:
            found.setdefault(rsc.outermost.id, set()).update((rsc.id, rsc.config_id))
    return (_Suspect(name, is_node=False, failed=frozenset(parts)) for name, parts in found.items())


def _has_failed(rsc: Resource | None) -> bool:
    return isinstance(rsc, Primitive) and (rsc.failed or bool(rsc.fail_counts))
