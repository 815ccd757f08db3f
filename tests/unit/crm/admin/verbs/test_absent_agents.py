"""A machine that lacks an agent is named, and resources that others run for it are left out."""

import json
from pathlib import Path

import pytest

from crm.admin.editing.catalogue import Installed
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs import agents
from crm.cib import xml
from crm.forecast.review import checks

TEXT = """
primitive here ocf:test:there
primitive gone ocf:test:nothing
rsc_template like ocf:test:nothing
primitive too @like
primitive script lsb:no-such-script
primitive far ocf:pacemaker:remote
primitive ours ocf:vigil:Dummy
primitive power stonith:fence_nowhere
"""


@pytest.fixture
def configuration(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Configuration:
    """Return a configuration for a node n1 that has only the agent `there`."""
    folder = tmp_path / "ocf/resource.d/test"
    folder.mkdir(parents=True)
    program = folder / "there"
    program.write_text("#!/bin/sh\nexit 0\n")
    program.chmod(0o755)
    settings = {"node": {"name": "n1"}, "agents": {"ocf_root": str(tmp_path / "ocf")}}
    (tmp_path / "resolved.json").write_text(json.dumps(settings))
    monkeypatch.setenv("VIGIL_RUN_DIR", str(tmp_path))
    found = Configuration(xml.empty())
    found.apply(parse(TEXT), Mode.CREATE)
    return found


def test_the_resources_whose_agent_this_machine_lacks(configuration: Configuration) -> None:
    found = agents.absent(configuration.root)
    assert {name: str(agent) for name, agent in found.items()} == {
        "gone": "ocf:test:nothing",
        "too": "ocf:test:nothing",
        "script": "lsb:no-such-script",
    }


def test_a_check_names_the_machine_that_lacks_an_agent(configuration: Configuration) -> None:
    told = {item.element: item.message for item in checks.check_agents(configuration.root, Installed())}
    assert told["primitive gone"] == "agent ocf:test:nothing is not installed on n1"


def test_an_agent_that_is_not_executable_is_not_called_missing(configuration: Configuration, tmp_path: Path) -> None:
    (tmp_path / "ocf/resource.d/test/there").chmod(0o644)
    told = {item.element: item.message for item in checks.check_agents(configuration.root, Installed())}
    assert "not installed" not in told["primitive here"]


def test_a_check_names_the_package_of_a_missing_agent(configuration: Configuration) -> None:
    configuration.apply(parse("primitive web ocf:heartbeat:apache"), Mode.CREATE)
    told = {item.element: item.message for item in checks.check_agents(configuration.root, Installed())}
    expected = "agent ocf:heartbeat:apache is not installed on n1 (Debian: apt install --reinstall resource-agents)"
    assert told["primitive web"] == expected
