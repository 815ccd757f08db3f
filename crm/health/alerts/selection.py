"""Selects from the verdict of health what a person has to hear. It runs in the policy worker, never in the daemon."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from lxml import etree

from agents.runner.systemd.units import unit_name
from crm.api.status_answer import NO_DAEMON, StatusAnswer
from crm.health.alerts.health_snapshot import HealthSnapshot, Problem, Service
from crm.health.alerts.resolution import Observer
from crm.health.checks.silences import Silence
from crm.health.codes import Code
from crm.health.finding import Finding, Identity
from crm.health.remedy import Remedy, Step
from crm.health.row import After, Health, Patience
from crm.health.status import folders, updating
from crm.health.status.model import ClusterStatus, ResourceStatus, State
from crm.health.status.outages import AWAY, failures_of, outage
from crm.health.status.read import of_state
from crm.health.status.services import (
    essentials,
    everything,
    first_down,
    health,
    leaves,
    names_of,
    owners,
    pieces,
    services,
)
from crm.health.status.steps import why
from crm.health.status.words import short
from crm.policy import needs, unfit_services
from crm.policy.model import ClusterState
from crm.policy.reasons.words import listed
from crm.policy.state import unpack

_DELETED: Final = "removed from the configuration"
_STATES: Final = {Health.GOOD: "up", Health.WARNING: "up", Health.DOWN: "down", Health.OFF: "off"}


def picture_of(
    cib: etree._Element, overview: StatusAnswer | None, epoch_s: int, told: Sequence[Identity] = ()
) -> HealthSnapshot:
    """Return the health of a CIB. `overview`: the answer of the API's `status`. `told`: the open incidents."""
    state, about = unpack(cib, epoch_s), overview or NO_DAEMON
    status = of_state(state, cib, overview)
    findings = {each.code: each for each in status.verdict.problems}
    if (lacking := findings.get(Code.NO_QUORUM)) is not None and lacking.severity == "error":
        # At a shutdown of all nodes, one that is held up is left without quorum.
        others = (each for each in _problems(status, some_away=True) if each.code != lacking.code)
        problems = _without_quorum(status, lacking), *(each for each in others if each.identity.row.without_quorum)
        return HealthSnapshot(problems=problems, quorate=False)
    all_off = state.options.stop_all_resources or state.options.maintenance_mode
    awaited = _awaited(about)
    found = tuple(_service(status, each, all_off, awaited) for each in services(status) if _DELETED not in each.flags)
    # An accepted absence may last for weeks, so it excuses nothing.
    accepted = {each.subject for each in status.verdict.findings if each.accepted and each.row.told_as}
    members = (node for node in status.nodes if not node.kind and node.name not in accepted)
    away = [node for node in members if node.state != "online" or "shutting down" in node.notes]
    return HealthSnapshot(
        _with_faults(state, _with_losses(state, _with_needs(state, found))),
        tuple(_problems(status, bool(away))),
        idle=not status.activity,
        fates=tuple(filter(None, map(Observer(state, status, about).fate, told))) if told else (),
        some_away=bool(away),
        some_leave=any(node.online and node.running and (node.standby or node.shutdown) for node in state.nodes),
        silences=tuple(_silences(about)),
    )


def _silences(about: StatusAnswer) -> Iterator[tuple[str, Silence]]:
    for row in (row for each in about.conditions.values() for row in each):
        if silence := Silence.of(row.get("silence", {})):
            yield row["subject"], silence


def _awaited(about: StatusAnswer) -> set[tuple[str, str]]:
    """Return the primitive and the node of each monitor that the DC waits for. Other operations show in the status."""
    actions = (each.split() for each in about.in_flight)
    return {(words[0].rpartition("_monitor_")[0].partition(":")[0], words[-1]) for words in actions}


def _with_needs(state: ClusterState, found: tuple[Service, ...]) -> tuple[Service, ...]:
    by_id = {each.id: each for each in found}
    for service, own in needs.by_service(state).items():
        if service.id in by_id:
            names = " ".join(needs.services_of(state, own))
            by_id[service.id] = replace(by_id[service.id], needs=names, needs_met_s=needs.met_since(state, own))
    return tuple(by_id.values())


def _with_losses(state: ClusterState, found: tuple[Service, ...]) -> tuple[Service, ...]:
    losses = folders.losses(state)
    return tuple(
        replace(each, loss=loss.text, loss_s=loss.at_s) if (loss := losses.get(each.id)) else each for each in found
    )


def _with_faults(state: ClusterState, found: tuple[Service, ...]) -> tuple[Service, ...]:
    """Mark the services that cannot work where they run. Their monitors may well pass."""
    faults = unfit_services.faults_of(state)
    unfit = {
        service.name
        for service in (unfit_services.needing(state, faults) if faults else ())
        for node in filter(service.serves_on, service.faults)
        if any(service.suffers_from(each, node) and not each.inferred for each in service.present_faults(node))
    }
    return tuple(replace(each, unfit=True) if each.id in unfit else each for each in found)


def _without_quorum(status: ClusterStatus, finding: Finding) -> Problem:
    """Return all that a part without quorum can say. It does not know what the other nodes run."""
    here = [node.name for node in status.nodes if node.state not in AWAY and not node.kind] or [status.here]
    text = f"{listed(here)} {'has' if len(here) == 1 else 'have'} no quorum"
    if down := [each for each in services(status) if health(each) in (Health.DOWN, Health.BUSY)]:
        text += f". {names_of(down)} {'is' if len(down) == 1 else 'are'} down, unless the other nodes have quorum"
    absent = " ".join(node.name for node in status.nodes if node.name not in here and not node.kind)
    return Problem(
        Code.NO_QUORUM, status.here, finding.severity, f"{text}.", Remedy(finding.cause, finding.remedy), absent=absent
    )


def _service(status: ClusterStatus, service: ResourceStatus, all_off: bool, awaited: set[tuple[str, str]]) -> Service:
    left_alone = all_off or any(
        {"maintenance", "unmanaged"} & set(each.flags) for each in everything(pieces(service)[:1])
    )
    state = _STATES.get(health(service), "busy")
    if left_alone and (state != "down" or all_off or _all_left_alone(service)):
        state = "off"
    used = (service, *(each for each in essentials(service)[1:] if health(each) is not Health.OFF))
    parts = {leaf.id.partition(":")[0] for each in used for leaf in leaves(each) if "disabled" not in leaf.flags}
    if service.kind == "bundle":  # The loss of one replica is no outage.
        parts = {each for each in parts if not each.startswith(f"{service.id}-")}
    serving = [leaf for leaf in leaves(service) if leaf.state is State.PROMOTED] or leaves(service)
    nodes = listed(sorted({node for leaf in serving for node in leaf.nodes}), 3)
    last = max(failures_of(status, [service]), key=lambda each: each.when, default=None)
    failure = ""
    if last is not None:
        who = "it" if last.resource == service.id else last.resource
        failure = f"{who} failed on {last.node}: {short(last.reason or last.text)}"
    # A message may be read hours later, when the failures have expired.
    past = Step("What has happened", f"crm events --about {last.resource if last else min(parts, default=service.id)}")
    reason, remedy = "", Remedy(Step("The cluster tries to recover it."), past)
    if state == "down":
        found = outage(status, [service])
        reason, remedy = found.reason, Remedy(*found.steps, why(first_down(service)), past)
    waits = (
        any((part, node) in awaited for leaf in serving for node in leaf.nodes for part in parts) if awaited else False
    )
    return Service(
        service.id,
        state,
        " ".join(sorted(parts)),
        nodes,
        reason,
        remedy,
        failure,
        last.when if last else 0,
        awaited=waits,
        is_connection=any(node.name == service.id for node in status.nodes if node.kind),
        units=" ".join(each.id for each in leaves(service) if each.id in parts and _is_program(each.agent)),
    )


def _is_program(agent: str) -> bool:
    return agent.startswith("systemd:") and unit_name(agent.removeprefix("systemd:")).endswith(".service")


def _all_left_alone(service: ResourceStatus) -> bool:
    """Return whether a person has taken over the parts that are down. After a failed stop, the cluster has given up."""
    down = (set(leaf.flags) for leaf in leaves(service) if health(leaf) is Health.DOWN)
    return all("blocked" not in flags and {"maintenance", "unmanaged"} & {*flags, *service.flags} for flags in down)


def _problems(status: ClusterStatus, some_away: bool) -> Iterator[Problem]:
    service_of = owners(status)
    part_of = {each.id: each.part_of for each in status.resources if each.part_of}
    for each in status.verdict.findings:
        if each.is_fault and each.row.patience is not Patience.NEVER:
            whole = f" {each.subject} is part of {part_of[each.subject]}." if each.subject in part_of else ""
            yield Problem(
                each.row.told_as or each.code,
                each.subject,
                each.severity,
                each.cause + whole,
                each.remedy,
                _is_expected(status, each, some_away),
                service_of.get(each.subject, ""),
                each.node,
                each.condition,
                each.item,
            )


def _is_expected(status: ClusterStatus, finding: Finding, some_away: bool) -> bool:
    if finding.code is Code.UPDATE_STOPPED:
        return updating.awaits_its_node(status)
    row = finding.row
    return row.patience is Patience.LONG or bool(finding.explained_by) or (some_away and After.ABSENCE in row.after)
