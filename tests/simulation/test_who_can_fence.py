"""The check, the rehearsal and the real fencer agree on who can fence a node."""

from dataclasses import replace

import pytest
from calm_cluster import play, primitive
from test_dead_server import SOON_MS, cluster, places

from agents.types import OcfCode
from crm.admin.verbs import agents
from crm.admin.verbs.fence import fencing
from crm.admin.verbs.target import read
from crm.core.fencing.fence_methods import NodeReview
from crm.daemon.methods import register
from crm.forecast.rehearsal.inputs import of_cluster
from crm.forecast.rehearsal.run import Rehearser
from crm.simulator.cluster.agents import describe
from crm.simulator.cluster.box import Box, Job
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course
from crm.simulator.cluster.power import Power
from crm.simulator.cluster.statements.terminal import Terminal, virtual_time


@pytest.fixture
def blocked(monkeypatch: pytest.MonkeyPatch) -> set[tuple[str, str]]:
    """Return the devices and nodes that a firewall keeps apart. A test adds them."""
    pairs, begin = set(), Power.begin

    def filtered(power: Power, box: Box, job: Job) -> None:
        if (job.operation.resource, box.name) in pairs:
            power.world.clock.after(10, power.end, box, job, None, OcfCode.UNKNOWN_ERROR)
        else:
            begin(power, box, job)

    monkeypatch.setattr(Power, "begin", filtered)
    monkeypatch.setattr(agents, "metadata", describe)
    return pairs


def open_terminal(run: Course) -> Terminal:
    box = run.world.boxes[1]
    register(box.node)
    return Terminal(run.world, box)


def foretold(run: Course, node: str) -> tuple[NodeReview, bool, int]:
    """Return the check's answer for a node, whether the rehearsal recovers p0 after its death, and in which time."""
    terminal = open_terminal(run)
    with virtual_time(run.world):
        (answer,) = (each for each in fencing.check(terminal).nodes if each.name == node)
        rehearser = Rehearser(of_cluster(terminal, read(terminal)))
    (death,) = (each for each in rehearser.faults if (each.kind, each.what) == ("node", node))
    (result,) = rehearser.from_first(rehearser.faults.index(death))
    return answer, not result.down(), rehearser.after(rehearser.start, death).done_ms.get("p0", 0)


def two_outlets() -> Configuration:
    one = cluster("onoff", device_on="n3")
    second = one.resources[0].replace('id="f"', 'id="g"').replace('id="f-', 'id="g-').replace("fence0", "fence1")
    return replace(
        one,
        resources=[*one.resources, second],
        constraints=[*one.constraints, '<rsc_location id="second" rsc="fence1" node="n3" score="100"/>'],
        levels=['<fencing-level id="both" target-pattern="n." index="1" devices="fence0,fence1"/>'],
    )


@pytest.mark.parametrize(
    ("level", "apart", "works"),
    [
        (False, "fence0-n1", True),
        (False, "fence0-n1 fence0-n2", False),
        (True, "fence0-n1 fence1-n2", True),
        (True, "fence0-n2 fence1-n1", True),
        (True, "fence0-n1 fence1-n1", True),
        (True, "fence1-n1 fence1-n2", False),
    ],
)
def test_a_device_that_runs_on_its_target_counts_only_if_a_survivor_reaches_it(
    blocked: set[tuple[str, str]], level: bool, apart: str, works: bool
) -> None:
    def story(run: Course) -> None:
        blocked.update(tuple(pair.split("-")) for pair in apart.split())
        answer, recovers, _ = foretold(run, "n3")
        run.world.boxes[3].burnt_out = True
        run.world.cut_power(3)
        run.world.run_for(SOON_MS)
        assert (bool(answer.ways), recovers, places(run) == ["n2"]) == (works, works, works)
        assert answer.means[0].tested_from if works else "does not work from n1, n2" in answer.obstacles[0]
        blocked.clear()

    assert play(story, two_outlets() if level else cluster("onoff", device_on="n3")).failure == ""


WATCHDOGS_ONLY = Configuration(
    options={"stonith-enabled": "true", "stonith-watchdog-timeout": "-1", "dc-deadtime": "2s"},
    resources=[primitive("p0")],
    constraints=['<rsc_location id="home" rsc="p0" node="n3" score="100"/>'],
    primitives=["p0"],
    tops=["p0"],
)


def test_the_wait_for_a_watchdog_is_foretold() -> None:
    def story(run: Course) -> None:
        answer, recovers, away_ms = foretold(run, "n3")
        assert answer.ways == ("watchdog",) and recovers and away_ms > answer.wait_ms > 0
        run.world.boxes[3].burnt_out = True
        run.world.cut_power(3)
        run.world.run_for(answer.wait_ms)
        assert not places(run)
        run.world.run_for(answer.longest_ms - answer.wait_ms + 2_000)
        assert places(run)

    assert play(story, WATCHDOGS_ONLY, watchdogs=True).failure == ""


def restart(run: Course, *numbers: int) -> None:
    """Cut the power of all nodes, and let only these come back."""
    for number, box in run.world.boxes.items():
        box.burnt_out = number not in numbers
        run.world.cut_power(number)
    for number in numbers:
        run.world.power_on(number)


@pytest.mark.parametrize("stored", [None, "", "[1]", '{"n3": "soon"}'], ids=["intact", "empty", "a list", "no time"])
def test_a_restarted_cluster_relies_on_an_absent_watchdog_if_all_members_know_it(stored: str | None) -> None:
    def story(run: Course) -> None:
        if stored is not None:
            (run.world.boxes[2].state_dir / "watchdogs").write_text(stored)
        restart(run, 1, 2)
        run.world.run_for(2 * SOON_MS)
        assert bool(places(run)) == (stored is None)

    assert play(story, WATCHDOGS_ONLY, watchdogs=True).failure == ""


def test_a_node_without_quorum_relies_on_no_stored_watchdog() -> None:
    def story(run: Course) -> None:
        restart(run, 1)
        run.world.run_for(2 * SOON_MS)
        history = open_terminal(run).call("fencing.history")["history"]
        assert history and not any(each["outcome"] == "done" for each in history)
        assert not places(run)

    ignoring = replace(WATCHDOGS_ONLY, options={**WATCHDOGS_ONLY.options, "no-quorum-policy": "ignore"})
    assert play(story, ignoring, watchdogs=True).failure == ""


def test_a_node_that_has_come_back_without_a_watchdog_is_not_relied_on(monkeypatch: pytest.MonkeyPatch) -> None:
    def story(run: Course) -> None:
        begin = run.world.watchdogs.begin
        with monkeypatch.context() as patch:
            patch.setattr(run.world.watchdogs, "begin", lambda box: None if box.name == "n3" else begin(box))
            run.world.cut_power(3)
            run.world.power_on(3)
            run.world.run_for(SOON_MS)
        restart(run, 1, 2)
        run.world.run_for(2 * SOON_MS)
        assert not places(run)

    assert play(story, WATCHDOGS_ONLY, watchdogs=True).failure == ""
