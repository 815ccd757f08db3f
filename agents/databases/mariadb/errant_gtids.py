"""Takes statements that changed no data, such as FLUSH PRIVILEGES, out of a standby's history.

Theory of operation. A statement that a client logs on a standby is errant: it takes the number of the primary's next
transaction, and the replication stops there. `Server.look` leaves errant GTIDs out of the position. While there are
any, the copy goes on receiving, but is neither promoted nor replaced.

The keeper reads their events. If all are `errant_statements`, it blocks commits, reads the rest, and resets the binary
log to the replicated state. The relay log stays, so the copy stays entitled. In any doubt it is noted as written from
outside.
"""

from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.databases.mariadb import binlog, errant_statements, gtids
from agents.databases.mariadb.relay_log import FIRST_OFFSET, PAGE_EVENTS, READ_S, event_bytes
from agents.databases.mariadb.server import Server
from agents.databases.mariadb.session import LOCK_TIMEOUT, REPLICATION, Seen, SqlError

WAITS: Final = "a client has logged a statement here; the replay waits until no backup, lock or maintenance is left"
_PASSING: Final = (LOCK_TIMEOUT, 1213, 1317)
"""Errors after which the next round tries again: a lock, a deadlock, a killed query."""
_EVENTS: Final = "SHOW BINLOG EVENTS IN %s FROM %s LIMIT %s"
_HEAD_EVENTS: Final = 3
"""The list of earlier GTIDs is among so many events at the beginning of a file."""


class _Doubt(Exception):
    """The reason why the errant transactions count as data."""


class ErrantGtids:
    """Watches one run of the server."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._review = errant_statements.Review()
        self._unread: tuple[str, int] | None = None
        self._last: Seen | None = None
        self._finished: tuple[object, ...] = ()
        self._has_stopped = False

    def settle(self, seen: Seen, *, maintenance: bool) -> Seen:
        """Deal with errant transactions, and return the server as it is then. In maintenance they are only judged."""
        server, folder = self._server, self._server.folder
        # A keeper that has ended within a reset leaves a log without a state.
        blank = seen.values["gtid_slave_pos"] and not (seen.values["gtid_binlog_state"] or seen.applies)
        if not (seen.errant or (blank and folder.life.retired and folder.only_follows())):
            self._note_clean(seen)
            return seen
        if server.disks.vital:  # With a full disk, the questions would hang.
            return seen
        try:
            if self._is_cleared(seen) and not (maintenance or seen.appliers):
                self._take_out(seen)
        except ConnectionError:
            server.disconnect()
        except TimeoutError:
            raise
        except (_Doubt, SqlError, OSError) as error:
            if not (isinstance(error, SqlError) and error.number in _PASSING):
                server.log(f"{gtids.text_of(seen.errant)} was logged on this standby, and counts as data: {error}")
                folder.note_past(folder.notes.past._replace(outside=True))
        return server.look()

    def _note_clean(self, seen: Seen) -> None:
        """Note where a later search begins. A look reads the GTIDs early, so only the next one shows it as clean."""
        last, self._last = self._last, seen
        if last is not None:
            self._unread = last.end_of_log
            if not last.appliers and not seen.replica.get("Last_SQL_Error"):
                self._finished = errant_statements.irreversible(last)

    def _take_out(self, seen: Seen) -> None:
        server, session = self._server, self._server.session
        self._has_stopped |= seen.applies or bool(seen.replica.get("Last_SQL_Error"))
        session.query("STOP SLAVE SQL_THREAD")
        session.query("BACKUP STAGE START")
        try:
            session.query("BACKUP STAGE BLOCK_COMMIT")  # It binds root, too, and does not wait for readers of InnoDB.
            seen = server.look()
            if seen.applies or not self._is_cleared(seen):
                return
            if seen.position != gtids.newest(gtids.parse(seen.values["gtid_slave_pos"])):
                raise _Doubt("the log has further transactions that were not replicated")
            if self._review.is_overtaken(seen.position):
                raise _Doubt("the replication has gone on behind it")
            if readers := seen.ids("Binlog Dump"):  # The server resets no log that is being read.
                session.kill(*readers)
                return
            binlog.reset(session, server.folder, Path(seen.values["log_bin_basename"]), seen.state)
        finally:
            with suppress(ConnectionError):
                session.query("BACKUP STAGE END")
        server.log(f"{gtids.text_of(seen.errant)} has changed no data; going on from {gtids.text_of(seen.position)}")
        resumes, self._has_stopped = self._has_stopped, False
        self._review, self._unread, self._last = errant_statements.Review(), None, None
        if resumes:
            server.resume_replay()

    def _is_cleared(self, seen: Seen) -> bool:
        """Read some more of the log. Return whether all errant transactions are known to be harmless."""
        if not errant_statements.can_repeat(seen, self._finished):
            raise _Doubt(f"error {seen.replica['Last_SQL_Errno']} may have left a replicated change half done")
        if any(each.user == REPLICATION for each in seen.threads):
            raise _Doubt("another copy may have fetched it")
        deadline = self._server.clock.steady_s() + READ_S
        while not all(self._review.has_cleared(each) for each in seen.errant):
            if self._server.clock.steady_s() > deadline:
                return False
            self._read_page(seen)
        return True

    def _read_page(self, seen: Seen) -> None:
        session = self._server.session
        names = binlog.names(session)  # It comes first, so that each file but the last is complete.
        file, offset = self._unread or (self._first_file(names), FIRST_OFFSET)
        rows = list(session.stream(_EVENTS, file, offset, PAGE_EVENTS))
        for row in rows:
            if row["Server_id"] == seen.values["server_id"] and not self._review.accepts(
                row["Event_type"], row["Info"]
            ):
                raise _Doubt(f"see the event at {row['Pos']} of {file}")  # Its text can have secrets.
        if rows:
            last = int(rows[-1]["Pos"])
            self._unread = file, last + event_bytes(Path(seen.values["log_bin_basename"]).with_name(file), last)
        elif file in names[:-1]:
            self._unread = names[names.index(file) + 1], FIRST_OFFSET
        else:
            raise _Doubt("the binary log lacks it")

    def _first_file(self, names: list[str]) -> str:
        """Return the newest file before which this run of the server has logged no transaction of its own."""
        for file in reversed(names):
            head = self._server.session.stream(_EVENTS, file, FIRST_OFFSET, _HEAD_EVENTS)
            lists = [gtids.parse(row["Info"]) for row in head if row["Event_type"] == "Gtid_list"]
            if lists and all(each.server != self._server.folder.life.server_id for each in lists[0]):
                return file
        raise _Doubt("its binary log was purged")
