"""What a database administrator does to PostgreSQL, with and without the cluster's commands.

None of it may lose an acknowledged write. So the restore gets all WAL, and nobody writes on a copy that was promoted by
hand.
"""

from collections.abc import Callable

DATA = "/var/lib/postgresql/15/main"
_SQL = "runuser -u postgres -- psql -XqtA -v ON_ERROR_STOP=1"
MAINTENANCE = "crm --force --wait resource maintenance db-copies"
_SET = "crm --force --wait database set db"
_QUORUM = "crm --force --wait resource param db set synchronous_standbys"
HANGS = "/run/archive-hangs"
ARCHIVE = f"archive_mode = on\narchive_command = 'while [ -e {HANGS} ]; do sleep 1; done'\n"


class Administrator:
    """`on` runs a script on a node, and raises an exception if it fails."""

    tidy = f"rm -rf {HANGS} {DATA}.aside-*"
    """Ends what a trial has left on a node."""

    def __init__(self, on: Callable[[str, str], object], primary: str) -> None:
        self._on, self._primary = on, primary

    def restart_by_hand(self, node: str) -> None:
        self._on(node, f"{MAINTENANCE} on; pg_ctlcluster 15 main restart; {MAINTENANCE} off")

    def promote_by_hand(self, node: str) -> None:
        self._on(self._primary, f"{MAINTENANCE} on; pg_ctlcluster 15 main stop")
        self._on(node, f"{_SQL} -c 'SELECT pg_promote()' -c CHECKPOINT; {MAINTENANCE} off")

    def change_limits(self) -> None:
        """Lower max_connections, or raise it again."""
        shown = f"{_SQL} -c 'SHOW max_connections'"
        self._on(
            self._primary,
            f"""wanted=$((160 - $({shown}))); crm --force database set db max_connections=$wanted
            crm --force database restart db; test $({shown}) = $wanted""",
        )

    def query(self, node: str) -> None:
        """Hold the replay of a standby back, until a promotion or a stop ends the query."""
        self._on(self._primary, f"{_SET} max_standby_streaming_delay=40s; {_SQL} -c 'CREATE TABLE IF NOT EXISTS r ()'")
        sleeps = f"{_SQL} -c 'SELECT wait_event FROM pg_stat_activity' | grep -q PgSleep"
        self._on(
            node,
            f"until {_SQL} -c 'TABLE r'; do sleep 1; done; "
            f"setsid {_SQL} -c 'SELECT pg_sleep(60), (SELECT count(*) FROM r)' >/dev/null 2>&1 & "
            f"until {sleeps}; do sleep 1; done",
        )
        self._on(self._primary, f"{_SQL} -c 'TRUNCATE r'")

    def hang_archive(self) -> None:
        self._on(self._primary, f"touch {HANGS}; {_SQL} -c 'SELECT pg_switch_wal()'")

    def restore(self) -> None:
        self._on(
            self._primary,
            f"""rm -rf /srv/backup; install -d -o postgres /srv/backup
            runuser -u postgres -- pg_basebackup -N -c fast -D /srv/backup/base
            crm --force --wait resource stop db-copies
            mv {DATA}/pg_wal /srv/backup/wal; rm -r {DATA}; mv /srv/backup/base {DATA}
            install -o postgres /dev/null {DATA}/recovery.signal
            echo "restore_command = 'cp /srv/backup/wal/%f %p 2>/dev/null'" >> {DATA}/postgresql.auto.conf
            crm --force database restore db {self._primary}""",
        )

    def wait_for_any(self) -> None:
        self._on(self._primary, f"{_QUORUM} 1")

    def wait_for_all(self) -> None:
        self._on(self._primary, f"{_QUORUM} 0")

    def copy_anew(self, node: str) -> None:
        self._on(self._primary, f"crm --force database copy db {node}")
