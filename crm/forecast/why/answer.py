"""Builds the answer of `crm why`: facts first, then the commands that would help.

Theory of operation. The policy engine explains its decision (`crm.policy.explain`), and `proposals` tries which
commands help. States that only a person can end come before both, such as a lost node that no fence device reaches. The
engine's decision assumes that fencing succeeds.
"""

import re
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import groupby
from typing import Final

from lxml.etree import _Element

from crm.admin.commands.cluster import ChangeTicket, UnblockQuorum
from crm.admin.commands.resources import Cleanup
from crm.admin.verbs.target import Target
from crm.admin.verbs.unmanaged import how_to_end
from crm.api.status_answer import NO_DAEMON, StatusAnswer
from crm.cib.settings import Reader
from crm.forecast.why import needs
from crm.forecast.why.candidates import Kind, Proposal
from crm.forecast.why.connected import MANY, connected
from crm.forecast.why.next_start import next_time
from crm.forecast.why.origin import origins
from crm.forecast.why.proposals import Way, assumptions, by_hand, changed, runs_at, ways_out
from crm.forecast.why.repairs import broken, repairs
from crm.health import absence
from crm.health.remedy import Layout, Step
from crm.health.status import folders, held_back, last_node, spare, unfit, waiting
from crm.health.status.copies import bans, without_primary
from crm.health.status.model import BETWEEN, MAKE_SURE, REPAIR_FENCING
from crm.health.status.steps import decide_again
from crm.health.status.waiting import Waiting
from crm.health.status.words import for_several, once
from crm.policy.explain import Explanation, explain
from crm.policy.history import stalls
from crm.policy.history.fencing import Silence
from crm.policy.model import INFINITY, Clone, ClusterState, Node, Primitive, Resource
from crm.policy.reasons.facts import constraint_element, depends_on_circumstances
from crm.policy.reasons.hands_off import needs_connection
from crm.policy.reasons.words import listed
from crm.policy.related import related
from crm.policy.replicas import copies, keepers, records
from crm.policy.resources.meta import is_promotable

A_TICKET: Final = Step(
    "A ticket is the permission to run a service at this site. If another site holds it, the service runs there."
)
A_QUORUM: Final = Step(
    "Quorum means more than half of the votes. Without it, nodes start nothing, because the others may still run it."
)
_OF_NODE: Final = re.compile(r"( +)(\S+): (.*)")
"""Matches a line with the reason for one node."""
_SHOWN: Final = 4
"""Maximum number of other services, or of constraints, that are listed by name."""
_OF_CONSTRAINTS: Final = frozenset(("location", "ticket", "colocation", "anticolocation"))


@dataclass(frozen=True, slots=True)
class Answer:
    """The answer of `crm why`.

    `ways`: alternatives, the best first; () if nothing needs to be done, None if no command is known. `waiting`: states
    that a person has to end.
    """

    facts: tuple[str, ...]
    ways: tuple[Way, ...] | None = ()
    waiting: tuple[Waiting, ...] = ()
    node: str | None = None
    hints: tuple[str, ...] = ()
    """Repairs for which the cluster has no command."""
    runs: bool = False
    """Whether the resource already runs, and the answer is about its promotion."""
    first: tuple[str, ...] = ()
    """The way out of an outage that only a person can end. It must not stand below a long explanation."""

    def lines(self) -> list[str]:
        """Return the answer as text."""
        # A repair comes before the command that needs it.
        found = [*self.first, *(f"{each.text}." for each in self.waiting), *map(once, self.facts), *self.hints]
        where = f" on {self.node}" if self.node is not None else ""
        aim = "be promoted" if self.runs else "run"
        if self.ways is None and not self.hints:
            found.append(f"No command is known after which it would {aim}{where}.")
        elif self.ways is not None and len(self.ways) == 1:
            way = self.ways[0]
            found += [f"It would {aim}{where} after:", *(f"  {each}" for each in way.proposals)]
            if way.moved:
                found.append(f"That also moves {listed(way.moved, _SHOWN)}.")
        elif self.ways:
            found.append(f"It would {aim} after one of these, the best first:")
            for way in self.ways:
                commands = " and ".join(each.command for each in way.proposals)
                places = f"it runs on {', '.join(way.nodes)} then" if way.nodes else ""
                moved = (
                    f"{listed(way.moved, _SHOWN)} {'moves' if len(way.moved) == 1 else 'move'}, too"
                    if way.moved
                    else ""
                )
                notes = "; ".join(filter(None, (*(each.notes for each in way.proposals), places, moved)))
                found.append(f"  {commands}     ({notes})")
        return found


@dataclass(frozen=True, slots=True)
class _Question:
    """A question about a resource, or about a resource on a node.

    `part`: the part of the CIB on which commands are tried. `about`: what the daemon reports; empty without a running
    cluster.
    """

    cib: _Element
    part: _Element
    now: int
    resource: str
    node: str | None
    about: StatusAnswer

    def explained(self, cib: _Element) -> _Explained:
        """Explain a CIB. Raise KeyError for an unknown resource or node."""
        explanation = Explanation.of(cib, self.now)
        rsc = explanation.resource(self.resource)
        return _Explained(explanation, rsc, explanation.node(self.node) if self.node is not None else None)

    def after(self, chosen: Sequence[Proposal]) -> _Explained:
        """Explain the CIB as it is after these commands."""
        return self.explained(changed(self.part, chosen))


@dataclass(frozen=True, slots=True)
class _Explained:
    """The explanation of a CIB, with the resource and the node of the question."""

    explanation: Explanation
    rsc: Resource
    node: Node | None

    @property
    def state(self) -> ClusterState:
        return self.explanation.state

    def lines(self) -> list[str]:
        return explain(self.explanation, self.rsc, self.node)

    def repairs(self, about: StatusAnswer, blocking: Collection[tuple[str, str]] = ()) -> tuple[str, ...]:
        """Return the repairs that a person must make. `blocking`: see `crm.forecast.why.repairs`."""
        return tuple(repairs(self.explanation, self.rsc, self.node, about.node, blocking))


def answer(
    cib: _Element,
    now: int,
    resource: str,
    node: str | None = None,
    about: StatusAnswer | None = None,
    target: Target | None = None,
) -> Answer:
    """Explain where a resource runs, or why it does not, with what would help.

    `about`: what the daemon reports (the API's `status`), if a cluster runs. `target`: the cluster, to look up who has
    set what. Raise KeyError for an unknown resource or node.
    """
    part = connected(cib, resource, now)
    question = _Question(cib, part, now, resource, node, about or NO_DAEMON)
    found = question.explained(part)
    if question.about.own_network:
        return _alone(question, found.state)
    places = found.explanation.starts_elsewhere(found.rsc)
    if places and (waits := tuple(waiting.fencing(cib, found.state, question.about))):
        return _after_fencing(question, found.state, places, waits)
    if found.rsc.removed:
        return _removed(found)
    question = replace(question, part=connected(part, resource, now, above=MANY))
    ways = ways_out(question.part, now, resource, node)
    given = _without_command(question, found) if ways == () else _with_commands(question, found, ways, target)
    faults = (Step(each.cause) for each in unfit.of_service(found.state, found.rsc))
    hints = (*_stalls(found), *faults, *needs.sentences(found.state, found.rsc), *_about_data(found), *given.hints)
    return replace(
        given, facts=(*given.facts, *_fenced(question, found)), hints=hints, first=tuple(_last_copy(question, found))
    )


def _stalls(found: _Explained) -> Iterator[str]:
    """Yield why instances run, but serve nobody. `_about_data` tells that of a database."""
    known = stalls.Stalls(found.state.nodes)
    for leaf in found.rsc.leaves():
        stall = known.of(leaf)
        should_serve = bool(leaf.promoted_on) or not is_promotable(leaf)
        if stall and should_serve and not keepers.blockade(leaf.config_id, leaf.promoted_on):
            yield Step(f"{leaf.config_id} serves nobody: {stall.cause}. The cluster waits for the end of that.")


def _last_copy(question: _Question, found: _Explained) -> Iterator[str]:
    """Yield how the last copy of a volume can serve, if the resource depends on one."""
    numbers = related(found.state.cib)
    for data in copies.read(found.state):
        if numbers.get(data.clone.id) == numbers.get(found.rsc.outermost.id) and (
            step := last_node.way_out(data, question.about)
        ):
            yield f"{found.rsc.outermost.id} waits, because a node that is absent may have newer data."
            yield step


def _fenced(question: _Question, found: _Explained) -> Iterator[str]:
    """Yield why living nodes were fenced, while they are offline. Their failures are no longer in the CIB."""
    history = question.about.fencing.history
    for node in found.state.nodes if found.node is None else (found.node,):
        entry = absence.explanation(history, node.name, is_off=not (node.online or node.unclean))
        if entry and entry.device and entry.reason not in ("", *Silence):
            yield f"{node.name} was fenced at {_local(entry.ended)}, because {entry.reason}."


def _local(moment: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(moment))


def _about_data(found: _Explained) -> Iterator[str]:
    """Yield where the newest data of the resource are, or of what it depends on, if not every copy has them."""
    numbers = related(found.state.cib)
    for wait in held_back.read(found.state):
        if numbers.get(wait.subject) == numbers.get(found.rsc.outermost.id):
            yield from (Step(wait.cause), *wait.remedy.splitlines())
    for data in copies.read(found.state):
        if numbers.get(data.clone.id) != numbers.get(found.rsc.outermost.id):
            continue
        for notice in bans(data):
            yield from (Step(notice.cause), notice.remedy)
        if data.agent == records.FOLDERS:
            if reason := folders.without_source(data):
                yield from (Step(f"{data.clone.id}: {reason}."), *folders.choice(data).splitlines())
            yield from folders.outlook(data)
        elif not data.primaries and (entitled := keepers.without_primary(data.state, data.name, data.running)):
            yield Step(f"{data.clone.id}: {entitled}")
        if blocked := keepers.blockade(data.name, data.primaries):
            yield Step(f"{data.clone.id}: {blocked}. For details", f"crm database status {data.name}")
        if waiting := without_primary(data):
            yield from (Step(waiting.cause), *waiting.remedy.splitlines())
        elif not data.primaries and data.last_primary is not None and data.last_primary not in data.running:
            yield Step(f"{data.clone.id}: {data.last_primary.name} was the last primary, so it has the newest data.")


def _removed(found: _Explained) -> Answer:
    """Return the answer for a resource that is no longer configured. Nobody wants it to run."""
    hints: tuple[str, ...] = ()
    service = needs_connection(found.state, found.rsc)
    if service is not None and (command := how_to_end(found.state, service.active_nodes[0], service)):
        hints = (Step(f"{found.rsc.id} ends after", command),)
    return Answer(_for_nodes(found.lines(), found.state), hints=hints)


def _without_command(question: _Question, found: _Explained) -> Answer:
    """Return the answer for a resource that runs as requested, or that the cluster is going to start."""
    facts, hints = found.lines(), found.repairs(question.about) if broken(found.rsc) else ()
    if question.node is None and (lonely := spare.of_service(found.state, found.rsc)) is not None:
        hints = (*hints, Step(lonely.cause), *lonely.remedy.splitlines())
    due = next((leaf for leaf in found.rsc.leaves() if found.explanation.to_start(leaf)), None)
    if due is not None and question.about is not NO_DAEMON:
        if question.about.controller.state != "S_IDLE":
            hints = (*hints, decide_again(due.config_id))
        else:
            # The answer comes from a new decision. The cluster's own one was made before there was room for the
            # resource.
            starts = f"{due.id} starts on {found.explanation.to_start(due)}."
            facts = [each.replace(" will run on ", " could run on ") for each in facts if each != starts]
            again = f"It decides again within {_recheck(question.cib)}."
            facts.append(f"The cluster is idle and has not started {due.id}. {again}")
            hints = (*hints, Step("To make it decide now", Cleanup(due.config_id, refresh=True)))
    return Answer(_for_nodes(facts, found.state), (), (), question.node, hints)


def _with_commands(
    question: _Question, found: _Explained, ways: tuple[Way, ...] | None, target: Target | None
) -> Answer:
    """Return the answer for a resource that does not run as requested.

    `ways`: the alternatives that help; None if no command does.
    """
    facts = found.lines()
    promotable = question.node is None and isinstance(found.rsc, Clone) and found.rsc.promotable
    runs = promotable and all(leaf.active_nodes for leaf in found.rsc.leaves())
    waits = _fencing_after(question, ways[0]) if ways else ()
    if ways and (waits or len(ways) == 1):
        facts += _next_obstacles(question, facts, ways[0])
    if ways and waits:
        # The resource was active on a lost node: no command brings it back before that one is known to be off.
        ways = (replace(ways[0], proposals=(*ways[0].proposals, *_to_end(waits))),)
    if ways:
        facts += assumptions(question.part, question.now, question.resource, ways[0])
    if ways is None and (undone := by_hand(question.part, question.now, question.resource)):
        # A person's setting may hide an obstacle that no command can remove.
        found = question.after(undone)
        commands = " and ".join(f"`{each.command}`" for each in undone)
        facts += [f"After {commands}:", *(f"  {line}" for line in found.lines())]
    if question.about is not NO_DAEMON and not found.state.quorate:
        unseen = [
            Way((Proposal(Kind.REPAIR, each.does, each.condition),))
            for each in waiting.read(question.cib, found.state, question.about, quorate=False)
            if isinstance(each.does, UnblockQuorum)
        ]
        ways = (*(ways or ()), *unseen) or None
    proposals = [each for way in ways or () for each in way.proposals]
    cleaned = {(each.about[0], place) for each in proposals for place in each.failed_on}
    hints = (
        *_background(question, found.state, proposals),
        *found.repairs(question.about, cleaned),
        *_by_itself(question, promoted=runs),
    )
    ways, changes = _with_origins(ways, _constraints(found.explanation, found.rsc), target)
    return Answer((*_for_nodes(facts, found.state), *changes), ways, waits, question.node, hints, runs)


def _background(question: _Question, state: ClusterState, proposals: Sequence[Proposal]) -> Iterator[str]:
    """Yield what a user should know about quorum, tickets and lost nodes before typing one of the commands."""
    if proposals and not state.quorate and state.options.no_quorum_policy != "ignore":
        yield A_QUORUM
        if question.about is not NO_DAEMON:
            yield BETWEEN
    if any(isinstance(each.does, ChangeTicket) and each.does.action == "grant" for each in proposals):
        yield A_TICKET
    if any(waiting.rests_on_a_word(each.does) for each in proposals):
        yield MAKE_SURE


def _after_fencing(
    question: _Question, state: ClusterState, places: Sequence[str], waits: tuple[Waiting, ...]
) -> Answer:
    """Return the answer for a resource that cannot start before the lost nodes are known to be off."""
    after = (
        f"{question.resource} starts on {' and '.join(places)} after that. Fencing switches a lost node off: "
        f"if it still "
        "ran, two nodes would write the same data."
    )
    # Only a failed attempt has `since`, and it is repeated. Without a device there is no attempt.
    again = any(each.kind == "fencing" and each.since for each in waits)
    devices = [
        each.config_id for each in state.all_resources if isinstance(each, Primitive) and each.standard == "stonith"
    ]
    repair = Step(
        f"{REPAIR_FENCING.sentence} Its settings",
        f"crm configure show {' '.join(devices[:_SHOWN])}",
        condition=REPAIR_FENCING.condition,
        layout=Layout.CLOSE,
    )
    sure = (MAKE_SURE,) if any(waiting.rests_on_a_word(each.does) for each in waits) else ()
    return Answer((after,), (Way(_to_end(waits)),), waits, question.node, (*((repair,) if again else ()), *sure))


def _by_itself(question: _Question, *, promoted: bool) -> Iterator[str]:
    """Yield a sentence with the time at which the resource starts or is promoted by itself.

    That happens if a date in a rule comes, or if failures expire.
    """
    part, resource, node = question.part, question.resource, question.node
    moment = next_time(part, question.now, lambda moment: runs_at(part, moment, resource, node, promoted=promoted))
    if moment is not None:
        where = f" on {node}" if node is not None else ""
        yield Step(f"Without a command, it {'is promoted' if promoted else 'starts'}{where} at {_local(moment)}.")


def _taken_back(found: Mapping[str, str], proposal: Proposal) -> str:
    """Return author and time of the setting that a proposal removes; "" if they are unknown.

    An example is `takes back what was set by root on n1 at 2026-01-31 14:30`.
    """
    origin = found.get(proposal.setting, "")
    return f"takes back what was {origin}" if origin else ""


def _for_nodes(facts: Sequence[str], state: ClusterState) -> tuple[str, ...]:
    """Return the facts, with one line for all nodes that have the same reason."""
    return tuple(_combined(facts, [each.name for each in state.nodes]))


def _combined(facts: Sequence[str], nodes: Sequence[str]) -> Iterator[str]:
    lines = [_OF_NODE.fullmatch(fact) for fact in facts]
    for indent, run in groupby(range(len(facts)), lambda place: _indent_of(lines[place], nodes)):
        places = list(run)
        reasons: dict[str, list[str]] = {}
        for line in (lines[place] for place in places if indent):
            if line is not None:
                reasons.setdefault(line[3], []).append(line[2])
        together = [f"{listed(names)}: {reason}" for reason, names in reasons.items() if len(names) > 1]
        # The name of the node is at the beginning, also if the reason begins with it.
        rest_of = ((names[0], reason) for reason, names in reasons.items() if len(names) == 1)
        together += for_several(
            [reason if reason.startswith(f"{name} ") else f"{name}: {reason}" for name, reason in rest_of], nodes
        )
        if indent and len(together) < len(places):
            yield from (f"{indent}{text}" for text in together)
        else:
            yield from (facts[place] for place in places)


def _indent_of(line: re.Match[str] | None, nodes: Sequence[str]) -> str:
    """Return the indent of a reason that belongs to a node; "" for other lines."""
    return line[1] if line is not None and line[2] in nodes else ""


def _recheck(cib: _Element) -> str:
    """Return the time after which the cluster decides again although nothing has changed."""
    return Reader(cib).option("cluster-recheck-interval").text + " (cluster-recheck-interval)"


def _alone(question: _Question, state: ClusterState) -> Answer:
    """Return the answer of a node without a network. Its knowledge of the other nodes is outdated."""
    resource = question.resource
    waits = tuple(waiting.read(state.cib, state, question.about, quorate=False))
    own = tuple(each for each in waits if each.kind == waiting.QUORUM)
    fact = (
        f"It reaches no other node, and cannot tell whether {resource} runs there. Ask another node, too: "
        f"crm why {resource}"
    )
    return Answer((fact,), (Way(_to_end(own)),) if own else None, own, question.node)


def _to_end(waits: Sequence[Waiting]) -> tuple[Proposal, ...]:
    """Return the commands that a person must type so that the cluster need not wait any longer."""
    return tuple(dict.fromkeys(Proposal(Kind.REPAIR, each.does, each.condition) for each in waits))


def _fencing_after(question: _Question, way: Way) -> tuple[Waiting, ...]:
    """Return the nodes that must be fenced, but cannot be, before the resource starts after these commands."""
    then = question.after(way.proposals)
    if not then.explanation.starts_elsewhere(then.rsc):
        return ()
    return tuple(waiting.fencing(then.state.cib, then.state, question.about))


def _next_obstacles(question: _Question, facts: Sequence[str], way: Way) -> list[str]:
    """Return the reasons that would still stop the resource after the first of several commands."""
    found: list[str] = []
    said = "\n".join(facts)
    for number, following in enumerate(way.proposals[1:], 1):
        if following.kind is Kind.MOVE:
            # It could run there, and only prefers another node.
            break
        if following.failed_on and way.proposals[number - 1].failed_on:
            continue
        lines = question.after(way.proposals[:number]).lines()
        if any(line.strip() not in said for line in lines):
            found += [f"After `{way.proposals[number - 1].command}`:", *(f"  {line}" for line in lines)]
            said = "\n".join((said, *lines))
    return found


def _constraints(explanation: Explanation, rsc: Resource) -> set[str]:
    """Return the constraints that keep a resource off nodes."""
    leaves = rsc.leaves()
    found = {
        change.cause.id
        for change in explanation.assignment.contributions
        if change.resource in leaves and change.result <= -INFINITY and change.cause.kind in _OF_CONSTRAINTS
    }
    elements = {name: constraint_element(explanation.state, name) for name in found}
    # The author of a rule about the network has not caused its failure.
    return {name for name, each in elements.items() if each is None or not depends_on_circumstances(each)}


def _with_origins(
    ways: tuple[Way, ...] | None, constraints: Collection[str], target: Target | None
) -> tuple[tuple[Way, ...] | None, list[str]]:
    """Add author and time of each setting that a proposal removes.

    Return those of the other constraints as sentences.
    """
    settings = {each.setting for way in ways or () for each in way.proposals if each.setting}
    if target is None or not (settings or constraints):
        return ways, []
    found = origins(target, settings | set(constraints))
    said = [f"{name} was {found[name]}." for name in sorted(set(constraints) - settings) if name in found]
    if not ways:
        return ways, said[:_SHOWN]
    return tuple(
        replace(way, proposals=tuple(replace(each, origin=_taken_back(found, each)) for each in way.proposals))
        for way in ways
    ), said[:_SHOWN]
