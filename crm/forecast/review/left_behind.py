"""Names the written data that a planned move would leave on the present node."""

from collections.abc import Iterable, Iterator
from typing import Final

from lxml.etree import _Element

from agents.common.ipc.errors import ApiError
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target
from crm.api.status_answer import StatusAnswer
from crm.policy.reasons.words import listed
lazy from crm.forecast.review.plan import Step
lazy from crm.health.status import left_behind

MAX_NAMED: Final = 6


def of_steps(cib: _Element, steps: Iterable[Step], cluster: Target, *, fresh: bool) -> Iterator[str]:
    """Yield whole sentences. `fresh`: the nodes first check again, which takes a moment."""
    moves = (each for each in steps if each.origin and each.destination not in ("", each.origin) and not each.blocked)
    origins = {each.what: each.origin for each in moves}
    if not origins:
        return
    state = state_in(cib)
    if not (units := left_behind.units_among(state, origins)):
        return
    nodes = sorted({origins[each] for each in units})
    try:
        yield from left_behind.catch_up(cluster, units, nodes if fresh else ())
        writes = left_behind.Writes(state, StatusAnswer.ask(cluster), units)
    except ApiError:  # The user may not read the checks.
        return
    for name in units:
        if paths := [each.path for each in writes.left if each.resource == name and origins[name] in each.nodes]:
            yield (
                f"{name} leaves the data in {listed(paths, MAX_NAMED)} behind on {origins[name]}, "
                "and will serve without them. crm status shows how to let them follow."
            )
    yield from writes.blind(nodes)
