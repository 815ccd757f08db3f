"""What a resting keeper sees of real servers: nothing while they are idle, and each change that a round would see."""

import os
import signal
from contextlib import closing, suppress

import bare_mariadb
import bare_postgresql
import pytest

from agents.common.process.input_wait import readable

pytestmark = [pytest.mark.integration, pytest.mark.extended, pytest.mark.timeout(900)]
PRIMARY, STANDBY = "n1", "n2"


def lookout_of(group, name):
    """Return the lookout of a keeper that could rest now, with its alarms set."""
    node = group.nodes[name]
    keeper, lookout = node.keeper, node.keeper._lookout  # noqa: SLF001

    def rests():
        with node.server.account.acting():
            lookout.alarms.clear()
            if not keeper._quiet_state(group.record):  # noqa: SLF001
                return False
            lookout.set_alarms()
            return not has_rung(lookout) and all(lookout.is_unchanged() for _ in range(3))

    group.whole()
    group.until(rests)
    return lookout


def has_rung(lookout, within_s=0):
    return bool(readable(lookout.alarms.descriptors, within_s))


def sees_change(node, lookout):
    """Take glances for ten seconds at most. No round runs meanwhile."""
    with node.server.account.acting():
        return any(not lookout.is_unchanged() or has_rung(lookout, 0.1) for _ in range(100))


@pytest.fixture(scope="module")
def postgresql():
    with bare_postgresql.group_of() as group:
        group.begin()
        yield group


@pytest.fixture(scope="module")
def mariadb():
    with bare_mariadb.group_of() as group:
        group.begin()
        yield group


@pytest.mark.needs("root", "pg_ctlcluster")
@pytest.mark.parametrize(
    ("name", "where", "statement"),
    [
        (PRIMARY, PRIMARY, "CREATE TABLE other (n int)"),
        (STANDBY, PRIMARY, "DROP TABLE IF EXISTS other; CREATE TABLE other (n int)"),
        (PRIMARY, PRIMARY, "ALTER SYSTEM RESET synchronous_standby_names"),
        (STANDBY, STANDBY, "ALTER SYSTEM SET work_mem = '5MB'"),
        (PRIMARY, PRIMARY, "SELECT pg_terminate_backend(pid) FROM pg_stat_replication"),
        (STANDBY, PRIMARY, "SELECT pg_terminate_backend(pid) FROM pg_stat_replication"),
        (STANDBY, STANDBY, "SELECT pg_create_physical_replication_slot('vigil_stray')"),
    ],
)
def test_postgresql_rings_for(postgresql, name, where, statement):
    lookout = lookout_of(postgresql, name)
    with closing(postgresql.nodes[where].connect()) as session:
        session.query(statement)
    assert has_rung(lookout, bare_postgresql.LIMIT_S)


@pytest.mark.needs("root", "pg_ctlcluster")
@pytest.mark.parametrize(
    ("name", "statement", "undoing"),
    [
        (PRIMARY, "SELECT pg_reload_conf()", "SELECT"),
        (PRIMARY, "BEGIN; SELECT txid_current()", "ROLLBACK"),
        (STANDBY, "SELECT pg_wal_replay_pause()", "SELECT pg_wal_replay_resume()"),
    ],
)
def test_a_glance_at_postgresql_finds(postgresql, name, statement, undoing):
    lookout, node = lookout_of(postgresql, name), postgresql.nodes[name]
    lookout.alarms.clear()
    with closing(node.connect()) as session:
        session.query(statement)
        assert sees_change(node, lookout)
        session.query(undoing)


@pytest.mark.needs("root", "pg_ctlcluster")
def test_postgresql_rings_for_the_target_of_a_linked_file(postgresql):
    node = postgresql.nodes[PRIMARY]
    node.shell("mkdir managed; mv data/pg_hba.conf managed; ln -s $PWD/managed/pg_hba.conf data")
    lookout = lookout_of(postgresql, PRIMARY)
    node.shell("echo '# a remark' >> managed/pg_hba.conf")
    assert has_rung(lookout)


@pytest.mark.needs("root", "pg_ctlcluster")
def test_a_glance_at_postgresql_finds_a_crowd(postgresql):
    lookout, node = lookout_of(postgresql, PRIMARY), postgresql.nodes[PRIMARY]
    lookout.alarms.clear()
    crowd = [node.connect() for _ in range(96)]
    assert sees_change(node, lookout)
    for each in crowd:
        each.close()


@pytest.mark.needs("root", "mariadbd", "mariadb-backup")
@pytest.mark.parametrize(
    ("name", "where", "statement"),
    [
        (PRIMARY, PRIMARY, "CREATE OR REPLACE TABLE app.other (n int)"),
        (STANDBY, PRIMARY, "CREATE OR REPLACE TABLE app.other (n int)"),
        (PRIMARY, PRIMARY, "SET GLOBAL rpl_semi_sync_master_enabled = 0"),
        (PRIMARY, PRIMARY, "SET GLOBAL sync_binlog = 0"),
        (PRIMARY, PRIMARY, "KILL USER vigil_replication"),
        (PRIMARY, PRIMARY, "SET sql_log_bin = 0; ALTER USER vigil_replication ACCOUNT LOCK"),
        (STANDBY, STANDBY, "SET GLOBAL read_only = 0"),
        (STANDBY, STANDBY, "STOP SLAVE SQL_THREAD"),
        (STANDBY, STANDBY, "STOP SLAVE; CHANGE MASTER TO MASTER_DELAY = 3600; START SLAVE"),
    ],
)
def test_a_glance_at_mariadb_finds(mariadb, name, where, statement):
    lookout = lookout_of(mariadb, name)
    mariadb.nodes[where].sql(statement, unseen=True)
    assert sees_change(mariadb.nodes[name], lookout)


@pytest.mark.needs("root", "mariadbd", "mariadb-backup")
def test_a_hung_mariadb_has_used_up_its_time_in_the_glance():
    with bare_mariadb.group_of(server_timeout="3s") as group:
        group.begin()
        lookout, node = lookout_of(group, STANDBY), group.nodes[STANDBY]
        [pid] = node.server.processes()
        os.kill(pid, signal.SIGSTOP)
        assert sees_change(node, lookout)
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)
        node.round()
        assert node.condition == "failed"
