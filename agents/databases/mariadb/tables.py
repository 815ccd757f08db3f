"""Finds the tables of a primary that have no transactions. A crash can leave them different from the binary log."""

from contextlib import closing, suppress
from typing import Final

from agents.databases.mariadb.background_probe import BackgroundProbe
from agents.databases.mariadb.server import Server
from agents.databases.mariadb.session import SqlError

LOOK_S: Final = 5.0
"""Time between two looks for changed tables."""
MAX_NAMED: Final = 3
_BEGUN: Final = "SHOW GLOBAL STATUS WHERE Variable_name RLIKE '^Com_(create|alter|drop|rename)_(table|db)$'"
_RUNNING: Final = """SELECT query_id FROM information_schema.processlist
    WHERE id <> CONNECTION_ID() AND info RLIKE '(?s)(create|alter|drop|rename)[[:space:]].*(table|database|schema)'"""
_TABLES: Final = f"""SELECT CONCAT(table_schema, '.', table_name) name
    FROM information_schema.tables WHERE engine IN ('MyISAM', 'Aria', 'MEMORY', 'CSV', 'ARCHIVE')
    AND table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema') LIMIT {MAX_NAMED}"""


class Tables:
    """`names`: some of them; None until a search has ended. With many tables, a search takes minutes."""

    def __init__(self, server: Server) -> None:
        self.names: str | None = None
        self.errand = BackgroundProbe(self._search, LOOK_S, server.clock)
        self._server = server
        self._changes: object = None

    def _search(self) -> None:
        with suppress(SqlError, OSError), closing(self._server.connect(patient=True)) as session:
            # A statement is counted at its beginning, so its end has to cause another search.
            changes = session.query(_BEGUN), session.query(_RUNNING)
            if changes != self._changes or self.names:
                self.names = ", ".join(row["name"] for row in session.query(_TABLES))
                self._changes = changes
