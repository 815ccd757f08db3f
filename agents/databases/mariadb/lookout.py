"""Watches MariaDB while its keeper rests (`agents.keeper.rest`).

SET GLOBAL causes no event, and it can make a standby writable. So the glances are as frequent as the rounds. But each
is one short query, and needs nothing from the cluster. The probes of disks and commits go on beside them.
"""

from typing import Final

from agents.databases.mariadb.primary import COMMITTING
from agents.databases.mariadb.server import ACCOUNTS, ACCOUNTS_S, Server
from agents.databases.mariadb.session import KEEPER, VARIABLES, Seen
from agents.databases.mariadb.write_watch import WriteWatch
from agents.keeper.alarms import Alarms
from agents.keeper.loop import CALM_S
from agents.sdk import AgentFailure

_VALUES: Final = ", ".join(f"@@global.{name}" for name in (*VARIABLES.split(), "rpl_semi_sync_master_enabled"))
_GLANCE: Final = f"""SELECT CONCAT_WS(' ', {_VALUES}, SUM(user <> 'system user') >= @@global.max_connections,
    GROUP_CONCAT(IF(command IN ('Binlog Dump', 'Slave_IO', 'Slave_SQL') OR user <> '{KEEPER}' AND state IN {COMMITTING},
        CONCAT_WS(' ', id, state), NULL) ORDER BY id)) seen FROM information_schema.processlist"""


class MariadbLookout:
    """`seen`: the last round's look. `writes`: that of a primary."""

    glance_s = CALM_S

    def __init__(self, server: Server) -> None:
        self.alarms = Alarms()
        self.seen: Seen | None = None
        self.writes: WriteWatch | None = None
        self._server = server
        self._expected: object = None
        self._accounts: tuple[object, float] = None, -ACCOUNTS_S

    def set_alarms(self) -> None:
        """There are none. The probes write in the same folder as the clients, and the glances miss nothing."""
        self._expected = self._glance()

    def is_unchanged(self) -> bool:
        try:
            return self._glance() == self._expected
        except TimeoutError:
            self._server.note_hang()
        except AgentFailure, OSError:
            pass  # The next round says why.
        return False

    def _glance(self) -> object:
        assert self.seen is not None
        server, now_s = self._server, self._server.clock.steady_s()
        with server.asking():
            rows = server.session.query(_GLANCE)
        if now_s > self._accounts[1] + ACCOUNTS_S:
            self._accounts = server.session.query(ACCOUNTS), now_s
        server.disks.look(self.seen.values["log_bin_basename"], self.seen.values["tmpdir"])
        disks = server.disks.vital, server.disks.other, server.folder.has_database()
        return rows, self._accounts[0], disks, self.writes and self.writes.glance()
