"""The background process of one instance. It runs the server, and carries out the rules.

Each round reads the cluster and then the server, does the work of the role, and publishes the node's attributes. The
keeper may be killed at any moment. The server runs on, and the next monitor starts another keeper.
"""

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.formats import replication_record as names
from agents.common.formats.monitor_result import MonitorResult
from agents.common.formats.replica_status import ReplicaStatus, checksum
from agents.common.formats.replication_lag import ReplicationLag
from agents.common.formats.replication_record import MEANINGS, Condition, ReplicationRecord
from agents.common.linux import presence
from agents.common.process import imports
from agents.databases import certificates
from agents.databases.mariadb import binlog, disks, facts, required_settings, scheduled_events
from agents.databases.mariadb.facts import Pulse
from agents.databases.mariadb.instance import Instance
from agents.databases.mariadb.lookout import MariadbLookout
from agents.databases.mariadb.parameters import Parameters
from agents.databases.mariadb.primary import Primary
from agents.databases.mariadb.promotion import Promotion
from agents.databases.mariadb.server import ACCOUNTS_S, CLOSE_S, Server
from agents.databases.mariadb.session import Seen, Session, SqlError
from agents.keeper import rules
from agents.keeper.cluster import Cluster, NotNow, Outpaced, Replaying, View
from agents.keeper.database_keeper import NOT_YET_WRITABLE, SIGHT_S, UNREADABLE, DatabaseKeeper
from agents.keeper.election import Election
from agents.keeper.http_checks import Snapshot
from agents.keeper.loop import listen
from agents.keeper.rules import NEVER, Knowledge, Mode
from agents.sdk import AgentFailure, NotInstalled, State

EXPIRY_S: Final = 3600.0
"""Time between two looks at the age of retired binary logs."""


class Keeper(DatabaseKeeper):
    _given: Parameters

    def __init__(self, server: Server, cluster: Cluster) -> None:
        self._lookout = MariadbLookout(server)
        super().__init__(server.given, cluster, server.folder, server.clock, server.log, self._lookout)
        self._server = server
        self._folder = server.folder
        self._instance = Instance(server)
        self._primary: Primary | None = None
        self._lead = Pulse()
        self._obeys = ""
        self._promotion = Promotion(server, cluster, self._instance)
        self._aim: int | None = None
        self._sight = "", 0.0
        self._accounts_s = self._access_s = self._expiry_s = 0.0

    def _watched(self) -> Session | None:
        connection = self._server.connection
        return connection if connection and connection.is_open and self._instance.seen else None

    # --- a round

    def round(self) -> None:
        self._try_round()
        if self._instance.failure:
            self._show()
        if self._refusal or not self._instance.is_starting:
            self._give_verdict()

    def _look(self) -> tuple[View, Knowledge]:
        view = None
        try:
            view = self._cluster.view()
        finally:
            # It comes second, so that no answer is older than its question.
            self._instance.look(maintenance=view is None or view.maintenance)
        known = self._learn(view)
        self._server.access.others = certificates.told(view, self._given.instance)
        if known.record and known.record.primary == self._me and not self._instance.is_promoted:
            known = known._replace(source=None)  # That is its own report from before the demotion.
        self._lead = _pulse(view, known.record.primary) if known.record and known.source else Pulse()
        self._aim = known.source.position.lsn if known.source else None
        unwanted = bool(view.own.get(names.COPY_ANEW.format(self._given.instance)))
        self._instance.judge(known, self._lead, unwanted=unwanted)
        return view, known

    def _work(self, view: View, known: Knowledge) -> None:
        instance, seen, chosen = self._instance, self._instance.seen, self._is_chosen(view, known)
        if self._promotion.is_open:
            self._promotion.settle(view, known)
            self._changed_s = self._clock.steady_s()
            return
        self._refusal = self._objection(view, known, chosen)
        if self._refusal or instance.failure:
            return
        if seen:
            instance.keep_settings(seen, maintenance=view.maintenance)
        if instance.is_promoted and seen and known.record:
            self._primary = self._primary or Primary(self._server, self._cluster, known.record, seen)
            if self._primary.work(view, known, seen):
                self._changed_s = self._clock.steady_s()
        elif not instance.is_promoted:
            self._follow(view, known, chosen)
        if instance.seen and not view.maintenance and self._clock.steady_s() > self._accounts_s + ACCOUNTS_S:
            self._accounts_s = self._clock.steady_s()
            with suppress(SqlError):  # A backup may hold a lock.
                self._server.keep_accounts()
            self._expire_logs(instance.seen)
        self._open_checks()
        if instance.seen:
            self._keep_access()

    def _keep_access(self) -> None:
        server, now_s = self._server, self._clock.steady_s()
        if now_s > self._access_s + ACCOUNTS_S or not server.access.shown:
            self._access_s = now_s
            server.access.keep(server.session, server.options)

    def _expire_logs(self, seen: Seen) -> None:
        if self._folder.life.retired and self._clock.steady_s() > self._expiry_s:
            self._expiry_s = self._clock.steady_s() + EXPIRY_S
            binlog.expire(
                self._server.session, self._folder, Path(seen.values["log_bin_basename"]), self._clock.epoch_s()
            )

    def _follow(self, view: View, known: Knowledge, chosen: bool) -> None:
        instance, seen, lead = self._instance, self._instance.seen, self._lead
        if lead.invitation:
            wanted = lead.invites(self._me)
            self._obeys = lead.invitation if not seen or instance.standby.confirm(seen, wanted=wanted) else ""
        self._note_events(view, known)
        instance.follow(known, lead, self._cluster.addresses(), chosen=chosen, maintenance=view.maintenance)
        if seen and instance.copy.unreplayed and self._ballot(view, known):
            instance.standby.hurry(seen)
        if instance.is_starting or instance.copying.doing:
            self._changed_s = self._clock.steady_s()

    def _note_events(self, view: View, known: Knowledge) -> None:
        if known.record and known.record.primary != self._me and known.record.primary in view.reports:
            told = _pulse(view, known.record.primary).events
            if told is not None and self._folder.notes.era == known.record.era:
                self._folder.note_life(self._folder.life._replace(events=told))

    def _objection(self, view: View, known: Knowledge, chosen: bool) -> MonitorResult | None:
        instance = self._instance
        if instance.is_promoted and (known.record is None or known.record.primary != self._me):
            return MonitorResult(State.FAILED_PROMOTED, "MariaDB takes writes, but the cluster has not promoted it")
        if instance.is_promoted and instance.copy.full and known.replaceable and not view.maintenance:
            return MonitorResult(
                State.FAILED_PROMOTED, f"MariaDB cannot write to {disks.text_of(self._server.disks.vital)}"
            )
        reason = instance.unacceptable(known, chosen=chosen)
        return self._check_first_primary(view, known) or (MonitorResult(NotInstalled.code, reason) if reason else None)

    def _ballot(self, view: View, known: Knowledge) -> str:
        """Return the ballot that this copy has to answer."""
        if self._instance.is_promoted or self._instance.is_mute or self._refusal:
            return ""
        return rules.ballot_for(self._me, known, self._folder.notes, self._instance.copy, view.reports)

    def _condition(self, view: View, known: Knowledge) -> Condition:
        instance = self._instance
        if self._refusal or instance.failure:
            return Condition.FAILED
        if instance.is_promoted:
            return Condition.BLOCKED if self._primary and self._primary.is_blocked else Condition.ENTITLED
        chosen = self._is_chosen(view, known)
        found = rules.condition(self._me, known, self._folder.notes, instance.copy, chosen=chosen)
        if found is Condition.RESTORED and known.source:
            found = Condition.BEHIND
        return instance.copying.doing or found

    def _publish(self, view: View, known: Knowledge) -> None:
        instance, notes, primary, seen = self._instance, self._folder.notes, self._primary, self._instance.seen
        condition = self._condition(view, known)
        score = NEVER if self._pending and self._is_outpaced(view, known) else rules.score(self._me, known, condition)
        report = self._report(view, known, condition, instance.copy)
        end = facts.position(seen.received) if seen and instance.copy.position else None
        report = report._replace(
            broken=report.broken or instance.is_mute or notes.past.restoring,
            source=primary.source if primary and score != NEVER else None,
            vote=rules.vote(self._ballot(view, known), known, notes, instance.copy, end),
            pulse=facts.text_of(self._own_pulse()),
            database=instance.copy.database,
            replaying=bool(seen) and instance.standby.replaying,
        )
        problem, details = self._problem(), ""
        if problem and (self._awaited or condition is not Condition.ENTITLED):
            details = ReplicationLag(int(self._clock.epoch_s() // SIGHT_S * SIGHT_S), problem=problem).text()
        if self._clock.steady_s() > self._sight[1] + SIGHT_S:
            self._sight = self._see(problem).text(), self._clock.steady_s()
        self._notice(condition, known.record, view.present, self._lead.invitation, instance.copy.streaming)
        self._explain(view, known, instance.copy, condition, score)
        self._show(known, condition)
        # It comes first, because a standby follows as soon as it has the report.
        if shown := self._server.access.shown:
            certificates.tell(self._cluster, view, self._given.instance, shown)
        self._cluster.date_failure(view, self._server.answers.silence() if instance.failure else None)
        self._cluster.publish(view, report, condition, score, details, self._warnings(), self._sight[0])
        self._end_requests(view, known, promoted=instance.is_promoted)

    def _problem(self) -> str:
        instance = self._instance
        no_room = instance.no_room and f"it waits for room to start ({instance.no_room})"
        found = instance.failure or self._awaited or no_room or instance.copying.progress() or self._trouble
        return found or instance.standby.problem

    def _warnings(self) -> dict[str, str]:
        instance, primary, watched = self._instance, self._primary, self._server.disks
        lowered = required_settings.text_of(instance.lowered | (primary.lowered if primary else {}))
        warnings = {
            names.KEPT: ", ".join(each for each in self._folder.notes.kept if presence.exists(Path(each))),
            names.DISKS: disks.text_of(watched.vital | watched.other) if instance.seen else instance.no_room,
            names.LOWERED if instance.is_promoted else names.UNSYNCED: lowered,
            names.HELD: NOT_YET_WRITABLE if self._awaited else "",
            names.PENDING: ", ".join(self._server.access.pending) if instance.seen else "",
        }
        if primary:
            tables = primary.watch.tables.names or ("those of the last search" if self._folder.life.fragile else "")
            warnings |= {names.TABLES: tables, names.FOREIGN: "true" if primary.foreign else ""}
            warnings |= {names.HELD: primary.watch.held, names.EVENTS: primary.watch.idle_events}
        return warnings

    def _see(self, problem: str) -> ReplicaStatus:
        seen, primary, streaming = self._instance.seen, self._primary, self._instance.copy.streaming
        sight = ReplicaStatus(0, seen.applied if seen else 0, streaming, problem, applied=checksum(""))
        if primary:
            writing_s, writer = primary.watch.probe.writing
            return sight._replace(lags=primary.lags, writing_s=writing_s, writer=writer)
        if seen and streaming:  # A standby goes on without TLS if its primary has none.
            return sight._replace(encrypted=seen.replica["Master_SSL_Allowed"] == "Yes" and self._lead.has_tls)
        return sight

    def _own_pulse(self) -> Pulse:
        instance, standby, seen = self._instance, self._instance.standby, self._instance.seen
        life = self._folder.life
        pulse = self._primary.pulse if self._primary else Pulse(obeys=self._obeys, wants_copy=instance.wants_copy)
        if seen and standby.streaming:
            pulse = pulse._replace(follows=standby.source, received=seen.received, applied=seen.applied, aim=self._aim)
        return pulse._replace(
            server_id=life.server_id if seen else 0,
            question=standby.question,
            refused=bool(seen) and standby.refused,
            events=life.events if self._folder.notes.past.led else None,
        )

    def _show(self, known: Knowledge | None = None, condition: Condition = Condition.FAILED) -> None:
        """Tell the load balancers what this server is good for. Without arguments: for nothing."""
        if self._checks is None:
            return
        instance, record = self._instance, known and known.record
        if not (record and instance.seen) or condition in UNREADABLE:
            self._checks.show(Snapshot())
            return
        current = self._me in record.standbys and condition in names.PROMOTABLE
        # MariaDB does not know the lag in bytes. A standby counts as near while it is current.
        lag_bytes = 0 if current and condition is Condition.ENTITLED and instance.copy.streaming else None
        promoted, quorum = instance.is_promoted, current and bool(record.slack)
        self._checks.show(Snapshot(promoted, not promoted, current and not quorum, lag_bytes, quorum=quorum))

    def _give_verdict(self) -> None:
        promoted, failure = self._instance.is_promoted, self._instance.failure
        if failure:
            self._write_verdict(MonitorResult(State.FAILED_PROMOTED if promoted else State.FAILED, failure))
        else:
            self._write_verdict(MonitorResult(State.PROMOTED if promoted else State.RUNNING))

    # --- the rest

    def _quiet_state(self, record: ReplicationRecord) -> object:
        instance, primary, seen, copy = self._instance, self._primary, self._instance.seen, self._instance.copy
        if primary:
            is_quiet = primary.is_quiet(record)
        else:
            is_quiet = copy.streaming and not copy.unreplayed and instance.standby.is_quiet
        if not (is_quiet and seen) or self._promotion.is_open or instance.lowered or self._server.disks.vital:
            return None
        self._lookout.seen, self._lookout.writes = seen, primary.watch if primary else None
        return copy, self._server.connection

    def _after_rest(self, *, is_asked: bool) -> None:
        (self._primary or self._instance.standby).note_rest()

    # --- the agent's requests

    def serve(self, action: str, deadline: str) -> str:
        self._server.log(action)
        try:
            (self._promote if action == "promote" else self._demote)(float(deadline))
        except (AgentFailure, OSError) as error:
            self._server.log(str(error))
            if self._promotion.is_open:
                # The cluster goes on at once, so the others need their entitlement now.
                with suppress(AgentFailure, OSError):
                    self._promotion.settle(*self._look())
            return str(error)
        finally:
            self._changed_s, self._sight = self._clock.steady_s(), ("", 0.0)
            self._give_verdict()
        return ""

    def _promote(self, deadline: float) -> None:
        election = Election(self._me, self._cluster, self._folder, self._clock, self._fetch)
        self._pursue(deadline, lambda: self._try_promotion(election, deadline))

    def _try_promotion(self, election: Election, deadline: float) -> None:
        view, known = self._look()
        instance, seen, chosen = self._instance, self._instance.seen, self._is_chosen(view, known)
        if instance.is_promoted and not instance.failure and not self._objection(view, known, chosen):
            return
        condition = Condition.FAILED if instance.is_promoted else self._condition(view, known)
        if condition is Condition.OVERTAKEN:
            raise NotNow(f"it {MEANINGS[condition]}")
        if rules.score(self._me, known, condition) == NEVER and condition is not Condition.RECOVERING:
            raise AgentFailure(f"{self._me} is not promoted: it {MEANINGS[condition]}")
        if seen is None:
            instance.start(known)
            if instance.is_started:
                raise Replaying("MariaDB is starting")
            raise NotNow(instance.no_room or "MariaDB is still shutting down")
        if seen.errant:
            self._server.session.end_clients()
            raise NotNow(instance.standby.problem)
        if rules.must_replay(instance.copy, chosen=chosen):
            standby = instance.standby
            instance.keep_settings(seen)  # This may go on for hours.
            standby.hurry(seen)
            if not standby.replaying:
                raise NotNow(f"it has not applied all that it has received. {standby.problem}".strip())
            raise (Outpaced if self._is_outpaced(view, known) else Replaying)(standby.progress)
        votes = None
        if not chosen and rules.needs_votes(self._me, known, self._folder.notes.past, instance.copy):
            self._own_ballot = election.ballot
            self._publish(view, known)
            votes = election.win(view, known, instance.copy)
        mode, notes, now_s = Mode(self._given.replication), self._folder.notes, int(self._clock.epoch_s())
        steps = rules.promote(self._me, known, notes, instance.copy, mode, chosen=chosen, now_s=now_s, votes=votes)
        if not steps:
            raise NotNow(f"it {MEANINGS[condition]}")
        self._note_events(view, known)
        self._promotion.carry_out(steps, view, known, deadline)

    def _is_outpaced(self, view: View, known: Knowledge) -> bool:
        """Return whether this copy lags, while another entitled one has applied all that it has."""
        if not (known.record and self._instance.copy.lagging) or self._is_chosen(view, known):
            return False
        others = (view.reports.get(node) for node in known.record.standbys if node != self._me)
        return any(each and each.running and not (each.broken or each.unfit or each.replaying) for each in others)

    def _fetch(self, view: View, donor: str, address: str) -> None:
        if (server_id := _pulse(view, donor).server_id) not in (0, self._instance.standby.source):
            self._instance.standby.attach(donor, address, server_id)

    def _demote(self, deadline: float) -> None:
        """Begin the shutdown of the primary. The new primary does not wait for its end."""
        server, folder = self._server, self._folder
        self._show()
        self._end_promotion()
        if self._instance.is_promoted and self._instance.seen and not folder.life.events_due:
            with suppress(AgentFailure, OSError):
                folder.note_life(folder.life._replace(events=scheduled_events.read(server.session)[0]))
        if self._instance.is_promoted or self._instance.failure:
            server.shut_down(min(CLOSE_S, (deadline - self._clock.steady_s()) / 2))
            if folder.life.sealed is None:
                server.stop((deadline - self._clock.steady_s()) / 2)
            self._instance.demoted()
        self.end_term()
        self._refusal = None
        with suppress(AgentFailure, OSError):
            self._publish(*self._look())

    def end_term(self) -> None:
        if self._primary is not None:
            self._primary.close()
        self._primary = None


def _pulse(view: View, node: str) -> Pulse:
    return facts.parse(Pulse, view.reports[node].pulse)


def main() -> None:
    imports.load_all()
    given = Parameters()
    given.keep_values()
    server, requests = Server(given), listen(given)
    os.umask(0o022)
    with server.account.acting():
        server.account.make_folder(given.notes_dir)
        server.account.make_folder(given.log_path.parent, 0o750)
        given.log_path.touch(0o640)
        Keeper(server, Cluster(given, clock=server.clock)).run(requests)
