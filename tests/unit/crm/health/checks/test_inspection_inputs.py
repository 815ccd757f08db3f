"""The description of an inspection's inputs changes with each of them, and not with a database's data."""

import os
from dataclasses import replace

import pytest

from agents.checks import inputs
from agents.checks.check import Check, Result, Topic, stamps

DATABASE = Check(Topic.DATABASE, "db", {"wizard": "postgresql", "by_name": False, "active": True})


@pytest.fixture
def last(tmp_path):
    """Provide the result of a server whose process is this one."""
    for name in ("data/global/pg_control", "data/postgresql.auto.conf", "data/pg_tblspc/1", "etc/pg_hba"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    (tmp_path / "data/postmaster.pid").write_text(f"{os.getpid()}\n")
    watched = stamps(tmp_path / "etc/pg_hba", tmp_path / "etc/start.conf")
    return Result(folders=[str(tmp_path / "data/pg_wal")], stamps=watched)


def replace_file(path):
    path.with_name("new").write_text("other")
    path.with_name("new").replace(path)


def test_the_work_of_a_server_changes_nothing(tmp_path, last):
    before = inputs.describe(DATABASE, last)
    (tmp_path / "data/global/pg_control").write_text("a checkpoint")
    assert before is not None and inputs.describe(DATABASE, last) == before


@pytest.mark.parametrize(
    "change",
    [
        lambda root: replace_file(root / "etc/pg_hba"),
        lambda root: replace_file(root / "data/postgresql.auto.conf"),
        lambda root: (root / "etc/start.conf").touch(),
        lambda root: (root / "etc").chmod(0o701),
        lambda root: (root / "data/global/pg_control").unlink(),
        lambda root: (root / "data/postmaster.pid").unlink(),
    ],
)
def test_each_input_of_a_server_counts(tmp_path, last, change):
    before = inputs.describe(DATABASE, last)
    change(tmp_path)
    assert inputs.describe(DATABASE, last) != before


@pytest.mark.parametrize("given", [{"wizard": "mariadb"}, {"by_name": True}, {"test": "/usr/local/bin/try"}])
def test_a_database_with_further_inputs_is_not_described(last, given):
    assert inputs.describe(replace(DATABASE, given={**DATABASE.given, **given}), last) is None


def test_a_pipe_in_the_place_of_the_pid_file_holds_nothing_up(tmp_path, last):
    (tmp_path / "data/postmaster.pid").unlink()
    os.mkfifo(tmp_path / "data/postmaster.pid")
    assert inputs.describe(DATABASE, last) is None


def test_units_and_addresses_with_servers_are_not_described(last):
    address = Check(Topic.ADDRESS, "ip", {"active": True, "servers": ["web"], "programs": [], "nic": ""})
    assert inputs.describe(address, last) is None
    assert inputs.describe(Check(Topic.UNIT, "shop"), last) is None


def test_a_server_with_libraries_to_load_is_not_described(last):
    assert inputs.describe(DATABASE, replace(last, has_tried_start=True)) is None
