"""The overview page: whether the services run, and what the user should do."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Final

from agents.common.ipc.errors import ApiError
from crm.admin.commands.nodes import Online
from crm.admin.commands.resources import start
from crm.admin.verbs import quorum
from crm.admin.verbs.target import Target, read
from crm.api.status_answer import FenceRequest, StatusAnswer
from crm.console.assessor import Assessor, Deaths, among, is_small
from crm.console.pages import grid, holds
from crm.console.rights import Rights
from crm.console.service_summary import Answer, failover
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Step
from crm.health.row import Health
from crm.health.status.headline import Headline
from crm.health.status.model import ClusterStatus
from crm.health.status.services import FENCING, MAX_NAMED, everything, health, leaves
from crm.health.status.services import services as all_services
from crm.health.status.standby import AFTER_A_FAILURE
from crm.health.status.updating import DOING
from crm.health.status.verdict import judge
from crm.policy.reasons.words import listed
lazy from crm.console.html import Html
lazy from crm.console.live import Parts, Snapshot

LATELY_S: Final = 12 * 3600
"""Time in seconds for which the page of a healthy cluster mentions that a node was switched off."""
_TERMS: Final = {
    re.compile(r"\bticket\b"): "A ticket is the permission to run a service at this site. Only one site may have it.",
    re.compile(
        r"\bfence device\b"
    ): "A fence device switches off a node that is lost, so that its services can start elsewhere.",
}
"""Terms that newcomers do not know, with their explanation."""
MAX_WORDS: Final = 12
"""Maximum number of words in a reason that is stressed as a whole."""
MAX_STOPPED: Final = 3
"""Maximum number of stopped resources with a button on the overview. Others have it on their own page."""
MAX_FINDINGS: Final = 50
"""Maximum number of findings below the headline. The others are counted."""
MAX_UNFOLDED: Final = 2
"""So many of them show at once, if they are no notices. More would push the services off the screen."""
_ON_ITS_PAGE: Final = Answer(Health.OFF, "See its page")
_TIE_BREAKERS: Final = {"ping": "Ping node", "qdisk": "Quorum disk", "arbiter": "Arbiter"}


@dataclass(frozen=True, slots=True)
class TieBreaker:
    """`places`: its hosts, or its disk. `answers`: whether each member gets an answer from it."""

    kind: str
    places: Sequence[str]
    answers: Mapping[str, bool]


def lately(status: ClusterStatus) -> tuple[FenceRequest, ...]:
    """Return the last fencing of each node that was fenced recently (`LATELY_S`)."""
    found = {each.target: each for each in status.fencing if each.outcome == "done" and each.action != "on"}
    return tuple(each for each in found.values() if each.ended > status.now - LATELY_S)


def out_of_service(status: ClusterStatus) -> list[Step]:
    """Return the nodes and resources that a person has taken out of service, each with the command that ends it.

    The person may have forgotten them.
    """
    updated = status.update.held if status.update else ()
    found = [
        Step(f"{node.name} is in standby, so no service may run there", Online((node.name,)))
        for node in status.nodes
        if node.state == "standby" and AFTER_A_FAILURE not in node.notes and node.name not in updated
    ]
    stopped = [each for each in status.resources if health(each) is Health.OFF and "disabled" in each.flags]
    for each in stopped[:MAX_STOPPED]:
        device = all(leaf.agent.startswith(FENCING) for leaf in leaves(each))
        effect = "is stopped on purpose" + (", so it cannot switch off a node that is lost" if device else "")
        found.append(Step(f"{each.id} {effect}", start(each.id)))
    return found


def further(status: ClusterStatus, head: Headline) -> list[Finding]:
    """Return the findings that neither the headline nor `out_of_service` shows, one for each cause."""
    findings = [each for each in judge(status).findings if each.accepted or not each.row.own_display]
    down = {each.subject for each in findings if each.code is Code.SERVICE_DOWN}
    # The card of a service that is down has the errors of its parts, and the grid shows what is down with it.
    told = {part.id for top in status.resources if down & {top.id, top.part_of} for part in everything([top])}
    told |= {each.resource for each in status.failures if each.service in down}
    covered = {head.about, *(each.service for each in status.causes if down.intersection(each.services))}
    alike: dict[tuple[object, ...], list[Finding]] = {}
    for each in findings:
        text = each.cause.rstrip(".")
        if head.reason and (head.reason in text or text in head.reason):
            continue
        if each.code is Code.SERVICE_DOWN:
            if each.subject not in covered:
                alike.setdefault((each.code, text.partition(": ")[2] or text), []).append(each)
        elif each.code is Code.OPERATION_FAILED:
            if each.subject not in told:
                alike.setdefault((each.code, each.subject, each.severity, text.partition(": ")[2]), []).append(each)
        else:
            alike.setdefault((text,), [each])
    return [_as_one(same) for same in alike.values()]


def _as_one(same: Sequence[Finding]) -> Finding:
    """Return one finding for services that are down for the same reason, or for the same failure on several nodes."""
    first, reason = same[0], same[0].cause.partition(": ")[2]
    if len(same) == 1:
        return first
    if first.code is Code.SERVICE_DOWN:
        return replace(first, cause=f"{listed([each.subject for each in same], MAX_NAMED)} are down: {reason}")
    nodes = {each.node for each in same}
    return replace(first, cause=f"{first.subject} failed on {listed(sorted(nodes), MAX_NAMED)}: {reason}")


def tie_breaker(target: Target) -> TieBreaker | None:
    """Return None if the cluster has none, or the user may not read the votes."""
    try:
        answer = quorum.messaging(target, "quorum")
        standing, names = quorum.standing(answer)
    except ApiError:
        return None
    if (kind := _TIE_BREAKERS.get(standing.rules.tie_breaker or "")) is None:
        return None
    answers = {names[each]: each not in standing.silent for each in sorted(answer.get("members") or ())}
    return TieBreaker(kind, sorted(quorum.tie_hosts(answer)), answers)


def explained(*texts: str) -> tuple[str, ...]:
    """Return the explanations of the terms in some texts."""
    return tuple(meaning for term, meaning in _TERMS.items() if any(map(term.search, texts)))


def gist(reason: str) -> str:
    """Return the part of a reason that the headline stresses: all of a short one, else its first statement."""
    return reason if len(reason.split()) <= MAX_WORDS else re.split(r"(?<=[.:;]) |(?<=,) (?=and )", reason)[0]


def ordered(steps: Sequence[str]) -> bool:
    """Return whether the steps have to be done in this order. Steps with conditions are alternatives."""
    return not any(isinstance(step, Step) and step.condition for step in steps)


@lru_cache(grid.MAX_REMEMBERED)
def _rendered(
    html: Html,
    service: grid.Service,
    addresses: tuple[str, ...],
    findings: tuple[Finding, ...],
    failover: Answer | None,
) -> str:
    return str(html.parts("overview.parts.html").service(service, addresses, findings, failover))


class Overview:
    """The start page: a sentence about the state, proposals, and a row for each service."""

    address = "/"

    def __init__(self, html: Html) -> None:
        self._html = html
        self._deaths = Deaths()

    def parts(self, snapshot: Snapshot, target: Target) -> Parts:
        status = snapshot.status
        services, fencing = grid.grid(status)
        view = self._html.parts("overview.parts.html")
        daily = self._html.parts("daily.parts.html")
        head, may = snapshot.headline, Rights(snapshot, target)
        if head.health is Health.GOOD and services and all(each.health is Health.OFF for each in services):
            head = replace(head, health=Health.OFF)  # all services are stopped on purpose
        fenced = lately(status) if head.health is Health.GOOD else ()
        findings = further(status, head)
        reasons = [each for each in findings if each.code is Code.LAST_CHANGE]
        findings = [each for each in findings if each.code is not Code.LAST_CHANGE]
        found = {
            "headline": view.headline(
                head, status, may, fenced, ordered(head.steps), explained(head.reason, *head.steps), gist(head.reason)
            ),
            "notices": view.notices(findings, MAX_UNFOLDED, MAX_FINDINGS, head, may, out_of_service(status)),
            "start": view.start(not services and may.add("primitive", "resources")),
            "update": daily.update(status.update, DOING),
            "holds": daily.holds(holds.in_effect(snapshot, target), may),
            "replication": daily.replication(status.standbys),
            "maintenance": daily.maintenance("", may, bool(services)),
            "reasons": view.reasons(reasons),
            "tie-breaker": view.tie_breaker(tie_breaker(target)),
            "tickets": view.tickets(snapshot.tickets),
            "nodes": view.nodes(grid.columns(status)),
        }
        own, failovers = grid.findings_by_service(status), self._failovers(status, target)

        def rows(group: Sequence[grid.Service]) -> Iterator[tuple[str, str]]:
            for each in group:
                name = each.rows[0].id
                told = snapshot.addresses.get(name, ()), tuple(own.get(name, ())), failovers.get(name)
                yield each.key, _rendered(self._html, each, *told)

        found |= rows(services)
        if fencing:
            found["fencing"] = view.heading("Fence devices: they switch off a node that is lost")
            found |= rows(fencing)
        return {name: str(text) for name, text in found.items()}

    def _failovers(self, status: ClusterStatus, target: Target) -> dict[str, Answer]:
        """Return whether a failover would work, as the page of each service answers it."""
        names = [each.id for each in all_services(status)]
        try:
            if not (names and is_small(status)):
                return dict.fromkeys(names, _ON_ITS_PAGE)
            about = StatusAnswer.ask(target)
            assessor = Assessor(status, cib := read(target), about)
        except ApiError:  # The rest of the page is still true.
            return dict.fromkeys(names, _ON_ITS_PAGE)
        known = {name: assessor.service(name) for name in names}
        nodes = {name: assessor.relied_on(each) for name, each in known.items()}
        deaths = self._deaths.of(target, status, cib, sorted({node for each in nodes.values() for node in each}))
        return {name: failover(each, among(deaths, nodes[name])) for name, each in known.items()}

    def body(self, parts: Parts) -> str:
        rows = [text for text in parts.values() if text.startswith("<tbody")]
        return self._html.render("overview.html", parts=parts, rows=rows)
