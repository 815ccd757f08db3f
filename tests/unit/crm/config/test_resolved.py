"""The checked form of a vigil.toml is cached. It is reused only for the same file and host."""

from pathlib import Path

import pytest

from crm.config.resolved import FILE, Kept

CHECKED = '{"node": "n1"}'


@pytest.fixture
def config(tmp_path: Path) -> Path:
    file = tmp_path / "vigil.toml"
    file.write_text(f'state_dir = "{tmp_path}/state"\n')
    Kept(str(file)).write(CHECKED)
    return file


def test_an_unchanged_file_needs_no_second_check(config: Path) -> None:
    assert Kept(str(config)).read() == CHECKED


def test_a_changed_file_is_checked_again(config: Path) -> None:
    config.write_text(config.read_text() + "# new\n")
    assert Kept(str(config)).read() == ""


def test_a_check_for_another_host_does_not_count(config: Path) -> None:
    assert Kept(str(config), "elsewhere").read() == ""
    Kept(str(config), "elsewhere").write(CHECKED)
    assert Kept(str(config)).read() == ""


def test_addresses_of_host_names_are_looked_up_again(config: Path) -> None:
    Kept(str(config)).write('{"hosts": {"a": "10.0.0.1"}}')
    assert Kept(str(config)).read() == ""


@pytest.mark.parametrize("text", ["", "{", "[]", "null", '{"key": 1}'])
def test_a_damaged_result_counts_as_missing(config: Path, text: str) -> None:
    (config.parent / "state" / FILE).write_text(text)
    assert Kept(str(config)).read() == ""


def test_a_missing_file_has_no_result(tmp_path: Path) -> None:
    kept = Kept(str(tmp_path / "vigil.toml"))
    kept.write(CHECKED)
    assert kept.read() == ""
