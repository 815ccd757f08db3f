"""A move or ban is a lease. It records its owner and its end, and is removed after it has expired."""

import time
from pathlib import Path

import pytest

from crm.admin.editing import move_leases
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs.constraints.bans import read_bans
from crm.cib import xml
from crm.forecast.rehearsal import assumed
from crm.policy.explain import explain_text
from crm.shell.commandline import tree
from crm.shell.shell import Shell


@pytest.fixture
def path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    configuration = Configuration(xml.empty())
    configuration.apply(
        parse("node n1\nnode n2\nprimitive web ocf:vigil:Dummy\nprimitive db ocf:vigil:Dummy"), Mode.CREATE
    )
    path = tmp_path / "cib.xml"
    path.write_text(xml.to_text(configuration.root))
    monkeypatch.setattr(move_leases, "here", lambda: "alice on n1")
    return path


def crm(path: Path, words: str) -> None:
    assert tree.run(["--cib", str(path), "--run-dir", str(path.parent), *words.split()], Shell()) == 0


def test_a_lease_names_its_owner_and_its_end(path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    crm(path, "resource ban web n1 --for 2h")
    crm(path, "resource move db n2 --until 2099-01-01")
    bans = list(read_bans(xml.load(path), int(time.time())))
    assert [(ban.resource, ban.node, ban.owner, ban.expired) for ban in bans] == [
        ("web", "n1", "alice on n1", False),
        ("db", "n2", "alice on n1", False),
    ]
    capsys.readouterr()
    crm(path, "status --draw")
    shown = capsys.readouterr().out
    assert "db is to run on n2, until 2099-01-01 00:00:00Z (by alice on n1)" in shown
    crm(path, "configure show cli-ban-web-on-n1")
    assert "# by alice on n1\nlocation cli-ban-web-on-n1 web" in capsys.readouterr().out


def test_an_expired_lease_is_hidden_ignored_and_removed_by_the_next_change(
    path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    crm(path, "resource ban web n1 --until 2020-01-01")
    capsys.readouterr()
    crm(path, "status --draw")
    assert "must not run" not in capsys.readouterr().out
    cib = xml.load(path)
    assumed.all_is_well(cib)
    assert "web cannot run on n1" not in explain_text(cib, "web", "n1", int(time.time()))
    crm(path, "resource ban db n2 --for 1h")
    assert [ban.resource for ban in read_bans(xml.load(path), int(time.time()))] == ["db"]
    crm(path, "resource clear db")
    assert list(read_bans(xml.load(path), int(time.time()))) == []
