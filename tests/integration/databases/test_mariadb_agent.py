"""ocf:vigil:MariaDB with real servers: accidents at chosen moments, and what an administrator does."""

import shutil
from pathlib import Path

import pytest
from bare_mariadb import group_of

pytestmark = [
    pytest.mark.integration,
    pytest.mark.needs("root", "mariadbd", "mariadb-backup"),
    pytest.mark.timeout(900),
]
WAITS = "SELECT COUNT(*) FROM information_schema.processlist WHERE state LIKE '%semi-sync%'"
BACK_UP = """rm -rf backup; mariadb-backup --defaults-file=$PWD/my.cnf -uroot --backup --target-dir=$PWD/backup
    mariadb-backup --no-defaults --prepare --target-dir=$PWD/backup"""
PUT_BACK = """rm -r data; mariadb-backup --defaults-file=$PWD/my.cnf --copy-back --target-dir=$PWD/backup
    chown -R mysql: data"""


@pytest.fixture(scope="module")
def shared():
    with group_of() as group:
        group.begin()
        yield group


@pytest.fixture
def pair(shared):
    yield shared
    shared.whole()
    for node in shared:
        for folder in kept(node):
            shutil.rmtree(folder)


def kept(node):
    return [each for each in map(Path, node.server.folder.notes.kept) if each.exists()]


def copies(node):
    return node.log.count("vigil: copy from")


def write_unseen(group):
    group.rows += 1
    group.roles[0].sql(f"INSERT INTO app.t VALUES ({group.rows})", unseen=True)


def begin_unconfirmed_write(primary):
    client = primary.begin_sql("INSERT INTO app.t VALUES (-1)")
    while primary.sql(WAITS, unseen=True) != "1":
        assert client.poll() is None
    return client


def test_a_switch_needs_no_new_copy(pair):
    before = sum(map(copies, pair))
    for _ in range(2):
        pair.switch(*pair.roles)
        pair.whole()
    assert sum(map(copies, pair)) == before


def test_a_crashed_primary_takes_back_what_nobody_has_confirmed(pair):
    old, new = pair.roles
    before = copies(old)
    new.sql("STOP SLAVE IO_THREAD", unseen=True)
    with begin_unconfirmed_write(old) as client:
        old.crash()
    assert client.returncode
    old.start()
    new.promote()
    pair.whole()
    assert (copies(old), kept(old)) == (before, [])


def test_a_standby_applies_its_relay_log_before_it_takes_writes(pair):
    old, new = pair.roles
    new.sql("STOP SLAVE SQL_THREAD", unseen=True)
    write_unseen(pair)
    old.crash()
    new.promote()
    assert pair.has_all(new)
    old.start()


@pytest.mark.parametrize("how", ["power cut", "by hand"])
def test_a_standby_that_has_lost_its_relay_log_is_not_promoted(pair, how):
    primary, standby = pair.roles
    standby.sql("STOP SLAVE SQL_THREAD", unseen=True)
    write_unseen(pair)
    primary.crash()
    if how == "power cut":
        standby.lose_power()
        standby.start()
    else:
        standby.sql("STOP SLAVE; START SLAVE", unseen=True)
    pair.until(lambda: standby.condition == "unconfirmed")
    assert "cannot prove that it has every committed row" in standby.ask("promote")
    primary.start()
    primary.promote()


def test_the_primary_goes_on_alone_only_after_the_cluster_has_stored_that(pair):
    primary, standby = pair.roles
    standby.crash()
    with begin_unconfirmed_write(primary) as client:
        assert pair.record.standbys == (standby.name,)
        pair.until(lambda: client.poll() is not None)
    assert (client.returncode, pair.record.standbys) == (0, ())
    primary.sql("DELETE FROM app.t WHERE n < 0")
    standby.start()


def test_a_new_keeper_goes_on_where_the_last_one_was(pair):
    old, new = pair.roles
    old.start()
    pair.whole()
    old.crash()
    new.start()
    new.promote()
    assert pair.has_all(new)
    old.start()


@pytest.mark.parametrize(
    "statements",
    [
        "CREATE DATABASE own",
        "SET gtid_domain_id = 7; CREATE DATABASE own",
        "STOP SLAVE; RESET SLAVE ALL; SET GLOBAL read_only = 0; CREATE DATABASE own",
        "SET sql_log_bin = 0; CREATE DATABASE own; DROP TABLE app.t",
    ],
)
def test_what_root_writes_on_a_standby_is_kept(pair, statements):
    _, standby = pair.roles
    standby.sql(statements, unseen=True)
    pair.write()
    pair.until(lambda: standby.attributes["db-kept"])
    pair.whole()
    assert [(each / "own").is_dir() for each in (*kept(standby), standby.data)] == [True, False]


@pytest.mark.parametrize(
    ("role", "statements"),
    [
        (1, "STOP SLAVE; CHANGE MASTER TO MASTER_DELAY = 3600; START SLAVE"),
        (1, "STOP SLAVE; RESET SLAVE ALL; SET GLOBAL read_only = 0"),
        (1, "STOP SLAVE; SET GLOBAL replicate_ignore_db = 'app'"),
        (0, "SET GLOBAL rpl_semi_sync_master_enabled = 0"),
        (0, "SET GLOBAL rpl_semi_sync_master_timeout = 1, GLOBAL sync_binlog = 0, GLOBAL read_only = 1"),
        (0, "DROP USER vigil_replication, vigil_keeper@localhost; KILL USER vigil_replication"),
        (0, "ALTER USER vigil_replication WITH MAX_USER_CONNECTIONS -1; KILL USER vigil_replication"),
        (0, "CREATE USER vigil_replication@'127.%' IDENTIFIED BY 'other'; KILL USER vigil_replication"),
    ],
)
def test_changes_by_hand_are_set_back(pair, role, statements):
    names = "read_only sync_binlog rpl_semi_sync_master_enabled rpl_semi_sync_master_timeout"
    question, node = "SELECT @@" + ", @@".join(names.split()), pair.roles[role]
    before = node.sql(question), sum(map(copies, pair))
    node.sql(statements, unseen=True)
    pair.whole()
    pair.whole()
    assert (node.sql(question), sum(map(copies, pair))) == before


def test_a_standby_whose_binary_logs_are_purged_is_copied(pair):
    primary, standby = pair.roles
    before = copies(standby)
    standby.stop()
    pair.write()
    primary.sql("FLUSH LOGS")
    purge = "PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY; SHOW BINARY LOGS"
    pair.until(lambda: len(primary.sql(purge).split()) == 2)
    standby.start()
    pair.whole()
    assert copies(standby) == before + 1
    pair.until(lambda: not list(standby.home.glob("data.aside-*")))


def test_a_reset_of_the_binary_log_begins_a_new_era(pair):
    (primary, standby), era = pair.roles, pair.record.era
    standby.stop()
    pair.write()
    primary.sql("KILL USER vigil_replication; DO SLEEP(1); RESET MASTER")
    standby.start()
    pair.whole()
    assert pair.record.era > era


def test_a_restored_backup_is_promoted_only_on_request(pair):
    old, new = pair.roles
    old.shell(BACK_UP)
    rows = pair.rows
    pair.write()
    for asked in (False, True):
        pair.stop()
        old.shell(PUT_BACK)
        if asked:
            old.attributes["db-take-over"], pair.rows = "restore", rows
        else:
            old.start()
            pair.until(lambda: old.says("SELECT 1"))
            assert "restored backup" in old.ask("promote")
        pair.start(old if asked else new)
        pair.whole()
    assert (len(kept(old)), len(kept(new))) == (0, 1)


def test_a_copy_that_has_crashed_with_tables_without_transactions_is_replaced(pair):
    primary, standby = pair.roles
    primary.sql("CREATE TABLE app.m ENGINE=MyISAM SELECT 1 n")
    pair.until(lambda: primary.attributes["db-tables"] == "app.m" and standby.server.folder.life.fragile)
    before = copies(standby)
    standby.crash()
    standby.start()
    pair.whole()
    assert copies(standby) == before + 1
    primary.sql("DROP TABLE app.m")
    pair.until(lambda: not standby.server.folder.life.fragile)


def test_strict_mode_acknowledges_nothing_alone_and_can_still_give_a_copy():
    with group_of(replication="strict") as group:
        primary, standby = group
        group.start(primary)
        group.until(lambda: group.record.standbys)
        primary.sql("CREATE TABLE app.t (n int)")
        for emptied in (False, True):
            standby.crash()
            with begin_unconfirmed_write(primary) as first, primary.begin_sql("INSERT app.t VALUES (-2)") as second:
                try:
                    group.until(lambda: primary.condition == "blocked")
                    assert (first.poll(), second.poll()) == (None, None)
                    if emptied:
                        shutil.rmtree(standby.data)
                    standby.start()
                    group.until(lambda: None not in (first.poll(), second.poll()))
                finally:
                    first.kill()
                    second.kill()
            assert (first.returncode, second.returncode) == (emptied, emptied)
            group.until(lambda: standby.condition == "entitled")
            primary.sql("DELETE FROM app.t WHERE n < 0")
            group.whole()

        standby.sql("STOP SLAVE IO_THREAD; SET GLOBAL rpl_semi_sync_slave_enabled = 0; START SLAVE", unseen=True)
        with begin_unconfirmed_write(primary) as lost:
            while standby.sql("SELECT MIN(n) FROM app.t", unseen=True) != "-1":
                assert lost.poll() is None
            group.until(lambda: lost.poll() is not None)
        primary.sql("DELETE FROM app.t WHERE n < 0")
        group.whole()


def test_of_three_the_promoted_standby_fetches_what_only_the_other_has():
    with group_of(3) as group:
        group.begin()
        old, behind, ahead = group
        group.until(lambda: old.sql("SHOW STATUS LIKE 'Rpl_semi_sync_master_clients'").endswith(" 2"))
        behind.sql("STOP SLAVE IO_THREAD", unseen=True)
        write_unseen(group)
        old.crash()
        behind.promote()
        assert group.has_all(behind)
        old.start()
        group.whole()
        assert (copies(old), copies(ahead)) == (0, 1)
