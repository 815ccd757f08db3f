"""The agent's class, and its checks of a node."""

import os
from typing import Final

from agents.common.linux import presence
from agents.databases.postgresql.parameters import Parameters
from agents.keeper.actions import Actions
from agents.sdk import NotInstalled
lazy from agents.databases.postgresql.server import Server

OLDEST_VERSION: Final = 13
"""The first version that limits slots, and follows another primary without a restart."""


class PostgreSQL(Parameters, Actions):
    """PostgreSQL with streaming replication.

    Use it in a promotable clone, with fencing. The agent adopts the database of first_primary and copies it to the
    other nodes. Only a copy with every acknowledged write is promoted. A former primary follows by itself.
    """

    keeper_module = "agents.databases.postgresql.keeper"

    def _server(self) -> Server:
        return Server(self)

    def _check_node(self) -> None:
        for name in ("postgres", "pg_basebackup", "pg_controldata", "pg_rewind", "psql"):
            if not os.access(self.programs_dir / name, os.X_OK):
                raise NotInstalled(f"the program {self.programs_dir / name} is not installed")
        if not self.config_path.is_relative_to(self.pgdata) and not presence.exists(self.config_path):
            raise NotInstalled(f"{self.config_path} does not exist")
        version = self._server().account.run(self.programs_dir / "pg_controldata", "--version").split()[2]
        if float(version[:2]) < OLDEST_VERSION:
            raise NotInstalled(f"{self.programs_dir} has PostgreSQL {version}, expected {OLDEST_VERSION} or newer")

    def _check_data(self) -> None:
        if not self._server().folder.database():
            raise NotInstalled(f"{self.pgdata} has no database, but this node is first_primary")
