"""The workbench for authors of agents: generated agents work, and mistakes are found and reported."""

import json
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest

from agents.runner.metadata import parse
from agents.types import AgentId
from crm.shell.agent_tester import lint, report
from crm.shell.agent_tester.new import CannotMake, Language, Wishes, make
from crm.shell.agent_tester.report import Finding, Verdict

BROKEN = """#!/bin/sh
S=$HA_RSCTMP/it.state
case "$1" in
meta-data) echo '<resource-agent name="{name}"><version>1.1</version><actions><action name="start" timeout="20s"/>
<action name="stop" timeout="20s"/><action name="monitor" timeout="20s" interval="10s"/></actions></resource-agent>' ;;
start) {start} ;;
stop) {stop} ;;
monitor) {monitor} ;;
*) exit 3 ;;
esac
"""
RIGHT = {"start": "touch $S", "stop": "rm -f $S", "monitor": "test -e $S || exit 7"}


def crm(folder: Path, *words: str) -> subprocess.CompletedProcess[str]:
    """Run `crm` as users do, in its own process. That process adopts the children that agents leave behind."""
    command = [sys.executable, "-m", "crm.shell.main", "ra", *words]
    return subprocess.run(command, capture_output=True, text=True, cwd=folder, stdin=subprocess.DEVNULL, check=False)


def agent(folder: Path, **parts: str) -> str:
    path = folder / "own" / "it"
    path.parent.mkdir(exist_ok=True)
    path.write_text(BROKEN.format(name="it", **{**RIGHT, **parts}))
    path.chmod(0o755)
    return str(path)


def rules(folder: Path, *words: str) -> dict[str, dict[str, str]]:
    ran = crm(folder, "test", "--json", *words)
    told = json.loads(ran.stdout)
    assert told["ok"] is (ran.returncode == 0), ran.stderr
    return {rule["rule"]: rule for rule in told["rules"] if rule["verdict"] == "broken"}


@pytest.mark.parametrize(("language", "role"), [("shell", "--promotable"), ("python", "--plain")])
def test_a_new_agent_keeps_the_whole_contract(tmp_path: Path, language: str, role: str) -> None:
    made = crm(tmp_path, "new", "counter", "--language", language, role, "--about", "Counts <things> & more")
    assert made.returncode == 0, made.stderr
    assert crm(tmp_path, "lint", "own/counter").returncode == 0
    ran = crm(tmp_path, "test", "own/counter", "--strict", "--junit", "report.xml")
    assert ran.returncode == 0, ran.stdout
    suite = ElementTree.parse(tmp_path / "report.xml").getroot()
    assert int(suite.get("tests", "0")) > 15 and suite.get("failures") == "0"


@pytest.mark.parametrize("name", ["tally", "tally_py"])
def test_the_examples_of_the_guide_keep_it_too(tmp_path: Path, name: str) -> None:
    examples = Path(__file__).resolve().parents[5] / "docs" / "agents" / "examples"
    assert crm(examples, "lint", f"own/{name}").returncode == 0
    settings = (f"program={examples}/tallyd", f"folder={tmp_path}/tally")
    ran = crm(examples, "test", "--strict", f"own/{name}", *settings)
    assert ran.returncode == 0 and "✓ it is promoted and demoted" in ran.stdout, ran.stdout


@pytest.mark.parametrize("language", Language)
@pytest.mark.parametrize("promotable", [True, False])
def test_every_kind_of_new_agent_passes(tmp_path: Path, language: Language, promotable: bool) -> None:
    path = make(Wishes("counter", language=language, promotable=promotable), tmp_path)
    assert [finding.verdict for finding in lint.look(path)] == [Verdict.HOLDS]
    assert "@" not in path.read_text().replace('"$@"', "")
    with pytest.raises(CannotMake, match="exists already"):
        make(Wishes("counter"), tmp_path)


@pytest.mark.parametrize(
    "wishes", [Wishes("1x"), Wishes("a/b"), Wishes("a", "../b"), Wishes("a", program='/bin/x "$(rm)"')]
)
def test_invalid_answers_are_refused(tmp_path: Path, wishes: Wishes) -> None:
    with pytest.raises(CannotMake, match="got "):
        make(wishes, tmp_path)


def test_the_usual_mistakes_are_reported_with_their_fixes(tmp_path: Path) -> None:
    found = rules(tmp_path, agent(tmp_path, monitor="test -e $S"))
    assert set(found) == {"monitor-stopped"} and "return $OCF_NOT_RUNNING (7)" in found["monitor-stopped"]["mend"]
    found = rules(tmp_path, agent(tmp_path, stop="rm $S"))
    assert set(found) == {"stop-stopped"} and "No such file" in found["stop-stopped"]["seen"]
    found = rules(tmp_path, "--patience", "1", agent(tmp_path, start="touch $S; sleep 1000"))
    assert set(found) == {"start"} and "background" in found["start"]["mend"]


def test_an_agent_that_starts_promoted_after_a_power_cut_is_reported(tmp_path: Path) -> None:
    """Another node may have been promoted since the power cut."""
    path = make(Wishes("counter", promotable=True), tmp_path)
    follower = 'rm -f "$PIDFILE.promoted"'
    text = path.read_text().replace(f"    {follower}\n", "", 1)
    assert text.count(follower) == 2, "stop and demote still remove the file"
    path.write_text(text.replace("$PIDFILE.promoted", str(tmp_path / "role")))
    assert "! after a power cut it starts unpromoted" in crm(tmp_path, "test", str(path)).stdout


def test_processes_left_by_a_stop_are_found_and_ended(tmp_path: Path) -> None:
    start = "touch $S; (setsid env -i sleep 987 >/dev/null 2>&1 </dev/null &)"
    assert "left" in rules(tmp_path, agent(tmp_path, start=start))
    assert subprocess.run(["pgrep", "-f", "^sleep 987$"], check=False).returncode == 1


def test_a_sequence_is_tried_as_it_is_written(tmp_path: Path) -> None:
    it = agent(tmp_path)
    assert crm(tmp_path, "test", "--sequence", "monitor=7 start monitor stop monitor=7", it).returncode == 0
    wrong = crm(tmp_path, "test", "--sequence", "start monitor=8", it)
    assert wrong.returncode == 1 and "expected  8 (promoted)" in wrong.stdout


@pytest.mark.parametrize("words", [("own/none",), ("ocf:x",), ("nothing",), ("ocf:vigil:Dummy", "state")])
def test_an_unknown_agent_or_parameter_is_refused_in_a_sentence(tmp_path: Path, words: tuple[str, ...]) -> None:
    ran = crm(tmp_path, "test", *words)
    assert ran.returncode != 0 and "Traceback" not in ran.stderr and ran.stderr.strip()


# --- lint -------------------------------------------------------------------------------------------------------------


def seen(path: Path) -> str:
    return "\n".join(report.line(finding) for finding in lint.look(path))


def test_wrongly_saved_files_are_explained(tmp_path: Path) -> None:
    path = tmp_path / "it"
    for data, expected in (
        (b"\xef\xbb\xbf#!/bin/sh\n", "byte order mark"),
        (b"#!/bin/sh\r\nexit 0\r\n", "sed -i"),
        (b"exit 0\n", "begin with #!/bin/sh"),
        (b"#!/bin/sh\nif true; then\n", "sh understands it"),
        (b"#!/bin/sh\nif [[ $1 = x ]]; then exit 0; fi\n", "[[ ... ]]"),
        (b"#!/bin/sh\nkillall nginx\n", "by name"),
        (b"#!/bin/sh\nPIDFILE=/tmp/x.pid\n", "$HA_RSCTMP"),
        (b"#!/bin/sh\nexit 42\n", "use 0 to 9"),
        (b"#!/usr/bin/python3\ndef x(:\n", "Python understands it"),
    ):
        path.write_bytes(data)
        path.chmod(0o755)
        assert expected in seen(path), data
    path.chmod(0o644)
    assert "chmod 755" in seen(path)
    assert "can be read" in seen(tmp_path / "none")


def test_metadata_that_does_not_match_the_script_is_reported(tmp_path: Path) -> None:
    xml = (
        '<resource-agent name="other"><version>1.1</version><parameters><parameter name="port"><content type="number"/>'
        '</parameter><parameter name="port"/></parameters><actions><action name="start" timeout="soon"/>'
        '<action name="monitor" timeout="20s"/><action name="reload" timeout="20s"/></actions></resource-agent>'
    )
    path = tmp_path / "it"
    path.write_text("#!/bin/sh\necho $OCF_RESKEY_prot\n")
    told = "\n".join(report.line(each) for each in lint.describe(path, parse(xml, AgentId("ocf", "own", "it")), xml))
    for expected in (
        "that of its file",
        "the action stop",
        "'soon'",
        "port is there once",
        "prot is described",
        "OCF 1.1 with reload",
    ):
        assert expected in told


def test_reports_can_hold_any_output_of_an_agent() -> None:
    finding = Finding("x", 'a "rule" <b>', Verdict.BROKEN, "start", "0", "1: \x1b[1m & \x00", "mend it", 0.5)
    case = ElementTree.fromstring(report.as_junit("ocf:x:y", [finding]).encode()).find("testcase")
    assert case is not None and case.get("name") == 'a "rule" <b>' and case.find("failure") is not None
    assert json.loads(report.as_json("ocf:x:y", [finding]))["rules"][0]["verdict"] == "broken"
