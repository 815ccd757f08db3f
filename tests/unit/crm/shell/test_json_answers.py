"""With --json, standard output is one object, and the exit code is that of the text."""

import json
import shlex
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from test_shell_setup import init
from test_verdict import cluster

from crm.cib import xml
from crm.shell.main import start

Ask = Callable[[str], tuple[int, Any]]


@pytest.fixture
def ask(tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Ask:
    monkeypatch.chdir(tmp_path)
    Path("cib.xml").write_bytes(xml.to_bytes(cluster("meta target-role=Stopped", runs=False)))

    def run(line: str) -> tuple[int, Any]:
        capsys.readouterr()
        code = start(["--cib", "cib.xml", *shlex.split(line), "--json"])
        return code, json.loads(capsys.readouterr().out or "null")

    return run


def test_apply_plans_changes_and_then_finds_nothing_to_do(ask: Ask) -> None:
    Path("site").write_text("primitive mail ocf:vigil:Dummy")
    answers = [ask(f"configure apply -f site {option}") for option in ("--plan", "--preview", "", "", "--plan")]
    assert [(code, each["result"], each["changed"], each["objects"]) for code, each in answers] == [
        (3, "would be changed", True, ["mail"]),
        (0, "would be changed", True, ["mail"]),
        (0, "changed", True, ["mail"]),
        (0, "unchanged", False, []),
        (0, "unchanged", False, []),
    ]
    Path("site").write_text("group all nothing")
    assert ask("configure apply -f site") == (1, None)


@pytest.mark.parametrize("command", ["verify", "verify scores", "configure verify"])
def test_verify_names_the_wrong_element(ask: Ask, command: str) -> None:
    Path("cib.xml").write_bytes(xml.to_bytes(cluster("\nlocation lost nothing 5: n1")))
    code, answer = ask(command)
    assert (code, answer["good"]) == (1, False)
    assert any("lost" in each["element"] and each["severity"] == "error" for each in answer["problems"])


def test_the_command_that_why_proposes_leaves_nothing_to_propose(ask: Ask) -> None:
    (step,) = ask("why web")[1]["ways"][0]["commands"]
    assert start(["--cib", "cib.xml", *step["command"].split()[1:]]) == 0
    assert ask("why web")[1]["ways"] == []
    assert ask("why nothing") == (1, None)


def test_fencing_check_has_no_time_for_a_node_without_a_device(ask: Ask) -> None:
    assert start(["--cib", "cib.xml", "--force", "resource", "param", "power", "set", "pcmk_host_list", "n1"]) == 0
    code, answer = ask("fencing check")
    assert (code, answer["good"]) == (1, False)
    assert [each["name"] for each in answer["nodes"] if each["longest_ms"] is None] == ["n2"]


def test_what_if_has_the_verdict_of_each_side(ask: Ask, tmp_path: Path) -> None:
    assert init(tmp_path, "--node", "n3=127.0.0.3") == 0
    sides = ask("cluster quorum what-if --config vigil.toml --split n1")[1]["sides"]
    assert [(each["nodes"], each["quorate"]) for each in sides] == [(["n1"], False), (["n2", "n3"], True)]
