"""`--force` and `--reason` work before a command and after it, also after a statement of the configure language."""

import os
from pathlib import Path

import pytest
import typer

from crm.api.client import ENV_REASON
from crm.cib import xml
from crm.shell.commandline import force
from crm.shell.main import start
from crm.shell.shell import Shell


@pytest.mark.parametrize(
    ("words", "left", "reason", "forced"),
    [
        (["w", "Dummy"], ["w", "Dummy"], None, False),
        (["w", "Dummy", "--reason", "new disk"], ["w", "Dummy"], "new disk", False),
        (["w", "-inf:", "n1", "--reason=a=b", "--force"], ["w", "-inf:", "n1"], "a=b", True),
        (["--force", "w"], ["--force", "w"], None, False),
        (["--reason"], ["--reason"], None, False),
        ([], [], None, False),
    ],
)
def test_options_at_the_end_of_a_statement_are_obeyed_until_it_has_ended(
    monkeypatch: pytest.MonkeyPatch, words: list[str], left: list[str], reason: str | None, forced: bool
) -> None:
    monkeypatch.delenv(ENV_REASON, raising=False)
    shell = Shell()
    with typer.Context(typer.main.get_command(typer.Typer(callback=lambda: None)), obj=shell) as context:
        assert force.without_options(context, words) == left
        assert os.environ.get(ENV_REASON) == reason
        assert shell.force == forced
    assert ENV_REASON not in os.environ
    assert not shell.force


def test_a_reason_may_stand_before_the_command(tmp_path: Path) -> None:
    file = tmp_path / "cib.xml"
    file.write_bytes(xml.to_bytes(xml.empty()))
    assert start(["--cib", str(file), "--reason", "x", "configure", "property", "no-quorum-policy=stop"]) == 0
    assert b"no-quorum-policy" in file.read_bytes()
