"""The executor forgets a failure when it expires. That must also hold on the DC, which deletes the failure itself."""

import pytest
from calm_cluster import fence_device, play, primitive, seed_for
from test_guest_in_maintenance import MONITOR
from test_remote_reconnects import CONNECTION

from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course

PLACES = ["n1", "n2", "n3", "r1"]


def cluster_with(home: str, on_fail: str) -> Configuration:
    monitor = MONITOR.format("p0").replace("<op ", f'<op on-fail="{on_fail}" ')
    return Configuration(
        options={"stonith-enabled": "true"},
        resources=[fence_device("n1 n2 n3 r1"), primitive("p0", inside=monitor), CONNECTION],
        constraints=[f'<rsc_location id="home" rsc="p0" node="{home}" score="100"/>'],
        defaults={"failure-timeout": "5s"},
        primitives=["p0"],
        tops=["p0"],
    )


def failures(run: Course) -> list[str]:
    return run.world.dc().node.cib.document.xpath("//lrm_rsc_op[@id='p0_last_failure_0']/@rc-code")


@pytest.mark.parametrize("home", PLACES)
def test_an_expired_failure_does_not_return_after_a_restart_of_the_crm(home: str) -> None:
    def story(run: Course) -> None:
        world = run.world
        next(box for box in world.places if box.name == home).running.pop("p0")
        world.run_for(3_000)
        assert failures(run) == ["7"]
        world.run_for(10_000)
        assert failures(run) == []
        seen: list[str] = []
        for number in world.boxes:
            world.kill_crm(number)
        for _ in range(300):
            world.run_for(10)
            seen += failures(run) if world.dc() else []
        assert seen == []

    assert play(story, cluster_with(home, "restart"), remotes=1).failure == "", f"seed {seed_for(3)}"


@pytest.mark.parametrize("home", PLACES)
def test_a_monitor_that_still_fails_reports_that_again(home: str) -> None:
    def story(run: Course) -> None:
        world = run.world
        box = next(box for box in world.places if box.name == home)
        role = box.running.pop("p0")
        times: set[str] = set()
        for _ in range(30):
            world.run_for(1_000)
            times.update(world.dc().node.cib.document.xpath("//nvpair[starts-with(@name, 'last-failure-p0')]/@value"))
        box.running["p0"] = role
        assert len(times) > 1

    assert play(story, cluster_with(home, "ignore"), remotes=1).failure == "", f"seed {seed_for(3)}"
