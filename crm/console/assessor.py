"""Collects what the answers about services need, for the overview and the page of a service alike.

The configuration, the results of the checks and each rehearsed death are read once, however many services ask.
"""

import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from copy import deepcopy
from functools import cached_property
from typing import Final

from lxml.etree import _Element

from agents.common.ipc.errors import ApiError
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target
from crm.api.status_answer import StatusAnswer
from crm.cib import addresses
from crm.cib.records import drills
from crm.cib.records.drills import Visited
from crm.cib.settings import Reader
from crm.console.service_summary import Service, names_in, places_of
from crm.forecast.rehearsal.inputs import of_cluster
from crm.forecast.rehearsal.run import Rehearser, Result
from crm.health.checks.results import Results
from crm.health.proof import Evidence
from crm.health.protocols import Socket, sockets_of
from crm.health.status.left_behind import Writes
from crm.health.status.model import ClusterStatus, ResourceStatus, State
from crm.health.status.services import leaves, pieces, services
from crm.policy import needs
from crm.policy.related import related
from crm.workflows.protect import ports
from crm.workflows.protect.service import services as configured

MAX_PRIMITIVES: Final = 400
"""A larger cluster is rehearsed only by the page What if."""
MAX_DEATHS: Final = 8
"""So is one whose services run on more nodes."""
KEEP_S: Final = 60
"""A rehearsal is repeated after this time even if the status is the same, because rules can read the time."""


def is_small(status: ClusterStatus) -> bool:
    return sum(len(leaves(each)) for each in status.resources) <= MAX_PRIMITIVES


class Assessor:
    """`about`: the answer of the API's `status`."""

    def __init__(self, status: ClusterStatus, cib: _Element, about: StatusAnswer) -> None:
        self._status, self._cib, self._about = status, cib, about
        self._known = {each.id: each for each in services(status)}
        self._state = state_in(cib)
        self._results = Results(self._state, about)
        self._configured = {each.name: each for each in configured(cib)}
        self._settings, self._addresses, self._needs = Reader(cib), addresses.of_services(cib), needs.of(cib)
        self._related = related(cib, ("rsc_order", "rsc_colocation"))
        self._is_checked = Reader.agreed(cib).option("spare-check-interval").ms != 0

    def service(self, name: str) -> Service:
        whole = self._known[name]
        needed = {each.needed for each in needs.with_indirect(self._needs, name)}
        others = (each for each in self._known.values() if needed and each.id != name and needed & names_in([each]))
        own, places = names_in([whole]), places_of([whole])
        unobserved = " ".join(filter(None, map(self.writes(whole).doubt, places)))
        barring = tuple(text for subject, text in self._barring if subject in own)
        evidence = self._evidence(whole, places)
        return Service(self._status, whole, tuple(others), self._is_checked, barring, unobserved, evidence)

    def writes(self, whole: ResourceStatus) -> Writes:
        return Writes(self._state, self._about, names_in([whole]), self._results)

    def last_drills(self, name: str) -> dict[str, Visited]:
        notes = ((each.name, each.attributes.get(drills.LAST.format(name), "")) for each in self._state.nodes)
        return {node: found for node, note in notes if (found := Visited.parse(note))}

    def timers(self, service: Service) -> Iterator[tuple[str, int, int, int]]:
        """Yield each timer with its last and its next run, and the time at which its node has looked."""
        own = names_in([service.whole])
        for each in self._results.checks:
            if each.subject in own and each.node in service.places and (runs := self._results.of(each).runs_s):
                yield each.subject, runs[0], runs[1], self._status.now - each.age_s

    def relied_on(self, service: Service) -> list[str]:
        """Return the nodes whose death can end a service: its own, and those of what constraints tie to it."""
        numbers = self._related
        tied = [each for each in self._status.resources if numbers.get(each.id) == numbers.get(service.whole.id)]
        return places_of([service.whole, *tied])

    @cached_property
    def _barring(self) -> list[tuple[str, str]]:
        found = self._results.with_accepted() if any(each.state == "unmet" for each in self._results.checks) else ()
        text = "Accepted as a condition: {} cannot take over, because {}."
        barred = (each for each in found if each.is_accepted and each.bars_takeover)
        return [(each.check.subject, text.format(each.check.node, each.obstacle.cause)) for each in barred]

    def _evidence(self, whole: ResourceStatus, places: Sequence[str]) -> Evidence | None:
        """Return None for copies that all serve. They have no failover to prove."""
        is_cloned = whole.kind == "clone" and not any(each.state is State.PROMOTED for each in leaves(whole))
        if is_cloned or len(places) != 1:
            return None
        own = [self._configured[each.id] for each in pieces(whole) if each.id in self._configured]
        home = places[0]
        seen, told = self._sockets(names_in([whole]), home)
        units = {one.get("id") for each in own for one in each.units.values() if one.get("class") == "systemd"}
        return Evidence(
            whole.id,
            home,
            ports.addresses_to_ask(own, (ip for each in own for ip in self._addresses.get(each.name, ()))),
            (*seen, *ports.configured(self._settings, own)),
            knows_udp=units <= told,
            checks=tuple(check for each in own for check in each.checks),
            protect=ports.words_for(self._settings, own),
        )

    def _sockets(self, names: Collection[str], node: str) -> tuple[tuple[Socket, ...], set[str]]:
        """Return the sockets that a node has seen of some primitives, and those of them whose UDP ports it tells."""
        current = (each for each in self._results.checks if each.node == node and each.subject in names)
        rows = [(each.subject, self._results.of(each)) for each in current if each.has_result]
        tcp = (place for _, each in rows for place in each.listens)
        udp = (place for _, each in rows for place in each.udp or ())
        return sockets_of(tcp, udp), {name for name, each in rows if each.udp is not None}


class Deaths:
    """The rehearsed deaths of nodes. An open page keeps them while the cluster stays the same."""

    def __init__(self) -> None:
        self._kept: tuple[object, object, float, dict[str, Result]] = None, None, 0, {}

    def of(self, target: Target, status: ClusterStatus, cib: _Element, nodes: Sequence[str]) -> Mapping[str, Result]:
        """Return the results that are known of these nodes. While the cluster works, nothing is rehearsed."""
        states = [(each.name, each.state) for each in status.nodes]
        findings = {(each.id, each.severity) for each in status.verdict.findings}
        basis = status.version.rpartition(".")[0], status.resources, status.fail_counts, findings, set(nodes)
        had_states, had_basis, until, found = self._kept
        if states == had_states and time.monotonic() < until and (basis == had_basis or status.activity):
            return found
        if status.activity or not (0 < len(nodes) <= MAX_DEATHS and is_small(status)):
            return {}
        found = dict(_rehearse(target, cib, nodes))
        self._kept = states, basis, time.monotonic() + KEEP_S, found
        return found


def _rehearse(target: Target, cib: _Element, nodes: Sequence[str]) -> Iterator[tuple[str, Result]]:
    try:
        rehearser = Rehearser(of_cluster(target, deepcopy(cib), ask_devices=False))
    except ApiError:  # The user may not read the votes.
        return
    for fault in (each for each in rehearser.faults if each.kind == "node" and each.what in nodes):
        yield fault.what, rehearser.judge((fault,), rehearser.after(rehearser.start, fault))


def among(deaths: Mapping[str, Result], nodes: Sequence[str]) -> list[Result] | None:
    """Return the deaths of some nodes; None unless all are known."""
    return [deaths[each] for each in nodes] if deaths.keys() >= set(nodes) else None
