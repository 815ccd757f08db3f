"""Lets one run of the server follow a primary, and knows whether the copy has all that it has confirmed.

Theory of operation. With GTIDs, MariaDB discards the relay log when both replication threads have ended (MDEV-4698).
So the copy is whole only while one of the noted threads runs, or if it was sealed. Otherwise it is forgetful, and is
not promoted. It then asks the primary for a fresh position, and is whole again when it has applied that.
"""

from __future__ import annotations

import os
import time
from typing import Final

from agents.mariadb import gtids
from agents.mariadb.facts import Pulse
from agents.mariadb.server import Server
from agents.mariadb.session import REPLICATION, Seen
from agents.replicated.pace import Pace

RETRY_S: Final = 2.0
"""Time for a connection, and between two attempts to restart the replication."""
MAX_ERRORS: Final = 3
"""Number of attempts that fail at the same transaction, after which the copy is replaced."""
_NO_LOG: Final = "1236"
_PASSING: Final = ("0", "1021", "1114", "1205", "1213", "1317", "1927")
"""Errors that say nothing about the data: none, a full disk, a lock, a killed thread."""
_FILTERS: Final = ("Do_DB", "Ignore_DB", "Do_Table", "Ignore_Table", "Wild_Do_Table", "Wild_Ignore_Table", "Rewrite_DB")


class Standby:
    """`source`: the id of the server that it is attached to. `stranded`: that server lacks the binary log for it.

    `spoilt`: its data do not fit the transactions that arrive.
    """

    def __init__(self, server: Server) -> None:
        self.source = 0
        self.streaming = self.lagging = self.stranded = self.spoilt = False
        self.problem = self.question = ""
        self._server = server
        self._folder = server.folder
        self._threads: tuple[int, ...] = ()
        self._answer: int | None = None
        self._pace = Pace(server.given.standby_timeout, None)
        self._tried_s = self._switched_s = -RETRY_S
        self._errors = 0, 0

    def see(self, seen: Seen) -> None:
        life, replica, now_s = self._folder.life, seen.replica, time.monotonic()
        if not set(self._threads) & set(seen.replicators):  # A person may have changed anything meanwhile.
            self.source, self.question, self._answer = 0, "", None
        self._threads = seen.replicators
        caught_up = self._answer is not None and seen.applied >= self._answer
        whole = caught_up or set(life.threads) & set(seen.replicators)
        self._folder.note_life(life._replace(threads=seen.replicators if whole else ()))
        self.question = "" if whole or not self.source else self.question or os.urandom(6).hex()
        self.streaming = bool(self.source) and seen.applies and (seen.receives or now_s < self._switched_s + RETRY_S)
        self.lagging = not self._pace.fit(now_s, seen.received, {"": seen.applied}, [""])
        self.spoilt |= any(replica.get(f"Replicate_{name}") for name in _FILTERS)
        error = replica.get("Last_SQL_Error") or replica.get("Last_IO_Error", "")
        # The rest of the text can have the values of a row.
        self.problem = "" if self.streaming else error.partition("; ")[0].partition(" Query: ")[0][:300]

    def follow(self, seen: Seen, address: str, lead: Pulse, position: int) -> None:
        """Do one round beside a primary."""
        invited = lead.invites(self._server.given.node)
        if self.question in lead.answered and self._answer is None:
            self._answer = position
        if self.source not in (0, lead.server_id):
            self.attach(address, lead.server_id, confirming=invited)
        elif not self.streaming and time.monotonic() > self._tried_s + RETRY_S:
            self._count_error(seen)
            waits = seen.replica.get("Slave_IO_Running") != "No" and seen.replica.get("Last_IO_Errno") != "1045"
            if not (self.source and seen.applies and waits):
                self.attach(address, lead.server_id, confirming=invited)

    def _count_error(self, seen: Seen) -> None:
        unfitting = seen.replica.get("Last_SQL_Errno", "0") not in _PASSING and not self._folder.is_full()
        if unfitting or seen.replica.get("Last_IO_Errno") == _NO_LOG:
            self._errors = seen.applied, self._errors[1] + 1 if self._errors[0] == seen.applied else 1
            if self._errors[1] >= MAX_ERRORS:
                self.stranded, self.spoilt = True, unfitting

    def attach(self, address: str, server_id: int, *, confirming: bool = False) -> None:
        """Stream from a server. A waiting commit is confirmed only when it arrives, and never later."""
        server, session, folder = self._server, self._server.session, self._folder
        server.log(f"following {address}")
        self._tried_s = time.monotonic()
        session.query("STOP SLAVE IO_THREAD")
        server.seal(seen := session.look())
        if seen.applied < seen.received and self.lagging:
            session.end_clients()  # The thread that waits for their locks would not stop.
        session.query("STOP SLAVE")
        session.query("RESET SLAVE ALL")
        seen, sealed = session.look(), folder.life.sealed
        server.set(rpl_semi_sync_slave_enabled=int(confirming), gtid_slave_pos=repr(gtids.text_of(seen.position)))
        session.query(
            "CHANGE MASTER TO MASTER_HOST = %s, MASTER_PORT = %s, MASTER_USER = %s, MASTER_PASSWORD = %s, "
            "MASTER_USE_GTID = slave_pos, MASTER_CONNECT_RETRY = 1, MASTER_HEARTBEAT_PERIOD = 1, MASTER_DELAY = 0, "
            "MASTER_SSL = %s",
            *(address, server.given.port, REPLICATION, server.password_for(server_id)),
            int(session.query("SELECT @@have_ssl tls")[0]["tls"] == "YES"),
        )
        folder.note_life(folder.life.with_term(server_id)._replace(sealed=None, threads=()))
        session.query("START SLAVE")
        self.source, self._threads, self.question, self._answer = server_id, session.look().replicators, "", None
        self.streaming = False
        if sealed is not None and seen.applied >= sealed:
            folder.note_life(folder.life._replace(threads=self._threads))

    def confirm(self, seen: Seen, *, wanted: bool) -> bool:
        """Begin or end the confirming. Return whether it is as wanted. The other thread keeps the relay log."""
        if seen.is_on("rpl_semi_sync_slave_enabled") == wanted:
            return True
        if wanted and not self.streaming:
            return False
        self._server.session.query("STOP SLAVE IO_THREAD")
        self._server.set(rpl_semi_sync_slave_enabled=int(wanted))
        if self.streaming:
            self._server.session.query("START SLAVE IO_THREAD")
            self._switched_s = time.monotonic()
        return False

    def hurry(self, seen: Seen) -> None:
        """End whatever keeps the server from applying its relay log."""
        if not seen.applies and seen.replicators:
            self._server.session.query("START SLAVE SQL_THREAD")
        elif any(each.user == "system user" and "lock" in each.state for each in seen.threads) or self.lagging:
            self._server.session.end_clients()

    def detach(self, seen: Seen) -> None:
        """End the replication of a copy that has applied all. STOP SLAVE would wait for the lost primary."""
        self._server.seal(seen)
        self._server.session.query("STOP SLAVE SQL_THREAD")
        self._server.session.kill(*seen.ids("Slave_IO"))
