"""Provide the verdict of health as metrics. It is the verdict of `crm status` on the same node."""

from lxml import etree

from crm.admin.verbs.tickets import tickets_in
from crm.api.status_answer import StatusAnswer
from crm.health.metrics import backups, pacemaker, services
from crm.health.metrics.exposition import Family, gauge
from crm.health.row import Health
from crm.health.status.read import of_state
from crm.policy.state import unpack


def with_cluster(document: etree._Element, overview: StatusAnswer | None, epoch_s: int) -> list[Family]:
    """Return the metrics of the cluster and of its health. `overview`: the answer of the API's `status`."""
    state = unpack(document, epoch_s)
    status = of_state(state, document, overview, causes=False)
    verdict = status.verdict
    health = gauge("vigil_health", "The verdict of health; 1 for the present state, 0 for the others")
    for each in Health:
        if each is not Health.OFF:
            health.add(int(each is verdict.health), state=each)
    findings = gauge("vigil_finding", "1 for each finding of the verdict of health")
    for code, severity, subject in dict.fromkeys((each.code, each.severity, each.subject) for each in verdict.findings):
        findings.add(1, code=code, severity=severity, subject=subject)
    faults = gauge("vigil_fault", "1 for each warning or error, with its whole identity; 0 if it is accepted")
    for identity, fault in {each.identity: each for each in verdict.findings if each.is_fault}.items():
        faults.add(int(not fault.accepted), **identity._asdict(), id=fault.id, impact=fault.impact)
    ages = gauge("vigil_check_age_seconds", "The age of the last result of each check of conditions")
    for check in (check for check in status.checks if check.state != "pending"):
        ages.add(check.age_s, node=check.node, kind=check.kind, subject=check.subject)
    return [
        *pacemaker.of_state(state, document),
        services.of_services(status),
        *services.of_tickets(tickets_in(document)),
        *services.of_standbys(status.standbys, epoch_s),
        *backups.of_backups(document),
        ages,
        findings,
        faults,
        health,
    ]
