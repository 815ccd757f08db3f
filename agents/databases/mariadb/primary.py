"""Does the keeper's work beside a primary: the steps of `semisync.lead`, and copies for the standbys."""

import os
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Final

from agents.common.formats.replication_record import ReplicationRecord
from agents.databases.mariadb import facts, gtids, plugins, required_settings, reserved_connection, semisync
from agents.databases.mariadb.copying import Donor
from agents.databases.mariadb.facts import Pulse
from agents.databases.mariadb.server import Server
from agents.databases.mariadb.session import REPLICATION, Seen, SqlError
from agents.databases.mariadb.standby_acks import Commits, StandbyAcks
from agents.databases.mariadb.write_watch import WriteWatch
from agents.keeper import rules
from agents.keeper.cluster import Cluster, View
from agents.keeper.facts import NOWHERE, Report, Source
from agents.keeper.rules import Do, Knowledge, Mode, Step, Store, WaitFor

INSPECT_S: Final = 5.0
"""Time between two notes of the floor, and between two looks at the leftovers of a standby."""
_ANYBODY: Final = "(any standby)"
"""Stands for the list of an earlier keeper. The rules store a record before they end the waiting for it."""
COMMITTING: Final = ("Commit", "Writing to binlog", "Query end")
"""The states of a session within its commit."""


class Primary:
    """One term as the primary. `source` and `pulse`: what it tells the standbys. `lags`: see `Sight`.

    `foreign`: a replica outside the cluster confirms commits.
    """

    def __init__(self, server: Server, cluster: Cluster, record: ReplicationRecord, seen: Seen) -> None:
        self.source: Source | None = None
        self.pulse = Pulse(invitation=os.urandom(6).hex(), invited=record.standbys)
        self.lags: dict[str, tuple[int, int]] = {}
        self.foreign = False
        self.watch = WriteWatch(server)
        self._server = server
        self._clock = server.clock
        self._cluster = cluster
        self._donor = Donor(server)
        self._mode = Mode(server.given.replication)
        self._receipts = StandbyAcks(server.given.standby_timeout)
        self._waited = WaitFor(record.standbys or ((_ANYBODY,) if seen.is_waiting else ()), record.slack)
        self._mark: int | None = None
        self._floor = NOWHERE
        self._written = 0
        self._maintenance = self._ended_by_hand = False
        self._should_wait = bool(record.standbys) or self._mode is Mode.STRICT
        self._confirmed = ""
        self._inspected_s = self._swept_s = -INSPECT_S
        self._flowed_s = self._admitted_s = self._clock.steady_s()
        if server.folder.life.inherited is None:  # The notes that an earlier version has stored lack it.
            server.folder.note_life(server.folder.life._replace(inherited=seen.values["gtid_slave_pos"]))

    @property
    def is_blocked(self) -> bool:
        """Whether commits wait for longer than it takes to drop a standby."""
        return self._clock.steady_s() > self._flowed_s + self._server.given.standby_timeout

    def is_quiet(self, record: ReplicationRecord) -> bool:
        """Return whether each standby that follows is entitled and has all commits, and whether no write is open."""
        is_followed = all(node in record.standbys and not any(lag) for node, lag in self.lags.items())
        is_noted = self._server.folder.notes.floor >= self._floor
        has_trouble = self.foreign or self._ended_by_hand or self.pulse.starving or self.pulse.offers_copy
        return is_followed and is_noted and self.watch.is_quiet and not (has_trouble or self._receipts.has_waiting)

    def note_rest(self) -> None:
        """Note that no commit has waited until now."""
        self._flowed_s = self._admitted_s = self._clock.steady_s()
        self._receipts.note_rest(self._flowed_s)

    def close(self) -> None:
        self._donor.close()

    def work(self, view: View, known: Knowledge, seen: Seen) -> bool:
        """Do one round. Return whether the next one should follow soon.

        The record has to stay true in maintenance, too. And commits must not wait for a standby that is gone.
        """
        server, record, self._maintenance = self._server, known.record, view.maintenance
        assert record is not None
        self._ended_by_hand = view.maintenance and not seen.is_waiting and (self._should_wait or self._ended_by_hand)
        if self._was_reset(seen) or (server.folder.life.unlogged and self.watch.probe.filters == {}):
            self._begin_era(view, record, seen)
            return True
        running = {node: each for node, each in view.reports.items() if each.running and node != server.given.node}
        pulses = {node: facts.parse(Pulse, each.pulse) for node, each in running.items()}
        following = {node: each for node, each in pulses.items() if each.follows == server.folder.life.server_id}
        self._tell(seen, pulses, following)
        fit = self._fit(seen, following, record)
        if not seen.is_waiting or self.foreign or self._receipts.is_stuck:  # Their confirmations do not decide.
            self._mark, known = None, known._replace(broken=known.broken.union(record.standbys))
        if self.watch.probe.filters or server.folder.life.unlogged:
            self._mark, known = None, known._replace(broken=known.broken.union(view.nodes))
        steps = semisync.lead(known, self._mode, self._waited, self.pulse.invited, fit, self._mark)
        obeyed = Do.MARK in steps and not self._ended_by_hand and self._is_obeyed(view, seen, pulses)
        try:
            record = self._carry_out((step for step in steps if obeyed or step is not Do.MARK), view, record)
        finally:  # It has to go on while the cluster stores nothing.
            self.watch.work(seen, jammed=self._receipts.is_jammed)
        if self._mode is Mode.STRICT and not seen.is_waiting and not self._ended_by_hand:
            server.wait_for_standby()
        copies = any(each.wants_copy for each in pulses.values())
        self._admit(seen, refused=any(each.refused for each in pulses.values()), copies=copies)
        self._serve(seen, copies=copies)
        if self._clock.steady_s() > self._inspected_s + INSPECT_S:
            self._inspected_s = self._clock.steady_s()
            self._note_floor(record, seen, following)
            self._inspect(seen)
        self._note_doubts(seen)
        return bool(steps) and not (self.foreign or self._ended_by_hand)

    @property
    def lowered(self) -> dict[str, str]:
        """The settings, besides those of `Instance.lowered`, with which no standby gets what is acknowledged."""
        return (self.watch.probe.filters or {}) | ({"rpl_semi_sync_master_enabled": "0"} if self._ended_by_hand else {})

    def _note_doubts(self, seen: Seen) -> None:
        """Note whether a crash recovery could take back something of which a client was told."""
        folder = self._server.folder
        if self.watch.probe.filters:
            folder.note_life(folder.life._replace(unlogged=True))
        if (tables := self.watch.tables.names) is not None:
            folder.note_life(folder.life._replace(fragile=bool(tables)))
        lowered = self.lowered or (self._maintenance and required_settings.lowered(seen.values, promoted=True))
        folder.note_past(folder.notes.past._replace(doubtful=bool(folder.life.fragile or lowered)))

    def _admit(self, seen: Seen, *, refused: bool, copies: bool) -> None:
        """See to it that a standby gets a connection. In strict mode only it can end the commits that hold them all."""
        server, now_s = self._server, self._clock.steady_s()
        has_spare = self._mode is not Mode.STRICT or server.keep_spare(seen)
        if not (refused and self.is_blocked):
            self._admitted_s = now_s
        if self._maintenance:
            return
        reserved_connection.keep_open(server, seen, needed=refused or copies or not has_spare)
        if now_s > self._admitted_s + server.given.standby_timeout and seen.is_on("Rpl_semi_sync_master_wait_sessions"):
            self._admitted_s = now_s
            server.abandon_commits()

    def _was_reset(self, seen: Seen) -> bool:
        """Return whether the server uses numbers a second time, as after RESET MASTER."""
        logged = gtids.parse(seen.values["gtid_binlog_pos"])
        own = {each for each in logged if each.server == self._server.folder.life.server_id}
        self._written = max(self._written, gtids.count(logged))
        return gtids.count(logged) < self._written or not own.issubset(seen.position)

    def _begin_era(self, view: View, record: ReplicationRecord, seen: Seen) -> None:
        server, self.source = self._server, None
        server.log("the binary log was reset or filtered, so its GTIDs no longer tell what the standbys have")
        self._carry_out([Store(rules.begun_anew(record, int(self._clock.epoch_s()))), WaitFor(())], view, record)
        if not (seen.replicators or _has_outside_source(seen)):
            self._set_position(seen, "")  # A backup would have the higher numbers of the former era.
        server.folder.note_life(server.folder.life._replace(inherited="", unlogged=False))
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
            fragile=self._server.folder.life.fragile,
            has_tls=seen.values["have_ssl"] == "YES",
            plugins=plugins.installed(self._server) if pulses.keys() - following.keys() else (),
        )
        senders = [each.user for each in seen.threads if each.command == "Binlog Dump"]
        self.foreign = len(senders) >= _confirmers(seen) > senders.count(REPLICATION)

    def _fit(self, seen: Seen, following: Mapping[str, Pulse], record: ReplicationRecord) -> dict[str, int]:
        """Return the standbys that keep up, with what each has applied."""
        now_s, invited = self._clock.steady_s(), self.pulse.invited
        waiting = seen.is_on("Rpl_semi_sync_master_wait_sessions")
        writing = any(each.state.capitalize() in COMMITTING and each.seconds for each in seen.clients)
        commits = Commits(seen.applied, seen.values["Rpl_semi_sync_master_yes_tx"], waiting, writing)
        fit = self._receipts.fit(now_s, commits, following, {*self._waited.names, *record.standbys}, invited)
        if fit & {*invited} or not seen.is_waiting or commits.confirmed != self._confirmed:
            self._flowed_s = now_s
        self._confirmed = commits.confirmed
        return {node: following[node].applied for node in fit}

    def _is_obeyed(self, view: View, seen: Seen, pulses: Mapping[str, Pulse]) -> bool:
        """Return whether the invited standbys confirm, and no other does or will."""
        invited, absent = self.pulse.invited, set(view.nodes) - view.present
        if not invited or self.foreign or any(each.obeys != self.pulse.invitation for each in pulses.values()):
            return False
        if _confirmers(seen) > len(invited) and self._clock.steady_s() > self._swept_s + INSPECT_S:
            # The sender for a lost node lives until TCP gives up.
            self._swept_s, addresses = self._clock.steady_s(), self._cluster.usable_addresses()
            wanted = {*invited, *(each for node in invited for each in addresses.get(node, ()))}
            senders = (each for each in seen.threads if each.user == REPLICATION)
            self._server.session.kill(*(each.id for each in senders if each.host.rpartition(":")[0] not in wanted))
        return _confirmers(seen) == len(invited) and (not absent or absent <= set(self._cluster.off()))

    def _carry_out(self, steps: Iterable[Step], view: View, record: ReplicationRecord) -> ReplicationRecord:
        """Carry out steps in their order, and return the record after them. An exception ends them."""
        server = self._server
        for step in steps:
            match step:
                case Store(new):
                    self._store(record, new, view)
                    record = new
                    if not record.standbys and self._mode is not Mode.STRICT:
                        self._mark, self._should_wait = None, False
                        server.set(rpl_semi_sync_master_enabled=0)
                case WaitFor():
                    self._waited, self._mark = step, None
                case Do.MARK:
                    server.wait_for_standby()
                    self._mark, self._should_wait = server.look().applied, True
        if (invited := semisync.invited(record, self._waited)) != self.pulse.invited:
            self.pulse = self.pulse._replace(invitation=os.urandom(6).hex(), invited=invited, starving=False)
            self._mark = None
        return record

    def _store(self, last: ReplicationRecord, record: ReplicationRecord, view: View) -> None:
        folder = self._server.folder
        self._cluster.succeed(last, record, view)
        folder.note(rules.learn(folder.notes, [Report(record)])._replace(era=record.era))
        self._server.log(f"stored {record.text()}")

    def _serve(self, seen: Seen, *, copies: bool) -> None:
        """Offer a copy while one is wanted, and keep the server writable."""
        server = self._server
        starving = self._mode is Mode.STRICT and not self.pulse.invited
        self.pulse = self.pulse._replace(starving=starving)
        if not self._maintenance:
            self._keep_writable(seen, starving=starving, copies=copies)
        if copies and not self.pulse.offers_copy:
            self._align_position(seen)
        self.pulse = self.pulse._replace(offers_copy=copies)
        if copies:
            self._donor.offer(self._cluster.all_addresses().get(server.given.node, [""]))
        else:
            self._donor.close()

    def _keep_writable(self, seen: Seen, *, starving: bool, copies: bool) -> None:
        server = self._server
        if starving and self._receipts.is_stuck:
            server.abandon_commits()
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

    def _align_position(self, seen: Seen) -> None:
        """Let `gtid_current_pos` have the whole binary log, because mariadb-backup notes it as a backup's position.

        It lacks the transactions of any other `server_id`: those from before this start, and those that were replayed.
        """
        server, current = self._server, gtids.parse(seen.values["gtid_current_pos"])
        whole = gtids.newest((*seen.position, *current))
        lacking = any(each not in current and each.server != server.folder.life.server_id for each in whole)
        if lacking and not (seen.replicators or _has_outside_source(seen)):
            self._set_position(seen, gtids.text_of(whole))

    def _set_position(self, seen: Seen, position: str) -> None:
        self._server.set(gtid_strict_mode=0)  # It refuses a position that is older than the binary log.
        try:
            self._server.set(gtid_slave_pos=repr(position))
        finally:
            self._server.set(gtid_strict_mode=seen.values["gtid_strict_mode"] if self._maintenance else 1)

    def _note_floor(self, record: ReplicationRecord, seen: Seen, following: Mapping[str, Pulse]) -> None:
        """Note the floor of the last inspection. The server shows a position before that is on its disk."""
        folder, applied = self._server.folder, {node: each.applied for node, each in following.items()}
        folder.note(folder.notes._replace(floor=max(folder.notes.floor, self._floor)))
        self._floor = facts.position(min(seen.applied, rules.floor(record, self._waited.names, applied, seen.applied)))

    def _inspect(self, seen: Seen) -> None:
        if self._maintenance:
            return
        # A killed thread still counts for a moment, and a backup may hold a lock. The next inspection tries again.
        with suppress(SqlError):
            if seen.replica and not (seen.replicators or _has_outside_source(seen)):
                self._server.session.query("RESET SLAVE ALL")
            self._align_position(seen)


def _has_outside_source(seen: Seen) -> bool:
    """Return whether a person lets the primary replicate from a server outside the cluster, as for a migration."""
    return seen.replica.get("Master_User", "") not in ("", REPLICATION)


def _confirmers(seen: Seen) -> int:
    return int(seen.values["Rpl_semi_sync_master_clients"])
