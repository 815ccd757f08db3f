"""Tells whether a change of something else concerns a service, so that its page may offer to undo the change.

Theory of operation. The change is undone on a copy of the CIB. It concerns the service if the service would then run
although it stays down now, or if the agent would get other parameters or time limits. This module has no I/O.
"""

from copy import deepcopy
from functools import cached_property

from lxml.etree import _Element

from crm.admin.editing.configuration import ConfigurationError
from crm.admin.editing.undo import undone
from crm.health.status.causes import running
from crm.health.status.resources import MAX_EXPLAINED
from crm.policy.affected_resources import AffectedResources
from crm.policy.constraints.read import read_constraints
from crm.policy.excerpt import of_resources
from crm.policy.model import ClusterState
from crm.policy.state import unpack


class Trial:
    """Tries changes for one top-level resource that is down."""

    def __init__(self, cib: _Element, service: str, now: int) -> None:
        self._cib = cib
        self._service = service
        self._now = now

    def concerns(self, before: _Element, after: _Element) -> bool:
        """Return whether the change between two versions concerns the service. False if that cannot be computed."""
        try:
            without = unpack(undone(self._cib, before, after), self._now, masked=False)
        except ConfigurationError:
            return False
        if self._failed_orders(without) != self._failed_orders(self._present):
            return True
        return not self._runs_anyway and self._runs(without)

    @cached_property
    def _present(self) -> ClusterState:
        return unpack(deepcopy(self._cib), self._now, masked=False)

    @cached_property
    def _runs_anyway(self) -> bool:
        return self._runs(self._present)

    def _runs(self, state: ClusterState) -> bool:
        tops = AffectedResources(state, read_constraints(state)).deciding([self._service])
        if sum(rsc.outermost.id in tops for rsc in state.all_resources) > MAX_EXPLAINED:
            return False
        lost = {node.name for node in state.nodes if node.unclean}
        return self._service in running(of_resources(state, tops), self._now, lost)

    def _failed_orders(self, state: ClusterState) -> list[object]:
        """Return parameters and time limit of each failed operation of the service."""
        return [
            (
                state.operations.parameters(each.resource, each.node),
                state.operations.meta(each.resource, each.entry.operation, each.entry.interval_ms)[1]["timeout"],
            )
            for each in state.failed_ops
            if each.resource.outermost.id == self._service
        ]
