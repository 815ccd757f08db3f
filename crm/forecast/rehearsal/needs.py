"""Passes the effect of a fault on to the services that need the affected one. They run on, but serve nobody."""

from collections.abc import Mapping

from crm.forecast.rehearsal.outcome import GOES_ON, HARMLESS, ORDER, Effect, Outcome
from crm.policy import needs
from crm.policy.model import ClusterState


class Needs:
    """The top-level resources that each running service needs, directly or not."""

    def __init__(self, state: ClusterState, services: Mapping[str, tuple[str, ...]]) -> None:
        self._services = services
        self._needed = {
            service.id: [state.by_id[each.needed].outermost.id for each in own]
            for service, own in needs.by_service(state).items()
            if service.active_nodes and service.id in services
        }

    def passed_on(self, affected: Mapping[str, Outcome]) -> dict[str, Outcome]:
        found = dict(affected)
        for service, names in self._needed.items():
            own, parts = affected.get(service, GOES_ON), self._services[service]
            away = [affected[name] for name in names if affected.get(name, GOES_ON).effect not in HARMLESS]
            if not away or own.effect is Effect.DOWN:
                continue
            if any(each.effect is Effect.DOWN for each in away):
                found[service] = Outcome(Effect.DOWN, None, parts)
            else:
                longest_ms = max(each.away_ms or 0 for each in (own, *away))
                found[service] = Outcome(max(own.effect, Effect.WAITS, key=ORDER.index), longest_ms, own.parts or parts)
        return found

    def reasons(self, affected: Mapping[str, Outcome]) -> dict[str, str]:
        """Return a sentence for the first part of each service whose need stays down."""
        return {
            affected[service].parts[0]: f"{service} needs {name}, which stays down"
            for service, names in self._needed.items()
            for name in reversed(names)
            if affected.get(name, GOES_ON).effect is Effect.DOWN
        }
