"""Find out what a command would lead to, what it would cost, and which problems it would add.

Theory of operation. The command changes a copy of the CIB, and the policy engine decides about the copy. The command
never gets the cluster itself, so a review cannot write. It raises the errors that the real change would raise.

Decisions take long in a large cluster. So a review computes each part when a client first asks for it.
"""

from collections.abc import Collection, Iterable, Iterator
from copy import deepcopy
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from lxml.etree import _Element

from agents.common.ipc.errors import ApiError
from crm.admin.commands import promotions
from crm.admin.commands.command import Command, Departure, Stage
from crm.admin.commands.costs import EVERYTHING, NAMED, PROBLEMS, Cost, Kind, Problem, Refused, risks_of
from crm.admin.commands.goals import Goal, Want
from crm.admin.commands.risks import Risk, RiskCode
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs import lifecycle
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.edit_costs import losses
from crm.admin.verbs.nodes import spelled_in
from crm.admin.verbs.replicas import catching_up, data_loss
from crm.admin.verbs.target import Target, read
from crm.api.status_answer import StatusAnswer
from crm.cib import xml
from crm.cib.replication.own_requests import PROVISIONAL
from crm.forecast.review import (
    departure,
    left_behind,
    moves_back,
    node_removal,
    problems,
    restores,
    stays,
    unlogged_tables,
)
from crm.forecast.review import plan as planning
from crm.forecast.review.plan import Plan, Step
from crm.forecast.review.unmonitored import MAX_NAMED
from crm.policy import service_parts
from crm.policy.reasons.words import listed
from crm.policy.values import truthy
lazy from crm.admin.verbs.resources import state_in
lazy from crm.forecast.review import data_risks, volumes
lazy from crm.health.checks.results import Results

_OF_SETTINGS: Final = frozenset((Kind.TWO_WRITERS, Kind.UNRECOVERED, Kind.UNPROTECTED))
_OF_DEPARTURE: Final = frozenset((Kind.STRANDED, Kind.FENCING, Kind.LEFT_RUNNING))
_OF_WRITES: Final = frozenset((Kind.LEFT_BEHIND, Kind.LEFT_AT_SHUTDOWN, Kind.UNOBSERVED))
_OF_PLAN: Final = frozenset((Kind.NO_NODE, Kind.UNWATCHED, Kind.OTHERS, Kind.OTHERS_DOWN, Kind.LEFT_RUNNING))


def review(command: Command[object], cluster: Target, *, thorough: bool = False) -> Review:
    """Return the review of a command. Raise ApiError if the command is impossible. `thorough`: see `Review`."""
    before = read(cluster)
    command = command.with_nodes(lambda name: spelled_in(before, name))
    after = deepcopy(before)
    command.assume(DocumentTarget(after, check=False))
    lost_votes, afterwards = departure.assume(command, cluster, after)
    live = not isinstance(cluster, DocumentTarget)
    return Review(
        before,
        after,
        named=tuple(lifecycle.named(before, command.named)),
        thorough=thorough,
        departure=command.departure,
        later=(*command.later(), *afterwards),
        own_costs=(*command.own_costs(before), *(command.live_costs(before, cluster) if live else ()), *lost_votes),
        data_loss=command.data_loss,
        cluster=cluster if live else None,
        command=command,
    )


@dataclass(frozen=True)
class Review:
    """Steps, costs and problems of a change from one CIB to another.

    An editor that has both CIBs creates it directly.

    `thorough`: also plan in a cluster that is too large for a quick decision. `cluster`: the live cluster, for
    checks that ask it. `erased`: the user has asked for a configuration without resources. `Command` explains the other
    fields.
    """

    before: _Element
    after: _Element
    named: tuple[str, ...] = ()
    thorough: bool = False
    departure: Departure | None = None
    later: tuple[Stage, ...] = ()
    own_costs: tuple[Cost, ...] = ()
    data_loss: Kind | None = Kind.DATA
    cluster: Target | None = None
    erased: bool = False
    command: Command[object] | None = None

    @cached_property
    def goals(self) -> tuple[Goal, ...]:
        return tuple(self.command.goals(self.before)) if self.command else ()

    @cached_property
    def planned(self) -> tuple[_Element, _Element]:
        """`before` and `after` for forecasts. Data on one node hold a service back only where nobody is asked."""
        if self.cluster is None or self._shuts_down:
            return self.before, self.after
        return left_behind.without_holds(self.before), left_behind.without_holds(self.after)

    @cached_property
    def plan(self) -> Plan | None:
        """What the cluster does because of the change. None if the cluster is too large."""
        if not self.later and xml.to_bytes(self.before) == xml.to_bytes(self.after):
            return Plan((), ())
        limit = None if self.thorough or self.departure else planning.MAX_RESOURCES
        return planning.of(*self.planned, limit=limit, later=self.later)

    @property
    def steps(self) -> tuple[Step, ...] | None:
        return None if self.plan is None else self.plan.steps

    def problems(self, kinds: frozenset[Kind] = PROBLEMS) -> tuple[Problem, ...]:
        """Return the problems of these kinds that the change adds to the configuration."""
        return tuple(each for each in self._problems if each.kind in kinds) if kinds & PROBLEMS else ()

    def costs(self, kinds: frozenset[Kind] = EVERYTHING) -> tuple[Cost, ...]:
        """Return the costs of these kinds, the worst first. They do not include the `problems`."""
        found = [
            *self.own_costs,
            *(self._of_settings if kinds & _OF_SETTINGS else ()),
            *(self._of_collisions if kinds & {Kind.TWO_WRITERS, Kind.DATA} else ()),
            *(self._of_separations if Kind.LEFT_BEHIND in kinds else ()),
            *(self._of_departure if kinds & _OF_DEPARTURE else ()),
            *(self._of_new_primary if Kind.STRANDED in kinds else ()),
            *(self._of_plan() if kinds & _OF_PLAN else ()),
            *(Cost(Kind.NO_NODE, each) for each in (self.failing_moves if kinds & {Kind.NO_NODE} else ())),
            *self._of_moves(kinds),
            *(self._of_data if self.data_loss in kinds else ()),
            *(self._of_unlogged if kinds & {Kind.UNLOGGED, Kind.LEFT_AT_SHUTDOWN} else ()),
            *(self._of_written_data if kinds & _OF_WRITES else ()),
            *(self._of_successor if Kind.NO_SUCCESSOR in kinds else ()),
            *(self._of_last_standby if kinds & {Kind.STRANDED, Kind.OTHERS_DOWN} else ()),
            *(self._provisional() if Kind.PROVISIONAL in kinds else ()),
        ]
        return tuple(each for kind in Kind if kind in kinds for each in found if each.kind is kind and each.text)

    def _of_moves(self, kinds: frozenset[Kind]) -> Iterator[Cost]:
        if Kind.NO_MOVE in kinds:
            yield from (Cost(Kind.NO_MOVE, each) for each in self.impossible_moves)
        if Kind.MOVES_BACK in kinds:
            yield from self._of_return

    @cached_property
    def failing_moves(self) -> tuple[str, ...]:
        """Sentences about running services that would move to a node whose checks say that they cannot start there."""
        moves = (each for each in self.steps or () if each.origin and each.destination not in ("", each.origin))
        starts = {(each.what.partition(":")[0], each.destination) for each in moves if not each.blocked}
        if not starts or self.cluster is None:
            return ()
        try:
            about = StatusAnswer.ask(self.cluster)
        except ApiError:  # A file has no checks.
            return ()
        return tuple(
            f"{each.check.node} cannot take over {each.check.subject}: {each.obstacle.cause} ({each.obstacle.code})."
            for each in Results(state_in(self.before), about).found()
            if each.bars_takeover and (each.check.subject, each.check.node) in starts
        )

    @cached_property
    def impossible_moves(self) -> tuple[str, ...]:
        """Sentences about a running service that would stay or stop, although the command moves it."""
        is_move = self.command is not None and self.command.relocates and not self.command.waits
        if not is_move or self.plan is None:
            return ()
        if (leaving := [goal for goal in self.goals if goal.want is Want.OFF_NODE]) and self.plan.lost(self.named):
            return tuple(map(stays.has_no_other_node, leaving))
        staying = () if self.plan.steps else self._places
        return tuple(filter(None, (stays.why(self.planned[1], goal) for goal in staying)))

    @property
    def _places(self) -> list[Goal]:
        return [goal for goal in self.goals if goal.want in (Want.ON_NODE, Want.OFF_NODE)]

    @cached_property
    def _of_return(self) -> tuple[Cost, ...]:
        goals = self._places if self.command is not None and self.command.relocates and self.steps else ()
        return tuple(Cost(Kind.MOVES_BACK, moves_back.why(*self.planned, goal)) for goal in goals)

    def risks(self) -> tuple[Risk, ...]:
        """Return the costs that only their name accepts."""
        return risks_of(self.costs(NAMED))

    def refuse(self, kinds: frozenset[Kind], accepted: Collection[str] = ()) -> None:
        """Raise `Refused` if there is a problem or a cost of these kinds, other than a risk with an `accepted` code."""
        found: tuple[Cost, ...] = self.problems(kinds)
        if found := found or tuple(
            each for each in self.costs(kinds) if not (each.risk and each.risk.code in accepted)
        ):
            raise Refused(found)

    @cached_property
    def _problems(self) -> tuple[Problem, ...]:
        edit = Configuration(self.before, self.after)
        edit.erased = self.erased
        return problems.of_edit(edit, self.cluster)

    @cached_property
    def _of_settings(self) -> tuple[Cost, ...]:
        return tuple(
            Cost.named(Kind.TWO_WRITERS, Risk(RiskCode.MULTIPLE_ACTIVE, "", each.text))
            if each.data
            else Cost(Kind.UNRECOVERED if each.now else Kind.UNPROTECTED, each.text)
            for each in losses.of_edit(self.before, self.after)
        )

    @cached_property
    def _of_collisions(self) -> tuple[Cost, ...]:
        return tuple(
            Cost.named(Kind.TWO_WRITERS if each.code is RiskCode.MULTIPLE_ACTIVE else Kind.DATA, each)
            for each in data_risks.added(self.before, self.after)
        )

    @cached_property
    def _of_separations(self) -> tuple[Cost, ...]:
        found = (*volumes.left_behind(self.before, self.after), *restores.interrupted(self.before, self.after))
        return tuple(Cost.named(Kind.LEFT_BEHIND, each) for each in found)

    @cached_property
    def _of_departure(self) -> tuple[Cost, ...]:
        cib, nodes, power = self.planned[0], self.named, self.departure is Departure.POWER
        if self.departure is None:
            return ()
        if self.departure is Departure.STANDBY:
            return (Cost(Kind.STRANDED, node_removal.lost_services(cib, nodes, standby=True, found=self.plan)),)
        return (
            Cost(Kind.STRANDED, node_removal.lost_services(cib, nodes, power=power, found=self._handover)),
            Cost(Kind.STRANDED if power else Kind.LEFT_RUNNING, node_removal.left_alone(cib, nodes, power=power)),
            Cost(Kind.FENCING, node_removal.lost_fencing(cib, nodes) if self._keeps_quorum else ""),
        )

    @property
    def _keeps_quorum(self) -> bool:
        return self.after.get("have-quorum") == self.before.get("have-quorum")

    @cached_property
    def _handover(self) -> Plan | None:
        """The plan if quorum and fencing hold up nothing. It shows which services other nodes can take over."""
        if self.departure is Departure.POWER or (self.departure and not self._keeps_quorum):
            return node_removal.as_standby(self.planned[0], self.named)
        return self.plan

    @cached_property
    def _of_new_primary(self) -> tuple[Cost, ...]:
        """The cost of services that cannot follow a primary to its new node."""
        plan = self.plan if self.command and self.command.relocates else None
        if plan is None or not any(each.change == "Promote" for each in plan.steps):
            return ()
        return (Cost(Kind.STRANDED, self._stopping(plan.lost())),)

    def _stopping(self, names: Iterable[str]) -> str:
        """Return a sentence about primitives that lose their node. A group that loses all members has one name."""
        lost, tops = dict.fromkeys(names), service_parts.tops(self.before)
        groups = {tops[name] for name in lost if name in tops and tops[name].tag == "group"}
        whole = {top for top in groups if all(each.get("id") in lost for each in top.iter("primitive"))}
        named = (tops[name].get("id", "") if tops.get(name) in whole else name for name in lost)
        return node_removal.stopping("After this change no node", list(dict.fromkeys(named)))

    def _of_plan(self) -> Iterator[Cost]:
        plan = self.plan
        if plan is None:
            return
        with_parts = (*self.named, *service_parts.outside(self.before, self.named))
        if others := plan.others(with_parts):
            yield Cost(Kind.OTHERS, f"{listed(others, MAX_NAMED)} would stop or move.")
        for doubt in plan.unknown:
            if others := tuple(name for name in doubt.dependents if name not in self.named):
                yield Cost(Kind.OTHERS, f"{listed(others, MAX_NAMED)} may stop or move. {doubt}")
        meant = self.named if self.departure is Departure.POWER else ()
        if fenced := [node for node in plan.fenced if node not in meant]:
            yield Cost(Kind.OTHERS, f"{listed(fenced, MAX_NAMED)} would be fenced.")
        if any(each.kind is Kind.STRANDED and each.text for each in (*self._of_departure, *self._of_new_primary)):
            return  # That cost names the same services.
        if lost := plan.lost(self.named):
            it = "it stops" if len(lost) == 1 else "they stop"
            yield Cost(Kind.NO_NODE, f"No node can run {', '.join(lost)} then: {it}.")
        if self.departure in (None, Departure.STANDBY):
            own = plan.lost(with_parts)
            yield Cost(Kind.OTHERS_DOWN, self._stopping(name for name in plan.lost() if name not in own))
        yield Cost(Kind.UNWATCHED, plan.unwatched)
        yield from (Cost(Kind.LEFT_RUNNING, each) for each in plan.notes)

    @cached_property
    def _of_data(self) -> tuple[Cost, ...]:
        plan = self._handover if data_loss.is_possible(self.before) else None
        promoted = data_loss.promotions(self.before, plan.steps if plan else ())
        risks = (
            Risk(RiskCode.REPLICA_BANNED, "", data_loss.unprotected(self.before, self.after)),
            *(promotions.lacking_data(data, node) for data, node in promoted),
            *(Risk(RiskCode.REPLICA_UNKNOWN, "", each) for each in data_loss.in_bundles(self.before, self._moves)),
        )
        return tuple(Cost.named(self.data_loss, each) for each in risks) if self.data_loss else ()

    @property
    def _shuts_down(self) -> bool:
        return self.departure in (Departure.SHUTDOWN, Departure.POWER)

    @cached_property
    def _of_written_data(self) -> tuple[Cost, ...]:
        if self.cluster is None or not left_behind.has_writers(self.before):
            return ()
        if self._shuts_down:
            return tuple(left_behind.of_shutdown(self.before, self.named))
        return tuple(left_behind.of_steps(self.before, self._moves(), self.cluster))

    @cached_property
    def _of_unlogged(self) -> tuple[Cost, ...]:
        risks = unlogged_tables.emptied(self.before, self._moves, self.cluster) if self.cluster else ()
        return tuple(
            Cost(Kind.LEFT_AT_SHUTDOWN, each.text) if self._shuts_down else Cost.named(Kind.UNLOGGED, each)
            for each in risks
        )

    def _moves(self) -> tuple[Step, ...]:
        return self._handover.steps if self._handover else ()

    @cached_property
    def _of_last_standby(self) -> tuple[Cost, ...]:
        kind = Kind.STRANDED if self.departure else Kind.OTHERS_DOWN
        return (Cost(kind, catching_up.starved(*self.planned)),)

    @cached_property
    def _of_successor(self) -> tuple[Cost, ...]:
        return (Cost(Kind.NO_SUCCESSOR, catching_up.without_successor(*self.planned)),)

    def _provisional(self) -> Iterator[Cost]:
        if truthy(self.before.get("have-quorum", "true")) or self.later or self.departure is Departure.SHUTDOWN:
            return
        if xml.configuration_digest(self.before) != xml.configuration_digest(self.after):
            yield Cost(Kind.PROVISIONAL, f"{PROVISIONAL.message[0].upper()}{PROVISIONAL.message[1:]}.")
