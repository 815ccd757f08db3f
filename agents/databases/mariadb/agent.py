"""The agent's class, and its checks of a node."""

from agents.databases.mariadb.parameters import Parameters
from agents.keeper.actions import Actions
from agents.sdk import NotInstalled
lazy from agents.databases.mariadb.options import Options
lazy from agents.databases.mariadb.server import Server


class MariaDB(Parameters, Actions):
    """MariaDB with semi-synchronous replication.

    Use it in a promotable clone, with fencing. The agent adopts the database of first_primary and copies it to the
    other nodes. Only a copy with every acknowledged transaction is promoted. A former primary follows by itself.
    """

    keeper_module = "agents.databases.mariadb.keeper"
    python_options = ("-E", "-P")

    def _server(self) -> Server:
        return Server(self)

    def _check_node(self) -> None:
        Options(self.config, self.bindir).check(self.datadir)

    def _check_data(self) -> None:
        if not self._server().folder.has_database():
            raise NotInstalled(f"{self.datadir} has no database, but this node is first_primary")
