"""The background process of an instance. It gives the copy its role, and tells the cluster about it.

Threads do all work on files, so changes flow while the cluster does not answer. A demoted source goes on sending until
another node is promoted. So a spare that has missed the last transfer can still get it.
"""

import json
import math
import os
import threading
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from agents.common.foreign_text import printable
from agents.common.formats import mirror_attributes, monitor_result, replication_lag
from agents.common.formats.mirror_attributes import Condition, Loss, Overruled
from agents.common.formats.monitor_result import MonitorResult
from agents.common.formats.replication_record import TAKE_OVER, ReplicationRecord
from agents.common.linux import presence
from agents.common.process import imports
from agents.keeper.clock import Clock
from agents.keeper.cluster import NotNow
from agents.keeper.loop import BUSY_S, CALM_S, Loop, listen
from agents.keeper.rest import Rest
from agents.keeper.rules import NEVER, PRIMARY_SCORE, RESERVE_SCORE
from agents.sdk import AgentFailure, State
from agents.storage.mirror import decision_log, failed_files, promoted, rules, trash
from agents.storage.mirror.agent import Folders
from agents.storage.mirror.cluster import Members, Sight
from agents.storage.mirror.host import MirrorHost
from agents.storage.mirror.lookout import MirrorLookout
from agents.storage.mirror.peers import Giver, Peer, Taker
from agents.storage.mirror.rules import Evidence, Health, Kind, Progress, Report
from agents.storage.mirror.source import OPEN_S, Source
from agents.storage.mirror.spare import InUse, LagMeter, Spare

ROUND_LIMIT_S: Final = 60.0
"""After this time without a round, the monitor replaces the keeper. It outlasts the longest rest."""
FIRST_CHECK_S: Final = 10.0
"""Time for which a start waits for the check of the files, so that the cluster knows all scores when it chooses."""
PATIENCE_S: Final = 10.0
"""Time for which a demotion waits for a spare that does not get on, and a promotion for its entitlement."""
FLOW_S: Final = 1.5
"""A spare stays with a source that the cluster has lost, while their last round is younger than this."""
HANDOVER_S: Final = 30.0
"""For so long after its source was last seen, a spare asks no stopped node. That would delay a move or a failover."""


class Keeper(Loop):
    def __init__(self, given: Folders, members: Members, machine: MirrorHost, clock: Clock) -> None:
        super().__init__(clock, machine.log)
        self._given, self._me, self._members = given, given.node, members
        self._machine, self._copy = machine, machine.copy
        self._served_s = 0.0
        """When a running source was last seen."""
        self._source: Source | None = None
        self._spare: Spare | None = None
        self._giver: Giver | None = None
        self._taker: Taker | None = None
        self._lag_s: float | None = None
        """The age of the oldest change that this spare lacked when it last saw its source."""
        self._complete_at: float | None = None
        self._end: int | None = None
        """The last tick of the service, after a demotion."""
        self._deposed, self._deaf, self._stopped = "", "", False
        self._meter, self._lookout = LagMeter(clock), MirrorLookout(self._quiet_state)
        self._rest = Rest(clock, members, self._lookout)
        self._settled: Sight | None = None
        """What the last round has seen, if it had no trouble."""
        self._await_check(clock.steady_s() + FIRST_CHECK_S)

    @property
    def _promoted(self) -> bool:
        return presence.exists(self._given.file("promoted"))

    def round(self) -> None:
        self._try_round()
        self._machine.service.tend(promoted=self._promoted)
        self._leave_news()
        self._write_verdict()

    def _pause(self, requests: int) -> set[int]:
        if not self._rest.is_due(self._lookout.remember()):
            return self._wait(requests, within_s=BUSY_S if self._meter.is_awaited else CALM_S)
        ready = self._rest.take([requests, self._machine.bell], self._goes_on)
        self._write_verdict()  # The round gets its whole time.
        return self._without_bell(ready)

    def _wait(self, *descriptors: int, within_s: float = CALM_S) -> set[int]:
        return self._without_bell(self._clock.wait([*descriptors, self._machine.bell], within_s))

    def _without_bell(self, ready: set[int]) -> set[int]:
        if self._machine.bell in ready:
            os.eventfd_read(self._machine.bell)
        return ready - {self._machine.bell}

    def serve(self, action: str, deadline: str) -> str:
        self._log(f"is asked to {action}")
        self._write_verdict(float(deadline) - self._clock.steady_s())
        try:
            {"promote": self._promote, "demote": self._demote, "stop": self._stop}[action](float(deadline))
        except (AgentFailure, OSError) as error:
            self._log(f"cannot {action}: {error}")
            return str(error)
        finally:
            self._try_round()
            self._write_verdict()
        return ""

    # --- the rest -----------------------------------------------------------------------------------------------------

    def _quiet_state(self) -> object:
        """Return all that a round would learn from the threads; None if rounds are needed even without a change."""
        sight, copy, machine = self._settled, self._copy, self._machine
        has_work = self._giver or self._taker or copy.mass_deletions or machine.service.has_reload_due
        # Without its watches, the journal does not show that a root has become a link.
        is_unsound = copy.problem or copy.unmounted or copy.journal.blind or self._deposed
        if sight is None or sight.chosen or has_work or is_unsound or (role := self._quiet_role(sight)) is None:
            return None
        return role, copy.notes, copy.evidence, copy.front, copy.placing, machine.aside, machine.service.failure

    def _quiet_role(self, sight: Sight) -> object:
        source, spare = self._source, self._spare
        if source and sight.record and self._end is None:
            fit = self._fit(sight, sight.record)
            return fit, self._is_torn(fit), self._silent(sight), source.moment_problem
        if not spare or spare.as_of is None or spare.error or self._meter.is_awaited:
            return None
        if not sight.reports.get(spare.source, Report()).sending:
            return None
        return self._meter.lags_s(spare), spare.lacking, spare.withheld_roots, spare.flaw

    def _goes_on(self) -> bool:
        """Renew after a good glance what each round renews, so that the rest does not count as a time of silence."""
        self._served_s = self._clock.epoch_s()
        if self._spare:
            self._note_lag(self._spare)
        if self._source and self._settled:
            self._note_followers(self._source, self._settled)
        return True

    # --- roles --------------------------------------------------------------------------------------------------------

    def _try_round(self) -> None:
        self._settled = None
        try:
            trouble = self._round()
        except NotNow as error:
            trouble = str(error)
        self._decide("trouble", trouble, lambda: trouble and f"has to wait: {trouble}")

    def _round(self) -> str:
        """Return why the copy could not get its role; "" if it has it. Raise NotNow if the cluster does not answer."""
        if self._stopped:
            return ""
        sight, trouble = self._look(), ""
        try:
            if self._copy.health is not Health.CHECKING:
                sight = self._act(sight)
        except NotNow as error:
            trouble = str(error)
        self._publish(sight)
        # A demoted source soon asks the stopped nodes again.
        if not trouble and self._promoted == bool(self._source):
            self._settled = sight
        return trouble

    def _look(self) -> Sight:
        copy = self._copy
        sight = self._members.sight(copy.notes.record)
        if sight.agreed:
            copy.note(record=sight.agreed.text())
        name = mirror_attributes.OVERRULED.format(self._given.instance)
        copy.overruled = Overruled.parse(sight.view.own.get(name, ""))
        if copy.overruled and copy.overruled.is_done(copy.notes.era, copy.notes.scope):
            self._members.forget(self._me, name)
        if copy.unmounted and (self._me in sight.chosen or (sight.record and sight.record.era != copy.notes.era)):
            copy.note(mounts=[])  # The operator begins anew. Only fstab still counts.
        return self._with_own(sight)

    def _with_own(self, sight: Sight) -> Sight:
        copy, health = self._copy, self._copy.health
        is_last = sight.record is not None and sight.record.primary == self._me
        if health is Health.CHECKING and copy.problem:
            health = Health.OLD  # Nobody has to wait for files that cannot be read.
        elif (
            health not in (Health.CHECKING, Health.UNMOUNTED) and copy.notes.scope != copy.scope.digest and not is_last
        ):
            health = Health.INCOMPLETE
        sending = self._source is not None
        if sending or (sight.record and sight.reports.get(sight.record.primary, Report()).sending and not is_last):
            self._served_s = self._clock.epoch_s()
        final = not (copy.placing or (sight.record and sight.reports.get(sight.record.primary, Report()).sending))
        own = rules.report(copy.notes, copy.evidence if health is copy.health else Evidence(health))
        own = own._replace(
            informed=sight.informed, sending=sending, front=copy.front, complete=copy.notes.complete, final=final
        )
        others = {node: each for node, each in sight.reports.items() if node != self._me}
        return sight._replace(reports={**others, self._me: own})

    def _weighed(self, sight: Sight) -> dict[str, Report]:
        """Return the reports for the choice of a primary. They include the copies whose instance is stopped."""
        own = sight.reports[self._me]
        reports = {**sight.reports, self._me: own._replace(served_s=max(own.served_s, self._served_s))}
        calm = (
            self._promoted
            or sight.chosen
            or not sight.record
            or 0 <= self._clock.epoch_s() - self._served_s < HANDOVER_S
        )
        return reports | self._machine.witnesses.heard({} if calm else reports)

    def _act(self, sight: Sight) -> Sight:
        record, copy = sight.record, self._copy
        if self._promoted and self._me in sight.chosen and not copy.unmounted:
            self._take_over(sight)
            return self._look()
        if record and record.primary == self._me and (self._promoted or copy.term) and not copy.unmounted:
            self._lead(sight, record)
            return self._look() if self._store_standbys(sight, record) else self._with_own(sight)
        self._resign()
        if self._promoted and record and record.primary != self._me:
            self._deposed = f"{record.primary} has become the primary"
        free = not self._promoted and self._me not in sight.chosen
        self._exchange(sight if free and not sight.chosen else None)
        self._follow(record.primary if record and free and record.primary != self._me else "", sight)
        return self._with_own(sight)

    def _lead(self, sight: Sight, record: ReplicationRecord) -> None:
        self._exchange(None)
        if not self._copy.term:
            self._copy.lead(record.version)
        others = [node for node in sight.view.nodes if node != self._me]
        if self._source is None:
            try:
                self._source, self._deaf = self._machine.source(others), ""
            except OSError as error:
                self._deaf = f"cannot listen on TCP port {self._given.port}: {os.strerror(error.errno or 0)}"
                return
        self._source.members, self._source.final = others, self._end is not None
        self._source.max_lag_s = self._given.max_lag
        self._note_followers(self._source, sight)

    def _note_followers(self, source: Source, sight: Sight) -> None:
        if rules.are_followers(source.progress(), dict.fromkeys(sight.view.present, Report()) | {**sight.reports}):
            self._copy.followed_until = self._clock.steady_s() + rules.REPORT_S

    def _progress(self) -> dict[str, Progress]:
        return self._source.progress() if self._source else {}

    def _fit(self, sight: Sight, record: ReplicationRecord) -> tuple[str, ...]:
        named = record.standbys if record.database == self._copy.scope.digest else ()
        return rules.standbys(named, self._progress(), sight.running, self._given.max_lag, self._end)

    def _is_torn(self, fit: Sequence[str]) -> bool:
        """Return whether a crash would leave one of these spares with a database that the source never had."""
        return self._end is None and any(each.is_torn for node, each in self._progress().items() if node in fit)

    def _silent(self, sight: Sight) -> list[str]:
        """Return the spares of the record that are silent. The others count as behind anyway."""
        named = sight.record.standbys if sight.record and self._end is None else ()
        late = (node for node, each in self._progress().items() if each.lag_s > mirror_attributes.FOLLOWS_S)
        return sorted(node for node in late if node in named)

    def _store_standbys(self, sight: Sight, record: ReplicationRecord) -> bool:
        fit, spares = self._fit(sight, record), self._progress()
        open_store = self._is_torn(fit)
        new = record._replace(database=self._copy.scope.digest, standbys=fit, open_store=open_store)
        if new == sight.agreed == sight.view.stored and not sight.view.doubtful:
            return False
        self._store(new._replace(serial=record.serial + 1), sight)
        seen = decision_log.of_spares(spares, sight.running, self._end)
        self._log(f"has stored the spares {', '.join(fit) or '(none)'}: {seen}")
        return True

    def _store(self, record: ReplicationRecord, sight: Sight) -> None:
        self._members.succeed(sight.record, record, sight.view)
        self._copy.note(record=record.text())

    def _resign(self) -> None:
        if self._source is not None:
            self._source.close()
        self._source, self._end, self._deaf = None, None, ""
        if self._copy.term:
            self._copy.resign()

    def _follow(self, node: str, sight: Sight | None = None) -> None:
        if self._spare is not None and self._spare.source != node:
            self._spare.close()
            self._spare = None
        if sight and node and sight.reports.get(node, Report()).sending:
            addresses = self._addresses(node)
            self._spare = self._spare or self._machine.spare(node, addresses)
            self._spare.use(addresses)
            self._spare.entitled = sight.record is not None and self._me in sight.record.entitled
            self._note_lag(self._spare)

    def _note_lag(self, spare: Spare) -> None:
        # After a new connection, the source no longer knows since when a file is lacking.
        if self._complete_at is None or not spare.lacking:
            self._complete_at = spare.complete_at or self._complete_at
        self._lag_s = self._complete_at and self._clock.steady_s() - self._complete_at + CALM_S

    def _addresses(self, node: str) -> tuple[tuple[str, int], ...]:
        return tuple((host, self._given.port) for host in self._members.hosts_of(node))

    def _exchange(self, sight: Sight | None) -> None:
        """Give files to the other spares and take theirs, as far as that is needed. None ends both."""
        reports, record = (sight.reports, sight.record) if sight else ({}, None)
        givers = {node: rules.givers(node, record, reports) for node in reports}
        self._give(sight.view.nodes if sight and any(self._me in each for each in givers.values()) else ())
        states = {node: (tuple(each.front), tuple(each.position)) for node, each in reports.items()}
        self._take([Peer(node, self._addresses(node), states[node]) for node in givers.get(self._me, ())])

    def _give(self, members: Sequence[str]) -> None:
        if members and self._giver is None:
            with suppress(OSError):  # `crm files` may have the port. The next round tries again.
                self._giver = self._machine.giver(members)
        elif self._giver and not members:
            self._giver.close()
            self._giver = None

    def _take(self, peers: Sequence[Peer]) -> None:
        flows = self._spare and self._spare.as_of and self._clock.steady_s() - self._spare.as_of < FLOW_S
        if peers and not flows:
            self._follow("")
            self._taker = self._taker or self._machine.taker(self._log)
            self._taker.peers = peers
        elif self._taker:
            self._taker.close()
            self._taker = None

    def _loss(self, sight: Sight) -> Loss | None:
        """Return what this copy may lack if it replaces the primary now."""
        if sight.record is None or (former := sight.record.primary) in ("", self._me):
            return None
        if (last := sight.reports.get(former)) and (last.sending or not last.crashed):
            return None
        # A keeper that has not seen the source knows only the limits of the record.
        span_s = self._lag_s or (self._given.max_lag + 2 * OPEN_S if self._me in sight.record.standbys else None)
        return Loss(former, int(self._clock.epoch_s()), math.ceil(span_s)) if span_s else None

    def _take_over(self, sight: Sight) -> None:
        chosen, digest = self._me in sight.chosen, self._copy.scope.digest
        record = rules.promoted(self._me, sight.record, digest, chosen=chosen, now_s=int(self._clock.epoch_s()))
        weighed = self._weighed(sight)
        self._store(record, sight)
        self._resign()
        self._copy.lead(record.version)
        self._given.file("promoted").touch()
        if loss := self._loss(sight):
            with suppress(OSError):  # A new keeper reads it there.
                self._given.file("promoted").write_text(loss.value, encoding="utf-8")
        self._lag_s = self._complete_at = None
        why = "it was chosen" if chosen else "no present copy is newer"
        self._log(f"serves, because {why}: {decision_log.of_copies(sight.record, weighed)}")
        for node in sight.chosen:
            self._members.forget(node, TAKE_OVER.format(self._given.instance))

    # --- requests of the agent ----------------------------------------------------------------------------------------

    def _promote(self, deadline: float) -> None:
        self._await_check(deadline)
        with suppress(NotNow):
            self._await_files(deadline)
        self._exchange(None)
        self._follow("")

        def attempt() -> None:
            with suppress(OSError):  # The health has what matters.
                self._copy.settle()
            if (found := self._condition(sight := self._look())) is not Condition.ENTITLED:
                raise AgentFailure(f"{self._me} {mirror_attributes.MEANINGS[found]}")
            self._take_over(sight)

        self._retry(attempt, deadline)

    def _await_files(self, deadline: float) -> None:
        """Wait for the last transfer, from the source or from other spares. The cluster has planned before it."""
        patience = self._clock.steady_s() + PATIENCE_S
        while self._clock.steady_s() < patience:
            sight, taking = self._look(), False
            if not sight.chosen and rules.givers(self._me, sight.record, sight.reports):
                self._follow("")
                self._exchange(sight)
                taking = bool(self._taker and self._taker.gets_on)
            unheard = not sight.chosen and rules.unheard(self._me, sight.record, sight.reports)
            if not taking and not unheard and self._condition(sight) is Condition.ENTITLED:
                return
            if taking or any(each.health == Health.CHECKING for each in self._weighed(sight).values()):
                patience = min(self._clock.steady_s() + PATIENCE_S, deadline - PATIENCE_S)
            self._round()
            self._clock.sleep(BUSY_S)

    def _demote(self, deadline: float) -> None:
        if self._promoted and not self._failure():
            self._await_check(deadline)
            self._try_round()
            with suppress(OSError):  # A full disk is a good reason to move.
                self._copy.settle_all()
            self._end = self._copy.journal.drain()
            self._copy.note(end=self._end)
            # A node that cannot store the record is cut off. To the others, that is a crash.
            with suppress(NotNow):
                self._retry(partial(self._await_spares, self._end, deadline - PATIENCE_S), deadline - PATIENCE_S)
            with suppress(NotNow):
                self._retry(self._store_end, deadline)
        self._given.file("promoted").unlink(missing_ok=True)
        self._deposed = ""

    def _await_spares(self, end: int, deadline: float) -> None:
        began = self._clock.steady_s()
        # An old store has taken these out of the record. It can travel now.
        owed = [node for node, each in self._source.progress().items() if each.store_lag_s] if self._source else []
        while self._source is not None and (now := self._clock.steady_s()) < deadline:
            self._source.final, sight = True, self._look()
            named = (*sight.record.standbys, *owed) if sight.record and not sight.chosen else ()
            running = {node for node in self._source.members if sight.reports.get(node, Report()).health}
            # Directly after a promotion, the record has no spare yet.
            spares = map(self._source.standing, running.intersection(named) or (() if sight.chosen else running))
            if not any(
                (each.tick is None or each.tick < end) and (each.busy or now - max(began, each.heard) < PATIENCE_S)
                for each in spares
            ) or (not named and now - began > PATIENCE_S):
                return
            self._wait()

    def _store_end(self) -> None:
        sight = self._look()
        if sight.record and sight.record.primary == self._me and not self._copy.unmounted:
            self._store_standbys(sight, sight.record)

    def _stop(self, _: float) -> None:
        self._stopped = True
        self._exchange(None)
        self._follow("")
        self._resign()

    def _await_check(self, deadline: float) -> None:
        while self._copy.health is Health.CHECKING and not self._copy.problem and self._clock.steady_s() < deadline:
            self._clock.sleep(BUSY_S / 5)

    # --- what the cluster hears ---------------------------------------------------------------------------------------

    def _condition(self, sight: Sight) -> Condition:
        return rules.condition(self._me, sight.record, self._weighed(sight), sight.chosen)

    def _failure(self) -> str:
        return f"{', '.join(self._copy.unmounted)} is not mounted" if self._copy.unmounted else self._deposed

    def _write_verdict(self, busy_s: float = 0) -> None:
        found = MonitorResult(State.RUNNING)
        if self._promoted:
            found = (
                MonitorResult(State.FAILED_PROMOTED, why) if (why := self._failure()) else MonitorResult(State.PROMOTED)
            )
        monitor_result.write(self._given.file("verdict"), found, ROUND_LIMIT_S + busy_s)

    def _publish(self, sight: Sight) -> None:
        spare, reports, measured = self._spare, self._weighed(sight), ""
        condition = rules.condition(self._me, sight.record, reports, sight.chosen)
        score = rules.score(self._me, sight.record, reports, sight.chosen)
        if self._promoted and not self._failure():
            condition, score = Condition.ENTITLED, NEVER if sight.chosen - {self._me} else PRIMARY_SCORE
        elif spare and sight.reports.get(spare.source, Report()).sending:
            question = sight.view.own.get(replication_lag.QUESTION.format(self._given.instance), "")
            condition, measured = _following(spare, condition, self._clock), self._meter.measure(spare, question).text()
            if condition is Condition.PARTIAL:
                score = RESERVE_SCORE
        self._decide(
            "condition",
            (condition, score, sight.record),
            lambda: f"is {condition}, with the score {score}: {decision_log.of_copies(sight.record, reports)}",
        )
        stores = list(map(printable, self._copy.notes.stores))
        movable = spare and condition is Condition.PARTIAL and spare.lacks_only_busy_stores
        public = {
            mirror_attributes.CONDITION: condition,
            mirror_attributes.MOVABLE: "true" if movable else "",
            mirror_attributes.NO_MOMENT: "true" if self._source and self._source.moment_problem else "",
            mirror_attributes.SILENT: " ".join(self._silent(sight)),
            mirror_attributes.SCORE: score,
            mirror_attributes.ASIDE: self._machine.aside,
            mirror_attributes.WITHHELD: ", ".join(spare.withheld_roots) if spare else "",
            mirror_attributes.LACKING: failed_files.listed(spare.lacking) if spare else "",
            mirror_attributes.TROUBLE: self._trouble() or _unfetched(self._taker),
            mirror_attributes.LOSS: self._given.file("promoted").read_text(encoding="utf-8") if self._promoted else "",
            mirror_attributes.STORES: json.dumps(stores) if stores else "",
            mirror_attributes.RELOAD: self._machine.service.failure,
            mirror_attributes.DIFFERENCES: ""
            if condition is Condition.ENTITLED
            else _differences(self._me, sight.record, reports),
        }
        self._members.tell(sight, sight.reports[self._me], public, measured)

    def _leave_news(self) -> None:
        """Leave a line that the next monitor writes to the events."""
        news, waiting = self._given.file("news"), self._copy.mass_deletions
        if waiting and not presence.exists(news):
            with suppress(OSError):
                self._given.file("draft").write_text(self._mass_deletion(waiting[0]), encoding="utf-8")
                self._given.file("draft").rename(news)
                waiting.popleft()

    def _mass_deletion(self, mass: trash.MassDeletion) -> str:
        undo = f"crm files restore {self._given.service or self._given.instance} --mass"
        return printable(
            f"mass deletion of at least {mass.files} files in {mass.root}. {self._me} keeps them for a week, "
            f"while there is room:  {undo}"
        )

    def _trouble(self) -> str:
        copy, source = self._copy, self._source
        if copy.unmounted:
            return f"has not mounted {', '.join(copy.unmounted)}"
        unrepaired = copy.health is Health.OLD and (self._spare is None or self._spare.error)
        lost = [
            name for name, each in copy.edits.copy().items() if each.kind in (Kind.LOST, Kind.DELETED, Kind.REVERTED)
        ]
        if unrepaired and lost:
            return f"lacks the last version of {min(lost)}" + (f" and of {len(lost) - 1} more" if lost[1:] else "")
        if copy.problem:
            return f"cannot keep track of its files: {copy.problem}"
        if copy.journal.blind:
            return f"finds some changes only late: {copy.journal.blind}"
        if self._spare and (lacking := self._spare.lacking):
            return f"cannot copy {failed_files.with_causes(lacking)}"
        if source and source.moment_problem:
            return f"cannot take a moment of its databases: {source.moment_problem}"
        if source and source.links:
            return f"does not send the files of {failed_files.listed(source.links)}, because it has become a link"
        return self._spare.flaw if self._spare else self._deaf


def _following(spare: Spare, condition: Condition, clock: Clock) -> Condition:
    """Return the condition of a spare beside a running source. `condition`: the one for a failover."""
    if isinstance(spare.error, InUse):
        return Condition.IN_USE
    if spare.is_full or spare.cannot_write:
        return Condition.FULL if spare.is_full else Condition.UNWRITABLE
    follows = spare.as_of is not None and clock.steady_s() - spare.as_of <= mirror_attributes.FOLLOWS_S
    if condition is Condition.BEHIND and follows and spare.lacks_store:
        return Condition.PARTIAL  # A planned move stays possible, because the store arrives when the service stops.
    if condition is not Condition.ENTITLED:
        return condition
    if not follows:
        return Condition.BEHIND if spare.as_of is None else Condition.LAGGING
    return Condition.PARTIAL if spare.lacking or spare.withheld_roots else condition


def _unfetched(taker: Taker | None) -> str:
    errors = taker.errors.copy() if taker and not taker.gets_on else {}
    return f"cannot fetch the later files of {failed_files.with_causes(errors)}" if errors else ""


def _differences(me: str, record: ReplicationRecord | None, reports: Mapping[str, Report]) -> str:
    """Return what each copy has that this one lacks."""
    texts = []
    for node in rules.rivals(me, record, reports) if record else ():
        other = reports[node]
        texts.append(f"{node} has {other.summary}" if other.work else f"{node} has later files than {me}")
    return "; ".join(texts)


def _end_all(failure: threading.ExceptHookArgs) -> None:
    """End the keeper if one of its threads fails. Otherwise the copy would look good while nobody tends it."""
    threading.__excepthook__(failure)
    os._exit(1)


def main() -> None:
    imports.load_all()
    threading.excepthook = _end_all
    given = Folders()
    given.keep_values()
    clock = Clock()
    members = Members(given, clock=clock)
    promoted.note_roots(given.file(promoted.ROOTS), given.scope.roots)
    requests = listen(given)
    Keeper(given, members, MirrorHost(given, members, clock), clock).run(requests)
