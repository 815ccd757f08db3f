"""Judges whether each service is up, from the status section and the membership as one member has them.

Theory of operation. Every member gets every result, so each can keep the whole record, whatever version the others
have. `ServiceState` remembers the instances that may serve. So a result costs the same with one resource or thousands.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final, NamedTuple

from lxml.etree import _Element

from crm.cib.history import pending_entries
from crm.cib.states import State, last_known_state
from crm.health.availability import last_served
from crm.health.availability.from_events import Kind, Why
from crm.health.availability.record import Evidence
from crm.health.availability.recorder import Loss, Onset, Sighting
from crm.health.availability.services import Services
from crm.policy.history.stalls import Stall


class Ending(NamedTuple):
    """Why and when an instance has ended. See `Sighting`."""

    why: Why
    onset: Onset | None = None
    unfit: bool = False


_NOT_RUNNING: Final = Ending(Why(Kind.OTHER, "the cluster had not started it"))
_MAINTENANCE: Final = Sighting(Evidence.UNWATCHED, Why(Kind.CHANGE, "it was in maintenance, so no monitor checked it"))
_NO_QUORUM: Final = Why(Kind.NODE, "only nodes without quorum have a record of this time")


class Role(Enum):
    """What an instance does for clients."""

    NONE = auto()
    FAILED = auto()
    UNSEEN = auto()
    RUNNING = auto()
    PROMOTED = auto()


_ROLES: Final = {
    State.ACTIVE: Role.RUNNING,
    State.SENT: Role.RUNNING,
    State.PROMOTED: Role.PROMOTED,
    State.UNSEEN: Role.UNSEEN,
    State.FAILED: Role.FAILED,
    State.DIED: Role.FAILED,
}


def role_of(history: _Element | None) -> Role:
    """Return the role of an instance. Clients lose it when a stop begins, and get it when a start has ended."""
    if history is None:
        return Role.NONE
    role = _ROLES.get(last_known_state(history), Role.NONE)
    ordered = {entry.operation for entry in pending_entries(history)}
    if role is not Role.FAILED and ("stop" in ordered or (role is Role.UNSEEN and "start" in ordered)):
        return Role.NONE
    return Role.RUNNING if role is Role.PROMOTED and "demote" in ordered else role


@dataclass(frozen=True, slots=True)
class Members:
    """The membership as the node `me` knows it. `present`: the members whose results arrive."""

    me: str
    present: frozenset[str] = frozenset()
    quorate: bool = False
    complete: bool = False
    """Whether all other members are known to be off."""
    fencing: bool = True
    losses: Mapping[str, Loss] = frozendict()


class ServiceState:
    """The instances of all services. `explain` gets the node, id and history of an instance that has ended."""

    def __init__(self, me: str, explain: Callable[[str, str, _Element | None], Ending]) -> None:
        self.services = Services()
        self.members = Members(me)
        self.remotes: frozenset[str] = frozenset()
        self._explain = explain
        self._roles: dict[str, dict[tuple[str, str], Role]] = {}
        self._on: dict[str, set[str]] = {}
        self._endings: dict[str, Ending] = {}
        self._stalls: dict[str, dict[str, Ending]] = {}
        """By node and service."""

    def instances_on(self, node: str) -> frozenset[str]:
        return frozenset(self._on.get(node, ()))

    def has(self, node: str, instance: str) -> bool:
        return instance in self._on.get(node, ())

    def places(self, service: str, *, watched: bool) -> set[str]:
        """Return the nodes on which a service serves. `watched`: leave out those with a maintenance or a stall."""
        services, known = self.services, self._roles.get(service, {}).items()
        if watched and (services.all_unwatched or service in services.unwatched):
            return set()
        nodes = {node for (node, _), role in known if role is not Role.UNSEEN and self._may_serve(service, role)}
        if watched:
            nodes = {node for node in nodes - services.unwatched_nodes if not self._is_stalled(node, service)}
        return set(filter(self.is_heard, nodes))

    def _is_stalled(self, node: str, service: str) -> bool:
        return service in self._stalls.get(node, ())

    def note_stalls(self, node: str, stalls: Mapping[str, Stall], now_ms: int) -> set[str]:
        """Take the present stalls of a node. Return the services whose stall has begun or ended."""
        before = self._stalls.get(node, {})
        self._stalls[node] = {
            service: before.get(service) or Ending(Why(Kind.NODE, each.cause), Onset(now_ms - each.doubt_ms, now_ms))
            for service, each in stalls.items()
        }
        return before.keys() ^ stalls.keys()

    def has_failed(self, service: str) -> bool:
        return Role.FAILED in self._roles.get(service, {}).values()

    def onset(self, service: str) -> Onset | None:
        return self._endings.get(service, _NOT_RUNNING).onset

    def note(self, node: str, instance: str, history: _Element | None) -> bool:
        """Take the present history of an instance. Return whether its role has changed."""
        service = service_of(instance)
        roles, role = self._roles.setdefault(service, {}), role_of(history)
        before = roles.pop((node, instance), Role.NONE)
        self._on.setdefault(node, set()).discard(instance)
        if role is not Role.NONE:
            roles[node, instance] = role
            self._on[node].add(instance)
        ended = self._may_serve(service, before) and not self._may_serve(service, role)
        if service not in self._endings and (ended or (role is Role.FAILED and before is not role)):
            self._endings[service] = self._explain(node, instance, history)
        if not roles:
            del self._roles[service]
            if not self.services.configured(service):  # A deleted service stops after it was forgotten.
                self.forget(service)
        return role is not before

    def forget(self, service: str) -> None:
        """Forget why a deleted service has ended. Another one may get its name."""
        self._endings.pop(service, None)

    def judge(self, service: str) -> Sighting:
        """Return what is known about a service now."""
        services, members = self.services, self.members
        if services.all_unwatched or services.configured(service) in services.unwatched:
            return _MAINTENANCE
        known = self._roles.get(service, {}).items()
        places = [(node, role) for (node, _), role in known if self._may_serve(service, role)]
        heard = {node for node, role in places if role is not Role.UNSEEN and self.is_heard(node)}
        if watched := heard - services.unwatched_nodes:
            self.forget(service)
            return self._of_running(service, watched)
        if heard:
            return _MAINTENANCE
        nodes = sorted({node for node, _ in places})
        loss = next((members.losses[node] for node in nodes if node in members.losses), None)
        if not members.quorate and (nodes or not members.complete):
            return Sighting(Evidence.CUT_OFF, _NO_QUORUM, loss)
        if loss is not None and members.fencing:
            why = Why(Kind.NODE, f"{loss.node} was lost, and not known to be off", loss.cause)
            return Sighting(Evidence.UNWATCHED, why, loss)
        if silent := [node for node in nodes if node not in members.losses]:
            return Sighting(Evidence.UNWATCHED, Why(Kind.NODE, f"{silent[0]} had not reported its state"))
        if loss is not None:  # Without fencing, the cluster takes a lost node for off.
            for instance in [each for (node, each), _ in known if node == loss.node]:
                self.note(loss.node, instance, None)
        certain = Evidence.SEEN_DOWN if members.complete else Evidence.INFERRED_DOWN
        evidence = certain if members.quorate else Evidence.LEFT_DOWN
        why, onset, unfit = self._endings.get(service, _NOT_RUNNING)
        return Sighting(evidence, why, loss, onset, unfit, unconfirmed=loss is not None and onset is None)

    def _of_running(self, service: str, nodes: set[str]) -> Sighting:
        members = self.members
        if serving := {node for node in nodes if not self._is_stalled(node, service)}:
            evidence = Evidence.SEEN_UP if members.me in serving else Evidence.REPORTED_UP
            return Sighting(evidence, last_served.on(serving))
        stall = self._stalls[min(nodes)][service]
        evidence = Evidence.SEEN_DOWN if members.complete else Evidence.INFERRED_DOWN
        return Sighting(evidence, stall.why, onset=stall.onset, stalled=True)

    def is_heard(self, node: str) -> bool:
        """Return whether a node's results arrive. A remote node needs its connection, which has the node's name."""
        if node not in self.remotes:
            return node in self.members.present
        connections = self._roles.get(node, {}).items()
        return any(role is Role.RUNNING and host in self.members.present for (host, _), role in connections)

    def _may_serve(self, service: str, role: Role) -> bool:
        return role in (Role.PROMOTED, Role.UNSEEN) or (
            role is Role.RUNNING and service not in self.services.promotable
        )


def service_of(instance: str) -> str:
    return instance.partition(":")[0]
