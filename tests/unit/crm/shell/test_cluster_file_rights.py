"""`crm cluster health` and `doctor` name files that the wrong users can read or change."""

import os
from dataclasses import replace
from pathlib import Path

import pytest

from crm import config as vigil_toml
from crm.health.self_check import file_rights

USER = os.getuid()


@pytest.fixture
def node(tmp_path: Path) -> vigil_toml.Config:
    """Provide a node with a key, a stored CIB and a secret parameter."""
    made = vigil_toml.example("c", [("a", ["10.0.0.1"]), ("b", ["10.0.0.2"])], this_node="a")
    for folder in ("state/cib", "secrets/db"):
        (tmp_path / folder).mkdir(parents=True, mode=0o700)
    (tmp_path / "keys").touch(0o600)
    paths = replace(made.paths, state_dir=str(tmp_path / "state"))
    return replace(made, paths=paths, key_file=str(tmp_path / "keys"))


def problems(node: vigil_toml.Config, user: int = USER) -> list[str]:
    return list(file_rights.problems(node, user, Path(node.key_file).with_name("secrets")))


def test_files_of_the_daemons_own_user_are_good(node: vigil_toml.Config) -> None:
    (Path(node.state_dir)).chmod(0o755)
    assert problems(node) == []


@pytest.mark.parametrize(
    ("name", "mode", "words"),
    [
        ("state/cib", 0o755, "can read the passwords in"),
        ("secrets/db", 0o705, "can read the passwords in"),
        ("state", 0o777, "can change"),
        ("keys", 0o602, "can change"),
    ],
)
def test_rights_of_others_are_named_with_the_command_that_removes_them(
    node: vigil_toml.Config, tmp_path: Path, name: str, mode: int, words: str
) -> None:
    (tmp_path / name).chmod(mode)
    (text,) = problems(node)
    assert words in text
    assert text.endswith(f"chmod o-rwx {tmp_path / name}")


def test_files_of_another_user_are_named_with_both_users(node: vigil_toml.Config, tmp_path: Path) -> None:
    found = problems(node, user=54321)
    assert len(found) == 4
    assert all(text.partition(": chown -R 54321: ")[2].startswith(str(tmp_path)) for text in found)


def test_an_open_folder_gives_away_only_open_files(node: vigil_toml.Config, tmp_path: Path) -> None:
    (tmp_path / "secrets/db").chmod(0o755)
    for mode, expected in ((0o600, 0), (0o644, 1)):
        (tmp_path / "secrets/db/password").touch()
        (tmp_path / "secrets/db/password").chmod(mode)
        assert len(problems(node)) == expected
