"""Lets the scheduled events of the site follow the primary.

A standby marks each replicated event as SLAVESIDE_DISABLED, whether the site has enabled it or not. So the primary
tells the others a list of words: one for each event whose state it knows, and one if its scheduler runs.
"""

import hashlib
from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Final

from agents.databases.mariadb.session import Session, SqlError

SCHEDULER: Final = "scheduler"
_SIGNS: Final = {"ENABLED": "+", "DISABLED": "-"}
_OVERWRITTEN: Final = ("character_set_client", "collation_connection", "db_collation", "sql_mode", "modified")
"""The columns that ALTER EVENT can fill from the session."""
_EVENTS: Final = f"SELECT db, name, definer, status, {', '.join(_OVERWRITTEN)} FROM mysql.event ORDER BY db, name"


def read(session: Session) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the words of a primary, and the names of its events that are still disabled by the replication."""
    rows = session.query(_EVENTS)
    words = tuple(_SIGNS[row["status"]] + _digest(row) for row in rows if row["status"] in _SIGNS)
    runs = session.query("SELECT @@event_scheduler runs")[0]["runs"] == "ON"
    unknown = tuple(f"{row['db']}.{row['name']}" for row in rows if row["status"] not in _SIGNS)
    return (*words, SCHEDULER) if runs else words, unknown


def adopt(session: Session, words: Collection[str]) -> None:
    """Give each event the state that it had on the last primary. An event that refuses stays as it is."""
    for row in session.query(_EVENTS):
        status = next((name for name, sign in _SIGNS.items() if sign + _digest(row) in words), row["status"])
        if status != row["status"]:
            user, _, host = row["definer"].rpartition("@")
            definer = "@".join(map(_quoted, (user, host) if host else (user,)))  # A role has no host.
            name = f"{_quoted(row['db'])}.{_quoted(row['name'])}"
            with suppress(SqlError):
                session.query(f"ALTER DEFINER = {definer} EVENT {name} {status.removesuffix('D')}")
                columns = ", ".join(f"{each} = %s" for each in _OVERWRITTEN)
                values = (row[each] for each in (*_OVERWRITTEN, "db", "name"))
                session.query(f"UPDATE mysql.event SET {columns} WHERE db = %s AND name = %s", *values)


def _digest(row: Mapping[str, str]) -> str:
    return hashlib.blake2b(f"{row['db']}\0{row['name']}".encode(), digest_size=6).hexdigest()


def _quoted(name: str) -> str:
    return f"`{name.replace('`', '``')}`"
