"""Makes a standby writable, in the order of `agents.keeper.promotion`.

The promotion is noted as ended before `read_only` goes off. So an open one has never taken a write.
"""

from agents.databases.mariadb import required_settings
from agents.databases.mariadb.instance import Instance
from agents.databases.mariadb.server import Server
from agents.keeper.cluster import Cluster
from agents.keeper.facts import Past
from agents.keeper.promotion import Promoting
from agents.keeper.rules import WaitFor


class Promotion(Promoting):
    def __init__(self, server: Server, cluster: Cluster, instance: Instance) -> None:
        super().__init__(server.given.node, cluster, server.folder, server.log)
        self._server = server
        self._instance = instance
        self._waits = False

    def _stored(self, past: Past) -> Past:
        return past

    def _wait_for(self, step: WaitFor) -> None:
        self._waits = bool(step.names)  # The server can begin with it only when it has stopped following.

    def _open(self, deadline: float) -> None:
        server, folder, seen = self._server, self._server.folder, self._instance.seen
        assert seen is not None
        self._instance.keep_settings(seen)
        self._instance.standby.detach(seen)
        self._close(Past(led=True))
        life = folder.life.with_term(folder.life.server_id).without_relay_log()
        inherited = seen.values["gtid_slave_pos"]
        folder.note_life(life._replace(promoted=True, sealed=None, damaged=False, inherited=inherited, events_due=True))
        # A copy without any GTID could not show where it comes from. A restored one needs its next number for the
        # binary logs that are replayed.
        if not seen.values["gtid_binlog_pos"]:
            server.session.query("SET STATEMENT sql_log_bin = 1 FOR FLUSH PRIVILEGES")
        if self._waits:
            server.wait_for_standby()
        self._instance.promoted()
        server.set(**required_settings.OF_A_PRIMARY, read_only=0)

    def _succeeded(self, past: Past) -> Past | None:
        return past if self._server.folder.life.promoted else None

    def _halt(self, past: Past, *, watched: bool) -> Past | None:
        return past
