"""Which statements on a standby count as data, and how long its logs last."""

import random

import pytest

from agents.databases.mariadb import gtids, required_settings
from agents.databases.mariadb.errant_statements import Review
from agents.databases.mariadb.facts import Life
from agents.databases.mariadb.relay_log import FLUSHED, RelayLog
from agents.databases.mariadb.session import Seen

HARMLESS = (
    "FLUSH PRIVILEGES",
    "flush\ntables",
    "ANALYZE TABLE t",
    "SET STATEMENT max_statement_time=60, use_stat_tables = 'never' FOR ANALYZE TABLE t",
    "optimize /**/ tables a, b",
    "ALTER TABLE `a b`.c OPTIMIZE PARTITION p",
)
DATA = (
    "",
    "REPAIR TABLE t",
    "SET STATEMENT sql_mode=' FOR FLUSH ' FOR DROP TABLE t",
    "DROP TABLE IF EXISTS flush",
    "ANALYZE UPDATE t SET n = 1",
    "ALTER TABLE t TRUNCATE PARTITION p",
    "ALTER TABLE `t`` ANALYZE PARTITION p` DROP n",
    "/*!40101 DROP TABLE */ flush",
    "/*M!100000 DROP TABLE */ flush",
    "DROP TABLE /* */ flush",
    "CREATE PROCEDURE p() BEGIN DO 1; FLUSH TABLES; END",
)
DATABASES = ("", "use `app`; ", "use app; ", "use `a``; FLUSH `; ")
GAPS = (" ", "\n", "/* FLUSH */", "/* DROP\n*/", "-- FLUSH\n", "# FLUSH\n")


@pytest.mark.parametrize("seed", range(20))
def test_neither_comments_nor_names_change_the_verdict(seed):
    dice = random.Random(seed)
    for statement in (*HARMLESS, *DATA):
        review, text = Review(), "".join((dice.choice(DATABASES), *dice.choices(GAPS, k=dice.randrange(4)), statement))
        assert review.accepts("Gtid", "GTID 0-9-5")
        assert review.accepts("Query", text) == review.has_cleared(gtids.Gtid(0, 9, 5)) == (statement in HARMLESS), text


@pytest.mark.parametrize(
    "event", [("Gtid", "BEGIN GTID 0-9-5"), ("Write_rows_v1", ""), ("Incident", ""), ("Query", "FLUSH TABLES")]
)
def test_a_transaction_and_an_unexpected_event_count_as_data(event):
    assert not Review().accepts(*event)


def test_an_errant_gtid_does_not_count_as_the_commit_with_its_number():
    values = {"server_id": "9", "gtid_slave_pos": "0-1-4", "gtid_binlog_state": "0-2-1,0-1-4,0-9-5,7-9-1"}
    seen = Seen(values, {"Using_Gtid": "Slave_Pos", "Gtid_IO_Pos": "0-1-5"}, ()).without_own()
    assert (seen.applied, seen.received, gtids.text_of(seen.errant)) == (4, 5, "0-9-5,7-9-1")


def test_a_relay_log_survives_a_power_cut_only_while_the_server_flushes_it(tmp_path):
    (tmp_path / "vigil-relay.000001").write_bytes(bytes(99))
    log = RelayLog(tmp_path)
    life = log.marked(Life(), synced=True)
    assert life.boot == FLUSHED != log.marked(life).boot


@pytest.mark.parametrize(
    ("options", "release", "added"),
    [
        ({}, (10, 5), {"expire_logs_days": 10}),
        ({"expire_logs_days": "0"}, (10, 11), {}),
        ({"binlog_expire_logs_seconds": "60"}, (11, 8), {"slave_connections_needed_for_purge": 0}),
        ({"max_binlog_total_size": "9G", "slave_connections_needed_for_purge": "2"}, (11, 8), {}),
    ],
)
def test_binary_logs_expire_unless_the_site_has_chosen_otherwise(options, release, added):
    assert required_settings.log_limits(options, release) == added
