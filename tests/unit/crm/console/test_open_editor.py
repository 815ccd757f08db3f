"""A commit changes only what its author has changed."""

import re
from dataclasses import replace
from pathlib import Path

import pytest
from lxml.etree import _Element

from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.edited_text import EditConflictError, seen_in
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs.documents import DocumentTarget
from crm.cib import xml
from crm.console.drafts import Draft, changed
from crm.shell import main

WEB = "primitive web ocf:site:Web params port=80\n"
START = f"node n1\n# ask first\nprimitive db ocf:site:Db params size=1 password=old\n{WEB}"


def cluster(text: str) -> _Element:
    configuration = Configuration(xml.empty())
    configuration.apply(parse(text), Mode.CREATE)
    return configuration.root


def edited(old: str = "size=1", new: str = "size=2") -> Draft:
    shown = Configuration(cluster(START)).text(hide_secrets=True)
    return Draft(re.sub(old, new, shown), whole=True, seen=seen_in(shown, Configuration(cluster(START)).text()))


def result(present: str, draft: Draft) -> str:
    cib = cluster(present)
    return changed(DocumentTarget(cib), cib, draft).text()


@pytest.mark.parametrize(
    "theirs",
    [
        START + "primitive billing ocf:site:Web",
        START + "group both db web",
        START.replace(WEB, ""),
        START.replace("port=80", "port=81"),
        START.replace("password=old", "password=new"),
        START.replace("node n1", "node n1 attributes standby=on"),
    ],
)
def test_changes_of_others_stay(theirs: str) -> None:
    assert result(theirs, edited()) == Configuration(cluster(theirs.replace("size=1", "size=2"))).text()


def test_a_conflict_shows_both_sides_and_can_then_be_decided() -> None:
    theirs = START.replace("size=1", "size=3")
    with pytest.raises(EditConflictError) as raised:
        result(theirs, edited())
    (conflict,) = raised.value.conflicts
    assert "size=2" in conflict.mine and "size=3" in conflict.theirs
    assert "size=2" in result(theirs, replace(edited(), seen=raised.value.seen))


@pytest.mark.parametrize("typed", ["password=mine", ""])
def test_two_changes_of_one_secret_are_a_conflict(typed: str) -> None:
    draft, wanted = edited(r"password=\S+", typed), START.replace("password=old", typed)
    assert result(START, draft) == result(wanted, draft) == Configuration(cluster(wanted)).text()
    theirs = START.replace("=old", "=rotated")
    with pytest.raises(EditConflictError) as raised:
        result(theirs, draft)
    assert "rotated" not in repr(vars(raised.value))
    assert result(theirs, replace(draft, seen=raised.value.seen)) == result(START, draft)


@pytest.mark.parametrize("objects", [[], ["db", "web"]])
def test_the_editor_of_the_shell_keeps_them_too(
    objects: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    theirs, file = START.replace("port=80", "port=81") + "primitive billing ocf:site:Web", tmp_path / "cib.xml"
    file.write_text(xml.to_text(cluster(START)))
    (tmp_path / "theirs.xml").write_text(xml.to_text(cluster(theirs)))
    monkeypatch.setenv("CIB_file", str(file))
    monkeypatch.setenv("VISUAL", f"sh -c 'cp {tmp_path}/theirs.xml {file}; sed -i s/size=1/size=2/ $0'")
    assert main.start(["--force", "configure", "edit", *objects]) == 0
    assert Configuration(xml.load(file)).text() == Configuration(cluster(theirs.replace("size=1", "size=2"))).text()
