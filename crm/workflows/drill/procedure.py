"""Carries out a drill.

Theory of operation. Each visit waits until the node has the data, moves the service with a lease, watches the cluster
do it, and asks from another node. The first failure, or an interruption, ends the visits. The way back is a visit, too.
A second interruption gives that up, and only removes the lease.

The cluster counts a failed start as fatal for its node. The drill forgets the failures that it has caused on the
spares, so that a repaired spare takes over again. A note on the node keeps the fault in the status instead.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from itertools import groupby
from typing import Final

from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.runner.systemd.units import unit_name
from crm.admin.commands.command import ANYBODY, Author
from crm.admin.commands.switchover import LIMIT_S
from crm.admin.verbs import attributes, lifecycle
from crm.admin.verbs.replicas import catching_up, data_loss, switchover
from crm.admin.verbs.resources import find_node, state_of
from crm.admin.verbs.target import Target, edit
from crm.cib.records import drills
from crm.forecast.review.outcome import AGENTS_S
from crm.health.availability import report
from crm.health.proof import Grade, Proof
from crm.policy.model import ClusterState, FailedOp
from crm.policy.reasons.facts import without_stamps
from crm.policy.reasons.outcomes import outcome
from crm.policy.related import related
from crm.workflows.drill import lease, names, questions, written
from crm.workflows.drill.drilled_service import refusal
from crm.workflows.drill.lease import Lease
from crm.workflows.drill.plan import Drill, behind, check_ready, not_allowed
from crm.workflows.drill.result import Outcome, Result, Visit
from crm.workflows.protect.compose import nodes as compose

STAY_S: Final = 5
"""Default time on each spare. Many programs die of their settings only after systemd has called them started."""
ANSWER_S: Final = 20
"""Default time from the end of the start to the first answer."""
MAX_NOTE: Final = 500
"""Characters of an error that the note on a node keeps."""
_INTERRUPTED: Final = "the drill was interrupted"


@dataclass(frozen=True, slots=True)
class Times:
    """Limits in seconds.

    `data_s`: for a copy to catch up, and for the last checks. `agents_s`: for agents to act while the cluster is idle.
    """

    stay_s: float = STAY_S
    answer_s: float = ANSWER_S
    data_s: float = LIMIT_S
    agents_s: float = AGENTS_S


USUAL: Final = Times()


class _Ended(Exception):
    """Raised when a visit has its result early."""

    def __init__(self, result: Outcome, reason: str) -> None:
        self.outcome, self.reason = result, reason


def perform(
    drill: Drill,
    target: Target,
    author: Author = ANYBODY,
    tell: Callable[[str], object] = lambda _: None,
    times: Times = USUAL,
) -> Result:
    """Return the result, also after a failure or one interruption. Raise ApiError if the cluster cannot be reached."""
    if not drill.spares:
        return Result(drill.subject.name, drill.home, drill.home, drill.untried)
    state = state_of(target)
    if check_ready(target, state, drill.subject) != drill.home:
        raise refusal(f"{drill.subject.name} has moved meanwhile; nothing was changed. Repeat the command")
    with lifecycle.ended_as_interrupted():
        return _Procedure(drill, target, author, tell, times, state).run()


class _Procedure:
    def __init__(
        self,
        drill: Drill,
        target: Target,
        author: Author,
        tell: Callable[[str], object],
        times: Times,
        before: ClusterState,
    ) -> None:
        self._drill, self._subject, self._name = drill, drill.subject, drill.subject.name
        self._target, self._author, self._listener, self._times = target, author, tell, times
        self._numbers = related(before.cib)
        self._earlier = self._known = set(map(_key, before.failed_ops))
        self._visits: dict[str, Visit] = {}
        self._moves: list[tuple[str, int]] = []
        """The node and the beginning of each move, in milliseconds since the epoch."""
        self._silent_s: dict[str, float] = {}
        """For how long the service has run on a node without an answer."""
        self._remarks: list[str] = []
        self._lease: Lease | None = None
        self._renewal = 0.0
        self._interrupted = False
        self._units = [unit_name(each.type) for each in drill.subject.leaves(before)]
        self._containers = compose.list_working(target, drill.home, self._units)
        """Those of Compose projects that work before the drill. No client may notice the loss of one behind a proxy."""

    def run(self) -> Result:
        back = None
        try:
            with self._going_back_if_interrupted():
                self._visit_spares()
            while self._moves and back is None:
                with self._going_back_if_interrupted():
                    back = self._visit(self._drill.home, hurried=self._has_failed())
        finally:
            with lifecycle.uninterrupted():
                self._tidy()
        result = self._result(back, interrupted=self._interrupted)
        self._remember(result)
        return result

    def _remember(self, result: Result) -> None:
        """Note the grade and the gap on each spare, for the service's page."""
        for visit in (each for each in result.visits if each.outcome is not Outcome.UNTRIED):
            failures = (visit.reason,) if visit.outcome is Outcome.FAILED else ()
            grade = Proof(failures, visit.untested, result.left_behind).failover
            note = drills.Visited(int(time.time()), grade, None if visit.gap_s is None else round(visit.gap_s * 1000))
            with suppress(ApiError):  # The spare may be gone.
                attributes.put(
                    self._target, attributes.transient(visit.node, drills.LAST.format(self._name)), note.value
                )

    @contextmanager
    def _going_back_if_interrupted(self) -> Iterator[None]:
        try:
            yield
        except KeyboardInterrupt:
            if self._interrupted:
                raise
            self._interrupted = True
            self._tell("Interrupted. Interrupt again to leave the service where it is.")

    def _visit_spares(self) -> None:
        for node in self._drill.spares:
            try:
                self._visits[node] = self._visit(node)
            except ApiError as error:  # The node that asks may be gone. That says nothing about the spare.
                if not self._moves:
                    raise
                self._visits[node] = Visit(node, Outcome.UNTRIED, error.message)
                return
            if self._has_failed():
                return

    def _has_failed(self) -> bool:
        return any(each.outcome is Outcome.FAILED for each in self._visits.values())

    def _tell(self, text: str) -> None:
        with suppress(OSError):  # The service has to go back, even if the terminal is gone.
            self._listener(text)

    # --- one visit ----------------------------------------------------------------------------------------------------

    def _visit(self, node: str, *, hurried: bool = False) -> Visit:
        """`hurried`: do not wait for the data first. The cluster itself promotes no copy that lacks some."""
        is_home = node == self._drill.home
        try:
            state = state_of(self._target)
            if not hurried and self._subject.place(state) != node:
                state = self._await_data(node, switchover.SWAP_S if is_home else self._times.data_s)
            elif not find_node(state, node).online:
                raise _Ended(Outcome.UNTRIED, f"{node} is not online")
            self._tell(f"Moving {self._name} {'back ' if is_home else ''}to {node}.")
            self._move(state, node)
            return self._ask(node, 0 if is_home else self._times.stay_s)
        except _Ended as ended:
            # A former primary can fail to become a standby, long before the way back.
            failed = self._caused(state_of(self._target), self._earlier) if ended.outcome is Outcome.UNTRIED else []
            errors_there = [f"{_in_words(each).rstrip('.')}." for each in failed if each.node.name == node]
            return Visit(node, ended.outcome, " ".join((*errors_there[:1], ended.reason)))

    def _await_data(self, node: str, limit_s: float) -> ClusterState:
        """Wait until a move would lose nothing."""
        wish = Lease(self._subject, node)

        def lacking() -> str:
            nonlocal wish
            state = self._look()
            if reason := self._subject.obstacle(state, find_node(state, node)):
                raise _Ended(Outcome.UNTRIED, reason)
            wish = lease.working(state, self._subject, node) or wish
            return catching_up.before(self._target, wish.assume) or behind(state_of(self._target), self._subject, node)

        if left := catching_up.wait(lacking, limit_s, self._tell):
            raise _Ended(Outcome.UNTRIED, f"{left} It has not caught up in {limit_s:g} s")
        state = self._look()
        for data, nodes in catching_up.successors(state.cib, wish.assume):
            if lost := " ".join(data_loss.of_promotion(data, each) for each in nodes).strip():
                raise _Ended(Outcome.UNTRIED, lost)
        return state

    def _move(self, state: ClusterState, node: str) -> None:
        """Return when the service serves on a node."""
        self._known = set(map(_key, state.failed_ops))
        began_ms = int(time.time() * 1000)
        self._hold(lease.working(state, self._subject, node) or Lease(self._subject, node), (node, began_ms))
        if self._subject.place(state) == node:  # An interrupted move may have sent its stop already.
            lifecycle.idle_by(self._target, time.monotonic() + lease.RENEW_S)
        busy_at = time.monotonic()
        deadline = busy_at + lifecycle.LIMIT_S
        while self._subject.place(state := self._look(node)) != node:
            if not lifecycle.idle_by(self._target, time.monotonic() + catching_up.LOOK_AGAIN_S):
                busy_at = time.monotonic()
            elif self._subject.place(state := self._look(node)) != node:
                # The first forecast may have seen a copy that was still behind.
                if (better := lease.working(state, self._subject, node)) and better != self._lease:
                    self._hold(better)
                time.sleep(catching_up.LOOK_AGAIN_S)
            if time.monotonic() > min(deadline, busy_at + self._times.agents_s):
                if self._subject.place(state):
                    raise _Ended(Outcome.UNTRIED, not_allowed(self._subject, node))
                raise _Ended(Outcome.FAILED, f"it has not become ready. See:  crm events {self._name}")
        if self._subject.promoted:
            switchover.Switch(self._name, (), node).keep(self._target, state)

    def _ask(self, node: str, stay_s: float) -> Visit:
        examination, began = self._drill.examination, time.monotonic()
        assert examination is not None
        other = questions.asker(self._look(node), node, self._drill.home)
        asked, proof = (*examination.questions, *examination.by_name.get(node, ())) if other else (), Proof()
        strange: tuple[str, ...] = ()

        def silence() -> str:
            nonlocal proof, strange
            state = self._look(node)
            if problem := names.lacking(state, self._subject):
                self._silent_s[node] = time.monotonic() - began
                return problem
            for each in asked:
                self._renew()
                if problem := each.problem(self._target, other):
                    self._silent_s[node] = time.monotonic() - began
                    return f"{other} gets no good answer from {each}: {problem}"
            problem, strange = examination.compare_certificates(self._target, other, node)
            proof = examination.proof(self._target, state, node, asked)
            if problem := problem or " ".join(proof.failures):
                self._silent_s[node] = time.monotonic() - began
            return problem or compose.find_failing(self._target, node, self._units, self._containers)

        def staying() -> str:
            self._look(node)
            return "staying"

        has_names = bool(names.of(self._look(node), self._subject))
        left = catching_up.wait(silence, self._times.answer_s + names.SPREAD_S * has_names)
        if stay_s and not left:
            catching_up.wait(staying, stay_s)
            left = silence()
        if left or self._subject.place(self._look(node)) != node:
            raise _Ended(Outcome.FAILED, left or f"it has not stayed there. See:  crm events {self._name}")
        seen = names.of(self._look(node), self._subject)
        self._remarks += proof.remarks
        untested = (*strange, *proof.untested, *examination.unreached, *names.doubts(seen))
        answered = tuple(map(str, asked))
        outcome = Outcome.SERVED if proof.clients is Grade.PROVEN and not strange else Outcome.UNTESTED
        is_client = any(each.is_a_clients for each in asked)
        visit = Visit(node, outcome, asked_by=other if answered else "", answered=answered, ttl_s=names.ttl_s(seen))
        visit = replace(visit, containers=compose.describe_containers(self._target, node, self._name, self._units))
        return replace(visit, passed=proof.passed, untested=untested, is_asked=is_client or bool(proof.passed))

    def _look(self, node: str = "") -> ClusterState:
        """Renew the lease, and return the state. End the visit if something has failed on its node."""
        self._renew()
        state = state_of(self._target)
        if node and not find_node(state, node).online:
            raise _Ended(Outcome.FAILED, f"{node} was lost")
        if failed := [each for each in self._caused(state, self._known) if each.node.name == node]:
            raise _Ended(Outcome.FAILED, _in_words(min(failed, key=lambda each: each.entry.last_rc_change)))
        return state

    def _caused(self, state: ClusterState, known: set[tuple[str, ...]]) -> list[FailedOp]:
        """Return the new failures of the service, and of what moves with it."""
        own = self._numbers.get(self._name)
        fresh = (each for each in state.failed_ops if _key(each) not in known and not each.ignored)
        return [each for each in fresh if self._numbers.get(each.resource.outermost.id) == own]

    # --- the lease ----------------------------------------------------------------------------------------------------

    def _hold(self, wanted: Lease, move: tuple[str, int] | None = None) -> None:
        is_first = self._lease is None

        def write(cib: _Element) -> None:
            if is_first:
                lease.check_no_other(cib)
            wanted.write(cib, self._author.person)

        with lifecycle.uninterrupted():
            self._edit(write)
            self._lease, self._renewal = wanted, time.monotonic() + lease.RENEW_S
            self._moves += [move] if move else []

    def _renew(self) -> None:
        if self._lease is not None and time.monotonic() >= self._renewal:
            self._hold(self._lease)

    def _edit(self, change: Callable[[_Element], object]) -> None:
        try:
            edit(self._target, change, self._author.program)
        except ApiError as error:
            if error.code != errors.UNSAVED:  # A lease need not be on every disk.
                raise

    # --- the end ------------------------------------------------------------------------------------------------------

    def _tidy(self) -> None:
        """Remove the lease, note the failed spares, and forget the failures that would keep the service off them."""
        if self._lease is None:
            return
        self._edit(lambda cib: lease.remove(cib, self._name))
        self._lease, state = None, state_of(self._target)
        visited = {node for node, _ in self._moves} - {self._drill.home}
        caused = [each for each in self._caused(state, self._earlier) if each.node.name in visited]
        for each in caused:  # An interruption may have come before the visit saw it.
            if self._visits.get(each.node.name, Visit("", Outcome.UNTRIED)).outcome is not Outcome.FAILED:
                self._visits[each.node.name] = Visit(each.node.name, Outcome.FAILED, _in_words(each))
        for visit in self._visits.values():
            self._note(state, visit)
        # After a failed stop nobody knows whether it runs. That is the cluster's business.
        stuck = {each.node for each in caused if each.entry.operation == "stop" or not each.node.online}
        for name, node in {(each.resource.config_id, each.node) for each in caused if each.node not in stuck}:
            lifecycle.forget(self._target, name, node.name, alone=True)

    def _note(self, state: ClusterState, visit: Visit) -> None:
        place = attributes.permanent(visit.node, name := drills.FAILED.format(self._name))
        if visit.outcome is Outcome.FAILED:
            text = " ".join(visit.reason.split())[:MAX_NOTE]
            attributes.put(self._target, place, drills.Failure(int(time.time()), text).value)
        elif visit.outcome.has_run and name in find_node(state, visit.node).attributes:
            attributes.delete(self._target, place)

    def _result(self, back: Visit | None, *, interrupted: bool) -> Result:
        drill, unproven = self._drill, [*dict.fromkeys(self._remarks), *self._drill.unproven]
        patience_s = 0 if interrupted else self._times.data_s
        if self._moves:
            lifecycle.idle_by(self._target, time.monotonic() + self._times.agents_s)
            if left := catching_up.wait(self._unprotected, patience_s, self._tell):
                unproven.append(f"{left} See:  crm status")
        reason = _INTERRUPTED if interrupted else "the drill ends at the first failure"
        begun = {node: f"{reason} after the move to {node} had begun" for node, _ in self._moves}
        visits = [
            self._visits.get(each) or Visit(each, Outcome.UNTRIED, begun.get(each, reason)) for each in drill.spares
        ]
        place = self._subject.place(state := state_of(self._target))
        gaps = self._gaps(state)
        measured = [each.with_gap(gaps.get(each.node)) for each in visits]
        back = back and back.with_gap(gaps.get(back.node))
        visited = [each.node for each in visits if each.outcome is not Outcome.UNTRIED]
        left_behind, unobserved = written.judge(
            self._target, self._subject, drill.home, visited, patience_s, self._tell
        )
        tried, open_points = (*measured, *drill.untried), (*unproven, *unobserved)
        return Result(self._name, drill.home, place, tried, back, open_points, interrupted, left_behind)

    def _unprotected(self) -> str:
        """Return sentences about the former primaries that do not follow yet."""
        state = state_of(self._target)
        left = [node for node, _ in self._moves if find_node(state, node).online] if self._subject.place(state) else []
        return " ".join(filter(None, (behind(state, self._subject, node) for node in left)))

    def _gaps(self, state: ClusterState) -> dict[str, float]:
        """Return the gap of each move, from the availability record. A failure's gap lasts until the way back ends."""
        firsts = [next(same) for _, same in groupby(self._moves, lambda each: each[0])]
        moves = [each for each in firsts if not (self._has_failed() and each[0] == self._drill.home)]
        names = {leaf.config_id for leaf in self._subject.leaves(state) if leaf.active_nodes}
        lengths = report.outages_ms(self._target, names, [at_ms for _, at_ms in moves]) if moves else []
        known = ((node, each) for (node, _), each in zip(moves, lengths, strict=True) if each is not None)
        return {node: round(each / 1000 + self._silent_s.get(node, 0), 1) for node, each in known}


def _key(failed: FailedOp) -> tuple[str, ...]:
    entry = failed.entry
    return failed.node.name, failed.resource.config_id, entry.xml.get("transition-key", ""), str(entry.last_rc_change)


def _in_words(failed: FailedOp) -> str:
    entry = failed.entry
    reason = without_stamps(entry.xml.get("exit-reason") or "") or outcome(entry.rc, entry.status)
    return f"the {entry.operation} of {failed.resource.config_id} failed: {reason}"
