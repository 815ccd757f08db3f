"""The part of a keeper that is the same for each database: its rounds, and its dealings with agent and cluster.

A promotion that still waits for a replay at the end of its action counts as done, and goes on in the rounds. A failure
would make the cluster restart the server, and the replay of a long statement would begin again each time.
"""

from abc import abstractmethod
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress
from typing import TYPE_CHECKING, Final, NamedTuple

from agents.common.formats import monitor_result
from agents.common.formats.monitor_result import MonitorResult
from agents.common.formats.replication_record import COPY_ANEW, RESTORE, TAKE_OVER, Condition, ReplicationRecord
from agents.keeper import decision_log, rules, stale_record
from agents.keeper.account import privileged, urgent
from agents.keeper.clock import Clock
from agents.keeper.cluster import Cluster, NotNow, Replaying, View
from agents.keeper.comparison import Comparison, with_position
from agents.keeper.facts import Copy, Report, Stage
from agents.keeper.files import DECIDED, Notebook
from agents.keeper.http_checks import HttpChecks
from agents.keeper.loop import BUSY_S, CALM_S, Loop
from agents.keeper.parameters import CommonParameters
from agents.keeper.rest import Lookout, Rest
from agents.keeper.rules import Knowledge
from agents.sdk import AgentFailure, Misconfigured, State

if TYPE_CHECKING:
    from _typeshed import HasFileno

SIGHT_S: Final = 2.0
"""Time between two reports for people, unless the copy is promoted."""
EAGER_S: Final = 2.0
"""The rounds follow sooner for so long after a change."""
ROUND_LIMIT_S: Final = 30.0
"""Time for a round, besides `server_timeout`. After it, the monitor replaces the keeper."""
BROKEN: Final = (Condition.OLD, Condition.UNUSABLE, Condition.REWINDING, Condition.COPYING, Condition.STRANGER)
UNREADABLE: Final = (*BROKEN, Condition.FAILED, Condition.RESTORED, Condition.RECOVERING, Condition.OVERTAKEN)
SETTLED: Final = (Condition.ENTITLED, Condition.WITNESS, Condition.READER)
"""The conditions in which a keeper may rest."""
NOT_YET_WRITABLE: Final = "the promotion has not ended"
"""Value of `agents.common.formats.replication_record.HELD` while a promotion waits."""
SLOW_PROMOTION_S: Final = 1.0
"""Time after which a promotion that waits tells people about it. The report would slow down an ordinary one."""


class _Pending(NamedTuple):
    """A promotion that has outlasted its action. It fails if no replay works for `patience_s`."""

    promote: Callable[[], None]
    patience_s: float
    worked_s: float


class DatabaseKeeper(Loop):
    """`_awaited`: what a slow promotion waits for; empty if there is none. `_own_ballot`: that of its election."""

    def __init__(
        self,
        given: CommonParameters,
        cluster: Cluster,
        notebook: Notebook,
        clock: Clock,
        log: Callable[[str], None],
        lookout: Lookout,
    ) -> None:
        super().__init__(clock, log)
        self._given = given
        self._me = given.node
        self._cluster = cluster
        self._notebook = notebook
        self._rest = Rest(clock, cluster, lookout)
        self._checks: HttpChecks | None = None
        self._refusal: MonitorResult | None = None
        self._trouble = self._awaited = self._own_ballot = ""
        self._pending: _Pending | None = None
        self._given_up: MonitorResult | None = None
        self._situation: object = None
        self._told: tuple[Knowledge, Condition] | None = None
        self._comparison = Comparison(self._me)
        self._changed_s = self._clock.steady_s()

    @abstractmethod
    def _watched(self) -> HasFileno | None:
        """Return the connection to the server."""

    @abstractmethod
    def _look(self) -> tuple[View, Knowledge]: ...

    @abstractmethod
    def _work(self, view: View, known: Knowledge) -> None: ...

    @abstractmethod
    def _publish(self, view: View, known: Knowledge) -> None: ...

    @abstractmethod
    def _give_verdict(self) -> None: ...

    @abstractmethod
    def _quiet_state(self, record: ReplicationRecord) -> object:
        """Return what the last round has seen of a sound copy; None if the next rounds have work to do."""

    @abstractmethod
    def _after_rest(self, *, is_asked: bool) -> None:
        """Note that all was well until now. `is_asked`: a request of the agent waits."""

    def _pause(self, requests: int) -> set[int]:
        is_eager = self._clock.steady_s() < self._changed_s + EAGER_S
        server = self._watched()  # The connection becomes readable when the server ends.
        descriptors = [requests, *([server.fileno()] if server else [])]
        has_work = is_eager or not server or self._trouble or self._refusal or self._pending or self._given_up
        known, condition = self._told or (None, None)
        record = known.record if known and known.source and condition in SETTLED and not has_work else None
        is_due = self._rest.is_due(record and self._quiet_state(record))
        obstacle = self._rest.obstacle
        self._decide(
            "rest", obstacle, lambda: obstacle and f"the keeper cannot rest, and needs more CPU time: {obstacle}"
        )
        if not is_due:
            return self._clock.wait(descriptors, BUSY_S if is_eager else CALM_S)
        ready = self._rest.take(descriptors, self._still_serves)
        self._after_rest(is_asked=requests in ready)
        self._give_verdict()  # The round or the request gets its whole time.
        return ready

    def _still_serves(self) -> bool:
        """Renew the answer for load balancers after a good glance. As in a round, the daemon has to answer, too."""
        if self._checks is None:
            return True
        stamp = self._cluster.stamp
        with suppress(AgentFailure):
            self._cluster.view()
        if is_same := self._cluster.stamp == stamp:
            self._checks.show(self._checks.seen)
        return is_same

    def _serving(self) -> AbstractContextManager[None]:
        return urgent()

    def _try_round(self) -> None:
        trouble = ""
        if self._pending:
            self._go_on(self._pending)
        try:
            view, known = self._look()
            try:
                if not self._pending:
                    self._work(view, known)
            finally:
                self._publish(view, known)
        except (AgentFailure, OSError) as error:
            trouble = str(error)
        self._decide("trouble", trouble, lambda: trouble)
        self._trouble = trouble

    def _explain(self, view: View, known: Knowledge, copy: Copy, condition: Condition, score: str) -> None:
        """Log a new condition, score or record, with what the rules have seen."""

        def reason() -> str:
            seen = decision_log.of_copy(self._me, known, self._notebook.notes, copy, view.reports)
            return f"{DECIDED}{self._me} is {condition}, with the score {score}: {seen}"

        self._told = known, condition
        self._decide("condition", (condition, score, known.record), reason)

    def _report(self, view: View, known: Knowledge, condition: Condition, copy: Copy) -> Report:
        notes = self._notebook.notes
        report = Report(
            notes.record,
            notes.floor,
            known.informed,
            running=True,
            broken=condition in BROKEN,
            ballot=self._own_ballot,
            claims=rules.claims(known, notes, condition, chosen=self._is_chosen(view, known)),
            unfit=condition not in (Condition.ENTITLED, Condition.BLOCKED, Condition.LAGGING, Condition.RECOVERING),
            unchecked=notes.unchecked,
            unready=rules.is_unready(condition, view.reports),
        )
        return with_position(report, self._me, known, notes, copy, condition)

    def _notice(self, *situation: object) -> None:
        """Let the next rounds follow sooner if the situation has changed."""
        if situation != self._situation:
            self._situation, self._changed_s = situation, self._clock.steady_s()

    def _learn(self, view: View) -> Knowledge:
        notes = rules.learn(self._notebook.notes, view.reports.values())
        with suppress(OSError):  # A node with a full disk still has to withdraw its score.
            self._notebook.note(notes)
        known = rules.know(self._me, view.stored, notes, view.reports, len(view.nodes), doubtful=view.doubtful)
        if view.void:
            known = stale_record.doubt(self._me, known, notes, view.nodes, view.reports)
        known = self._comparison.add_to(known, view.reports, view.present, self._clock.steady_s())
        return known._replace(outranked=True) if view.restored - {self._me} and not known.source else known

    def _is_chosen(self, view: View, known: Knowledge) -> bool:
        """Return whether the operator has named this copy as the database."""
        first = self._given.first_primary
        if known.record is None and stale_record.may_adopt(first, view.stored, view.nodes, view.reports):
            return self._me == first
        served = any(report.source for report in view.reports.values())
        return view.own.get(TAKE_OVER.format(self._given.instance)) in ("true", RESTORE) and not served

    def _check_first_primary(self, view: View, known: Knowledge) -> MonitorResult | None:
        if known.record is None and (first := self._given.first_primary) not in view.nodes:
            return MonitorResult(
                Misconfigured.code, f"first_primary is {first!r}, expected one of {', '.join(view.nodes)}"
            )
        return None

    def _end_requests(self, view: View, known: Knowledge, *, promoted: bool) -> None:
        """Delete the operator's attributes that are carried out, or that have no effect."""
        name, writable = self._given.instance, promoted and not self._refusal
        if known.source or promoted:
            self._cluster.set(view, TAKE_OVER.format(name), "")
        for node in view.restored - {self._me} if writable else ():
            self._cluster.forget(node, TAKE_OVER.format(name))  # It would hold up the next failover.
        if writable or self._notebook.notes.stage in (Stage.CLEARING, Stage.COPYING):
            self._cluster.set(view, COPY_ANEW.format(name), "")

    def _open_checks(self) -> None:
        given = self._given
        if given.http_port and self._checks is None:
            try:
                self._checks = HttpChecks(given.http_address, given.http_port, given.server_timeout, self._clock)
            except OSError as error:
                raise AgentFailure(f"http_port {given.http_port} cannot be used: {error.strerror}") from None

    def _write_verdict(self, found: MonitorResult) -> None:
        if self._pending and found.code in (State.RUNNING, State.FAILED):
            found = found._replace(code=State.PROMOTED if found.code == State.RUNNING else State.FAILED_PROMOTED)
        with privileged():
            valid_s = self._given.server_timeout + ROUND_LIMIT_S
            monitor_result.write(self._given.file("verdict"), self._given_up or self._refusal or found, valid_s)

    def _pursue(self, deadline: float, promote: Callable[[], None]) -> None:
        """Call `promote` until it raises no NotNow. After Replaying at the deadline, the rounds go on with it."""
        self._end_promotion()
        began_s = told_s = self._clock.steady_s()

        def pause_s(problem: NotNow) -> float:
            nonlocal told_s
            if self._clock.steady_s() > told_s + SLOW_PROMOTION_S:
                told_s, self._awaited = self._clock.steady_s(), str(problem)
                with suppress(AgentFailure, OSError):
                    self._publish(*self._look())
            return CALM_S if self._awaited and isinstance(problem, Replaying) else BUSY_S / 2

        try:
            if began_s >= deadline:
                raise NotNow("its time was over")
            self._retry(promote, deadline, pause_s)
        except Replaying as problem:
            self._pending, self._awaited = _Pending(promote, deadline - began_s, self._clock.steady_s()), str(problem)
        except NotNow as problem:
            raise AgentFailure(f"{self._me} is not promoted: {problem}") from None
        finally:
            if not self._pending:
                self._end_promotion()

    def _go_on(self, pending: _Pending) -> None:
        """Make one more attempt at a promotion that has outlasted its action."""
        try:
            pending.promote()
        except NotNow as error:
            self._awaited = str(error)
            if isinstance(error, Replaying):
                self._pending = pending._replace(worked_s=self._clock.steady_s())
            elif self._clock.steady_s() > pending.worked_s + pending.patience_s:
                self._give_up(f"{self._me} is not promoted: {error}")
        except (AgentFailure, OSError) as error:
            self._give_up(str(error))
        else:
            self._end_promotion()

    def _give_up(self, reason: str) -> None:
        self._log(reason)
        self._end_promotion()
        self._given_up = MonitorResult(State.FAILED_PROMOTED, reason)

    def _end_promotion(self) -> None:
        """Forget a promotion that has outlasted its action. A demotion has to call this."""
        self._pending, self._given_up, self._awaited, self._own_ballot = None, None, "", ""
        self._changed_s = self._clock.steady_s()
