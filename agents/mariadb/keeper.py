"""The background process of one instance. It runs the server, and carries out the rules.

Each round reads the cluster and then the server, does the work of the role, and publishes the node's attributes. The
keeper may be killed at any moment. The server runs on, and the next monitor starts another keeper.
"""

from __future__ import annotations

import os
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.mariadb import facts
from agents.mariadb.facts import Pulse
from agents.mariadb.instance import Instance
from agents.mariadb.parameters import Parameters
from agents.mariadb.primary import Primary, store, wait_for_standby
from agents.mariadb.server import CLOSE_S, Server
from agents.mariadb.session import Seen, Session, SqlError
from agents.measurement import Measurement
from agents.replicated import record as names
from agents.replicated import rules
from agents.replicated.cluster import Cluster, NotNow, View
from agents.replicated.election import Election
from agents.replicated.facts import Past
from agents.replicated.keeping import SIGHT_S, UNREADABLE, Keeping, listen
from agents.replicated.record import MEANINGS, Condition, Record
from agents.replicated.rules import NEVER, Knowledge, Mode, Store
from agents.replicated.sight import Sight, checksum
from agents.replicated.verdict import Verdict
from agents.sdk import AgentFailure, NotInstalled, State

ACCOUNTS_S: Final = 2.0
"""Time between two looks at the agent's accounts."""


class Keeper(Keeping):
    _given: Parameters

    def __init__(self, server: Server, cluster: Cluster) -> None:
        super().__init__(server.given, cluster, server.folder)
        self._server = server
        self._folder = server.folder
        self._instance = Instance(server)
        self._primary: Primary | None = None
        self._lead = Pulse()
        self._obeys = ""
        self._before: Record | None = None
        self._sight = "", 0.0
        self._accounts_s = 0.0

    def _watched(self) -> Session | None:
        connection = self._server.connection
        return connection if connection and connection.is_open and self._instance.seen else None

    # --- a round

    def round(self) -> None:
        self._try_round(self._server.log)
        if self._instance.failure:
            self._show()
        if self._refusal or not self._instance.is_starting:
            self._give_verdict()

    def _look(self) -> tuple[View, Knowledge]:
        try:
            view = self._cluster.view()
        finally:
            self._instance.look()  # It comes second, so that no answer is older than its question.
        known = self._learn(view)
        if known.record and known.record.primary == self._me and not self._instance.is_promoted:
            known = known._replace(source=None)  # That is its own report from before the demotion.
        self._lead = _pulse(view, known.record.primary) if known.record and known.source else Pulse()
        unwanted = bool(view.own.get(names.COPY_ANEW.format(self._given.instance)))
        self._instance.judge(known, self._lead, unwanted=unwanted)
        return view, known

    def _work(self, view: View, known: Knowledge) -> None:
        instance, seen, chosen = self._instance, self._instance.seen, self._is_chosen(view, known)
        self._refusal = self._objection(view, known, chosen)
        if self._refusal or instance.failure:
            return
        if seen:
            instance.keep_settings(seen)
        if instance.is_promoted and seen and known.record:
            self._primary = self._primary or Primary(self._server, self._cluster, known.record, seen)
            if self._primary.work(view, known, seen):
                self._changed_s = time.monotonic()
        elif not instance.is_promoted:
            self._follow(view, known, chosen)
        if instance.seen and time.monotonic() > self._accounts_s + ACCOUNTS_S:
            self._accounts_s = time.monotonic()
            with suppress(SqlError):  # A backup may hold a lock.
                self._server.keep_accounts()
        self._open_checks()

    def _follow(self, view: View, known: Knowledge, chosen: bool) -> None:
        instance, seen, lead = self._instance, self._instance.seen, self._lead
        if lead.invitation:
            wanted = lead.invites(self._me)
            self._obeys = lead.invitation if not seen or instance.standby.confirm(seen, wanted=wanted) else ""
        instance.follow(known, lead, self._cluster.addresses(), chosen=chosen)
        if seen and instance.copy.unreplayed and self._ballot(view, known):
            instance.standby.hurry(seen)
        if instance.is_starting or instance.copying.doing:
            self._changed_s = time.monotonic()

    def _objection(self, view: View, known: Knowledge, chosen: bool) -> Verdict | None:
        instance = self._instance
        if instance.is_promoted and (known.record is None or known.record.primary != self._me):
            return Verdict(State.FAILED_PROMOTED, "MariaDB takes writes, but the cluster has not promoted it")
        if instance.is_promoted and instance.copy.full and known.replaceable:  # The server would wait for room.
            return Verdict(State.FAILED_PROMOTED, f"the disk of {self._folder.path} is full")
        reason = instance.unacceptable(known, chosen=chosen)
        return self._check_first_primary(view, known) or (Verdict(NotInstalled.code, reason) if reason else None)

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

    def _publish(self, view: View, known: Knowledge, ballot: str = "") -> None:
        instance, notes, primary = self._instance, self._folder.notes, self._primary
        condition = self._condition(view, known)
        score = rules.score(self._me, known, condition)
        report = self._report(view, known, condition)._replace(database=self._instance.copy.database)
        report = report._replace(
            broken=report.broken or instance.is_mute or notes.past.restoring,
            source=primary.source if primary and score != NEVER else None,
            ballot=ballot,
            vote=rules.vote(self._ballot(view, known), known, notes, instance.copy),
            pulse=facts.text_of(self._own_pulse()),
        )
        warnings = {names.KEPT: ", ".join(each for each in notes.kept if Path(each).exists())}
        if primary:
            warnings |= {names.TABLES: primary.tables, names.FOREIGN: "true" if primary.foreign else ""}
        problem = instance.failure or instance.copying.progress() or self._trouble or instance.standby.problem
        details = ""
        if problem and condition is not Condition.ENTITLED:
            details = Measurement(int(time.time() // SIGHT_S * SIGHT_S), problem=problem).text()
        if time.monotonic() > self._sight[1] + SIGHT_S:
            count, lags = instance.seen.applied if instance.seen else 0, primary.lags if primary else {}
            sight = Sight(0, count, instance.copy.streaming, problem, lags, applied=checksum(""))
            self._sight = sight.text(), time.monotonic()
        self._notice(condition, known.record, view.present, self._lead.invitation, instance.copy.streaming)
        self._show(known, condition)
        self._cluster.publish(view, report, condition, score, details, warnings, self._sight[0])
        self._end_requests(view, known, promoted=instance.is_promoted)

    def _own_pulse(self) -> Pulse:
        instance, standby, seen = self._instance, self._instance.standby, self._instance.seen
        pulse = self._primary.pulse if self._primary else Pulse(obeys=self._obeys, wants_copy=instance.wants_copy)
        if seen and standby.streaming:
            pulse = pulse._replace(follows=standby.source, received=seen.received, applied=seen.applied)
        return pulse._replace(server_id=self._folder.life.server_id if seen else 0, question=standby.question)

    def _show(self, known: Knowledge | None = None, condition: Condition = Condition.FAILED) -> None:
        """Tell the load balancers what this server is good for. Without arguments: for nothing."""
        if self._checks is None:
            return
        from agents.replicated.checks import Snapshot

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
            self._write_verdict(Verdict(State.FAILED_PROMOTED if promoted else State.FAILED, failure))
        else:
            self._write_verdict(Verdict(State.PROMOTED if promoted else State.RUNNING))

    # --- the agent's requests

    def serve(self, action: str, deadline: str) -> str:
        self._server.log(action)
        try:
            (self._promote if action == "promote" else self._demote)(float(deadline))
        except (AgentFailure, OSError) as error:
            self._server.log(str(error))
            with suppress(AgentFailure, OSError):
                self._give_back()
            return str(error)
        finally:
            self._changed_s, self._before, self._sight = time.monotonic(), None, ("", 0.0)
            self._give_verdict()
        return ""

    def _promote(self, deadline: float) -> None:
        election = Election(self._me, self._cluster, self._folder, self._fetch)
        self._keep_trying(deadline, lambda: self._try_promotion(election))

    def _try_promotion(self, election: Election) -> None:
        view, known = self._look()
        instance, seen, chosen = self._instance, self._instance.seen, self._is_chosen(view, known)
        if instance.is_promoted and not instance.failure and not self._objection(view, known, chosen):
            return
        condition = Condition.FAILED if instance.is_promoted else self._condition(view, known)
        if rules.score(self._me, known, condition) == NEVER and condition is not Condition.RECOVERING:
            raise AgentFailure(f"{self._me} is not promoted: it {MEANINGS[condition]}")
        if seen is None:
            instance.start(known)
            raise NotNow("MariaDB is starting")
        if rules.must_replay(instance.copy, chosen=chosen):
            instance.standby.hurry(seen)
            raise NotNow(f"it has not applied all that it has received. {instance.standby.problem}".strip())
        votes = None
        if known.record and not chosen and not rules.is_covered(known.record, {self._me}):
            self._publish(view, known, election.ballot)
            votes = election.win(view, known.record, instance.copy)
        mode, notes, now_s = Mode(self._given.replication), self._folder.notes, int(time.time())
        match rules.promote(self._me, known, notes, instance.copy, mode, chosen=chosen, now_s=now_s, votes=votes):
            case (Store(record), *_):
                self._before = self._before or known.record
                store(self._server, self._cluster, record, view)
                self._open(seen, mode, adopted=self._before is None or record.era != self._before.era)
            case _:
                raise NotNow(f"it {MEANINGS[condition]}")

    def _fetch(self, view: View, donor: str, address: str) -> None:
        if (server_id := _pulse(view, donor).server_id) not in (0, self._instance.standby.source):
            self._instance.standby.attach(address, server_id)

    def _open(self, seen: Seen, mode: Mode, *, adopted: bool) -> None:
        """Make the server writable. The record names only this node."""
        server, folder = self._server, self._folder
        self._instance.standby.detach(seen)
        folder.note_past(Past(led=True))
        life = folder.life.with_term(folder.life.server_id)
        folder.note_life(life._replace(promoted=True, sealed=None, threads=(), damaged=False))
        if adopted:  # A copy without any GTID could not show where it comes from.
            server.session.query("SET STATEMENT sql_log_bin = 1 FOR FLUSH PRIVILEGES")
        if mode is Mode.STRICT:
            wait_for_standby(server)
        self._before = None
        self._instance.promoted()
        server.set(read_only=0)
        if server.options.is_on("event_scheduler"):
            server.set(event_scheduler=1)

    def _give_back(self) -> None:
        """Entitle the former copies again, after a promotion that has not made the server writable."""
        if self._before is None:
            return
        view, known = self._look()
        if known.record and rules.is_promoting(self._me, known.record, self._before):
            self._server.stop(0)
            with suppress(OSError):
                self._folder.note_past(self._folder.notes.past._replace(failed=True))
            if back := rules.given_back(known.record, self._before):
                store(self._server, self._cluster, back, view)

    def _demote(self, deadline: float) -> None:
        """Begin the shutdown of the primary. The new primary does not wait for its end."""
        server, folder = self._server, self._folder
        self._show()
        if self._instance.is_promoted or self._instance.failure:
            server.shut_down(min(CLOSE_S, (deadline - time.monotonic()) / 2))
            if folder.life.sealed is None:
                server.stop((deadline - time.monotonic()) / 2)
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
    given = Parameters()
    server, requests = Server(given), listen(given)
    os.umask(0o022)
    with server.account.acting():
        server.account.make_folder(given.notes_dir)
        server.account.make_folder(given.log_path.parent, 0o750)
        given.log_path.touch(0o640)
        Keeper(server, Cluster(given)).run(requests)
