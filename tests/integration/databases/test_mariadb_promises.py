"""ocf:vigil:MariaDB with real servers: it deletes no only copy, measures its primary, and lets a person work."""

import shutil
import subprocess
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pymysql
import pytest
from bare_mariadb import copies, group_of, halt, kept, session, write_unseen

from agents.databases.certificates import Certificate

pytestmark = [
    pytest.mark.integration,
    pytest.mark.extended,
    pytest.mark.needs("root", "mariadbd", "mariadb-backup"),
    pytest.mark.timeout(900),
]
WAITING = "SELECT id FROM information_schema.processlist WHERE state LIKE '%semi-sync%'"
ENCRYPTED = ("plugin_load_add = file_key_management", "file_key_management_filename = {}", "encrypt_binlog")


@pytest.fixture(scope="module")
def shared():
    with group_of() as group:
        group.begin()
        group.roles[0].sql(
            "CREATE TABLE app.other (n int); CREATE USER app@localhost; GRANT ALL ON app.* TO app@localhost"
        )
        yield group


@pytest.fixture
def pair(shared):
    yield shared
    shared.maintenance = False
    shared.whole()
    for node in shared:
        for folder in kept(node):
            shutil.rmtree(folder)


def hold_replay(primary, node):
    """Commit a statement that runs on one standby until `release_replay`."""
    (node.home / "hold").write_text("x")
    primary.sql(
        f"""DELIMITER //
        CREATE OR REPLACE FUNCTION app.held() RETURNS int DETERMINISTIC BEGIN
            WHILE @@datadir LIKE '{node.home}/%' AND LOAD_FILE('{node.home}/hold') IS NOT NULL DO DO SLEEP(0.1); END WHILE;
            RETURN 1;
        END //
        CREATE TABLE IF NOT EXISTS app.other (n int); SET binlog_format = STATEMENT; INSERT app.other VALUES (app.held()) //"""
    )


def release_replay(node):
    (node.home / "hold").unlink()


@contextmanager
def small_disk(folder):
    folder.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=8m,mode=777", "tmpfs", folder], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", folder], check=True)


# --- what may be deleted


@pytest.mark.parametrize("how", ["stop", "crash", "torn", "stop and reboot", "STOP SLAVE"])
def test_confirmed_transactions_survive_in_the_relay_log(pair, how):
    old, new = pair.roles
    new.sql("STOP SLAVE SQL_THREAD", unseen=True)
    write_unseen(pair, 3)
    old.sql("FLUSH LOCAL BINARY LOGS; CREATE OR REPLACE TABLE app.made SELECT 1 n; DROP TABLE app.made", unseen=True)
    write_unseen(pair, 600)
    old.crash()
    if how == "STOP SLAVE":
        new.sql("STOP SLAVE", unseen=True)
    else:
        halt(new, new.stop if "stop" in how else new.crash)
        if "reboot" in how:
            halt(new, new.lose_power)
        if how == "torn":
            with new.server.relay_log.files()[-1].open("ab") as log:
                log.write(bytes(9) + (500).to_bytes(4, "little") + bytes(20))
        new.start()
    new.promote()
    assert pair.has_all(new)
    old.start()


def test_a_parallel_standby_replays_its_relay_log_and_is_parallel_again_afterwards(pair):
    primary, standby = pair.roles
    standby.configure("slave_parallel_threads = 4")
    standby.stop()
    standby.start()
    pair.whole()
    standby.sql("STOP SLAVE SQL_THREAD", unseen=True)
    write_unseen(pair, 50)
    primary.crash()
    halt(standby, standby.crash)
    standby.start()
    pair.until(lambda: pair.has_all(standby) and standby.condition == "entitled")
    primary.start()
    primary.promote()
    pair.until(lambda: standby.sight.streaming)
    assert standby.sql("SELECT @@slave_parallel_threads") == "4"
    standby.configure()


def test_a_replay_that_ends_the_server_is_given_up_beside_a_primary(pair):
    primary, standby = pair.roles
    hold_replay(primary, standby)
    pair.write()

    def replays():
        return standby.log.count("vigil: applying the relay log")

    for _ in range(2):
        before = replays()
        standby.crash()
        standby.start()
        pair.until(lambda before=before: replays() > before)
    standby.crash()
    release_replay(standby)
    standby.start()
    pair.whole()
    assert replays() == before + 1


def test_after_a_power_cut_the_relay_log_is_applied_but_proves_nothing(pair):
    primary, standby = pair.roles
    standby.sql("STOP SLAVE SQL_THREAD", unseen=True)
    write_unseen(pair, 3)
    primary.crash()
    standby.lose_power()
    standby.start()
    pair.until(lambda: pair.has_all(standby) and standby.condition == "unconfirmed")
    primary.start()
    primary.promote()


def test_a_long_replay_outlasts_the_promotion_and_a_restart(pair):
    old, new = pair.roles
    hold_replay(old, new)
    write_unseen(pair, 5)
    old.crash()
    for restarted in (False, True):
        if restarted:
            halt(new, lambda: new.stop(4))
            new.start()
        pair.until(lambda: new.attributes.get("master-db", "").isdecimal())
        assert new.ask("promote", 2) == ""
        pair.until(lambda: "6 commits are left" in new.sight.problem and new.attributes["db-held"])
        assert (new.sql("SELECT @@read_only + 0"), pair.record.primary) == ("1", old.name)
    release_replay(new)
    pair.until(lambda: new.says("SELECT @@read_only + 0") == "0" and not new.attributes["db-held"])
    assert pair.has_all(new)
    old.start()


def test_an_encrypted_relay_log_is_replayed():
    with group_of() as group:
        (group.home / "keys").write_text(f"1;{'ab' * 32}\n")
        for node in group:
            node.configure(*(each.format(group.home / "keys") for each in ENCRYPTED))
        group.begin()
        old, new = group
        new.sql("STOP SLAVE SQL_THREAD", unseen=True)
        write_unseen(group, 600)
        old.crash()
        halt(new, new.crash)
        new.start()
        new.promote()
        assert group.has_all(new)


def test_a_commit_whose_waiting_was_killed_is_kept(pair):
    old, new = pair.roles
    new.sql("STOP SLAVE IO_THREAD", unseen=True)
    with old.begin_sql("INSERT INTO app.other VALUES (4711)") as client:
        while not (waiting := old.sql(WAITING, unseen=True)):
            assert client.poll() is None
        old.sql(f"KILL QUERY {waiting}", unseen=True)
    assert client.returncode == 0
    old.crash()
    new.promote()
    old.start()
    pair.until(lambda: old.attributes.get("db-kept"))
    pair.whole()
    [folder] = kept(old)
    assert (4711 | 1 << 31).to_bytes(4) in (folder / "app/other.ibd").read_bytes()


def test_a_failover_does_not_wait_for_the_slowest_standby():
    with group_of(3) as group:
        group.begin()
        old, quick, slow = group
        hold_replay(old, slow)
        group.write()
        group.until(lambda: slow.condition == "lagging" and group.has_all(quick))
        old.crash()
        assert slow.ask("promote") == ""
        group.until(lambda: slow.attributes["master-db"] == "-INFINITY")
        assert slow.ask("demote") == ""
        quick.promote()
        assert group.has_all(quick) and quick.sql("SELECT @@read_only + 0") == "0"
        group.until(lambda: slow.sight.streaming and slow.name in quick.sight.lags)
        release_replay(slow)
        old.start()
        group.whole()
        assert copies(group) == 2


# --- the conditions of the promise


def test_no_start_brings_a_filter_into_force(pair):
    old, new = pair.roles
    old.configure("binlog_ignore_db = app")
    pair.switch(old, new)
    pair.until(lambda: old.condition == "failed" and "binlog_ignore_db" in old.sight.problem)
    assert not old.server.processes()
    old.configure()
    old.start()


def test_a_position_from_a_dump_neither_holds_back_a_standby_nor_reaches_a_new_copy(pair):
    primary, standby = pair.roles
    primary.sql("SET GLOBAL gtid_slave_pos = CONCAT(@@gtid_binlog_pos, ',2-9-80000')")
    pair.until(lambda: primary.sight.lags.get(standby.name) == (0, 0) and primary.sight.lsn < 80000)
    standby.attributes["db-copy-anew"] = "true"
    pair.until(lambda: standby.condition == "copying")
    pair.whole()
    assert "2-9-" not in standby.sql("SELECT @@gtid_current_pos")
    primary.sql("SET GLOBAL gtid_slave_pos = CONCAT(@@gtid_binlog_pos, ',2-9-80000')")
    before = copies(pair)
    pair.switch(primary, standby)
    pair.whole()
    assert (copies(pair), kept(primary), kept(standby)) == (before, [], [])


def test_a_new_copy_begins_after_the_transactions_that_a_person_replays_meanwhile(pair):
    primary, standby = pair.roles
    standby.attributes["db-copy-anew"] = "true"
    pair.until(lambda: standby.condition == "copying")
    with session(primary) as replay:
        replay.query("SET server_id = 7")

        def replays_until_the_copy_ends():
            if standby.condition == "copying":
                pair.rows += 1
                replay.query(f"INSERT app.t VALUES ({pair.rows})")
            return standby.condition != "copying"

        pair.until(replays_until_the_copy_ends)
    pair.whole()


# --- whether the primary takes writes


@pytest.mark.parametrize("lock", ["FLUSH LOCAL TABLES WITH READ LOCK", "BACKUP STAGE START; BACKUP STAGE BLOCK_COMMIT"])
def test_a_lock_is_reported_and_is_no_failure(pair, lock):
    primary, _ = pair.roles
    with session(primary) as holder:
        for statement in lock.split(";"):
            holder.query(statement)
        pair.until(lambda: "lock" in primary.attributes["db-held"])
        assert primary.condition == "entitled"
    pair.until(lambda: not primary.attributes["db-held"])


def test_the_oldest_write_is_told_without_its_data(pair):
    primary, _ = pair.roles
    with session(primary, "app") as writer:
        writer.begin()
        writer.query("INSERT app.other VALUES (4712)")
        pair.until(lambda: primary.sight.writing_s >= 2)
        assert primary.sight.writer == f"a transaction of app in session {writer.thread_id()}"
    pair.until(lambda: not primary.sight.writer)


@pytest.mark.needs("namespaces")
def test_a_full_disk_of_the_binary_log_fails_over_and_the_server_waits_for_room():
    with group_of() as group, small_disk(logs := group.home / "logs"):
        old, new = group
        old.configure(f"log_bin = {logs}/bin")
        group.begin()
        subprocess.run(["dd", "if=/dev/zero", f"of={logs}/filler"], capture_output=True, check=False)
        group.until(lambda: old.condition == "failed" and str(logs) in old.attributes["db-disks"])
        assert old.ask("demote") == ""
        assert (old.attributes["master-db"], old.server.processes()) == ("-INFINITY", [])
        new.promote()
        old.stop()
        old.start()
        group.until(lambda: "waits for room" in old.sight.problem)
        (logs / "filler").unlink()
        group.whole()


@pytest.mark.parametrize("user", ["app", "root"])
def test_strict_mode_heals_when_waiting_commits_hold_all_connections(user):
    with group_of(replication="strict", standby_timeout="2s") as group, ExitStack() as clients:
        primary, standby = group
        group.start(primary)
        group.until(lambda: group.record.standbys)
        primary.sql("CREATE TABLE app.t (n int); CREATE TABLE app.other (n int); SET GLOBAL max_connections = 12")
        primary.sql("CREATE USER app@localhost; GRANT ALL ON app.* TO app@localhost")
        standby.crash()

        def crowd():
            """Take each connection that is free, and leave a commit waiting in it."""
            while True:
                try:
                    client = pymysql.connect(
                        unix_socket=str(primary.home / "socket"), user=user, read_timeout=0.05, autocommit=True
                    )
                except pymysql.OperationalError:
                    return
                try:
                    client.query("INSERT app.other VALUES (1)")
                except pymysql.Error:
                    continue
                finally:
                    clients.callback(lambda each=client: each.open and each.close())
                return

        group.until(lambda: crowd() or primary.attributes["db-held"] == "all connections are in use")
        standby.start()
        group.until(lambda: standby.sight.streaming or ("ending the sessions" not in primary.log and crowd()))
        clients.close()
        group.until(lambda: primary.says("SELECT @@max_connections") == "12")
        group.whole()


# --- the administrator


def test_a_dump_on_the_standby_keeps_the_replay_paused_and_the_standby_entitled(pair):
    _, standby = pair.roles
    before, records = standby.log.count("vigil: following"), len(pair.records)
    with session(standby) as backup:
        backup.query("STOP SLAVE SQL_THREAD")
        pair.write()
        pair.until(lambda: standby.condition == "lagging" and "paused" in standby.sight.problem)
        assert not pair.has_all(standby)
    pair.whole()
    words = ["mariadb-dump", f"--defaults-file={standby.home}/my.cnf", "--dump-slave", "--single-transaction", "app"]
    with subprocess.Popen(words, stdout=subprocess.DEVNULL) as dump:
        pair.until(lambda: dump.poll() is not None)
    assert (dump.returncode, standby.log.count("vigil: following"), len(pair.records)) == (0, before, records)


def test_in_maintenance_only_a_second_writer_is_prevented_and_afterwards_all_is_checked(pair):
    primary, standby = pair.roles
    question = "SELECT @@read_only + 0, @@binlog_format, @@rpl_semi_sync_master_enabled + 0, @@event_scheduler"
    before = primary.sql(question)
    pair.maintenance = True
    standby.sql("SET GLOBAL sync_binlog = 0, GLOBAL read_only = 0, GLOBAL event_scheduler = ON", unseen=True)
    primary.sql("SET GLOBAL read_only = 1, GLOBAL binlog_format = STATEMENT, GLOBAL rpl_semi_sync_master_enabled = 0")
    pair.until(lambda: not pair.record.standbys and primary.attributes["db-held"] == "read_only is on")
    standby.sql("STOP SLAVE")
    pair.until(lambda: standby.condition == "disconnected" and not standby.sight.streaming)
    assert primary.sql(question) == "1 STATEMENT 0 OFF"
    assert primary.attributes["db-lowered"] == "binlog_format=STATEMENT, rpl_semi_sync_master_enabled=0"
    assert (standby.sql(question), standby.attributes["db-unsynced"]) == ("1 ROW 0 OFF", "sync_binlog=0")
    standby.sql("START SLAVE")
    pair.until(lambda: standby.sight.streaming)
    pair.maintenance = False
    pair.whole()
    assert (primary.sql(question), standby.sql("SELECT @@sync_binlog")) == (before, "1")


def test_in_maintenance_commits_do_not_wait_for_a_standby_that_a_person_has_stopped(pair):
    _, standby = pair.roles
    pair.maintenance = True
    standby.sql("STOP SLAVE", unseen=True)
    pair.write()
    assert (pair.record.standbys, pair.has_all(standby)) == ((), False)
    standby.sql("START SLAVE")
    pair.whole()


def test_the_primary_keeps_its_place_in_the_log_of_a_server_outside(pair):
    primary, _ = pair.roles
    primary.sql("SET GLOBAL gtid_slave_pos = CONCAT(@@gtid_binlog_pos, ',3-9-77')")
    primary.sql("CHANGE MASTER TO MASTER_HOST = 'localhost', MASTER_USER = 'migration'")
    floor = primary.server.folder.notes.floor
    for _ in range(2):  # Each inspection notes a floor.
        pair.write()
        pair.until(lambda before=floor: primary.server.folder.notes.floor > before)
        floor = primary.server.folder.notes.floor
    assert "3-9-77" in primary.sql("SELECT @@gtid_slave_pos") and "migration" in primary.sql("SHOW SLAVE STATUS")
    primary.sql("RESET SLAVE ALL")


def test_the_events_of_the_site_follow_the_primary(pair):
    states = "SELECT name, status, definer FROM mysql.event ORDER BY name"
    old, new = pair.roles
    old.sql(
        """SET GLOBAL event_scheduler = ON; SET NAMES utf8mb4; CREATE TABLE app.ticks (server int unsigned);
        CREATE DEFINER = app@localhost EVENT app.`tick ä%` ON SCHEDULE EVERY 1 SECOND DO INSERT ticks VALUES (@@server_id);
        CREATE EVENT app.off ON SCHEDULE EVERY 1 SECOND DISABLE DO DELETE FROM t"""
    )
    before = old.sql(states)
    pair.switch(old, new)
    pair.until(lambda: new.says("SELECT MAX(server = @@server_id) FROM app.ticks") == "1")
    pair.whole()
    assert (new.sql(states), old.sql("SELECT @@event_scheduler")) == (before, "OFF")

    new.sql("CREATE EVENT app.unheard ON SCHEDULE EVERY 1 SECOND DISABLE DO DELETE FROM t", unseen=True)
    new.crash()
    old.promote()
    pair.until(lambda: old.attributes["db-events"] == "app.unheard")
    pair.until(lambda: old.says("SELECT MAX(server = @@server_id) FROM app.ticks") == "1")
    old.sql("SET GLOBAL event_scheduler = OFF; DROP EVENT app.off; DROP EVENT app.unheard")
    old.sql("SET NAMES utf8mb4; DROP EVENT app.`tick ä%`")
    new.start()


@pytest.mark.parametrize("where", ["in the manual", "on the new primary"])
def test_a_restore_to_a_point_in_time(pair, where):
    node, _ = pair.roles
    own = "--defaults-file=$PWD/my.cnf"
    node.shell(f"rm -rf backup; mariadb-backup {own} -uroot --backup --target-dir=$PWD/backup")
    pair.write()
    moment = node.sql("DO SLEEP(1.1); SELECT NOW()")
    node.sql("DELETE FROM app.t")
    pair.stop()
    page = (Path(__file__).parents[3] / "docs/agents/mariadb.md").read_text()
    put_back, replay = (each.partition("```")[0] for each in page.partition("## Restore")[2].split("```sh\n")[1:3])
    script = put_back + (replay if where == "in the manual" else "")
    for theirs, ours in {
        "/var/lib/mysql": "$PWD/data",
        "/srv/backup": "$PWD/backup",
        "/srv/before": "$PWD/before",
        "2026-03-14 09:26:00": moment,
        "mariadb-backup --copy-back": f"mariadb-backup {own} --copy-back",
        "mariadbd ": f"mariadbd {own} --log-bin=vigil-bin --server-id=7 ",  # as in zz-vigil.cnf
        "| mariadb": f"| mariadb {own}",
        "mariadb-admin": f"mariadb-admin {own}",
        "crm ": ": ",
    }.items():
        script = script.replace(theirs, ours)
    node.shell(f"rm -rf before\n{script}")
    node.attributes["db-take-over"] = "restore"
    pair.start(node)
    if where != "in the manual":
        node.shell(
            f"""read file at rest < $(ls backup/*binlog_info)
            mariadb-binlog --no-defaults --start-position=$at --stop-datetime='{moment}' before/$file | mariadb {own}"""
        )
    assert pair.has_all(node)


@pytest.mark.parametrize("names", ["", "n1=localhost n2=127.0.0.2"])
def test_a_certificate_for_a_host_name_is_used_and_verified_on_request(names):
    with group_of(certificate_names=names) as group:
        old, new = group
        old.shell("openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout key -out cert; chmod 644 key")
        for node in group:
            node.configure(f"ssl_key = {old.home}/key", f"ssl_cert = {old.home}/cert", f"ssl_ca = {old.home}/cert")
        group.begin()
        group.until(lambda: new.sight.encrypted)
        group.switch(old, new)  # Newer servers do not verify 127.0.0.1.
        group.until(lambda: "SSL" in old.sight.problem if names else old.sight.encrypted)
        assert old.sight.streaming is not bool(names)


def certify(node, address, issuer):
    """Give a node a certificate for an address, from an authority that is made at its first use."""
    request, root = "openssl req -x509 -newkey rsa:2048 -nodes", node.group.home / issuer
    node.shell(
        f"""test -e {root}.crt || {request} -subj /CN={issuer} -keyout {root}.key -out {root}.crt
        {request} -subj '/CN=a database' -addext subjectAltName=IP:{address} -CA {root}.crt -CAkey {root}.key \\
            -keyout key -out cert; cp {root}.crt authority; chmod 644 key"""
    )
    node.configure(f"ssl_key = {node.home}/key", f"ssl_cert = {node.home}/cert", f"ssl_ca = {node.home}/authority")


@pytest.mark.parametrize("fault", ["none", "another name", "another issuer"])
def test_a_standby_follows_no_primary_with_a_wrong_certificate(fault, monkeypatch):
    monkeypatch.setattr(Certificate, "renew", lambda _: False)  # These keepers have no cluster with a key.
    with group_of(tls="true") as group:
        old, new = group
        certify(old, old.address, "site")
        certify(new, "127.0.0.9" if fault == "another name" else new.address, "site")
        group.begin()
        group.until(lambda: new.sight.encrypted and "db-certificate" in new.attributes)
        if fault == "another issuer":  # Its keeper tells of the new file, but its server still shows the former one.
            told = new.attributes["db-certificate"]
            certify(new, new.address, "other")
            group.until(lambda: new.attributes["db-certificate"] != told)
        group.switch(old, new)
        group.until(lambda: old.sight.streaming or "SSL" in old.sight.problem)
        assert old.sight.streaming is (fault == "none")
        assert old.sight.encrypted or not old.sight.streaming
