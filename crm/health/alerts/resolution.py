"""Decides whether a finding that has vanished is repaired. It runs in the policy worker.

Theory of operation. A finding also vanishes when its node is off, its resource stops, a timer ends, or the fault turns
into another one. So its row names the evidence for a repair. Without that, its incident stays open. If the evidence can
no longer come, the incident is closed with the reason, and is not called resolved.
"""

from typing import Final

from crm.api.status_answer import StatusAnswer
from crm.health.alerts.health_snapshot import Fate
from crm.health.checks.results import Checked, Results
from crm.health.finding import Identity
from crm.health.row import Evidence, Heading, Health
from crm.health.status import routes
from crm.health.status.model import ClusterStatus
from crm.health.status.services import health, owners, wholes
from crm.policy.model import ClusterState, Primitive

_Answer = bool | str
"""Whether the repair is observed; or why it can no longer be."""
_WATCHED: Final = (Evidence.RESOURCE, Evidence.PROBE)


class Observer:
    """What the cluster can see at one moment. `about`: the answer of the API's `status`."""

    def __init__(self, state: ClusterState, status: ClusterStatus, about: StatusAnswer) -> None:
        self._state, self._status, self._results = state, status, Results(state, about)
        self._nodes = {node.name for node in state.nodes}
        self._members = {node.name for node in state.nodes if not node.is_remote and not node.is_guest}
        self._online = {node.name for node in state.nodes if node.online and not node.unclean}
        self._heard = {name for name, facts in about.member_facts.items() if not facts.unanswered}
        self._checking = about.conditions
        tops = {each.id: health(each) for each in wholes(status.resources)}
        self._health = {part: tops[top] for part, top in owners(status).items()}

    def fate(self, told: Identity) -> Fate | None:
        """Return how a finding that is no longer there has ended. None: that is not known."""
        answer = self._answer(told)
        return Fate(told, answer if isinstance(answer, str) else "") if answer else None

    def _answer(self, told: Identity) -> _Answer:
        if self._has_turned(told):
            return False
        if removed := self._removed_node(told):
            return f"{removed} is no longer a node of the cluster"
        if told.row.evidence is Evidence.CLUSTER:
            return True
        # An incident that Vigil 0.4 has stored does not say which node had the fault.
        named = self._nodes & {told.node, told.subject, told.item}
        if not named <= self._online:
            return False
        match told.row.evidence:
            case Evidence.NODE if told.row.heading is Heading.FENCING and not self._state.options.fencing_enabled:
                return "fencing is switched off"
            case Evidence.NODE:
                return (named or self._members) <= self._online and not self._has_failure(told)
            case Evidence.MEMBER:
                return ({told.node} if told.node else self._members) <= self._heard
            case Evidence.SPARE:
                return self._has_spare(told)
            case Evidence.SESSIONS:
                return self._of_sessions(told)
            case Evidence.CHECK if told.row.check or told.subject in self._members:
                return self._of_node_check(told)
        return self._of_resource(told)

    def _removed_node(self, told: Identity) -> str:
        row = told.row
        if row.evidence is Evidence.CLUSTER:
            names = [told.subject] if row.heading is Heading.NODES else []
        else:
            names = [told.node, told.item] if row.heading is Heading.LINKS else [told.node]
        return next((each for each in names if each and each not in self._nodes), "")

    def _has_spare(self, told: Identity) -> bool:
        """Look at the nodes, because the finding also vanishes when the last one loses its services."""
        working = {each.name for each in self._state.nodes if not each.standby and not each.is_guest} & self._online
        return len(working) > 1 or told.node in working

    def _of_sessions(self, told: Identity) -> _Answer:
        primitives = (each for each in self._state.all_resources if isinstance(each, Primitive))
        if not any(each.type == routes.SESSION_AGENT for each in primitives):
            return "the cluster no longer has sessions with routers"
        running = routes.running(self._state, routes.SESSION_AGENT).values()
        return any(node.name == told.subject for _, nodes in running for node in nodes)

    def _has_turned(self, told: Identity) -> bool:
        def fits(one: str, other: str) -> bool:
            return one == other or not (one and other)

        def is_other_form(found: Identity) -> bool:
            return found.code != told.code or ("" != told.item == found.item and found.condition != told.condition)

        faults = (each for each in self._status.verdict.findings if each.is_fault and each.subject == told.subject)
        others = (each for each in faults if each.code in told.row.becomes and is_other_form(each.identity))
        return any(fits(each.node, told.node) and fits(each.item, told.item) for each in others)

    def _has_failure(self, told: Identity) -> bool:
        failed = ((each.resource.config_id, each.node.name) for each in self._state.failed_ops)
        return any(name == told.subject and told.node in ("", node) for name, node in failed)

    # --- checks ------------------------------------------------------------------------------------------------------

    def _checks(self, kind: str, node: str = "") -> list[Checked]:
        return [each for each in self._status.checks if kind in ("", each.kind) and node in ("", each.node)]

    def _without_checks(self) -> _Answer:
        return bool(self._checking) and not any(self._checking.values()) and "the checks are switched off"

    def _of_node_check(self, told: Identity) -> _Answer:
        if not self._checks("", told.node):
            return self._without_checks()
        checks = self._checks(told.row.check or told.condition, told.node)
        # A finding also vanishes while the resource of its check is stopped, or in maintenance.
        if told.item and any(self._results.names(each, told.item) for each in checks):
            return False
        return bool(checks or told.node) and all(each.has_result for each in checks)

    def _of_resource_check(self, told: Identity) -> _Answer:
        nodes = (
            [told.node] if told.node else [each for each in self._members if self._results.may_run(told.subject, each)]
        )
        return all(self._results.is_known(told.subject, each) for each in nodes) or self._without_checks()

    def _of_client(self, told: Identity) -> _Answer:
        checks = [each for each in self._checks("client") if each.subject == told.subject]
        if self._checking and not checks:
            return "the service is no longer asked"
        return any(each.state == "met" for each in checks)

    # --- resources ---------------------------------------------------------------------------------------------------

    def _of_resource(self, told: Identity) -> _Answer:
        alike = (each for each in self._state.all_resources if each.id.partition(":")[0] == told.subject)
        leaves = [leaf for each in alike if not each.removed for leaf in each.leaves() if not leaf.removed]
        if not leaves:
            return f"{told.subject} is no longer a resource of the cluster"
        # A copy that should not run, or a slow stop, can also be repaired on a node that the resource has to avoid.
        is_anywhere = told.row.evidence in _WATCHED and told.row.heading is not Heading.FAILOVER
        if told.node and not is_anywhere and not self._results.may_run(leaves[0].config_id, told.node):
            return f"{told.subject} may no longer run on {told.node}"
        if told.row.evidence is Evidence.CHECK:
            return self._of_resource_check(told)
        if told.row.evidence is Evidence.ANSWER:
            return self._of_client(told)
        if any(leaf.pending_operation or leaf.maintenance or not leaf.managed for leaf in leaves):
            return False
        return self._of_watched(told) if told.row.evidence in _WATCHED else self._of_instances(told, leaves)

    def _of_watched(self, told: Identity) -> _Answer:
        if told.row.evidence is Evidence.RESOURCE:
            return True
        # An incident that Vigil 0.4 has stored does not say on which node it was probed.
        probed = {each.name for each in self._state.nodes if not each.maintenance} & self._online
        is_seen = ({told.node} if told.node else self._members) <= probed and not self._has_failure(told)
        return self._without_checks() or is_seen

    def _of_instances(self, told: Identity, leaves: list[Primitive]) -> _Answer:
        running = {node.name for leaf in leaves if not leaf.failed for node in leaf.active_nodes} & self._online
        primaries = {node.name for leaf in leaves for node in leaf.promoted_on} & running
        serves = self._health.get(leaves[0].outermost.id) in (Health.GOOD, Health.WARNING)
        match told.row.evidence:
            case Evidence.SERVICE:
                return serves
            case Evidence.STANDBY:
                return bool(primaries) and len(running) > 1
            case _ if not told.node:
                return serves and (told != told.coarse or self._members <= self._online)
            case Evidence.COPY if told.node in primaries:
                return self._is_replicated(told) and f"{told.node} has become the primary, with the data that it had"
            case Evidence.COPY:
                return bool(primaries) and told.node in running
            case Evidence.OPERATION:
                return self._of_operation(told, running, serves)
        return told.node in running

    def _is_replicated(self, told: Identity) -> bool:
        return any(each.resource == told.subject and not each.endangers for each in self._status.standbys)

    def _of_operation(self, told: Identity, running: set[str], serves: bool) -> _Answer:
        if self._has_failure(told) or self._status.activity:
            return False
        untried = f"the failure has expired or was cleaned up, and {told.subject} does not run on {told.node}"
        return told.node in running or (serves and untried)
