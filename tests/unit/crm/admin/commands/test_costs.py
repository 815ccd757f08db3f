"""The table of costs is complete, documented, and the only way from a client to a cost."""

import re
from pathlib import Path

import pytest

from crm.admin.commands.costs import PROBLEMS, TABLE, Client, Kind, Stance
from crm.admin.commands.risks import RiskCode

ROOT = Path(__file__).resolve().parents[5]


def test_the_reference_shows_the_table() -> None:
    table, _, risks = (ROOT / "docs/reference/costs.md").read_text().partition("\n## Risks that need their name")
    assert all(f"\n| `{code}` |" in risks for code in RiskCode)
    rows = re.findall(r"^\| `([a-z-]+)`[^|]*\| (.*) \|$", table, re.MULTILINE)
    assert {kind: tuple(row.split(" | ")) for kind, row in rows} == {kind: TABLE[kind] for kind in Kind}


@pytest.mark.parametrize("client", [Client.SHELL_IN_SCRIPT, Client.TOOL_IN_SCRIPT, Client.CAREFUL_API])
def test_nobody_asks_a_program(client: Client) -> None:
    assert not client.kinds(Stance.ASKS)


@pytest.mark.parametrize("client", ["shell", "console", "daemon/gateway"])
def test_no_client_assembles_costs(client: str) -> None:
    imports = re.compile(r"from crm\.(?:admin\.(?:verbs|editing)|forecast\.review)\S* import (?:\([^)]*|.*)")
    found = [each for path in (ROOT / "crm" / client).rglob("*.py") for each in imports.findall(path.read_text())]
    assert found
    assert [each for each in found if re.search(r"\b(losses|data_loss|safeguards|node_removal)\b", each)] == []
    assert [
        each for each in found if re.search(r"\b(checks|data_risks|pitfalls|empty_configuration|new_duels)\b", each)
    ] == []


def test_one_function_makes_the_conditional_commit() -> None:
    clients = [ROOT / "crm" / each for each in ("shell", "console", "admin", "forecast", "workflows/wizards")]
    files = [path for folder in clients for path in folder.rglob("*.py")]
    assert [
        path.name for path in files if re.search(r'\bif_(configuration|version)(=|":)(?!None)', path.read_text())
    ] == ["target.py"]


def test_the_shell_treats_a_problem_alike_at_a_terminal_and_in_a_script() -> None:
    assert all(TABLE[kind][Client.SHELL.value] is TABLE[kind][Client.SHELL_IN_SCRIPT.value] for kind in PROBLEMS)
