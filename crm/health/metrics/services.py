"""Provide metrics of services, tickets and the standbys of replicated data, as `crm status` shows them."""

from collections.abc import Iterable

from crm.admin.verbs.replicas.replication import Progress, Standby
from crm.admin.verbs.tickets import Ticket
from crm.health.metrics.exposition import Family, gauge
from crm.health.status.model import ClusterStatus
from crm.health.status.services import health, pieces, services


def of_services(status: ClusterStatus) -> Family:
    # Parts keep the series that earlier versions gave them, because users' rules may name them.
    every = (each for service in services(status) for each in (service, *pieces(service)[1:]))
    samples = ((1, {"service": each.id, "state": health(each)}) for each in every)
    return gauge("vigil_service_health", "1 for the present state of each service", samples)


def of_tickets(tickets: Iterable[Ticket]) -> list[Family]:
    granted = gauge("vigil_ticket_granted", "Whether this site has the ticket")
    standby = gauge("vigil_ticket_standby", "Whether the ticket is in standby, so that its resources stop")
    for each in tickets:
        granted.add(int(each.granted), ticket=each.id)
        standby.add(int(each.standby), ticket=each.id)
    return [granted, standby]


def of_standbys(standbys: Iterable[Standby], epoch_s: int) -> list[Family]:
    """Return the metrics of replication. A lag that nothing has measured has no sample, because 0 would mean good."""
    state = gauge("vigil_replica_state", "How much data a standby has; 1 for the present state, 0 for the others")
    lag = gauge("vigil_replica_lag_bytes", "Changes that a standby lacked at the last measurement")
    delay = gauge("vigil_replica_lag_seconds", "Age of the oldest change that a copy of folders may lack")
    measured = gauge("vigil_replica_measured_timestamp_seconds", "When the lag was measured, seconds since 1970")
    for each in standbys:
        labels = {"service": each.resource, "resource": each.instance, "node": each.node}
        for progress in Progress:
            state.add(int(progress is each.progress), **labels, state=progress)
        known = [pair for pair in ((lag, each.lag_bytes), (delay, each.lag_s)) if pair[1] is not None]
        for family, value in known:
            family.add(value or 0, **labels)
        if known and each.age_s is not None:
            measured.add(epoch_s - each.age_s, **labels)
    return [state, lag, delay, measured]
