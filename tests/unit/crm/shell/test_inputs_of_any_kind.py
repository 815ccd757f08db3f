"""Compressed, deeply nested and foreign input, for every command that reads the same kind of file."""

import gzip
import io
import lzma
from collections.abc import Callable
from pathlib import Path

import pytest

from crm.shell.commandline.tree import run
from crm.shell.tools import crm_attribute, crm_diff, crm_simulate, crm_verify
from tests.unit.crm.shell.tools.tools_cib import CIB


@pytest.fixture(autouse=True)
def cib(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    path = tmp_path / "cib.xml"
    path.write_text(CIB, encoding="utf-8")
    monkeypatch.setenv("CIB_file", str(path))
    return path


@pytest.mark.parametrize("compress", [gzip.compress, lzma.compress])
@pytest.mark.parametrize(
    ("command", "options"),
    [(crm_verify.main, ["-p"]), (crm_simulate.main, ["-p"]), (crm_diff.main, ["-o", "-", "-n", "CIB"])],
)
def test_standard_input_may_be_compressed(
    cib: Path,
    monkeypatch: pytest.MonkeyPatch,
    compress: Callable[[bytes], bytes],
    command: Callable[[list[str]], int],
    options: list[str],
) -> None:
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(compress(cib.read_bytes()))))
    assert command([str(cib) if word == "CIB" else word for word in options]) == 0


def test_a_rule_that_is_nested_too_deeply_is_refused_with_the_file(
    cib: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    before, path = cib.read_bytes(), tmp_path / "deep.crm"
    path.write_text(f"location l d1 rule 1: {'( ' * 30_000}#uname eq n1{' )' * 30_000}\n")
    assert run(["configure", "load", "update", str(path)]) == 1
    assert f"{path} is nested too deeply" in capsys.readouterr().err
    assert cib.read_bytes() == before


def test_a_lifetime_may_follow_its_option(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["resource", "ban", "d1", "n2", "--lifetime", "PT40M"]) == 0
    said = capsys.readouterr()
    assert "must not run on n2 until 20" in said.out
    assert "ignored" not in said.err


@pytest.mark.parametrize("end", ["params", "meta\n", "op monitor interval=7s operations"])
def test_a_file_that_ends_before_the_values_of_a_section_replaces_nothing(
    cib: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str], end: str
) -> None:
    before, path = cib.read_bytes(), tmp_path / "site.crm"
    path.write_text(f"primitive other ocf:vigil:Dummy {end}")
    assert run(["configure", "load", "replace", str(path)]) == 1
    assert "is the file truncated? Nothing was changed" in capsys.readouterr().err
    assert cib.read_bytes() == before
    assert run(["configure", "load", "update", str(path)]) == 0
    assert "is the file truncated?" in capsys.readouterr().err


@pytest.mark.parametrize("end", ["\n# here follow the params\n", " params state=/run/x # and no other meta"])
def test_the_last_word_of_a_comment_belongs_to_no_statement(cib: Path, tmp_path: Path, end: str) -> None:
    path = tmp_path / "site.crm"
    path.write_text(f"primitive other ocf:vigil:Dummy{end}")
    assert run(["configure", "load", "replace", str(path)]) == 0
    assert b'id="other"' in cib.read_bytes()


def test_fencing_without_a_device_is_named_by_crm_attribute(capsys: pytest.CaptureFixture[str]) -> None:
    options = ["-t", "crm_config", "-n", "stonith-enabled"]
    assert crm_attribute.main([*options, "-v", "true"]) == 0
    assert "there is no fence device: nothing is started" in capsys.readouterr().err
    assert crm_attribute.main([*options, "-v", "false"]) == 0
    assert capsys.readouterr().err == ""
    assert crm_attribute.main([*options, "-D"]) == 0
    assert "there is no fence device" in capsys.readouterr().err
