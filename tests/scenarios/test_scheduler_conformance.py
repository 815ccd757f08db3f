"""The DC's decisions against those of Pacemaker 3.0.2, situation by situation (docs/conformance.md).

`differences.toml` names each situation that differs, with its reason. A named situation that agrees fails, too.
Only the set `recorded` is part of the repository.
"""

import re
import tomllib
from pathlib import Path

import pytest
from conformance_levels import LEVELS, RECORDED, TIMES, differing_levels

from crm.cib import xml
from crm.daemon.scheduler.documents import Documents
from crm.daemon.scheduler.worker import OK, decide
from crm.policy.state import effective_now
from crm.shell.tools import crm_simulate

ROOT = Path(__file__).resolve().parents[2]
LARGE_SETS = ("cases", "reduced", "random")
DIFFERENCES = tomllib.loads((RECORDED.parent / "differences.toml").read_text("utf-8"))
READ_AS_LIVE = (
    "asymmetrical-order-restart",
    "cancel-behind-moving-remote",
    "nested-remote-recovery",
    "notifs-for-unrunnable",
    "on-fail-ignore",
    "remote-connection-shutdown",
    "remote-recover-all",
    "remote-recover-connection",
    "remote-recover-no-resources",
    "remote-recovery",
    "restart-with-extra-op-params",
)
"""They have hidden passwords or tracing. `-x` reads these like Pacemaker, and `-L` like a DC."""
ONLY_FOR_THE_DAEMON = re.compile(r""" (?:series|reasons|double-runs)=(?:"[^"]*"|'[^']*')""")

pytestmark = pytest.mark.timeout(1200)  # A large set takes long on a busy machine.
each_set = pytest.mark.parametrize(
    "name",
    ["recorded", *(pytest.param(name, marks=pytest.mark.needs("../shared/conformance")) for name in LARGE_SETS)],
)


def situations(name: str) -> list[Path]:
    found = sorted((RECORDED if name == "recorded" else ROOT.parent / "shared" / "conformance" / name).glob("*.xml"))
    assert found
    return found


def documented(page: str, section: str) -> dict[str, list[str]]:
    """Return the cells of each table row in a section of the page, by the first one."""
    text = (ROOT / "docs" / page).read_text("utf-8").partition(f"\n## {section}\n")[2].partition("\n#")[0]
    rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in text.splitlines() if line.startswith("| "))
    return {first: rest for first, *rest in rows}


@each_set
def test_only_the_named_situations_differ_and_the_documented_figures_hold(name: str) -> None:
    found = {path.stem: differing_levels(path) for path in situations(name)}
    named = {(case, level) for rule in DIFFERENCES.values() for level, cases in rule.items() for case in cases}
    assert {(case, each[0]) for case, each in found.items() if each} == {each for each in named if each[0] in found}
    table = documented("internals/testing.md", "Recorded situations")
    column = table["level"].index(f"`{name}`")
    equal = {level: sum(level not in each for each in found.values()) for level in LEVELS}
    assert equal == {level: int(table[level][column]) for level in LEVELS}


@each_set
def test_crm_simulate_gives_the_graph_of_the_policy_worker(
    name: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    documents, differing = Documents(), []
    for path in situations(name):
        document = path.read_bytes()
        cib = xml.parse(document, comments=False)
        date = TIMES.get(path.stem, None if "execution-date" in cib.attrib else "2026-01-01 00:00:00Z")
        monkeypatch.setenv("CIB_file", str(path))
        source = ["-L"] if path.stem in READ_AS_LIVE else ["-x", str(path)]
        assert crm_simulate.main([*source, "-Q", "-G", "-", *(("-t", date) if date else ())]) == 0, path.stem
        verdict, graph = decide(document, effective_now(cib, date, 0)[0], documents)
        assert verdict == OK, path.stem
        root, _, rest = graph.decode().partition("\n")
        if capsys.readouterr().out.strip() != f"{ONLY_FOR_THE_DAEMON.sub('', root)}\n{rest}".strip():
            differing.append(path.stem)
    assert differing == []


def test_every_difference_is_documented_with_a_scenario() -> None:
    rules = {
        rule: cells
        for rule, cells in documented("conformance.md", "Differences").items()
        if rule != "rule" and any(cells)
    }
    assert DIFFERENCES.keys() <= rules.keys()
    known = {re.sub("^test_(scenarios_)?", "", path.stem) for path in ROOT.glob("tests/**/test_*.py")}
    known |= {path.stem for path in situations("recorded")}
    assert [rule for rule, cells in rules.items() if not set(cells[-1].replace("`", "").split(", ")) <= known] == []
