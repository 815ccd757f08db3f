"""ocf:vigil:MariaDB with real servers: what clients log on a standby, and which of it costs a new copy."""

import os
import shutil
from unittest import mock

import pymysql
import pytest
from bare_mariadb import copies, group_of, kept, session, write_unseen

from agents.databases.mariadb.session import Session

pytestmark = [
    pytest.mark.integration,
    pytest.mark.needs("root", "mariadbd", "mariadb-backup"),
    pytest.mark.timeout(900),
]


@pytest.fixture(scope="module")
def shared():
    with group_of() as group:
        group.begin()
        group.roles[0].sql("CREATE TABLE app.parts (n int) PARTITION BY HASH (n) PARTITIONS 2")
        group.whole()
        yield group


@pytest.fixture
def pair(shared):
    """Provide a pair that has to heal without a new copy."""
    before = copies(shared)
    yield shared
    shared.maintenance = False
    shared.whole()
    assert copies(shared) == before, shared.roles[1].log[-6000:]
    assert len({node.sql("SELECT @@gtid_binlog_pos") for node in shared}) == 1


def await_copy_beside_kept_data(group):
    standby = group.roles[1]
    group.until(lambda: kept(standby))
    group.whole()
    shutil.rmtree(*kept(standby))


def logs(node):
    return sorted(node.data.glob("vigil-bin.[0-9]*[0-9]"))


@pytest.mark.parametrize(
    "statements",
    [
        "FLUSH PRIVILEGES",
        "USE app; flush tables; FLUSH LOGS; FLUSH STATUS; FLUSH HOSTS; FLUSH USER_RESOURCES; FLUSH SLOW LOGS",
        "ANALYZE TABLE app.t PERSISTENT FOR ALL; OPTIMIZE TABLE app.t; ALTER TABLE app.parts ANALYZE PARTITION p0",
        "SET gtid_domain_id = 7; FLUSH PRIVILEGES",
    ],
)
@pytest.mark.parametrize("writes", [0, 2])
def test_a_statement_that_changes_no_data_leaves_the_standby_entitled(pair, statements, writes):
    standby, record = pair.roles[1], pair.record
    standby.sql(statements, unseen=True)
    if writes:
        write_unseen(pair, writes)
    pair.whole()
    assert pair.record == record


@pytest.mark.parametrize("first", ["DO 0", "STOP SLAVE"])
def test_a_failover_has_the_row_whose_number_the_statement_has_taken(pair, first):
    old, new = pair.roles
    new.sql("FLUSH PRIVILEGES", unseen=True)
    write_unseen(pair)
    old.crash()
    new.sql(first, unseen=True)
    new.start()
    new.promote()
    assert pair.has_all(new)
    old.start()


@pytest.mark.extended
def test_a_backup_delays_the_replay_but_not_the_failover(pair):
    old, new = pair.roles
    with session(new) as backup:
        backup.query("BACKUP STAGE START")
        new.sql("FLUSH PRIVILEGES")
        pair.write()
        pair.until(lambda: "a client has logged" in new.sight.problem)
        old.crash()
        new.promote()
    assert pair.has_all(new)
    old.start()


def test_a_reader_keeps_its_snapshot(pair):
    with session(pair.roles[1]) as reader:
        reader.begin()
        rows = reader.query("SELECT * FROM app.t")
        pair.roles[1].sql("FLUSH PRIVILEGES")
        pair.whole()
        assert reader.query("SELECT * FROM app.t") == rows


def test_maintenance_leaves_the_log_alone(pair):
    standby, pair.maintenance = pair.roles[1], True
    state = standby.sql("FLUSH PRIVILEGES; SELECT @@gtid_binlog_state")
    pair.write()
    pair.until(lambda: standby.condition == "recovering")
    assert standby.sql("SELECT @@gtid_binlog_state") == state


@pytest.mark.extended
@pytest.mark.parametrize("workers", [4, 0])
def test_statements_amid_replicated_commits_lose_and_repeat_no_row(shared, workers):
    pair, before = shared, copies(shared)
    primary, standby = pair.roles
    standby.sql(f"STOP SLAVE; SET GLOBAL slave_parallel_threads = {workers}")
    for _ in range(3):  # The keeper has to see the replication idle.
        pair.whole()
    rows = range(pair.rows + 1, pair.rows + 1501)
    pair.rows = rows[-1]
    with primary.begin_sql(";".join(f"INSERT INTO app.t VALUES ({each})" for each in rows)) as writer:
        while writer.poll() is None:
            if copies(pair) == before:
                standby.says("FLUSH PRIVILEGES")
            pair.until(lambda: True)
    assert writer.returncode == 0
    pair.whole()
    assert workers or copies(pair) == before  # One of several workers may get past the statement.
    for folder in kept(standby):
        shutil.rmtree(folder)


@pytest.mark.extended
def test_a_standby_that_has_replicated_past_the_statement_is_copied(shared):
    standby = shared.roles[1]
    standby.sql("SET GLOBAL gtid_strict_mode = 0; FLUSH PRIVILEGES", unseen=True)
    write_unseen(shared, 2)
    position = shared.roles[0].sql("SELECT @@gtid_binlog_pos", unseen=True)
    standby.sql(f"DO MASTER_GTID_WAIT('{position}')", unseen=True)
    await_copy_beside_kept_data(shared)
    assert "has gone on behind it" in standby.log


@pytest.mark.extended
@pytest.mark.parametrize("last", ["BACKUP STAGE BLOCK", "RESET MASTER", "SET GLOBAL gtid_binlog_state"])
def test_the_next_keeper_finishes_a_reset(pair, last):
    primary, standby = pair.roles
    before, query = logs(standby), Session.query

    def end_after_it(self, statement, *values):
        rows = query(self, statement, *values)
        if statement.startswith(last):
            self.close()
            raise SystemExit
        return rows

    standby.sql("FLUSH PRIVILEGES", unseen=True)
    with mock.patch.object(Session, "query", end_after_it), pytest.raises(SystemExit):
        pair.until(lambda: False)
    standby.start()
    pair.until(lambda: standby.sql("SELECT @@gtid_binlog_pos") == primary.sql("SELECT @@gtid_binlog_pos"))
    assert logs(standby)[: len(before)] == before


def test_root_can_log_nothing_during_the_reset(pair):
    standby, query = pair.roles[1], Session.query
    writes = ["INSERT INTO app.t VALUES (-1)", "CREATE DATABASE own", "CREATE USER own", "TRUNCATE app.t"]

    def write_first(self, statement, *values):
        while statement.startswith("RESET MASTER") and writes:
            with pytest.raises(pymysql.OperationalError, match="Lock wait timeout"):
                client.query(writes.pop())
        return query(self, statement, *values)

    with session(standby) as client, mock.patch.object(Session, "query", write_first):
        client.query("SET lock_wait_timeout = 0")
        client.query("FLUSH PRIVILEGES")
        pair.until(lambda: not writes)


def test_the_binary_logs_stay_for_a_restore_until_they_expire(pair):
    standby = pair.roles[1]
    for _ in range(2):
        pair.whole()
        standby.sql("FLUSH PRIVILEGES")
    pair.whole()
    standby.shell("mariadb-binlog --no-defaults --skip-gtid-strict-mode data/vigil-bin.[0-9]*[0-9] > replay")
    replay = (standby.home / "replay").read_text(errors="replace")
    assert [replay.count(f"VALUES ({pair.rows - back})") for back in range(3)] == [1, 1, 1]
    assert float(standby.sql("SELECT @@expire_logs_days")) == 10
    oldest, *others = logs(standby)
    for each in (oldest, others[-1]):
        os.utime(each, (0, 0))
    standby.start()
    pair.until(lambda: not oldest.exists())
    assert logs(standby) == others


@pytest.mark.extended
def test_a_standby_installs_the_plugin_that_a_new_account_needs(pair):
    primary, standby = pair.roles
    primary.sql("INSTALL SONAME 'auth_ed25519'; CREATE USER ed IDENTIFIED VIA ed25519 USING PASSWORD('x')")
    pair.whole()
    assert standby.sql("SELECT plugin FROM mysql.user WHERE user = 'ed'") == "ed25519"


@pytest.mark.extended
@pytest.mark.parametrize(
    "write",
    [
        "INSERT INTO app.t VALUES (-1)",
        "CREATE DATABASE own; FLUSH LOGS; DO SLEEP(2); PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY",
        "SET server_id = 5; INSERT INTO app.t VALUES (-1); SET server_id = @@global.server_id",
    ],
)
def test_a_write_between_harmless_statements_is_kept(shared, write):
    shared.roles[1].sql(f"FLUSH PRIVILEGES; {write}; FLUSH PRIVILEGES", unseen=True)
    await_copy_beside_kept_data(shared)
    assert shared.roles[1].sql("SHOW DATABASES LIKE 'own'") == ""


@pytest.mark.parametrize("domain", [0, 5])
def test_a_write_under_another_server_id_is_found_without_a_commit_of_the_primary(shared, domain):
    standby = shared.roles[1]
    standby.sql(f"SET gtid_domain_id = {domain}, server_id = 77; DELETE FROM app.t", unseen=True)
    await_copy_beside_kept_data(shared)
    assert shared.has_all(standby)


def test_the_primary_may_log_under_any_server_id(pair):
    with pair.roles[0].begin_sql("SET gtid_domain_id = 6, server_id = 78;" + "FLUSH PRIVILEGES;" * 300) as writer:
        pair.until(lambda: writer.poll() is not None)
    assert writer.returncode == 0


def test_a_write_just_before_the_lock_is_kept(shared):
    standby, query = shared.roles[1], Session.query

    def write_first(self, statement, *values):
        if statement == "BACKUP STAGE START":
            client.query("INSERT INTO app.t VALUES (-1)")
        return query(self, statement, *values)

    with session(standby) as client, mock.patch.object(Session, "query", write_first):
        client.query("FLUSH PRIVILEGES")
        await_copy_beside_kept_data(shared)
    assert shared.has_all(standby)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("engine", "change", "workers"),
    [
        ("InnoDB", "ALTER TABLE app.a ADD INDEX (n)", 0),
        ("InnoDB", "RENAME TABLE app.a TO app.c, app.b TO app.a, app.c TO app.b", 4),
        ("InnoDB", "INSERT INTO app.a VALUES (1)", 0),
        ("MyISAM", "INSERT INTO app.a VALUES (1)", 0),
        ("MyISAM", "INSERT INTO app.a VALUES (1)", 4),
    ],
)
def test_a_change_that_the_statement_has_overtaken_takes_effect_once(shared, engine, change, workers):
    primary, standby = shared.roles
    standby.sql(f"STOP SLAVE; SET GLOBAL slave_parallel_threads = {workers}")
    primary.sql(f"CREATE TABLE app.a (n int) ENGINE={engine}; CREATE TABLE app.b (m int)")
    shared.whole()
    with session(standby) as client:
        client.query("LOCK TABLES app.a READ")
        primary.sql(change)
        shared.until(lambda: " lock" in standby.sql("SHOW PROCESSLIST"))
        standby.sql("FLUSH PRIVILEGES")
    shared.whole()
    assert len({node.sql("SHOW CREATE TABLE app.a; SELECT * FROM app.a") for node in shared}) == 1
    primary.sql("DROP TABLE app.a, app.b")
    shared.whole()
    for folder in kept(standby):
        shutil.rmtree(folder)


@pytest.mark.extended
def test_two_standbys_that_flush_their_relay_logs_go_on_after_a_power_cut_of_all():
    with group_of(3) as group:
        for node in group:
            node.configure("sync_relay_log = 1")
        group.begin()
        old, behind, ahead = group
        group.until(lambda: old.sql("SHOW STATUS LIKE 'Rpl_semi_sync_master_clients'").endswith(" 2"))
        behind.sql("STOP SLAVE IO_THREAD", unseen=True)
        ahead.sql("STOP SLAVE SQL_THREAD", unseen=True)
        write_unseen(group, 3)
        for node in group:
            node.lose_power()
        behind.start()
        ahead.start()
        behind.promote()
        group.until(lambda: group.has_all(behind))
        old.start()
        group.whole()
        assert copies(group) == 2


@pytest.mark.extended
def test_kept_data_can_be_put_back_if_the_primary_is_lost_during_the_copy():
    with group_of() as group:
        group.begin()
        primary, standby = group
        standby.sql("CREATE DATABASE own", unseen=True)
        group.until(standby.server.folder.unfinished.exists)
        primary.crash()
        standby.stop()
        standby.shell(f"mkdir before; mv data/* before; cp -a {kept(standby)[0]}/* data; rm data/vigil-stamp")
        standby.attributes["db-take-over"] = "restore"
        standby.start()
        standby.promote()
        assert group.has_all(standby)
