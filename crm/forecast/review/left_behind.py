"""Names the written data that a planned move would leave on the present node."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from copy import deepcopy
from typing import Final

from lxml.etree import _Element

from agents.common.ipc.errors import ApiError
from crm.admin.commands.costs import Cost, Kind
from crm.admin.commands.risks import Risk, RiskCode
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target
from crm.api.status_answer import StatusAnswer
from crm.cib.records import local_data
from crm.policy.constraints import held_back
from crm.policy.reasons.words import listed
lazy from crm.forecast.review.plan import Step
lazy from crm.health.status import left_behind

MAX_NAMED: Final = 6


def has_writers(cib: _Element) -> bool:
    """Return whether any resource may have data on one node. This needs no reading of the state."""
    guests = " or ".join(f"@type='{row.type}'" for row in local_data.GUESTS.values())
    return bool(cib.xpath(f"configuration/resources//*[@class='systemd' or {guests}]"))


def without_holds(cib: _Element) -> _Element:
    """Return a CIB in which no running service is held back by its data.

    A command that moves such a service is then refused for these data, and its acceptance ends the real hold.
    """
    if not local_data.read(cib):
        return cib
    state = state_in(deepcopy(cib))
    held_back.lift(state, [each for each in held_back.read(state) if each.unit.active_nodes])
    return state.cib


def of_shutdown(cib: _Element, nodes: Collection[str]) -> Iterator[Cost]:
    """Yield the services that wait for these nodes."""
    for hold in held_back.read(state_in(cib)) if local_data.read(cib) else ():
        if hold.node in nodes and hold.unit.active_nodes:
            text = f"{hold.unit.outermost.id} stays down until {hold.node} is back, because {hold.text}."
            yield Cost(Kind.LEFT_AT_SHUTDOWN, f"{text} crm status shows how to let them follow.")


def of_steps(cib: _Element, steps: Iterable[Step], cluster: Target) -> Iterator[Cost]:
    """Yield the costs. The nodes first check again, which takes a moment."""
    moves = (each for each in steps if each.origin and each.destination not in ("", each.origin) and not each.blocked)
    origins = {each.what: each.origin for each in moves}
    if not origins:
        return
    state = state_in(cib)
    if not (units := left_behind.held_among(state, origins)):
        return
    nodes = sorted({origins[each] for each in units})
    try:
        yield from (Cost(Kind.UNOBSERVED, each) for each in left_behind.catch_up(cluster, units, nodes))
        writes = left_behind.Writes(state, StatusAnswer.ask(cluster), units)
    except ApiError:  # The user may not read the checks.
        return
    for name in units:
        if places := [each for each in writes.left if each.resource == name and origins[name] in each.nodes]:
            yield Cost.named(Kind.LEFT_BEHIND, _risk(name, origins[name], places))
    yield from (Cost(Kind.UNOBSERVED, each) for each in writes.blind(nodes))


def _risk(name: str, node: str, places: Sequence[left_behind.Left]) -> Risk:
    texts = []
    if staying := [each.path for each in places if not each.has_host_name]:
        texts.append(
            f"{name} leaves the data in {listed(staying, MAX_NAMED)} behind on {node}, "
            "and will serve without them. crm status shows how to let them follow."
        )
    if named := [each.path for each in places if each.has_host_name]:
        texts.append(
            f"The name of {node} is in {listed(named, MAX_NAMED)}, so {name} may not find these data elsewhere."
        )
    text = " ".join(texts)
    safe = " && ".join(dict.fromkeys(each.remedy for each in places if each.remedy))
    return Risk(RiskCode.STATE_LEFT_BEHIND, name, text, safe, tuple(each.finding for each in places))
