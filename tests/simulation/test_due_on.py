"""A reboot has switched a node off, and its `on` fails or hangs. Meanwhile members die, and people act."""

import json
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any

import pytest
from calm_cluster import play
from test_dead_server import SOON_MS, cluster

from agents.types import OcfCode
from crm.api.server import Call
from crm.api.status_answer import StatusAnswer
from crm.daemon.methods.cluster import ClusterMethods
from crm.daemon.methods.fencing import FencingMethods
from crm.daemon.node.assembly import Node
from crm.daemon.node.overview import overview
from crm.health.status.fence_notices import due_ons
from crm.health.status.model import as_notices
from crm.simulator.cluster.box import Box, Job
from crm.simulator.cluster.clients import ROOT
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course
from crm.simulator.cluster.power import Power
from fencing.pending_on import REPEAT_MS

AGAIN_MS = 25_000
"""Time in which the cluster repeats an `on` at least once."""


@dataclass
class Switch:
    """The devices in `fail` refuse each `on`. With `hangs`, they do not answer it."""

    fail: set[str] = field(default_factory=lambda: {"fence0"})
    hangs: bool = False
    ons: list[tuple[str, Job]] = field(default_factory=list)


@pytest.fixture
def switch(monkeypatch: pytest.MonkeyPatch) -> Switch:
    made, begin = Switch(), Power.begin

    def faulty(power: Power, box: Box, job: Job) -> None:
        if job.operation.action == "on":
            made.ons.append((job.operation.parameters["nodename"], job))
        if job.operation.action != "on" or job.operation.resource not in made.fail:
            begin(power, box, job)
        elif not made.hangs:
            power.world.clock.after(10, power.end, box, job, None, OcfCode.UNKNOWN_ERROR)

    monkeypatch.setattr(Power, "begin", faulty)
    return made


def tell(story: Callable[[Course], None], switch: Switch, configuration: Configuration, size: int = 3) -> None:
    def repaired(run: Course) -> None:
        story(run)
        switch.fail.clear()

    assert play(repaired, configuration, size=size).failure == ""


def dc_of(run: Course) -> int:
    return next(
        box.node_id for box in run.world.places if box.powered and box.node and box.node.controller.dc == box.node_id
    )


def lose_one(run: Course) -> int:
    """Cut the power of a member that is not the DC. Return it after the `off`."""
    lost = max(set(run.world.boxes) - {dc_of(run)})
    run.world.cut_power(lost)
    run.world.run_for(SOON_MS)
    assert not run.world.boxes[lost].powered
    return lost


def warnings(run: Course, at: int) -> list[str]:
    found: list[str] = []

    async def look(node: Node) -> None:
        found.extend(notice.text for notice in as_notices(due_ons(StatusAnswer.decode(overview(node, None, None)))))

    run.clients.ask(run.world.boxes[at], look)
    run.world.run_for(100)
    return found


def ask(run: Course, method: str, **params: Any) -> None:
    name = method.replace("node.", "node_").removeprefix("fencing.")
    run.clients.ask(
        run.world.boxes[dc_of(run)], lambda node: getattr(FencingMethods(node), name)(Call(method, params, ROOT))
    )


def test_the_record_of_the_status_has_each_value_that_the_daemon_sends(switch: Switch) -> None:
    """A fencing with a due `on` fills the most parts of the answer."""
    answers: list[dict[str, Any]] = []

    async def look(node: Node) -> None:
        answers.append(json.loads(json.dumps(await ClusterMethods(node).overview())))

    def story(run: Course) -> None:
        lose_one(run)
        run.clients.ask(run.world.boxes[dc_of(run)], look)
        run.world.run_for(3000)

    def values(sent: Any, path: tuple[Any, ...] = ()) -> set[tuple[Any, ...]]:
        if isinstance(sent, dict | list | tuple):
            items = sent.items() if isinstance(sent, dict) else enumerate(sent)
            return {each for key, value in items for each in values(value, (*path, key))}
        return {(*path, sent)}

    tell(story, switch, cluster("onoff"))
    (sent,) = answers
    assert sent["fencing"]["on_due"]
    assert values(sent) - values(StatusAnswer.decode(sent).to_json()) == set()


def test_a_failed_on_is_repeated_and_every_member_warns_until_then(switch: Switch) -> None:
    def story(run: Course) -> None:
        lost = lose_one(run)
        others = set(run.world.boxes) - {lost}
        assert all("still trying to switch it on with fence0" in warnings(run, at)[0] for at in others)
        switch.fail.clear()
        run.world.run_for(AGAIN_MS)
        assert run.world.boxes[lost].powered and not any(warnings(run, at) for at in others)

    tell(story, switch, cluster("onoff"))


def test_the_on_survives_the_dc_but_waits_for_quorum(switch: Switch) -> None:
    def story(run: Course) -> None:
        dc, lost = dc_of(run), lose_one(run)
        run.world.cut_power(dc)
        switch.fail.clear()
        run.world.run_for(AGAIN_MS)
        assert not run.world.boxes[lost].powered, "the absent member may know of a later off"
        run.world.power_on(dc)
        run.world.run_for(AGAIN_MS)
        assert run.world.boxes[lost].powered

    tell(story, switch, cluster("onoff"))


def test_a_reboot_that_costs_the_quorum_is_completed(switch: Switch) -> None:
    def story(run: Course) -> None:
        first, second = sorted(set(run.world.boxes) - {dc_of(run)})
        ask(run, "node.fence", node=f"n{first}", action="off")
        run.world.run_for(SOON_MS)
        ask(run, "node.fence", node=f"n{second}", action="reboot")
        run.world.run_for(SOON_MS)
        switch.fail.clear()
        run.world.run_for(AGAIN_MS)
        assert (run.world.boxes[first].powered, run.world.boxes[second].powered) == (False, True)

    tell(story, switch, cluster("onoff"))


def test_the_repetition_ends_and_the_warning_stays_until_the_node_is_back(switch: Switch) -> None:
    def story(run: Course) -> None:
        lost = lose_one(run)
        run.world.run_for(REPEAT_MS)
        attempts = len(switch.ons)
        run.world.run_for(AGAIN_MS)
        assert len(switch.ons) == attempts and "has given up" in warnings(run, dc_of(run))[0]
        run.world.power_on(lost)
        run.world.run_for(SOON_MS)
        assert not any(warnings(run, at) for at in run.world.boxes)

    tell(story, switch, cluster("onoff"))


@pytest.mark.parametrize("hangs", [False, True], ids=["on fails", "on hangs"])
@pytest.mark.parametrize("act", ["off", "failing off", "confirmation"])
def test_a_node_stays_off_when_a_person_says_so(switch: Switch, act: str, hangs: bool) -> None:
    def story(run: Course) -> None:
        switch.hangs = hangs
        lost = lose_one(run)
        run.world.power.dead_until = run.world.now + 5_000 if act == "failing off" else 0
        if act == "confirmation":
            ask(run, "node.confirm_fenced", node=f"n{lost}")
        else:
            ask(run, "node.fence", node=f"n{lost}", action="off")
        run.world.run_for(2_000)
        assert not any(job.alive for _, job in switch.ons)
        ask(run, "fencing.forget")
        switch.fail.clear()
        run.world.run_for(AGAIN_MS)
        assert not run.world.boxes[lost].powered and not warnings(run, dc_of(run))

    tell(story, switch, cluster("onoff"))


def test_an_off_during_a_reboot_keeps_the_node_off(switch: Switch) -> None:
    def story(run: Course) -> None:
        switch.fail.clear()
        target = max(set(run.world.boxes) - {dc_of(run)})
        ask(run, "node.fence", node=f"n{target}", action="reboot", delay_ms=3_000)
        run.world.run_for(1_000)
        ask(run, "node.fence", node=f"n{target}", action="off")
        run.world.run_for(AGAIN_MS)
        assert not run.world.boxes[target].powered and not switch.ons

    tell(story, switch, cluster("onoff"))


def test_a_node_that_a_person_has_switched_on_gets_no_further_on(switch: Switch) -> None:
    def story(run: Course) -> None:
        run.world.power_on(lose_one(run))
        run.world.run_for(5_000)
        attempts = len(switch.ons)
        run.world.run_for(AGAIN_MS)
        assert len(switch.ons) == attempts and not warnings(run, dc_of(run))

    tell(story, switch, cluster("onoff"))


def test_the_second_outlet_is_switched_on_although_the_node_is_back(switch: Switch) -> None:
    one = cluster("onoff")
    second = one.resources[0].replace("fence0", "fence1").replace('id="f', 'id="g').replace("gence1", "fence1")
    level = '<fencing-level id="both" target-pattern="n." index="1" devices="fence0,fence1"/>'

    def story(run: Course) -> None:
        run.world.cut_power(3)
        run.world.run_for(SOON_MS)
        assert run.world.boxes[3].powered and "one of its power supplies may be off" in warnings(run, 3)[0]
        switch.fail.clear()
        run.world.run_for(AGAIN_MS)
        assert not any(warnings(run, at) for at in run.world.boxes)
        assert [job.operation.resource for _, job in switch.ons].count("fence1") == 1

    tell(story, switch, replace(one, resources=[*one.resources, second], levels=[level]))


def test_members_that_all_restart_reboot_the_node_again(switch: Switch) -> None:
    def story(run: Course) -> None:
        lost = lose_one(run)
        others = set(run.world.boxes) - {lost}
        for number in others:
            run.world.cut_power(number)
        switch.fail.clear()
        for number in others:
            run.world.power_on(number)
        run.world.run_for(2 * AGAIN_MS)  # A cluster that starts waits for its absent nodes at first.
        assert run.world.boxes[lost].powered

    tell(story, switch, cluster("onoff"))
