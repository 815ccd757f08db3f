"""Linux-HA fencing plugins: a program that speaks their protocol is used like a fence agent."""

import asyncio
from pathlib import Path

import pytest

from agents.runner.core import Runner
from agents.runner.metadata import MetadataError, load
from agents.runner.paths import AgentPaths
from agents.runner.standards import linux_ha
from agents.types import AgentId, ExecStatus, Operation, OperationResult

PLUGIN = """#!/bin/sh
case $1 in
getinfo-devname) echo "A test switch" ;;
getinfo-devdescr) echo "Switches what is listed & nothing else." ;;
getconfignames) echo "hostlist address level" ;;
getinfo-xml) cat <<X
<parameters>
<parameter name="hostlist" unique="1"><content type="string"/><shortdesc lang="en">Hosts</shortdesc></parameter>
<parameter name="address" unique="1"><content type="string" default="localhost"/></parameter>
<parameter name="level" unique="0"><content type="string"/></parameter>
</parameters>
X
;;
gethosts) echo $hostlist ;;
status) test -n "$hostlist" || { echo "hostlist is missing" >&2; exit 1; } ;;
on|off|reset) echo "$1 $2 at $address, pcmk=$pcmk_host_list" >> "$0.log" ;;
*) exit 1 ;;
esac
"""


@pytest.fixture
def plugin(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    path = tmp_path / "external" / "switch"
    path.parent.mkdir()
    path.write_text(PLUGIN)
    path.chmod(0o755)
    monkeypatch.setenv(linux_ha.ENV_PLUGINS, str(tmp_path))
    return path


def run(action: str, name: str = "external/switch", **parameters: str) -> OperationResult:
    agent = AgentId("stonith", "", name)
    return asyncio.run(Runner(AgentPaths()).run(Operation(agent, action, "power", parameters)))


@pytest.mark.parametrize(("action", "word"), [("reboot", "reset"), ("off", "off"), ("on", "on")])
def test_a_plugin_gets_its_parameters_in_the_environment_and_the_host_as_an_argument(
    plugin: Path, action: str, word: str
) -> None:
    result = run(action, nodename="n1", plug="node one", address="10.0.0.9", pcmk_host_list="n1")

    assert result.ok
    assert Path(f"{plugin}.log").read_text() == f"{word} node one at 10.0.0.9, pcmk=\n"


def test_the_hosts_of_a_plugin_are_listed_one_a_line(plugin: Path) -> None:
    assert run("list", hostlist="n1 n2").stdout == "n1\nn2\n"


def test_starting_a_device_asks_the_plugin_for_its_status_and_keeps_the_reason_of_a_failure(plugin: Path) -> None:
    assert run("start", hostlist="n1").ok

    failed = run("monitor")

    assert failed.status is ExecStatus.ERROR
    assert failed.exit_reason == "hostlist is missing"


def test_nothing_is_switched_without_a_host(plugin: Path) -> None:
    result = run("off", address="10.0.0.9")

    assert not result.ok
    assert "needs plug" in result.exit_reason
    assert not Path(f"{plugin}.log").exists()


def test_a_plugin_cannot_report_the_state_of_one_host(plugin: Path) -> None:
    result = run("status", plug="n1", hostlist="n1")

    assert result.status is ExecStatus.NOT_SUPPORTED


def test_a_plugin_is_described_as_a_fence_agent(plugin: Path) -> None:
    found = load(AgentId("stonith", "", "external/switch"))

    assert found.shortdesc == "A test switch"
    assert found.longdesc == "Switches what is listed & nothing else."
    assert [name for name, parameter in found.parameters.items() if parameter.required] == ["hostlist"]
    assert found.action_names == {"reboot", "off", "on", "monitor", "list", "metadata"}


def test_a_plugin_with_invalid_output_is_named(plugin: Path) -> None:
    plugin.write_text("#!/bin/sh\necho '<parameters><open>'\n")

    with pytest.raises(MetadataError, match="external/switch"):
        load(AgentId("stonith", "", "external/switch"))


@pytest.mark.parametrize("name", ["external/nosuch", "external/../switch", "external", "nosuch"])
def test_an_unknown_plugin_is_not_installed(plugin: Path, name: str) -> None:
    assert run("off", name, plug="n1").status is ExecStatus.NOT_INSTALLED


def test_installed_plugins_are_found_by_their_names(plugin: Path) -> None:
    (plugin.parent / "notes.txt").write_text("no program")

    assert "external/switch" in linux_ha.installed()
    assert "external/notes.txt" not in linux_ha.installed()
