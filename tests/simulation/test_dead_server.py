"""A server dies of a hardware fault. Its fence device reports "off", and cannot switch it on again."""

import pytest
from calm_cluster import play, primitive

from crm.simulator.cluster.agents import NEVER_MS
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course

LIMIT_MS = 60_000
"""Time limit of the device."""
SOON_MS = 15_000


def cluster(method: str, size: int = 3, device_on: str = "n1") -> Configuration:
    """Return a cluster whose service prefers the last nodes."""
    nodes = [f"n{number}" for number in range(1, size + 1)]
    given = {"pcmk_host_list": " ".join(nodes), "method": method}
    given |= {f"pcmk_{action}_timeout": f"{LIMIT_MS}ms" for action in ("reboot", "on")}
    pairs = "".join(f'<nvpair id="f-{name}" name="{name}" value="{value}"/>' for name, value in given.items())
    parameters = f'<instance_attributes id="f">{pairs}</instance_attributes>'
    return Configuration(
        options={"stonith-enabled": "true", "stonith-action": "reboot"},
        resources=[
            f'<primitive id="fence0" class="stonith" type="fence_sim">{parameters}</primitive>',
            primitive("p0"),
        ],
        constraints=[
            f'<rsc_location id="device" rsc="fence0" node="{device_on}" score="100"/>',
            *(f'<rsc_location id="on-{node}" rsc="p0" node="{node}" score="{node[1]}00"/>' for node in nodes),
        ],
        primitives=["p0"],
        tops=["p0"],
    )


def places(run: Course) -> list[str]:
    return [box.name for box in run.world.places if "p0" in box.running]


def break_server(run: Course, number: int, gives_up_ms: int = NEVER_MS) -> None:
    assert places(run) == [f"n{number}"]
    run.world.power.dead_boards[f"n{number}"] = gives_up_ms
    run.world.cut_power(number)


@pytest.mark.parametrize(
    ("method", "gives_up_ms", "within_ms"),
    [("onoff", NEVER_MS, SOON_MS), ("onoff", 0, SOON_MS), ("cycle", 0, SOON_MS), ("", NEVER_MS, LIMIT_MS + SOON_MS)],
    ids=["on hangs", "on fails", "reboot fails", "reboot hangs"],
)
def test_the_service_starts_on_another_server(method: str, gives_up_ms: int, within_ms: int) -> None:
    def story(run: Course) -> None:
        break_server(run, 3, gives_up_ms)
        run.world.run_for(within_ms)
        assert places(run) == ["n2"] and not run.world.boxes[3].powered
        run.world.power.dead_boards.clear()

    assert play(story, cluster(method)).failure == ""


@pytest.mark.parametrize("device_on", ["n1", "n2"])
def test_a_hanging_on_does_not_keep_the_device_from_the_next_server(device_on: str) -> None:
    def story(run: Course) -> None:
        for number in (5, 4):
            break_server(run, number)
            run.world.run_for(SOON_MS)
        assert places(run) == ["n3"]
        run.world.power.dead_boards.clear()

    assert play(story, cluster("onoff", 5, device_on), size=5).failure == ""


def test_a_healthy_server_comes_on_again() -> None:
    def story(run: Course) -> None:
        run.world.cut_power(3)
        run.world.run_for(SOON_MS)
        assert run.world.boxes[3].powered

    assert play(story, cluster("onoff")).failure == ""


def test_the_status_alone_confirms_nothing() -> None:
    def story(run: Course) -> None:
        run.world.power.dead_until = run.world.now + SOON_MS
        run.world.cut_power(3)
        run.world.run_for(SOON_MS)
        assert places(run) == []

    assert play(story, cluster("cycle")).failure == ""
