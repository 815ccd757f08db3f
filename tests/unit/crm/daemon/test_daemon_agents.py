"""The daemon's services for agents: it provides their commands, and reads their metadata."""

import asyncio
import os
from collections.abc import Coroutine
from pathlib import Path
from typing import Any

import pytest
from lxml import etree

from agents.runner.core import Runner
from agents.runner.environment import base_environment, ocf_environment
from agents.runner.metadata import Descriptions, parse
from agents.runner.paths import AgentPaths
from agents.types import AgentId, Operation
from crm.cib.inventory import Inventory
from crm.core.controller.status import pending
from crm.core.controller.transitions.graph import Action, ActionKind, ResourceDefinition
from crm.core.executor.types import AgentTraits, traits_of
from crm.daemon.base import commands
from crm.daemon.executor import agent_metadata
from crm.daemon.executor.agent_metadata import Learning

LIMIT_S = 20.0


@pytest.fixture
def installed(tmp_path: Path) -> Path:
    """Return a folder with the commands for agents, and with another program that agents must not see."""
    folder = tmp_path / "bin"
    folder.mkdir()
    for name in (*commands.COMMANDS, "python3"):
        (folder / name).write_text(f"#!/bin/sh\necho {name}\n")
        (folder / name).chmod(0o755)
    return folder


def test_agents_find_the_commands_first_and_nothing_else_of_that_folder(tmp_path: Path, installed: Path) -> None:
    folder = commands.provide(tmp_path / "run", installed)
    assert folder is not None
    assert sorted(path.name for path in folder.iterdir()) == sorted((*commands.COMMANDS, "dlm_stonith"))
    environment = base_environment(AgentPaths(tools=folder), {"PATH": "/usr/bin"})
    assert environment["HA_SBIN_DIR"] == str(folder)
    assert environment["PATH"].split(":")[0] == str(folder)


@pytest.mark.parametrize(("agent", "folder"), [("nfsnotify", "/usr/sbin"), ("pgsql", "/run/vigil/commands")])
def test_each_agent_gets_the_folder_with_the_programs_that_it_calls(agent: str, folder: str) -> None:
    paths = AgentPaths(tools=Path("/run/vigil/commands"))
    operation = Operation(AgentId.parse(f"ocf:heartbeat:{agent}"), "start", "it")
    assert ocf_environment(operation, paths, base_environment(paths, {}))["HA_SBIN_DIR"] == folder


def test_the_links_follow_an_installation_that_moved(tmp_path: Path, installed: Path) -> None:
    commands.provide(tmp_path / "run", installed)
    moved = installed.rename(tmp_path / "elsewhere")
    folder = commands.provide(tmp_path / "run", moved)
    assert folder is not None
    assert {path.resolve().parent for path in folder.iterdir()} == {moved}


def test_a_folder_that_cannot_be_created_is_tolerated(tmp_path: Path, installed: Path) -> None:
    (tmp_path / "file").write_text("")
    assert commands.provide(tmp_path / "file", installed) is None


AGENT = """#!/bin/sh
echo "$1" >> {log}
test -e {gate} || sleep 0.2
cat <<END
<resource-agent name="Thing"><version>{version}</version><parameters>
<parameter name="a" reloadable="1"/><parameter name="b"/><parameter name="secret" private="1" reloadable="1"/>
</parameters><actions><action name="{reload}"/></actions></resource-agent>
END
"""


class Bench:
    """A folder of agents, and a `Learning` that asks them."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.log = folder / "log"
        self.gate = folder / "gate"
        self.gate.touch()
        self.told: list[tuple[AgentId, AgentTraits]] = []
        paths = AgentPaths(ocf_search=(folder,), rsctmp=folder / "rsctmp")
        self.broken: list[BaseException] = []
        self.learning = Learning(Descriptions(Runner(paths)), lambda *told: self.told.append(told), self.broken.append)

    def agent(self, name: str = "Thing", reload: str = "reload-agent") -> AgentId:
        path = self.folder / "test" / name
        path.parent.mkdir(exist_ok=True)
        version = "1.0" if reload == "reload" else "1.1"
        path.write_text(AGENT.format(log=self.log, gate=self.gate, reload=reload, version=version))
        path.chmod(0o755)
        return AgentId("ocf", "test", name)

    def asked(self) -> int:
        return len(self.log.read_text().split()) if self.log.exists() else 0


def configuration(*agents: AgentId) -> etree._Element:
    primitives = "".join(
        f'<primitive id="r{number}" class="{agent.standard}" provider="{agent.provider}" type="{agent.type}"/>'
        for number, agent in enumerate(agents)
    )
    return etree.fromstring(f"<cib><configuration><resources>{primitives}</resources></configuration><status/></cib>")


def run(work: Coroutine[Any, Any, None]) -> None:
    asyncio.run(work)


@pytest.fixture(autouse=True)
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    """Raise the time limit, because a busy machine may be slow."""
    monkeypatch.setattr(agent_metadata, "PATIENCE_S", LIMIT_S)


def test_every_agent_of_the_configuration_is_asked_once(tmp_path: Path) -> None:
    async def work() -> None:
        bench = Bench(tmp_path)
        thing = bench.agent()
        document = configuration(thing, thing, AgentId("lsb", "", "nginx"), AgentId("systemd", "", "nginx"))
        for _ in range(3):
            bench.learning.on_configuration(Inventory.of(document))
        await bench.learning.known(thing)
        bench.learning.on_configuration(Inventory.of(document))
        assert bench.told == [(thing, AgentTraits(("b",), ("secret",), "reload-agent"))]
        assert bench.asked() == 1

    run(work())


def test_an_agent_of_the_older_standard_is_reloaded_with_reload(tmp_path: Path) -> None:
    async def work() -> None:
        bench = Bench(tmp_path)
        thing = bench.agent(reload="reload")
        bench.learning.ask(thing)
        await bench.learning.known(thing)
        assert bench.told[0][1].reload == "reload"

    run(work())


def test_the_two_meanings_of_reload_are_kept_apart() -> None:
    """Since OCF 1.1, `reload` is for the service's own configuration. It would not apply a changed parameter."""

    def traits_of_agent(version: str, *actions: str) -> AgentTraits:
        text = f"<resource-agent><version>{version}</version><parameters><parameter name='a' unique='1'/><parameter name='b'/></parameters>"
        named = "".join(f"<action name='{action}'/>" for action in actions)
        return traits_of(parse(f"{text}<actions>{named}</actions></resource-agent>", AgentId("ocf", "test", "Thing")))

    assert traits_of_agent("1.1", "reload").restart is None
    assert traits_of_agent("1.0", "reload-agent").restart is None
    assert traits_of_agent("1.1", "reload", "reload-agent") == AgentTraits(("a", "b"), (), "reload-agent")
    assert traits_of_agent("1.0", "reload", "reload-agent") == AgentTraits(("a",), (), "reload")
    assert traits_of_agent("", "reload").reload == "reload"


def test_a_result_waits_only_for_metadata_that_was_requested(tmp_path: Path) -> None:
    async def work() -> None:
        bench = Bench(tmp_path)
        thing = bench.agent()
        await bench.learning.known(thing)
        assert not bench.told, "no metadata was requested"
        bench.gate.unlink()
        bench.learning.ask(thing)
        await bench.learning.known(thing)
        assert bench.told

    run(work())


def test_an_agent_is_asked_again_at_a_start_when_its_file_has_changed(tmp_path: Path) -> None:
    async def work() -> None:
        bench = Bench(tmp_path)
        thing = bench.agent()
        for _ in range(3):
            bench.learning.ask(thing)
            await bench.learning.known(thing)
        assert bench.asked() == 1
        os.utime(tmp_path / "test" / "Thing", (1, 1))
        bench.learning.ask(thing)
        await bench.learning.known(thing)
        assert bench.asked() == 2

    run(work())


def test_a_missing_agent_gives_no_metadata_and_no_error(tmp_path: Path) -> None:
    async def work() -> None:
        bench = Bench(tmp_path)
        missing = AgentId("ocf", "test", "Missing")
        bench.learning.on_configuration(Inventory.of(configuration(missing)))
        await bench.learning.known(missing)
        await bench.learning.close()
        assert not bench.told and not bench.broken

    run(work())


def test_a_pending_operation_of_an_anonymous_clone_is_named_like_its_result() -> None:
    action = Action(
        id=3,
        kind=ActionKind.RESOURCE,
        task="start",
        key="st:0_start_0",
        node="n1",
        node_id="1",
        router=None,
        parameters={},
        resource=ResourceDefinition("st", "st:0", "ocf", "vigil", "Stateful"),
        timeout_ms=20_000,
        interval_ms=0,
        target_rc=0,
    )
    recorded = pending(action, "3:1:0:uuid")
    assert recorded is not None
    assert (recorded.entry["id"], recorded.entry["operation_key"]) == ("pending-st_start_0", "st_start_0")
