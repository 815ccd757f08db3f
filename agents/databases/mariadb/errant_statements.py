"""Tells whether the transactions that clients have logged on a standby have changed data (sans-I/O).

The input is the output of SHOW BINLOG EVENTS. Whatever is not known to be harmless counts as data. That includes
REPAIR TABLE, which can drop rows, and DROP TABLE IF EXISTS, whose event does not say whether there was a table.
"""

import re
from typing import Final

from agents.databases.mariadb import gtids
from agents.databases.mariadb.gtids import Gtid, Gtids
from agents.databases.mariadb.session import Seen

OUT_OF_ORDER: Final = "1950"
"""The error with which the replication stops at a number that a client's statement has taken."""
_QUOTED: Final = r'`(?:[^`]|``)++`|"(?:[^"]|"")++"'
_NAME: Final = rf"(?:{_QUOTED}|[\w$]++)"
_GAP: Final = r"(?:\s|/\*(?!M?!)(?:(?!/\*).)*?\*/|(?:--(?=\s)|#)[^\n]*)"
"""White space or a comment. The server executes a comment that begins with /*! or /*M!."""
_SETTING: Final = r"\w+\s*=\s*(?:[\w.]+|'\w*')"
_FOR: Final = rf"SET\s+STATEMENT\s+{_SETTING}(?:\s*,\s*{_SETTING})*\s+FOR\s+"
_STATEMENT: Final = re.compile(
    rf"(?:use {_NAME}; )?{_GAP}*+(?:{_FOR})?(?:FLUSH\b|(?:ANALYZE|OPTIMIZE){_GAP}++TABLES?\b"
    rf"|ALTER\s+TABLE\s+{_NAME}(?:\.{_NAME})?\s+(?:ANALYZE|OPTIMIZE)\s+PARTITION\b)",
    re.ASCII | re.DOTALL | re.IGNORECASE,
)
_OF_THE_LOG: Final = ("Format_desc", "Start_encryption", "Gtid_list", "Binlog_checkpoint", "Rotate", "Stop")


class Review:
    """What the events of one `server_id` show."""

    def __init__(self) -> None:
        self._cleared: set[Gtid] = set()
        self._open: Gtid | None = None

    def has_cleared(self, gtid: Gtid) -> bool:
        return gtid in self._cleared

    def is_overtaken(self, position: Gtids) -> bool:
        """Return whether the replication has got past an errant number. It may then have left transactions out."""
        return any(end.domain == own.domain and end.number >= own.number for end in position for own in self._cleared)

    def accepts(self, kind: str, info: str) -> bool:
        """Take the next event. Return False if it may have changed data."""
        if kind == "Gtid" and info.startswith("GTID ") and self._open is None:
            self._open = next(iter(gtids.parse(info)), None)
            return self._open is not None
        if kind in ("Query", "Query_compressed") and self._open and _STATEMENT.match(info):
            self._cleared.add(self._open)
            self._open = None
            return True
        return kind in _OF_THE_LOG


def irreversible(seen: Seen) -> tuple[object, ...]:
    """Return a value that changes when the replication begins DDL, or a change of a table without transactions."""
    counters = (seen.replica.get(f"Slave_{kind}_Groups") for kind in ("DDL", "Non_Transactional"))
    return *counters, seen.ids("Slave_IO")  # A new connection may count from 0 again.


def can_repeat(seen: Seen, finished: tuple[object, ...]) -> bool:
    """Return whether the replication has left nothing half done. `finished`: `irreversible` when it was last idle.

    The server checks a number before the transaction, and again when it logs it. InnoDB then rolls back. But DDL and
    changes of other engines have taken effect, and a second run could do harm. Their error quotes a query. Of several
    workers only one shows its error, so that proves nothing.
    """
    number = seen.replica.get("Last_SQL_Errno", "0")
    if number == "0" or irreversible(seen) == finished:
        return True
    alone = not seen.is_on("slave_parallel_threads")
    return alone and number == OUT_OF_ORDER and "query" not in seen.replica["Last_SQL_Error"].lower()
