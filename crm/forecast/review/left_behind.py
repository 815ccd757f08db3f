"""Names the written data that a planned move would leave on the present node."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from lxml.etree import _Element

from agents.common.ipc.errors import ApiError
from crm.admin.commands.costs import Cost, Kind
from crm.admin.commands.risks import Risk, RiskCode
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target
from crm.api.status_answer import StatusAnswer
from crm.policy.reasons.words import listed
lazy from crm.forecast.review.plan import Step
lazy from crm.health.status import left_behind

MAX_NAMED: Final = 6


def of_steps(cib: _Element, steps: Iterable[Step], cluster: Target, *, shuts_down: bool) -> Iterator[Cost]:
    """Yield the costs. The nodes first check again, which takes a moment, unless the node `shuts_down`."""
    unknown = Kind.LEFT_AT_SHUTDOWN if shuts_down else Kind.UNOBSERVED
    moves = (each for each in steps if each.origin and each.destination not in ("", each.origin) and not each.blocked)
    origins = {each.what: each.origin for each in moves}
    if not origins:
        return
    state = state_in(cib)
    if not (units := left_behind.units_among(state, origins)):
        return
    nodes = sorted({origins[each] for each in units})
    try:
        yield from (Cost(unknown, each) for each in left_behind.catch_up(cluster, units, () if shuts_down else nodes))
        writes = left_behind.Writes(state, StatusAnswer.ask(cluster), units)
    except ApiError:  # The user may not read the checks.
        return
    for name in units:
        if places := [each for each in writes.left if each.resource == name and origins[name] in each.nodes]:
            risk = _risk(name, origins[name], places)
            yield Cost(Kind.LEFT_AT_SHUTDOWN, risk.text) if shuts_down else Cost.named(Kind.LEFT_BEHIND, risk)
    yield from (Cost(unknown, each) for each in writes.blind(nodes))


def _risk(name: str, node: str, places: Sequence[left_behind.Left]) -> Risk:
    text = (
        f"{name} leaves the data in {listed([each.path for each in places], MAX_NAMED)} behind on {node}, "
        "and will serve without them. crm status shows how to let them follow."
    )
    safe = " && ".join(dict.fromkeys(each.remedy for each in places if each.remedy))
    return Risk(RiskCode.STATE_LEFT_BEHIND, name, text, safe, tuple(each.finding for each in places))
