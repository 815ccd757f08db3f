"""Watches this node's server and its copy, and decides when the server starts and when the copy is replaced."""

from collections.abc import Mapping
from typing import Final

from agents.databases.mariadb import facts, gtids, required_settings
from agents.databases.mariadb.copying import Copying
from agents.databases.mariadb.data_folder import position_of
from agents.databases.mariadb.errant_gtids import ErrantGtids
from agents.databases.mariadb.facts import Life, Pulse
from agents.databases.mariadb.server import Server
from agents.databases.mariadb.session import Seen, SqlError
from agents.databases.mariadb.standby import Standby
from agents.keeper import rules
from agents.keeper.facts import Copy, Hold, Past, Stage, Surplus
from agents.keeper.rules import Knowledge
from agents.sdk import AgentFailure

START_S: Final = 15.0
"""Time that a start waits for connections. A longer recovery goes on in the background."""
REST_S: Final = 10.0
"""Time for which a former primary stays down, unless its successor serves earlier."""


class Instance:
    """The results of the last look are `seen` (None without an answer), `copy` and `failure` (empty if none).

    `lowered`: the settings of the server that break the promise. `no_room`: why the server is not started yet.
    """

    def __init__(self, server: Server) -> None:
        self.seen: Seen | None = None
        self.copy = Copy()
        self.failure = self.no_room = ""
        self.lowered: dict[str, str] = {}
        self.standby = Standby(server)
        self.copying = Copying(server)
        self.wants_copy = False
        self._server = server
        self._clock = server.clock
        self._errant = ErrantGtids(server)
        self._folder = server.folder
        self._me = server.given.node
        self._should_run = bool(server.processes())
        self._has_answered = self.is_promoted = self._should_run and server.folder.life.promoted
        self._demoted = self._rewinding = self._shuns_rewind = self._logs_all = False
        self._surplus = Surplus.UNKNOWN
        self._refusal = ""
        self._starting_until_s = self._clock.steady_s() + START_S
        self._resting_until_s = self._clock.steady_s() + REST_S
        self._new_database = str(int(self._clock.epoch_s() * 1e9))

    @property
    def is_starting(self) -> bool:
        return not self.failure and self._clock.steady_s() < self._starting_until_s

    @property
    def is_mute(self) -> bool:
        """Whether nobody should count on this copy to say what it has."""
        return bool(self.failure) or self.copy.forgetful or not (self._should_run or self.copy.position)

    @property
    def is_started(self) -> bool:
        """Whether this keeper runs a server. A former one may still be shutting down."""
        return self._should_run

    def promoted(self) -> None:
        self.is_promoted, self._demoted, self.standby = True, False, Standby(self._server)

    def demoted(self) -> None:
        self._forget_server()
        self._demoted, self._resting_until_s = True, self._clock.steady_s() + REST_S

    def _forget_server(self) -> None:
        self.seen, self.failure, self.standby, self._starting_until_s = None, "", Standby(self._server), 0
        self.is_promoted = self._should_run = self._has_answered = self._demoted = self._logs_all = False
        self._surplus, self._errant = Surplus.UNKNOWN, ErrantGtids(self._server)

    # --- looking

    def look(self, *, maintenance: bool) -> None:
        self.seen, self.failure, self.lowered = None, self._refusal, {}
        self.copying.advance()
        try:
            if self._should_run:
                self.seen = self._see(maintenance)
            elif not self.copying.doing:
                self._examine_files()
                self._server.disks.look(self._server.options.binary_log)
        except (AgentFailure, OSError) as error:
            self.failure = str(error)
            self._server.disconnect()

    def _see(self, maintenance: bool) -> Seen | None:
        server = self._server
        try:
            seen = server.look()
        except (SqlError, OSError) as error:
            server.disconnect()
            if server.processes():
                if self._has_answered or isinstance(error, SqlError):
                    raise AgentFailure(f"MariaDB takes no connections ({error})") from None
            elif self._rewinding and not self._has_answered:  # A change without a transaction cannot be taken back.
                self._should_run, self._shuns_rewind = False, True
            else:
                raise AgentFailure(f"MariaDB has ended{server.last_error()}") from None
            return None
        if not server.is_ours(seen):
            raise AgentFailure("MariaDB was restarted outside the cluster, or has got another server_id")
        if not self._folder.has_database():
            raise AgentFailure(f"the database in {self._folder.path} has vanished")
        if not self._has_answered and (note := self._folder.backup_note()):
            position = self._folder.life.copied or gtids.text_of(position_of(note))
            if seen.errant:  # A client was faster than the keeper, so the server refuses the position.
                self._folder.note_past(self._folder.notes.past._replace(outside=True))
            elif position and not seen.values["gtid_binlog_state"]:
                server.set(gtid_binlog_state=repr(position))
                server.set(gtid_slave_pos=repr(position))
                seen = server.look()
            note.rename(note.with_suffix(".used"))
        self._has_answered, self._starting_until_s = True, 0
        self.lowered = required_settings.lowered(seen.values, promoted=self.is_promoted)
        server.disks.look(seen.values["log_bin_basename"], seen.values["tmpdir"])
        if not self.is_promoted:
            seen = self._errant.settle(seen, maintenance=maintenance)
            self._examine_standby(seen)
        return seen

    def _examine_files(self) -> None:
        folder = self._folder
        if folder.has_database() and folder.notes.stage is not Stage.CLEARING and folder.is_replaced():
            self.copying.remove_stale_logs()
            # Neither mariadb-backup nor cp flushes what it writes, and the other copies will make way for these data.
            self._server.account.run("sync", "--file-system", folder.path)
            folder.note(folder.notes.keeping_all()._replace(era=0, stage=Stage.READY, past=Past(restoring=True)))
            folder.stamp(Life(folder.life.starts))

    def _examine_standby(self, seen: Seen) -> None:
        folder, life = self._folder, self._folder.life
        writers = {each.server for each in seen.state if each.server == life.server_id}
        if life.sealed is not None and seen.applied > life.sealed:
            writers |= {each.server for each in seen.position}
        if folder.needs_relay_log():
            writers |= {each.server for each in self._unreplicated(seen)}
        if writers.difference(life.terms):
            folder.note_past(folder.notes.past._replace(outside=True))
        self.standby.see(seen)
        if not (self._logs_all or self._server.disks.vital):  # With a full disk, the question would hang.
            if filters := required_settings.log_filters(self._server.session.query("SHOW MASTER STATUS")):
                raise AgentFailure(
                    f"MariaDB runs with {required_settings.text_of(filters)}, which prevents a complete copy"
                )
            self._logs_all = True

    def _unreplicated(self, seen: Seen) -> gtids.Gtids:
        """Return the last logged transactions that clients of this standby have written."""
        logged, replicated = (gtids.parse(seen.values[name]) for name in ("gtid_binlog_pos", "gtid_slave_pos"))
        # A replicated transaction is in both positions, but reaches the binary log a moment earlier.
        if not (seen.applies or seen.replicators):
            return tuple(each for each in logged if each not in replicated)
        # A client can choose any server_id, as the output of mariadb-binlog does.
        doubted = seen.unreplicated(tuple(each for each in logged if each.server not in self._folder.life.terms))
        return self._server.look().unreplicated(doubted) if doubted else ()

    def judge(self, known: Knowledge, lead: Pulse, *, unwanted: bool) -> None:
        """Describe the copy for the rules. `lead`: of the primary that serves. `unwanted`: by the operator."""
        folder, life, seen, standby, record = self._folder, self._folder.life, self.seen, self.standby, known.record
        database = (record.database if record else self._new_database) if folder.has_database() else ""
        led = record is not None and record.primary == self._me
        sealed = life.sealed is not None and (not seen or seen.applied >= life.sealed)
        whole = sealed or bool(life.threads and seen) or bool(life.relay)
        copy = Copy(database, unwanted=unwanted or life.damaged, forgetful=not (led or whole), surplus=Surplus.UNKNOWN)
        copy = copy._replace(full=bool(self._server.disks.vital))
        if seen is None:
            if self._demoted and life.sealed is not None:
                copy = copy._replace(position=facts.position(life.sealed), received=life.sealed, drained=True)
            self.copy = copy
            return
        if lead.server_id and standby.source == lead.server_id and standby.streaming:
            self._surplus = Surplus.NONE
        elif lead.server_id and not led:
            # Before the adoption, nothing has stopped the replication behind a stray write.
            earlier = () if folder.notes.era else seen.state
            extra = gtids.beyond(seen.position, earlier, gtids.parse(lead.history), lead.server_id)
            # A recovery has taken back what it could. A client may have been told of the rest, as after KILL QUERY.
            self._surplus = Surplus.COMMITTED if extra else Surplus.NONE
            if any(each.server not in life.terms for each in extra):
                folder.note_past(folder.notes.past._replace(doubtful=True))
        drained = not standby.has_backlog(seen)
        stalled = not seen.applies and seen.replica.get("Last_SQL_Errno", "0") != "0"
        self.copy = copy._replace(
            position=facts.position(seen.applied) if standby.knows_end(seen) and not seen.errant else None,
            received=seen.received,
            streaming=standby.streaming,
            stalled=stalled,
            # Machines from one image have equal GTIDs for different transactions.
            independent=not seen.values["gtid_slave_pos"],
            hold=Hold.NO_WAL if drained or stalled else Hold.NONE,
            unreplayed=not drained,
            drained=drained,
            lagging=standby.lagging,
            spoilt=standby.spoilt,
            forgetful=copy.forgetful or (standby.spoilt and not led),
            unwanted=copy.unwanted or self._surplus is Surplus.COMMITTED or standby.stranded,
            surplus=self._surplus,
        )

    def unacceptable(self, known: Knowledge, *, chosen: bool) -> str:
        """Return why the agent does not touch this data folder; empty if it does."""
        folder = self._folder
        if self.copy.database or self.failure or not folder.notes.stage.can_run:
            return ""
        if found := [each.name for each in folder.content() if not each.name.startswith(".")]:
            return f"{folder.path} has {found[0]} but no database; expected a database or an empty folder"
        return f"{folder.path} has no database, but this node is first_primary" if chosen and not known.record else ""

    # --- acting

    def keep_settings(self, seen: Seen, *, maintenance: bool = False) -> None:
        """Set back what a person has changed. In maintenance: only what makes a standby a second writer."""
        needed = required_settings.durable(promoted=self.is_promoted)
        wrong = {} if maintenance else {name: needed[name] for name in self.lowered}
        if not self.is_promoted and not seen.is_on("read_only"):
            wrong["read_only"] = "1"
            self._server.session.end_clients()
        if not self.is_promoted and seen.values["event_scheduler"] == "ON":
            wrong["event_scheduler"] = "OFF"
        if not (self.is_promoted or maintenance) and seen.is_on("Rpl_semi_sync_master_status"):
            wrong["rpl_semi_sync_master_enabled"] = "0"
        if wrong:
            self._server.log(f"setting {', '.join(wrong)} back")
            self._server.set(**wrong)
            self.lowered = {name: value for name, value in self.lowered.items() if name not in wrong}

    def follow(
        self, known: Knowledge, lead: Pulse, addresses: Mapping[str, str], *, chosen: bool, maintenance: bool = False
    ) -> None:
        """Do one round as a standby."""
        record, folder = known.record, self._folder
        if self.copying.doing:
            return
        repair, self.wants_copy = rules.repair(self._me, known, folder.notes, self.copy), False
        if not self._should_run:
            self._starting_until_s = 0
            runnable = self.copy.database and folder.notes.stage.can_run
            # Only its server can tell whether a person has written to a copy. So that runs before a replacement, too.
            if runnable and (chosen or (record and not self._rests(known))):
                self.start(known)
            if runnable:
                return
        if self.seen and self.seen.errant:
            if known.source is None and not maintenance:  # A client's lock must not hold up the failover.
                self._server.session.end_clients()
            return
        self.standby.hear(lead, known.source.position.lsn if known.source else None)
        if self.seen and (known.source is None or (repair and not self.standby.kills_server)) and not maintenance:
            self.standby.apply(self.seen)
        if record is None or known.source is None or record.primary == self._me or (self._should_run and not self.seen):
            return
        if record.primary not in addresses:
            raise AgentFailure(f"the address of {record.primary} is unknown; expected it in the parameter addresses")
        if repair:
            superseded = rules.is_superseded(record, folder.notes, self.copy)
            # Data that are kept should have all that the copy has confirmed.
            waits = maintenance or (not superseded and self.seen and self.standby.replaying and not self.seen.receives)
            self.wants_copy = not waits and rules.may_repair(self._me, known)
            if self.wants_copy and lead.offers_copy and self.copying.may_begin:
                self.copying.begin(addresses[record.primary], record, self._forget_server, superseded=superseded)
        elif self.seen:
            self.standby.recognize(self.seen, lead, maintenance=maintenance)
            folder.note_life(folder.life._replace(fragile=lead.fragile))
            if not maintenance:
                self.standby.follow(self.seen, record.primary, addresses[record.primary], lead)
            if self.standby.streaming and self.standby.source == lead.server_id and not self.copy.forgetful:
                folder.note(folder.notes._replace(era=record.era, past=Past(led=False)))
                if self._me in record.standbys and not maintenance:
                    self.copying.tidy()

    def _rests(self, known: Knowledge) -> bool:
        """Return whether a former primary waits for its successor. Its recovery can then spare it a new copy."""
        crashed = self._folder.notes.past.led and self._folder.life.sealed is None
        waits = self._demoted or (crashed and known.replaceable)
        return bool(waits) and known.source is None and self._clock.steady_s() < self._resting_until_s

    def start(self, known: Knowledge) -> None:
        """Start the server, unless it runs or is still shutting down."""
        server, folder, record = self._server, self._folder, known.record
        if self._should_run or server.processes():
            return
        # A start that fails would keep the cluster from trying again when there is room.
        self.no_room = server.disks.obstacle(server.options.binary_log)
        if self.no_room:
            return
        if folder.life.fragile and server.given.has_pid_file:  # A shutdown removes the file.
            folder.note_life(folder.life._replace(damaged=True))
        replaced = record and known.source and self._me not in record.entitled
        # The recovery cuts only commits that had not ended.
        cut = self.copy._replace(surplus=Surplus.UNACKNOWLEDGED)
        superseded = record and rules.is_superseded(record, folder.notes, cut)
        self._rewinding = bool(replaced and superseded and folder.notes.past.led and not self._shuns_rewind)
        self._should_run, self._starting_until_s = True, self._clock.steady_s() + START_S
        server.disconnect()
        try:
            server.start(rewind=self._rewinding)
        except (AgentFailure, OSError) as error:
            self._should_run = False
            self.failure = self._refusal = str(error)
            raise
