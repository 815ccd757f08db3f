"""The parts that the page of a whole service has before those of its resources."""

from __future__ import annotations

from collections.abc import Iterator
from copy import deepcopy
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from agents.common import secrecy
from agents.common.ipc.errors import ApiError
from agents.common.known_agents import Kind
from crm.admin.verbs.resources import state_in
from crm.cib import claims
from crm.cib.settings import Reader
from crm.console import service_summary
from crm.console.pages import grid, journal
from crm.console.pages.what_if import MAX_RESOURCES
from crm.console.service_summary import Service
from crm.forecast.rehearsal.inputs import of_cluster
from crm.forecast.rehearsal.run import Rehearser, Result
from crm.health.checks.results import Results
from crm.health.row import Health
from crm.health.status.conditions import age_text
from crm.health.status.left_behind import Writes
from crm.health.status.services import health, pieces, services
from crm.policy import needs
from crm.policy.related import related
from crm.workflows.protect.service import services as configured

if TYPE_CHECKING:
    from lxml.etree import _Element

    from crm.admin.verbs.target import Target
    from crm.console.html import Html
    from crm.console.live import Parts, Snapshot
    from crm.console.rights import Rights
    from crm.health.status.model import ClusterStatus

MAX_DEATHS: Final = 3
"""A service on more nodes is rehearsed only by the page What if."""
JOURNAL_LINES: Final = 10
_DATA: Final = {
    Kind.DATA_FOLDER: "Database",
    Kind.MIRRORED_FOLDER: "Mirrored folders",
    Kind.MOUNT_POINT: "Mounted folders",
}


def find(status: ClusterStatus, cib: _Element, name: str) -> Service | None:
    """Return the service of this name; None for a part of one, or a fence device."""
    known = {each.id: each for each in services(status)}
    if name not in known:
        return None
    needed = {each.needed for each in needs.with_indirect(needs.of(cib), name)}
    others = (each for each in known.values() if each.id != name and needed & service_summary.names_in([each]))
    return Service(status, known[name], tuple(others), Reader.agreed(cib).option("spare-check-interval").ms != 0)


def relied_on(service: Service, cib: _Element) -> list[str]:
    """Return the nodes whose death can end a service: its own, and those of what constraints tie to it."""
    numbers = related(cib, ("rsc_order", "rsc_colocation"))
    tied = [each for each in service.status.resources if numbers.get(each.id) == numbers.get(service.whole.id)]
    return service_summary.places_of([service.whole, *tied])


def parts(
    html: Html, service: Service, snapshot: Snapshot, target: Target, cib: _Element, may: Rights
) -> tuple[Health, Parts]:
    """Return the health for the headline, and the parts. A service that only runs gets no green tick."""
    view, whole, status = html.parts("service.parts.html"), service.whole, service.status
    writes = _writes_of(target, cib, service)
    unobserved = " ".join(filter(None, map(writes.doubt, service.places))) if writes else ""
    service = replace(service, barring=tuple(_barring(target, cib, service)), unobserved=unobserved)
    answers = service_summary.answers(service, _deaths(target, cib, relied_on(service, cib)))
    how = Health.UNKNOWN if service.is_hidden else health(whole)
    verdicts = {each.health for each in answers}
    if how is Health.GOOD and (Health.WARNING in verdicts or any(each.health is not how for each in service.findings)):
        how = Health.WARNING
    spares = [each for each in status.spares if each.service == whole.id]
    failed = [each.node for each in reversed(status.failures) if each.service == whole.id]
    node = next(iter((*service.places, *failed)), status.here)
    inner = [each for top in pieces(whole) for each in (top.children if top.kind == "group" else [top])]
    return how, {
        "answers": view.answers(whole.id, *answers, spares, snapshot.may_change_all and _can_move(service)),
        "facts": view.facts(list(_facts(snapshot, cib, service)), [(each, health(each)) for each in service.needs]),
        "writes": view.writes(_written(writes), _observation(writes, service)) if writes else view.writes((), ""),
        "checks": view.checks(service.checks),
        "findings": view.findings(service.findings, may),
        "journal": view.journal(whole.id, journal.read(target, whole.id, node, JOURNAL_LINES), status.nodes),
        "inner": view.inner([(each, grid.describe(each)) for each in inner if each.id != whole.id]),
    }


def _can_move(service: Service) -> bool:
    """Return whether it serves, and one of its spares is online."""
    online = {each.name for each in service.status.nodes if each.state == "online"}
    spares = {each.node for each in service.status.spares if each.service == service.whole.id}
    return bool(service.places and spares & online)


def _barring(target: Target, cib: _Element, service: Service) -> Iterator[str]:
    if any(each.state == "unmet" for each in service.checks):
        own = service_summary.names_in([service.whole])
        for each in Results(state_in(cib), target.call("status")).with_accepted():
            if each.is_accepted and each.bars_takeover and each.check.subject in own:
                yield f"Accepted as a condition: {each.check.node} cannot take over, because {each.obstacle.cause}."


def _writes_of(target: Target, cib: _Element, service: Service) -> Writes | None:
    if service.is_hidden or cib.find("configuration/resources//*[@class='systemd']") is None:
        return None
    return Writes(state_in(cib), target.call("status"), service_summary.names_in([service.whole]))


def _written(writes: Writes) -> list[tuple[Health, str, str]]:
    """Return the colour, the path and the state of each written place, the worst first."""
    found = {
        each.path: (Health.OFF, "accepted as dispensable")
        if each.is_accepted
        else (Health.WARNING, f"stays on {' and '.join(each.nodes)}")
        for each in sorted(writes.places, key=lambda each: each.is_accepted)
    }
    for path in sorted({path for each in writes.results.values() for path in each.follows} - found.keys()):
        found[path] = Health.GOOD, "follows the service"
    for path in sorted({path for each in writes.results.values() for path in each.dispensable} - found.keys()):
        found[path] = Health.OFF, "dispensable"
    return [(how, path, text) for path, (how, text) in found.items()]


def _observation(writes: Writes, service: Service) -> str:
    times = ((node, writes.observed_s(node)) for node in service.places)
    seen = " ".join(f"{node} has seen all its writes for {age_text(time_s)}." for node, time_s in times if time_s)
    return service.unobserved or seen


def _deaths(target: Target, cib: _Element, nodes: list[str]) -> list[Result] | None:
    if not 0 < len(nodes) <= MAX_DEATHS or sum(1 for _ in cib.iter("primitive")) > MAX_RESOURCES:
        return None
    try:
        rehearser = Rehearser(of_cluster(target, deepcopy(cib), ask_devices=False))
    except ApiError:  # The user may not read the votes.
        return None
    deaths = (each for each in rehearser.faults if each.kind == "node" and each.what in nodes)
    return [rehearser.judge((each,), rehearser.after(rehearser.start, each)) for each in deaths]


def _facts(snapshot: Snapshot, cib: _Element, service: Service) -> Iterator[tuple[str, list[str]]]:
    """Yield the heading and the values of each thing that a service can have."""
    tops, settings = [each.id for each in pieces(service.whole)], Reader(cib)
    own = [each for each in configured(cib) if each.name in tops]
    yield "Address", list(dict.fromkeys(ip for top in tops for ip in snapshot.addresses.get(top, ())))
    yield "Units", [unit for each in own for unit in each.units]
    yield "Health check", [secrecy.covered(check) for each in own for check in each.checks]
    claimed = [claim for each in own for other in each.others for claim in claims.of(settings, other)]
    for kind, heading in _DATA.items():
        yield heading, [each.value for each in claimed if each.kind is kind]
