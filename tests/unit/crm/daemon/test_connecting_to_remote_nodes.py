"""The behaviour of a member while a remote node does not answer."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any, Final, cast

import pytest
from lxml import etree

from agents.common.ipc import errors
from agents.types import ExecStatus, Operation
from crm.api.server import Call
from crm.cib import xml
from crm.cib.inventory import Inventory
from crm.core.controller.messages import Order
from crm.core.controller.transitions.graph import Action, ActionKind, ResourceDefinition
from crm.core.controller.types import OperationReport
from crm.core.remote_link import frames
from crm.daemon.base.peers import Peers
from crm.daemon.executor.local import CONNECTION
from crm.daemon.executor.remotes import Remotes, outline
from crm.daemon.node import overview

AN_HOUR_MS: Final = 3_600_000
Reach = Callable[[str, str, int, float], Awaitable["Machine"]]


class Machine:
    """A connection to a remote node that accepts every member and reports an empty history."""

    def __init__(self) -> None:
        self.open = True
        self.heard: list[str] = []
        self.problem = ""
        self.arrivals = 0
        self._answers: asyncio.Queue[dict[str, Any] | None] = asyncio.Queue()
        self._answers.put_nowait({"do": "taken", "history": None, "active": [], "fresh": True})

    def send(self, frame: dict[str, Any]) -> None:
        self.heard.append(frame["do"])

    def answer(self, frame: dict[str, Any] | None) -> None:
        self._answers.put_nowait(frame)

    async def receive(self) -> dict[str, Any] | None:
        return await self._answers.get()

    async def close(self) -> None:
        self.open = False


def cib(state: str = "") -> etree._Element:
    """Return a CIB with the connection to web7. `state` holds the attributes of its node_state."""
    connection = '<primitive id="web7" class="ocf" provider="pacemaker" type="remote"/>'
    return xml.parse(
        f"<cib><configuration><resources>{connection}</resources></configuration>"
        f'<status><node_state id="web7" uname="web7" {state}/></status></cib>'
    )


@dataclass
class Cib:
    document: etree._Element

    @property
    def inventory(self) -> Inventory:
        return Inventory.of(self.document)


def node_that_reaches(reach: Reach, document: etree._Element) -> SimpleNamespace:
    """Return a stub of a member that only connects to remote nodes, by calling `reach`."""
    return SimpleNamespace(
        surroundings=SimpleNamespace(reach=reach),
        settings=SimpleNamespace(node_name="n1"),
        peers=Peers(lambda member, payload: None),
        cib=Cib(document),
        controller=SimpleNamespace(on_remote_up=lambda name, history, **known: [], synced=True),
        perform=lambda effects: None,
        spares=SimpleNamespace(on_report=lambda report: False),
        broken=lambda error: pytest.fail(repr(error)),
        changed=asyncio.Condition(),
    )


def member(reach: Reach, document: etree._Element) -> Remotes:
    return Remotes(cast(Any, node_that_reaches(reach, document)))


@pytest.mark.parametrize("removed", [False, True])
def test_a_retrying_start_ends_when_the_connection_is_stopped_or_removed(removed: bool) -> None:
    """The administrator has mistyped the address and removes the connection.

    The start must not wait for its timeout.
    """
    attempts: list[str] = []
    document = cib()

    async def reach(name: str, address: str, port: int, limit_s: float) -> Machine:
        attempts.append(address)
        if len(attempts) == 2 and removed:
            xml.ensure_section(document, "resources").clear()
        elif len(attempts) == 2:
            remotes.on_stop_ordered(name)
        raise OSError("no answer")

    remotes = member(reach, document)
    start = Operation(CONNECTION, "start", "web7", {"server": "192.0.2.9"}, timeout_ms=AN_HOUR_MS)
    result = asyncio.run(remotes.run(start))
    assert attempts == ["192.0.2.9"] * 2
    assert (result.status, result.exit_reason) == (ExecStatus.CANCELLED, "no answer")


def test_a_member_keeps_connecting_while_resources_on_the_remote_node_need_a_stop() -> None:
    attempts: list[str] = []

    async def reach(name: str, address: str, port: int, limit_s: float) -> Machine:
        attempts.append(name)
        remotes.on_stop_ordered(name)
        if len(attempts) < 3:
            raise OSError("no answer")
        return Machine()

    remotes = member(reach, cib('remote_node="true" in_ccm="true"'))

    async def main() -> None:
        assert (await remotes.run(Operation(CONNECTION, "start", "web7", {}, timeout_ms=AN_HOUR_MS))).ok
        await remotes.close()

    asyncio.run(main())
    assert len(attempts) == 3


def test_a_start_sent_to_a_lost_remote_node_is_not_reported_as_not_started() -> None:
    """Seed 906172363: the order has reached the machine.

    The resource must not start elsewhere before the machine is fenced.
    """
    reports: list[OperationReport] = []
    machine = Machine()

    async def reach(name: str, address: str, port: int, limit_s: float) -> Machine:
        if not machine.open:
            machine.answer({"do": "refused", "reason": "the machine has been restarted since"})
        return machine

    node = node_that_reaches(reach, cib())
    node.controller.on_operation = lambda report, *rest: reports.append(report) or []
    lost = asyncio.Event()
    node.executing = SimpleNamespace(look_now=lambda name: lost.set())
    node.journal = SimpleNamespace(record=lambda name, fields: None)
    remotes = Remotes(cast(Any, node))

    async def main() -> None:
        assert (await remotes.run(Operation(CONNECTION, "start", "web7", {}, timeout_ms=AN_HOUR_MS))).ok
        remotes.order(order("start", "a"))
        remotes.order(order("stop", "b"))
        await machine.close()
        machine.answer(None)
        await lost.wait()
        remotes.order(order("start", "c"))  # no connection, so the order is not sent
        await remotes.close()

    asyncio.run(main())
    assert [(each.task, each.transition_key, each.unheard) for each in reports] == [
        ("start", "a", True),
        ("stop", "b", False),
        ("start", "c", False),
    ]


def order(task: str, key: str) -> Order:
    db = ResourceDefinition("db", None, "ocf", "vigil", "Dummy")
    return Order(key, Action(1, ActionKind.RESOURCE, task, f"db_{task}_0", "web7", "web7", "n1", {}, db, 20_000, 0, 0))


def test_a_restarted_crm_connects_only_after_it_is_synchronised() -> None:
    """Otherwise every failure that the remote node remembers would count as new."""

    async def main() -> None:
        async def reach(name: str, address: str, port: int, limit_s: float) -> Machine:
            assert node.controller.synced
            return Machine()

        node = node_that_reaches(reach, cib())
        node.controller.synced = False
        remotes = Remotes(cast(Any, node))
        watched = Operation(CONNECTION, "monitor", "web7", {}, timeout_ms=AN_HOUR_MS, interval_ms=1000)
        monitor = asyncio.create_task(remotes.run(watched))
        await asyncio.sleep(0)
        async with node.changed:
            node.controller.synced = True
            node.changed.notify_all()
        assert (await monitor).ok
        await remotes.close()

    asyncio.run(main())


def test_a_remote_node_reports_again_after_a_client_has_deleted_its_status() -> None:
    async def main() -> None:
        machine = Machine()

        async def reach(name: str, address: str, port: int, limit_s: float) -> Machine:
            return machine

        remotes = member(reach, cib())
        assert (await remotes.run(Operation(CONNECTION, "start", "web7", {}, timeout_ms=AN_HOUR_MS))).ok
        assert await remotes.holder("web7") == "n1"
        remotes.on_status(cib('remote_node="true" in_ccm="true"'))
        assert "tell" not in machine.heard
        remotes.on_status(cib())
        assert "tell" in machine.heard
        await remotes.close()

    asyncio.run(main())


@pytest.mark.parametrize(
    ("state", "configured", "listed"),
    [
        ('in_ccm="false"', True, True),
        ('in_ccm="false"', False, False),
        ('in_ccm="true"', False, True),  # its connection is still to be ended
    ],
)
def test_a_stopped_and_deleted_remote_node_is_no_longer_a_node(state: str, configured: bool, listed: bool) -> None:
    document = cib(f'remote_node="true" {state}')
    if not configured:
        xml.ensure_section(document, "resources").clear()
    node = SimpleNamespace(
        controller=SimpleNamespace(view=None, dc=None),
        settings=SimpleNamespace(node_name="n1", node_id=1, nodes=((1, "n1"),), deadtime_ms=1000),
        cib=Cib(document),
    )
    names = [each["name"] for each in overview.membership(cast(Any, node))["nodes"]]
    assert names == ["n1", *(["web7"] if listed else [])]


def test_a_remote_node_receives_only_resources_that_it_can_run() -> None:
    """A remote node reads the metadata of each agent that it receives. A cluster may have hundreds of connections."""
    document = xml.parse(
        """<cib><configuration><resources>
          <primitive id="web7" class="ocf" provider="pacemaker" type="remote"/>
          <primitive id="power" class="stonith" type="fence_ipmilan"/>
          <template id="shop" class="ocf" provider="heartbeat" type="apache"/>
          <clone id="all"><group id="g"><primitive id="web" template="shop"><operations/></primitive></group></clone>
          <primitive id="db" class="systemd" type="postgresql"/>
        </resources></configuration><status/></cib>"""
    )
    found = etree.fromstring(outline(document)).find("configuration/resources")
    assert found is not None
    assert [dict(each.attrib) for each in found] == [
        {"id": "web", "class": "ocf", "provider": "heartbeat", "type": "apache"},
        {"id": "db", "class": "systemd", "type": "postgresql"},
    ]


@pytest.mark.parametrize(("given", "limit_s"), [({}, 60), ({"timeout_ms": 90_000}, 95), ({"timeout_ms": None}, 60)])
def test_a_tool_on_a_remote_node_may_say_how_long_it_waits(given: dict[str, Any], limit_s: float) -> None:
    assert frames.answer_limit_s(given) == limit_s


def test_a_member_drops_the_request_of_a_tool_that_has_given_up(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(frames, "ANSWER_MARGIN_S", 0)
    machine, ended = Machine(), asyncio.Event()

    async def reach(*_: object) -> Machine:
        return machine

    async def never(call: Call) -> None:
        try:
            await asyncio.Event().wait()
        finally:
            ended.set()

    answered: list[dict[str, Any]] = []
    monkeypatch.setattr(machine, "send", answered.append)
    node = node_that_reaches(reach, cib())
    node.api = SimpleNamespace(answer=never)

    async def main() -> None:
        remotes = Remotes(cast(Any, node))
        assert (await remotes.run(Operation(CONNECTION, "start", "web7", {}, timeout_ms=AN_HOUR_MS))).ok
        machine.answer({"do": "call", "id": 7, "method": "wait", "params": {"timeout_ms": 1}})
        async with asyncio.timeout(10):
            await ended.wait()
        await remotes.close()

    asyncio.run(main())
    (answer,) = [frame for frame in answered if frame["do"] == "answer"]
    assert (answer["id"], answer["error"]["code"]) == (7, errors.TIMEOUT)


@pytest.mark.parametrize(
    ("ending", "expected"),
    [
        ({"do": "over", "by": "n2", "open": ["a", "b"]}, {"c": ExecStatus.CANCELLED, "d": ExecStatus.DONE}),
        ({"do": "left"}, {"b": ExecStatus.DONE, "d": ExecStatus.DONE}),
    ],
    ids=["taken over", "stopped"],
)
def test_orders_that_no_member_would_report_end_with_the_connection(
    ending: dict[str, Any], expected: dict[str, ExecStatus]
) -> None:
    """The DC would wait for them until their timeout and the cluster delay are over."""
    reports: list[OperationReport] = []
    machine = Machine()

    async def reach(name: str, address: str, port: int, limit_s: float) -> Machine:
        return machine

    node = node_that_reaches(reach, cib())
    node.controller.on_operation = lambda report, *rest: reports.append(report) or []
    node.controller.on_remote_gone = lambda name, **how: []
    remotes = Remotes(cast(Any, node))

    async def main() -> None:
        assert (await remotes.run(Operation(CONNECTION, "start", "web7", {}, timeout_ms=AN_HOUR_MS))).ok
        for task, key in zip(("start", "notify") * 2, "abcd", strict=True):
            remotes.order(order(task, key))
        machine.answer(ending)
        assert (await remotes.run(Operation(CONNECTION, "stop", "web7", {}, timeout_ms=AN_HOUR_MS))).ok
        await remotes.close()

    asyncio.run(main())
    assert {each.transition_key: each.op_status for each in reports} == expected
    assert not any(each.unheard for each in reports)
