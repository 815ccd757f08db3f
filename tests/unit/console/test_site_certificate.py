"""A wrong file for `--certificate` is named, with what is wrong."""

from pathlib import Path

import pytest

from crm.console.command import certificate


@pytest.mark.parametrize(
    ("name", "problem"), [("missing", "No such file"), ("text", "expected a certificate and its key")]
)
def test_a_wrong_file_is_named(tmp_path: Path, name: str, problem: str) -> None:
    (tmp_path / "text").write_text("no certificate")
    with pytest.raises(OSError, match=f"--certificate .*/{name}: {problem}"):
        certificate(str(tmp_path / name), "")
