"""What ocf:vigil:PostgreSQL does for its parameters and for `crm database`, with real servers and without a lab."""

import os
import signal
import socket
from contextlib import ExitStack, closing, suppress
from http.client import HTTPConnection
from pathlib import Path
from unittest import mock

import bare_postgresql
import pytest
from bare_postgresql import PROGRAMS, group_of

from agents.common.formats import replica_status
from agents.common.formats.replica_status import ReplicaStatus
from agents.common.formats.replication_record import COPY_ANEW
from agents.databases.postgresql.cancelled_commits import has_warning
from agents.databases.postgresql.wire import SqlError
from agents.databases.setup import postgresql as preparation

pytestmark = [
    pytest.mark.integration,
    pytest.mark.needs("root", f"{PROGRAMS}/postgres"),
]
NEWEST = "/opt/postgresql-newest/bin"


def seen(node):
    return replica_status.parse(node.attributes.get("db-sight", "")) or ReplicaStatus()


def reload(group, **parameters):
    group.parameters |= parameters
    for node in group:
        node.start()


def test_settings_reach_all_copies_and_a_wrong_one_harms_none():
    with group_of() as pair:
        n1, n2 = pair
        pair.begin()
        reload(pair, settings="work_mem=9MB max_connections=60 log_line_prefix='%m it''s ' sort_of=1 jit=perhaps")
        pair.until(lambda: all(seen(node).pending == ("max_connections",) for node in pair))
        assert [node.sql("SHOW work_mem") for node in pair] == ["9MB", "9MB"]
        assert (n1.attributes["db-rejected"], seen(n1).lowers) == ("sort_of, jit", True)
        assert seen(n1).settings == seen(n2).settings
        pair.stop()
        pair.start(n1)
        pair.whole()
        pair.until(lambda: (seen(n1).pending, seen(n2).pending) == ((), ("max_connections",)))
        reload(pair, settings="max_connections=60")
        pair.until(lambda: all(node.sql("SHOW work_mem") == "4MB" for node in pair))
        for more, pending in (("huge_pages=off", ("huge_pages",)), ("", ())):
            reload(pair, settings=f"max_connections=60 {more}")
            pair.until(lambda pending=pending: seen(n1).applied and seen(n1).pending == pending)
        n1.sql("ALTER SYSTEM RESET ALL", "SELECT pg_reload_conf()")
        pair.until(lambda: n1.sql("SELECT setting FROM pg_file_settings WHERE name = 'max_slot_wal_keep_size'"))


@pytest.mark.extended
@pytest.mark.parametrize("programs", [PROGRAMS, pytest.param(NEWEST, marks=pytest.mark.needs(f"{NEWEST}/postgres"))])
def test_a_repeated_query_is_planned_once_in_each_session_and_sees_what_has_changed(programs, monkeypatch):
    monkeypatch.setattr(bare_postgresql, "PROGRAMS", programs)
    with group_of(1, bindir=programs) as alone:
        [n1] = alone
        alone.start(n1)
        server, memory = n1.server, "SELECT current_setting('work_mem')"
        plans = "SELECT statement FROM pg_prepared_statements"

        def ask(sql, **how):
            with server.account.acting():
                return [value for [value] in server.query(sql, **how)]

        assert ask(memory, prepared=True) == ["4MB"]
        n1.sql("ALTER SYSTEM SET work_mem = '9MB'", "SELECT pg_reload_conf()")
        alone.until(lambda: ask(memory, prepared=True) == ["9MB"])
        assert sum(memory in each for each in ask(plans)) == 1
        n1.sql(f"SELECT pg_terminate_backend({ask('SELECT pg_backend_pid()')[0]})")
        alone.until(lambda: not any(memory in each for each in ask(plans)))
        assert ask(memory, prepared=True) == ["9MB"]
        assert any("pg_last_wal_replay_lsn()" in each for each in ask(plans))
        with server.account.acting(), closing(server.connect(replication="database")) as spare:
            assert [spare.query_prepared(memory) for _ in range(2)] == [[["9MB"]]] * 2


@pytest.mark.extended
@pytest.mark.parametrize("programs", [PROGRAMS, pytest.param(NEWEST, marks=pytest.mark.needs(f"{NEWEST}/postgres"))])
def test_a_setting_is_tried_before_it_can_stop_the_copies(programs, monkeypatch):
    monkeypatch.setattr(bare_postgresql, "PROGRAMS", programs)
    with group_of(bindir=programs) as pair:
        n1, n2 = pair
        pair.begin()
        wrong = ("shared_preload_libraries", "session_preload_libraries", "max_connections", "ssl", "max_wal_senders")
        values = " ".join(map("{}={}".format, wrong, ("typo", "typo", 2, "on", 0), strict=False))
        reload(pair, settings=f"{values} max_locks_per_transaction=32")
        pair.until(lambda: all(seen(node).pending == ("max_locks_per_transaction",) for node in pair))
        assert [node.attributes["db-rejected"] for node in pair] == [", ".join(wrong)] * 2
        assert 'shared_preload_libraries is left out: could not access file "typo"' in n2.log
        n2.shell("echo \"shared_preload_libraries = 'typo'\" >> data/postgresql.auto.conf")  # as an earlier version did
        pair.stop()
        pair.start(n1)
        pair.whole()
        assert n1.sql("SHOW max_locks_per_transaction") == "32"

        reload(pair, settings="max_locks_per_transaction=32")
        n2.sql("ALTER SYSTEM RESET shared_preload_libraries")
        for library, count in (("nosuchlib", 1), ("auto_explain", 0)):  # Nobody reloads, so no keeper sees it.
            n2.configure(f"shared_preload_libraries = '{library}'")
            with mock.patch.dict(os.environ):
                found = preparation.lasting({"pgdata": str(n2.data), "bindir": programs}).obstacles
            assert sum(library in each.cause for each in found) == count, found
        n1.configure("max_connections = 3")
        n1.sql("SELECT pg_reload_conf()")
        pair.until(lambda: n1.attributes["db-rejected"] == "max_connections")


@pytest.mark.extended
def test_a_delayed_copy_keeps_its_wal_through_a_switchover():
    with group_of(3, delayed="n3=1h", settings="wal_keep_size=0 min_wal_size=2MB max_wal_size=2MB") as group:
        n1, n2, n3 = group
        slot = "SELECT restart_lsn FROM pg_replication_slots WHERE slot_name = 'vigil_n3'"
        group.start(n1)
        group.until(lambda: (n2.condition, n3.condition) == ("entitled", "reader"))
        n1.sql("CREATE TABLE t (n int)", "SELECT pg_switch_wal()", "CHECKPOINT")
        group.until(lambda: n2.sql(slot) == n1.sql(slot))
        n3.stop()
        for primary, successor in ((n1, n2), (n2, n1)):
            for _ in range(3):
                group.write()
                primary.sql("SELECT pg_switch_wal()", "CHECKPOINT")
                successor.sql("CHECKPOINT")
            group.switch(primary, successor)
            group.until(lambda primary=primary: primary.condition == "entitled" and len(group.record.entitled) == 2)
        group.parameters["delayed"] = "n3=1s"
        n3.start()
        group.until(lambda: group.has_all(n3))
        assert n3.log.count("vigil: copy from") == 1


@pytest.mark.extended
@pytest.mark.needs("pgbackrest")
def test_pgbackrest_with_archive_async_gets_the_last_wal_of_a_former_primary():
    with group_of() as pair:
        n1, n2 = pair
        own = "--lock-path=$PWD/../lock --log-level-file=off"
        backrest = f"pgbackrest --stanza=db --repo1-path={n1.home}/repository {own} --pg1-path=$PWD"
        push = f"test ! -e ../refuses && {backrest} --archive-async --spool-path=$PWD/../spool archive-push %p"
        n1.configure("archive_mode = on", f"archive_command = '{push}'")
        pair.begin()
        n1.shell(f"touch refuses; cd data; {backrest} --pg1-port=$PGPORT --pg1-socket-path=$PGHOST stanza-create")
        segments = [(pair.write(), n1.sql("SELECT pg_walfile_name(pg_switch_wal())"))[1] for _ in range(2)]
        pair.switch(n1, n2)
        pair.whole()
        n1.shell("rm refuses")
        pair.until(lambda: all(f"archived {name}" in n1.log for name in segments))
        assert all(list(n1.home.glob(f"repository/archive/db/*/*/{name}-*")) for name in segments)


@pytest.mark.extended
def test_a_standby_returns_and_a_keeper_restarts_while_waiting_commits_have_all_connections():
    with group_of(replication="strict", settings="max_connections=8") as pair, ExitStack() as clients:
        n1, n2 = pair
        pair.begin()
        pair.crash_ahead(n1)
        n2.promote()
        pair.until(lambda: n2.sql("SELECT timeline_id FROM pg_control_checkpoint()") == "2")
        n2.server.disconnect()
        waiting = []
        with suppress(SqlError):
            while True:
                waiting.append(clients.enter_context(closing(n2.connect())))
                waiting[-1].send(f"CREATE TABLE t{len(waiting)} ()")
        n2.start()
        n1.start()
        pair.until(lambda: all(each.has_answered() for each in waiting) and len(pair.record.entitled) == 2)
        assert [each.rows() for each in waiting] == [[]] * len(waiting)


@pytest.mark.extended
def test_what_holds_the_writes_is_named_and_causes_no_failover():
    with group_of(settings="max_connections=8", standby_timeout="2s") as pair, ExitStack() as clients:
        n1, _ = pair
        pair.begin()
        pair.until(lambda: seen(n1).encrypted is False)

        def named(text):
            pair.until(lambda: n1.attributes["db-held"] == text)
            assert n1.condition == "entitled"

        with closing(n1.connect()) as writer:
            writer.query("BEGIN; INSERT INTO t VALUES (0)")
            pair.until(lambda: seen(n1).writing_s >= 3)
            assert seen(n1).writer.startswith("a transaction of postgres in process")
            writer.query("SELECT FROM pg_authid FOR UPDATE")
            named("a lock holds the commits")
        named("")
        n1.sql("ALTER SYSTEM SET default_transaction_read_only = on", "SELECT pg_reload_conf()")
        named("default_transaction_read_only is on")
        n1.sql("ALTER SYSTEM RESET default_transaction_read_only", "SELECT pg_reload_conf()")
        named("")
        n1.sql("CREATE DATABASE app", "ALTER DATABASE app SET default_transaction_read_only = true")
        named("default_transaction_read_only is on")
        n1.sql("CREATE DATABASE other")
        named("")
        for _ in range(4):
            clients.enter_context(closing(n1.connect()))
        named("all connections are in use")
        clients.close()
        named("")


@pytest.mark.extended
def test_in_maintenance_a_standby_is_left_alone_and_is_checked_afterwards():
    with group_of() as pair:
        _, n2 = pair
        pair.begin()
        pair.maintenance = True
        n2.sql("ALTER SYSTEM RESET ALL", "SELECT pg_reload_conf()")
        pair.until(lambda: pair.record.entitled == ("n1",))
        pair.write()
        assert n2.sql("SELECT count(*) FROM pg_file_settings WHERE sourcefile LIKE '%auto.conf'") == "0"
        pair.maintenance = False
        pair.whole()


@pytest.mark.extended
@pytest.mark.parametrize("logging", ["", "log_destination = syslog", "log_min_messages = error"])
def test_a_cancelled_commit_is_kept_even_if_the_log_is_rotated_or_silent(logging):
    with group_of(standby_timeout="100s") as pair:
        n1, n2 = pair
        n1.configure(logging)
        pair.begin()
        sender = int(n1.sql("SELECT pid FROM pg_stat_replication"))
        os.kill(sender, signal.SIGSTOP)
        with closing(n1.connect()) as client:
            client.send("CREATE TABLE told AS SELECT 'acknowledged'")
            pair.until(
                lambda: n1.sql(
                    "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query ~ '^CREATE' AND wait_event = 'SyncRep'"
                )
            )
            assert client.rows() == []
        n1.sql("CHECKPOINT")
        n1.round()
        os.kill(sender, signal.SIGKILL)
        n1.crash()
        n1.shell(": > log")
        n2.promote()
        n1.start()
        pair.whole()
        assert n1.kept("acknowledged")


@pytest.mark.needs("/usr/share/locale/de/LC_MESSAGES/postgres-15.mo")
def test_the_warning_of_a_cancelled_commit_is_known_in_the_language_of_the_server():
    warning = b"WARNUNG:  storniere Warten auf synchrone Replikation wegen Benutzeraufforderung\n"
    opening = b"LOG:  Datenbanksystem ist bereit, um Verbindungen anzunehmen\n"
    assert has_warning(opening + warning, "de_AT.UTF-8", "15", Path(PROGRAMS))
    assert not has_warning(warning + opening, "de_AT.UTF-8", "15", Path(PROGRAMS))


def test_a_node_keeps_its_own_files_through_a_rewind_and_a_new_copy():
    shown = "cd data; cat server.key log/Mon.log dump.sql extension/state; stat -c %a server.key"
    with group_of() as pair:
        n1, n2 = pair
        pair.begin()
        for node in pair:
            node.shell(f"cd data; mkdir log extension; echo {node.name} | tee server.key log/Mon.log extension/state")
        n1.shell("echo dump > data/dump.sql; chmod 400 data/server.key")
        pair.crash_ahead(n1)
        n2.promote()
        n1.start()
        pair.whole()
        assert "rewind from" in n1.log
        assert n1.shell(shown).split() == ["n1", "n1", "dump", "n2", "400"]

        n1.attributes[COPY_ANEW.format("db")] = "true"
        pair.until(lambda: "copying has ended" in n1.log)
        pair.whole()
        assert n1.shell(shown).split() == ["n1", "n1", "dump", "n2", "400"]
        assert not list(n1.home.glob("data.vigil/own-files*"))


@pytest.mark.extended
def test_a_replay_may_outlast_the_promotion():
    with group_of(standby_timeout="100s") as pair:
        n1, n2 = pair
        pair.begin()
        replay = int(n2.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'"))
        os.kill(replay, signal.SIGSTOP)
        pair.write()
        n1.crash()
        assert n2.ask("promote", 3) == ""
        pair.until(lambda: n2.attributes["db-held"] and "left to replay" in seen(n2).problem)
        assert ((n2.home / "verdict").read_text()[0], pair.record.primary) == ("8", "n1")
        os.kill(replay, signal.SIGCONT)
        pair.until(lambda: pair.record.primary == "n2" and not n2.attributes["db-held"])
        pair.write()
        assert pair.has_all(n2)


@pytest.mark.extended
@pytest.mark.needs("openssl")
def test_a_certificate_in_the_data_folder_passes_its_trial_and_encrypts_the_replication():
    with group_of(settings="ssl=on") as pair:
        n1, _ = pair
        n1.shell("cd data; openssl req -x509 -nodes -subj /CN=db -newkey rsa:2048 -keyout server.key -out server.crt")
        pair.begin()
        pair.until(lambda: seen(n1).encrypted)
        assert [node.attributes["db-rejected"] for node in pair] == ["", ""]


def test_a_delayed_copy_keeps_its_data_and_no_commit_waits_for_it():
    with group_of(3, delayed="n3=1h", never_promoted="n2") as group:
        n1, n2, n3 = group
        group.start(n1)
        group.until(lambda: (n2.condition, n3.condition) == ("witness", "reader"))
        n1.sql("CREATE TABLE t (n int)")
        group.write()
        group.until(lambda: n1.sql("SHOW synchronous_standby_names") == 'FIRST 1 ("n2")' and group.has_all(n2))
        group.until(lambda: (lag := seen(n1).lags.get("n3")) and lag[0] == 0 < lag[1])
        n3.stop()
        n3.start()
        group.until(lambda: n3.condition == "reader")
        assert (n3.log.count("vigil: copy from"), n3.says("TABLE t")) == (1, "")
        assert [node.attributes["master-db"] for node in (n2, n3)] == ["-INFINITY"] * 2
        n1.crash()
        assert "never promoted" in n2.ask("promote")


@pytest.mark.extended
@pytest.mark.parametrize("file", ["postgresql.auto.conf", "more.conf"])
def test_a_restore_from_a_delayed_copy_ends_before_the_mistake(file):
    with group_of(delayed="n2=1h") as pair:
        n1, n2 = pair
        pair.start(n1)
        pair.until(lambda: n2.condition == "reader")
        n1.sql("CREATE TABLE t (n int)")
        pair.write()
        moment = n1.sql("SELECT clock_timestamp()")
        n1.sql("DELETE FROM t")
        pair.stop()
        n2.shell(f"echo \"recovery_target_time='{moment}'\" >> data/{file}")
        n2.attributes["db-take-over"] = "restore"
        pair.start(n2)
        assert pair.has_all(n2)


def test_commits_wait_for_any_one_standby_and_the_other_fetches_them_at_its_promotion():
    with group_of(3, synchronous_standbys="1", standby_timeout="100s") as group:
        n1, n2, n3 = group
        group.begin()
        group.until(lambda: n1.sql("SHOW synchronous_standby_names").startswith("ANY 1"))
        sender = int(n1.sql("SELECT pid FROM pg_stat_replication WHERE application_name = 'n2'"))
        os.kill(sender, signal.SIGSTOP)
        group.write()
        os.kill(sender, signal.SIGKILL)
        n1.crash()
        n3.crash()
        assert "cannot prove that it has every committed row" in n2.ask("promote")
        assert not group.has_all(n2)
        n3.start()
        n2.promote()
        assert group.has_all(n2)
        n1.start()
        group.whole()
        group.switch(n2, n3)
        group.whole()

        reload(group, synchronous_standbys="2")
        group.until(lambda: not group.record.slack)
        group.write()
        n2.crash()
        n3.crash()
        n1.promote()
        assert group.has_all(n1)


@pytest.mark.extended
def test_a_voter_that_starts_slowly_is_not_old_and_the_promotion_is_offered_when_it_can_vote():
    with group_of(3, synchronous_standbys="1") as group:
        n1, n2, n3 = group
        group.begin()
        group.until(lambda: group.record.slack)
        group.until(lambda: group.write() or n3.server.folder.notes.floor > n3.server.folder.recovered())
        n1.crash()
        n3.crash()
        # The recovery asks the archive before it takes connections.
        n3.configure("restore_command = 'until test -e ../go; do sleep 0.1; done; false'")
        n3.start()
        group.until(lambda: seen(n3).lsn)
        assert (n3.condition, n2.condition, n2.attributes["master-db"]) == ("recovering", "unconfirmed", "-INFINITY")
        n3.shell("touch go")
        n2.promote()
        assert group.has_all(n2)


@pytest.mark.extended
@pytest.mark.needs(f"{NEWEST}/postgres")
def test_a_logical_slot_with_failover_survives_a_switch_and_a_crash_and_another_is_named():
    changes = "SELECT data FROM pg_logical_slot_get_changes('feed', NULL, NULL)"

    def await_copy(primary, single):
        # A standby keeps its copy of a slot only when the consumer has passed the place where that copy began.
        consume = "SELECT txid_current(), pg_log_standby_snapshot()", changes
        pair.until(lambda: (primary.sql(*consume), primary.attributes["db-logical-slots"])[1] == single)

    with group_of(bindir=NEWEST, settings="wal_level=logical") as pair:
        n1, n2 = pair
        pair.begin()
        assert n2.sql("SHOW hot_standby_feedback") == "off"
        n1.sql("SELECT pg_create_logical_replication_slot('feed', 'test_decoding', failover => true)")
        n1.sql("SELECT pg_create_logical_replication_slot('plain', 'test_decoding')")
        await_copy(n1, "plain")
        assert n1.sql("SHOW synchronized_standby_slots") == "vigil_n2"
        pair.write()
        pair.switch(n1, n2)
        assert f"n[integer]:{pair.rows}" in n2.sql(changes)
        pair.whole()
        pair.until(lambda: n1.sql("SELECT synced FROM pg_replication_slots WHERE failover") == "t")
        await_copy(n2, "")
        assert n1.attributes["db-logical-slots"] == "plain"
        pair.write()
        n2.crash()
        n1.promote()
        assert f"n[integer]:{pair.rows}" in n1.sql(changes)
        n1.sql("SELECT pg_drop_replication_slot('feed')")
        pair.until(lambda: n1.sql("SHOW hot_standby_feedback") == "off")


def test_a_planned_switch_of_asynchronous_copies_needs_the_last_write():
    with group_of(replication="async") as pair:
        n1, n2 = pair
        pair.begin()
        sender = int(n1.sql("SELECT pid FROM pg_stat_replication"))
        n2.keeper = None
        n2.sql("ALTER SYSTEM SET primary_conninfo = ''", "SELECT pg_reload_conf()")
        with suppress(ProcessLookupError):  # It also ends when the standby has read its settings.
            os.kill(sender, signal.SIGTERM)
        n1.keeper, keeper = None, n1.keeper
        pair.until(lambda: not n2.sql("SELECT pid FROM pg_stat_wal_receiver"))
        pair.write()
        n1.keeper = keeper
        assert n1.ask("demote") == ""
        n2.start()
        assert "lacks rows" in n2.ask("promote")
        n1.promote()
        pair.whole()


@pytest.mark.extended
def test_load_balancers_see_the_role():
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]

    def status(node, path, method="GET"):
        with closing(HTTPConnection(node.address, port)) as connection:
            connection.request(method, path)
            return connection.getresponse().status

    with group_of(http_port=str(port)) as pair:
        n1, n2 = pair
        pair.begin()
        pair.until(lambda: status(n2, "/replica?lag=1MB") == 200)
        assert [status(node, "/primary", "OPTIONS") for node in pair] == [200, 503]
        assert (status(n1, "/replica"), status(n1, "/switchover", "POST")) == (503, 501)
        assert n1.ask("demote") == ""
        assert status(n1, "/primary") == 503
        n2.promote()
        pair.until(lambda: status(n2, "/") == status(n1, "/sync") == 200)


@pytest.mark.extended
@pytest.mark.needs(f"{NEWEST}/pg_upgrade")
def test_a_major_upgrade_as_the_manual_says():
    with group_of() as pair:
        n1, n2 = pair
        pair.begin()
        pair.stop()
        n1.by_hand("SELECT 1")
        options = "-N -A peer --wal-segsize=1 --no-locale --no-data-checksums"
        n1.shell(f"mv data old; {NEWEST}/initdb {options} data; sed -i /^synchronous_standby_names/d old/*.auto.conf")
        n1.shell(f"unset PGHOST PGPORT; {NEWEST}/pg_upgrade -N -b {PROGRAMS} -d old -D data")
        for node in pair:
            node.shell("rm -r data.vigil")  # A new data folder has none.
        n2.shell("mv data old")
        n1.attributes["db-take-over"] = "restore"
        pair.parameters["bindir"] = NEWEST
        pair.start(n1)
        pair.whole()
        assert n2.sql("SHOW server_version_num") > "16"


@pytest.mark.extended
@pytest.mark.needs("pgbackrest")
def test_pgbackrest_archives_across_a_failover_restores_to_a_time_and_makes_a_standby():
    with group_of() as pair:
        n1, n2 = pair
        paths = " ".join(f"--{name}={n1.home}/{name}" for name in ("repo1-path", "log-path"))
        backrest = f"pgbackrest --stanza=db {paths} --log-level-file=off --pg1-path=$PWD/data --lock-path=$PWD/lock"
        connected = f"{backrest} --pg1-port=$PGPORT --pg1-socket-path=$PWD"
        push = f"pgbackrest --stanza=db {paths} --lock-path={n1.home}/lock --pg1-path=$PWD archive-push %p"
        n1.configure("archive_mode = on", f"archive_command = '{push}'")
        pair.begin()
        n1.shell(f"{connected} stanza-create; {connected} --start-fast --compress-type=none backup")
        pair.write()
        n1.crash()
        n2.promote()
        n1.start()
        pair.whole()
        moment = n2.sql("SELECT clock_timestamp()")
        n2.sql("DELETE FROM t")
        last = n2.sql("SELECT pg_walfile_name(pg_switch_wal())")
        pair.until(lambda: n2.sql("SELECT last_archived_wal FROM pg_stat_archiver") >= last)
        pair.stop()

        n1.shell(f"{backrest} --delta --type=time --target='{moment}' --target-action=promote restore")
        n1.attributes["db-take-over"] = "restore"
        pair.start(n1)
        pair.whole()

        n1.shell(f"{connected} --start-fast --compress-type=none backup")
        command = backrest.replace("$PWD/data", "$PGDATA").replace("$PWD", str(n2.home))
        reload(pair, copy_command=f"{command} --type=standby restore && touch $PGDATA/from-backup")
        n2.attributes["db-copy-anew"] = "true"
        pair.until(lambda: not n2.attributes["db-copy-anew"])
        pair.whole()
        assert (n2.data / "from-backup").exists()
        pair.switch(n1, n2)
        pair.whole()
