"""The parts that the page of a whole service has before those of its resources."""

from collections.abc import Iterator, Sequence
from typing import Final

from lxml.etree import _Element

from agents.common import secrecy
from agents.common.known_agents import Kind
from crm.admin.verbs.target import Target
from crm.api.status_answer import StatusAnswer
from crm.cib import claims
from crm.cib.settings import Reader
from crm.console import service_summary
from crm.console.assessor import Assessor, Deaths, among
from crm.console.pages import grid, journal
from crm.console.service_summary import Answer, Service
from crm.health.proof import Grade
from crm.health.row import Health
from crm.health.status.conditions import age_text
from crm.health.status.left_behind import Writes
from crm.health.status.services import health, pieces
from crm.workflows.protect.service import services as configured
lazy from crm.console.html import Html
lazy from crm.console.live import Parts, Snapshot
lazy from crm.console.rights import Rights

JOURNAL_LINES: Final = 10
_DATA: Final = {
    Kind.DATA_FOLDER: "Database",
    Kind.MIRRORED_FOLDER: "Mirrored folders",
    Kind.MOUNT_POINT: "Mounted folders",
}


def parts(
    html: Html, name: str, snapshot: Snapshot, target: Target, cib: _Element, may: Rights, deaths: Deaths
) -> tuple[Health, Parts]:
    """Return the health for the headline, and the parts. A service whose clients are not tested gets no green tick."""
    status, view = snapshot.status, html.parts("service.parts.html")
    assessor = Assessor(status, cib, StatusAnswer.ask(target))
    service = assessor.service(name)
    whole, nodes = service.whole, assessor.relied_on(service)
    writes = None if service.is_hidden else assessor.writes(whole)
    answers = service_summary.answers(service, among(deaths.of(target, status, cib, nodes), nodes))
    how = _headline(service, answers)
    spares = [each for each in status.spares if each.service == whole.id]
    failed = [each.node for each in reversed(status.failures) if each.service == whole.id]
    node = next(iter((*service.places, *failed)), status.here)
    inner = [each for top in pieces(whole) for each in (top.children if top.kind == "group" else [top])]
    may_drill = snapshot.may_change_all and _can_move(service)
    needed = [(each, health(each)) for each in service.needs]
    return how, {
        "answers": view.answers(whole.id, *answers, spares, assessor.last_drills(name), may_drill),
        "facts": view.facts(list(_facts(snapshot, cib, service)), needed, list(assessor.timers(service))),
        "writes": view.writes(_written(writes), _observation(writes, service)) if writes else view.writes((), ""),
        "checks": view.checks(service.checks),
        "findings": view.findings(service.findings, may),
        "journal": view.journal(whole.id, journal.read(target, whole.id, node, JOURNAL_LINES), status.nodes),
        "inner": view.inner([(each, grid.describe(each)) for each in inner if each.id != whole.id]),
    }


def _headline(service: Service, answers: Sequence[Answer]) -> Health:
    if (how := Health.UNKNOWN if service.is_hidden else health(service.whole)) is not Health.GOOD:
        return how
    if any(each.health is Health.WARNING for each in answers) or any(
        each.health is not how for each in service.findings
    ):
        return Health.WARNING
    return how if service.proof.clients is Grade.PROVEN else Health.UNKNOWN


def _can_move(service: Service) -> bool:
    """Return whether it serves, and one of its spares is online."""
    online = {each.name for each in service.status.nodes if each.state == "online"}
    spares = {each.node for each in service.status.spares if each.service == service.whole.id}
    return bool(service.places and spares & online)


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


def _facts(snapshot: Snapshot, cib: _Element, service: Service) -> Iterator[tuple[str, list[str]]]:
    """Yield the heading and the values of each thing that a service can have."""
    tops, settings = [each.id for each in pieces(service.whole)], Reader(cib)
    own = [each for each in configured(cib) if each.name in tops]
    yield "Address", list(dict.fromkeys(ip for top in tops for ip in snapshot.addresses.get(top, ())))
    yield "Units", [unit for each in own for unit in each.units]
    yield "Containers", [f"{each.name} {each.state}" for each in snapshot.status.containers if each.service in tops]
    yield "Health check", [secrecy.covered(check) for each in own for check in each.checks]
    claimed = [claim for each in own for other in each.others for claim in claims.of(settings, other)]
    for kind, heading in _DATA.items():
        yield heading, [each.value for each in claimed if each.kind is kind]
