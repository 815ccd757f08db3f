"""A fence device begins to control another machine, which is off. It confirms every order at once."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import pytest
from calm_cluster import play
from test_dead_server import cluster, places

from agents.types import OcfCode
from crm.api.status_answer import StatusAnswer
from crm.daemon.node.assembly import Node
from crm.daemon.node.overview import overview
from crm.health.status.fence_notices import wrong_devices
from crm.health.status.model import as_notices
from crm.simulator.cluster import course
from crm.simulator.cluster.box import Box, Job
from crm.simulator.cluster.course import Course
from crm.simulator.cluster.power import Power
from fencing.power_reports import LONGEST_MS, SHORTEST_MS, TURN_MS, PowerReports, Said

ROUND_MS = LONGEST_MS + SHORTEST_MS


@dataclass
class Switch:
    """`lost`: the nodes that the device takes for off. `slips`: the number of wrong answers before right ones."""

    lost: set[str] = field(default_factory=set)
    slips: int = 0
    calls: list[tuple[str, str]] = field(default_factory=list)


@pytest.fixture(autouse=True)
def _asking(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("crm.simulator.cluster.crm.ASKS_POWER", True)


@pytest.fixture
def switch(monkeypatch: pytest.MonkeyPatch) -> Switch:
    made, begin = Switch(), Power.begin

    def faulty(power: Power, box: Box, job: Job) -> None:
        action, target = job.operation.action, job.operation.parameters.get("nodename", "")
        made.calls += [(action, target)] if target else []
        slips = action == "status" and made.slips > 0
        made.slips -= slips
        if slips or target in made.lost:
            power.world.clock.after(10, power.end, box, job, None, OcfCode(2 if action == "status" else 0))
        else:
            begin(power, box, job)

    monkeypatch.setattr(Power, "begin", faulty)
    return made


def tell(story: Callable[[Course], None], switch: Switch) -> None:
    def repaired(run: Course) -> None:
        story(run)
        switch.lost.clear()
        run.world.run_for(2 * SHORTEST_MS)

    assert play(repaired, cluster("onoff")).failure == ""


def warnings(run: Course, at: int) -> list[str]:
    found: list[str] = []

    async def look(node: Node) -> None:
        found.extend(
            notice.text for notice in as_notices(wrong_devices(StatusAnswer.decode(overview(node, None, None))))
        )

    run.clients.ask(run.world.boxes[at], look)
    run.world.run_for(100)
    return found


def test_all_members_warn_until_the_repair_and_nothing_is_switched(switch: Switch) -> None:
    def story(run: Course) -> None:
        run.world.run_for(SHORTEST_MS)
        assert switch.calls == [("status", name) for name in ("n1", "n2", "n3")]
        switch.lost.add("n3")
        run.world.run_for(ROUND_MS)
        assert all("fence0 has said that n3 is off" in warnings(run, at)[0] for at in (1, 2, 3))
        switch.lost.clear()
        run.world.run_for(SHORTEST_MS + TURN_MS)
        assert not any(warnings(run, at) for at in (1, 2, 3))
        assert {action for action, _ in switch.calls} == {"status"} and places(run) == ["n3"]

    tell(story, switch)


def test_the_service_waits_for_a_lost_node_also_after_the_others_have_restarted(switch: Switch) -> None:
    def story(run: Course) -> None:
        switch.lost.add("n3")
        run.world.run_for(SHORTEST_MS)
        run.world.cut_power(3)
        run.world.run_for(SHORTEST_MS)
        assert places(run) == []
        for number in (1, 2):
            run.world.kill_crm(number)
        run.world.run_for(SHORTEST_MS)
        assert places(run) == [] and ("off", "n3") not in switch.calls and warnings(run, 1)
        run.world.power_on(3)

    tell(story, switch)


def test_one_wrong_answer_takes_no_fencing_away(switch: Switch) -> None:
    def story(run: Course) -> None:
        switch.slips = 1
        run.world.run_for(SHORTEST_MS - TURN_MS)
        assert switch.slips == 0 and not warnings(run, 1)

    tell(story, switch)


def test_the_next_member_asks_if_the_first_does_not(switch: Switch) -> None:
    def story(run: Course) -> None:
        run.world.boxes[1].node.fencing.core.reports.due = lambda *_: None
        switch.lost.add("n1")
        run.world.run_for(SHORTEST_MS)
        assert [bool(warnings(run, at)) for at in (1, 2, 3)] == [True, True, True]

    tell(story, switch)


@pytest.mark.parametrize("seed", range(1, 4))
def test_random_faults_never_discredit_a_right_device(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    reports, on_answer = [], PowerReports.on_answer

    def watched(*arguments: Any) -> Any:
        reports.append(on_answer(*arguments))
        return reports[-1]

    monkeypatch.setattr(PowerReports, "on_answer", watched)
    monkeypatch.setattr("fencing.power_reports.LONGEST_MS", 5_000)
    assert course.run(seed).failure == ""
    assert all(each is None or each.said is Said.ON for each in reports)
