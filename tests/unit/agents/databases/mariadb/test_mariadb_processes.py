"""Which processes count as the server of a data folder."""

import pytest

from agents.databases.mariadb.parameters import Parameters
from agents.databases.mariadb.server import is_server


@pytest.mark.parametrize(
    ("line", "inside", "counts"),
    [
        ("mariadbd", True, True),
        ("mysqld --datadir={}", False, True),
        ("mariadbd --datadir={}2", False, False),
        ("mariadbd --no-defaults --help --verbose", True, False),
        ("bash", True, False),
    ],
)
def test_only_a_server_of_these_data_counts(tmp_path, line, inside, counts):
    words = [word.format(tmp_path) for word in line.split()]
    (tmp_path / "comm").write_text(f"{words[0]}\n")
    (tmp_path / "cmdline").write_text("\0".join([*words, ""]))
    (tmp_path / "cwd").symlink_to(tmp_path if inside else "/")
    assert is_server(tmp_path, tmp_path) is counts


@pytest.mark.parametrize(("opened", "counts"), [("{}/ibdata1", True), ("/dev/null", False)])
def test_a_process_that_is_ending_counts_only_while_it_has_the_data_open(tmp_path, opened, counts):
    (tmp_path / "comm").write_text("mariadbd\n")
    (tmp_path / "cmdline").write_text("")
    (tmp_path / "cwd").symlink_to(tmp_path)
    (tmp_path / "fd").mkdir()
    (tmp_path / "fd/3").symlink_to(opened.format(tmp_path))
    assert is_server(tmp_path, tmp_path) is counts


def test_the_pid_file_that_0_4_0_has_stored_among_the_notes_counts(tmp_path, monkeypatch):
    monkeypatch.setenv("OCF_RESKEY_datadir", str(tmp_path / "data"))
    (tmp_path / "data.vigil").mkdir()
    assert not Parameters().has_pid_file
    (tmp_path / "data.vigil/server.pid").write_text("7\n")
    assert Parameters().has_pid_file
