"""What a database administrator does to MariaDB. None of it may lose a write that a client was told of."""

from data_faults.administrator import MAINTENANCE, Administrator

DATA = "/var/lib/mysql"
KEPT = f"{DATA}.aside-*"
_CLOSE = "nft 'table ip closed { chain in { type filter hook input priority 0; tcp dport 3306 drop; }; }'"
_STOP = "mariadb-admin shutdown; while pgrep -x -r R,S,D mariadbd; do sleep 0.5; done"
_BY_HAND = "mariadb -e 'CREATE DATABASE by_hand'"
_TOLD = f"until test -d {KEPT}/by_hand && crm status --json | grep -q data-kept-aside; do sleep 1; done"
_BACK_UP = """rm -rf /srv/backup; mariadb-backup --backup --user=root --target-dir=/srv/backup 2>/srv/backup.log
    mariadb-backup --prepare --target-dir=/srv/backup 2>>/srv/backup.log"""
_PUT_BACK = f"""find {DATA} -mindepth 1 -delete; mariadb-backup --move-back --datadir={DATA} --target-dir=/srv/backup 2>>/srv/backup.log
    chown -R mysql: {DATA}; rm -rf /srv/backup"""
_CRM = "crm --force --wait"


class MariadbAdministrator(Administrator):
    tidy = f"rm -rf {KEPT} {DATA}.before-vigil.*"

    def restart_by_hand(self, node: str) -> None:
        start = "setsid mariadbd --user=mysql >/dev/null 2>&1 & until mariadb -e 'DO 1'; do sleep 1; done"
        self._on(node, f"{MAINTENANCE} on; {_STOP}; {start}")
        self._on(node, f"test $(mariadb -Ne 'SELECT @@read_only + 0') = 1; {MAINTENANCE} off")

    def promote_by_hand(self, node: str) -> None:
        """Keep the clients away meanwhile. The keeper needs a moment to make the server read-only again."""
        promote = "mariadb -e 'STOP SLAVE; RESET SLAVE ALL; SET GLOBAL read_only = 0' || true"
        closed = "until test $(mariadb -Ne 'SELECT @@read_only + 0') = 1; do sleep 0.5; done"
        self._on(self._primary, f"{MAINTENANCE} on; {_STOP}")
        self._on(node, f"{_CLOSE}; {promote}; {closed}; nft delete table ip closed; {MAINTENANCE} off")

    def write_as_root(self, node: str) -> None:
        self._on(node, f"{_BY_HAND}; {_TOLD}")

    def stop_replication(self, node: str) -> None:
        self._on(node, "mariadb -e 'STOP SLAVE'")

    def break_replication(self, node: str) -> None:
        self._on(node, "mariadb -e 'SET sql_log_bin = 0; CREATE DATABASE by_hand; DROP TABLE app.writes'")
        self._on(node, _TOLD)

    def purge_logs(self, node: str) -> None:
        purge = "FLUSH LOGS; DO SLEEP(2); PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY"
        self._on(self._primary, f"{_CRM} node standby {node}; sleep 2; mariadb -e '{purge}'; {_CRM} node online {node}")

    def change_password(self) -> None:
        change = "ALTER USER vigil_replication IDENTIFIED BY 'other'; KILL USER vigil_replication"
        self._on(self._primary, f'mariadb -e "{change}"; crm resource secret db set password new-$RANDOM')

    def use_myisam(self) -> None:
        warned = "crm status --json | grep -q durability-lowered"
        self._on(
            self._primary,
            f"""mariadb -e 'CREATE OR REPLACE TABLE app.m ENGINE=MyISAM SELECT 1 n'; until {warned}; do sleep 1; done
            mariadb -e 'ALTER TABLE app.m ENGINE=InnoDB'; while {warned}; do sleep 1; done""",
        )

    def query(self, node: str) -> None:
        hold = "setsid mariadb -e 'LOCK TABLES app.writes READ; DO SLEEP(20)' >/dev/null 2>&1 &"
        self._on(node, f"{hold} until mariadb -e 'SHOW PROCESSLIST' | grep -q 'User sleep'; do sleep 1; done")

    def restore(self) -> None:
        """Keep the clients away, so that the backup has all their writes."""
        close = _CLOSE.replace("tcp dport", "ip saddr != { '$peers' } tcp dport")
        peers = "peers=$(for n in $(crm_node -p); do getent ahostsv4 $n | awk '{print $1; exit}'; done | paste -sd,)"
        self._on(
            self._primary,
            f"""{peers}; {close}; {_BACK_UP}; {_CRM} resource stop db-copies; {_PUT_BACK}; nft delete table ip closed
            crm --force database restore db {self._primary}""",
        )

    def restore_unasked(self, node: str) -> None:
        put_back = f"{_PUT_BACK}; sync -f {DATA}"
        start = "crm --force resource start db-copies; crm cluster wait"  # It may rightly get no primary.
        self._on(node, f"{_BACK_UP}; {_CRM} resource stop db-copies; {put_back}; {start}")
