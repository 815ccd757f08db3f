"""Where former data go, whether a new copy fits, and which line of a tool is its error."""

import random

import pytest

from agents.common.process.tool_errors import MAX_LENGTH, first_error
from agents.databases.mariadb import foreign_files
from agents.keeper import set_aside

MB = 10**6


def test_data_go_beside_their_folder_and_never_into_a_used_one(tmp_path):
    (data := tmp_path / "data").mkdir()
    first = set_aside.new_folder(data, "aside-1")
    first.mkdir()
    assert (first.name, set_aside.new_folder(data, "aside-1").name) == ("data.aside-1", "data.aside-1-2")


def test_the_data_of_a_mount_point_stay_inside_it(tmp_path, monkeypatch):
    monkeypatch.setattr(set_aside, "is_same_mount", lambda *_: False)
    target = set_aside.new_folder(tmp_path, "aside-1", "skipped.")
    assert target == tmp_path / ".vigil-aside/skipped.aside-1"
    for each in (target, tmp_path / "lost+found", tmp_path / "app"):
        each.mkdir(parents=True)
    assert (set_aside.content(tmp_path), set_aside.holds_former_data(tmp_path)) == ([tmp_path / "app"], True)


def test_folders_on_one_disk_share_its_room_and_only_disposable_data_add_to_it(tmp_path, monkeypatch):
    monkeypatch.setattr(set_aside, "free_bytes", lambda _: 54 * MB)
    (old := tmp_path / "old").write_bytes(random.Random(1).randbytes(MB))
    sizes = {tmp_path / "a": 10 * MB, tmp_path / "b/c": 10 * MB}
    assert set_aside.lack_of_room({tmp_path: 10 * MB}) == ""
    assert set_aside.lack_of_room(sizes) == f"a new copy needs 55 MB on the disk of {tmp_path}/a, which has 54 MB"
    assert set_aside.lack_of_room(sizes, [old]) == ""


@pytest.mark.parametrize(
    "lines",
    [
        ("[Note] InnoDB: cannot use liburing", "*0 [ERROR] InnoDB: no key", "[ERROR] init failed", "bye"),
        ("[01] Streaming ./app/error.ibd", "*[00] Failed to connect to server", "Error in my_thread_global_end(): 1"),
        ("[01] Copying ./error/failed_jobs.ibd", "*it is over", "Error in my_thread_global_end(): 1", ""),
        ("pg_basebackup: warning: could not x", "*pg_basebackup: error: no slot", "pg_basebackup: removing contents"),
        ("*mbstream: Can't create file 'a' (Errcode: 28)", "mbstream: failed to create file."),
        ("P00   INFO: restore begins", "*P00  ERROR: [040]: unable to restore", "P00   INFO: aborted"),
    ],
)
def test_the_first_real_error_is_the_reason(lines):
    [wanted] = [each[1:] for each in lines if each.startswith("*")]
    assert first_error(each.removeprefix("*") for each in lines) == wanted


def test_any_output_gives_one_of_its_lines():
    chance, words = random.Random(1), ("error:", "[Note]", "failed", "x" * 300, " ", "./error.ibd")
    for _ in range(500):
        lines = [" ".join(chance.choices(words, k=chance.randrange(4))) for _ in range(chance.randrange(5))]
        assert first_error(lines) in ({each.strip()[:MAX_LENGTH] for each in lines} - {""} or {""})


def test_only_the_files_of_mariadb_make_way_for_a_new_copy(tmp_path):
    own = ("ibdata1", "system", "aria_log.00000001", "db-bin.000007", "db-bin.index", "multi-master.info", "tc.log")
    tables = ("app/t.frm", "app/t#P#p0.ibd", "app/db.opt", "app/log.CSV", "#vigil-copy/backup-my.cnf")
    others = ("server_audit.log", "server_audit.log.1", "db-slow.log", "server.pem", ".ssh/id", "app/export.csv")
    for each in (*own, *tables, *others):
        (tmp_path / each).parent.mkdir(exist_ok=True)
        (tmp_path / each).touch()
    (tmp_path / "db-bin.000006").write_bytes(b"\xfebin and events")
    (tmp_path / "dump.20270101").write_text("-- MariaDB dump")
    found = foreign_files.of_database(tmp_path, "ibdata1:12M;system:1G:autoextend")
    assert {each.name for each in found} == {*own, "db-bin.000006", "app", "#vigil-copy"}
    assert foreign_files.among_tables(tmp_path) == [tmp_path / "app/export.csv"]
