"""The prompt teaches the language: help on statements, suggestions, and completion."""

import pytest

from crm.admin.editing.grammar.statements import READERS
from crm.cib import xml
from crm.shell.commandline.statement_help import OLDER, section_of, syntax_of
from crm.shell.main import start
from crm.shell.prompt.completion import Known, candidates
from crm.shell.prompt.walker import Outcome, Walker, run_block
from crm.shell.shell import Shell

NEEDED = """node 1: alpha
primitive ip ocf:vigil:Dummy
primitive web ocf:vigil:Dummy
primitive db ocf:vigil:Stateful
role observer read cib
"""
DEVICES = "".join(
    f"primitive {name} stonith:fence_vigil_lab params ip=10.0.0.1\n" for name in ("ipmi", "plug1", "plug2")
)


@pytest.fixture
def shell(tmp_path):
    (tmp_path / "cib.xml").write_text(xml.to_text(xml.empty()))
    return Shell(cib_file=str(tmp_path / "cib.xml"))


@pytest.mark.parametrize("keyword", [*READERS, "xml"])
def test_each_statement_has_its_syntax_and_an_example_that_can_be_pasted(shell, capsys, keyword):
    walker = Walker(shell, ("configure",))
    assert walker.execute(f"help {keyword}") is Outcome.GOOD
    text, _, example = capsys.readouterr().out.partition("Example:")
    assert syntax_of(keyword) in text
    assert syntax_of(keyword).split()[0] == example.split()[0] == OLDER.get(keyword, keyword)
    needed = NEEDED + (DEVICES if keyword == "fencing_topology" else "")
    assert run_block(walker, f"{needed}{example}\ncommit") == (Outcome.GOOD, ""), capsys.readouterr().err


@pytest.mark.parametrize("line", ["help order", "help configure order", "configure help order", "conf order --help"])
def test_each_way_to_ask_prints_the_manuals_section(capsys, line):
    assert start(line.split()) == 0
    shown = capsys.readouterr().out
    assert section_of("order").summary in shown
    assert "crm help reference/configure-language#resource-sets" in shown


@pytest.mark.parametrize(
    ("level", "line", "meant"),
    [
        ("configure", "comit", "commit"),
        ("configure", "primtive a Dummy", "primitive"),
        ("resource", "claenup web", "cleanup"),
        ("node", "qiut", "quit"),
        ("", "confgure", "configure"),
        ("", "commit", "crm configure commit"),
    ],
)
def test_a_mistyped_command_gets_a_suggestion(shell, capsys, level, line, meant):
    assert Walker(shell, tuple(level.split())).execute(line) is Outcome.FAILED
    assert f"did you mean {meant}" in capsys.readouterr().err


@pytest.mark.parametrize("line", ["--bad", "confgure", "configure comit", "resource stop", "lab up --bad", "--cib"])
def test_a_usage_error_looks_like_other_errors(capsys, line):
    assert start(line.split()) == 2
    said = capsys.readouterr().err
    assert said.startswith("crm: ") and said.isascii()


@pytest.mark.parametrize(
    ("line", "word"), [("property stonith-e", "stonith-enabled="), ("clone c a meta master-m", "master-max=")]
)
def test_older_names_of_options_are_completed(line, word):
    assert word in candidates(("configure",), line.split(), Known())
