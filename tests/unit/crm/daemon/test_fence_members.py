"""The fencers of several members: the choice of the member that runs an agent, and shared results.

A node is fenced once, whichever members ask.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection
from dataclasses import replace
from pathlib import Path
from typing import Any, cast

import pytest
from lxml import etree

from agents.runner.core import Runner
from agents.types import ExecStatus, Operation, OperationResult
from crm.cib.inventory import Inventory
from crm.core.controller.effects import Fence
from crm.daemon.base.clock import now_ms
from crm.daemon.base.peers import Peers
from crm.daemon.fencing import requests
from crm.daemon.fencing.requests import Fencing
from messaging.types import Member, View, ViewId

METADATA = """<resource-agent name="a"><parameters><parameter name="plug" obsoletes="port"/></parameters><actions>
<action name="on"{on}/><action name="off"/>{reboot}<action name="monitor"/><action name="status"/></actions></resource-agent>"""
POWER = METADATA.format(on="", reboot='<action name="reboot"/>')
SCSI = METADATA.format(on=' on_target="1" automatic="1"', reboot="")


def cib(devices: str = "power", constraints: str = "", options: str = "") -> etree._Element:
    made = "".join(
        f'<primitive id="{name}" class="stonith" type="fence_{name}"><instance_attributes id="{name}-i"><nvpair '
        f'id="{name}-l" name="pcmk_host_list" value="n1 n2 n3"/></instance_attributes></primitive>'
        for name in devices.split()
    )
    nodes = "".join(f'<node id="{number}" uname="n{number}"/>' for number in (1, 2, 3))
    return etree.fromstring(
        f'<cib><configuration><crm_config><cluster_property_set id="o">{options}</cluster_property_set></crm_config><nodes>{nodes}</nodes>'
        f"<resources>{made}</resources><constraints>{constraints}</constraints></configuration><status/></cib>"
    )


class Host:
    """A stub of the node around a fencer."""

    deadtime_ms = 1
    trusts_sbd = False
    state_dir = Path("/nonexistent")

    def __init__(self, cluster: Cluster, node_id: int) -> None:
        self.cluster = cluster
        self.node_id = node_id
        self.name = f"n{node_id}"
        self.left = ""
        self.unfenced = False
        self.alive: list[str] = []
        self.rejected = 0

    @property
    def view(self) -> View | None:
        """Return the view without the members that are gone, although the cluster's view still has them."""
        view, here = self.cluster.view, self.cluster.here
        return None if view is None else replace(view, group=frozenset(here if self.node_id in here else ()))

    def chance(self) -> float:
        return 0.0

    def acts(self, target: str) -> int | None:
        members = () if self.cluster.view is None else self.cluster.view.members
        return next((member.incarnation for member in members if member.name == target), None)

    def ended(self, token: int, ok: bool, text: str, devices: str = "") -> None:
        self.cluster.answers[self.node_id].append((token, ok, text))

    def ended_for_peer(self, target: str, action: str, incarnation: int | None, cause: str, reason: str) -> None:
        pass

    def record(self, name: str, fields: dict[str, Any], cause: str) -> None:
        pass

    def broken(self, error: BaseException) -> None:
        raise error

    async def ask_messaging(self, name: str, **parameters: Any) -> dict[str, Any]:
        self.rejected += 1
        strange = self.cluster.strange
        return {"rejected": {strange: self.rejected}} if strange and name == "links" else {}

    async def change_configuration(self, operation: object) -> None:
        pass

    def cut_off(self, why: str, alive: Collection[str]) -> None:
        self.unfenced, self.alive = False, list(alive)

    def note_fencing(self, target: str, *, runs_on: bool) -> None:
        pass

    @property
    def may_have_rival(self) -> bool:
        return False

    def decide_again(self, reason: str) -> None:
        self.cluster.decisions.append(reason)

    def leave(self, why: str) -> None:
        self.left = why


class Cluster:
    """Three members with a perfect network.

    `ran` lists the agents' actions with their node. A held agent ends when `go` is set.
    """

    def __init__(self, document: etree._Element) -> None:
        self.document = document
        self.here = {1, 2, 3}
        self.works = True
        self.strange = ""
        self.decisions: list[str] = []
        self.lived = 1
        self.lacking = ""
        self.cut: set[str] = set()
        self.gone: list[Fencing] = []
        self.view: View | None = None
        self.ran: list[tuple[str, str, str]] = []
        self.answers: dict[int, list[tuple[int, bool, str]]] = {1: [], 2: [], 3: []}
        self.go = asyncio.Event()
        self.go.set()
        self.peers = {n: Peers(self.wire(n)) for n in (1, 2, 3)}
        self.sees = {n: Host(self, n) for n in (1, 2, 3)}
        self.fencing: dict[int, Fencing] = {}
        for n in (1, 2, 3):
            self.fencing[n] = self.new_fencing(n)
        self.install(1, 2, 3)

    def new_fencing(self, n: int) -> Fencing:
        return Fencing(cast(Runner, _Runner(self, f"n{n}")), self.peers[n], self.sees[n])

    def restart(self, n: int) -> None:
        self.gone.append(self.fencing[n])
        self.peers[n] = Peers(self.wire(n))
        self.fencing[n] = self.new_fencing(n)

    def wire(self, sender: int) -> Callable[[int, bytes], None]:
        def send(to: int, payload: bytes) -> None:
            if {sender, to} <= self.here:
                asyncio.get_running_loop().call_soon(self.peers[to].on_message, sender, payload)

        return send

    def install(self, *members: int, life: int = 1, sequence: int = 1) -> None:
        before = () if self.view is None else self.view.members
        present = tuple(Member(n, f"n{n}", life if n == 2 else 1) for n in members)
        if 2 in members and life != self.lived:
            # A new incarnation has a new daemon.
            self.lived = life
            self.restart(2)
        joined = tuple(member for member in present if member not in before)
        self.view = View(ViewId(sequence, 1), present, frozenset(members), True, "", joined)
        self.here = set(members)
        for n in members:
            self.peers[n].on_view()
            self.fencing[n].on_configuration(self.document, Inventory.of(self.document))
            self.fencing[n].on_joined()

    def see(self, *members: int, life: int) -> None:
        """Install a view in which n2 has the incarnation `life`."""
        self.install(*members, life=life)
        assert self.view is not None
        for n in members:
            self.fencing[n].on_view(self.view)

    def fence(self, asker: int, target: str, action: str = "reboot", token: int = 1) -> None:
        self.fencing[asker].request(Fence(token, target, action, "test", 0))

    async def settle(self) -> None:
        for _ in range(60):
            await asyncio.sleep(0.002)


class _Runner:
    def __init__(self, cluster: Cluster, node: str) -> None:
        self._cluster = cluster
        self._node = node

    async def run(self, operation: Operation) -> OperationResult:
        if self._node == self._cluster.lacking:
            return OperationResult(5, ExecStatus.NOT_INSTALLED, "not installed")
        if operation.action == "metadata":
            return OperationResult(0, stdout=SCSI if operation.agent.type == "fence_scsi" else POWER)
        plug = operation.parameters["plug"]
        if operation.action == "status":
            return OperationResult(2 if plug in self._cluster.cut else 0)
        self._cluster.ran.append((self._node, operation.action, plug))
        await self._cluster.go.wait()
        if operation.action == "off":
            self._cluster.cut.add(plug)
        if operation.action == "reboot" and self._cluster.works:
            self._cluster.here.discard(int(operation.parameters["plug"][1:]))
        return OperationResult(0)


def play(document: etree._Element, scene: Callable[[Cluster], Awaitable[None]]) -> None:
    async def work() -> None:
        cluster = Cluster(document)
        try:
            await scene(cluster)
        finally:
            for fencing in [*cluster.fencing.values(), *cluster.gone]:
                await fencing.close()

    asyncio.run(work())


def test_a_member_that_may_use_the_device_runs_it_for_one_that_may_not() -> None:
    kept_away = '<rsc_location id="l" rsc="power" node="n1" score="-INFINITY"/>'
    by_rule = (
        '<rsc_location id="r" rsc="power"><rule id="r-r" score="-INFINITY"><expression id="r-e" attribute="#uname" '
        'operation="eq" value="n1"/></rule></rsc_location>'
    )

    async def scene(cluster: Cluster) -> None:
        cluster.install(1, 3)
        cluster.fence(1, "n2")
        await cluster.settle()
        assert cluster.ran == [("n3", "reboot", "n2")]
        assert cluster.answers[1] == [(1, True, "n2 was fenced by power")]

    play(cib(constraints=kept_away), scene)
    play(cib(constraints=by_rule), scene)


def test_a_node_registers_its_own_key_and_the_power_device_has_no_part_in_it() -> None:
    async def scene(cluster: Cluster) -> None:
        cluster.fence(1, "n2", "on")
        await cluster.settle()
        assert cluster.ran == [("n2", "on", "n2")]

    play(cib("power scsi"), scene)


def test_a_fenced_dc_is_not_fenced_again_when_its_successor_is_asked_the_same() -> None:
    async def scene(cluster: Cluster) -> None:
        cluster.fence(1, "n1")
        await cluster.settle()
        assert cluster.ran == [("n2", "reboot", "n1")]
        cluster.install(2, 3)
        for successor in (2, 3):
            cluster.fence(successor, "n1", token=7)
            await cluster.settle()
            assert cluster.answers[successor] == [(7, True, "n1 was fenced by power")]
        assert len(cluster.ran) == 1

    play(cib(), scene)


def test_a_success_for_an_earlier_incarnation_answers_no_later_request() -> None:
    """Seed 117444086: the device confirms late, after the node has returned and was lost again."""

    async def scene(cluster: Cluster) -> None:
        cluster.install(1, 3)
        cluster.go.clear()
        cluster.fence(1, "n2")
        await cluster.settle()
        cluster.install(1, 2, 3, life=2)
        await cluster.settle()
        cluster.install(1, 3)
        cluster.go.set()
        await cluster.settle()
        cluster.fence(1, "n2", token=7)
        await cluster.settle()
        assert cluster.answers[1][-1] == (7, True, "n2 was fenced by power")
        assert cluster.ran == [("n1", "reboot", "n2")] * 2
        cluster.fence(1, "n2", token=8)
        await cluster.settle()
        assert len(cluster.ran) == 2, "this incarnation is known to be fenced"

    play(cib(), scene)


def test_a_new_dc_waits_for_the_member_whose_agent_is_at_work_already() -> None:
    async def scene(cluster: Cluster) -> None:
        cluster.go.clear()
        cluster.fence(1, "n1")  # n2 runs the agent for n1
        await cluster.settle()
        cluster.install(2, 3)
        cluster.fence(3, "n1", token=7)
        await cluster.settle()
        assert cluster.answers[3] == []
        cluster.go.set()
        await cluster.settle()
        assert cluster.answers[3] == [(7, True, "n1 was fenced by power")]
        assert cluster.ran == [("n2", "reboot", "n1")]

    play(cib(), scene)


def test_an_agent_on_another_member_is_not_started_again_because_the_view_changed() -> None:
    async def scene(cluster: Cluster) -> None:
        cluster.go.clear()
        cluster.fence(1, "n2")
        await cluster.settle()
        cluster.install(1, 3)  # the target is silent
        cluster.go.set()
        await cluster.settle()
        assert cluster.ran == [("n3", "reboot", "n2")]
        assert cluster.answers[1] == [(1, True, "n2 was fenced by power")]

    play(cib(constraints='<rsc_location id="l" rsc="power" node="n1" score="-INFINITY"/>'), scene)


def test_all_members_share_the_fencing_history_and_clear_it_together() -> None:
    async def scene(cluster: Cluster) -> None:
        cluster.install(1, 3)
        cluster.fence(1, "n2")
        await cluster.settle()
        cluster.fencing[3].confirm("n9", "root")
        cluster.install(1, 2, 3, life=2)
        await cluster.settle()
        for fencing in cluster.fencing.values():
            known = [(entry["target"], entry["outcome"], entry["origin"]) for entry in fencing.history()]
            assert sorted(known) == [("n2", "done", "n1"), ("n9", "done", "n3")]
        await cluster.fencing[2].forget("n2")
        assert [entry["target"] for entry in cluster.fencing[1].history()] == ["n9"]
        cluster.install(1, 3)
        cluster.install(1, 2, 3, life=2)
        await cluster.settle()
        assert [entry["target"] for entry in cluster.fencing[2].history()] == ["n9"]

    play(cib(), scene)


def test_a_node_that_returns_in_its_fenced_incarnation_disproves_the_device_and_leaves() -> None:
    async def scene(cluster: Cluster) -> None:
        cluster.install(1, 3)
        cluster.fence(1, "n2")
        await cluster.settle()
        cluster.install(1, 2, 3)
        await cluster.settle()
        assert cluster.fencing[1].history()[0]["outcome"] == "failed"
        assert cluster.sees[2].left == "power said that n2 is off, and it is there in the same life"
        assert not cluster.sees[1].left and not cluster.sees[3].left

    play(cib(), scene)


def test_a_restarted_fencer_learns_the_targets_incarnation_from_other_members() -> None:
    async def scene(cluster: Cluster) -> None:
        cluster.install(1, 3)
        cluster.gone.append(cluster.fencing[1])
        cluster.peers[1] = Peers(cluster.wire(1))
        cluster.fencing[1] = cluster.new_fencing(1)
        cluster.install(1, 3)
        await cluster.settle()
        cluster.fence(1, "n2")
        await cluster.settle()
        cluster.install(1, 2, 3)
        await cluster.settle()
        assert cluster.sees[2].left == "power said that n2 is off, and it is there in the same life"

    play(cib(), scene)


def test_a_node_that_has_fenced_itself_and_lives_leaves() -> None:
    async def scene(cluster: Cluster) -> None:
        cluster.install(1)
        await cluster.settle()
        cluster.fence(1, "n1", "off")
        await cluster.settle()
        assert cluster.sees[1].left == "scsi said that n1 is off, and it is there in the same life"

    play(cib("scsi"), scene)


def test_a_node_fenced_twice_in_one_incarnation_leaves_twice() -> None:
    async def scene(cluster: Cluster) -> None:
        for sequence in (2, 4):
            cluster.install(1, 3, sequence=sequence)
            cluster.fence(1, "n2", "off", token=sequence)
            await cluster.settle()
            cluster.sees[2].left = ""
            cluster.install(1, 2, 3, sequence=sequence + 1)
            await cluster.settle()
            assert cluster.sees[2].left == "scsi said that n2 is off, and it is there in the same life"

    play(cib("scsi"), scene)


@pytest.mark.parametrize("cut", [True, False])
def test_a_node_notices_an_unreported_storage_fencing_and_needs_unfencing(
    monkeypatch: pytest.MonkeyPatch, cut: bool
) -> None:
    monkeypatch.setattr(requests, "CURIOSITY_S", 0.0)

    async def scene(cluster: Cluster) -> None:
        for sees in cluster.sees.values():
            sees.unfenced = True
        await cluster.settle()
        cluster.install(1, 3, sequence=2)
        cluster.cut = {"n2"} if cut else set()
        cluster.install(1, 2, 3, sequence=3)
        assert await cluster.fencing[2].storage.may_start() is not cut, "a start waits for the answer"
        await cluster.settle()
        assert [sees.unfenced for sees in cluster.sees.values()] == [True, not cut, True]

    play(cib("power scsi"), scene)


@pytest.mark.parametrize("remedy", ["unfenced", "the device is removed"])
def test_a_start_that_arrives_after_the_check_of_the_storage_is_refused_too(
    monkeypatch: pytest.MonkeyPatch, remedy: str
) -> None:
    """The DC may have ordered it before it heard of the result."""
    monkeypatch.setattr(requests, "CURIOSITY_S", 0.0)

    async def scene(cluster: Cluster) -> None:
        cluster.sees[2].unfenced = True
        await cluster.settle()
        cluster.cut = {"n2"}
        cluster.install(1, 2, 3, sequence=2)
        await cluster.settle()
        assert not await cluster.fencing[2].storage.may_start()
        if remedy == "unfenced":
            cluster.cut = set()
        else:
            document = cib("power")
            cluster.fencing[2].on_configuration(document, Inventory.of(document))
        assert await cluster.fencing[2].storage.may_start()

    play(cib("power scsi"), scene)


def test_a_node_notices_a_storage_fencing_that_completes_after_its_return(monkeypatch: pytest.MonkeyPatch) -> None:
    """Seed 121606403: the node has checked its storage a moment before.

    Without another check, every start on it would fail until the next view.
    """
    monkeypatch.setattr(requests, "CURIOSITY_S", 0.0)

    async def scene(cluster: Cluster) -> None:
        for sees in cluster.sees.values():
            sees.unfenced = True
        cluster.install(1, 3, sequence=2)
        cluster.go.clear()
        cluster.fence(1, "n2", "off")
        await cluster.settle()
        cluster.install(1, 2, 3, sequence=3)
        await cluster.settle()
        assert cluster.sees[2].unfenced
        cluster.cut = {"n2"}
        for fencing in cluster.fencing.values():
            fencing.on_view(cluster.view)  # type: ignore[arg-type]
        await cluster.settle()
        assert cluster.answers[1] == [(1, False, "n2 is back")]
        assert [sees.unfenced for sees in cluster.sees.values()] == [True, False, True]

    play(cib("scsi"), scene)


@pytest.mark.parametrize("again", ["joined", "unfenced"])
def test_a_node_that_returns_from_storage_fencing_is_fenced_again_when_lost(again: str) -> None:
    """Seed 3344550053: if the old success answered the new request, the node's services would run twice."""

    async def scene(cluster: Cluster) -> None:
        cluster.install(1, 3, sequence=2)
        for asker in (1, 3):
            cluster.fence(asker, "n2", "off")
            await cluster.settle()
        assert [action for _, action, _ in cluster.ran] == ["off"], "nothing has happened since"
        if again == "joined":
            cluster.see(1, 2, 3, life=1)
            cluster.see(1, 3, life=1)
        else:
            cluster.install(1, 2, 3, sequence=3)
            cluster.fence(3, "n2", "on", token=2)
            await cluster.settle()
            cluster.install(1, 3, sequence=4)
        cluster.ran.clear()
        for asker in (1, 3):
            cluster.fence(asker, "n2", "off", token=3)
            await cluster.settle()
            assert cluster.answers[asker][-1] == (3, True, "n2 was fenced by scsi")
        assert [action for _, action, _ in cluster.ran] == ["off"]

    play(cib("scsi"), scene)


@pytest.mark.parametrize("device", ["scsi", "power"])
def test_a_lost_node_that_was_only_storage_fenced_may_have_fenced_this_node(
    monkeypatch: pytest.MonkeyPatch, device: str
) -> None:
    """Seed 692400568: the lost node has unfenced itself, so its services must not start a second time."""
    monkeypatch.setattr(requests, "CURIOSITY_S", 0.0)

    async def scene(cluster: Cluster) -> None:
        for sees in cluster.sees.values():
            sees.unfenced = True
        cluster.install(1, 2, sequence=2)
        cluster.fence(1, "n3", "off")
        await cluster.settle()
        cluster.cut = {"n2"}
        cluster.install(1, 2, sequence=3)
        await cluster.settle()
        assert not cluster.sees[2].unfenced
        assert cluster.sees[2].alive == (["n3"] if device == "scsi" else [])
        fenced = len(cluster.ran)
        cluster.fence(1, "n3", "off", token=2)
        await cluster.settle()
        assert (len(cluster.ran) > fenced) is (device == "scsi"), "the old success does not count any more"

    first, second = ("scsi", "power") if device == "scsi" else ("power", "scsi")
    level = f'<fencing-topology><fencing-level id="l" target="n3" index="1" devices="{first}"/></fencing-topology>'
    document = cib(f"{first} {second}")
    configuration = document.find("configuration")
    assert configuration is not None
    configuration.append(etree.fromstring(level))
    play(document, scene)


def test_a_member_is_not_fenced_for_a_loss_of_quorum_that_is_over() -> None:
    """Seed 1770001474: with no-quorum-policy=suicide, a restart of the third node would have cost both others."""

    async def scene(cluster: Cluster) -> None:
        cluster.install(1, 2)
        assert cluster.view is not None
        cluster.view = replace(cluster.view, quorate=False)
        cluster.go.clear()
        cluster.fence(1, "n2")
        await cluster.settle()
        cluster.see(1, 2, 3, life=1)
        await cluster.settle()
        assert cluster.answers[1] == [(1, False, "n2 is back")]

    play(cib("power"), scene)


@pytest.mark.parametrize("life", [1, 2], ids=["its network was gone", "somebody has switched it on"])
def test_a_returned_node_is_spared_and_its_next_loss_starts_a_new_request(life: int) -> None:
    """A device hangs while the node is lost, and then recovers. It must not reset the healthy node."""

    async def scene(cluster: Cluster) -> None:
        cluster.install(1, 3)
        cluster.go.clear()
        cluster.fence(1, "n2")
        await cluster.settle()
        cluster.see(1, 2, 3, life=life)
        await cluster.settle()
        assert cluster.answers[1] == [(1, False, "n2 is back")]
        cluster.go.set()
        cluster.install(1, 3)
        cluster.fence(1, "n2", token=2)
        await cluster.settle()
        assert cluster.answers[1][-1] == (2, True, "n2 was fenced by power")

    play(cib(), scene)


@pytest.mark.parametrize("change", ["a while", "the node is lost", "a person agrees"])
def test_a_request_over_budget_is_held_until_a_retry_may_succeed(monkeypatch: pytest.MonkeyPatch, change: str) -> None:
    monkeypatch.setattr(requests, "HELD_LOOK_S", 0.001)
    monkeypatch.setattr(requests, "HELD_S", 0.3 if change == "a while" else 600.0)

    async def scene(cluster: Cluster) -> None:
        cluster.fencing[1].budget.shots = 1
        cluster.fencing[1].budget.spend("n2", now_ms())
        cluster.fence(1, "n2")
        await cluster.settle()
        assert [ok for _, ok, _ in cluster.answers[1]] == [False], "the next decision leaves n2 alone"
        assert cluster.fencing[1].refused == ["n2"]
        cluster.answers[1].clear()
        cluster.fence(1, "n2", token=2)
        await cluster.settle()
        assert not cluster.answers[1] and not cluster.decisions
        if change == "a person agrees":
            await cluster.fencing[3].release()
        elif change == "the node is lost":
            cluster.install(1, 3)
        for _ in range(100):
            await cluster.settle()
            if cluster.answers[1]:
                break
        assert [ok for _, ok, _ in cluster.answers[1]] == [False]
        assert cluster.ran == []
        if change != "a while":
            assert cluster.decisions == ["n2 may be fenced again"]
            assert cluster.fencing[1].refused == []

    play(cib(options='<nvpair id="b" name="fencing-budget" value="1"/>'), scene)


def test_live_nodes_are_fenced_three_times_and_then_a_person_must_agree(monkeypatch: pytest.MonkeyPatch) -> None:
    for pause in ("HELD_S", "HELD_LOOK_S"):  # at 0, the wait for the budget would never yield to other tasks
        monkeypatch.setattr(requests, pause, 0.001)

    async def scene(cluster: Cluster) -> None:
        for shot in range(4):
            cluster.fence(1, "n2", token=shot)
            await cluster.settle()
            cluster.install(1, 3)
            cluster.install(1, 2, 3, life=shot + 2)
        assert len(cluster.ran) == 3
        token, ok, text = cluster.answers[1][-1]
        assert (token, ok) == (3, False) and "n2 3 times had to be fenced though alive" in text
        last = cluster.fencing[3].history()[-1]
        assert (last["target"], last["outcome"], last["text"]) == ("n2", "failed", text), "the history shows the reason"
        await cluster.fencing[3].release()
        cluster.fence(1, "n2", token=9)
        await cluster.settle()
        assert len(cluster.ran) == 4

    play(cib(), scene)


def test_a_lost_node_is_fenced_however_often_it_is_lost() -> None:
    async def scene(cluster: Cluster) -> None:
        for life in range(2, 8):
            cluster.install(1, 3)
            cluster.fence(1, "n2", token=life)
            await cluster.settle()
            cluster.install(1, 2, 3, life=life)
        assert len(cluster.ran) == 6

    play(cib(), scene)


def test_a_node_with_wrong_keys_does_not_fence_nodes_that_it_never_saw() -> None:
    async def scene(cluster: Cluster) -> None:
        cluster.strange = "unknown-key"
        cluster.install(1, 3)
        cluster.install(2, life=2)
        cluster.fence(2, "n1")
        await cluster.settle()
        ((_, ok, text),) = cluster.answers[2]
        assert not ok and "n1 is not shot: n2 has never seen it" in text and "unknown-key" in text
        cluster.strange = ""
        cluster.fence(2, "n1", token=2)
        await cluster.settle()
        assert cluster.ran == [("n2", "reboot", "n1")]

    play(cib(), scene)


def test_manual_registrations_reach_all_members_and_later_ones() -> None:
    async def scene(cluster: Cluster) -> None:
        cluster.install(1, 3)
        cluster.fencing[1].registered.put_device("extra", "fence_power", {"pcmk_host_list": "n9"}, (5, "n1"))
        cluster.fencing[1].registered.put_level("n9", 1, ("extra",), (5, "n1"))
        await cluster.fencing[1].tell_registered()
        cluster.install(1, 2, 3, life=2)
        await cluster.settle()
        assert [[device.id for device in each.devices] for each in cluster.fencing.values()] == [["power", "extra"]] * 3
        cluster.fence(2, "n9")
        await cluster.settle()
        assert cluster.ran == [("n2", "reboot", "n9")]

    play(cib(), scene)


def test_concurrent_registrations_reach_both_members() -> None:
    async def scene(cluster: Cluster) -> None:
        cluster.install(1, 2)
        for n in (1, 2):
            cluster.fencing[n].registered.put_device(f"extra{n}", "fence_power", {}, (5, f"n{n}"))
        await asyncio.gather(*(cluster.fencing[n].tell_registered() for n in (1, 2)))
        await cluster.settle()
        for n in (1, 2):
            assert {device.id for device in cluster.fencing[n].devices} == {"power", "extra1", "extra2"}

    play(cib(), scene)


def test_registrations_and_removals_on_both_sides_of_a_split_are_merged() -> None:
    async def scene(cluster: Cluster) -> None:
        here, there = (cluster.fencing[n].registered for n in (1, 3))
        here.put_device("old", "fence_power", {}, (5, "n1"))
        here.put_level("n2", 1, ("old",), (5, "n1"))
        await cluster.fencing[1].tell_registered()
        cluster.install(3)
        cluster.install(1, 2)  # n3 is cut off
        assert here.remove("old", 0, (3, "n1")), "its clock is behind"
        there.put_level("n2", 1, ("power",), (9, "n3"))
        await cluster.fencing[1].tell_registered()
        cluster.install(1, 2, 3, sequence=2)
        await cluster.settle()
        for each in cluster.fencing.values():
            assert (each.registered.devices, each.registered.levels) == ({}, {("n2", 1): ("power",)})

    play(cib(), scene)


def test_an_agent_that_is_missing_here_is_described_by_another_member() -> None:
    async def scene(cluster: Cluster) -> None:
        cluster.lacking = "n1"
        cluster.install(1, 2, 3)
        cluster.fence(1, "n3")
        await cluster.settle()
        assert cluster.ran[0] == ("n2", "off", "n3"), "a storage device reboots nobody"

    play(cib("scsi"), scene)


def test_a_node_that_was_back_for_a_moment_is_fenced_again() -> None:
    async def scene(cluster: Cluster) -> None:
        cluster.install(1, 3)
        cluster.fence(1, "n2")
        await cluster.settle()
        view = View(ViewId(2, 1), (Member(1, "n1", 1), Member(2, "n2", 2)), frozenset((1,)), True, "")
        cluster.fencing[1].on_view(view)  # this view ends before any member is synchronised
        cluster.fence(1, "n2", token=2)
        await cluster.settle()
        assert len(cluster.ran) == 2

    play(cib(), scene)
