"""Does the keeper's work beside a primary: the steps of `confirming.lead`, and copies for the standbys."""

from __future__ import annotations

import os
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Final

from agents.mariadb import confirming, facts, gtids
from agents.mariadb.copying import Donor
from agents.mariadb.facts import Pulse
from agents.mariadb.server import WAITING, Server
from agents.mariadb.session import REPLICATION, Seen, SqlError
from agents.replicated import rules
from agents.replicated.cluster import Cluster, View
from agents.replicated.facts import NOWHERE, Report, Source
from agents.replicated.pace import Pace
from agents.replicated.record import Record
from agents.replicated.rules import Do, Knowledge, Mode, Step, Store, WaitFor

INSPECT_S: Final = 5.0
"""Time between two notes of the floor, and between two looks at the tables."""
MAX_NAMED: Final = 3
_ANYBODY: Final = "(any standby)"
"""Stands for the list of an earlier keeper. The rules store a record before they end the waiting for it."""
_CHANGES: Final = "SHOW GLOBAL STATUS WHERE Variable_name RLIKE '^Com_(create|alter|drop|rename)_(table|db)$'"
_TABLES: Final = f"""SET STATEMENT max_statement_time = 2 FOR SELECT CONCAT(table_schema, '.', table_name) name
    FROM information_schema.tables WHERE engine IN ('MyISAM', 'Aria', 'MEMORY', 'CSV', 'ARCHIVE')
    AND table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema') LIMIT {MAX_NAMED}"""


class Primary:
    """One term as the primary. `source` and `pulse`: what it tells the standbys. `lags`: see `Sight`.

    `tables`: some that have no transactions. `foreign`: a replica outside the cluster confirms commits.
    """

    def __init__(self, server: Server, cluster: Cluster, record: Record, seen: Seen) -> None:
        self.source: Source | None = None
        self.pulse = Pulse(invitation=os.urandom(6).hex(), invited=record.standbys)
        self.lags: dict[str, tuple[int, int]] = {}
        self.tables = ""
        self.foreign = False
        self._server = server
        self._cluster = cluster
        self._donor = Donor(server)
        self._mode = Mode(server.given.replication)
        self._pace = Pace(server.given.standby_timeout, None)
        self._waited = WaitFor(record.standbys or ((_ANYBODY,) if _is_waiting(seen) else ()), record.slack)
        self._mark: int | None = None
        self._floor = NOWHERE
        self._written = 0
        self._changes: object = None
        self._confirmed = ""
        self._stuck = False
        self._inspected_s = self._swept_s = -INSPECT_S
        self._flowed_s = self._moved_s = time.monotonic()

    @property
    def is_blocked(self) -> bool:
        """Whether commits wait for longer than it takes to drop a standby."""
        return time.monotonic() > self._flowed_s + self._server.given.standby_timeout

    def close(self) -> None:
        self._donor.close()

    def work(self, view: View, known: Knowledge, seen: Seen) -> bool:
        """Do one round. Return whether the next one should follow soon."""
        server, record = self._server, known.record
        assert record is not None
        if self._was_reset(seen):
            self._begin_era(view, record)
            return True
        running = {node: each for node, each in view.reports.items() if each.running and node != server.given.node}
        pulses = {node: facts.parse(Pulse, each.pulse) for node, each in running.items()}
        following = {node: each for node, each in pulses.items() if each.follows == server.folder.life.server_id}
        self._tell(seen, pulses, following)
        fit = self._fit(seen, following, record)
        if not _is_waiting(seen) or self.foreign or self._stuck:  # Their confirmations do not decide.
            self._mark, known = None, known._replace(broken=known.broken.union(record.standbys))
        steps = confirming.lead(known, self._mode, self._waited, self.pulse.invited, fit, self._mark)
        obeyed = Do.MARK in steps and self._is_obeyed(view, seen, pulses)
        record = self._carry_out((step for step in steps if obeyed or step is not Do.MARK), view, record)
        if self._mode is Mode.STRICT and not _is_waiting(seen):
            wait_for_standby(server)
        self._serve(seen, copies=any(each.wants_copy for each in pulses.values()))
        if time.monotonic() > self._inspected_s + INSPECT_S:
            self._inspected_s = time.monotonic()
            self._note_floor(record, seen, following)
            self._inspect(seen)
        return bool(steps) and not self.foreign

    def _was_reset(self, seen: Seen) -> bool:
        """Return whether the server uses numbers a second time, as after RESET MASTER."""
        logged = gtids.parse(seen.values["gtid_binlog_pos"])
        own = {each for each in logged if each.server == self._server.folder.life.server_id}
        self._written = max(self._written, gtids.count(logged))
        return gtids.count(logged) < self._written or not own.issubset(seen.position)

    def _begin_era(self, view: View, record: Record) -> None:
        server, self.source = self._server, None
        server.log("the binary log was reset, so its GTIDs no longer tell what the standbys have")
        new = record._replace(era=rules.next_era(record, int(time.time())), serial=1, standbys=(), slack=0)
        self._carry_out([Store(new), WaitFor(())], view, record)
        server.set(gtid_strict_mode=0)
        server.set(gtid_slave_pos="''", gtid_strict_mode=1)
        self._written, self._floor = 0, NOWHERE

    def _tell(self, seen: Seen, pulses: Mapping[str, Pulse], following: Mapping[str, Pulse]) -> None:
        end = seen.applied
        self.source = Source(facts.position(end), (), 0, tuple(sorted(pulses)), checkpointed=True)
        self.lags = {
            node: (max(0, end - each.received), max(0, end - each.applied)) for node, each in following.items()
        }
        self.pulse = self.pulse._replace(
            history=gtids.text_of(seen.state),
            answered=tuple(sorted(each.question for each in pulses.values() if each.question)),
            fragile=bool(self.tables),
        )
        senders = [each.user for each in seen.threads if each.command == "Binlog Dump"]
        self.foreign = len(senders) >= _confirmers(seen) > senders.count(REPLICATION)

    def _fit(self, seen: Seen, following: Mapping[str, Pulse], record: Record) -> dict[str, int]:
        """Return the standbys that keep up, with what each has applied."""
        now_s, confirmed = time.monotonic(), seen.values["Rpl_semi_sync_master_yes_tx"]
        received = {node: each.received for node, each in following.items()}
        fit = self._pace.fit(now_s, seen.applied, received, {*self._waited.names, *record.standbys})
        invited = self.pulse.invited
        arrived = any(received[node] >= seen.applied for node in fit & {*invited})
        if confirmed != self._confirmed or not seen.is_on("Rpl_semi_sync_master_wait_sessions") or not arrived:
            self._confirmed, self._moved_s = confirmed, now_s
        elif now_s > self._moved_s + self._server.given.standby_timeout:
            fit, self._stuck = set(), True  # They have received a commit, and have not confirmed it.
        if fit & {*invited} or not _is_waiting(seen):
            self._flowed_s = now_s
        return {node: following[node].applied for node in fit}

    def _is_obeyed(self, view: View, seen: Seen, pulses: Mapping[str, Pulse]) -> bool:
        """Return whether the invited standbys confirm, and no other does or will."""
        invited, absent = self.pulse.invited, set(view.nodes) - view.present
        if not invited or self.foreign or any(each.obeys != self.pulse.invitation for each in pulses.values()):
            return False
        if _confirmers(seen) > len(invited) and time.monotonic() > self._swept_s + INSPECT_S:
            # The sender for a lost node lives until TCP gives up.
            self._swept_s, addresses = time.monotonic(), self._cluster.addresses()
            wanted = {*invited, *(addresses.get(node) for node in invited)}
            senders = (each for each in seen.threads if each.user == REPLICATION)
            self._server.session.kill(*(each.id for each in senders if each.host.rpartition(":")[0] not in wanted))
        return _confirmers(seen) == len(invited) and (not absent or absent <= set(self._cluster.off()))

    def _carry_out(self, steps: Iterable[Step], view: View, record: Record) -> Record:
        """Carry out steps in their order, and return the record after them. An exception ends them."""
        server = self._server
        for step in steps:
            match step:
                case Store(record):
                    store(server, self._cluster, record, view)
                    if not record.standbys and self._mode is not Mode.STRICT:
                        self._mark = None
                        server.set(rpl_semi_sync_master_enabled=0)
                case WaitFor():
                    self._waited, self._mark = step, None
                case Do.MARK:
                    wait_for_standby(server)
                    self._mark = server.look().applied
        if (invited := confirming.invited(record, self._waited)) != self.pulse.invited:
            self.pulse = self.pulse._replace(invitation=os.urandom(6).hex(), invited=invited, starving=False)
            self._mark = None
        return record

    def _serve(self, seen: Seen, *, copies: bool) -> None:
        """Offer a copy while one is wanted, and keep the server writable."""
        server = self._server
        starving = self._mode is Mode.STRICT and not self.pulse.invited
        if starving and self._stuck:
            server.abandon_commits()
        self._stuck, self.pulse = False, self.pulse._replace(starving=starving)
        # A backup waits for all commits. In strict mode these wait for the standby that needs the backup.
        if copies and starving:
            if seen.is_on("Rpl_semi_sync_master_wait_sessions"):
                server.abandon_commits()
            if not seen.is_on("read_only"):
                server.log("switching read_only on, until the only standby has its copy")
                server.set(read_only=1)
        elif seen.is_on("read_only"):
            server.log("switching read_only off")
            server.set(read_only=0)
        self.pulse = self.pulse._replace(offers_copy=copies)
        if copies:
            self._donor.offer(self._cluster.addresses().get(server.given.node, ""))
        else:
            self._donor.close()

    def _note_floor(self, record: Record, seen: Seen, following: Mapping[str, Pulse]) -> None:
        """Note the floor of the last inspection. The server shows a position before that is on its disk."""
        folder, applied = self._server.folder, {node: each.applied for node, each in following.items()}
        folder.note(folder.notes._replace(floor=max(folder.notes.floor, self._floor)))
        self._floor = facts.position(min(seen.applied, rules.floor(record, self._waited.names, applied, seen.applied)))

    def _inspect(self, seen: Seen) -> None:
        session, folder = self._server.session, self._server.folder
        if seen.replica and not seen.replicators:
            with suppress(SqlError):  # A killed thread still counts for a moment. The next inspection tries again.
                session.query("RESET SLAVE ALL")
        # A statement is counted at its beginning, so the tables are read until it has ended.
        changes = session.query(_CHANGES), [each.id for each in seen.threads if "alter" in each.state.lower()]
        if changes != self._changes or self.tables:
            self._changes = changes
            with suppress(SqlError):
                self.tables = ", ".join(row["name"] for row in session.query(_TABLES))
        folder.note_life(folder.life._replace(fragile=bool(self.tables)))
        folder.note_past(folder.notes.past._replace(doubtful=bool(self.tables)))


def store(server: Server, cluster: Cluster, record: Record, view: View) -> None:
    cluster.store(record, view)
    server.folder.note(rules.learn(server.folder.notes, [Report(record)])._replace(era=record.era))
    server.log(f"stored {record.text()}")


def wait_for_standby(server: Server) -> None:
    """Let each commit wait for a confirmation."""
    if not _is_waiting(seen := server.look()):
        if not seen.is_on("Rpl_semi_sync_master_status"):
            server.set(rpl_semi_sync_master_enabled=0)  # After a timeout it is enabled, and does not wait.
        server.set(**WAITING, rpl_semi_sync_master_enabled=1)


def _is_waiting(seen: Seen) -> bool:
    return seen.is_on("Rpl_semi_sync_master_status") and WAITING.items() <= seen.values.items()


def _confirmers(seen: Seen) -> int:
    return int(seen.values["Rpl_semi_sync_master_clients"])
