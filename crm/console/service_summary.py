"""Answers the three questions about a service: are clients served, would a failover work, what would a crash lose?

Theory of operation. The answers judge nothing anew. They select the findings of the health by their impact, and add the
states of the standbys and a rehearsal. An answer is good only if nothing speaks against it, and `crm.health.proof`
calls the service proven. This module has no I/O.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final
from urllib.parse import urlsplit

from agents.checks.check import Topic
from crm.admin.verbs.replicas.replication import Progress
from crm.forecast.rehearsal.outcome import Effect
from crm.health.checks.results import Checked
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.proof import Evidence, Grade, Proof, judge
from crm.health.row import Health, Impact, Level
from crm.health.status.model import ClusterStatus, ResourceStatus, State
from crm.health.status.services import essentials, everything, health, leaves, pieces, services
from crm.policy.reasons.words import listed
lazy from crm.forecast.rehearsal.run import Result

MAX_REASONS: Final = 3
"""An answer has so many reasons. The list of findings has all."""
NOT_TESTED: Final = "Not tested"
_NOT_SERVING: Final = {Health.DOWN: "No", Health.BUSY: "Not at the moment", Health.OFF: "No, it is stopped on purpose"}
_LOSSES: Final = {
    Progress.CURRENT: (Health.GOOD, "No write that it has flushed"),
    Progress.FOLLOWS: (Health.OFF, "Its last changes"),
    Progress.UNKNOWN: (Health.UNKNOWN, "Not known"),
    Progress.BEHIND: (Health.WARNING, "Data that no other node has"),
}
"""By the state of the best standby, from the best to the worst."""


@dataclass(frozen=True, slots=True)
class Answer:
    """`health` gives the colour; `OFF` is neither good nor bad."""

    health: Health
    text: str
    reasons: tuple[str, ...] = ()


_HIDDEN: Final = Answer(Health.UNKNOWN, "Not known", ("You may read only a part of the cluster's status.",))


@dataclass(frozen=True)
class Service:
    """A service in a status. `needs`: the services that it needs. A database among them has some of its data."""

    status: ClusterStatus
    whole: ResourceStatus
    needs: tuple[ResourceStatus, ...] = ()
    is_checked: bool = True
    """Whether the cluster makes its rounds of checks."""
    barring: tuple[str, ...] = ()
    """What keeps a spare from starting it, and has no finding because of `accepted-conditions`."""
    unobserved: str = ""
    """Why it is not known yet whether data would stay behind."""
    evidence: Evidence | None = None
    """Without the answers and the findings, which the status has."""

    @cached_property
    def asked(self) -> list[Checked]:
        """The nodes that get an answer. A lone address beside it may be a service of its own."""
        own, ips = names_in([self.whole]), self.evidence.ips if self.evidence else ()
        met = (each for each in self.status.checks if each.kind == Topic.CLIENT and each.state == "met")
        return [each for each in met if each.subject in own or any(urlsplit(u).hostname in ips for u in each.answered)]

    @cached_property
    def proof(self) -> Proof:
        # An acceptance declares data dispensable.
        left = tuple(each.cause for each in self.findings if each.code is Code.STATE_LEFT_BEHIND and not each.accepted)
        if self.evidence is None:
            return Proof(left=left)
        return judge(replace(self.evidence, answered=tuple(u for each in self.asked for u in each.answered), left=left))

    @property
    def places(self) -> list[str]:
        return places_of([self.whole])

    @property
    def is_hidden(self) -> bool:
        """Whether the user may read only a part of the status, which would give wrong answers."""
        return any(each.code is Code.RESTRICTED for each in self.status.verdict.findings)

    @property
    def checks(self) -> list[Checked]:
        own = names_in([self.whole])
        return [each for each in self.status.checks if each.subject in own]

    @cached_property
    def findings(self) -> list[Finding]:
        """Its own, those of its needs, and those of nodes and fencing that cost any service something."""
        own, of_services = names_in([self.whole, *self.needs]), names_in(services(self.status))

        def concerns(each: Finding) -> bool:
            if each.subject in own or each.item in own:
                return True
            return each.subject not in of_services and _counts(each) and each.impact is not Impact.OTHER

        return list({each.cause: each for each in self.status.verdict.findings if concerns(each)}.values())

    def problems(self, impact: Impact, text: str) -> Answer | None:
        """Return an answer with the findings of one impact. An accepted one is no smaller, but has no colour."""
        if not (found := [each for each in self.findings if each.impact is impact and _counts(each)]):
            return None
        how = Health.OFF if all(each.severity is Level.NOTICE for each in found) else Health.WARNING
        return Answer(how, text, tuple(each.cause for each in found[:MAX_REASONS]))


def _counts(finding: Finding) -> bool:
    return finding.is_fault or finding.code is Code.FENCING_DISABLED


def places_of(reads: Sequence[ResourceStatus]) -> list[str]:
    """Return the nodes on which resources serve. A standby serves nobody."""
    parts = (leaf for each in reads for leaf in leaves(each))
    serving = (each for each in parts if each.state not in (State.STOPPED, State.UNPROMOTED))
    return list(dict.fromkeys(node for each in serving for node in each.nodes))


def names_in(reads: Sequence[ResourceStatus]) -> set[str]:
    return {each.id.partition(":")[0] for each in everything(reads)}


def answers(service: Service, deaths: Sequence[Result] | None) -> tuple[Answer, Answer, Answer]:
    """`deaths`: the rehearsed death of each node on which it depends; None without a rehearsal."""
    if service.is_hidden:
        return _HIDDEN, _HIDDEN, _HIDDEN
    return _clients(service), failover(service, deaths), _loss(service)


def _clients(service: Service) -> Answer:
    how, problems = health(service.whole), service.problems(Impact.CLIENTS, "Perhaps not")
    if how in _NOT_SERVING:
        return Answer(how, _NOT_SERVING[how], problems.reasons if problems else ())
    if problems:
        return problems
    if any("maintenance" in each.flags for each in everything([service.whole])):
        return Answer(Health.UNKNOWN, "Not known", ("The cluster does not watch it during its maintenance.",))
    runs, proof = f"It runs on {listed(service.places)}", service.proof
    if proof.clients is Grade.FAILED:
        return Answer(Health.WARNING, "Not at its address", proof.failures)
    tested = [f"{each.node} gets an answer from {listed(each.answered)}." for each in service.asked[:MAX_REASONS]]
    tested += [f"It passes {listed(proof.passed)}."] if proof.passed else []
    if proof.clients is Grade.UNTESTED:
        return Answer(Health.UNKNOWN, NOT_TESTED, (f"{runs}.", *tested, *proof.untested[:MAX_REASONS]))
    if not tested:
        return Answer(Health.OFF, runs, ("Only its monitors judge it.",))
    return Answer(Health.GOOD, "Yes", (f"{runs}.", *tested))


def failover(service: Service, deaths: Sequence[Result] | None) -> Answer:
    """`deaths`: as for `answers`."""
    if service.is_hidden:
        return _HIDDEN
    if health(service.whole) in _NOT_SERVING:
        return Answer(Health.OFF, "It does not serve now")
    problems = service.problems(Impact.FAILOVER, "Not for certain")
    tops = {each.id for each in essentials(service.whole)}
    if fatal := next((each for each in deaths or () if tops.intersection(each.down())), None):
        head = f"If {fatal.faults[0].what} dies, it stays down."
        return Answer(Health.WARNING, "No", (head, *(problems.reasons if problems else _why_down(fatal, tops))))
    if left := service.proof.left:
        return Answer(Health.WARNING, "Not with all its data", left[:MAX_REASONS])
    behind = (each for each in service.status.standbys if each.resource in tops and each.endangers)
    if problems and problems.health is Health.WARNING:
        return problems
    if doubts := (*service.barring, *service.proof.failures, *(f"{each.node} {each.text}." for each in behind)):
        return Answer(Health.WARNING, "Not for certain", doubts[:MAX_REASONS])
    if problems:
        return problems
    return _without_faults(service, deaths)


def _without_faults(service: Service, deaths: Sequence[Result] | None) -> Answer:
    if unknown := _unknown(service, deaths):
        return Answer(Health.UNKNOWN, "Not known", (unknown,))
    survives = f"It survives the death of {' or '.join(service.places)} in a rehearsal."
    if service.proof.failover is not Grade.PROVEN:
        return Answer(Health.UNKNOWN, NOT_TESTED, (survives, "But nothing shows whether it would serve its clients."))
    return Answer(Health.GOOD, "Yes, as far as the checks show", (f"{survives} Only a drill proves more.",))


def _why_down(result: Result, tops: Collection[str]) -> list[str]:
    down = (each for name, each in result.affected.items() if name in tops and each.effect is Effect.DOWN)
    reasons = {part: result.reasons[part] for each in down for part in each.parts if part in result.reasons}
    # The rest of such a sentence leads to a list, which `crm why` prints.
    return [f"{part}: {text.partition('; without')[0].rstrip(':.')}." for part, text in reasons.items()]


def _unknown(service: Service, deaths: Sequence[Result] | None) -> str:
    if not deaths:
        return (
            "The cluster is at work." if service.status.activity else "This page has not rehearsed it. “What if?” does."
        )
    if not service.is_checked:
        return "The checks of the spares are switched off (spare-check-interval=0)."
    if unchecked := list(dict.fromkeys(each.node for each in service.checks if not each.has_result)):
        return f"The checks on {listed(unchecked)} have no current result."
    if service.unobserved:
        return f"Data may stay behind. {service.unobserved}"
    doubtful = (each for each in deaths if each.uncertain or each.restless)
    return next((" ".join(each.depends_on) or "The cluster would not come to rest." for each in doubtful), "")


def _loss(service: Service) -> Answer:
    tops = (piece for each in (service.whole, *service.needs) for piece in pieces(each))
    copied = [top for top in tops if any(leaf.state is State.PROMOTED for leaf in leaves(top))]
    states = [_best_standby(service.status, each) for each in copied]
    reasons = tuple(text for _, text in states)
    if risks := service.problems(Impact.DATA, "Its data are at risk"):
        return risks
    if health(service.whole) in _NOT_SERVING:
        return Answer(Health.OFF, "It does not serve now")
    if not states:
        return Answer(Health.OFF, "What it keeps on its node", ("The cluster copies none of its data.",))
    return Answer(*_LOSSES[max((progress for progress, _ in states), key=list(_LOSSES).index)], reasons)


def _best_standby(status: ClusterStatus, clone: ResourceStatus) -> tuple[Progress, str]:
    if own := [each for each in status.standbys if each.resource == clone.id]:
        best = min(own, key=lambda each: list(_LOSSES).index(each.progress))
        return best.progress, f"{clone.id}: {best.node} {best.in_full}."
    if any(each.state is State.UNPROMOTED for each in leaves(clone)):
        return Progress.UNKNOWN, f"{clone.id}: its agent does not tell how far the standbys are."
    return Progress.BEHIND, f"{clone.id}: no standby runs."
