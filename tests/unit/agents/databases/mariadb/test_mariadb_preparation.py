"""What the wizard finds out about the keys of encrypted tables, before it stops a server."""

import os
import pwd

import pytest

from agents.databases.mariadb.options import Options
from agents.databases.setup import server as machine
from agents.databases.setup.mariadb import describe_keys
from agents.databases.setup.server import Server
from agents.runner.host import StepError


@pytest.fixture
def described(tmp_path):
    def describe(**values):
        options = Options()
        options.values = {name: str(value) for name, value in values.items()}
        return describe_keys(options, Server((), pwd.getpwuid(os.getuid()).pw_name, tmp_path / "data", "3306", ()))

    return describe


def test_equal_keys_have_one_description_that_does_not_show_them(described, tmp_path):
    found = []
    for text in ("1;abcd0123\n2;ef\n", "# keys\r\n2;EF\r\n1;ABCD0123", "1;abcd0124\n2;ef\n"):
        (tmp_path / "keys").write_text(text)
        found.append(described(file_key_management_filename=tmp_path / "keys"))
    assert found[0] == found[1] != found[2]
    assert "abcd0123" not in found[0]


def test_other_plugins_are_named(described):
    assert (described(), described(hashicorp_key_management_token="secret")) == ("none", "hashicorp_key_management")


def test_a_key_file_that_is_missing_or_that_a_copy_would_replace_is_refused(described, tmp_path):
    with pytest.raises(FileNotFoundError):
        described(file_key_management_filename=tmp_path / "keys")
    with pytest.raises(StepError, match="which a copy replaces"):
        described(file_key_management_filename="keys")


def test_the_server_is_asked_for_the_folder_that_no_option_names(tmp_path):
    for name, said in {"my_print_defaults": "--port=3307", "mariadbd": "datadir      /var/lib/mariadb/"}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\necho '{said}'\n")
        (tmp_path / name).chmod(0o755)
    assert str(Options(bindir=str(tmp_path)).datadir) == "/var/lib/mariadb"


def test_a_database_in_another_usual_place_is_named(tmp_path, monkeypatch):
    monkeypatch.setattr(machine, "ROOT", tmp_path)
    for folder in ("var/lib/mysql", "srv/db/mysql", "var/lib/mysql.before-vigil.1"):
        (tmp_path / folder / "shop").mkdir(parents=True)
    server = Server((), "mysql", tmp_path / "var/lib/mysql", "3306", ())
    (found,) = server.other_databases(lambda folder: (folder / "shop").is_dir())
    assert f"add folder={tmp_path}/srv/db/mysql." in found
