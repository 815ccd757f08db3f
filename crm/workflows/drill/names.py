"""Judges the DNS names of a service after a move. Clients follow only when the servers do, and the TTL has passed."""

from collections.abc import Iterable
from typing import Final

from agents.common.formats.name_attribute import Standing
from crm.health.status import names
from crm.policy.model import ClusterState
from crm.workflows.drill.drilled_service import DrilledService

SPREAD_S: Final = 60
"""Time that a drill gives the servers, besides that for the first answer."""


def of(state: ClusterState, subject: DrilledService) -> list[names.Sighting]:
    own = {each.config_id for each in subject.leaves(state)}
    return [each for each in names.sightings(state) if each.resource in own]


def lacking(state: ClusterState, subject: DrilledService) -> str:
    """Return a sentence about a name that does not lead to its node; "" if there is none."""
    return next((each.sentence for each in of(state, subject) if not each.verdict.has_arrived), "")


def doubts(seen: Iterable[names.Sighting]) -> list[str]:
    return [each.sentence for each in seen if each.verdict.standing is not Standing.CONFIRMED]


def ttl_s(seen: Iterable[names.Sighting]) -> int:
    return max((each.verdict.ttl_s for each in seen), default=0)
