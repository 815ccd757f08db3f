"""Plans a drill: the spares, what each move costs, and the questions. It changes nothing."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from agents.common.package_versions import is_older_release
from crm.admin.commands.command import Edit
from crm.admin.commands.costs import NAMED, Cost, Kind, risks_of
from crm.admin.commands.risks import Risk
from crm.admin.verbs import unmanaged
from crm.admin.verbs.replicas import catching_up, databases
from crm.admin.verbs.resources import find, find_node, state_in
from crm.admin.verbs.target import Target, read
from crm.api.status_answer import NO_DAEMON, StatusAnswer
from crm.forecast.review.command import review
from crm.forecast.review.left_behind import without_holds
from crm.health.checks.results import Results
from crm.health.status import maintenance_pages, updating
from crm.policy.model import ClusterState
from crm.policy.reasons.words import listed
from crm.policy.related import related
from crm.policy.replicas import copies
from crm.workflows.drill import lease, questions
from crm.workflows.drill.drilled_service import DrilledService, refusal
from crm.workflows.drill.lease import Lease
from crm.workflows.drill.questions import Examination
from crm.workflows.drill.result import Outcome, Visit
from crm.workflows.protect import problems as obstacles
from crm.workflows.protect.later_settings import versions_on

_COSTS: Final = frozenset((Kind.UNOBSERVED, Kind.OTHERS, Kind.OTHERS_DOWN, Kind.STRANDED, Kind.NO_NODE, Kind.UNWATCHED))
NO_CRASH: Final = "A drill is a planned move. It proves neither the fencing nor a start after a crash:  crm rehearse"


@dataclass(frozen=True, slots=True)
class Drill:
    """`spares`: the nodes that get the service, in this order. `untried`: those that cannot."""

    subject: DrilledService
    home: str
    spares: tuple[str, ...]
    untried: tuple[Visit, ...] = ()
    examination: Examination | None = None
    costs: tuple[str, ...] = ()
    """What the user has to accept besides the gaps."""
    unproven: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    """Why the drill will not prove the service, as far as that is known before it."""
    risks: tuple[Risk, ...] = ()

    @property
    def steps(self) -> list[str]:
        name = self.subject.name
        move = f"Switch the primary of {name} over" if self.subject.promoted else f"Move {name}"
        asked = self.examination.questions if self.examination else ()
        ask = f", and ask {', '.join(map(str, asked))} from another node" if asked else ""
        back = [f"{move} to {self.home} again. After a failure, that is done at once."] if self.spares else []
        return [*(f"{move} to {each}{ask}." for each in self.spares), *back]

    @property
    def question(self) -> str:
        """What the user is asked to accept."""
        gaps = f"{self.subject.name} is interrupted {len(self.spares) + 1} times, and clients lose their connections."
        return " ".join((gaps, *self.costs))


def plan(target: Target, name: str, nodes: Sequence[str] = ()) -> Drill:
    """Return the drill of a service on some nodes, by default on all spares. Raise VerbError if there can be none."""
    state = state_in(without_holds(read(target)))
    subject = DrilledService.of(state, name)
    home = check_ready(target, state, subject)
    wanted = _spares(state, subject, home, nodes)
    reasons = {each: _obstacle(state, subject, each) or _newer(target, state, subject, each, home) for each in wanted}
    spares = tuple(each for each in wanted if not reasons[each])
    untried = tuple(Visit(each, Outcome.UNTRIED, why) for each, why in reasons.items() if why)
    if not spares:
        return Drill(subject, home, (), untried)
    examination, proof, gaps = questions.choose(target, state, subject, home)
    examination = questions.with_names(examination, target, state, subject)
    found = dict.fromkeys(_costs(target, state, subject, spares))
    costs = tuple(each.text for each in found if not each.risk)
    warnings = (*proof.failures, *(f"This drill cannot prove {subject.name}. {each}" for each in proof.untested))
    return Drill(subject, home, spares, untried, examination, costs, (*gaps, NO_CRASH), warnings, risks_of(found))


def check_ready(target: Target, state: ClusterState, subject: DrilledService) -> str:
    """Return the node on which a service serves. Raise VerbError if this is no time for a drill."""
    name = subject.name
    lease.check_no_other(state.cib)
    problems = [*obstacles.unsettled(state), *filter(None, (unmanaged.reason(state.cib, p) for p in subject.pieces))]
    if updating.read(state, StatusAnswer.ask(target)) is not None:
        problems.append("an update of the cluster has not ended; see:  crm status")
    numbers = related(state.cib)
    pages = (each for each in maintenance_pages.read(state) if numbers.get(each.subject) == numbers.get(name))
    problems += (f"{each.subject} shows a maintenance page, and would not become ready on any node" for each in pages)
    if not (home := subject.place(state)):
        problems.append(f"it does not serve; see:  crm why {name}")
    if problems:
        raise refusal(f"no drill of {name} now: {problems[0]}")
    return home


def _spares(state: ClusterState, subject: DrilledService, home: str, named: Sequence[str]) -> list[str]:
    """Return the other nodes that are meant to run the service."""
    name, results = subject.name, Results(state, NO_DAEMON)
    top = find(state, name)
    first = (each.container for each in getattr(top, "replicas", ()))
    leaf = next(first, None) or top.leaves()[0]
    others = (each.name for each in state.nodes if each.name != home and not each.is_guest)
    meant = [each for each in others if results.may_run(leaf.config_id, each)]
    wanted = list(dict.fromkeys(find_node(state, each).name for each in named))
    if not meant:
        raise refusal(f"{name} has no spare: only {home} may run it. See:  crm why {name}")
    if wrong := [each for each in wanted if each not in meant]:
        why = f"serves {name} now" if wrong[0] == home else f"is not meant to run {name}"
        raise refusal(f"{wrong[0]} {why}; expected a spare: {', '.join(meant)}")
    return wanted or meant


def _obstacle(state: ClusterState, subject: DrilledService, node: str) -> str:
    if found := subject.obstacle(state, find_node(state, node)):
        return found
    # A copy that is behind keeps the forecast from moving anything. The drill waits for it.
    if lease.working(state, subject, node) or behind(state, subject, node):
        return ""
    return not_allowed(subject, node)


def _newer(target: Target, state: ClusterState, subject: DrilledService, node: str, home: str) -> str:
    """Return why the service could not come back. A newer program converts the data that it opens."""
    if not any(any(copies.read(state, find(state, name))) for name in subject.pieces):
        return ""
    about, members = StatusAnswer.ask(target), [each.config_id for each in subject.leaves(state)]
    own, theirs = (versions_on(about, each, members) for each in (home, node))
    for name in (each for each in own if each in theirs and is_older_release(own[each], theirs[each])):
        return f"it has {name} {theirs[name]}, and the data could not return to {own[name]}. Upgrade {home} first"
    return ""


def behind(state: ClusterState, subject: DrilledService, node: str) -> str:
    """Return sentences about the service's own copies on a node that have yet to catch up."""
    own = (data for name in subject.pieces for data in copies.read(state, find(state, name)))
    there = find_node(state, node)
    return catching_up.lacking((data, [there]) for data in own if there not in data.primaries)


def not_allowed(subject: DrilledService, node: str) -> str:
    return f"the cluster would not move it there. To see why:  crm why {subject.name} {node}"


def _costs(target: Target, state: ClusterState, subject: DrilledService, spares: Sequence[str]) -> Iterator[Cost]:
    for node in spares:
        wish = lease.working(state, subject, node) or Lease(subject, node)
        found = review(Edit(wish.assume, subject.pieces), target, thorough=True)
        if found.plan is not None and found.plan.fenced:
            raise refusal(f"no drill of {subject.name} now: {listed(found.plan.fenced)} would be fenced")
        yield from found.costs(_COSTS | NAMED - {Kind.DATA})  # A drill waits for the standby.
        for data, _ in catching_up.successors(state.cib, wish.assume):
            yield from (Cost(Kind.LONG_WRITE, each) for each in databases.long_writes(target, state.cib, data.clone.id))
    leaves = subject.leaves(state)
    fatal = (leaf for leaf in leaves if any(op.name != "stop" and op.xml.get("on-fail") == "fence" for op in leaf.ops))
    if names := list(dict.fromkeys(leaf.config_id for leaf in fatal)):
        yield Cost(Kind.OTHERS, f"A spare on which {listed(names)} fails is fenced, because of on-fail=fence.")
