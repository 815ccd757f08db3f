"""Finds out what a drill has left on its nodes. A service that answers without its data has not passed."""

import time
from collections.abc import Iterator, Sequence
from typing import Final

from agents.services.units import dispensable
from crm.admin.verbs.replicas import catching_up
from crm.admin.verbs.resources import find_node, state_of
from crm.admin.verbs.target import Target
from crm.api.status_answer import StatusAnswer
from crm.health.status import left_behind
from crm.health.status.left_behind import Left
from crm.policy.reasons.words import listed
lazy from crm.workflows.drill.drilled_service import DrilledService

MOST_NAMED: Final = 5


def judge(
    target: Target,
    subject: DrilledService,
    home: str,
    spares: Sequence[str],
    patience_s: float = 0,
    tell: catching_up.Tell | None = None,
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the sentences that fail the drill, and those about what it has not proven.

    `patience_s`: time for the checks of a busy node, which can take longer than one call waits.
    """
    state = state_of(target)
    units = left_behind.units_among(state, [each.id for each in subject.leaves(state)])
    if not (units and spares):
        return (), ()
    nodes = [each for each in (home, *spares) if find_node(state, each).online]
    asked_s = time.monotonic()

    def unchecked() -> str:
        return " ".join(left_behind.catch_up(target, units, nodes, time.monotonic() - asked_s))

    unknown = filter(None, [catching_up.wait(unchecked, patience_s, tell)])
    writes = left_behind.Writes(state, StatusAnswer.ask(target), units)
    failures = (*(_sentence(each, spares) for each in writes.left), *unknown, *writes.blind(nodes))
    unobserved = [each for each in nodes if writes.observed_s(each) is None and not writes.blind([each])]
    doubt = (
        f"Vigil has not observed all that {subject.name} writes on {listed(unobserved)}. Data may have stayed there."
    )
    return failures, (*((doubt,) if unobserved else ()), *_judged_by_name(writes))


def _judged_by_name(writes: left_behind.Writes) -> Iterator[str]:
    """Name the places that only their names excuse. For a log server, the logs are the data."""
    places = {path for each in writes.results.values() for path in each.dispensable}
    if unusual := sorted(each for each in places if not dispensable.is_usual(each)):
        shown = [*unusual[:MOST_NAMED], *(["others"] if unusual[MOST_NAMED:] else [])]
        yield (
            f"Vigil takes {listed(shown)} for logs, locks or caches, which stay on each node. "
            "If they are data, let them follow with --folder or --data."
        )


def _sentence(place: Left, spares: Sequence[str]) -> str:
    text = f"The data in {place.path} have not followed {place.resource}."
    if stranded := [each for each in place.nodes if each in spares]:
        text += f" It has left files there on {listed(stranded)}."
    return f"{text} To let them follow:  {place.remedy}" if place.remedy else f"{text} See:  crm status"
