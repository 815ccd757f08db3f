"""Lets one run of the server follow a primary, and knows whether the copy has all that it has confirmed.

Theory of operation. With GTIDs, MariaDB discards the relay log when its replication starts again (MDEV-4698). So the
copy is whole only while one of the noted threads runs, if its relay log is intact (`relay`), or if it was sealed.
Otherwise it is forgetful, and is not promoted. It then asks the primary for a fresh position, and is whole again when
it has applied that.

A new connection discards the relay log, too. So the standby first applies it. It gives up what is left only if that
takes long or fails, and if a primary has answered since. That primary has all that was acknowledged.
"""

import os
from typing import Final

from agents.databases.mariadb import errant_gtids, gtids, plugins, required_settings
from agents.databases.mariadb.facts import Pulse
from agents.databases.mariadb.relay_log import Replay
from agents.databases.mariadb.server import Server
from agents.databases.mariadb.session import REPLICATION, TOO_MANY_CONNECTIONS, Seen
from agents.keeper.facts import Hold
from agents.keeper.standby_lag import StandbyLag

RETRY_S: Final = 2.0
"""Time for a connection, and between two attempts to restart the replication."""
MAX_ERRORS: Final = 3
"""Number of attempts that fail at the same transaction, after which the copy is replaced."""
MAX_BROKEN_REPLAYS: Final = 2
_NO_LOG: Final = "1236"
_TORN_LOG: Final = "1594"
_PASSING: Final = ("0", "1021", "1114", "1205", "1213", "1317", "1927", _TORN_LOG)
"""Errors that say nothing about the data: none, a full disk, a lock, a killed thread, a damaged relay log."""
_AS_ATTACHED: Final = {"Using_Gtid": "Slave_Pos", "SQL_Delay": "0", "Until_Condition": "None", "Connect_Retry": "1"}
_LOCK_WAITS: Final = "SELECT 1 FROM information_schema.innodb_trx WHERE trx_state = 'LOCK WAIT' LIMIT 1"


class Standby:
    """`source`: the id of the server that it is attached to. `stranded`: that server lacks the binary log for it.

    `spoilt`: its data do not fit the transactions that arrive. `paused`: a client has stopped the SQL thread, and may
    still need that, as a backup does. `refused`: the primary has no connection for it. `replaying`: the server works on
    its relay log, and `progress` says how much is left.
    """

    def __init__(self, server: Server) -> None:
        self.source = 0
        self.streaming = self.lagging = self.stranded = self.spoilt = False
        self.paused = self.refused = self.replaying = False
        self.problem = self.progress = ""
        self._server = server
        self._clock = server.clock
        self._folder = server.folder
        self._threads: tuple[int, ...] = ()
        self._question = ""
        self._answer: int | None = None
        self._leaving: tuple[str, float] | None = None
        self._pause: tuple[float, set[int]] | None = None
        self._replay: Replay | None = None
        self._pace = StandbyLag(server.given.standby_timeout, None)
        self._tried_s = self._switched_s = self._applied_s = self._failed_s = -2 * RETRY_S
        self._moved = -1, 0.0
        self._errors = 0, 0

    @property
    def question(self) -> str:
        """The word that the primary is to repeat."""
        return self._leaving[0] if self._leaving else self._question

    @property
    def kills_server(self) -> bool:
        """Whether the replay is worth another attempt only if no primary serves."""
        return self._folder.life.broken_replays >= MAX_BROKEN_REPLAYS

    @property
    def is_quiet(self) -> bool:
        """Whether it follows, and waits neither for an answer nor for a client."""
        return not (self.question or self.problem or self._pause or self._replay)

    def note_rest(self) -> None:
        """Note that there was nothing to apply until now."""
        self._moved = self._moved[0], self._clock.steady_s()

    # --- looking

    def see(self, seen: Seen) -> None:
        replica, now_s = seen.replica, self._clock.steady_s()
        if not set(self._threads) & set(seen.replicators):  # A person may have changed anything meanwhile.
            self.source, self._question, self._answer = 0, "", None
        self._threads = seen.replicators
        self._note_wholeness(seen)
        whole = bool(self._folder.life.threads)
        self._question = "" if whole or not self.source else self._question or os.urandom(6).hex()
        self._see_pause(seen, now_s)
        receives = seen.receives or now_s < self._switched_s + RETRY_S
        self.streaming = (
            bool(self.source) and receives and (seen.applies or self._pause is not None or bool(seen.errant))
        )
        self.lagging = not self._pace.fit(now_s, seen.received, {"": seen.applied}, [""])
        self.spoilt |= bool(seen.replicators and required_settings.replica_filters(seen.values, replica))
        self.refused = not seen.receives and replica.get("Last_IO_Errno") == str(TOO_MANY_CONNECTIONS)
        self._see_progress(seen, now_s)
        error = replica.get("Last_SQL_Error") or replica.get("Last_IO_Error", "")
        if replica.get("Last_SQL_Errno") == _TORN_LOG and not self.has_backlog(seen):
            error = ""  # A crash has torn a transaction that was never confirmed.
        # The rest of the text can have the values of a row.
        self.problem = "" if self.streaming else error.partition("; ")[0].partition(" Query: ")[0][:300]
        self.problem = self.problem or (Hold.PAUSE if self.paused else self.progress if self.lagging else "")
        if seen.errant:
            self.problem = errant_gtids.WAITS

    def _note_wholeness(self, seen: Seen) -> None:
        life, log = self._folder.life, self._server.relay_log
        caught_up = self._answer is not None and seen.applied >= self._answer
        if caught_up or set(life.threads) & set(seen.replicators):
            life = log.marked(life._replace(threads=seen.replicators), synced=seen.values["sync_relay_log"] == "1")
        elif log.is_intact(life) and not (seen.replicators and seen.uses_gtids):
            life = log.marked(life._replace(threads=()))._replace(boot=life.boot)
        else:
            life = life._replace(threads=(), relay="")
        # After a crash, such a server can lack transactions whose relay log it has already deleted.
        self._folder.note_life(
            life._replace(relay="") if required_settings.FLUSH in required_settings.lowered(seen.values) else life
        )
        if seen.relayed is not None:
            self._server.seal(seen)

    def _see_pause(self, seen: Seen, now_s: float) -> None:
        """Nothing tells who has stopped the SQL thread. So each client counts that was at work at about that time."""
        if seen.applies or not seen.ids("Slave_IO") or seen.replica.get("Last_SQL_Errno") != "0":
            self._pause, self.paused = None, False
            return
        since_s, clients = self._pause = self._pause or (now_s, set())
        if is_new := now_s < since_s + RETRY_S:
            clients.update(each.id for each in seen.clients if each.command != "Sleep" or each.seconds <= 2 * RETRY_S)
        self.paused = is_new or any(each.id in clients for each in seen.clients)

    def _see_progress(self, seen: Seen, now_s: float) -> None:
        left = seen.received - seen.applied
        if self._moved[0] != seen.applied or not left:
            self._moved = seen.applied, now_s
        if seen.replica.get("Last_SQL_Errno", "0") != "0":
            self._failed_s = now_s
        works = bool(left and seen.appliers) and now_s > self._failed_s + 2 * RETRY_S
        self.replaying = (works or self._replay is not None) and not self._server.disks.vital
        self.progress = f"{left:,} {'commit is' if left == 1 else 'commits are'} left to apply" if left else ""
        if works and (took_s := now_s - self._moved[1]) > RETRY_S:
            self.progress += f"; the present one has run for {took_s:.0f} s"
        if not self.knows_end(seen):
            self.progress = "it reads its relay log"

    def knows_end(self, seen: Seen) -> bool:
        """Return whether `seen.received` includes all that is in the relay log."""
        return seen.knows_end or bool(seen.replicators) or not self._folder.needs_relay_log()

    def has_backlog(self, seen: Seen) -> bool:
        return seen.applied < seen.received or not self.knows_end(seen)

    def recognize(self, seen: Seen, lead: Pulse, *, maintenance: bool) -> None:
        """Accept a connection to the primary that an earlier keeper has made, or a person during maintenance."""
        wanted = {"Master_Server_Id": str(lead.server_id), "Master_User": REPLICATION, **_AS_ATTACHED}
        if seen.values["have_ssl"] == "YES":
            wanted["Master_SSL_Allowed"] = "Yes"
        fitting = seen.receives and wanted.items() <= seen.replica.items()
        if fitting and not (self.source or self._leaving) and (self._folder.life.threads or maintenance):
            self.source = lead.server_id
            self.see(seen)

    def hear(self, lead: Pulse, position: int | None) -> None:
        """Take note of the primary's answer. `position`: None if no primary serves, which voids an earlier answer."""
        if position is None:
            self._leaving = None
        elif self._question in lead.answered and self._answer is None:
            self._answer = position

    # --- acting

    def follow(self, seen: Seen, node: str, address: str, lead: Pulse) -> None:
        """Do one round beside a primary."""
        due = self._clock.steady_s() > self._tried_s + RETRY_S
        connects = seen.replica.get("Slave_IO_Running") != "No" and seen.replica.get("Last_IO_Errno") != "1045"
        # The address changes when a link is cut. The server would go on trying the old one.
        is_aimed = seen.replica.get("Master_Host") == self._server.access.choose_host(node, address)
        if self.source == lead.server_id and is_aimed and (self.streaming or connects) and not _is_torn(seen):
            self._leaving = None
            if due and not (seen.applies or self.paused):
                self._count_error(seen, lead)
                self._tried_s = self._clock.steady_s()
                self._server.resume_replay()
        elif (due or self.source not in (0, lead.server_id)) and self._leave(seen, lead):
            self._count_error(seen, lead)
            self.attach(node, address, lead.server_id, confirming=lead.invites(self._server.given.node))

    def _leave(self, seen: Seen, lead: Pulse) -> bool:
        """Work towards the end of the present relay log. Return whether it may be discarded now."""
        session = self._server.session
        if not self.has_backlog(seen):
            return True
        if seen.ids("Slave_IO"):
            session.query("STOP SLAVE IO_THREAD")
        word, since_s = self._leaving = self._leaving or (os.urandom(6).hex(), self._clock.steady_s())
        if word not in lead.answered or self._clock.steady_s() < since_s + self._server.given.standby_timeout:
            if not self.kills_server:
                self.apply(seen, urgent=True)
            return False
        if seen.applies:
            self.hurry(seen)
        # STOP SLAVE waits for the present statement. One on a table without transactions cannot be taken back.
        if seen.applies and not self._folder.life.fragile:
            session.kill(*seen.appliers, *seen.ids("Slave_SQL"))
            return False
        return True

    def _count_error(self, seen: Seen, lead: Pulse) -> None:
        unfitting = seen.replica.get("Last_SQL_Errno", "0") not in _PASSING and not self._server.disks.vital
        if unfitting and plugins.install(self._server, lead.plugins):
            self._errors = 0, 0
        elif unfitting or seen.replica.get("Last_IO_Errno") == _NO_LOG:
            self._errors = seen.applied, self._errors[1] + 1 if self._errors[0] == seen.applied else 1
            if self._errors[1] >= MAX_ERRORS:
                self.stranded, self.spoilt = True, unfitting

    def attach(self, node: str, address: str, server_id: int, *, confirming: bool = False) -> None:
        """Discard the relay log, and stream from a server. A waiting commit is confirmed only when it arrives."""
        server, session, folder = self._server, self._server.session, self._folder
        server.log(f"following {address}")
        self._tried_s = self._clock.steady_s()
        session.query("STOP SLAVE IO_THREAD")
        seen = server.look()
        if seen.errant or (self.has_backlog(seen) and not self._leaving):
            return  # More has arrived since the last look.
        server.seal(seen)
        session.query("STOP SLAVE")
        folder.note_life(folder.life.without_relay_log())
        session.query("RESET SLAVE ALL")
        seen, sealed = server.look(), folder.life.sealed
        server.set(
            rpl_semi_sync_slave_enabled=int(confirming),
            gtid_slave_pos=repr(gtids.text_of(seen.position)),
            **required_settings.UNFILTERED,
        )
        if folder.life.workers:
            server.set(slave_parallel_threads=folder.life.workers)
        options = {
            "MASTER_PORT": server.given.port,
            "MASTER_USER": REPLICATION,
            "MASTER_PASSWORD": server.password_for(server_id),
            **server.access.way_to(session, node, address),
        }
        session.query(
            f"CHANGE MASTER TO {', '.join(f'{name} = %s' for name in options)}, MASTER_USE_GTID = slave_pos, "
            "MASTER_CONNECT_RETRY = 1, MASTER_HEARTBEAT_PERIOD = 1, MASTER_DELAY = 0",
            *options.values(),
        )
        folder.note_life(
            folder.life.with_term(server_id)._replace(sealed=None, inherited=None, workers=None, broken_replays=0)
        )
        session.query("START SLAVE")
        self.source, self._threads, self._question, self._answer = server_id, server.look().replicators, "", None
        self.streaming, self._leaving, self._replay = False, None, None
        if sealed is not None and seen.applied >= sealed:
            folder.note_life(server.relay_log.marked(folder.life._replace(threads=self._threads)))

    def confirm(self, seen: Seen, *, wanted: bool) -> bool:
        """Begin or end the confirming. Return whether it is as wanted. The other thread keeps the relay log."""
        if seen.is_on("rpl_semi_sync_slave_enabled") == wanted:
            return True
        if wanted and not (self.streaming and seen.applies):
            return False
        self._server.session.query("STOP SLAVE IO_THREAD")
        self._server.set(rpl_semi_sync_slave_enabled=int(wanted))
        if self.streaming and seen.applies:
            self._server.session.query("START SLAVE IO_THREAD")
            self._switched_s = self._clock.steady_s()
        return False

    def apply(self, seen: Seen, *, urgent: bool = False) -> None:
        """Have the server apply what is left in its relay log. `urgent`: even if a client has paused that."""
        if seen.applies or seen.errant or not self.has_backlog(seen) or (self.paused and not urgent):
            self._replay = None
            return
        if self._replay is None and self._clock.steady_s() < self._applied_s + RETRY_S:
            return
        self._applied_s = self._clock.steady_s()
        if seen.replicators:
            self._server.resume_replay()
            return
        folder, session = self._folder, self._server.session
        replay, self._replay = self._replay, None  # After an error it begins again.
        replay = replay or Replay(self._server.relay_log, seen.state, intact=bool(folder.life.relay))
        if (end := replay.read(session, self._clock)) is None:
            self._replay = replay
            return
        life = folder.life._replace(relayed=gtids.text_of(end))
        if life.workers is None:
            life = life._replace(workers=int(seen.values["slave_parallel_threads"]))
        folder.note_life(life if replay.is_sound else life._replace(relay=""))
        self._server.set(slave_parallel_threads=0)  # A worker crashes the server if it knows no file of the primary.
        if replay.begin(session):
            self._server.log(f"applying the relay log up to {life.relayed}")

    def hurry(self, seen: Seen) -> None:
        """End whatever keeps the server from applying its relay log."""
        session = self._server.session
        self.apply(seen, urgent=True)
        locked = any(each.user == "system user" and "lock" in each.state for each in seen.threads)
        if seen.applies and (locked or (self.lagging and session.query(_LOCK_WAITS))):
            session.end_clients()

    def detach(self, seen: Seen) -> None:
        """End the replication of a copy that has applied all. STOP SLAVE would wait for the lost primary."""
        self._server.seal(seen)
        self._server.session.query("STOP SLAVE SQL_THREAD")
        self._server.session.kill(*seen.ids("Slave_IO"))


def _is_torn(seen: Seen) -> bool:
    return seen.replica.get("Last_SQL_Errno") == _TORN_LOG
