"""The table in `crm.health.codes` says all that a code means."""

import ast
from pathlib import Path

import pytest

from crm.health.codes import ROWS, Code
from crm.health.finding import Finding, Identity, Verdict
from crm.health.row import Level

ROOT = Path(__file__).resolve().parents[4]


def sets_of_codes(source):
    """Return the lines that gather several codes, as members or as their texts."""
    ours = "crm.health.codes" in source

    def is_code(node):
        if isinstance(node, ast.Attribute):
            return ours and ast.unparse(node.value) == "Code"
        return isinstance(node, ast.Constant) and node.value in ROWS and "-" in node.value

    gathering = ast.Set | ast.Tuple | ast.List | ast.Dict | ast.Call
    nodes = (each for each in ast.walk(ast.parse(source)) if isinstance(each, gathering))
    return [each.lineno for each in nodes if sum(map(is_code, ast.iter_child_nodes(each))) > 1]


def test_each_code_has_a_row():
    assert set(ROWS) == set(Code)


def test_no_set_of_codes_stands_outside_the_table():
    sources = {str(path.relative_to(ROOT)): path.read_text("utf-8") for path in (ROOT / "crm").rglob("*.py")}
    near = {name: text for name, text in sources.items() if "crm.health" in text or "verdict" in text}
    found = {name: lines for name, text in near.items() if (lines := sets_of_codes(text))}
    assert found.keys() <= {"crm/health/codes.py"}, f"add a column to the table instead: {found}"


@pytest.mark.parametrize("text", ["{Code.NO_DC, Code.NO_QUORUM}", "{'no-dc': 1, 'no-quorum': 2}", "f(Code.A, Code.B)"])
def test_the_search_finds_a_set(text):
    assert sets_of_codes(f"from crm.health.codes import Code\nx = {text}") == [2]


def test_clients_come_before_data_and_data_before_the_failover():
    worst_first = [
        Finding(Code.SERVICE_UNREACHABLE, Level.WARNING, "a", ""),
        Finding(Code.REPLICA_BEHIND, Level.WARNING, "a", ""),
        Finding(Code.FENCING_CHECK, Level.ERROR, "a", ""),
        Finding(Code.SPARE_UNABLE, Level.WARNING, "a", ""),
        Finding(Code.DATA_KEPT_ASIDE, Level.WARNING, "a", ""),
        Finding(Code.FENCING_DISABLED, Level.NOTICE, "", ""),
    ]
    assert [each.id for each in Verdict.of(reversed(worst_first)).findings] == [each.id for each in worst_first]


def test_a_stored_id_keeps_its_meaning():
    assert Identity("spare-unable", "app", "n2", "path-missing", "/opt/v2.py").id == "spare-unable-979ccfac"
