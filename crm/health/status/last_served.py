"""Says when each spare has last served, and reports the spares that have failed a drill."""

import time
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from crm.admin.verbs.constraints import moves
from crm.api.status_answer import StatusAnswer
from crm.cib.records import drills
from crm.health.availability.last_served import Last, LastServed
from crm.health.checks.results import Results
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Step
from crm.health.row import Level
from crm.health.status.model import Spare
from crm.policy import service_parts
from crm.policy.model import Bundle, Clone, ClusterState, Node, Resource

MAX_SPARES: Final = 2000
"""With more pairs of a service and a node, the status lists none. Their constraints would take too long to read."""
MAX_LINES: Final = 10
CLOCKS_S: Final = 60
"""A node has served after a failed drill only if the record says so for this much later. The clocks may differ."""


def spares(state: ClusterState, about: StatusAnswer, results: Results) -> Iterator[Spare]:
    """Yield the other nodes that are meant to run each service. Nothing, if the daemon has no record of them."""
    if about.served is None or len(state.resources) * (len(state.nodes) - 1) > MAX_SPARES:
        return
    served, owners = LastServed.of_json(about.served), service_parts.owners(state.cib)
    # Most clusters keep no service off a node, and the constraints take long to read.
    is_open = state.options.symmetric and state.cib.find("configuration/constraints/rsc_location") is None
    skipped = {*owners, *service_parts.accessories(state.cib)}
    for top in (each for each in state.resources if each.id not in skipped and _has_spares(each)):
        pieces = [top, *(each for each in state.resources if owners.get(each.id) == top.id)] if owners else [top]
        names, places = {leaf.config_id for each in pieces for leaf in each.leaves()}, _places(top)
        for node in (each for each in state.nodes if each.name not in places and not each.is_guest):
            if is_open or results.may_run(top.leaves()[0].config_id, node.name):
                yield _spare(top.id, node, served.last(names, node.name))


def _spare(service: str, node: Node, last: Last) -> Spare:
    failure = drills.Failure.parse(node.attributes.get(drills.FAILED.format(service), ""))
    failed_s = failure.at_s if failure and not _is_outdated(failure, last.at_ms // 1000) else 0
    return Spare(service, node.name, last.at_ms // 1000, last.since_ms // 1000, failed_s)


def sentences(known: Sequence[Spare], when: Callable[[int], str] | None = None, *, full: bool = False) -> list[str]:
    """Return a line for each service. `when` shows a time."""
    by_service, when = dict[str, dict[str, list[str]]](), when or _moment
    for each in known:
        by_service.setdefault(each.service, {}).setdefault(last_served(each, when), []).append(each.node)
    lines = [
        f"{service}: " + "; ".join(f"{', '.join(n)} {'has' if len(n) == 1 else 'have'} {w}" for w, n in alike.items())
        for service, alike in by_service.items()
    ]
    if full or len(lines) <= MAX_LINES:
        return lines
    return [*lines[:MAX_LINES], Step(f"For the spares of {len(lines) - MAX_LINES} more services", "crm status --full")]


def last_served(spare: Spare, when: Callable[[int], str]) -> str:
    """Return the words after "n2 has"."""
    if spare.failed_drill:
        return f"failed a drill at {when(spare.failed_drill)}"
    if spare.served:
        return f"last served it at {when(spare.served)}"
    return f"not served it since {when(spare.not_since)}" if spare.not_since else "never served it"


def _is_outdated(failure: drills.Failure, served_s: int) -> bool:
    return served_s > failure.at_s + CLOCKS_S


def _moment(at_s: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M", time.localtime(at_s))


def _has_spares(top: Resource) -> bool:
    if top.removed or not top.leaves() or (isinstance(top, Clone) and not top.promotable):
        return False
    if isinstance(top, Bundle) and len(top.replicas) > 1:
        return False
    return not any(leaf.standard == "stonith" for leaf in top.leaves())


def _places(top: Resource) -> list[str]:
    return moves.active_on(top, promoted=isinstance(top, Clone))


def failed_drills(state: ClusterState, known: Sequence[Spare], results: Results) -> Iterator[Finding]:
    """Yield a finding for each spare whose last drill has failed, unless it has served since."""
    prefix, last = drills.FAILED.format(""), {(each.service, each.node): each.served for each in known}
    for node in state.nodes:
        for name, value in node.attributes.items():
            top = state.by_id.get(name.removeprefix(prefix)) if name.startswith(prefix) else None
            if top is None or not top.leaves() or (failure := drills.Failure.parse(value)) is None:
                continue
            has_served = node.name in _places(top) or _is_outdated(failure, last.get((top.id, node.name), 0))
            if not has_served and results.may_run(top.leaves()[0].config_id, node.name):
                when = _moment(failure.at_s)
                text = f"{node.name} has failed the drill of {top.id} at {when}: {failure.text.rstrip('.')}."
                again = Step("", f"crm drill {top.id} {node.name}", condition="Once it is repaired")
                yield Finding(Code.DRILL_FAILED, Level.WARNING, top.id, text, again, node=node.name)
