"""The background process of one instance. It runs the server, and carries out `rules`.

Theory of operation. Each round reads the cluster and then the server, does the work of the role, publishes the node's
attributes, and writes the verdict for the monitor. Between two rounds the keeper serves the agent's `promote` and
`demote`, so nothing happens at the same time. It keeps the role that the cluster has given, and does not restart a
server that has failed: the cluster decides that. It may be killed at any moment. The server runs on, and the next
monitor starts another keeper.

In maintenance it only looks at a standby. It still leads a primary, because commits would wait for a stopped standby.
"""

import os
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

from agents.common.formats import replication_record as names
from agents.common.formats.monitor_result import MonitorResult
from agents.common.formats.replica_status import ReplicaStatus
from agents.common.formats.replication_lag import ReplicationLag
from agents.common.formats.replication_record import COPY_ANEW, MEANINGS, Condition, ReplicationRecord
from agents.common.linux import presence
from agents.common.process import imports
from agents.databases import certificates
from agents.databases.postgresql.config_sync import INSPECT_S, ConfigSync
from agents.databases.postgresql.instance import Instance
from agents.databases.postgresql.logical_slots import LogicalSlots
from agents.databases.postgresql.lookout import PostgresqlLookout
from agents.databases.postgresql.parameters import Parameters
from agents.databases.postgresql.primary import REPORT_S, Primary, keep_delayed_slots
from agents.databases.postgresql.promotion import Promotion
from agents.databases.postgresql.server import Server
from agents.databases.postgresql.unlogged import UnloggedTables
from agents.databases.postgresql.wire import Connection
from agents.databases.postgresql.write_probe import WriteProbe
from agents.keeper import rules
from agents.keeper.cluster import Cluster, NotNow, View
from agents.keeper.database_keeper import BROKEN, NOT_YET_WRITABLE, ROUND_LIMIT_S, SIGHT_S, UNREADABLE, DatabaseKeeper
from agents.keeper.election import ANSWER_S, Election
from agents.keeper.facts import Hold
from agents.keeper.http_checks import Snapshot
from agents.keeper.loop import listen
from agents.keeper.rules import NEVER, Duty, Knowledge, Mode
from agents.sdk import AgentFailure, NotInstalled, State

RESUME_S: Final = 5.0
"""Time for the cluster to act when its primary has come back as a standby. In maintenance it does not."""
COMPARE_S: Final = 10.0
"""Time for which the start of a primary that stays shut down waits for the comparison with its standbys."""


class Keeper(DatabaseKeeper):
    _given: Parameters

    def __init__(self, server: Server, cluster: Cluster) -> None:
        self._lookout = PostgresqlLookout(server)
        super().__init__(server.given, cluster, server.folder, server.clock, server.log, self._lookout)
        self._server = server
        self._instance = Instance(server)
        self._promotion = Promotion(server, cluster, self._instance)
        self._promoted = False
        self._began_s = self._clock.steady_s()
        self._writable_s = 0.0
        self._upkeep = ConfigSync(server)
        self._logical = LogicalSlots(server)
        self._slots_seen_s = -INSPECT_S
        self._asked = "", 0.0
        self._sight = "", 0.0
        self._primary: Primary | None = None
        self._writes = WriteProbe(server)
        self._unlogged = UnloggedTables(server.folder.path)

    # --- a round

    def round(self) -> None:
        if self._instance.is_writable:  # This comes first, because a node that is cut off may get no view.
            self._instance.cancellations.watch()
        self._try_round()
        if self._instance.failure:
            self._show()
        if self._refusal or not (self._instance.is_starting or self._awaits_score()):
            self._give_verdict()

    def _awaits_score(self) -> bool:
        """Return whether the start has to go on. If it ended without a score, the cluster would promote a standby."""
        is_comparing = self._told is not None and self._told[1] is Condition.RECOVERING
        return self._instance.is_resting and is_comparing and self._clock.steady_s() < self._began_s + COMPARE_S

    def _look(self, *, examine: bool = True) -> tuple[View, Knowledge]:
        unwanted = False
        try:
            view = self._cluster.view()
            unwanted = bool(view.own.get(COPY_ANEW.format(self._given.instance)))
        finally:
            self._instance.look(unwanted=unwanted)  # It comes second, so that the copy is not older than the floor.
        if not self._instance.is_writable:
            self.end_term()
        known = self._learn(view)
        self._server.access.others = certificates.told(view, self._given.instance)
        if examine and not self._promotion.is_open:
            with suppress(AgentFailure, OSError):
                self._instance.note_past()
        return view, known

    def _work(self, view: View, known: Knowledge) -> None:
        instance, chosen = self._instance, self._is_chosen(view, known)
        if self._promotion.is_open:
            self._promotion.settle(view, known)
            if not instance.is_writable:
                self._changed_s = self._clock.steady_s()
                return
        if instance.is_writable and instance.copy.position and not instance.failure:
            self._writes.look(instance.copy.position.lsn)
        self._refusal = self._objection(view, known, chosen)
        if self._refusal or instance.failure:
            return
        addresses = self._cluster.addresses()
        self._keep_slots(view, known)
        if not instance.is_writable:
            # The cluster may have started this instance just before the maintenance.
            if not (view.maintenance and instance.has_run):
                instance.follow(known, addresses, chosen=chosen)
            self._prepare_vote(view, known)
            self._resume(view, known)
        elif instance.copy.position is not None:
            self._promoted, self._writable_s = True, self._clock.steady_s()
            self._primary = self._primary or Primary(self._server, self._cluster, self._logical, instance.resumed)
            instance.cancellations.inspect()
            if self._primary.work(view, known, instance.copy.position):
                self._changed_s = self._clock.steady_s()
        if self._server.connection is not None:
            self._upkeep.work(
                {each for own in self._cluster.all_addresses().values() for each in own}, hands_off=view.maintenance
            )
        instance.backlog.send()
        self._open_checks()

    def _keep_slots(self, view: View, known: Knowledge) -> None:
        if not (known.record and self._server.connection) or self._clock.steady_s() < self._slots_seen_s + INSPECT_S:
            return
        self._slots_seen_s = self._clock.steady_s()
        if self._instance.is_writable:
            self._logical.lead(known.record.standbys, view.reports)
        elif known.source and self._instance.copy.streaming and not view.maintenance:
            self._logical.follow(view.reports[known.record.primary].logical)
            keep_delayed_slots(self._server, view.reports[known.record.primary].pulse)

    def _ballot(self, view: View, known: Knowledge) -> str:
        """Return the ballot that this copy has to answer."""
        instance = self._instance
        if instance.is_writable or instance.failure or self._refusal:
            return ""
        return rules.ballot_for(self._me, known, self._server.folder.notes, instance.copy, view.reports)

    def _prepare_vote(self, view: View, known: Knowledge) -> None:
        if ballot := self._ballot(view, known):
            self._changed_s = self._clock.steady_s()
            if ballot != self._asked[0]:
                self._asked = ballot, self._clock.steady_s()
            if self._clock.steady_s() > self._asked[1] + ANSWER_S and self._server.connection is not None:
                self._promotion.hurry()

    def _resume(self, view: View, known: Knowledge) -> None:
        """Promote the primary again, if a crashed backend or a restart by hand has made it a standby."""
        if known.record is None or known.record.primary != self._me:
            self._promoted = False
        if (
            not self._promoted
            or self._server.connection is None
            or self._clock.steady_s() < self._writable_s + RESUME_S
        ):
            return
        # An operator who swaps the roles by hand has promoted another copy, or lets this one follow.
        self._promoted = False
        if not self._instance.copy.streaming and not any(report.rogue for report in view.reports.values()):
            self._server.log("the primary has restarted as a standby, and is promoted again")
            self._promote(self._clock.steady_s() + ROUND_LIMIT_S / 2)

    def _objection(self, view: View, known: Knowledge, chosen: bool) -> MonitorResult | None:
        record = known.record
        if self._instance.is_writable and (record is None or record.primary != self._me):
            return MonitorResult(State.FAILED_PROMOTED, "PostgreSQL takes writes, but the cluster has not promoted it")
        if self._writes.fault and known.replaceable and not view.maintenance:
            return MonitorResult(State.FAILED_PROMOTED, self._writes.fault)
        if wrong := self._check_first_primary(view, known):
            return wrong
        reason = "" if self._instance.failure else self._instance.unacceptable(record, chosen=chosen)
        return MonitorResult(NotInstalled.code, reason) if reason else None

    def _publish(self, view: View, known: Knowledge) -> None:
        instance, notes, primary = self._instance, self._server.folder.notes, self._primary
        condition = self._condition(view, known)
        score = rules.score(self._me, known, condition)
        unreplayed_end = instance.end if instance.copy.unreplayed else None  # A drained copy may have a fragment.
        report = self._report(view, known, condition, instance.copy)._replace(
            source=primary.source if primary and score != NEVER else None,
            rogue=instance.is_writable and self._refusal is not None,
            database=instance.copy.database,
            replaying=instance.copy.unreplayed and not instance.copy.stalled,
            pulse=primary.reserved if primary else "",
            vote=rules.vote(self._ballot(view, known), known, notes, instance.copy, unreplayed_end),
            logical=self._logical.ready if condition not in BROKEN else (),
        )
        warnings = {
            names.LOWERED: primary.lowered if primary else "",
            names.HELD: NOT_YET_WRITABLE if self._awaited else self._writes.held,
            names.DISKS: self._server.folder.disk_problems(),
            names.UNSYNCED: self._upkeep.unsynced,
            names.PENDING: ", ".join(self._pending_settings()),
            names.REJECTED: ", ".join(dict.fromkeys((*self._server.rejected, *self._upkeep.fatal))),
            names.SLOTS: ", ".join(self._logical.single),
            names.KEPT: ", ".join(each for each in notes.kept if presence.exists(Path(each))),
            names.UNARCHIVED: str(instance.backlog.path) if instance.backlog.has_failed else "",
        }
        details = "" if condition is Condition.ENTITLED and not self._awaited else self._details(known)
        self._notice(condition, known.record, view.present, bool(known.source))
        if self._clock.steady_s() > self._sight[1] + SIGHT_S:
            self._sight = self._see(known).text(), self._clock.steady_s()
        self._explain(view, known, instance.copy, condition, score)
        self._show(known, condition)
        # It comes first, because a standby follows as soon as it has the report.
        if shown := self._server.access.shown:
            certificates.tell(self._cluster, view, self._given.instance, shown)
        self._cluster.date_failure(view, self._server.answers.silence() if instance.failure else None)
        self._cluster.publish(view, report, condition, score, details, warnings, self._sight[0])
        self._end_requests(view, known, promoted=instance.is_writable)

    def _pending_settings(self) -> tuple[str, ...]:
        return (*self._upkeep.pending, *self._server.access.pending)

    def _see(self, known: Knowledge) -> ReplicaStatus:
        copy, upkeep, lags = self._instance.copy, self._upkeep, self._primary.lags if self._primary else {}
        timeline, lsn = copy.position or (0, 0)
        problem = self._instance.failure or self._problem(known)
        return ReplicaStatus(
            *(timeline, lsn, copy.streaming, problem, lags),
            *(upkeep.settings, self._pending_settings(), upkeep.lowers, upkeep.applied),
            writing_s=self._writes.writing_s,
            writer=self._writes.writer,
            encrypted=self._primary.encrypted if self._primary else None,
            unlogged=self._primary is not None and self._unlogged.have_rows(),
        )

    def _show(self, known: Knowledge | None = None, condition: Condition = Condition.FAILED) -> None:
        """Tell the load balancers what this server is good for. Without arguments: for nothing."""
        if self._checks is None:
            return
        copy, writable = self._instance.copy, self._instance.is_writable
        if not (known and known.record and copy.position and self._server.connection) or condition in UNREADABLE:
            self._checks.show(Snapshot())
            return
        newest = max(copy.received, known.source.position.lsn) if known.source and copy.streaming else None
        lag_bytes = None if newest is None else newest - copy.position.lsn
        awaited = known.record.synchronous and self._me in known.record.standbys
        synchronous, quorum = awaited and not known.record.slack, awaited and bool(self._given.synchronous_standbys)
        self._checks.show(Snapshot(writable, not writable, synchronous, lag_bytes, copy.position.timeline, quorum))

    def _condition(self, view: View, known: Knowledge) -> Condition:
        instance = self._instance
        if self._refusal or instance.failure:
            return Condition.FAILED
        if instance.is_writable:
            return Condition.BLOCKED if self._primary and self._primary.is_blocked else Condition.ENTITLED
        notes, chosen = self._server.folder.notes, self._is_chosen(view, known)
        found = instance.repairs.doing or rules.condition(self._me, known, notes, instance.copy, chosen=chosen)
        return found if chosen else rules.on_duty(found, self._duty(known), instance.copy)

    def _duty(self, known: Knowledge) -> Duty:
        given = self._given
        if known.record and known.record.entitled == (self._me,):
            return Duty.ALL  # No other copy has the data.
        if self._me in given.readers:
            return Duty.READER
        return Duty.WITNESS if self._me in given.never_promoted.split() else Duty.ALL

    def _details(self, known: Knowledge) -> str:
        copy, source = self._instance.copy, known.source
        lag_bytes = max(0, source.position.lsn - copy.received) if source and copy.streaming else None
        problem = self._problem(known)
        if lag_bytes is None and not problem:
            return ""
        return ReplicationLag(
            int(self._clock.epoch_s() // REPORT_S * REPORT_S), lag_bytes=lag_bytes, problem=problem
        ).text()

    def _problem(self, known: Knowledge) -> str:
        """Return why a standby does not follow, as far as that is known."""
        copy = self._instance.copy
        if found := self._awaited or self._instance.repairs.progress() or self._trouble:
            return found
        if copy.hold is Hold.DELAY and not copy.streaming:
            return "it is not connected, and receives nothing until its delayed replay has used up its WAL"
        if copy.hold not in (Hold.NONE, Hold.NO_WAL):
            return copy.hold
        if copy.targeted and copy.stalled:
            return "the archive ends before the recovery target"
        return self._server.connection_error() if known.source and copy.position and not copy.streaming else ""

    def _give_verdict(self) -> None:
        self._write_verdict(self._instance.verdict)

    def _watched(self) -> Connection | None:
        return self._server.connection

    # --- the rest

    def _quiet_state(self, record: ReplicationRecord) -> object:
        instance, primary, copy = self._instance, self._primary, self._instance.copy
        if primary:
            is_quiet = primary.is_quiet(record) and self._writes.is_quiet
        else:
            is_quiet = copy.streaming and not (copy.unreplayed or self._promoted)
        if not is_quiet or self._promotion.is_open or not instance.backlog.is_empty:
            return None
        self._lookout.as_primary, self._lookout.seen_s = primary is not None, self._clock.steady_s()
        return copy, self._server.connection

    def _after_rest(self, *, is_asked: bool) -> None:
        if self._primary:
            self._primary.note_rest()
            self._writes.note_rest(self._lookout.seen_s)
            self._writable_s = self._clock.steady_s()
        if not is_asked:
            self._lookout.find_hang()

    # --- the agent's requests

    def serve(self, action: str, deadline: str) -> str:
        """Return why a request has failed; empty after a success."""
        self._server.log(action)
        try:
            (self._promote if action == "promote" else self._demote)(float(deadline))
        except (AgentFailure, OSError) as error:
            self._server.log(str(error))
            if self._promotion.is_open:
                # The cluster goes on at once, so the others need their entitlement now.
                with suppress(AgentFailure, OSError):
                    self._promotion.settle(*self._look())
                    self._publish(*self._look())
            return str(error)
        finally:
            self._changed_s = self._clock.steady_s()
            self._give_verdict()
        return ""

    def _promote(self, deadline: float) -> None:
        election = Election(self._me, self._cluster, self._server.folder, self._clock, self._fetch)
        self._pursue(deadline, lambda: self._try_promotion(deadline, election))

    def _fetch(self, view: View, donor: str, address: str) -> None:
        server = self._server
        if server.settings.change({"primary_conninfo": server.way_to(donor, address), "primary_slot_name": ""}):
            server.log(f"fetching the last WAL from {donor}")
            server.reload()

    def _try_promotion(self, deadline: float, election: Election) -> None:
        view, known = self._look()
        instance, server, chosen = self._instance, self._server, self._is_chosen(view, known)
        if instance.is_writable and not self._objection(view, known, chosen):
            return
        if instance.is_writable:
            raise AgentFailure(f"{self._me} is not promoted: it {MEANINGS[Condition.STRANGER]}")
        if instance.is_starting:
            self._work(view, known)
            raise NotNow("PostgreSQL is starting")
        if rules.score(self._me, known, condition := self._condition(view, known)) == NEVER:
            if condition in (Condition.RECOVERING, Condition.OVERTAKEN) and known.patient:
                raise NotNow("it is being compared with the other copies")
            raise AgentFailure(f"{self._me} is not promoted: it {MEANINGS[condition]}")
        self._promotion.prepare(chosen=chosen)
        votes = None
        if not chosen and rules.needs_votes(self._me, known, server.folder.notes.past, instance.copy):
            self._own_ballot = election.ballot
            self._publish(view, known)
            votes = election.win(view, known, instance.copy)
        mode, notes, now_s = Mode(self._given.replication), server.folder.notes, int(self._clock.epoch_s())
        steps = rules.promote(self._me, known, notes, instance.copy, mode, chosen=chosen, now_s=now_s, votes=votes)
        if self._pending:
            deadline = self._clock.steady_s() + ROUND_LIMIT_S / 2
        self._promotion.carry_out(steps, view, known, deadline)
        instance.look()
        self._promoted, self._writable_s, self._sight = True, self._clock.steady_s(), ("", 0.0)

    def _demote(self, deadline: float) -> None:
        """Shut the primary down. The next round starts it as a standby, so the new primary does not wait for that."""
        server, primary, healthy = self._server, self._primary, not self._instance.failure
        healthy, limits = healthy and not self._writes.hangs, None
        self._end_promotion()
        if healthy:
            with suppress(AgentFailure, OSError):
                limits = server.limits()
            # Clients still work during this checkpoint, and it leaves little for that of the shutdown.
            with suppress(AgentFailure, OSError), closing(server.connect()) as connection:
                connection.send("CHECKPOINT")
                if connection.has_answered(max(0, deadline - self._clock.steady_s()) / 3):
                    connection.rows()
        self._show()
        server.stop((deadline - self._clock.steady_s()) * 2 / 3 if healthy else 0)
        self.end_term()
        end, self._refusal, self._promoted = self._instance.copy.position, None, False
        with suppress(AgentFailure, OSError):
            if primary and healthy and self._given.replication == Mode.ASYNC:
                # A planned switch loses nothing, because only a standby with the last WAL is above this floor.
                end = primary.floor = max(primary.floor, server.folder.control().checkpoint)
            if primary:
                primary.note_floor()
        self._logical = LogicalSlots(server)  # The slots of a primary are no copies.
        self._instance.stopped(end and max(end, server.folder.notes.floor), limits)
        with suppress(AgentFailure, OSError):
            self._publish(*self._look(examine=False))  # Clients wait, and the next round does that.

    def end_term(self) -> None:
        if self._primary is not None:
            self._primary.close()
        self._primary, self._writes = None, WriteProbe(self._server)


def main() -> None:
    imports.load_all()
    given = Parameters()
    given.keep_values()
    server, requests = Server(given), listen(given)
    os.umask(0o022)
    with server.account.acting():
        server.account.make_folder(given.notes_dir)
        server.account.make_folder(given.socket_dir, 0o755)
        server.account.make_folder(given.log_path.parent, 0o750)
        given.log_path.touch(0o640)
        server.settings.write_password()
        Keeper(server, Cluster(given, clock=server.clock)).run(requests)
