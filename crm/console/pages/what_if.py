"""The page What if: what every single fault would do to each service, now or with an uncommitted change."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from aiohttp import web
from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs.target import Target
from crm.console.drafts import Draft, changed, current
from crm.console.hidden_secrets import Cover, sealed
from crm.console.pages.configuration import draft_of
from crm.forecast.rehearsal.faults import Fault
from crm.forecast.rehearsal.inputs import of_cluster, with_deadtime
from crm.forecast.rehearsal.outcome import ORDER, Effect
from crm.forecast.rehearsal.run import Rehearsal, Result, rehearse
lazy from crm.console.web import Console, Visitor

MAX_RESOURCES: Final = 200
"""Maximum number of primitives for a rehearsal that begins without a question. More of them take long."""


@dataclass(frozen=True, slots=True)
class Answer:
    """The results of a rehearsal, worst first.

    `worse`: effects that a draft makes worse, by fault and service. Their values are the effects without the draft.
    """

    rehearsal: Rehearsal
    results: tuple[Result, ...]
    worse: Mapping[tuple[tuple[Fault, ...], str], Effect] = frozendict()

    @property
    def down(self) -> int:
        """Number of faults that leave a service down."""
        return sum(bool(each.down()) for each in self.results)


async def show(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show what each fault would do to the services. With POST, the draft in the form counts as committed."""
    draft = draft_of(await request.post(), visitor.session) if request.method == "POST" else None
    basis, patient = (await console.snapshot(visitor)).verdict["basis"], "wait" in request.query
    found = await console.daemon.verb(
        visitor.session, lambda target: answer(target, current(target), draft, patient=patient)
    )
    kept = sealed(draft, Cover(), visitor.session) if draft is not None else ""
    body = console.html.render("what_if.html", found=found, sealed=kept, csrf=visitor.csrf, basis=basis)
    return console.page(request, visitor, "What if?", body)


def answer(target: Target, cib: _Element, draft: Draft | None = None, *, patient: bool = False) -> Answer | None:
    """Rehearse the cluster. With a draft, compare the results with and without it.

    Return None if the cluster is large, and the user not `patient`. Raise ApiError if the draft is invalid.
    """
    wanted = cib
    if draft is not None:
        try:
            wanted = changed(target, cib, draft).root
        except ValueError as error:
            raise ApiError(errors.INVALID, Cover(draft.secret).message(str(error))) from None
    if not patient and max(sum(1 for _ in each.iter("primitive")) for each in (cib, wanted)) > MAX_RESOURCES:
        return None
    then = _rehearse(target, wanted)
    results = tuple(sorted(then.results, key=lambda each: -ORDER.index(worst(each))))
    return Answer(then, results, {} if draft is None else worsened(_rehearse(target, cib), then))


def _rehearse(target: Target, cib: _Element) -> Rehearsal:
    """Simulate all single faults, with the same assumptions as `crm rehearse`."""
    return rehearse(with_deadtime(target, of_cluster(target, cib)))


def worsened(before: Rehearsal, then: Rehearsal) -> dict[tuple[tuple[Fault, ...], str], Effect]:
    """Compare two rehearsals. Return the earlier effect of each fault on a service that is worse in `then`.

    Faults and services that only one of them has are left out.
    """
    known = {each.faults: each.outcomes for each in before.results}
    return {
        (each.faults, name): earlier.effect
        for each in then.results
        for name, outcome in each.affected.items()
        if (earlier := known.get(each.faults, {}).get(name))
        and ORDER.index(outcome.effect) > ORDER.index(earlier.effect)
    }


def worst(result: Result) -> Effect:
    """Return the worst effect of a fault."""
    return max((outcome.effect for outcome in result.affected.values()), key=ORDER.index, default=ORDER[0])
