"""Measures whether the primary takes writes: a new session logs in, and commits a transaction.

The transaction inserts a row and deletes it, in a table that each server has. It is not in the binary log, so it uses
no GTID and waits for no standby. `standby_acks` and `disks` watch those two parts of a commit.
"""

import re
from contextlib import closing
from typing import Final

from agents.databases.mariadb import required_settings, scheduled_events
from agents.databases.mariadb.background_probe import BackgroundProbe
from agents.databases.mariadb.server import Server
from agents.databases.mariadb.session import ACCESS_DENIED, KEEPER, LOCK_TIMEOUT, Session, SqlError

PROBE_S: Final = 1.0
"""Time between two measurements."""
_ROW: Final = 2**32 - 1
_COMMIT: Final = (
    "BEGIN",
    f"REPLACE mysql.gtid_slave_pos VALUES ({_ROW}, 0, 0, 0)",
    f"DELETE FROM mysql.gtid_slave_pos WHERE domain_id = {_ROW} AND sub_id = 0",
    "COMMIT",
)
_WRITES: Final = "INSERT|UPDATE|DELETE|REPLACE|LOAD|ALTER|CREATE|DROP|TRUNCATE|RENAME|OPTIMIZE|REPAIR"
_PREFIX: Final = r"\s|/\*M?!\d*|/\*.*?\*/|(?:--|#)[^\n]*|SET\s+STATEMENT\b.*?\bFOR\b"
"""What can come before the verb of a statement. The server executes a comment that begins with /*!."""
_WRITE: Final = re.compile(rf"(?is)(?:{_PREFIX})*+({_WRITES})\b")
_SESSIONS: Final = f"""SELECT id, user, time, CAST(LEFT(info, 1000) AS BINARY) info, trx_rows_modified changed,
    TIMESTAMPDIFF(SECOND, trx_started, NOW()) age FROM information_schema.processlist
    LEFT JOIN information_schema.innodb_trx ON trx_mysql_thread_id = id
    WHERE user NOT IN ('{KEEPER}', 'system user') AND (info IS NOT NULL OR trx_rows_modified)"""


class WriteProbe:
    """The results of the last measurements.

    `held`: why the last two have failed; empty if they have not. `filters`: see `required_settings.log_filters`; None
    until that is known. `writing`: the age and the kind of the oldest open write. `scheduled_events`: see
    `scheduled_events.read`.
    """

    def __init__(self, server: Server) -> None:
        self.held = ""
        self.filters: dict[str, str] | None = None
        self.writing = 0, ""
        self.events: tuple[tuple[str, ...], tuple[str, ...]] | None = None
        self.errand = BackgroundProbe(self._measure, PROBE_S, server.clock)
        self._server = server
        self._failed = False

    def _measure(self) -> None:
        problem, step = "", "a new client cannot log in"
        try:
            with closing(self._server.connect(patient=True)) as session:
                step = "a commit fails"
                self._ask(session)
        except SqlError as error:
            if error.number == LOCK_TIMEOUT:
                problem = "a lock or a backup holds the commits"
            elif error.number not in ACCESS_DENIED:  # That concerns only the keeper's account.
                problem = f"{step} ({error})"
        except OSError as error:
            problem = f"{step} ({error.strerror or error})"
        # A single failure may be a short lock, or a session that somebody has ended.
        self.held, self._failed = problem if self._failed else "", bool(problem)

    def _ask(self, session: Session) -> None:
        session.query("SET time_zone = 'SYSTEM'")  # that of trx_started
        self.writing = oldest_write(session.query(_SESSIONS))
        for statement in _COMMIT:
            session.query(statement)
        # This waits for the lock of the binary log, as each commit does.
        self.filters = required_settings.log_filters(session.query("SHOW MASTER STATUS"))
        try:
            self.events = scheduled_events.read(session)
        except SqlError:
            self.events = None  # The table is locked, or needs mariadb-upgrade. Commits do not depend on it.


def oldest_write(sessions: list[dict[str, str]]) -> tuple[int, str]:
    """Return the age of the oldest write in these rows, and words for it. A statement's text can have secrets."""
    found = [(0, "")]
    for each in sessions:
        verb = _WRITE.match(each["info"])
        if verb or each["changed"] not in ("", "0"):
            age_s = max(int(each["time"] or 0) if verb else 0, int(each["age"] or 0))
            found.append(
                (age_s, f"{verb[1].upper() if verb else 'a transaction'} of {each['user']} in session {each['id']}")
            )
    return max(found)
