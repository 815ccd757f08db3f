"""What the keeper of MariaDB concludes from relay logs, reports and settings."""

import random

import pytest

from agents.databases.mariadb import facts, gtids, required_settings, tls, write_probe
from agents.databases.mariadb.disks import Disks
from agents.databases.mariadb.facts import Life, Pulse
from agents.databases.mariadb.relay_backlog import Event, RelayBacklog
from agents.databases.mariadb.relay_log import FLUSHED, RelayLog
from agents.databases.mariadb.standby_acks import Commits, StandbyAcks
from agents.keeper.clock import Clock

# --- the relay log

SHAPES = (
    (
        ("Gtid", "BEGIN GTID {} cid=7"),
        ("Annotate_rows", "COMMIT"),
        ("Write_rows_v1", ""),
        ("Xid", "COMMIT /* xid=1 */"),
    ),
    (("Gtid", "BEGIN GTID {}"), ("Query", "CREATE TABLE u (a int)"), ("Rotate", ""), ("Query", "COMMIT")),
    (("Gtid", "GTID {}"), ("User var", "@a=1"), ("Query", "ALTER TABLE u ADD b int")),
    (("Gtid", "XA START X'78',X'',1 GTID {}"), ("Query", "XA END X'78',X'',1"), ("XA_prepare", "")),
)


def backlog_of(state, *logged):
    backlog = RelayBacklog(gtids.parse(state))
    for gtid in logged:
        for kind, info in SHAPES[0]:
            backlog.add(Event(gtid, 4, kind, info.format(gtid)))
    return backlog


@pytest.mark.parametrize("seed", range(60))
def test_the_replay_begins_at_the_first_missing_transaction_and_ends_at_the_last_complete_one(seed):
    dice, numbers, events, spans = random.Random(seed), {}, [], []
    for _ in range(12):
        domain = dice.randrange(2)
        numbers[domain] = numbers.get(domain, 0) + 1
        gtid, first = f"{domain}-5-{numbers[domain]}", len(events)
        events += [Event("f", first + i, kind, info.format(gtid)) for i, (kind, info) in enumerate(dice.choice(SHAPES))]
        spans.append((gtid, first, len(events)))
    cut = dice.randrange(len(events) + 1)
    complete = [each for each in spans if each[2] <= cut]
    applied = dice.randrange(len(complete) + 1)
    backlog = RelayBacklog(gtids.parse(",".join(each[0] for each in complete[:applied])))
    for event in events[:cut]:
        backlog.add(event)
    assert backlog.first == (events[complete[applied][1]] if complete[applied:] else None)
    assert backlog.end == gtids.newest(gtids.parse(",".join(each[0] for each in complete)))
    assert not (backlog.is_detached or backlog.has_holes)


def test_missing_transactions_before_and_within_the_log_are_found():
    assert backlog_of("0-1-4", "0-1-6").is_detached
    holed = backlog_of("0-1-4", "0-1-5", "0-1-9")
    assert (holed.is_detached, holed.has_holes) == (False, True)


def test_a_write_by_hand_does_not_stand_in_for_the_transaction_with_its_number():
    assert backlog_of("0-1-4,0-9-5", "0-1-4", "0-1-5").first.file == "0-1-5"


def write_log(folder, number, time=1):
    (folder / f"vigil-relay.{number:06}").write_bytes(b"\xfebin" + time.to_bytes(4) + bytes(99))


def test_a_relay_log_is_intact_until_it_begins_anew_or_the_machine_restarts_before_a_flush(tmp_path):
    log = RelayLog(tmp_path)
    write_log(tmp_path, 2)
    life = log.marked(Life())
    assert [log.is_intact(life._replace(boot=each)) for each in (life.boot, FLUSHED, "earlier")] == [True, True, False]
    assert not log.is_intact(Life(threads=(7, 8)))
    write_log(tmp_path, 2, time=9)
    assert not log.is_intact(life)
    (tmp_path / "vigil-relay.000002").unlink()
    write_log(tmp_path, 1000000)
    assert log.is_intact(life)


def test_a_start_keeps_the_relay_log_and_mends_its_index(tmp_path):
    log = RelayLog(tmp_path)
    for number in (1000000, 999999):
        write_log(tmp_path, number)
    for torn in ("vigil-relay.1000001", "vigil-relay.index", "vigil-relay.info"):
        (tmp_path / torn).touch()
    log.prepare_start(keep=True)
    assert (tmp_path / "vigil-relay.index").read_text() == "./vigil-relay.999999\n./vigil-relay.1000000\n"
    assert len(list(tmp_path.iterdir())) == 3
    log.prepare_start(keep=False)
    assert not list(tmp_path.iterdir())


def test_notes_and_reports_of_the_last_release_promise_nothing_new():
    life = facts.parse(Life, '{"starts":2,"server_id":9,"terms":[4],"threads":[7,8]}')
    assert (life.threads, life.relay, life.relayed, life.inherited) == ((7, 8), "", None, None)
    assert facts.parse(Pulse, '{"follows":9,"received":3}') == Pulse(follows=9, received=3, aim=None, events=None)


# --- standbys


def fit_over_time(report, commits=lambda now: Commits(10 * now, str(now)), counted=(), seconds=30):
    receipts = StandbyAcks(3)
    found = [receipts.fit(now, commits(now), {"n2": report(now)}, counted, counted) for now in range(1, seconds)]
    return [bool(each) for each in found], receipts


@pytest.mark.parametrize("age_s", [2, 4, 8])
@pytest.mark.parametrize("counted", [(), ("n2",)])
def test_a_standby_that_keeps_up_is_fit_however_late_its_report_is(age_s, counted):
    def report(now):
        then = now // age_s * age_s - age_s
        return Pulse(received=10 * then, aim=10 * then - 3)

    assert all(fit_over_time(report, counted=counted)[0])


@pytest.mark.parametrize(
    "report",
    [
        pytest.param(lambda now: Pulse(received=5 * now, aim=10 * now), id="slow"),
        pytest.param(lambda now: Pulse(received=10, aim=10), id="frozen"),
        pytest.param(lambda now: Pulse(received=10 * now - 50), id="lags without an aim"),
    ],
)
def test_a_standby_that_does_not_keep_up_is_dropped(report):
    assert not any(fit_over_time(report, counted=("n2",))[0][12:])


@pytest.mark.parametrize(("received", "stuck"), [(7, False), (8, True)])
def test_a_commit_that_waits_in_vain_ends_the_credit_and_is_stuck_only_if_it_has_arrived(received, stuck):
    def commits(now):
        return Commits(7, "7") if now == 1 else Commits(8, "7", waiting=True, writing=True)

    fit, receipts = fit_over_time(lambda _: Pulse(received=received, aim=7), commits, ("n2",), seconds=7)
    assert (fit[2], fit[-1], receipts.is_stuck, receipts.is_jammed) == (True, False, stuck, False)


def test_a_commit_that_hangs_at_the_disk_is_no_fault_of_the_standby():
    fit, receipts = fit_over_time(lambda _: Pulse(received=7, aim=8), lambda _: Commits(8, writing=True), ("n2",))
    assert all(fit) and receipts.is_jammed


# --- settings


def test_the_settings_that_break_the_promise_are_named():
    sound = {**required_settings.DURABLE, required_settings.FLUSH: "3", required_settings.MARKED_EVENTS: "REPLICATE"}
    assert required_settings.lowered(sound) == required_settings.replica_filters(sound, {}) == {}
    assert required_settings.lowered(required_settings.DURABLE, promoted=True) == {required_settings.FLUSH: "1"}
    lowered = required_settings.lowered(sound | {required_settings.FLUSH: "2", "binlog_format": "MIXED"})
    assert required_settings.text_of(lowered) == "innodb_flush_log_at_trx_commit=2, binlog_format=MIXED"
    assert required_settings.replica_filters(sound, {"Replicate_Do_Domain_Ids": "3"}) == {
        "replicate_do_domain_ids": "3"
    }
    assert required_settings.log_filters([{"Binlog_Do_DB": "", "Binlog_Ignore_DB": "app"}]) == {
        "binlog_ignore_db": "app"
    }
    assert required_settings.log_filters([]) == {"log_bin": "OFF"}


@pytest.mark.parametrize(
    ("have", "certificate", "name", "expected"),
    [
        ("DISABLED", "", "", ("192.0.2.1", 0, None)),
        ("YES", "", "", ("192.0.2.1", 1, None)),
        ("YES", "/etc/db.pem", "", ("192.0.2.1", 1, 0)),
        ("YES", "/etc/db.pem", "db1.example.com", ("db1.example.com", 1, 1)),
    ],
)
def test_a_certificate_is_verified_only_where_that_can_succeed(have, certificate, name, expected):
    found = tls.options("192.0.2.1", name, {"have_ssl": have, "ssl_cert": certificate, "ssl_ca": "", "ssl_capath": ""})
    assert tuple(map(found.get, ("MASTER_HOST", "MASTER_SSL", "MASTER_SSL_VERIFY_SERVER_CERT"))) == expected


def test_the_oldest_write_is_named_without_its_text():
    def row(info, time, changed="", age=""):
        return {"id": "7", "user": "app", "info": info, "time": str(time), "changed": changed, "age": str(age)}

    reads = [row("SELECT updated FROM t", 900, "0", 900), row("/* update */ SELECT 1", 800)]
    assert write_probe.oldest_write(reads) == (0, "")
    alter = row("/* job */ alter table t add secret int", 60)
    assert write_probe.oldest_write([*reads, alter, row("", 1, "5", 30)]) == (60, "ALTER of app in session 7")
    assert write_probe.oldest_write([alter, row("", 1, "5", 90)]) == (90, "a transaction of app in session 7")


@pytest.mark.parametrize(
    "prefix", ["-- a select\n", "# job\n\n", "SET STATEMENT lock_wait_timeout = 5 FOR ", "/*!40000 "]
)
def test_a_write_is_found_behind_comments_and_settings(prefix):
    row = {"id": "7", "user": "app", "time": "60", "changed": "", "age": ""}
    assert write_probe.oldest_write([row | {"info": f"{prefix}ALTER TABLE t FORCE"}]) == (
        60,
        "ALTER of app in session 7",
    )
    assert write_probe.oldest_write([row | {"info": f"{prefix}SELECT 1 FOR UPDATE"}]) == (0, "")


def test_a_full_disk_is_found_behind_a_table_in_another_folder_and_a_full_tmpdir_is_not_vital(tmp_path):
    (tmp_path / "app").mkdir()
    disks = Disks(tmp_path, 30, Clock())
    disks.look("bin", "/proc")  # Its file system has no free block.
    assert (disks.vital, list(map(str, disks.other)), disks.obstacle("bin")) == ({}, ["/proc"], "")
    (tmp_path / "app/t.isl").write_text("/proc/t.ibd\n")
    assert Disks(tmp_path, 30, Clock()).obstacle("bin") == "/proc: No space left on device"
