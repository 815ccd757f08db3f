"""Planned work on real databases loses no acknowledged write. The databases are the judges, not Vigil's status."""

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from conftest import LabCluster, make_labs

from crm.shell.lab import cluster

pytestmark = [pytest.mark.extended, pytest.mark.integration, pytest.mark.needs("root", "namespaces", "nft")]

POWER = """
property stonith-enabled=true stonith-action=off
primitive power stonith:fence_vigil_lab params ip={address} ipport={port} pcmk_host_list="n1 n2"
op_defaults timeout=120s
clone dbs db meta promotable=true notify=true
clone delays delay
"""
# The meter's own monitor never comes in these tests. So each command has to measure by itself.
REDIS = """
primitive db ocf:heartbeat:redis params config=/etc/db.conf \\
    op monitor interval=60s role=Promoted op monitor interval=61s role=Unpromoted
primitive delay ocf:vigil:Replication params resource=db service=redis password=example op monitor interval=1h
"""
REDIS_FILE = """bind 0.0.0.0
dir /var/lib/redis
repl-diskless-sync-delay 0
requirepass example
masterauth example
"""
CLI = "REDISCLI_AUTH=example redis-cli"
MARIADB = """
primitive db ocf:heartbeat:mariadb params binary=/usr/sbin/mariadbd config=/etc/my.cnf datadir=/srv/db \\
    pid=/run/mysqld/mysqld.pid socket=/run/mysqld/mysqld.sock log=/var/log/mysql/db.log node_list="n1 n2" \\
    replication_user=copy replication_passwd=example test_user=copy test_passwd=example \\
    op monitor interval=30s role=Promoted op monitor interval=5s role=Unpromoted
primitive delay ocf:vigil:Replication params resource=db service=mariadb user=watch password=example \\
    op monitor interval=5s
"""
MARIADB_DATA = r"""
id mysql || useradd -r mysql
install -d -o mysql -g mysql /srv/db /srv/tmp /var/log/mysql /run/mysqld
printf '%s\n' [mysqld] server_id={number} tmpdir=/srv/tmp log_bin=bin relay_log=relay skip_name_resolve \
    innodb_log_file_size=8M innodb_buffer_pool_size=16M > /etc/my.cnf
cat > /srv/first.sql <<END
flush privileges;
create database app;
grant all on *.* to copy@'%' identified by 'example', copy@localhost identified by 'example';
grant replication client, slave monitor on *.* to watch@localhost identified by 'example';
END
mariadb-install-db --defaults-file=/etc/my.cnf --user=mysql --datadir=/srv/db --skip-test-db --extra-file=/srv/first.sql
rm -f /srv/db/bin.*
echo 'create table app.t (i int); set global gtid_slave_pos=@@gtid_binlog_pos; shutdown;' | sed 's/; /;\n/g' > /srv/first.sql
mariadbd --defaults-file=/etc/my.cnf --user=mysql --datadir=/srv/db --server-id=1 --skip-networking \
    --socket=/run/mysqld/mysqld.sock --init-file=/srv/first.sql
"""


class Pair:
    """Two nodes with a database. `writable`: a command that succeeds where the database accepts writes."""

    def __init__(self, lab: LabCluster, writable: str, port: int) -> None:
        self.lab, self._writable, self._port = lab, writable, port

    def load(self, text: str) -> None:
        self.lab.configure(text + POWER.format(address=self.lab.lab.power_address, port=self.lab.lab.power_port()))

    def run(self, node: str, script: str) -> subprocess.CompletedProcess[str]:
        return cluster.run(self.lab.lab, node, ["bash", "-ec", script], input="", text=True, capture_output=True)

    def sh(self, node: str, script: str) -> str:
        ended = self.run(node, script)
        assert ended.returncode == 0, f"{script}: {ended.stdout}{ended.stderr}"
        return ended.stdout.strip()

    def is_primary(self, node: str) -> bool:
        return self.run(node, self._writable).returncode == 0

    def roles(self) -> tuple[str, str]:
        """Return the primary and the standby, once the cluster is idle."""
        self.lab.wait(lambda: any(map(self.is_primary, self.lab.lab.nodes)), "there is no primary")
        self.lab.wait_idle("n1")
        (primary,) = filter(self.is_primary, self.lab.lab.nodes)
        return primary, self.lab.other(primary)

    def stall(self, node: str) -> None:
        """Drop the changes that a standby should get. Its connection stays, so it believes that it follows."""
        chain = "add chain ip stall in { type filter hook input priority 0; }"
        self.sh(node, f"nft 'add table ip stall; {chain}; add rule ip stall in iif != lo tcp sport {self._port} drop'")

    def resume(self, node: str) -> None:
        self.sh(node, "nft delete table ip stall")

    def standby(self) -> dict[str, Any]:
        found: list[dict[str, Any]] = json.loads(self.run("n1", "crm status --json").stdout)["standbys"]
        return found[0] if found else {}

    def constraints(self) -> int:
        return self.sh("n1", "cibadmin -Q -o constraints").count("<rsc_")


@pytest.mark.needs("redis-server", "ocf:heartbeat:redis")
class TestRedis:
    @pytest.fixture(scope="class")
    @staticmethod
    def pair() -> Iterator[Pair]:
        with make_labs() as make:
            made = Pair(make(), f"{CLI} role | grep -x master", 6379)
            for node in made.lab.lab.nodes:
                made.sh(node, f"echo '{REDIS_FILE}' > /etc/db.conf; chmod 644 /etc/db.conf")
            made.load(REDIS)
            made.lab.wait_idle("n1")
            yield made

    def test_a_move_of_the_primary_leaves_no_constraint(self, pair: Pair) -> None:
        old, new = pair.roles()
        for words, roles in ((f"dbs {new}", (new, old)), ("dbs", (old, new))):
            move = f"crm --wait resource move {words}"  # It is refused until the standby has caught up.
            pair.lab.wait(lambda move=move: pair.run(old, move).returncode == 0, "the primary does not move")
            assert pair.constraints() == 0 and pair.roles() == roles

    def test_a_switch_right_after_a_burst_of_writes_keeps_them(self, pair: Pair) -> None:
        old, new = pair.roles()
        pair.sh(old, "crm resource switchover dbs")
        assert pair.roles() == (new, old) and pair.standby()["progress"] == "follows"

        pair.stall(old)
        assert pair.sh(new, f"seq -f 'set key%g x' 200 | {CLI} | grep -c OK") == "200"
        assert "master_link_status:up" in pair.sh(old, f"{CLI} info replication")
        for command in (f"crm resource move dbs {old}", "crm_standby -v on", "crm resource switchover dbs --timeout 1"):
            refused = pair.run(new, command)
            assert refused.returncode != 0 and f"{old} is up to 60 s behind" in refused.stderr, command
        assert pair.standby()["lag_bytes"] > 200 * len("set key1 x")
        assert pair.roles() == (new, old) and pair.constraints() == 0

        pair.resume(old)
        pair.sh(new, f"crm resource switchover dbs {old}")
        assert pair.roles() == (old, new) and pair.constraints() == 0
        assert pair.sh(old, f"{CLI} keys 'key*' | wc -l") == "200"

    def test_a_switchover_under_load_keeps_each_acknowledged_write(self, pair: Pair) -> None:
        old, new = pair.roles()
        writer = f"{CLI} -r -1 -i 0.002 incr count > /run/acknowledged 2>&1 &"
        pair.sh(old, f"{writer} crm resource switchover dbs; kill $! || true")
        acknowledged = int(pair.sh(old, "grep -x '[0-9]*[0-9]' /run/acknowledged | tail -n 1"))
        assert pair.roles() == (new, old)
        assert int(pair.sh(new, f"{CLI} get count")) >= acknowledged > 0

    @pytest.mark.parametrize("crashes", [False, True], ids=["calm", "the crm dies"])
    def test_an_edit_beside_a_link_that_has_just_stalled_loses_no_write(self, pair: Pair, crashes: bool) -> None:
        old, new = pair.roles()
        pair.sh(old, f"crm resource switchover dbs; {CLI} -h {new} del orders")
        old, new = new, old
        pair.stall(new)
        pair.sh(old, f"{CLI} -r -1 -i 0.01 incr orders > /run/acknowledged 2>&1 & echo $! > /run/writer")
        pair.sh(old, f"crm --force configure location there dbs role=Promoted inf: {new}")
        if crashes:
            pair.lab.wait(lambda: not pair.is_primary(old), "the primary is not demoted")
            pair.lab.kill(old, "crm")
        pair.lab.wait(lambda: "needs=" in pair.sh(old, "cibadmin -Q -o crm_config"), "the standby is not barred")
        assert pair.roles() == (old, new)
        pair.sh(old, "kill $(cat /run/writer) || true")
        acknowledged = int(pair.sh(old, "grep -x '[0-9]*[0-9]' /run/acknowledged | tail -n 1"))
        assert int(pair.sh(old, f"{CLI} get orders")) >= acknowledged > 0

        pair.resume(new)
        pair.sh(old, "crm --force configure delete there; crm resource switchover dbs")
        assert pair.roles() == (new, old) and int(pair.sh(new, f"{CLI} get orders")) >= acknowledged

    def test_an_update_of_the_primary_waits_for_both_copies(self, pair: Pair) -> None:
        old, new = pair.roles()
        pair.stall(new)
        pair.sh(old, f"{CLI} set before-update yes")
        refused = pair.run(old, f"crm cluster update {old} --run true --timeout 1 --force")
        assert f"{old} was not touched" in refused.stderr and pair.roles() == (old, new)
        pair.resume(new)
        pair.sh(old, f"crm cluster update {old} --run true")
        assert [pair.sh(node, f"{CLI} get before-update") for node in (old, new)] == ["yes", "yes"]

    def test_a_measurement_with_the_same_result_is_no_event(self, pair: Pair) -> None:
        nodes = pair.roles()
        with cluster.api(pair.lab.lab, "n1") as client:

            def after_measuring() -> tuple[object, object]:
                for node in nodes:
                    client.call("replication.measure", resource="delay", node=node)
                client.call("wait")
                return client.call("status")["version"], client.call("events.recent")["events"][-1]

            assert after_measuring() == after_measuring()

    def test_a_meter_that_cannot_log_in_says_so_and_stops_a_switch(self, pair: Pair) -> None:
        primary, standby = pair.roles()
        pair.sh(primary, "crm --wait resource param delay delete password")
        assert "NOAUTH" in pair.run(primary, "crm cluster health").stdout
        assert "cannot be measured" in pair.run(primary, f"crm resource move dbs {standby} --promoted").stderr
        assert pair.roles() == (primary, standby)
        pair.sh(primary, "crm --wait resource param delay set password example")


@pytest.mark.needs("mariadbd", "mariadb", "bc", "ocf:heartbeat:mariadb")
class TestMariadb:
    @pytest.fixture(scope="class")
    @staticmethod
    def pair() -> Iterator[Pair]:
        with make_labs() as make:
            made = Pair(make(), "mariadb -Ne 'select @@read_only' | grep -x 0", 3306)
            for number, node in enumerate(made.lab.lab.nodes, 1):
                made.sh(node, MARIADB_DATA.format(number=number))
            made.load(MARIADB)
            made.lab.wait(lambda: made.standby().get("progress") == "follows", "the standby does not follow")
            yield made

    def test_a_switchover_lasts_without_a_constraint(self, pair: Pair) -> None:
        old, new = pair.roles()
        pair.sh(old, "mariadb -e 'insert into app.t values (-1)'; crm resource switchover dbs")
        pair.sh(old, "crm_resource --force-check -r db")  # This is when the agent would elect another primary.
        assert pair.roles() == (new, old) and pair.constraints() == 0
        assert pair.sh(new, "mariadb -Ne 'select count(*) from app.t where i < 0'") == "1"

    def test_an_edit_beside_a_link_that_has_just_stalled_loses_no_write(self, pair: Pair) -> None:
        old, new = pair.roles()
        pair.lab.wait(lambda: pair.standby().get("progress") == "follows", "the standby does not follow")
        # No monitor may see the stall before the switch does.
        pair.sh(old, "crm --force --wait configure set delay.monitor.interval 1h")
        pair.stall(new)
        pair.sh(old, "mariadb -e 'set global rpl_semi_sync_master_timeout = 1; insert into app.t values (0)'")
        pair.sh(old, f"crm --force configure location there dbs role=Promoted inf: {new}")
        pair.lab.wait(lambda: "needs=" in pair.sh(old, "cibadmin -Q -o crm_config"), "the standby is not barred")
        assert pair.roles() == (old, new)

        pair.resume(new)
        pair.sh(old, "crm --force configure set delay.monitor.interval 5s")
        pair.lab.wait(lambda: pair.is_primary(new), "the switch does not follow when the standby has caught up")
        assert pair.sh(new, "mariadb -Ne 'select count(*) from app.t where i = 0'") == "1"
        pair.sh(old, "crm --force --wait configure delete there")

    def test_a_move_does_not_promote_its_node_with_old_data_after_a_crash(self, pair: Pair) -> None:
        other, preferred = pair.roles()
        pair.sh(other, f"crm resource move dbs {preferred} forever --wait")
        assert pair.roles() == (preferred, other)
        pair.lab.ask("crash", node=preferred)
        pair.lab.wait(lambda: pair.is_primary(other), "the standby does not take over")
        pair.lab.wait_idle(other)
        pair.sh(other, "mariadb -e 'set global rpl_semi_sync_master_timeout = 1'")
        pair.sh(other, "seq -f 'insert into app.t values (%g);' 100 | mariadb")

        pair.lab.ask("power-on", node=preferred)
        pair.lab.wait_formed()
        pair.lab.wait(lambda: pair.standby().get("node") == other, "the move does not apply after the node caught up")
        assert pair.roles() == (preferred, other)
        assert pair.sh(preferred, "mariadb -Ne 'select count(*) from app.t where i > 0'") == "100"
        pair.sh(other, "crm --force --wait resource clear dbs")

    @pytest.mark.needs("mariadb-backup")
    @pytest.mark.timeout(900)
    def test_the_recipe_changes_over_to_our_agent_without_a_copy(self, pair: Pair) -> None:
        old, new = pair.roles()
        page = (Path(__file__).parents[3] / "docs/recipes/mariadb.md").read_text()
        script = page.rpartition("```sh\n")[2].partition("```")[0].replace("db-copies", "dbs").replace("db-del", "del")
        script = script.replace("/var/lib/mysql", "/srv/db").replace("/etc/mysql/vigil.cnf", "/etc/my.cnf")
        pair.sh(old, f"mariadb -e 'create table app.before select 7 n'\n{script}")
        pair.lab.wait(lambda: pair.standby().get("progress") == "current", "the standby is not entitled")
        pair.sh(old, "crm resource switchover dbs")
        assert pair.roles() == (new, old) and pair.sh(new, "mariadb -Ne 'select n from app.before'") == "7"
        assert not any("copy from" in pair.sh(node, "cat /var/log/mysql/vigil-db.log") for node in (old, new))
