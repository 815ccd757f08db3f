"""The data that earlier releases have stored still open. The release in a sample's name has written it.

`test_earlier_version.py` has the state folder, keys and vigil.toml of 0.1.0, and `test_fips.py` a backup of 0.2.0.
"""

import sqlite3
from contextlib import closing
from pathlib import Path

from agents.common.formats import replication_record
from agents.databases.mariadb import facts as mariadb
from agents.keeper import facts
from agents.storage.drbd import records
from agents.storage.mirror import trash
from agents.storage.mirror.ledger import Ledger
from crm.health.availability import record
from crm.health.availability.record import Evidence

STORED = Path(__file__).resolve().parents[1] / "stored"


def test_the_availability_of_0_2_0():
    up, down = record.decode((STORED / "availability-0.2.0.jsonl").read_text())
    assert (up.service, up.evidence, up.end_ms - up.begin_ms) == ("web", Evidence.SEEN_UP, 9000)
    assert (down.evidence, down.why.text, down.why.cause) == (Evidence.SEEN_DOWN, "n1 was lost", "view-7")


def test_the_notes_of_postgresql_of_0_2_0():
    notes = facts.parse_notes((STORED / "postgresql-0.2.0.json").read_text())
    assert (notes.record.entitled, notes.record.version, notes.record.synchronous) == (("n1", "n2"), (2, 5), True)
    assert (notes.floor, notes.era, notes.stage) == ((3, 4096), 2, facts.Stage.COPYING)
    assert (notes.wal, notes.tablespaces, notes.superseded) == ("/srv/wal", ("/srv/space",), ("/srv/former",))


def test_the_notes_of_mariadb_of_0_3_0():
    of_copy, of_server = (STORED / "mariadb-0.3.0.jsonl").read_text().splitlines()
    notes, life = facts.parse_notes(of_copy), mariadb.parse(mariadb.Life, of_server)
    assert (notes.record.entitled, notes.record.slack, notes.kept) == (("n1", "n2", "n3"), 1, ("/srv/kept",))
    assert (notes.past.led, notes.past.end, notes.past.doubtful) == (True, (1, 42), True)
    assert (life.starts, life.server_id, life.promoted, life.terms, life.sealed) == (2, 9, True, (4, 9), 42)


def test_the_ledger_of_folders_of_0_3_0(tmp_path):
    with closing(sqlite3.connect(tmp_path / "ledger")) as database:
        database.executescript((STORED / "folders-0.3.0.sql").read_text())
    with closing(Ledger(tmp_path / "ledger")) as ledger:
        notes, row = ledger.notes(), ledger.row("/srv/shop/page")
    assert replication_record.parse(notes.record).entitled == ("n1", "n2")
    assert (tuple(notes.position), notes.history, notes.leading) == ((2, 5, 1, 17), {"a1": 17}, True)
    assert (row.stamp, row.size, row.mtime, row.term, row.tick) == ("12:34", 5, 1800000000.5, "a1", 17)


def test_the_bin_of_0_4_0():
    (batch,) = trash.batches(shelf := str(STORED / "bin-0.4.0"), *trash.BIN)
    (mass,) = trash.mass_deletions(shelf).values()
    assert (batch.time_s, batch.has_rights, mass.root, mass.files) == (1_800_014_400, True, "/srv/shop", 500)
    assert batch.belongs_to(mass)


def test_the_record_of_a_volume_of_0_5_0(monkeypatch):
    monkeypatch.setattr(records, "HOME", STORED)
    found = records.need("volume-0.5.0")
    assert (found.stage, list(found.units), found.used) == (records.Stage.MADE, ["shop.service"], True)
    assert (found.volume.id, found.volume.minor, found.volume.addresses["n2"]) == ("0a1b2c3d", 100, "10.0.0.2")
