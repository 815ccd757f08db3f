"""Lets the driver burden MariaDB: long statements, killed commits, used-up connections and a slow keeper."""

import time
from collections.abc import Callable

from recording import Write

from data_faults import stores
from data_faults.mariadb_administrator import KEPT
from data_faults.services import MAX_CONNECTIONS
from data_faults.site import Site
from data_faults.trial import Check, Trial, Wrong, await_none

STATEMENT_S, SHORT_PROMOTION_S = 30, 10
_SLOW = "/run/slow-keeper"
_SLOW_DOWN = f"""touch {_SLOW}; keeper=$(pgrep -f 'agents.databases.mariadb.keepe[r]')
    while [ -e {_SLOW} ] && kill -STOP $keeper; do sleep 0.6; kill -CONT $keeper; sleep 0.02; done >/dev/null 2>&1 &"""
_COMMITS = f"FROM information_schema.processlist WHERE user = '{stores.USER}' AND info LIKE 'insert%' AND time_ms > 300"
_KILL = f"""for try in $(seq 20); do sleep 0.2; waiting=$(mariadb -Ne "SELECT query_id {_COMMITS}"); [ -z "$waiting" ] || break; done
    for id in $waiting; do mariadb -e "KILL QUERY ID $id" || true; done"""
_READ_KEPT = f"""rm -f /var/tmp/kept-*; for folder in {KEPT}; do [ -d $folder/app ] || continue
    echo "SELECT k INTO OUTFILE '/var/tmp/kept-$RANDOM' FROM app.writes;" |
    mariadbd --no-defaults --user=mysql --bootstrap --innodb-log-file-size=16M --tmpdir=/var/tmp --datadir=$folder
    done >&2; cat /var/tmp/kept-*"""


class MariadbTrial(Trial):
    """A row may be missing only if its commit was killed. It has to be in kept data then, and health has to say so."""

    def __init__(self, site: Site, line: str) -> None:
        super().__init__(site, line)
        self._kills: list[tuple[float, float]] = []

    def _actions(self) -> dict[str, Callable[..., object]]:
        return super()._actions() | {
            "long-statement": self._long_statement,
            "shorten-promotion": self._shorten_promotion,
            "kill-commits": self._kill_commits,
            "use-up-connections": self._use_up_connections,
            "slow-keeper": self._slow_keeper,
        }

    def _long_statement(self, node: str) -> None:
        seconds = f"SLEEP(IF(@@hostname = '{node}', {STATEMENT_S}, 0))"
        statements = "CREATE TABLE IF NOT EXISTS slow (a INT); SET binlog_format = STATEMENT; INSERT INTO slow VALUES"
        self._script(self._nodes[0], f'mariadb app -e "{statements} ({seconds})"')

    def _shorten_promotion(self) -> None:
        shown = self._site.lab.lab.shared / "db.crm"
        load = "crm --force --wait configure load update"
        change = f"sed -E 's/(op promote[^\\\\]*timeout=)[0-9a-z]+/\\1{SHORT_PROMOTION_S}s/' {shown}"
        self._script(self._nodes[0], f"crm configure show db > {shown}; {change} | {load} -")
        self._script(self._nodes[0], f"crm configure show db | grep 'promote.*timeout={SHORT_PROMOTION_S}s'")
        self._afterwards.append(f"{load} {shown}")

    def _kill_commits(self) -> None:
        for node in self._nodes[1:]:
            self._site.lag(node)
        began = time.time()
        self._script(self._nodes[0], _KILL)
        self._kills.append((began, time.time()))

    def _use_up_connections(self, node: str) -> None:
        clients, since = self._site.clients, time.time()
        self._site.remedies.append(clients.crowd(node, MAX_CONNECTIONS + 5))

        def left() -> str:
            refused = (each for each in reversed(clients.writes[:]) if "Too many connections" in each.error)
            return "" if any(each.began > since for each in refused) else f"{node} has connections left"

        await_none(self._site, Check.PLANNED, left)

    def _slow_keeper(self, node: str) -> None:
        self._script(node, _SLOW_DOWN)
        self._site.remedies.append(lambda: self._site.run(node, "rm", "-f", _SLOW))

    def _unexcused(self, lost: list[Write]) -> list[Write]:
        killed = [
            each for each in lost if any(each.began < until and since < each.ended for since, until in self._kills)
        ]
        if killed:
            site = self._site
            read = [site.run(node, "bash", "-c", _READ_KEPT) for node in site.nodes]
            self._note("".join(each.stderr for each in read))
            kept = {key for each in read for key in each.stdout.split()}
            if gone := [each for each in killed if each.key not in kept]:
                raise Wrong(Check.LOSS, f"the commit of {gone[0]} was killed, and no kept data have its row")
            untold = "rows are only in kept data, and health does not say so"
            await_none(site, Check.STATUS, lambda: "" if "data-kept-aside" in self._findings() else untold)
        return [each for each in lost if each not in killed]
