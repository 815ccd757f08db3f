"""`crm help` explains every finding, and shows every page of the manual."""

import ast
import re
from collections.abc import Iterator

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from crm.admin.manual import terminal, topics
from crm.health.codes import Code
from crm.shell.commandline.tree import run

CODES = sorted(set(Code) - {Code.OTHER})


def test_the_entries_are_those_of_the_codes() -> None:
    assert sorted(topics.entries()) == CODES, "see CONTRIBUTING.md, 'Write the manual'"


@pytest.mark.parametrize("code", CODES)
def test_help_gives_severity_meaning_check_and_remedy(code: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["help", code]) == 0
    entry = rf"{code}\n-+\n\n(Error|Warning|Notice)\b.+\n\n- Check: .+\n- Remedy: .+"
    assert re.fullmatch(entry, capsys.readouterr().out, re.DOTALL)


@pytest.mark.parametrize(
    ("word", "beginning"),
    [
        ("manual", "The manual"),
        ("troubleshooting", "Troubleshooting"),
        ("guide/troubleshooting", "Troubleshooting"),
        ("docs/guide/troubleshooting.md", "Troubleshooting"),
        ("lab", "Usage: crm lab"),
    ],
)
def test_help_finds_pages_but_commands_come_first(
    word: str, beginning: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(["help", word]) == 0
    assert capsys.readouterr().out.startswith(beginning)


@pytest.mark.parametrize(
    ("word", "hint"), [("no-qorum", "no-quorum"), ("guide/qorum", "guide/quorum"), ("../CHANGELOG", "No such")]
)
def test_an_unknown_topic_is_an_error(word: str, hint: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["help", word]) != 0
    assert hint in capsys.readouterr().err


def test_commands_stay_whole_and_links_become_commands() -> None:
    page = "Type `crm node\nstandby n1`, see [this](../glossary.md#dc).\n\n    a  **b**\n\n| k | v |\n|-|-|\n| x | y\\|z |\n"
    assert terminal.render(topics.Topic("guide/quorum", page), 12).splitlines() == [
        *("Type", "`crm node standby n1`,", "see this", "(`crm help glossary#dc`).", ""),
        *("    a  **b**", "", "- x", "    v: y|z"),
    ]


def test_no_page_loses_a_command() -> None:
    for name, path in topics.pages().items():
        text = path.read_text("utf-8")
        shown = terminal.render(topics.Topic(name, text), 80)
        assert [line for line in re.findall(r"(?m)^    crm .*", text) if line not in shown] == [], name


@settings(derandomize=True, deadline=None)
@given(st.lists(st.sampled_from(["word ", "\n", "\n\n", "    ", "- ", "1. ", "`", "```", "# ", "**", "[", "](a.md)"])))
def test_broken_markup_loses_no_word(pieces: list[str]) -> None:
    assert terminal.render(topics.Topic("page", "".join(pieces)), 20).count("word") == pieces.count("word ")


def messages() -> Iterator[tuple[str, str]]:
    """Yield the product's strings that may cite the manual, each with its place. Docstrings are for developers."""
    for package in ("crm", "agents", "fencing", "messaging"):
        for path in (topics.CODE_ROOT / package).rglob("*.py"):
            if re.search("docs/|crm help ", source := path.read_text("utf-8")):
                nodes = list(ast.walk(ast.parse(source)))
                docstrings = {each.value for each in nodes if isinstance(each, ast.Expr)}
                for each in nodes:
                    if isinstance(each, ast.Constant) and each not in docstrings:
                        yield f"{path}:{each.lineno}", str(each.value)


def test_messages_cite_pages_that_a_server_has() -> None:
    found = list(messages())
    assert [place for place, text in found if re.search(r"docs/\S+\.md", text)] == [], "write: crm help guide/PAGE"
    cited = {name for _, text in found for name in re.findall(r"crm help (\w+/[\w-]+)", text)}
    assert cited and cited <= set(topics.pages())


def test_each_alert_rule_names_its_entry() -> None:
    rules = (topics.CODE_ROOT / "install/monitoring/vigil.rules.yml").read_text("utf-8")
    cited = re.findall(r'runbook: "crm help (.*)"', rules)
    assert len(cited) == rules.count("- alert:")
    assert {each for each in cited if not topics.find(each)} == {"{{ $labels.code }}"}
