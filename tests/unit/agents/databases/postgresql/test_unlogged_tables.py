"""The files of a data folder show whether unlogged tables have rows."""

import pytest

from agents.common.formats import replica_status
from agents.databases.postgresql.unlogged import UnloggedTables

PAGE = bytes(8192)


@pytest.mark.parametrize("place", ["base/5", "pg_tblspc/16400/PG_17_202406281/5"])
def test_only_a_table_with_rows_counts(tmp_path, place):
    (database := tmp_path / place).mkdir(parents=True)
    tables = UnloggedTables(tmp_path)
    logged, index, empty = {"1": PAGE}, {"2": PAGE, "2_init": PAGE}, {"3": b"", "3_init": b""}
    for name, content in (logged | index | empty).items():
        (database / name).write_bytes(content)
    assert not any(tables.have_rows() for _ in range(3))
    (database / "3").write_bytes(PAGE)
    assert tables.have_rows()
    (database / "3").unlink()
    assert not tables.have_rows()


def test_the_keeper_of_an_earlier_release_tells_of_none():
    text = replica_status.ReplicaStatus(unlogged=True).text()
    assert replica_status.parse(text).unlogged
    assert not replica_status.parse(text.replace(',"unlogged":true', "")).unlogged
