"""ocf:vigil:PostgreSQL beside an administrator's own work, with real servers and without a lab."""

import os
import signal
import sys
from contextlib import closing
from pathlib import Path

import pytest
from bare_postgresql import PROGRAMS, group_of

from agents.databases.postgresql import instance, keeper, promotion, replay
from agents.databases.postgresql.control_file import LIMITS

pytestmark = [
    pytest.mark.integration,
    pytest.mark.needs("root", f"{PROGRAMS}/postgres"),
]
SECRET = "CREATE TABLE orders AS SELECT 'BY-' || 'HAND' AS name"


@pytest.fixture(autouse=True)
def impatient(monkeypatch):
    monkeypatch.setattr(replay, "STALL_S", 2)
    monkeypatch.setattr(keeper, "RESUME_S", 1)
    monkeypatch.setattr(keeper, "COMPARE_S", 60)
    monkeypatch.setattr(promotion, "ARCHIVE_S", 1)
    monkeypatch.setattr(instance, "START_S", 60)


@pytest.fixture
def pair():
    with group_of() as group:
        group.begin()
        yield group


@pytest.mark.extended
def test_unlogged_tables_and_lowered_limits_survive_adoption_and_restart():
    with group_of() as pair:
        n1, n2 = pair
        n1.configure("wal_level = minimal", "max_wal_senders = 0", "max_prepared_transactions = 9")
        n1.by_hand("CREATE UNLOGGED TABLE u AS SELECT 7 AS n")
        n1.configure("max_prepared_transactions = 9", "recovery_target = immediate")
        pair.begin()
        assert n1.sql("TABLE u") == "7"
        for node in pair:
            node.configure(*(f"{name} = {30 if 'conn' in name or 'locks' in name else 4}" for name in LIMITS))
        pair.stop()
        n2.start()
        pair.until(lambda: n2.condition != "recovering")
        (verdict := n1.home / "verdict").unlink()
        n1.start()
        pair.until(verdict.exists)
        assert n1.condition == "entitled", "its start has ended without a score, so the standby would be promoted"
        pair.until(lambda: n2.condition == "entitled")
        assert not n1.says("SELECT 1"), "it runs before its promotion"
        n1.promote()
        pair.whole()
        assert n1.sql("TABLE u") == "7"
        pair.until(lambda: '"unlogged":true' in n1.attributes.get("db-sight", ""))
        assert [n1.sql(f"SHOW {name}") for name in LIMITS] == ["30", "4", "30", "4", "4"]

        # After a crash a recovery is needed, which keeps the former limit. A standby follows a higher one by itself.
        n1.configure("max_connections = 25")
        n1.crash()
        n1.start()
        n1.promote()
        pair.whole()
        n1.configure("max_connections = 150")
        assert n1.ask("demote") == ""
        n1.promote()
        pair.whole()
        assert n2.sql("SHOW max_connections") == "150"
        assert "vigil: copy from" not in n1.log


def test_rows_written_by_hand_are_kept_from_a_standby_and_served_from_the_primary(pair):
    n1, n2 = pair
    pair.stop()
    n2.by_hand(SECRET)
    n2.shell("touch data/standby.signal")
    n2.start()
    pair.until(lambda: n2.condition == "stranger")
    assert "without the cluster" in n2.ask("promote")
    pair.start(n1)
    pair.whole()
    assert n2.kept("BY-HAND")

    pair.stop()
    n1.by_hand(SECRET)
    for node in pair:
        node.start()
    pair.until(lambda: (n1.condition, n2.condition) == ("entitled", "outranked"))
    n1.promote()
    pair.whole()
    assert n2.sql("TABLE orders") == "BY-HAND"


def test_a_primary_that_served_by_hand_and_returns_late_is_not_rewound(pair):
    n1, n2 = pair
    n1.crash()
    n1.by_hand(SECRET)
    # With an open port, n2 could fetch the row in that moment.
    n1.shell("""touch data/standby.signal; pg_ctl -l log -o "-h ''" start; pg_ctl stop""")
    n2.promote()
    n1.start()
    pair.whole()
    assert n1.kept("BY-HAND")


def test_a_standby_that_was_promoted_by_hand_is_copied_anew(pair):
    n1, n2 = pair
    n1.shell("pg_ctl stop")
    n2.sql("SELECT pg_promote()", "SET synchronous_commit = local", SECRET, "CHECKPOINT")
    pair.until(lambda: n2.condition == "failed")
    assert n2.ask("demote") == ""
    for node in pair:
        node.stop()
    pair.start(n1)
    pair.whole()
    assert n2.kept("BY-HAND")
    n1.crash()
    n2.promote()
    assert pair.has_all(n2)
    n1.start()
    pair.whole()
    assert not n1.attributes["db-kept"]


@pytest.mark.parametrize("hold", ["query", "pause", "delay"])
def test_a_standby_whose_replay_is_held_is_not_current_but_takes_over_with_all_rows(hold):
    with group_of(standby_timeout="3s") as pair:
        n1, n2 = pair
        n1.configure("max_standby_streaming_delay = -1")
        pair.begin()
        with closing(n2.connect()) as reader:
            if hold == "query":
                reader.query("BEGIN; TABLE t")
                n1.sql("ALTER TABLE t ALTER n SET NOT NULL")
            elif hold == "pause":
                n2.sql("SELECT pg_wal_replay_pause()")
            else:
                n2.sql("ALTER SYSTEM SET recovery_min_apply_delay = '1h'", "SELECT pg_reload_conf()")
            pair.until(lambda: pair.write() or n2.condition == "lagging")
            assert hold in n2.attributes["measurement-db"]
            n1.crash()
            n2.promote()
        assert pair.has_all(n2)


def test_a_standby_that_cannot_replay_what_it_confirms_is_not_promoted(pair):
    n1, n2 = pair
    n2.sql("SELECT pg_wal_replay_pause()")
    pair.until(lambda: n2.sql("SELECT pg_get_wal_replay_pause_state()") == "paused")
    for _ in range(5):
        n1.sql("INSERT INTO t SELECT 0 FROM generate_series(1, 500)")
    name, offset = n1.sql("SELECT * FROM pg_walfile_name_offset(pg_current_wal_flush_lsn())").split()
    n1.crash()
    with (n2.data / "pg_wal" / name).open("r+b") as segment:
        segment.seek(max(0, int(offset) - 200))
        segment.write(b"\xff" * 200)
    before = pair.record
    assert "n2 is not promoted" in n2.ask("promote")
    assert pair.record == before
    pair.until(lambda: n2.condition == "old")


def test_a_fragment_of_a_record_does_not_hold_up_the_promotion(pair):
    n1, n2 = pair
    n1.sql("ALTER SYSTEM SET wal_writer_delay = '10s'", "SELECT pg_reload_conf()")
    # The sender's messages end at pages, so the standby is left with the beginning of this record.
    receiver = int(n2.sql("SELECT pid FROM pg_stat_wal_receiver"))
    with closing(n1.connect()) as writer:
        writer.send("SELECT pg_logical_emit_message(true, 'x', repeat('x', 200000000))")
        behind = "SELECT pg_last_wal_receive_lsn() - pg_last_wal_replay_lsn() > 100000"
        pair.until(lambda: n2.sql(behind) == "t")
        os.kill(receiver, signal.SIGSTOP)
        n1.crash()
    os.kill(receiver, signal.SIGCONT)
    n2.promote()
    assert pair.has_all(n2)


@pytest.mark.parametrize("keeper_dies", [False, True])
def test_a_failed_promotion_gives_the_entitlement_back(pair, keeper_dies, monkeypatch):
    n1, n2 = pair
    assert n1.ask("demote") == ""
    if keeper_dies:
        with monkeypatch.context() as patch, pytest.raises(SystemExit):
            patch.setattr(n2.server, "end_recovery", sys.exit)
            n2.ask("promote")
        assert pair.record.entitled == ("n2",)
        n2.crash()
        n2.start()
    else:
        (n2.data / "pg_wal").chmod(0o500)
        assert "has not finished its promotion" in n2.ask("promote")
        assert pair.record.entitled == ("n1", "n2")
        (n2.data / "pg_wal").chmod(0o700)
    pair.until(lambda: (n2.condition, n2.attributes["master-db"]) == ("unproven", "-INFINITY"))
    n1.promote()
    pair.whole()
    pair.switch(n1, n2)
    pair.whole()


@pytest.mark.parametrize("file", ["postgresql.auto.conf", "more.conf"])
def test_a_recovery_target_counts_for_the_restore_only(pair, file):
    n1, n2 = pair
    n1.shell("pg_basebackup -N -c fast -D backup")
    pair.write()
    n1.sql("SELECT pg_create_restore_point('good')", "DELETE FROM t", SECRET)
    pair.stop()
    n1.shell("mv data/pg_wal wal; rm -r data; mv backup data; touch data/recovery.signal")
    lines = f"restore_command = 'cp {n1.home}/wal/%f %p'\nrecovery_target_name = good\nrecovery_target_action = promote"
    n1.shell(f'echo "{lines}" >> data/{file}')
    n1.start()
    pair.until(lambda: n1.condition == "restored")
    n1.attributes["db-take-over"] = "true"
    n2.start()
    pair.until(lambda: (n1.condition, n2.condition) == ("entitled", "outranked"))
    assert n1.sql("SELECT pg_is_in_recovery()") == "t"
    n1.promote()
    pair.whole()
    assert n2.kept("BY-HAND")
    pair.switch(n1, n2)
    pair.whole()


@pytest.mark.extended
def test_a_copy_of_the_stopped_files_is_restored_to_its_target(pair):
    n1, _ = pair
    pair.stop()
    n1.shell("cp -a data backup")
    pair.start(n1)
    pair.whole()
    n1.sql("SELECT pg_create_restore_point('good')", "DELETE FROM t")
    pair.stop()
    n1.shell("mv data/pg_wal wal; rm -r data; mv backup data; touch data/recovery.signal")
    n1.configure(f"restore_command = 'cp {n1.home}/wal/%f %p'", "recovery_target_name = good")
    n1.attributes["db-take-over"] = "restore"
    pair.start(n1)
    pair.whole()


def test_a_restore_that_misses_its_target_waits_and_can_be_taken_back(pair):
    n1, n2 = pair
    n1.shell("pg_basebackup -N -c fast -D backup")
    pair.write()
    pair.stop()
    n1.shell("rm -r data; mv backup data; touch data/recovery.signal")
    n1.configure("restore_command = false", "recovery_target_name = missing")
    n1.attributes["db-take-over"] = "restore"
    for node in pair:
        node.start()
    pair.until(lambda: "archive+ends" in n1.attributes["measurement-db"] and n2.condition == "outranked")
    assert "not yet replayed" in n1.ask("promote")
    n1.attributes["db-take-over"] = ""
    n2.promote()
    pair.whole()


def test_a_demotion_does_not_wait_for_the_archive_and_leaves_no_gap_in_it():
    with group_of() as pair:
        n1, n2 = pair
        n1.shell("mkdir archive")
        command = f"while [ -e {n1.home}/hangs ]; do sleep 0.2; done; cp %p {n1.home}/archive/%f"
        n1.configure("archive_mode = on", f"archive_command = '{command}'")
        pair.begin()
        n1.shell("touch hangs")
        segments = [pair.write() or n1.sql("SELECT pg_walfile_name(pg_switch_wal())") for _ in range(3)]
        assert n1.ask("demote", limit_s=3600) == ""
        n2.promote()
        pair.whole()
        assert "vigil: rewind" not in n1.log
        n1.shell("rm hangs")
        pair.until(lambda: all((n1.home / "archive" / name).exists() for name in segments))


@pytest.mark.extended
def test_a_promotion_does_not_wait_for_a_hanging_restore_command(pair):
    n1, n2 = pair
    n2.sql("ALTER SYSTEM SET restore_command = 'sleep 3600'", "SELECT pg_reload_conf()")
    pair.switch(n1, n2)
    assert pair.has_all(n2)


@pytest.mark.extended
def test_the_agent_returns_to_a_replaced_pg_hba_and_names_a_wrong_password(pair):
    n1, n2 = pair
    for node in pair:
        node.shell("echo 'local all app scram-sha-256' > data/pg_hba.conf; pg_ctl reload")
    pair.switch(n1, n2)
    pair.whole()
    pair.maintenance = True
    n2.sql("ALTER ROLE vigil_replication PASSWORD 'y'", "SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
    pair.until(lambda: "password+authentication+failed" in n1.attributes["measurement-db"])


@pytest.mark.extended
def test_the_keeper_sets_the_role_for_the_replication_back(pair):
    n1, _ = pair
    for change in (
        "ALTER ROLE vigil_replication PASSWORD 'y'",
        "ALTER ROLE vigil_replication NOLOGIN NOREPLICATION CONNECTION LIMIT 0 VALID UNTIL '2001-01-01'",
        "REVOKE EXECUTE ON FUNCTION pg_read_binary_file(text) FROM vigil_replication",
        "DROP OWNED BY vigil_replication; DROP ROLE vigil_replication",
    ):
        repairs = n1.log.count("is set back")
        n1.sql(change, "SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
        pair.until(lambda: n1.log.count("is set back") > repairs)  # noqa: B023 (it is called at once)
        pair.whole()
    assert n1.log.count("is set back") == 4


@pytest.mark.extended
def test_commits_go_on_with_a_suspended_checkpointer_and_a_killed_standby_is_not_blamed_on_an_old_error(pair):
    n1, n2 = pair
    os.kill(int(n1.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")), signal.SIGSTOP)
    with (n2.home / "log").open("a") as log:
        log.write("FATAL:  could not receive data from WAL stream\n")
    n2.round()
    n2.server.send(signal.SIGKILL)
    pair.until(lambda: n2.condition == "failed")
    assert n2.server.last_error().startswith(": it was killed with SIGKILL (see ")
    n2.crash()
    pair.write()
    assert "the checkpointer was suspended, and goes on" in n1.log


def test_lowered_durability_is_told_and_its_writes_are_not_rewound_away(pair):
    n1, n2 = pair
    n1.sql("CREATE ROLE app", "ALTER ROLE app SET synchronous_commit = off")
    pair.until(lambda: n1.attributes["db-lowered"] == "synchronous_commit=off for the role app")
    n1.sql("DROP ROLE app", "ALTER SYSTEM SET synchronous_commit = local", "ALTER SYSTEM SET fsync = off")
    n1.sql("SELECT pg_reload_conf()")
    pair.until(lambda: n1.attributes["db-lowered"] == "synchronous_commit=local")
    assert n1.attributes["db-unsynced"] == "fsync=off"
    n1.keeper.end_term()
    n1.keeper, sender = None, int(n1.sql("SELECT pid FROM pg_stat_replication"))
    os.kill(sender, signal.SIGSTOP)
    n1.sql(SECRET, "CHECKPOINT")
    os.kill(sender, signal.SIGKILL)
    n1.crash()
    n2.promote()
    n1.start()
    pair.whole()
    assert n1.kept("BY-HAND")


def test_a_primary_that_restarts_without_the_cluster_takes_writes_again(pair):
    n1, n2 = pair
    os.kill(int(n1.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'")), signal.SIGKILL)
    pair.until(lambda: "promoted again" in n1.log)
    pair.whole()
    n1.shell("pg_ctl stop; pg_ctl -l log start")
    pair.until(lambda: n1.log.count("promoted again") == 2)
    pair.whole()
    assert n1.ask("demote") == ""
    n1.round()
    assert n1.condition == "entitled"
    n2.promote()
    pair.whole()
    assert "vigil: copy from" not in n1.log


@pytest.mark.extended
def test_a_foreign_timeline_in_the_archive_keeps_no_copy_from_starting(pair):
    n1, _ = pair
    n1.shell(r"mkdir archive; printf '1\t0/100000\tdrill\n' | tee archive/00000002.history > archive/00000003.history")
    pair.stop()
    for node in pair:
        node.configure(f"restore_command = 'cp {n1.home}/archive/%f %p'")
    pair.start(n1)
    pair.whole()
    assert "vigil: copy from" not in n1.log


def test_a_linked_pg_wal_stays_linked_and_kept_data_keep_their_own():
    with group_of() as pair:
        _, n2 = pair
        n2.shell("mkdir -m 700 data wal; ln -s $PWD/wal data/pg_wal")
        pair.begin()
        n2.stop()
        n2.by_hand(SECRET)
        n2.start()
        pair.until(lambda: n2.kept("BY-HAND"))
        pair.whole()
        data, wal = n2.attributes["db-kept"].split(", ")
        assert ((n2.data / "pg_wal").resolve(), Path(data, "pg_wal").resolve()) == (n2.home / "wal", Path(wal))
